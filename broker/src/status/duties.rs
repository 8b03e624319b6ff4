//! `/v1/brokers/{id}`: computes the progress of a drain or a removal from the metadata. Pure.

use odradek_admin_api::cluster::BrokerState;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::DutyName;
use odradek_admin_api::duty::LeftPartition;
use odradek_metadata::{Duty, MetadataImage, PartitionImage};
use odradek_protocol::BrokerId;
use odradek_quorum::QuorumStatus;

use super::cluster::{reason, state};
use crate::liveness::removals::votes;

/// The maximum number of partitions that the document lists.
const LEFT_MAX: usize = 100;

/// `None` if there is no such broker.
pub(super) fn of(id: BrokerId, image: &MetadataImage, quorum: &QuorumStatus) -> Option<BrokerDuty> {
    let broker = image.brokers.get(&id)?;
    let duty = image.duty(id);
    let voters = || quorum.members.iter().filter(|member| member.is_voter);
    let mut status = BrokerDuty {
        id: id.0,
        state: state(broker),
        duty: name(duty),
        is_done: true,
        message: String::new(),
        leaders: 0,
        replicas: 0,
        is_voter: voters().any(|member| member.key.node_id == id.0),
        left: Vec::new(),
        quorum_warning: votes::warning(&quorum.members, image),
    };
    // Counts the partitions for which waiting helps, including the unlisted ones.
    let mut passing = 0;
    for topic in image.topics.iter() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let leads = partition.leader == Some(id);
            let holds = partition.replicas.contains(&id);
            status.leaders += usize::from(leads);
            status.replicas += usize::from(holds);
            let (reason, passes) = match duty {
                Duty::Drained if leads => why_led(id, partition, image),
                Duty::Leaving if holds => why_held(id, partition, image),
                _ => continue,
            };
            passing += usize::from(passes);
            if status.left.len() < LEFT_MAX {
                status.left.push(LeftPartition {
                    partition: format!("{}-{index}", topic.name),
                    reason,
                    passes,
                });
            }
        }
    }
    status.is_done = match duty {
        Duty::Leaving => status.replicas == 0 && !status.is_voter,
        _ => passing == 0,
    };
    let is_away = |voter: &BrokerId| image.is_registered(*voter) && !image.is_running(*voter);
    let others = voters().map(|member| BrokerId(member.key.node_id));
    let away: Vec<_> = others
        .filter(|other| *other != id && is_away(other))
        .collect();
    status.message = message(&status, &away);
    Some(status)
}

const fn name(duty: Duty) -> DutyName {
    match duty {
        Duty::Full => DutyName::Full,
        Duty::Cordoned => DutyName::Cordoned,
        Duty::Drained => DutyName::Drained,
        Duty::Leaving => DutyName::Leaving,
    }
}

/// Why a drained broker still leads a partition, and whether it helps to wait.
fn why_led(id: BrokerId, partition: &PartitionImage, image: &MetadataImage) -> (String, bool) {
    let others = || partition.replicas.iter().filter(|other| **other != id);
    if others().next().is_none() {
        let only = "it has no other replica: add a replica (kafka-reassign-partitions.sh), or the \
                    partition is offline whenever this broker is down";
        return (only.to_owned(), false);
    }
    if let Some(other) = others().find(|other| partition.isr.contains(other)) {
        // The other replica would be the leader, unless it is drained too.
        return (
            format!("broker {other} is drained as well: undrain it"),
            false,
        );
    }
    let reasons: Vec<_> = others()
        .map(|other| reason(image, partition, *other))
        .collect();
    (reasons.join("; "), true)
}

/// Why a leaving broker still has a replica of a partition, and whether it helps to wait.
fn why_held(id: BrokerId, partition: &PartitionImage, image: &MetadataImage) -> (String, bool) {
    if partition.leader.is_none() {
        let away = partition.elr.iter().chain(&partition.last_known_leader);
        let away: Vec<_> = away.map(ToString::to_string).collect();
        let helps = format!("it has no leader: start broker {}", away.join(" or "));
        return (helps, false);
    }
    let to_be = partition.replicas_to_be();
    if to_be.contains(&id) {
        let can_take = |taker: &BrokerId| {
            image.is_active(*taker) && image.duty(*taker) == Duty::Full && !to_be.contains(taker)
        };
        return if image.brokers.keys().any(can_take) {
            (
                "it waits for its turn to move, or for disk space".to_owned(),
                true,
            )
        } else {
            (
                "no other broker can take it over: add a broker".to_owned(),
                false,
            )
        };
    }
    let coming = to_be.iter().filter(|new| !partition.isr.contains(new));
    let reasons: Vec<_> = coming.map(|new| reason(image, partition, *new)).collect();
    if reasons.is_empty() {
        ("too few of its replicas are in sync".to_owned(), true)
    } else {
        (reasons.join("; "), true)
    }
}

/// `away` lists the other voters that are not running.
fn message(status: &BrokerDuty, away: &[BrokerId]) -> String {
    let id = status.id;
    // Prefer a partition that needs the operator's action to one that only needs time.
    let stuck = status.left.iter().find(|left| !left.passes);
    let because = stuck
        .or_else(|| status.left.first())
        .map_or_else(String::new, |left| {
            format!(" Partition {}: {}.", left.partition, left.reason)
        });
    let of = |count: usize| {
        if count == 1 {
            "1 partition".into()
        } else {
            format!("{count} partitions")
        }
    };
    match status.duty {
        DutyName::Full | DutyName::Unknown => {
            format!("Broker {id} gets new replicas and leads partitions.")
        }
        DutyName::Cordoned => format!("Broker {id} gets no new replicas."),
        DutyName::Drained if status.leaders == 0 => {
            format!("Broker {id} is drained: it leads no partitions.")
        }
        DutyName::Drained => {
            format!(
                "Broker {id} is drained, but still leads {}.{because}",
                of(status.leaders)
            )
        }
        DutyName::Leaving if 0 < status.replicas => {
            format!(
                "Broker {id} still has replicas of {}.{because}",
                of(status.replicas)
            )
        }
        DutyName::Leaving if status.is_voter && !away.is_empty() => {
            let away: Vec<_> = away.iter().map(ToString::to_string).collect();
            format!(
                "Broker {id} has no replicas any more, but its vote may still be needed: start \
                 broker {}.",
                away.join(" and ")
            )
        }
        DutyName::Leaving if status.is_voter => {
            format!(
                "Broker {id} has no replicas any more, and will soon leave the metadata quorum."
            )
        }
        DutyName::Leaving if status.state == BrokerState::Fenced => {
            format!("Broker {id} will soon be unregistered.")
        }
        DutyName::Leaving => {
            format!(
                "Broker {id} has nothing left: stop its process. The cluster then unregisters it."
            )
        }
    }
}

#[cfg(test)]
#[path = "duties_tests.rs"]
mod tests;
