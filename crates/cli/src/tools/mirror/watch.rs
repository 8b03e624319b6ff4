//! Polls the status of a mirror until a condition holds. It outlasts brokers that fail meanwhile.

use std::{collections::BTreeSet, time::Duration};

use odradek_client::{Admin, Error, ErrorCode, admin::mirrors::MirrorStatus};
use tokio::time::{Instant, sleep};

use super::MirrorFailure;
use crate::output::complain;

/// Each poll makes requests to the source, so the pause grows with the time of waiting.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Reasons have counters, so they change at each poll. Short waits print nothing.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
const REPORTED_MAX: usize = 20;

/// The mirror's coordinator may need this long to learn of a change.
pub(super) const LEARNING_TIME: Duration = Duration::from_secs(5);

/// Returns the first status for which `waits_for` has no reasons, or `None` after the timeout. New
/// reasons go to standard error.
pub(super) async fn until(
    admin: &Admin,
    name: &str,
    timeout: Duration,
    mut waits_for: impl FnMut(&MirrorStatus) -> Result<Vec<String>, MirrorFailure>,
) -> Result<Option<MirrorStatus>, MirrorFailure> {
    let began = Instant::now();
    let mut reported = BTreeSet::new();
    let mut reported_at = began;
    loop {
        let reasons = match admin.describe_mirror(name).await {
            Ok(status) => match waits_for(&status)? {
                reasons if reasons.is_empty() => return Ok(Some(status)),
                reasons => reasons,
            },
            Err(error) if may_pass(&error, began.elapsed()) => vec![error.to_string()],
            Err(error) => return Err(error.into()),
        };
        let is_over = timeout <= began.elapsed();
        if is_over || REPORT_INTERVAL <= reported_at.elapsed() {
            let mut new = reasons.iter().filter(|it| !reported.contains(*it));
            for reason in new.by_ref().take(REPORTED_MAX) {
                complain(&format!("Waiting: {reason}"));
            }
            if let more @ 1.. = new.count() {
                complain(&format!("... and {more} more"));
            }
            reported = reasons.into_iter().collect();
            reported_at = Instant::now();
        }
        if is_over {
            return Ok(None);
        }
        sleep((began.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

fn may_pass(error: &Error, waited: Duration) -> bool {
    matches!(error, Error::TimedOut { .. })
        || (error.code() == Some(ErrorCode::ResourceNotFound) && waited < LEARNING_TIME)
}
