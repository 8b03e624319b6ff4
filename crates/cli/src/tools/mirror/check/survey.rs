//! Reads a source for a check. The permissions are those that the source reports for this client
//! (KIP-430), so nothing is tried that could change it.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{
        configs::{ConfigDetail, ConfigResource, ConfigSource},
        group_state::GroupType,
        groups::GroupFilter,
        offsets::OffsetSpec,
        quotas::QuotaFilter,
    },
};
use odradek_mirror::{ConfigRule, Selection, acls::allows, config_rule, redpanda_tiering};
use odradek_protocol::{
    acl::Operation,
    messages::{
        fetch::FetchRequest,
        metadata::{MetadataRequest, MetadataResponse},
    },
};

use super::{
    Plan, features,
    findings::{Findings, Topic},
};
use crate::tools::{
    mirror::{MirrorFailure, grouped::Grouped, patterns},
    reason,
};

/// The last version of Metadata that has the client's rights to the cluster.
pub(super) const METADATA_VERSION: i16 = 10;

/// The first version of Fetch whose brokers tell consumers the ends of leader epochs.
const FETCH_VERSION_MIN: i16 = 11;

/// The groups whose offsets are read at the same time.
const GROUPS_IN_FLIGHT: usize = 16;

/// A partition with records.
pub(super) struct Log {
    pub(super) at: TopicPartition,
    pub(super) leader: i32,
    pub(super) start: i64,
    pub(super) end: i64,
}

pub(super) struct Survey<'a> {
    pub(super) source: &'a Admin,
    pub(super) plan: &'a Plan,
    pub(super) uses_iam: bool,
    pub(super) findings: Findings,
    cluster_rights: i32,
    /// Whether the source denies the client a write to any topic.
    pub(super) lacks_write: bool,
    /// The configs of one broker, if it shows them.
    pub(super) configs: Option<Vec<(String, String)>>,
    pub(super) missing: Grouped,
    pub(super) problems: Grouped,
    pub(super) notes: Grouped,
}

pub(super) async fn read(
    source: &Admin,
    plan: &Plan,
    uses_iam: bool,
) -> Result<Findings, MirrorFailure> {
    let included = patterns::split(&plan.topics);
    let topics = plan.topics()?;
    let groups = Selection::new(&patterns::split(&plan.groups), &[])?;
    let metadata = metadata(source).await?;
    let brokers: Vec<_> = metadata.brokers.iter().map(|it| it.node_id).collect();
    let mut survey = Survey {
        source,
        plan,
        uses_iam,
        lacks_write: false,
        configs: None,
        findings: Findings {
            cluster_id: metadata.cluster_id.clone(),
            brokers: brokers.len(),
            ..Findings::default()
        },
        cluster_rights: metadata.cluster_authorized_operations,
        missing: Grouped::default(),
        problems: Grouped::default(),
        notes: Grouped::default(),
    };
    survey.select(&metadata, &topics);
    let names: Vec<_> = survey
        .findings
        .topics
        .iter()
        .map(|it| it.name.as_str())
        .collect();
    for pattern in patterns::unmatched(&included, &names)? {
        let text = "No topic matches a pattern, or the source denies Describe on it";
        survey.problems.add(text, pattern);
    }
    let reached = survey.reach(&brokers).await;
    survey.topic_configs().await;
    // Each request to an unreachable broker would only wait for its timeout.
    if reached.len() == brokers.len() {
        let logs = survey.offsets(&metadata).await;
        survey.records(logs).await;
        survey.groups(&groups).await;
    }
    survey.broker_configs(&reached).await;
    if survey.needs(Operation::Describe, "to list all groups") {
        survey.sizes(&reached).await;
        survey
            .acls(&topics, metadata.brokers.first().map_or("", |it| &it.host))
            .await;
        survey.users().await;
    }
    if plan.fence_source {
        survey.needs(Operation::Alter, "for the fence");
    }
    survey.quotas().await;
    let mut findings = survey.findings;
    findings.missing_permissions.extend(survey.missing.lines());
    findings.problems.extend(survey.problems.lines());
    findings.notes.extend(survey.notes.lines());
    Ok(findings)
}

async fn metadata(source: &Admin) -> Result<MetadataResponse, Error> {
    let request = MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
        include_cluster_authorized_operations: true,
        include_topic_authorized_operations: true,
    };
    // Only this call retries, and tries each bootstrap server.
    source.describe_topics(&[]).await?;
    let connection = source.connection(None).await?;
    Ok(connection.call_up_to(METADATA_VERSION, &request).await?)
}

fn lacks(rights: i32, operation: Operation) -> bool {
    allows(rights, operation) == Some(false)
}

fn partitions(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    (0..topic.partitions).map(|index| TopicPartition::new(topic.name.as_str(), index))
}

impl Survey<'_> {
    /// Whether the client has this right to the cluster. Reports it otherwise.
    fn needs(&mut self, operation: Operation, purpose: &str) -> bool {
        let is_missing = lacks(self.cluster_rights, operation);
        if is_missing {
            self.missing
                .add(format!("{} on the cluster", operation.name()), purpose);
        }
        !is_missing
    }

    pub(super) fn unread(&mut self, what: &str, error: &Error, is_needed: bool) {
        let list = if is_needed {
            &mut self.problems
        } else {
            &mut self.notes
        };
        list.add(format!("Not checked: {}", reason(error)), what);
    }

    fn select(&mut self, metadata: &MetadataResponse, selection: &Selection) {
        let named = metadata
            .topics
            .iter()
            .filter_map(|it| Some((it.name.as_deref()?, it)));
        let selected: BTreeMap<_, _> = named.filter(|it| selection.copies_topic(it.0)).collect();
        for (name, topic) in selected {
            if topic.topic_authorized_operations == i32::MIN {
                self.notes.add(
                    "The source reports no permissions, so Read is not checked",
                    name,
                );
            } else if lacks(topic.topic_authorized_operations, Operation::Read) {
                self.missing.add("READ on topics", name);
            }
            self.lacks_write |= lacks(topic.topic_authorized_operations, Operation::Write);
            if topic
                .partitions
                .iter()
                .any(|it| it.isr_nodes.len() < it.replica_nodes.len())
            {
                self.notes.add(
                    "A planned promotion waits until the ISRs are full again",
                    name,
                );
            }
            self.findings.topics.push(Topic {
                name: name.to_owned(),
                partitions: topic.partitions.len() as i32,
                replicas: topic
                    .partitions
                    .first()
                    .map_or(1, |it| it.replica_nodes.len()),
                ..Topic::default()
            });
        }
    }

    /// The brokers that answer at their advertised addresses.
    async fn reach(&mut self, brokers: &[i32]) -> Vec<i32> {
        let mut reached = Vec::new();
        for &id in brokers {
            let problem = match self.source.connection(Some(id)).await {
                Ok(connection) => {
                    reached.push(id);
                    let version = connection.version_of::<FetchRequest>();
                    if version.is_ok_and(|it| FETCH_VERSION_MIN <= it) {
                        continue;
                    }
                    "The source is too old for a mirror; upgrade it to Kafka 2.8".to_owned()
                }
                Err(error) => format!(
                    "An advertised listener is unreachable, so offsets and groups are not \
                     checked: {error}"
                ),
            };
            self.problems.add(problem, format!("broker {id}"));
        }
        reached
    }

    async fn topic_configs(&mut self) {
        let topics = &mut self.findings.topics;
        let resources: Vec<_> = topics
            .iter()
            .map(|it| ConfigResource::Topic(it.name.clone()))
            .collect();
        let mut found = self
            .source
            .describe_configs(&resources, ConfigDetail::default())
            .await;
        for (topic, resource) in topics.iter_mut().zip(&resources) {
            let name = &topic.name;
            let configs = found.remove(resource);
            let configs = match configs.unwrap_or_else(|| Err(Error::Incomplete(name.clone()))) {
                Ok(configs) => configs,
                Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                    self.missing.add("DESCRIBE_CONFIGS on topics", name);
                    continue;
                }
                Err(error) => {
                    self.problems
                        .add(format!("No configs: {}", reason(&error)), name);
                    continue;
                }
            };
            let policy = configs.iter().find(|it| it.name == "cleanup.policy");
            topic.cleanup_policy = policy.and_then(|it| it.value.clone());
            let is_compacted = topic.cleanup_policy.iter().any(|it| it.contains("compact"));
            let tiering =
                redpanda_tiering(|key| configs.iter().find(|it| it.name == key)?.value.as_deref());
            for config in configs {
                let key = config.name;
                let is_own = config.source == ConfigSource::Topic;
                let Some(value) = config.value else { continue };
                if key == "message.format.version" && features::is_old_format(&value) {
                    let text = "Message formats 0 and 1 cannot be mirrored; use MirrorMaker 2";
                    self.problems.add(text, name);
                } else if let Some(note) = features::of_topic(&key, &value, is_own, is_compacted) {
                    self.notes.add(note, name);
                }
                if let ConfigRule::Copy | ConfigRule::CopyIfDifferent = config_rule(&key, is_own) {
                    topic.configs.insert(key, value);
                } else {
                    topic.other_configs.insert(key, value);
                }
            }
            for (key, value) in tiering {
                if let Some(note) = features::of_topic(key, &value, true, is_compacted) {
                    self.notes.add(note, name);
                }
                topic.configs.insert(key.to_owned(), value);
            }
        }
    }

    /// Returns the partitions that have records.
    async fn offsets(&mut self, metadata: &MetadataResponse) -> Vec<Log> {
        let [starts, ends] = [OffsetSpec::Earliest, OffsetSpec::Latest].map(|spec| {
            let all = self.findings.topics.iter().flat_map(partitions);
            all.map(|it| (it, spec)).collect::<BTreeMap<_, _>>()
        });
        let starts = self.source.list_offsets(&starts).await;
        let ends = self.source.list_offsets(&ends).await;
        for (at, found) in &ends {
            if let Err(error) = found {
                let cause = error
                    .code()
                    .map_or_else(|| reason(error), |it| it.text().to_owned());
                self.problems
                    .add(format!("No offsets: {cause}"), at.to_string());
            }
        }
        let range = |at: &TopicPartition| {
            let [start, end] = [&starts, &ends].map(|it| it.get(at)?.as_ref().ok()?.offset);
            start.zip(end)
        };
        for topic in &mut self.findings.topics {
            topic.offsets = partitions(topic)
                .map(|it| range(&it).map(|(start, end)| end - start))
                .sum();
            topic.estimated_bytes = topic.offsets.map(|_| 0);
        }
        let led = metadata.topics.iter().flat_map(|topic| {
            let name = topic.name.as_deref().unwrap_or_default();
            topic
                .partitions
                .iter()
                .map(move |it| (TopicPartition::new(name, it.partition_index), it.leader_id))
        });
        let logs = led.filter_map(|(at, leader)| {
            let (start, end) = range(&at).filter(|(start, end)| start < end)?;
            Some(Log {
                at,
                leader,
                start,
                end,
            })
        });
        logs.collect()
    }

    async fn sizes(&mut self, brokers: &[i32]) {
        let mut largest = BTreeMap::<_, u64>::new();
        for dirs in self.source.describe_log_dirs(brokers).await.into_values() {
            let dirs = dirs.inspect_err(|error| self.unread("sizes", error, false));
            for (at, replica) in dirs
                .unwrap_or_default()
                .into_iter()
                .flat_map(|it| it.replicas)
            {
                let bytes = largest.entry(at).or_default();
                *bytes = replica.bytes.max(0).cast_unsigned().max(*bytes);
            }
        }
        for topic in &mut self.findings.topics {
            topic.bytes = partitions(topic).map(|it| largest.get(&it)).sum();
        }
    }

    async fn groups(&mut self, selection: &Selection) {
        let source = self.source;
        let listed = match source.list_groups(&GroupFilter::default()).await {
            Ok(listed) => listed,
            Err(error) => return self.unread("groups", &error, true),
        };
        let topics: BTreeSet<_> = self
            .findings
            .topics
            .iter()
            .map(|it| it.name.clone())
            .collect();
        let selected = listed.into_values().filter(|it| selection.matches(&it.id));
        let (shared, others): (Vec<_>, Vec<_>) =
            selected.partition(|it| it.kind == GroupType::Share);
        for group in shared {
            let text =
                "Share groups get the records above their start offset again; drain them first";
            self.notes.add(text, group.id);
        }
        let reads = stream::iter(others).map(async |it| (source.group_offsets(&it.id).await, it));
        let mut reads = reads.buffered(GROUPS_IN_FLIGHT);
        while let Some((offsets, group)) = reads.next().await {
            match offsets {
                Ok(offsets) if offsets.keys().any(|it| topics.contains(&*it.topic)) => {
                    if group.kind == GroupType::Streams {
                        let text = "Odradek has no streams groups; set group.protocol=classic";
                        self.notes.add(text, &group.id);
                    }
                    if offsets.keys().any(|it| !topics.contains(&*it.topic)) {
                        self.notes
                            .add("Groups also read topics that are not selected", &group.id);
                    }
                    self.findings.groups.push(group.id);
                }
                Ok(_) => {}
                Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => {
                    self.missing.add("DESCRIBE on groups", group.id);
                }
                Err(error) => self.unread(&format!("group {}", group.id), &error, true),
            }
        }
    }

    async fn quotas(&mut self) {
        let is_wanted = self.plan.quotas;
        match self
            .source
            .describe_client_quotas(&QuotaFilter::default())
            .await
        {
            Ok(found) => self.findings.quotas = self.optional(found.len(), is_wanted, "--quotas"),
            Err(error)
                if is_wanted && error.code() == Some(ErrorCode::ClusterAuthorizationFailed) =>
            {
                self.missing
                    .add("DESCRIBE_CONFIGS on the cluster", "to read quotas");
            }
            Err(error) => self.unread("quotas", &error, is_wanted),
        }
    }

    /// The count if its option is given. Otherwise a note names the option.
    pub(super) fn optional(
        &mut self,
        count: usize,
        is_wanted: bool,
        option: &str,
    ) -> Option<usize> {
        if !is_wanted && 0 < count {
            self.notes.add(
                "The source has rules that are copied only on request",
                option,
            );
        }
        is_wanted.then_some(count)
    }

    async fn users(&mut self) {
        match self.source.describe_scram_users(&[]).await {
            Ok(users) if users.is_empty() => {}
            Ok(users) => {
                self.findings.scram_users = users.into_keys().collect();
                self.findings.notes.push(format!(
                    "SCRAM passwords cannot be read; create these users here: {}",
                    self.findings.scram_users.join(", ")
                ));
            }
            Err(error) => self.unread("SCRAM users", &error, false),
        }
    }

    pub(super) fn broker_config(&self, key: &str) -> Option<&str> {
        self.configs
            .iter()
            .flatten()
            .find(|it| it.0 == key)
            .map(|it| it.1.as_str())
    }

    async fn broker_configs(&mut self, brokers: &[i32]) {
        let resources: Vec<_> = brokers
            .iter()
            .copied()
            .map(ConfigResource::Broker)
            .collect();
        let found = self
            .source
            .describe_configs(&resources, ConfigDetail::default())
            .await;
        let mut notes = BTreeSet::new();
        for configs in found.into_values() {
            let configs = configs.inspect_err(|error| self.unread("broker configs", error, false));
            if let Ok(configs) = &configs {
                let pairs = configs
                    .iter()
                    .map(|it| (it.name.clone(), it.value.clone().unwrap_or_default()));
                self.configs = Some(pairs.collect());
            }
            let configs = configs.unwrap_or_default().into_iter();
            for config in configs.filter(|it| it.source != ConfigSource::Default) {
                let note = features::of_broker(&config.name, config.value.as_deref());
                notes.extend(note.map(|it| (it, config.name)));
            }
        }
        for (note, key) in notes {
            self.notes.add(note, key);
        }
    }
}
