//! Checks for cordons, drains and removals. A change that could never be completed is refused.
//!
//! A [`Duty`] is part of the broker's configuration, so these checks hold for every tool that can
//! configure a broker.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{
    Refusal,
    election::ElectionRules,
    placement,
    reassign_partitions::{Reassignment, reassign_partitions},
};
use crate::{
    duty::Duty,
    image::{MetadataImage, PartitionImage, ResourceKind},
    records::{ConfigRecord, Record},
};

/// Checks decided configuration changes in order. Refuses a change if no other broker could take
/// over after it. `voters` are the voters of the metadata quorum.
pub fn review_duties(
    image: &MetadataImage,
    decided: Vec<Result<Vec<Record>, Refusal>>,
    voters: &[BrokerId],
) -> Vec<Result<Vec<Record>, Refusal>> {
    let mut image = image.clone();
    let each = decided.into_iter().map(|decided| {
        let records = decided?;
        let Some(broker) = records.iter().find_map(concerned) else {
            return Ok(records);
        };
        let mut after = image.clone();
        apply(&mut after, &records);
        check(&image, &after, broker, voters)?;
        image = after;
        Ok(records)
    });
    each.collect()
}

/// If `changes` cancel the removal of a broker, cancels the reassignments away from that broker.
/// The caller commits the returned records after `changes`.
pub fn call_off_removals(
    image: &MetadataImage,
    changes: &[Record],
    rules: ElectionRules,
) -> Vec<Record> {
    let is_leaving = |id: &BrokerId| image.duty(*id) == Duty::Leaving;
    let mut staying: Vec<_> = changes
        .iter()
        .filter_map(concerned)
        .filter(is_leaving)
        .collect();
    if staying.is_empty() {
        return Vec::new();
    }
    let mut after = image.clone();
    apply(&mut after, changes);
    staying.retain(|id| after.duty(*id) != Duty::Leaving);
    let leads_away = |partition: &PartitionImage| {
        let moving = partition.moving.as_deref();
        moving.is_some_and(|moving| {
            let mut staying = staying.iter();
            staying.any(|id| moving.from.contains(id) && !moving.to.contains(id))
        })
    };
    let topics = after.topics.iter();
    let called_off = topics.flat_map(|topic| {
        let partitions = (0..).zip(&topic.partitions);
        let led_away = partitions.filter(|(_, partition)| leads_away(partition));
        led_away.map(|(partition, _)| Reassignment {
            topic: topic.name.to_string(),
            partition,
            replicas: None,
        })
    });
    let called_off: Vec<_> = called_off.collect();
    let decided = reassign_partitions(&after, &called_off, true, rules);
    decided.into_iter().flatten().flatten().collect()
}

/// The broker whose state this record may change.
fn concerned(record: &Record) -> Option<BrokerId> {
    let Record::Config(ConfigRecord {
        resource_type,
        resource_name,
        key,
        ..
    }) = record
    else {
        return None;
    };
    let is_duty = *resource_type == ResourceKind::Broker.code() && Duty::KEYS.contains(&&**key);
    resource_name.parse().ok().map(BrokerId).filter(|_| is_duty)
}

fn apply(image: &mut MetadataImage, records: &[Record]) {
    let index = image.applied_index;
    for record in records {
        image
            .apply(record.clone(), index)
            .expect("decisions fit the image they were made on");
    }
}

fn check(
    before: &MetadataImage,
    after: &MetadataImage,
    broker: BrokerId,
    voters: &[BrokerId],
) -> Result<(), Refusal> {
    let had = before.duty(broker);
    let has = after.duty(broker);
    if has <= had || !after.brokers.contains_key(&broker) {
        return Ok(());
    }
    if Duty::Drained <= has && had < Duty::Drained {
        check_others_lead(after, broker)?;
    }
    if has == Duty::Leaving {
        check_vote(after, broker, voters)?;
        check_replicas(after, broker)?;
    }
    Ok(())
}

fn refuse(message: String) -> Result<(), Refusal> {
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// At least one broker must be able to lead.
fn check_others_lead(image: &MetadataImage, broker: BrokerId) -> Result<(), Refusal> {
    if image.brokers.len() == 1 {
        return refuse(format!(
            "Broker {broker} is the only broker, so no other broker can lead its partitions: add a \
             broker first."
        ));
    }
    let mut others = image.brokers.keys().filter(|id| **id != broker);
    if others.any(|id| image.duty(*id) < Duty::Drained) {
        return Ok(());
    }
    refuse(format!(
        "All brokers except {broker} are drained, so no broker could lead partitions: undrain \
         another broker first."
    ))
}

/// A majority of the remaining voters must be active.
fn check_vote(image: &MetadataImage, broker: BrokerId, voters: &[BrokerId]) -> Result<(), Refusal> {
    if !voters.contains(&broker) {
        return Ok(());
    }
    // Other voters may be leaving, too.
    let remains = |id: &&BrokerId| **id != broker && image.duty(**id) != Duty::Leaving;
    let rest: Vec<_> = voters.iter().filter(remains).collect();
    if rest.is_empty() {
        return refuse(format!(
            "Broker {broker} is the last voter of the metadata quorum: make another node a \
             controller first (kafka-metadata-quorum.sh add-controller)."
        ));
    }
    let away: Vec<_> = rest.iter().filter(|id| !image.is_running(***id)).collect();
    if rest.len() - away.len() <= rest.len() / 2 {
        let away: Vec<_> = away.iter().map(ToString::to_string).collect();
        return refuse(format!(
            "Without broker {broker}, the metadata quorum would have no majority of running \
             voters: start broker {} first.",
            away.join(", ")
        ));
    }
    Ok(())
}

/// For each replica there must be another broker that can take it over.
fn check_replicas(image: &MetadataImage, broker: BrokerId) -> Result<(), Refusal> {
    let leaving: Vec<_> = image.brokers_with(Duty::Leaving).collect();
    let takers = placement::brokers(image).filter(|taker| !taker.is_away);
    let takers: Vec<_> = takers.map(|taker| BrokerId(taker.id)).collect();
    for topic in image.topics.iter() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let replicas = partition.replicas_to_be();
            if !replicas.contains(&broker) {
                continue;
            }
            let name = format_args!("{}-{index}", topic.name);
            let is_last = partition.last_known_leader == Some(broker);
            if partition.leader.is_none() && (is_last || partition.elr.contains(&broker)) {
                return refuse(format!(
                    "Partition {name} waits for broker {broker}, which may have the only copy: \
                     start that broker first."
                ));
            }
            let to_replace = replicas.iter().filter(|id| leaving.contains(id)).count();
            let free = takers.iter().filter(|id| !replicas.contains(id)).count();
            if free < to_replace {
                return refuse(format!(
                    "No other broker can take over the replica of partition {name}, which has {} \
                     replica(s): add a broker, or give the partition fewer replicas \
                     (kafka-reassign-partitions.sh).",
                    replicas.len()
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "duties_tests.rs"]
mod tests;
