//! File descriptors: the limit of the process, and how it is shared.
//!
//! Clients must not use up the descriptors that log files need: without one, a partition would go
//! offline.

use rustix::process::{Resource, getrlimit, setrlimit};

/// The descriptors for all other purposes: listeners, epoll, the metadata log, the admin port.
const OTHERS: u64 = 128;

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

/// The connection limit: `limit` minus `files_max` for log files, and minus `OTHERS`.
pub(crate) fn connections_max(limit: u64, files_max: usize) -> usize {
    let left = limit
        .saturating_sub(files_max as u64)
        .saturating_sub(OTHERS);
    usize::try_from(left)
        .unwrap_or(usize::MAX)
        .max(CONNECTIONS_MIN)
}

#[cfg(test)]
mod tests {
    use super::connections_max;

    #[test]
    fn connections_leave_descriptors_for_log_files_and_the_rest() {
        for (limit, files, expected) in [
            (1024, 512, 384),
            (256, 256, 64),
            (u64::MAX, 0, usize::MAX - 128),
        ] {
            assert_eq!(connections_max(limit, files), expected);
        }
    }
}
