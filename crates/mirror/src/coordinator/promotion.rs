//! Decides the next step of a *promotion*, which ends the mirroring of topics and makes them
//! writable. A planned promotion waits until it loses no record. A forced one accepts the loss of
//! the lag. No I/O.
//!
//! A promotion first stops the fetching, which bumps the leader epochs. The high watermarks that
//! our leaders report in these epochs are final, and the controller refuses them if an epoch has
//! changed again.
//!
//! **Invariant:** a planned promotion finishes only if every partition of every topic has exactly
//! the source's log, without an open transaction, and the source has not changed for
//! [`QUIET_TIME`].

use std::{collections::BTreeMap, time::Duration};

use odradek_metadata::{
    decide::mirror::ownership::has_role,
    mirror::{AbortedTransaction, Promoted, PromotedTopic, ownership::Role},
};
use odradek_protocol::messages::mirror::MirrorProblem;
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    findings::{ByTopic, condense, problem},
    observation::{Observation, Partition, SourcePartition, Topic},
};

/// The source must not change for this long. It covers Produce requests that were already
/// authorized when the source's topics were fenced.
pub const QUIET_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq, Eq)]
pub enum PromotionStep {
    /// Wait for these blockers.
    Wait(ByTopic),
    /// Stop fetching, because the copy is complete.
    Stop,
    /// Fetch again: the source got records after the stop, or a copy is not verified.
    Resume,
    /// Make the topics writable at these offsets.
    Promote(Vec<PromotedTopic>),
}

/// Measures how long the leaders and offsets of each source topic have been unchanged.
#[derive(Debug, Default)]
pub struct QuietTimer(BTreeMap<Uuid, (Vec<SourcePartition>, Instant)>);

impl QuietTimer {
    fn time(&mut self, id: Uuid, partitions: &[SourcePartition], now: Instant) -> Duration {
        let last = self.0.entry(id).or_insert_with(|| (Vec::new(), now));
        if last.0 != partitions {
            *last = (partitions.to_vec(), now);
        }
        now - last.1
    }
}

/// The next step of a planned promotion.
pub fn planned(
    observation: &Observation,
    topics: &[Topic<'_>],
    quiet: &mut QuietTimer,
    now: Instant,
) -> PromotionStep {
    let blocked = by_topic(topics, |topic| blockers(observation, topic, quiet, now));
    let needs_fetch = |it: Partition<'_>| {
        it.local
            .is_some_and(|here| here.is_settled && (Some(0) < it.lag() || !here.is_verified))
    };
    let is_stopped = topics.iter().all(|it| it.record.is_stopped());
    if is_stopped
        && topics
            .iter()
            .flat_map(|it| observation.partitions(*it))
            .any(needs_fetch)
    {
        PromotionStep::Resume
    } else if !blocked.is_empty() {
        PromotionStep::Wait(blocked)
    } else if is_stopped {
        finish(observation, topics)
    } else {
        PromotionStep::Stop
    }
}

/// The last step, once the copying has stopped. It is the only step of a forced promotion.
pub fn finish(observation: &Observation, topics: &[Topic<'_>]) -> PromotionStep {
    let blocked = by_topic(topics, |topic| {
        let partitions = observation.partitions(topic);
        let unsettled = partitions.iter().filter(|it| promoted(it).is_none());
        let message = "its leader here has not yet committed the whole copy; if this lasts, start \
                       the brokers that have its replicas";
        condense(unsettled.map(|it| it.problem("Replicating", message)))
    });
    if !blocked.is_empty() {
        return PromotionStep::Wait(blocked);
    }
    let topics = topics.iter().map(|topic| PromotedTopic {
        topic_id: topic.image.id,
        partitions: observation
            .partitions(*topic)
            .iter()
            .filter_map(promoted)
            .collect(),
    });
    PromotionStep::Promote(topics.collect())
}

/// Collects the `blockers` of each topic, and leaves out the topics without any.
pub fn by_topic(
    topics: &[Topic<'_>],
    mut blockers: impl FnMut(Topic<'_>) -> Vec<MirrorProblem>,
) -> ByTopic {
    let all = topics
        .iter()
        .map(|it| (it.name().to_owned(), blockers(*it)));
    all.filter(|(_, blockers)| !blockers.is_empty()).collect()
}

fn blockers(
    observation: &Observation,
    topic: Topic<'_>,
    quiet: &mut QuietTimer,
    now: Instant,
) -> Vec<MirrorProblem> {
    let source = match observation.source_topic(topic) {
        Ok(source) if source.is_mirrored => {
            let message = "the source's topic is itself a copy, and may lack records of its \
                           origin; promote it there first";
            return vec![problem("SourceIsCopy", message)];
        }
        Ok(source) => &source.partitions,
        Err(problem) => return vec![problem],
    };
    let mut blockers = condense(observation.partitions(topic).iter().filter_map(blocker));
    if has_role(&observation.stored.image, topic.image.id, Role::Yielding) {
        let message = "the last switch is not complete; if this lasts, check the source's mirror";
        blockers.push(problem("HandOver", message));
    }
    let here = topic.image.partitions.len();
    let there = source.len();
    if here != there {
        let message = format!("the source has {there} partitions, and the copy still has {here}");
        blockers.push(problem("PartitionCount", message));
    }
    if quiet.time(topic.image.id, source, now) < QUIET_TIME {
        let message = "the source must get no record for one second; if this lasts, stop its \
                       producers (super users pass an ACL fence)";
        blockers.push(problem("SourceNotQuiet", message));
    }
    blockers
}

fn blocker(partition: &Partition<'_>) -> Option<MirrorProblem> {
    if let Some(fault) = partition.fault() {
        return Some(fault);
    }
    let (Some(here), Some(there), Some(lag)) = (partition.local, partition.source, partition.lag())
    else {
        return partition.unresponsive_leader();
    };
    let (reason, message) = if 0 < lag {
        ("Lagging", format!("{lag} offsets are not yet copied"))
    } else if let Some(open) = here.open_transactions.first() {
        let message = format!(
            "producer {} has an open transaction from offset {}; let it finish or time out in the \
             source",
            open.producer_id, open.first_offset
        );
        ("OpenTransaction", message)
    } else if !there.is_isr_full {
        let message = "the source's ISR is not full; start the missing broker, or reassign its \
                       replica";
        ("SourceUnderReplicated", message.to_owned())
    } else if there.log_end.is_none_or(|end| here.high_watermark < end) {
        let message = "the source may have records above its high watermark; if this lasts, check \
                       its followers";
        ("SourceUncommitted", message.to_owned())
    } else if !partition.is_verified() {
        let message = "the copy is still being compared with the source";
        ("Verifying", message.to_owned())
    } else {
        return None;
    };
    Some(partition.problem(reason, &message))
}

fn promoted(partition: &Partition<'_>) -> Option<Promoted> {
    let here = partition.local.filter(|it| it.is_settled)?;
    let aborted = here.open_transactions.iter().map(|it| AbortedTransaction {
        producer_id: it.producer_id,
        first_offset: it.first_offset,
    });
    Some(Promoted {
        end: here.high_watermark,
        source_end: partition.source_end().unwrap_or(here.source_end),
        source_epoch: partition.source.map_or(-1, |it| it.leader_epoch),
        aborted: aborted.collect(),
        leader_epoch: here.leader_epoch,
        ..Promoted::default()
    })
}
