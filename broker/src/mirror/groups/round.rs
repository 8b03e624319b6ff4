//! One sync *round* of the committed offsets and group configs from a mirror's source cluster. The
//! mirror's coordinator asks each leader of `__consumer_offsets`, which copies the groups that it
//! coordinates and returns a [`GroupsReport`].
//!
//! **Invariant:** if the merged report has no blockers for a topic, it covers every partition of
//! `__consumer_offsets` in both clusters, and was made with the requester's metadata or newer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use odradek_coordinator::group::GroupError;
use odradek_metadata::MetadataImage;
use odradek_mirror::Selection;
use odradek_protocol::{
    BrokerId, Uuid,
    messages::broker_document::{BrokerDocumentRequest, BrokerDocumentResponse, MIRROR_GROUPS},
};

use super::{
    Groups, Lane, Mirror, Topics, copies, followed,
    read::{self, Offsets, ReadError, SourceGroup},
    report::GroupsReport,
    store::IS_OVERTAKEN,
    topics_where,
};
use crate::{
    coordinator::{Coordinator, internal_topic::OFFSETS_TOPIC, offsets::copied::Unmoved},
    mirror::source::{Source, mirrors_of},
};

/// The most groups that are copied under one hold of the mirror's lock, for which a starting group
/// may have to wait.
const GROUPS_AT_ONCE: usize = 256;

/// How long a broker may take to catch up with the requester's metadata.
const METADATA_DELAY_MAX: Duration = Duration::from_secs(2);

/// The offsets that groups have committed in this cluster, by group, topic id and partition. An
/// entry is removed when the group's offset in the source turns out to be at least as high.
type LocalCommits = BTreeMap<(Arc<str>, Uuid, i32), i64>;

impl Groups {
    /// Lets every group coordinator copy its groups. May be cancelled.
    pub(crate) async fn sync(&self, mirror: &str) -> Result<GroupsReport, String> {
        if self.mirror(mirror)?.record.settings.groups.is_empty()
            || followed(&self.metadata.image(), mirror).is_empty()
        {
            return Ok(GroupsReport::default());
        }
        self.ask_all(mirror).await
    }

    /// The groups whose offsets in `topic` would go back if the mirror copied them again.
    pub(crate) async fn read_further_here(
        &self,
        mirror: &str,
        topic: &str,
    ) -> Result<Vec<String>, String> {
        let mut report = self.ask_all(mirror).await?;
        if !report.is_complete() {
            return Err(report
                .problems
                .pop_first()
                .unwrap_or_else(|| "some groups are being loaded".to_owned()));
        }
        Ok(Vec::from_iter(
            report.further_here.remove(topic).unwrap_or_default(),
        ))
    }

    async fn ask_all(&self, mirror: &str) -> Result<GroupsReport, String> {
        let mut report = GroupsReport::default();
        let created = self.coordinator.ensure_offsets_topic().await;
        created.map_err(|error| format!("create {OFFSETS_TOPIC}: {error}"))?;
        let image = self.metadata.image();
        let shards = &image
            .topic(OFFSETS_TOPIC)
            .ok_or("no broker coordinates groups")?
            .partitions;
        let leaders: BTreeSet<_> = shards.iter().filter_map(|it| it.leader).collect();
        let lane = Lane::Rounds(
            image
                .mirrors
                .iter()
                .take_while(|it| it.name != mirror)
                .count(),
        );
        let request = BrokerDocumentRequest {
            kind: MIRROR_GROUPS,
            name: mirror.to_owned(),
            metadata_index: image.applied_index.cast_signed(),
        };
        let asked: Vec<_> = leaders
            .iter()
            .map(|it| self.ask(*it, lane, &request))
            .collect();
        for (broker, answer) in leaders.iter().zip(join_all(asked).await) {
            match answer {
                Ok(part) => report.join(part),
                Err(error) => {
                    report
                        .problems
                        .insert(format!("broker {broker} copies no groups: {error}"));
                }
            }
        }
        report.is_partial = report.shards.len() < shards.len();
        if shards.iter().any(|it| it.leader.is_none()) {
            report.problems.insert(format!(
                "{OFFSETS_TOPIC} is partly offline; start its brokers"
            ));
        } else if report.is_partial && report.problems.is_empty() {
            for topic in copies(&image, mirror).keys() {
                report.block(topic, "some groups are still being loaded here".to_owned());
            }
        }
        Ok(report)
    }

    async fn ask(
        &self,
        broker: BrokerId,
        lane: Lane,
        request: &BrokerDocumentRequest,
    ) -> Result<GroupsReport, String> {
        if broker == self.me {
            return self.round(request).await;
        }
        let connection = self.peers.to(broker, lane).await.map_err(|it| it.0)?;
        let response = connection
            .call(request)
            .await
            .map_err(|it| it.to_string())?;
        if response.error_code.is_error() {
            return Err(response.error_code.to_string());
        }
        serde_json::from_slice(&response.json).unwrap_or_else(|it| Err(it.to_string()))
    }

    /// Copies the groups of this broker for the mirror's coordinator on another one.
    pub(crate) async fn answer(&self, request: &BrokerDocumentRequest) -> BrokerDocumentResponse {
        let json = serde_json::to_vec(&self.round(request).await).expect("its keys are strings");
        BrokerDocumentResponse {
            json: json.into(),
            ..Default::default()
        }
    }

    async fn round(&self, request: &BrokerDocumentRequest) -> Result<GroupsReport, String> {
        let index = request.metadata_index.cast_unsigned();
        self.metadata
            .wait_until_acted(index, METADATA_DELAY_MAX)
            .await;
        let image = self.metadata.image();
        if image.applied_index < index {
            return Err("its metadata is behind".to_owned());
        }
        let mirror = self.mirror(&request.name)?;
        let topics = topics_where(&image, &request.name, |_| true);
        let ids = topics.values().map(|it| it.id).collect();
        let own = self.coordinator.own_offsets(&ids).into_iter();
        let mut own: LocalCommits = own
            .map(|(group, id, index, offset)| ((group, id, index), offset))
            .collect();
        let mut report = GroupsReport {
            notes: mirror.held_groups(),
            ..GroupsReport::default()
        };
        let copied = async {
            let groups = self.own_groups(&mirror, &mut report).await?;
            for groups in groups.chunks(GROUPS_AT_ONCE) {
                self.copy(&mirror, groups, &topics, &mut own, &mut report)
                    .await?;
            }
            if report.problems.is_empty() {
                mirror.commits.lock().complete(
                    &report.shards,
                    &groups.iter().map(SourceGroup::name).collect(),
                );
            }
            Ok::<_, ReadError>(())
        };
        Box::pin(copied).await.map_err(|it| it.to_string())?;
        for (group, id, _) in own.keys() {
            report.note_further_here(image.topic_by_id(*id).map_or("", |it| &it.name), group);
        }
        Ok(report)
    }

    /// The selected groups that this broker coordinates.
    async fn own_groups(
        &self,
        mirror: &Mirror,
        report: &mut GroupsReport,
    ) -> Result<Vec<SourceGroup>, ReadError> {
        let source = self.source(mirror);
        let image = self.metadata.image();
        let ids = copies(&image, &mirror.record.name)
            .values()
            .map(|it| it.id)
            .collect();
        let Unmoved {
            shards,
            copied: mut known,
            mut former,
        } = self.coordinator.unmoved_groups(&ids);
        if !former.is_empty() {
            let reverse_groups = reverse_mirrored_groups(&source, &image).await;
            former.retain(|it| reverse_groups.matches(it));
            known.append(&mut former);
            *mirror.reverse_groups.lock() = reverse_groups;
        }
        let is_own = |group: &str| {
            let place = Coordinator::partition_of(&image, group);
            place.is_some_and(|it| shards.contains(&it.partition)) && mirror.groups.matches(group)
        };
        let (mut groups, errors) = read::list(&source, &is_own).await?;
        report.shards = shards;
        for error in &errors {
            report
                .problems
                .insert(format!("the source lists only some groups: {error}"));
        }
        // A group is in no list if it was deleted, or has just changed its coordinator.
        let listed: BTreeSet<_> = groups.iter().map(SourceGroup::name).collect();
        known
            .retain(|it| errors.is_empty() && !listed.contains(&**it) && mirror.groups.matches(it));
        for name in known {
            match read::find(&source, &name).await {
                Ok(group) => groups.push(group),
                Err(error) => drop(report.problems.insert(not_copied(&name, &error))),
            }
        }
        Ok(groups)
    }

    async fn copy(
        &self,
        mirror: &Mirror,
        groups: &[SourceGroup],
        topics: &Topics,
        own: &mut LocalCommits,
        report: &mut GroupsReport,
    ) -> Result<(), ReadError> {
        let lock = mirror.lock.write().await;
        let source = self.source(mirror);
        let mut found: Vec<(&SourceGroup, Offsets)> = Vec::new();
        for (group, answer) in groups.iter().zip(read::offsets_of(groups, topics).await) {
            let answer = answer.inspect_err(|it| it.check_misrouting(&source));
            match answer {
                Ok(offsets) => found.push((group, offsets)),
                Err(error) => drop(report.problems.insert(not_copied(group.name(), &error))),
            }
        }
        // The offsets in the other topics are only compared.
        let mut followed = followed(&self.metadata.image(), &mirror.record.name);
        followed.retain(|name, it| topics.get(name).is_some_and(|read| read.id == it.id));
        let topics = &followed;
        let unchanged = read::unchanged(&source, &self.metadata.image(), topics).await?;
        let reversed = read::reversed(&source, &self.metadata.image(), topics).await;
        if reversed.is_none() {
            let problem = "the source has not said which promoted topics it copies";
            report.problems.insert(problem.to_owned());
        }
        for (group, offsets) in &mut found {
            for it in &offsets.stable {
                let key = (group.name().into(), it.topic.id, it.partition);
                if own.get(&key).is_some_and(|ours| *ours <= it.offset) {
                    own.remove(&key);
                }
            }
            for topic in self.shared_further_here(group, offsets).await {
                report.note_further_here(&topic, group.name());
            }
            report.notes.extend(
                self.follow_promoted(mirror, group, offsets, &unchanged, reversed.as_ref())
                    .await,
            );
        }
        let stores: Vec<_> = found
            .iter()
            .map(|it| self.store(mirror, it.0, &it.1, &unchanged))
            .collect();
        let stored = join_all(stores).await;
        drop(lock);
        let mut readers = Vec::new();
        for ((group, offsets), stored) in found.iter().zip(stored) {
            match stored {
                Ok(unsettled) => {
                    for (topic, why) in unsettled {
                        let sentence = format!("the group {:.255} {why}", group.name());
                        if why == IS_OVERTAKEN {
                            report.overtaken.insert(sentence.clone());
                        }
                        report.block(&topic, sentence);
                    }
                }
                Err(error @ GroupError::OtherKind(_)) => {
                    let cause = not_copied(group.name(), &error);
                    let remedy = "if it has changed its type in the source, delete it here";
                    report.problems.insert(format!("{cause}; {remedy}"));
                }
                Err(error) => drop(report.problems.insert(not_copied(group.name(), &error))),
            }
            if !offsets.topics().is_empty() {
                readers.push(*group);
            }
        }
        report.count += readers.len();
        report
            .notes
            .extend(self.copy_configs(mirror, &readers).await);
        Ok(())
    }
}

/// The groups that a mirror of the source has copied from this cluster; none if that is unknown.
async fn reverse_mirrored_groups(source: &Source, image: &MetadataImage) -> Selection {
    let found = async {
        let mirrors = mirrors_of(&source.any_broker().await.ok()?)
            .await
            .ok()??
            .mirrors;
        let ours = mirrors
            .iter()
            .find(|it| image.cluster_id.as_deref() == Some(&it.source_cluster_id))?;
        Selection::new(&ours.spec.groups, &[]).ok()
    };
    Box::pin(found).await.unwrap_or_default()
}

fn not_copied(group: &str, error: &dyn std::error::Error) -> String {
    format!("the offsets of the group {group:.255} are not copied: {error}")
}
