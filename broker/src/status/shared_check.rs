//! Runs a blocking check for concurrent requests, on one thread at a time.
//!
//! A check may hang on its volume, so it takes no thread that clients depend on. Requests share
//! its result, because a queue of checks would outlast their time limit on a busy machine.

use std::{sync::Arc, time::Instant};

use tokio::sync::Mutex;

use crate::preparation::on_own_thread;

/// The last result and its time. It is locked while a check runs.
#[derive(Debug, Default)]
pub(crate) struct SharedCheck(Arc<Mutex<Option<(Instant, Finding)>>>);

/// The fault that a check has found, if any.
type Finding = Result<(), String>;

impl SharedCheck {
    /// The result of the check that is running, or else of `check`. `None` if no thread could run
    /// it. May be cancelled.
    pub(super) async fn run(
        &self,
        check: impl FnOnce() -> Finding + Send + 'static,
    ) -> Option<Finding> {
        let asked = Instant::now();
        let mut last = Arc::clone(&self.0).lock_owned().await;
        if let Some((_, finding)) = last.as_ref().filter(|(ended, _)| asked < *ended) {
            return Some(finding.clone());
        }
        let work = move || {
            let finding = check();
            *last = Some((Instant::now(), finding.clone()));
            finding
        };
        on_own_thread(work).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn requests_share_a_running_check_but_not_one_that_has_ended() {
        let shared = SharedCheck::default();
        let (release, released) = mpsc::channel();
        let found = |name: &str| Err(name.to_owned());
        let (first, second, _) = tokio::join!(
            biased;
            shared.run(move || released.recv().map_or(Ok(()), |()| found("first"))),
            shared.run(move || found("second")),
            async { release.send(()) },
        );
        assert_eq!(first, Some(found("first")));
        assert_eq!(second, first);
        let third = shared.run(move || found("third")).await;
        assert_eq!(third, Some(found("third")));
    }
}
