//! File descriptors: the limit of the process, and how it is shared.
//!
//! Clients must not use up the descriptors that log files need: without one, a partition would go
//! offline.

use rustix::process::{Resource, getrlimit, setrlimit};

/// The lower bound for the open files of logs.
const FILES_MIN: usize = 16;

/// The lower bound for the connection limit, however low the descriptor limit is.
const CONNECTIONS_MIN: usize = 64;

/// Raises the soft limit on descriptors to the hard limit and returns it.
pub(crate) fn raise_limit() -> u64 {
    let before = getrlimit(Resource::Nofile);
    let raised = rustix::process::Rlimit {
        current: before.maximum,
        ..before
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => before.maximum.unwrap_or(u64::MAX),
        Err(error) => {
            tracing::warn!("cannot raise the limit on open files: {error}");
            before.current.unwrap_or(u64::MAX)
        }
    }
}

/// The descriptors that neither logs nor accepted connections may use. They are for listeners,
/// epoll, the metadata log, connections to other brokers, the admin port, and the files that disk
/// threads open for a moment, such as checkpoints.
fn reserve(limit: u64) -> u64 {
    (limit / 8).max(128)
}

/// How many files the logs may keep open. Connections get more, because they cannot be closed and
/// opened again as files can.
pub(crate) fn files_max(limit: u64) -> usize {
    let files = (limit / 3).min(limit.saturating_sub(reserve(limit)) / 2);
    usize::try_from(files).unwrap_or(usize::MAX).max(FILES_MIN)
}

/// How many logs are flushed at a time, and as many are synced for acknowledgements. Each takes a
/// descriptor from the reserve, and its writes delay the syncs of the journal.
pub(crate) fn flushes_max(files_max: usize) -> usize {
    (files_max / 48).clamp(2, 8)
}

/// How many replica fetchers all leaders together may have. Each takes two descriptors from the
/// reserve, and the fetchers of other brokers take as many here.
pub(crate) fn fetchers_max(files_max: usize) -> usize {
    (files_max / 16).max(12)
}

/// The connection limit: `limit` minus `files_max` for log files, and minus the reserve.
pub(crate) fn connections_max(limit: u64, files_max: usize) -> usize {
    let left = limit
        .saturating_sub(files_max as u64)
        .saturating_sub(reserve(limit));
    usize::try_from(left)
        .unwrap_or(usize::MAX)
        .max(CONNECTIONS_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_log_files_and_the_rest() {
        for (limit, expected) in [
            (256, (64, 64, 2)),
            (1024, (341, 555, 7)),
            (4096, (1365, 2219, 8)),
        ] {
            let files = files_max(limit);
            assert_eq!(
                (files, connections_max(limit, files), flushes_max(files)),
                expected
            );
        }
    }
}
