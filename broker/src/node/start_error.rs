//! Why a broker did not start.

use std::io;

use odradek_config::problem::Problems;
use odradek_storage::log_dir::LogDirError;

/// Why the broker did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The ports or the directory cannot be used.
    #[error(transparent)]
    Problems(#[from] Problems),
    /// The broker was asked to stop before it served clients.
    #[error("stopped by {0} while starting")]
    Interrupted(&'static str),
    /// The log directory or the metadata log failed before the broker served clients.
    #[error("the disk failed during the start: {0}")]
    DiskFailed(String),
    /// The quorum was recovered without this node. The next start joins the new one.
    #[error("the metadata quorum was recovered without this node")]
    Superseded,
    /// The system refuses threads or descriptors.
    #[error("{action}")]
    System {
        /// The action that failed.
        action: &'static str,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The directory is not ours, or cannot be used.
    #[error(transparent)]
    Directory(#[from] LogDirError),
    /// The metadata cannot be used, the logs cannot be opened, or this broker does not belong here.
    #[error("{action}")]
    State {
        /// The action that failed.
        action: &'static str,
        /// Why it failed.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl StartError {
    pub(crate) fn system(action: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::System { action, source }
    }

    pub(crate) fn state<E>(action: &'static str) -> impl FnOnce(E) -> Self
    where
        E: std::error::Error + Send + Sync + 'static,
    {
        move |source| Self::State {
            action,
            source: Box::new(source),
        }
    }
}
