//! AlterPartition: a leader proposes an in-sync set (KIP-497, KIP-704, KIP-841, KIP-903).
//!
//! Unlike in Kafka, any replica may remove itself from the in-sync set. The leader does this when
//! its disk cannot take records. A replica that reports that it is recovering has lost its records,
//! and is no longer an eligible leader replica (ELR). A replica outside the in-sync set may report
//! this too. The report always ends the leader epoch, because the leader still counts the replica's
//! old fetches.
//!
//! Any replica may also report its log ([`leaderless`](super::leaderless)).

use std::cmp::Ordering;

use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::alter_partition::{
        AlterPartitionRequest, AlterPartitionResponse, LogSummary, PartitionRequest,
        PartitionResponse, RECOVERED, RECOVERING, SYNCED, TopicResponse,
    },
};
use uuid::Uuid;

use super::{
    broker_change::registered,
    election::{Brokers, ElectionRules, Event, TopicElections, next_state},
    leaderless::compares_logs,
};
use crate::{
    image::{MetadataImage, PartitionImage, partition_record},
    records::{Record, ReplicaLog},
};

/// Decides for each partition. Send the response after the records are committed.
pub fn alter_partition(
    image: &MetadataImage,
    request: &AlterPartitionRequest,
    rules: ElectionRules,
) -> (AlterPartitionResponse, Vec<Record>) {
    let sender = BrokerId(request.broker_id);
    // An epoch of -1 becomes a number that belongs to no registration.
    let epoch = request.broker_epoch.cast_unsigned();
    let mut response = AlterPartitionResponse::default();
    if let Err(refusal) = registered(image, sender, epoch) {
        response.error_code = refusal.code;
        return (response, Vec::new());
    }
    // If a partition is named twice, the second request sees the change of the first one.
    let mut image = image.clone();
    let mut records = Vec::new();
    for topic in &request.topics {
        let topic_id = topic.topic_id;
        let partitions = topic.partitions.iter().map(|wanted| {
            let partition_index = wanted.partition_index;
            let refusal = |error_code| PartitionResponse {
                partition_index,
                error_code,
                ..Default::default()
            };
            let (state, code) = match alter(&image, topic_id, sender, wanted, rules) {
                Ok(decided) => decided,
                Err(code) => return refusal(code),
            };
            let known = image.topic_by_id(topic_id);
            if known.and_then(|topic| topic.partition(partition_index)) != Some(&state) {
                let record = Record::from(partition_record(topic_id, partition_index, &state));
                image
                    .apply(record.clone(), image.applied_index)
                    .expect("the partition is in the image");
                records.push(record);
            }
            match code {
                ErrorCode::None => answer(partition_index, &state),
                code => refusal(code),
            }
        });
        response.topics.push(TopicResponse {
            topic_id,
            partitions: partitions.collect(),
        });
    }
    (response, records)
}

/// The new state of one partition, and the error code for the response. The state may equal the old
/// one. After `Err` the partition stays as it is.
fn alter(
    image: &MetadataImage,
    topic_id: Uuid,
    sender: BrokerId,
    wanted: &PartitionRequest,
    rules: ElectionRules,
) -> Result<(PartitionImage, ErrorCode), ErrorCode> {
    let topic = image
        .topic_by_id(topic_id)
        .ok_or(ErrorCode::UnknownTopicId)?;
    let partition = topic
        .partition(wanted.partition_index)
        .ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let rules = rules.of_topic(image, &topic.name);
    if wanted.log != LogSummary::default() {
        let next = note_log(image, partition, sender, wanted, rules)?;
        return Ok((next, ErrorCode::None));
    }
    let in_sync = in_sync(wanted);
    let isr: Vec<_> = in_sync.iter().map(|(id, _)| *id).collect();
    let resignation = resignation(partition, sender, wanted.leader_recovery_state, &isr);
    let resigns = resignation.is_some();
    check_epochs(partition, sender, wanted, resigns)?;
    let is_recovering = match wanted.leader_recovery_state {
        RECOVERED => false,
        // Only an election starts recovery, and a recovering leader must be alone in the ISR.
        RECOVERING if resigns || partition.is_recovering && isr.len() < 2 => true,
        _ => return Err(ErrorCode::InvalidRequest),
    };
    let members = partition.replicas.iter().filter(|id| isr.contains(id));
    let are_distinct_replicas = members.count() == isr.len();
    if !(resigns || isr.contains(&sender)) || !are_distinct_replicas {
        return Err(ErrorCode::InvalidRequest);
    }
    if !in_sync
        .iter()
        .all(|(id, epoch)| is_eligible(image, *id, *epoch))
    {
        // After this refusal the leader commits records without the replica. An earlier copy of the
        // request may still arrive when the replica is eligible again. A new partition epoch makes
        // that copy invalid.
        let mut next = partition.clone();
        next.partition_epoch = partition.partition_epoch.next();
        return Ok((next, ErrorCode::IneligibleReplica));
    }
    let event = resignation.unwrap_or(Event::InSync {
        isr: &isr,
        is_recovering,
    });
    let next = next_state(partition, event, &Brokers::of(image), rules);
    let mut next = next.unwrap_or_else(|| partition.clone());
    if matches!(event, Event::Lost { .. }) {
        next.leader_epoch = partition.leader_epoch.next();
        next.partition_epoch = partition.partition_epoch.next();
    }
    Ok((next, ErrorCode::None))
}

/// The state after `sender` has reported its log. A log stays the same during the leader epoch of
/// its report, so the partition epoch does not matter.
fn note_log(
    image: &MetadataImage,
    partition: &PartitionImage,
    sender: BrokerId,
    wanted: &PartitionRequest,
    rules: TopicElections<'_>,
) -> Result<PartitionImage, ErrorCode> {
    match wanted.leader_epoch.cmp(&partition.leader_epoch.0) {
        Ordering::Less => return Err(ErrorCode::FencedLeaderEpoch),
        Ordering::Greater => return Err(ErrorCode::NotController),
        Ordering::Equal => {}
    }
    let broker = image.brokers.get(&sender);
    let broker = broker.filter(|_| partition.replicas.contains(&sender));
    let broker = broker
        .filter(|_| compares_logs(partition))
        .ok_or(ErrorCode::InvalidRequest)?;
    if partition.leader.is_some() && !broker.is_active() {
        // The sender could not win the election, and would dispute the next leader too.
        return Err(ErrorCode::IneligibleReplica);
    }
    let mut report = ReplicaLog {
        broker_id: sender.0,
        broker_epoch: broker.broker_epoch.cast_signed(),
        log: wanted.log.clone(),
        ..ReplicaLog::default()
    };
    // A broker forgets a high watermark above its log end when it restarts.
    let mut logs = partition.recovery().logs.iter();
    let earlier = logs
        .find(|it| it.broker_id == sender.0)
        .map_or(0, |it| it.committed_end);
    report.committed_end = earlier.max(wanted.log.high_watermark);
    report.is_synced = wanted.leader_recovery_state == SYNCED;
    let event = Event::Reported(&report);
    let next = next_state(partition, event, &Brokers::of(image), rules);
    Ok(next.unwrap_or_else(|| partition.clone()))
}

/// The event for a request that only removes `sender` from the in-sync set. Another replica with
/// every committed record must remain.
fn resignation<'a>(
    partition: &PartitionImage,
    sender: BrokerId,
    recovery_state: i8,
    isr: &'a [BrokerId],
) -> Option<Event<'a>> {
    let PartitionImage {
        isr: present, elr, ..
    } = partition;
    let others = present.iter().filter(|id| **id != sender);
    if !others.eq(isr) {
        return None;
    }
    if recovery_state == RECOVERING {
        let is_other_left = present.iter().chain(elr).any(|id| *id != sender);
        return (is_other_left && partition.replicas.contains(&sender)).then_some(Event::Lost {
            broker: sender,
            everything: false,
        });
    }
    (present.contains(&sender) && !isr.is_empty()).then_some(Event::InSync {
        isr,
        is_recovering: false,
    })
}

/// Checks that the sender knows the current state of the partition, and that it is the leader or
/// removes itself.
fn check_epochs(
    partition: &PartitionImage,
    sender: BrokerId,
    wanted: &PartitionRequest,
    resigns: bool,
) -> Result<(), ErrorCode> {
    let leader_epoch = partition.leader_epoch.0;
    let partition_epoch = partition.partition_epoch.0;
    if leader_epoch < wanted.leader_epoch || partition_epoch < wanted.partition_epoch {
        // The broker knows later decisions than this controller. So there is another active
        // controller.
        return Err(ErrorCode::NotController);
    }
    if wanted.leader_epoch < leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if partition.leader != Some(sender) && !resigns {
        return Err(ErrorCode::InvalidRequest);
    }
    if wanted.partition_epoch < partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    Ok(())
}

/// The requested in-sync replicas. Each has the epoch of the registration in which it caught up, if
/// known.
///
/// A request from this process may have both lists, because no protocol version has been chosen for
/// it.
fn in_sync(wanted: &PartitionRequest) -> Vec<(BrokerId, Option<u64>)> {
    if wanted.new_isr_with_epochs.is_empty() {
        let bare = wanted.new_isr.iter().map(|id| (BrokerId(*id), None));
        return bare.collect();
    }
    let with_epochs = wanted.new_isr_with_epochs.iter().map(|replica| {
        let epoch = u64::try_from(replica.broker_epoch).ok();
        (BrokerId(replica.broker_id), epoch)
    });
    with_epochs.collect()
}

/// Whether a replica may be in sync. If its broker has restarted since it caught up, records may be
/// lost (KIP-903).
fn is_eligible(image: &MetadataImage, id: BrokerId, epoch: Option<u64>) -> bool {
    image.brokers.get(&id).is_some_and(|broker| {
        broker.is_active() && epoch.is_none_or(|epoch| epoch == broker.broker_epoch)
    })
}

fn answer(partition_index: i32, partition: &PartitionImage) -> PartitionResponse {
    PartitionResponse {
        partition_index,
        error_code: ErrorCode::None,
        leader_id: BrokerId::to_wire(partition.leader),
        leader_epoch: partition.leader_epoch.0,
        isr: BrokerId::list_to_wire(&partition.isr),
        leader_recovery_state: if partition.is_recovering {
            RECOVERING
        } else {
            RECOVERED
        },
        partition_epoch: partition.partition_epoch.0,
    }
}

#[cfg(test)]
#[path = "alter_partition_tests.rs"]
mod tests;
