//! Chooses the brokers of new partitions with `odradek-placement`, or checks those in the request.
//! The preferred replica leads if it is active.

use std::collections::HashSet;

use odradek_placement::{Broker, LeaderRacks, NewPartitions, Placement, TooFewBrokers};
use odradek_protocol::{BrokerId, ErrorCode};
use uuid::Uuid;

use super::Refusal;
use crate::{duty::Duty, image::MetadataImage, records::PartitionRecord};

/// The most partitions in one request. They are one entry of the metadata log, which every broker
/// applies at once. Kafka has the same limit.
pub(super) const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// The error for a request above [`PARTITIONS_PER_REQUEST_MAX`].
pub(super) fn too_many_partitions() -> Refusal {
    let message = format!(
        "Excessively large number of partitions per request: at most \
         {PARTITIONS_PER_REQUEST_MAX} can be created at once."
    );
    Refusal::new(ErrorCode::PolicyViolation, message)
}

/// Chooses brokers for all new partitions of one request. Later topics see the choices for earlier
/// ones.
pub(super) struct Placer<'a> {
    image: &'a MetadataImage,
    /// Built when the first topic needs it.
    placement: Option<Placement>,
}

impl<'a> Placer<'a> {
    pub(super) fn new(image: &'a MetadataImage) -> Self {
        Self {
            image,
            placement: None,
        }
    }

    pub(super) fn image(&self) -> &'a MetadataImage {
        self.image
    }

    /// Chooses brokers for `count` new partitions of a topic, preferred leader first. `existing`
    /// has the brokers of its other partitions.
    pub(super) fn place(
        &mut self,
        existing: &[Vec<BrokerId>],
        count: i32,
        replication_factor: i16,
        leader_racks: LeaderRacks<'_>,
    ) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        let numbers = |replicas: &Vec<BrokerId>| replicas.iter().map(|id| id.0).collect();
        let existing: Vec<Vec<i32>> = existing.iter().map(numbers).collect();
        let new = NewPartitions {
            count: usize::try_from(count).unwrap_or(0),
            replication_factor: usize::try_from(replication_factor).unwrap_or(0),
            existing: &existing,
            leader_racks,
        };
        let placement = self
            .placement
            .get_or_insert_with(|| Placement::new(brokers(self.image)));
        let placed = placement.place(new);
        let placed = placed.map_err(|error| too_few_brokers(self.image, error))?;
        let ids = |replicas: Vec<i32>| replicas.into_iter().map(BrokerId).collect();
        Ok(placed.into_iter().map(ids).collect())
    }
}

/// Whether a broker gets no new replicas.
pub(super) fn is_cordoned(image: &MetadataImage, broker: BrokerId) -> bool {
    Duty::Cordoned <= image.duty(broker)
}

/// All brokers that may get replicas, with their current numbers of leaders and replicas.
pub(super) fn brokers(image: &MetadataImage) -> impl Iterator<Item = Broker> {
    let brokers = image.brokers.values();
    let brokers = brokers.filter(|broker| !is_cordoned(image, broker.id));
    brokers.map(move |broker| Broker {
        id: broker.id.0,
        rack: broker.rack.as_deref().map(str::to_owned),
        is_away: !broker.is_active(),
        leaders: image.topics.load_of(broker.id).preferred_leaders,
        replicas: image.topics.load_of(broker.id).replicas,
    })
}

/// The error for a request with more replicas than brokers.
fn too_few_brokers(image: &MetadataImage, error: TooFewBrokers) -> Refusal {
    let replicas = error.replication_factor;
    let registered = image.brokers.len();
    let reason = if error.brokers == 0 && 0 < registered {
        "all brokers are currently fenced".to_owned()
    } else {
        let cordoned = image.brokers.keys().any(|id| is_cordoned(image, *id));
        let or_cordoned = if cordoned {
            " and some of them are cordoned"
        } else {
            ""
        };
        format!("only {registered} broker(s) are registered{or_cordoned}")
    };
    let message = format!(
        "Unable to replicate the partition {replicas} time(s): the replication factor of \
         {replicas} cannot be reached because {reason}."
    );
    Refusal::new(ErrorCode::InvalidReplicationFactor, message)
}

/// Checks the brokers that a request names for one new partition.
pub(super) fn check_brokers(
    image: &MetadataImage,
    partition: i32,
    brokers: &[BrokerId],
) -> Result<(), Refusal> {
    let refuse = |what: String| {
        let message = format!("The manual partition assignment includes {what}.");
        Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message))
    };
    if brokers.is_empty() {
        return refuse("an empty replica list".to_owned());
    }
    let mut seen = HashSet::new();
    for id in brokers {
        if !image.brokers.contains_key(id) {
            return refuse(format!("broker {id}, but no such broker is registered"));
        }
        if !seen.insert(id) {
            return refuse(format!("the broker {id} more than once"));
        }
    }
    if !brokers.iter().any(|id| image.is_active(*id)) {
        return refuse(format!(
            "partition {partition}, whose brokers are all fenced"
        ));
    }
    Ok(())
}

/// A new partition: every active replica is in sync, and the preferred one of them leads.
pub(super) fn first_state(
    image: &MetadataImage,
    topic_id: Uuid,
    partition: i32,
    brokers: &[BrokerId],
    leader_racks: LeaderRacks<'_>,
) -> PartitionRecord {
    let registered = |id: &BrokerId| image.brokers.get(id);
    let active = brokers.iter().filter(|id| image.is_active(**id));
    let usable = active.clone().filter(|id| image.duty(**id) < Duty::Drained);
    let pinned = image.pinned_leader(leader_racks, usable.copied());
    let isr: Vec<i32> = active.map(|id| id.0).collect();
    // A broker with several log directories chooses the directory itself.
    let directory = |id| match registered(id).map(|broker| broker.directories.as_slice()) {
        Some([only]) => *only,
        _ => Uuid::nil(),
    };
    PartitionRecord {
        topic_id,
        partition,
        replicas: BrokerId::list_to_wire(brokers),
        directories: brokers.iter().map(directory).collect(),
        leader: pinned.map_or_else(|| isr.first().copied().unwrap_or(-1), |id| id.0),
        isr,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        duty::CORDONED,
        image::{ConfigResource, config_record},
        records::{RegisterBrokerRecord, TopicRecord},
    };

    fn cluster(brokers: i32, fenced: i32) -> MetadataImage {
        let mut image = MetadataImage::default();
        for broker_id in 1..=brokers {
            let fenced = broker_id <= fenced;
            let record = RegisterBrokerRecord {
                broker_id,
                fenced,
                ..Default::default()
            };
            image.apply(record.into(), 1).unwrap();
        }
        image
    }

    #[test]
    fn topics_of_one_request_spread_over_the_brokers_that_older_topics_use_least() {
        let mut image = cluster(3, 0);
        let topic_id = Uuid::from_u128(1);
        let name = "old".to_owned();
        image
            .apply(TopicRecord { name, topic_id }.into(), 2)
            .unwrap();
        let partition = first_state(
            &image,
            topic_id,
            0,
            &[1, 2].map(BrokerId),
            LeaderRacks::default(),
        );
        image.apply(partition.into(), 2).unwrap();
        let mut placer = Placer::new(&image);
        let placed: Vec<_> = (0..3)
            .map(|_| {
                placer
                    .place(&[], 1, 1, LeaderRacks::default())
                    .unwrap()
                    .remove(0)
            })
            .collect();
        assert_eq!(placed, [[3], [2], [1]].map(|ids| ids.map(BrokerId)));
    }

    #[test]
    fn a_broker_that_is_about_to_stop_gets_no_new_partitions() {
        let mut image = cluster(3, 0);
        let stopping = RegisterBrokerRecord {
            broker_id: 2,
            in_controlled_shutdown: true,
            ..Default::default()
        };
        image.apply(stopping.into(), 2).unwrap();
        let placed = Placer::new(&image)
            .place(&[], 8, 2, LeaderRacks::default())
            .unwrap();
        assert!(!placed.iter().flatten().any(|id| *id == BrokerId(2)));
        // A request may still name it. It joins the ISR when it is back and has caught up.
        let named = first_state(
            &image,
            Uuid::nil(),
            0,
            &[2, 1].map(BrokerId),
            LeaderRacks::default(),
        );
        assert_eq!((named.leader, named.isr), (1, vec![1]));
    }

    #[test]
    fn a_cordoned_broker_gets_no_new_partitions() {
        let mut image = cluster(3, 0);
        let cordoned = ConfigResource::broker(BrokerId(2));
        let record = config_record(&cordoned, CORDONED, Some("*"));
        image.apply(record.into(), 2).unwrap();
        let placed = Placer::new(&image)
            .place(&[], 8, 2, LeaderRacks::default())
            .unwrap();
        assert!(!placed.iter().flatten().any(|id| *id == BrokerId(2)));
        let refusal = Placer::new(&image)
            .place(&[], 1, 3, LeaderRacks::default())
            .unwrap_err();
        assert!(refusal.message.contains("cordoned"), "{}", refusal.message);
    }

    #[test]
    fn a_topic_can_be_created_while_a_broker_is_away() {
        let image = cluster(3, 1);
        let mut placer = Placer::new(&image);
        let two = placer.place(&[], 4, 2, LeaderRacks::default()).unwrap();
        assert!(
            !two.iter().flatten().any(|id| *id == BrokerId(1)),
            "{two:?}"
        );
        // With too few active brokers it gets a replica too, which joins the ISR when it is back.
        let three = placer
            .place(&[], 1, 3, LeaderRacks::default())
            .unwrap()
            .remove(0);
        assert_eq!(three[2], BrokerId(1));
        let partition = first_state(&image, Uuid::nil(), 0, &three, LeaderRacks::default());
        assert_eq!(partition.isr.len(), 2);
    }

    #[test]
    fn a_replication_factor_that_cannot_be_reached_says_why() {
        for (brokers, fenced, part) in [
            (1, 0, "only 1 broker(s) are registered"),
            (0, 0, "only 0 broker(s) are registered"),
            (3, 3, "all brokers are currently fenced"),
            (2, 1, "only 2 broker(s) are registered"),
        ] {
            let refusal = Placer::new(&cluster(brokers, fenced))
                .place(&[], 1, 3, LeaderRacks::default())
                .unwrap_err();
            assert_eq!(refusal.code, ErrorCode::InvalidReplicationFactor);
            assert!(refusal.message.contains(part), "{}", refusal.message);
        }
    }
}
