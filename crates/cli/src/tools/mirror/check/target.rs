//! Checks that the source's topics fit into the cluster that would get the mirror.

use std::collections::BTreeSet;

use odradek_client::{
    Admin, Error, ErrorCode,
    admin::{
        configs::{ConfigDetail, ConfigResource, ConfigValue},
        topics::NewTopic,
    },
};

use super::findings::{Findings, Topic};
use crate::{
    tools::{
        mirror::{grouped::Grouped, recopy::end_offsets},
        reason,
    },
    words::size,
};

/// The controller limits the partitions of one request.
const TOPICS_PER_REQUEST: usize = 20;

/// The topic configs that matter for durability or size and may not be copied, each with the
/// broker's key for its default.
const DECIDED_HERE: [(&str, &str); 4] = [
    ("compression.type", "compression.type"),
    ("flush.messages", "log.flush.interval.messages"),
    ("min.insync.replicas", "min.insync.replicas"),
    (
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
    ),
];

const ESTIMATED: &str = "The source shows no sizes, so the disk space is estimated from the first \
    batches; compare it with the source's metrics";
const SYNCS: &str = "The copy syncs each record before it acknowledges it; to trade that for \
    speed, set write.caching=true on the copy";
const UNKNOWN_SIZE: &str = "The size is unknown, so the disk space is not checked";

pub(super) async fn compare(target: &Admin, findings: &mut Findings) -> Result<(), Error> {
    let cluster = target.describe_cluster().await?;
    if cluster.cluster_id == findings.cluster_id {
        let problem = "The source and the target have the same cluster id.";
        findings.problems.push(problem.to_owned());
        return Ok(());
    }
    let mut mirrors = target.list_mirrors().await?;
    mirrors.retain(|it| it.source_cluster_id == findings.cluster_id);
    let copies = mirrors.iter().flat_map(|it| &it.topics);
    let copies: BTreeSet<_> = copies.map(|it| &it.name).collect();
    let new: Vec<_> = findings
        .topics
        .iter()
        .filter(|it| !copies.contains(&it.name))
        .collect();
    let mut refused = Grouped::default();
    let mut notes = Grouped::default();
    let mut needed = 0_u64;
    let brokers: Vec<_> = cluster.brokers.keys().copied().collect();
    let defaults = broker_defaults(target, &brokers).await;
    for chunk in new.chunks(TOPICS_PER_REQUEST) {
        let topics = chunk.iter().copied().map(new_topic).collect();
        for (name, result) in target.validate_topics(topics).await? {
            let Some(topic) = chunk.iter().find(|it| it.name == name) else {
                continue;
            };
            let default = match result {
                Ok(valid) => usize::from(valid.replication_factor.unwrap_or(1).unsigned_abs()),
                Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
                    refused.add(format!("The target refuses: {}", reason(&error)), name);
                    continue;
                }
                Err(_) if end_offsets(target, &name).await?.1 == 0 => {
                    notes.add(
                        "The copy replaces a topic of the target that never had a record",
                        &name,
                    );
                    1
                }
                Err(_) => {
                    refused.add(
                        "The target has topics with the same names; delete or exclude them",
                        name,
                    );
                    continue;
                }
            };
            let replicas = topic.replicas.max(default).min(cluster.brokers.len());
            for difference in differences(topic, replicas, &defaults) {
                notes.add(difference, &name);
            }
            match (topic.bytes, topic.estimated_bytes) {
                (Some(_), _) => {}
                (None, Some(_)) => notes.add(ESTIMATED, name),
                (None, None) => refused.add(UNKNOWN_SIZE, name),
            }
            let bytes = topic.bytes.or(topic.estimated_bytes).unwrap_or(0);
            needed = needed.saturating_add(bytes.saturating_mul(replicas as u64));
        }
    }
    findings.notes.extend(notes.lines());
    findings.problems.extend(refused.lines());
    check_space(target, &brokers, needed, findings).await
}

async fn broker_defaults(target: &Admin, brokers: &[i32]) -> Vec<ConfigValue> {
    let first = Vec::from_iter(brokers.first().copied().map(ConfigResource::Broker));
    let described = target
        .describe_configs(&first, ConfigDetail::default())
        .await;
    described
        .into_values()
        .find_map(Result::ok)
        .unwrap_or_default()
}

async fn check_space(
    target: &Admin,
    brokers: &[i32],
    needed: u64,
    findings: &mut Findings,
) -> Result<(), Error> {
    let mut free = 0;
    for dirs in target.describe_log_dirs(brokers).await.into_values() {
        free += dirs?
            .iter()
            .filter_map(|it| it.usable_bytes)
            .sum::<i64>()
            .cast_unsigned();
    }
    if free < needed {
        findings.problems.push(format!(
            "The replicas need {}, and the target's disks have {} free. Add disks or brokers.",
            size(needed),
            size(free)
        ));
    }
    Ok(())
}

/// The settings in which the copy will differ from its original.
fn differences(topic: &Topic, replicas: usize, defaults: &[ConfigValue]) -> Vec<String> {
    let configs = DECIDED_HERE.iter().filter_map(|(key, broker_key)| {
        let there = topic.other_configs.get(*key)?;
        let here = defaults
            .iter()
            .find(|it| it.name == *broker_key)?
            .value
            .as_ref()?;
        (here != there).then(|| {
            format!(
                "{key} is not copied, and will be {here} instead of {there}; set it on the copy"
            )
        })
    });
    let fewer = (replicas < topic.replicas).then(|| {
        format!(
            "The copy has {replicas} replica(s) instead of {}; add brokers first",
            topic.replicas
        )
    });
    let is_set = topic.configs.contains_key("write.caching");
    let syncs_here =
        |it: &ConfigValue| it.name == "log.write.caching" && it.value.as_deref() == Some("false");
    let syncs_there = topic
        .other_configs
        .get("write.caching")
        .is_some_and(|it| it == "false");
    let syncs =
        (!is_set && !syncs_there && defaults.iter().any(syncs_here)).then(|| SYNCS.to_owned());
    configs.chain(fewer).chain(syncs).collect()
}

fn new_topic(topic: &Topic) -> NewTopic {
    NewTopic {
        configs: topic.configs.clone(),
        ..NewTopic::new(&topic.name).partitions(topic.partitions)
    }
}
