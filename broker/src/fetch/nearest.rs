//! Reading from the nearest replica (KIP-392): the leader sends a consumer to a replica in the rack
//! of the consumer. That replica sends records up to its own high watermark.

use std::sync::Arc;

use odradek_metadata::MetadataImage;
use odradek_protocol::BrokerId;

/// The followers from which a consumer may read. Clones are cheap.
#[derive(Debug, Clone, Default)]
pub(crate) struct Nearest {
    /// Whether this broker may answer for partitions that it only follows.
    pub(crate) reads_followers: bool,
    /// The leaders from which this broker gets no records now.
    pub(crate) lost_leaders: Arc<[BrokerId]>,
    /// The other brokers in the consumer's rack. Empty if this broker is in that rack.
    nearer: Arc<[BrokerId]>,
}

impl Nearest {
    /// For a consumer in `rack` that asks the broker `me` on `listener`. Use the default for
    /// consumers without a rack.
    pub(crate) fn new(image: &MetadataImage, me: BrokerId, rack: &str, listener: &str) -> Self {
        let is_near = |id: &BrokerId| {
            image.brokers.get(id).is_some_and(|broker| {
                broker.rack.as_deref() == Some(rack) && broker.endpoint(listener).is_some()
            })
        };
        let nearer = if is_near(&me) {
            Arc::default()
        } else {
            let others = image.brokers.keys().copied();
            others
                .filter(|id| image.is_active(*id) && is_near(id))
                .collect()
        };
        Self {
            reads_followers: true,
            lost_leaders: Arc::default(),
            nearer,
        }
    }

    /// The brokers that the consumer should read from instead of this one.
    pub(crate) fn nearer(&self) -> &[BrokerId] {
        &self.nearer
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::records::{BrokerEndpoint, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn a_consumer_is_sent_to_its_own_rack_unless_it_asks_there_already() {
        let mut image = MetadataImage::default();
        for (broker_id, rack, fenced) in [(1, "a", false), (2, "b", false), (3, "b", true)] {
            let broker = RegisterBrokerRecord {
                broker_id,
                rack: Some(rack.to_owned()),
                fenced,
                endpoints: vec![BrokerEndpoint {
                    listener: "OLD".to_owned(),
                    ..Default::default()
                }],
                ..Default::default()
            };
            image.apply(broker.into(), 1).unwrap();
        }
        let nearer = |rack| {
            Nearest::new(&image, BrokerId(1), rack, "OLD")
                .nearer()
                .to_vec()
        };
        assert_eq!(nearer("b"), [BrokerId(2)]);
        assert_eq!((nearer("a"), nearer("c")), (Vec::new(), Vec::new()));
        let on_new_listener = Nearest::new(&image, BrokerId(1), "b", "NEW");
        assert_eq!(on_new_listener.nearer(), []);
    }
}
