//! The resources that all logs of one log directory share.

use std::sync::Arc;

use crate::{
    disk::Disk, file_cache::FileCache, journal::Journal, log_dir::DirHealth,
    positions::PositionBudget, producer_state::ProducerLimits,
};

/// The caches, limits and health that all logs of one log directory share.
#[derive(Debug, Clone)]
pub struct LogContext {
    /// Open files.
    pub files: Arc<FileCache>,
    /// Memory for known batch positions.
    pub positions: Arc<PositionBudget>,
    /// How many producers a partition remembers, and for how long.
    pub producers: ProducerLimits,
    /// Records a failed sync. After that, nothing more is written.
    pub health: Arc<DirHealth>,
    /// Makes small appends durable.
    pub journal: Arc<Journal>,
}

impl LogContext {
    /// The file system.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        self.files.disk()
    }
}
