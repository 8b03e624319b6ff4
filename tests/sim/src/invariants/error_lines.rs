//! A broker logs an ERROR only if its disk is full, fails or hangs.
//!
//! ERROR means that an operator must act now. A cluster repairs everything else that goes wrong
//! here by itself: dead processes, power losses, lost disks and a bad network.

/// `errors` are lines of one process. `had_bad_disk` says whether its disk was full, failed or hung
/// since the process started.
pub(crate) fn check(errors: &[String], had_bad_disk: bool) -> Result<(), String> {
    match errors.first() {
        Some(line) if !had_bad_disk => {
            Err(format!("logs an ERROR, but its disk is healthy: {line}"))
        }
        _ => Ok(()),
    }
}
