//! Changes the state of brokers, and with it the state of their partitions.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{
    Refusal,
    election::{Brokers, ElectionRules, Event, next_state},
};
use crate::{
    image::{BrokerImage, MetadataImage, partition_record},
    records::{Record, RegisterBrokerRecord},
};

/// Changes a broker to the state in `record`, and elects leaders and in-sync sets for its
/// partitions.
pub(super) fn change_broker(
    image: &MetadataImage,
    record: RegisterBrokerRecord,
    event: Event<'_>,
    rules: ElectionRules,
) -> Vec<Record> {
    change_brokers(image, vec![record], event, rules)
}

/// Changes several brokers at the same moment, and elects leaders and in-sync sets for their
/// partitions.
///
/// The brokers' records come first. The others do not depend on each other.
pub(super) fn change_brokers(
    image: &MetadataImage,
    changes: Vec<RegisterBrokerRecord>,
    event: Event<'_>,
    rules: ElectionRules,
) -> Vec<Record> {
    let brokers: Vec<_> = changes.iter().map(|it| BrokerId(it.broker_id)).collect();
    let after = with_brokers(image, &changes);
    let mut records: Vec<_> = changes.into_iter().map(Record::from).collect();
    // Measured: scanning 10 000 partitions takes less than 0.5 ms, and deciding on 3 300 of them
    // about 3 ms. An index from brokers to partitions would save only the scan, and would cost
    // memory and time at every other change.
    let active = Brokers::of(&after);
    for topic in after.topics.iter() {
        let concerned = (0..)
            .zip(&topic.partitions)
            .filter(|(_, partition)| brokers.iter().any(|id| partition.replicas.contains(id)));
        let mut rules_of_topic = None;
        for (index, partition) in concerned {
            let rules = *rules_of_topic.get_or_insert_with(|| rules.of_topic(&after, &topic.name));
            let next = next_state(partition, event, &active, rules);
            records.extend(next.map(|next| partition_record(topic.id, index, &next).into()));
        }
    }
    records
}

/// The image with these states of brokers, and with unchanged partitions.
pub(super) fn with_brokers(
    image: &MetadataImage,
    changes: &[RegisterBrokerRecord],
) -> MetadataImage {
    let mut after = image.clone();
    for change in changes {
        after
            .apply(change.clone().into(), image.applied_index)
            .expect("the registration of a broker needs nothing else to be there");
    }
    after
}

/// The broker, if `broker_epoch` is its current registration.
pub(super) fn registered(
    image: &MetadataImage,
    broker: BrokerId,
    broker_epoch: u64,
) -> Result<&BrokerImage, Refusal> {
    let known = image.brokers.get(&broker).ok_or_else(|| {
        let message = format!("Broker {broker} is not registered.");
        Refusal::new(ErrorCode::BrokerIdNotRegistered, message)
    })?;
    if known.broker_epoch == broker_epoch {
        return Ok(known);
    }
    let message = format!(
        "Broker {broker} sent broker epoch {broker_epoch}, but its current epoch is {}.",
        known.broker_epoch
    );
    Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message))
}
