//! The periodic sync of a mirror with its source cluster. One loop creates the mirror topics, and
//! copies partition counts, topic configs, ACLs and quotas. Another has the group coordinators copy
//! committed offsets. Both leave their problems as [`Findings`] for the mirror's status.
//!
//! **Invariant:** a topic is created only together with the source's configs and ACLs. With our
//! defaults, retention could delete its old records, and a wildcard ACL could open it to everybody.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use odradek_metadata::{
    ConfigMap, ResourceKind,
    decide::mirror::{ownership::has_role, recopy},
    mirror::{self, Change, ConfigValue, ownership::Role},
};
use odradek_mirror::{ConfigRule, config_rule};
use odradek_protocol::messages::{
    describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult},
    mirror::MirrorProblem,
};
use tokio::time::timeout;

use super::{
    access, blank, configs,
    context::Context,
    discovery::{TopicAction, topic_action},
    findings::{Findings, Job, check, condense, problem, unanswered},
    hand_over,
    observation::{SourceTopic, SourceTopics, StoredMirror},
    observe, ownership,
    promotion::by_topic,
};

/// The topics in one request for configs, and in one entry of the metadata log.
const TOPICS_AT_ONCE: usize = 200;

/// The interval during a planned switch, and after an incomplete sync of offsets.
const RETRY: Duration = Duration::from_secs(1);

/// Copies topics, ACLs and quotas.
pub(super) async fn follow_topics(ctx: &Context) {
    while let Some(stored) = ctx.next_round().await {
        let found = Box::pin(discover(ctx, stored.clone())).await;
        let is_reached = found.is_ok();
        ctx.report(Job::Topics, found.unwrap_or_else(Findings::failed));
        let mut access = Findings::default();
        if is_reached {
            access = Box::pin(access::copy(ctx, &[])).await;
        }
        ctx.report(Job::Access, access);
        let is_urgent =
            is_reached && !stored.mirror.is_paused && ownership::is_handing_over(&stored);
        let time = if is_urgent {
            ctx.interval().min(RETRY)
        } else {
            ctx.interval()
        };
        pause(ctx, &stored, time).await;
    }
}

/// Copies group offsets.
pub(super) async fn follow_groups(ctx: &Context) {
    while let Some(stored) = ctx.next_round().await {
        let found = groups(ctx, &stored).await;
        // A group that fails must not make all others copy more often.
        let can_wait = found.as_ref().is_ok_and(|it| {
            it.with_offsets == stored.copies() || 0 < it.groups && !it.problems.is_empty()
        });
        let time = if can_wait || stored.mirror.is_paused {
            ctx.interval()
        } else {
            ctx.interval().min(RETRY)
        };
        ctx.report(Job::Groups, found.unwrap_or_else(Findings::failed));
        pause(ctx, &stored, time).await;
    }
}

/// Waits for `time`, or until the mirror has other settings or other topics.
pub(super) async fn pause(ctx: &Context, stored: &StoredMirror, time: Duration) {
    let mut images = ctx.parts.metadata.watch();
    let copies = stored.copies();
    let recopies = recopy::count(&stored.image, &ctx.name);
    let changed = async {
        let changed = images.wait_for(|image| {
            let now = StoredMirror::find(Arc::clone(image), &ctx.name);
            now.is_none_or(|it| it.mirror != stored.mirror || it.copies() != copies)
                || recopies < recopy::count(image, &ctx.name)
        });
        if changed.await.is_err() {
            std::future::pending::<()>().await;
        }
    };
    let _ = timeout(time, changed).await;
}

/// Copies the offsets of all groups once.
pub(super) async fn groups(
    ctx: &Context,
    stored: &StoredMirror,
) -> Result<Findings, MirrorProblem> {
    if stored.mirror.is_paused {
        return Ok(Findings::default());
    }
    if !stored.has_copies() {
        // The source is shut down at the end of every migration, so an error is not reported.
        let report = Box::pin(ctx.parts.groups.sync(&ctx.name)).await;
        let notes = report.map_or_default(|it| it.notes());
        return Ok(Findings {
            notes,
            ..Findings::default()
        });
    }
    let failed = |message: String| problem("OffsetsNotCopied", message);
    let report = Box::pin(ctx.parts.groups.sync(&ctx.name))
        .await
        .map_err(failed)?;
    if !stored.mirror.settings.groups.is_empty() {
        access::check_lists_all_groups(&ctx.source(stored)).await?;
    }
    Ok(Findings {
        problems: condense(report.problems().into_iter().map(failed)),
        blockers: by_topic(&stored.topics(), |topic| {
            let blockers = report.blockers(topic.name()).into_iter();
            blockers.map(|it| problem("GroupNotReady", it)).collect()
        }),
        notes: report.notes(),
        groups: report.count(),
        with_offsets: if report.is_complete() {
            let topics = stored.topics().into_iter();
            let is_copy = |id| has_role(&stored.image, id, Role::Copy);
            let settled =
                topics.filter(|it| is_copy(it.image.id) && !report.is_overtaken(it.name()));
            settled.map(|it| it.image.id).collect()
        } else {
            BTreeSet::new()
        },
        ..Findings::default()
    })
}

async fn discover(ctx: &Context, mut stored: StoredMirror) -> Result<Findings, MirrorProblem> {
    if stored.mirror.is_paused {
        return Ok(Findings::default());
    }
    if stored.mirror.source_cluster_id.is_empty() {
        let cluster = ctx.source(&stored).metadata(Some(&[])).await?;
        // The address may have been corrected meanwhile.
        if ctx.stored().is_none_or(|it| it.mirror != stored.mirror) {
            return Ok(Findings::default());
        }
        stored = ctx.identify(cluster.cluster_id.unwrap_or_default()).await?;
    }
    let found = observe::for_sync(&ctx.source(&stored), &stored).await?;
    let mut findings = topics(ctx, &stored, &found).await?;
    if let Some(peers) = found
        .values()
        .next()
        .map(|it| &it.peers)
        .filter(|it| !it.is_empty())
    {
        let noted = Box::pin(hand_over::note_claims(ctx, &stored, peers)).await;
        let finished = Box::pin(hand_over::finish_takeovers(ctx, &stored, peers)).await;
        findings.problems.extend(noted.and(finished).err());
    }
    Box::pin(access::check_acls(
        &ctx.source(&stored),
        &stored,
        &found,
        &mut findings,
    ))
    .await?;
    Ok(findings)
}

/// Creates or updates the copies of these topics.
pub(super) async fn topics(
    ctx: &Context,
    stored: &StoredMirror,
    found: &SourceTopics,
) -> Result<Findings, MirrorProblem> {
    let mut round = Round::default();
    let mut followed = Vec::new();
    if let Some(source) = found.values().next() {
        let results = ctx
            .commit_all(ownership::changes(stored, &source.peers))
            .await?;
        results.into_iter().collect::<Result<(), _>>()?;
    }
    for (name, source) in found.iter().filter(|it| !it.1.partitions.is_empty()) {
        match topic_action(stored, name, source) {
            TopicAction::Follow if stored.topic(name).is_some_and(|it| !it.is_from(source)) => {}
            TopicAction::Create | TopicAction::Follow => followed.push(name.clone()),
            TopicAction::Reverse(topic_id) => {
                let mirror = ctx.name.clone();
                let source_topic_id = source.id;
                round.push(
                    name,
                    Change::Reverse {
                        mirror,
                        topic_id,
                        source_topic_id,
                    },
                );
            }
            TopicAction::Replaced | TopicAction::Outgoing | TopicAction::Skip(_) => {}
        }
    }
    round.commit(ctx, None).await?;
    followed.extend(blank::find(ctx, stored, found).await?);
    for names in followed.chunks(TOPICS_AT_ONCE) {
        let connection = ctx.source(stored).any_broker().await?;
        let described = connection.call(&configs_request(names)).await;
        let mut results = described.map_err(unanswered)?.results;
        results.retain(|it| round.is_described(it));
        let new = || {
            results
                .iter()
                .filter(|it| stored.topic(&it.resource_name).is_none())
        };
        let mut acls = None;
        if new().next().is_some() {
            acls = Box::pin(access::acls_for_new_topics(ctx, stored)).await?;
        }
        let taken: Vec<_> = new()
            .filter_map(|it| Some(stored.image.topic(&it.resource_name)?.id))
            .collect();
        let mut drops = blank::prepare_deletion(ctx, &taken).await?;
        for result in &results {
            let name = &result.resource_name;
            let blank = stored.image.topic(name).filter(|it| taken.contains(&it.id));
            match (found.get(name), blank.map(|it| drops.remove(&it.id))) {
                (None, _) | (_, Some(None)) => {}
                (Some(source), drop) => {
                    round
                        .changes
                        .extend(drop.flatten().map(|it| (name.clone(), it)));
                    round.plan(ctx, stored, source, result);
                }
            }
        }
        round.commit(ctx, acls).await?;
    }
    Ok(round.finish())
}

fn configs_request(names: &[String]) -> DescribeConfigsRequest {
    let resources = names.iter().map(|name| DescribeConfigsResource {
        resource_type: ResourceKind::Topic.code(),
        resource_name: name.clone(),
        configuration_keys: None,
    });
    DescribeConfigsRequest {
        resources: resources.collect(),
        ..DescribeConfigsRequest::default()
    }
}

/// The metadata changes and the findings of one sync of topics.
#[derive(Debug, Default)]
struct Round {
    /// Not yet committed, each with the name of its topic.
    changes: Vec<(String, Change)>,
    /// The topics that have each unsupported config.
    unsupported: BTreeMap<String, Vec<String>>,
    findings: Findings,
}

impl Round {
    fn is_described(&mut self, result: &DescribeConfigsResult) -> bool {
        let checked = check(
            result.error_code,
            "read the topic's configs",
            "DescribeConfigs on the topic",
        );
        checked
            .map_err(|it| self.findings.add(&result.resource_name, it))
            .is_ok()
    }

    fn plan(
        &mut self,
        ctx: &Context,
        stored: &StoredMirror,
        source: &SourceTopic,
        described: &DescribeConfigsResult,
    ) {
        let name = &described.resource_name;
        let config = ctx.parts.replicas.live_config().now();
        let local = stored.image.configs.of_topic(name);
        let recopied = recopy::configs(&stored.image, &ctx.name, name)
            .into_iter()
            .flatten();
        let tiering = recopied.filter(|it| configs::TIER_KEYS.contains(&it.0));
        let tiering: ConfigMap = tiering.collect();
        let here = if stored.topic(name).is_some() {
            &local
        } else {
            &tiering
        };
        let mut difference = configs::compare(&described.configs, here, &config.topic_defaults);
        if stored.topic(name).is_some() && config.tier.store.is_none() {
            // The controller would refuse all configs of the topic because of these.
            let needs_bucket = |it: &mut ConfigValue| {
                it.value.is_some() && configs::TIER_KEYS.contains(&it.key.as_str())
            };
            let left_out = difference.changes.extract_if(.., needs_bucket);
            let shown = |it: ConfigValue| format!("{}={}", it.key, it.value.unwrap_or_default());
            difference.unsupported.extend(left_out.map(shown));
        }
        for config in difference.unsupported {
            self.unsupported
                .entry(config)
                .or_default()
                .push(name.clone());
        }
        let source_epochs: Vec<_> = source.partitions.iter().map(|it| it.leader_epoch).collect();
        let configs = difference.changes;
        let Some(copy) = stored.topic(name) else {
            let defaults = ctx.parts.metadata.topic_settings(&config.topics);
            let mut topic = mirror::SourceTopic {
                name: name.clone(),
                source_topic_id: source.id,
                source_epochs,
                replication_factor: defaults
                    .default_replication_factor
                    .max(source.replication_factor),
                configs,
            };
            inherit(&mut topic, stored, &tiering);
            let mirror = ctx.name.clone();
            return self.push(name, Change::AddTopic { mirror, topic });
        };
        let topic_id = copy.image.id;
        if copy.image.partitions.len() < source_epochs.len() {
            self.push(
                name,
                Change::AddPartitions {
                    topic_id,
                    source_epochs,
                },
            );
        }
        if !configs.is_empty() {
            self.push(name, Change::SetConfigs { topic_id, configs });
        }
    }

    fn push(&mut self, topic: &str, change: Change) {
        self.changes.push((topic.to_owned(), change));
    }

    /// `last` goes into the same entry, after the changes of the topics.
    async fn commit(&mut self, ctx: &Context, last: Option<Change>) -> Result<(), MirrorProblem> {
        let (names, mut changes): (Vec<_>, Vec<_>) = self.changes.drain(..).unzip();
        changes.extend(last);
        let results = ctx.commit_all(changes).await?;
        for (name, result) in names.iter().zip(results) {
            if let Err(problem) = result {
                self.findings.add(name, problem);
            }
        }
        Ok(())
    }

    fn finish(mut self) -> Findings {
        self.findings
            .notes
            .extend(self.unsupported.iter().filter_map(|(config, topics)| {
            let count = topics.len();
            let first = topics.first()?;
            Some(format!(
                "Odradek does not support {config:.200}, so it is not copied for {count} topic(s), \
                 such as {first}"
            ))
        }));
        self.findings
    }
}

/// Gives a new copy the local configs, the replication factor and the leader epochs of the topic
/// that it replaces: an empty one, or one that a recopy has deleted. That one had the `tiering`.
fn inherit(topic: &mut mirror::SourceTopic, stored: &StoredMirror, tiering: &ConfigMap) {
    let image = &stored.image;
    let mirror = &stored.mirror.name;
    let name = &topic.name;
    let local = image.configs.of_topic(name);
    let own = local.iter().map(|(key, value)| (&**key, &**value));
    let recopied = recopy::configs(image, mirror, name).into_iter().flatten();
    let own: BTreeMap<_, _> = recopied.chain(own).collect();
    for (key, value) in own {
        let is_set = topic.configs.iter().any(|it| it.key == key);
        if config_rule(key, true) == ConfigRule::Skip || tiering.contains_key(key) && !is_set {
            topic.configs.push(ConfigValue {
                key: key.to_owned(),
                value: Some(value.to_owned()),
            });
        }
    }
    let blank = image.topic(name).and_then(|it| it.partition(0));
    let blank = blank.map(|it| it.replicas_to_be().len() as i16);
    if let Some(factor) = blank.or_else(|| recopy::replication_factor(image, mirror, name)) {
        topic.replication_factor = factor;
    }
    if let Some(former) = recopy::leader_epoch(image, mirror, name) {
        for epoch in &mut topic.source_epochs {
            *epoch = former.max(*epoch);
        }
    }
}
