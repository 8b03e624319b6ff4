//! Decides when to refresh the metadata: when it is too old, or known to be wrong. Pure.
//!
//! **Invariant:** there is one refresh at a time, with a pause before the next one, even if many
//! callers find the metadata wrong.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::config::ClientConfig;

/// The refresh state of one user of the metadata.
#[derive(Debug)]
pub(crate) struct Staleness {
    max_age: Duration,
    pause: Duration,
    /// Topics whose leaders are unknown or outdated.
    wrong: BTreeSet<Arc<str>>,
    /// Whether a refresh is in flight.
    is_asked: bool,
    /// Whether the last refresh was of all topics.
    was_whole: bool,
    too_old_at: Instant,
    not_before: Instant,
}

impl Staleness {
    /// Starts with no stale topics.
    pub(crate) fn new(config: &ClientConfig, now: Instant) -> Self {
        Self {
            max_age: config.metadata_max_age,
            pause: config.retry_backoff,
            wrong: BTreeSet::new(),
            is_asked: false,
            was_whole: false,
            too_old_at: now + config.metadata_max_age,
            not_before: now,
        }
    }

    /// Marks the metadata of a topic as wrong or missing.
    pub(crate) fn mark(&mut self, topic: &Arc<str>) {
        self.wrong.insert(Arc::clone(topic));
    }

    /// The topics to refresh now, if any. The caller sends the request, and then calls
    /// [`answered`](Self::answered). `all` are the topics to refresh when the metadata is too old.
    pub(crate) fn take_due<'a>(
        &mut self,
        now: Instant,
        all: impl Iterator<Item = &'a Arc<str>>,
    ) -> Option<BTreeSet<Arc<str>>> {
        if self.is_asked || now < self.wake_at() {
            return None;
        }
        let mut topics = std::mem::take(&mut self.wrong);
        self.was_whole = self.too_old_at <= now;
        if self.was_whole {
            topics.extend(all.cloned());
        }
        self.is_asked = true;
        Some(topics)
    }

    /// Notes that the refresh has succeeded or failed.
    pub(crate) fn answered(&mut self, now: Instant) {
        self.is_asked = false;
        self.not_before = now + self.pause;
        if self.was_whole {
            self.too_old_at = now + self.max_age;
        }
    }

    /// When the next refresh is due. A refresh in flight must end first.
    pub(crate) fn wake_at(&self) -> Instant {
        if self.is_asked {
            // The answer wakes the caller. A time in the past would make it spin until then.
            self.too_old_at.max(Instant::now() + self.max_age)
        } else if self.wrong.is_empty() {
            self.too_old_at
        } else {
            self.not_before
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn staleness(now: Instant) -> Staleness {
        let config = ClientConfig {
            metadata_max_age: 100 * SECOND,
            retry_backoff: SECOND,
            ..ClientConfig::new(Vec::new())
        };
        Staleness::new(&config, now)
    }

    #[test]
    fn what_is_wrong_is_asked_about_at_once_and_then_after_a_pause() {
        let now = Instant::now();
        let mut staleness = staleness(now);
        let topic = Arc::from("t");
        assert_eq!(staleness.take_due(now, [].iter()), None);
        staleness.mark(&topic);
        let asked = Some([Arc::clone(&topic)].into());
        assert_eq!(staleness.take_due(now, [].iter()), asked);
        staleness.mark(&topic);
        assert_eq!(staleness.take_due(now + SECOND, [].iter()), None);
        staleness.answered(now);
        assert_eq!(staleness.wake_at(), now + SECOND);
        assert_eq!(staleness.take_due(now, [].iter()), None);
        assert_eq!(staleness.take_due(now + SECOND, [].iter()), asked);
    }

    #[test]
    fn a_refresh_of_one_topic_makes_no_other_younger() {
        let now = Instant::now();
        let mut staleness = staleness(now);
        staleness.mark(&Arc::from("offline"));
        staleness.take_due(now + 99 * SECOND, [].iter());
        staleness.answered(now + 99 * SECOND);
        assert_eq!(staleness.wake_at(), now + 100 * SECOND);
    }

    #[test]
    fn what_is_too_old_is_asked_about_as_a_whole() {
        let now = Instant::now();
        let mut staleness = staleness(now);
        let all = ["a", "b"].map(Arc::from);
        let later = staleness.wake_at();
        assert_eq!(later, now + 100 * SECOND);
        let asked = staleness.take_due(later, all.iter());
        assert_eq!(asked, Some(all.into_iter().collect()));
        staleness.answered(later);
        assert_eq!(staleness.wake_at(), later + 100 * SECOND);
    }
}
