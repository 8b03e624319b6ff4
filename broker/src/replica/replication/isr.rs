//! Proposes in-sync sets to the controller. A proposal removes followers that are too slow, and
//! adds followers that have caught up.
//!
//! The replica's state computes the proposal under the partition's lock, and this module sends
//! it. One request is in flight at a time. The next one contains all proposals that were made
//! meanwhile.
//!
//! A leader that a reassignment removes has a second loop and connection. Its proposal may end the
//! move, and then waits for a planned election, which needs the proposals of other partitions.
//!
//! **Invariant:** if the answer to a proposal is lost, the same proposal is sent again, until there
//! is an answer or the metadata shows the result. Until then, commits wait for the replicas of both
//! in-sync sets.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_protocol::{
    ErrorCode,
    messages::alter_partition::{
        AlterPartitionRequest, AlterPartitionResponse, BrokerState, PartitionRequest, RECOVERED,
        TopicRequest,
    },
};
use odradek_replication::{
    leader::{IsrAnswer, Leader},
    state::lead::IsrProposal,
};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::endpoints::{ControllerEndpoint, Endpoints};
use crate::replica::{
    partition::{Partition, worklist::Worklist},
    replicas::Replicas,
};

/// A proposal, and the partition that makes it.
type Proposed = (IsrProposal, Arc<Partition>);

/// The pause before a request is repeated, if the controller did not answer.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How often a partition is checked while its commits wait for a follower outside the ISR.
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Sends proposals until `shutdown`.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    endpoints: &Endpoints,
    shutdown: &CancellationToken,
) {
    let services = &replicas.services;
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = carry(replicas, &services.isr_due, &*endpoints.controller) => {}
        () = carry(replicas, &services.isr_due_of_leaving, &*endpoints.controller_for_moves) => {}
    }
}

/// The loop that sends proposals. May be dropped at any time. If a proposal has no answer then, the
/// leader of the next epoch makes its own proposal.
async fn carry(
    replicas: &Arc<Replicas>,
    isr_due: &Worklist<Partition>,
    controller: &dyn ControllerEndpoint,
) {
    let lag_max = replicas.config.replication.lag_time_max;
    // When to look for slow followers; `None` while there are no followers.
    let mut next_check: Option<Instant> = None;
    // The partitions that wait for a follower to join, and when to look at them again.
    let mut joining = Vec::<Arc<Partition>>::new();
    let mut next_join_check: Option<Instant> = None;
    loop {
        tokio::select! {
            () = isr_due.has_work() => {}
            () = at(next_check) => {
                next_check = None;
                let led = replicas.online().into_iter().filter(|it| has_followers(it));
                led.for_each(|partition| partition.look_at_isr());
            }
            () = at(next_join_check) => {
                next_join_check = None;
                let waiting = joining.drain(..).filter(|it| waits_for_join(it));
                waiting.for_each(|partition| partition.look_at_isr());
            }
        }
        let due = isr_due.take();
        if next_check.is_none() && !due.is_empty() {
            next_check = Some(Instant::now() + lag_max / 2);
        }
        replicas.prepare_for_end_of_moves(&due).await;
        let proposed: Vec<Proposed> = due
            .iter()
            .filter_map(|partition| {
                Some((
                    partition.update(|it| it.propose_isr(Instant::now(), lag_max))?,
                    Arc::clone(partition),
                ))
            })
            .collect();
        joining.extend(due.into_iter().filter(|it| waits_for_join(it)));
        if next_join_check.is_none() && !joining.is_empty() {
            next_join_check = Some(Instant::now() + JOIN_CHECK_INTERVAL);
        }
        if !proposed.is_empty() {
            send(replicas, controller, proposed).await;
        }
    }
}

fn waits_for_join(partition: &Partition) -> bool {
    partition.state(|it| it.leading().is_some_and(Leader::waits_for_join))
}

fn has_followers(partition: &Partition) -> bool {
    let counts = partition.replica_counts();
    counts.is_some_and(|counts| 1 < counts.replicas)
}

/// Sends the proposals once, and applies the answers.
async fn send(replicas: &Replicas, controller: &dyn ControllerEndpoint, proposed: Vec<Proposed>) {
    let answer = controller
        .alter_partitions(request(replicas, &proposed))
        .await;
    let codes = match answer {
        Ok(response) if response.error_code == ErrorCode::None => codes(&response),
        Ok(response) => {
            tracing::debug!(error = %response.error_code, "cannot propose in-sync replicas");
            BTreeMap::new()
        }
        Err(error) => {
            tracing::debug!(%error, "cannot propose in-sync replicas");
            BTreeMap::new()
        }
    };
    let mut unanswered = Vec::new();
    for (proposal, partition) in proposed {
        let identity = partition.identity();
        let code = codes.get(&(identity.topic_id, identity.index));
        match code.and_then(|code| answer_of(*code)) {
            Some(answer) => settle(replicas, &partition, &proposal, answer),
            None => unanswered.push(partition),
        }
    }
    if !unanswered.is_empty() {
        sleep(RETRY_PAUSE).await;
        for partition in unanswered {
            partition.look_at_isr();
        }
    }
}

fn request(replicas: &Replicas, proposed: &[Proposed]) -> AlterPartitionRequest {
    let me = replicas.config.node_id;
    let my_epoch = replicas.broker_epoch();
    let mut topics = BTreeMap::<Uuid, Vec<PartitionRequest>>::new();
    for (proposal, partition) in proposed {
        let members = proposal.in_sync.iter().map(|member| BrokerState {
            broker_id: member.broker.0,
            broker_epoch: if member.broker == me {
                my_epoch
            } else {
                member.broker_epoch.map_or(-1, |epoch| epoch as i64)
            },
        });
        let identity = partition.identity();
        let partitions = topics.entry(identity.topic_id).or_default();
        partitions.push(PartitionRequest {
            partition_index: identity.index,
            leader_epoch: proposal.leader_epoch.0,
            new_isr: proposal.in_sync.iter().map(|it| it.broker.0).collect(),
            new_isr_with_epochs: members.collect(),
            leader_recovery_state: RECOVERED,
            partition_epoch: proposal.partition_epoch.0,
            ..Default::default()
        });
    }
    let topics = topics
        .into_iter()
        .map(|(topic_id, partitions)| TopicRequest {
            topic_id,
            partitions,
        });
    AlterPartitionRequest {
        broker_id: me.0,
        broker_epoch: my_epoch,
        topics: topics.collect(),
    }
}

/// The error code of each partition.
pub(super) fn codes(response: &AlterPartitionResponse) -> BTreeMap<(Uuid, i32), ErrorCode> {
    let topics = response.topics.iter();
    let each = topics.flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|it| ((topic.topic_id, it.partition_index), it.error_code))
    });
    each.collect()
}

/// Translates an error code; `None` if the proposal must be sent again.
fn answer_of(code: ErrorCode) -> Option<IsrAnswer> {
    match code {
        ErrorCode::None => Some(IsrAnswer::Accepted),
        // This broker has an outdated state of the partition.
        ErrorCode::InvalidUpdateVersion
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::NewLeaderElected
        | ErrorCode::UnknownTopicId
        | ErrorCode::UnknownTopicOrPartition => Some(IsrAnswer::Outdated),
        code if code.retriable() => None,
        _ => Some(IsrAnswer::Refused),
    }
}

fn settle(replicas: &Replicas, partition: &Partition, proposal: &IsrProposal, answer: IsrAnswer) {
    partition.update(|it| it.isr_answered(proposal, answer));
    if answer != IsrAnswer::Accepted {
        let partition = partition.identity();
        tracing::debug!(%partition, ?answer, "the controller did not accept the in-sync set");
        return;
    }
    let metrics = &replicas.services.metrics;
    if proposal.is_shrinking {
        metrics.isr_shrinks.inc();
    } else {
        metrics.isr_expands.inc();
    }
    let members = proposal.in_sync.iter();
    let members: Vec<_> = members.map(|member| member.broker.0).collect();
    let partition = partition.identity();
    tracing::info!(%partition, in_sync = ?members, "in-sync replicas changed");
}

/// Resolves at `deadline`, or never if it is `None`.
async fn at(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
