//! The steps of a mirror between the two clusters, with the real decisions.

use odradek_config::schema::Schema;
use odradek_metadata::{
    decide::mirror::{
        change_mirrors,
        ownership::{has_role, of_topic},
    },
    mirror::{self, Change, Promoted, PromotedTopic, PromotionMode, ownership::Role},
    records::{PartitionRecord, RemoveTopicRecord, TopicRecord},
};
use odradek_mirror::coordinator::{
    discovery::{BLANK_FENCE, TopicAction, mark_copies, replaceable, topic_action},
    observation::{DIVERGED, SourcePartition, SourceTopic, SourceTopics, StoredMirror},
    ownership, status,
};
use odradek_protocol::messages::mirror::MirrorStatus;
use uuid::Uuid;

use super::{IDS, MIRROR, World};

impl World {
    pub(super) fn change(&mut self, at: usize, change: Change) -> Option<()> {
        let random = || {
            self.ids += 1;
            Uuid::from_u128(self.ids)
        };
        let site = &mut self.sites[at];
        let records = change_mirrors(&site.image, &[change], &Schema, random).remove(0);
        records.ok()?.into_iter().for_each(|it| site.record(it));
        Some(())
    }

    pub(super) fn create(&mut self, at: usize, name: &str) -> Option<()> {
        let site = &mut self.sites[at];
        site.id(name).is_none().then_some(())?;
        self.ids += 1;
        let topic_id = Uuid::from_u128(self.ids);
        let name = name.to_owned();
        site.record(TopicRecord { name, topic_id });
        site.record(PartitionRecord {
            topic_id,
            replicas: vec![0],
            isr: vec![0],
            directories: vec![Uuid::nil()],
            ..Default::default()
        });
        Some(())
    }

    fn peers(&self, at: usize) -> Vec<MirrorStatus> {
        vec![status::stored(&self.sites[1 - at].stored())]
    }

    fn found(&self, at: usize) -> SourceTopics {
        let source = &self.sites[1 - at];
        let topics = source.image.topics.iter().map(|it| {
            let partition = SourcePartition {
                high_watermark: Some(source.end(it.id)),
                ..Default::default()
            };
            let topic = SourceTopic {
                id: it.id,
                partitions: vec![partition],
                ..Default::default()
            };
            (it.name.to_string(), topic)
        });
        let mut found = topics.collect();
        mark_copies(&self.sites[at].stored(), &mut found, Some(self.peers(at)));
        found
    }

    /// One round of a mirror's coordinator, with the fetches and the copying of the group.
    pub(super) fn round(&mut self, at: usize) {
        let stored = self.sites[at].stored();
        let peers = self.peers(at);
        let found = self.found(at);
        for change in ownership::changes(&stored, &peers) {
            self.change(at, change).unwrap();
        }
        for name in found.keys() {
            self.follow_topic(at, &stored, &found, name);
        }
        for claim in ownership::claims(&stored, &peers) {
            let note = Change::NoteClaim {
                mirror: MIRROR.to_owned(),
                topic_id: claim.topic.id,
                claimant: claim.claimant,
                end: self.sites[at].end(claim.topic.id),
            };
            self.change(at, note);
        }
        let takeovers = ownership::takeovers(&stored, &peers);
        self.copy(at, takeovers.topic_ids);
        for change in takeovers.changes {
            self.change(at, change);
        }
    }

    fn follow_topic(&mut self, at: usize, stored: &StoredMirror, found: &SourceTopics, name: &str) {
        let source = &found[name];
        let mirror = MIRROR.to_owned();
        let blank = replaceable(stored, found, name).map(|it| it.id);
        let action = topic_action(stored, name, source);
        if let Some(topic_id) = blank.filter(|it| self.sites[at].end(*it) == 0) {
            assert!(
                at != self.active,
                "the clients' topic is replaced by a copy"
            );
            let topic_ids = vec![topic_id];
            let cluster_id = BLANK_FENCE.to_owned();
            self.change(
                at,
                Change::Fence {
                    topic_ids,
                    cluster_id,
                },
            )
            .unwrap();
            self.sites[at].record(RemoveTopicRecord { topic_id });
        } else if let TopicAction::Reverse(topic_id) = action {
            let source_topic_id = source.id;
            self.change(
                at,
                Change::Reverse {
                    mirror,
                    topic_id,
                    source_topic_id,
                },
            )
            .unwrap();
            self.is_moving &= name != "t";
            return;
        } else if action != TopicAction::Create {
            return;
        }
        if at == self.active && !self.has_moved && !stored.awaits_recopy(name) {
            assert!(
                source.is_used(),
                "an empty topic is read-only for the clients"
            );
            assert!(name != "t", "a deleted topic comes back");
        }
        let topic = mirror::SourceTopic {
            name: name.to_owned(),
            source_topic_id: source.id,
            source_epochs: vec![0],
            replication_factor: 1,
            configs: Vec::new(),
        };
        self.change(at, Change::AddTopic { mirror, topic }).unwrap();
    }

    /// Copies the records, the ACLs and the group's offset.
    fn copy(&mut self, at: usize, topic_ids: Vec<Uuid>) {
        let source = self.sites[1 - at].clone();
        let site = &mut self.sites[at];
        let copies = site
            .image
            .mirrors
            .topics()
            .filter(|it| it.state.is_mirrored());
        for copy in copies.filter(|it| source.image.topic_by_id(it.source_topic_id).is_some()) {
            site.ends
                .insert(copy.topic_id, source.end(copy.source_topic_id));
        }
        let is_switched = site.has_role("t", Role::TakingOver) || site.has_role("t", Role::Owner);
        if site.has_role("t", Role::Copy) || is_switched && !site.offset.1 {
            site.offset = (source.offset.0, false);
        }
        let change = Change::CopyLastAccess {
            mirror: MIRROR.to_owned(),
            topic_ids,
            acls: Some(source.acls()),
            quotas: None,
        };
        self.change(at, change).unwrap();
    }

    /// Promotes the copies among `names` in the standby. `mode` is `None` for a drill.
    pub(super) fn promote(
        &mut self,
        names: &[&str],
        mode: Option<PromotionMode>,
        sees_source: bool,
    ) -> Option<()> {
        let at = 1 - self.active;
        let site = &self.sites[at];
        let topic_ids: Vec<_> = names.iter().filter_map(|it| site.id(it)).collect();
        let is_copy = |it: &Uuid| has_role(&site.image, *it, Role::Copy);
        let topic_ids: Vec<_> = topic_ids.into_iter().filter(is_copy).collect();
        let first = *topic_ids.first()?;
        let originals = topic_ids
            .iter()
            .map(|it| site.image.mirrors.topic(*it).unwrap().source_topic_id);
        let originals: Vec<_> = originals.collect();
        let mirror = MIRROR.to_owned();
        let start = match mode {
            None => Change::StartDrill {
                mirror,
                topic_ids: topic_ids.clone(),
                now_ms: 1,
            },
            Some(mode) => Change::StartPromotion {
                mirror,
                topic_ids: topic_ids.clone(),
                mode,
                now_ms: 1,
            },
        };
        self.change(at, start)?;
        let promotion_id = self.sites[at]
            .image
            .mirrors
            .topic(first)?
            .promotion
            .as_ref()?
            .id;
        if mode == Some(PromotionMode::Fenced) {
            let cluster_id = IDS[at].to_owned();
            self.change(
                1 - at,
                Change::Fence {
                    topic_ids: originals.clone(),
                    cluster_id,
                },
            )?;
            self.round(at);
            self.change(
                at,
                Change::Stop {
                    promotion_id,
                    is_stopped: true,
                },
            )?;
        }
        let site = &self.sites[at];
        let topics = topic_ids
            .iter()
            .zip(originals)
            .map(|(&topic_id, original)| {
                let end = site.end(topic_id);
                let promoted = Promoted {
                    end,
                    source_end: if sees_source {
                        self.sites[1 - at].end(original)
                    } else {
                        end
                    },
                    source_epoch: if sees_source { 0 } else { -1 },
                    leader_epoch: site.image.topic_by_id(topic_id).unwrap().partitions[0]
                        .leader_epoch
                        .0,
                    ..Default::default()
                };
                PromotedTopic {
                    topic_id,
                    partitions: vec![promoted],
                }
            });
        let topics = topics.collect();
        self.change(
            at,
            Change::Promote {
                promotion_id,
                topics,
                now_ms: 2,
            },
        )
    }

    /// `recopy --topics '.*'`: accepts the source's claims, and withdraws our own.
    pub(super) fn recopy(&mut self, at: usize) -> Option<()> {
        let site = &self.sites[at];
        let stored = site.stored();
        let claims = ownership::claims(&stored, &self.peers(at));
        let ends: Vec<_> = claims
            .iter()
            .map(|it| Some(site.end(it.topic.id)))
            .collect();
        let mut doomed = Vec::new();
        for (name, source) in self.found(at) {
            let Some(id) = site.id(&name) else { continue };
            match topic_action(&stored, &name, &source) {
                TopicAction::Skip(it) if it.reason == DIVERGED => {
                    ownership::obstacle(&claims, &ends)
                        .is_none()
                        .then_some(())?;
                    assert!(
                        at != self.active || !self.is_drill_evident,
                        "a drill deletes a topic of the clients"
                    );
                    doomed.push(id);
                }
                TopicAction::Replaced if at != self.active && self.is_drilling => {
                    let is_claim = of_topic(&site.image, id)?.role.is_claim();
                    doomed.extend(is_claim.then_some(id));
                }
                _ => {}
            }
        }
        doomed.first()?;
        if at == self.active {
            // Nothing has told this drill from a failover, so it has become one.
            self.fail_over();
        }
        self.is_drilling = false;
        self.is_drill_evident = false;
        for topic_id in doomed {
            let mirror = MIRROR.to_owned();
            self.change(at, Change::CopyAgain { mirror, topic_id })?;
        }
        Some(())
    }

    pub(super) const fn fail_over(&mut self) {
        self.active = 1 - self.active;
        self.has_failed_over = true;
        self.has_moved = true;
    }
}
