//! Says in words what is wrong with partitions and brokers. Pure.
//!
//! **Invariant:** a finding names only the topics that `sees` accepts.

use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::cluster::PartitionCounts;
use odradek_admin_api::cluster::TroubledPartition;
use odradek_admin_api::cluster::{BrokerState, Trouble};
use odradek_admin_api::lost_records::{LossReport, LostRecords};

use crate::{
    kafka::topics::{Partition, Topic},
    show::{
        Tone,
        table::Cell,
        text::{list, sentence},
        units::{bytes, duration, plural},
        view::Finding,
    },
    web::params::topic_url,
};

/// A finding names only the first partitions.
const EXAMPLES_MAX: usize = 3;

/// A younger transaction is normal. This is the default of `transaction.timeout.ms`.
pub(super) const LONG_TRANSACTION_MS: f64 = 60_000.0;

type Sees<'a> = &'a dyn Fn(&str) -> bool;

/// The size of the ISR that `acks=all` needs, for a topic and a number of replicas.
type IsrNeeded<'a> = &'a dyn Fn(&str, usize) -> usize;

/// The brokers whose replicas are not in sync.
pub(super) fn behind(partition: &Partition) -> impl Iterator<Item = &i32> {
    partition
        .replica_nodes
        .iter()
        .filter(|id| !partition.isr_nodes.contains(id))
}

fn trouble(topic: &str, partition: &Partition, needed: IsrNeeded<'_>) -> Option<Trouble> {
    if partition.leader_id < 0 {
        return Some(Trouble::Offline);
    }
    behind(partition).next()?;
    let is_short = partition.isr_nodes.len() < needed(topic, partition.replica_nodes.len());
    Some(if is_short {
        Trouble::UnderMinIsr
    } else {
        Trouble::UnderReplicated
    })
}

/// The worst state of some partitions of a topic.
pub(super) fn badge(topic: &str, partitions: &[Partition], needed: IsrNeeded<'_>) -> Cell {
    let troubles: Vec<_> = partitions
        .iter()
        .filter_map(|it| trouble(topic, it, needed))
        .collect();
    if troubles.contains(&Trouble::Offline) {
        Cell::badge(Tone::Bad, "Offline")
    } else if troubles.contains(&Trouble::UnderMinIsr) {
        Cell::badge(Tone::Bad, "Refuses writes").notes(["below min.insync.replicas"])
    } else if troubles.is_empty() {
        Cell::badge(Tone::Good, "In sync")
    } else {
        Cell::badge(Tone::Warning, "Under-replicated")
    }
}

/// The worst state of a topic. Lost records are worse than a missing replica.
pub(super) fn topic_badge(topic: &Topic, has_loss: bool, needed: IsrNeeded<'_>) -> Cell {
    let badge = badge(&topic.name, &topic.partitions, needed);
    if has_loss {
        Cell::badge(Tone::Bad, "Loss reported").notes([badge.text.to_lowercase()])
    } else {
        badge
    }
}

/// The reports about one topic.
pub(super) fn of_topic_losses(mut reports: Vec<LossReport>, topic: &str) -> Option<Finding> {
    reports.retain(|it| it.topic == topic);
    of_losses(&summed(reports), &|_| true)
}

fn summed(reports: Vec<LossReport>) -> LostRecords {
    LostRecords {
        records: reports.iter().map(|it| it.records).sum(),
        total: reports.len(),
        reports,
    }
}

/// Replaces the cluster's document for a person who may describe only some topics.
pub(super) fn from_metadata(
    topics: &[Topic],
    controller: Option<i32>,
    losses: Vec<LossReport>,
    needed: IsrNeeded<'_>,
) -> ClusterStatus {
    let mut partitions = PartitionCounts::default();
    let mut troubled_partitions = Vec::new();
    for (topic, it) in topics.iter().flat_map(Topic::named_partitions) {
        let Some(trouble) = trouble(topic, it, needed) else {
            continue;
        };
        let reason = if trouble == Trouble::Offline {
            format!("its replicas are on broker {}", list(&it.replica_nodes))
        } else {
            format!("not in sync on broker {}", list(behind(it)))
        };
        *match trouble {
            Trouble::Offline => &mut partitions.offline,
            Trouble::UnderMinIsr => &mut partitions.under_min_isr,
            _ => &mut partitions.under_replicated,
        } += 1;
        troubled_partitions.push(TroubledPartition {
            topic: topic.to_owned(),
            partition: it.partition_index,
            trouble,
            reasons: vec![reason],
            ..TroubledPartition::default()
        });
    }
    ClusterStatus {
        controller,
        partitions,
        troubled_partitions,
        lost_records: summed(losses),
        ..ClusterStatus::default()
    }
}

pub(super) fn of_cluster(cluster: &ClusterStatus, sees: Sees<'_>) -> Vec<Finding> {
    let PartitionCounts {
        offline,
        under_min_isr,
        under_replicated,
        ..
    } = cluster.partitions;
    let kinds = [
        (
            Trouble::Offline,
            offline,
            Tone::Bad,
            "offline",
            "Clients cannot read or write there.",
        ),
        (
            Trouble::UnderMinIsr,
            under_min_isr,
            Tone::Bad,
            "below min.insync.replicas",
            "Writes with acks=all are refused there, and with acks=1 unless the topic has write \
             caching.",
        ),
        (
            Trouble::UnderReplicated,
            under_replicated,
            Tone::Warning,
            "under-replicated",
            "Some replicas lack the newest records.",
        ),
    ];
    let mut findings = Vec::new();
    for down in cluster
        .controllers
        .iter()
        .filter(|it| it.is_voter && it.state != BrokerState::Serving)
    {
        let title = format!("Controller {} is down", down.id);
        findings.push(
            Finding::new(Tone::Warning, title).detail("The quorum needs most of its voters."),
        );
    }
    if cluster.controller.is_none() {
        let advice = "No leader can be elected. Start a majority of the voters.";
        findings.push(Finding::new(Tone::Bad, "The cluster has no controller").detail(advice));
    }
    for (trouble, count, tone, state, effect) in kinds.into_iter().filter(|it| 0 < it.1) {
        let troubled = cluster.troubled_partitions.iter();
        let mut examples: Vec<_> = troubled
            .filter(|it| it.trouble == trouble && sees(&it.topic))
            .collect();
        examples.sort_by_key(|it| it.topic.starts_with("__"));
        let lines = examples
            .iter()
            .take(EXAMPLES_MAX)
            .map(|it| format!("{}-{}: {}", it.topic, it.partition, reasons(it).join("; ")));
        let verb = if count == 1 { "is" } else { "are" };
        let title = format!("{} {verb} {state}", plural(count, "partition"));
        let finding = Finding::new(tone, title).detail(effect).details(lines);
        findings.push(match examples.first() {
            Some(first) => finding.link("Open the topic", topic_url(&first.topic)),
            None => finding,
        });
    }
    findings.extend(of_losses(&cluster.lost_records, sees));
    findings
}

fn of_losses(lost: &LostRecords, sees: Sees<'_>) -> Option<Finding> {
    let (tone, title) = match (lost.total, lost.records) {
        (0, _) => return None,
        (_, 0) => (Tone::Warning, "Acknowledged records may be lost".to_owned()),
        (_, records) => (
            Tone::Bad,
            format!("Lost: at least {}", plural(records, "acknowledged record")),
        ),
    };
    let advice = format!(
        "odradek lost-records lists {}, and can dismiss them.",
        plural(lost.total, "report")
    );
    let visible = lost.reports.iter().filter(|it| sees(&it.topic));
    let lines = visible.take(EXAMPLES_MAX).map(|it| it.message.clone());
    Some(Finding::new(tone, title).detail(advice).details(lines))
}

pub(super) fn reasons(partition: &TroubledPartition) -> Vec<&str> {
    let cause = partition.election.iter().map(|it| &it.cause);
    partition
        .reasons
        .iter()
        .chain(cause)
        .map(String::as_str)
        .collect()
}

pub(super) fn of_broker(id: i32, status: &BrokerStatus, sees: Sees<'_>) -> Vec<Finding> {
    let finding = |tone, what: &str| Finding::new(tone, format!("Broker {id} {what}"));
    let storage = &status.storage;
    let mut findings = Vec::new();
    // The text of a failure has a path, which may name a topic.
    if storage.failure.is_some() || status.metadata_log_failure.is_some() {
        let advice = "Its log names the file. Repair the disk, and restart the broker.";
        findings.push(finding(Tone::Bad, "has a failed disk").detail(advice));
    }
    let stalls = status.stalls.as_deref().unwrap_or_default();
    if let Some(first) = stalls.first() {
        let what = format!(
            "has been stalled for {}",
            duration(first.duration_ms as f64)
        );
        let causes = stalls.iter().map(|it| sentence(&it.message));
        findings.push(finding(Tone::Bad, &what).details(causes));
    }
    let [free, reserve] = [storage.free_bytes, storage.reserve_bytes].map(|it| bytes(it as f64));
    let space =
        format!("{free} are free, and writes stop at {reserve}. Add space, or delete data.");
    if storage.produces_refused {
        findings.push(finding(Tone::Bad, "refuses writes: its disk is full").detail(space));
    } else if storage.free_bytes < storage.reserve_bytes.saturating_mul(2) {
        findings.push(finding(Tone::Warning, "has little free space").detail(space));
    }
    let speed = storage.speed.unwrap_or_default();
    if let Some(slow_for_ms) = speed.slow_for_ms {
        let waited = format!(
            "For {}, producers have waited for it, also on other brokers, or its replicas have \
             been out of their ISRs.",
            duration(slow_for_ms as f64)
        );
        let rate = speed.bytes_per_second.map(|it| bytes(it as f64));
        let slow = finding(Tone::Warning, "has a slow disk").detail(waited);
        let slow = slow.details(rate.map(|it| format!("It writes {it} a second.")));
        findings.push(slow.detail("Use a faster disk, or move partitions to other brokers."));
    }
    if let Some(reason) = &status.deletion_by_age_suspended {
        findings.push(finding(Tone::Warning, "deletes nothing by age").detail(sentence(reason)));
    }
    if !status.config_warnings.is_empty() {
        let count = plural(status.config_warnings.len(), "config warning");
        let lines = status.config_warnings.iter().map(ToString::to_string);
        findings.push(finding(Tone::Warning, &format!("has {count}")).details(lines));
    }
    let mut add_failed = |tone, verb, failed: Vec<(&String, i32, &String)>| {
        let examples = failed.iter().filter(|it| sees(it.0)).take(EXAMPLES_MAX);
        let lines =
            examples.map(|(topic, partition, reason)| format!("{topic}-{partition}: {reason}"));
        let what = format!("cannot {verb} {}", plural(failed.len(), "partition"));
        findings.extend((!failed.is_empty()).then(|| finding(tone, &what).details(lines)));
    };
    let offline = status
        .offline_partitions
        .iter()
        .map(|it| (&it.topic, it.partition, &it.reason));
    add_failed(Tone::Bad, "serve", offline.collect());
    let uncleanable = status
        .uncleanable_partitions
        .iter()
        .map(|it| (&it.topic, it.partition, &it.reason));
    add_failed(Tone::Warning, "compact", uncleanable.collect());
    findings
}

pub(super) fn of_transactions(status: &BrokerStatus, sees: Sees<'_>) -> Vec<Finding> {
    let held = status
        .held_back_partitions
        .iter()
        .map(|it| (it, it.age_ms.unwrap_or(it.idle_ms) as f64));
    let held = held.filter(|(it, age_ms)| LONG_TRANSACTION_MS < *age_ms && sees(&it.topic));
    let findings = held.take(EXAMPLES_MAX).map(|(it, age_ms)| {
        let title = format!("A transaction holds {}-{} back", it.topic, it.partition);
        Finding::new(Tone::Warning, title)
            .detail(format!(
                "read_committed consumers have waited for {}.",
                duration(age_ms)
            ))
            .link("Open the topic", topic_url(&it.topic))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_topic_is_counted_but_not_named() {
        let topic = |name: &str, leader_id| Topic {
            name: name.to_owned(),
            id: odradek_client::Uuid::nil(),
            is_internal: false,
            partitions: vec![Partition {
                leader_id,
                replica_nodes: vec![1, 2],
                isr_nodes: vec![1],
                ..Default::default()
            }],
        };
        let topics = [topic("secret", -1), topic("open", 1)];
        let loss = LossReport {
            records: 5,
            ..LossReport::default()
        };
        let cluster = from_metadata(&topics, Some(1), vec![loss], &|_, _| 2);
        let findings = of_cluster(&cluster, &|topic| topic == "open");
        assert_eq!(findings[0].title, "1 partition is offline");
        assert_eq!(
            findings[1].title,
            "1 partition is below min.insync.replicas"
        );
        assert_eq!(findings[1].details[1], "open-0: not in sync on broker 2");
        assert_eq!(findings[2].title, "Lost: at least 5 acknowledged records");
        assert!(!format!("{findings:?}").contains("secret"));
    }

    #[test]
    fn a_broker_is_named_only_while_producers_wait_for_its_disk() {
        let findings = |slow_for_ms| {
            let mut status = BrokerStatus::default();
            status.storage.speed = Some(odradek_admin_api::broker::DiskSpeed {
                bytes_per_second: Some(20_000_000),
                slow_for_ms,
            });
            of_broker(3, &status, &|_| true)
        };
        assert!(findings(None).is_empty());
        let slow = findings(Some(12_000));
        assert_eq!(slow[0].title, "Broker 3 has a slow disk");
        let rate = format!("It writes {} a second.", bytes(20e6));
        assert!(slow[0].details.contains(&rate));
    }
}
