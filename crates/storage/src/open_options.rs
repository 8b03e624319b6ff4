//! The facts about one log that are needed to open it.

use std::path::PathBuf;

use crate::{config::LogConfig, log_dir::PreviousStop};

/// The inputs for opening one log.
#[derive(Debug, Clone)]
pub struct OpenOptions {
    /// The partition's directory, `topic-partition`; created if missing.
    pub dir: PathBuf,
    /// The topic's configuration.
    pub config: LogConfig,
    /// From `recovery-point-offset-checkpoint`; 0 if it has no entry. A log that ends below it has
    /// lost synced records and is refused: remove the entry before deleting a log, and lower it
    /// before truncating one.
    pub recovery_point: i64,
    /// The local log start offset, from `log-start-offset-checkpoint`; 0 if it has no entry.
    pub log_start_offset: i64,
    /// The first offset of the [remote segments](crate::history), if the log has any.
    pub history_start: Option<i64>,
    /// How the previous process that used the log directory stopped.
    pub previous_stop: PreviousStop,
    /// The time now, in ms since the Unix epoch.
    pub now_ms: i64,
}
