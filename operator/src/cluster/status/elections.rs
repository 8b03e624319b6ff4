//! Finds partitions without a leader, for the status. The brokers explain what such a partition
//! waits for, and what each choice of a leader would lose.

use crate::{
    brokers::{Brokers, Leaderless},
    cluster::{
        Context,
        model::obstacle::Obstacle,
        observe::{addresses::admin_address, objects::Observed},
    },
    crd::conditions::Finding,
};

/// `LeadersElected`: every partition has a leader.
pub const LEADERS_ELECTED: &str = "LeadersElected";

const REASON: &str = "PartitionWithoutLeader";

/// The partitions without a leader, at most 100. `None` if no broker can tell.
pub(crate) async fn leaderless<B: Brokers>(
    context: &Context<B>,
    observed: &Observed,
) -> Option<Vec<Leaderless>> {
    let mut serving = observed.pods.iter().filter(|pod| pod.ready);
    let pod = serving.find(|pod| !pod.terminating && !pod.is_on_silent_node())?;
    context.brokers.leaderless(&admin_address(pod)?).await.ok()
}

pub(crate) fn finding(partitions: &[Leaderless]) -> Finding {
    let Some(message) = describe(partitions) else {
        let message = "every partition has a leader";
        return Finding::new(LEADERS_ELECTED, true, "AllPartitionsLed", message);
    };
    Finding::new(LEADERS_ELECTED, false, REASON, message)
}

/// An obstacle if no returning broker can end the wait.
pub(crate) fn obstacle(partitions: &[Leaderless]) -> Option<Obstacle> {
    partitions.iter().find(|it| it.election.needs_person)?;
    Some(Obstacle {
        reason: REASON,
        message: describe(partitions)?,
        passes: false,
    })
}

/// Explains one partition. A partition that needs a person comes first.
fn describe(partitions: &[Leaderless]) -> Option<String> {
    let first = partitions
        .iter()
        .min_by_key(|it| !it.election.needs_person)?;
    let topic = &first.topic;
    let index = first.partition;
    let election = &first.election;
    let mut parts = vec![format!("{topic}-{index} has no leader: {}", election.cause)];
    let choices = election.choices.iter();
    parts.extend(choices.map(|it| format!("Broker {} as the leader {}", it.broker, it.summary)));
    if !election.choices.is_empty() {
        parts.push(format!(
            "To accept the loss: kafka-leader-election.sh --election-type unclean --topic {topic} \
             --partition {index}"
        ));
    }
    if 1 < partitions.len() {
        parts.push("More partitions have no leader: odradek leaderless lists them".to_owned());
    }
    Some(parts.join(". "))
}
