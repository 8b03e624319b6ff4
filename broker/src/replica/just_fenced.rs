//! Brokers that were fenced a moment ago without a controlled shutdown.
//!
//! Metadata responses still list them. If one response both drops a broker and names new leaders
//! for its partitions, librdkafka (seen in 2.12 and 2.16) forgets these leaders and loses a second.

use std::{collections::BTreeMap, time::Duration};

use odradek_metadata::MetadataImage;
use odradek_protocol::BrokerId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// librdkafka asks for new leaders once a second.
const LISTED_FOR: Duration = Duration::from_secs(2);

/// When each broker was last fenced.
#[derive(Debug, Default)]
pub(super) struct JustFenced(Mutex<BTreeMap<BrokerId, Instant>>);

impl JustFenced {
    /// Notes the brokers that were active `before` and are fenced `after`.
    pub(super) fn note(&self, before: &MetadataImage, after: &MetadataImage, now: Instant) {
        let fenced = after.brokers.values();
        let fenced = fenced.filter(|it| it.fenced && before.is_active(it.id));
        self.0.lock().extend(fenced.map(|it| (it.id, now)));
    }

    /// The brokers that are still listed at `now`.
    pub(super) fn at(&self, now: Instant) -> Vec<BrokerId> {
        let mut fenced = self.0.lock();
        fenced.retain(|_, at| now.saturating_duration_since(*at) < LISTED_FOR);
        fenced.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(fenced: bool, in_controlled_shutdown: bool) -> MetadataImage {
        let record = odradek_metadata::records::RegisterBrokerRecord {
            broker_id: 2,
            fenced,
            in_controlled_shutdown,
            ..Default::default()
        };
        let mut image = MetadataImage::default();
        image.apply(record.into(), 1).expect("the record is valid");
        image
    }

    #[test]
    fn only_a_broker_that_failed_is_listed_and_only_for_a_moment() {
        let (just_fenced, now) = (JustFenced::default(), Instant::now());
        let fenced = image(true, false);
        for before in [MetadataImage::default(), image(false, true), fenced.clone()] {
            just_fenced.note(&before, &fenced, now);
        }
        assert_eq!(just_fenced.at(now), []);
        just_fenced.note(&image(false, false), &fenced, now);
        assert_eq!(just_fenced.at(now + LISTED_FOR / 2), [BrokerId(2)]);
        assert_eq!(just_fenced.at(now + LISTED_FOR), []);
    }
}
