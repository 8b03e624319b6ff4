//! The directory that holds all logs of this broker.

use std::sync::Arc;

use odradek_storage::{log::LogContext, log_dir::LogDir};

use crate::machine::random::Random;

/// The log directory, and things that all logs in it use.
#[derive(Debug, Clone)]
pub(crate) struct Logs {
    pub(crate) dir: Arc<LogDir>,
    pub(crate) context: LogContext,
    /// Idle producers are evicted when the producer state of all logs needs more memory.
    pub(crate) producer_bytes_max: usize,
    /// The replica fetchers that the process has descriptors for.
    pub(crate) fetchers_max: usize,
    /// Makes the names of renamed directories unique.
    pub(crate) random: Random,
}
