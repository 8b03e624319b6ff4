//! A broker logs an ERROR only if its disk is full, fails, hangs or has changed a bit.
//!
//! ERROR means that an operator must act now. A cluster repairs everything else that goes wrong
//! here by itself: dead processes, power losses, lost disks, a bad network and accidents.

/// `errors` are lines of one process. `had_bad_disk` says whether its disk had such a fault since
/// the process started.
pub(crate) fn check(errors: &[String], had_bad_disk: bool) -> Result<(), String> {
    match errors.first() {
        Some(line) if !had_bad_disk => {
            Err(format!("logs an ERROR, but its disk is healthy: {line}"))
        }
        _ => Ok(()),
    }
}

/// Whether the line reports records that both an unclean election and the store have lost.
pub(crate) fn is_unclean_loss(line: &str) -> bool {
    line.contains(super::unclean_elections::TOPIC) && line.contains("their object is missing")
}
