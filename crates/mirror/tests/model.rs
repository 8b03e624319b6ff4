//! Visits every short sequence of commands, outages and re-created topics, for a mirror of one
//! partition. The decisions are the real ones: the controller's, the coordinator's, and the status.
#![allow(clippy::unwrap_used)]

use std::{
    collections::{BTreeSet, HashSet, VecDeque},
    sync::Arc,
};

use odradek_config::schema::Schema;
use odradek_metadata::{
    MetadataImage,
    decide::mirror::change_mirrors,
    features::{METADATA_VERSION, REQUIRED},
    mirror::{self, Change, PromotionMode, Settings, TopicState},
    records::{
        FeatureLevelRecord, PartitionRecord, Record, RegisterBrokerRecord, RemoveTopicRecord,
        TopicRecord,
    },
};
use odradek_mirror::coordinator::{
    discovery::{BLANK_FENCE, TopicAction, replaceable, topic_action},
    findings::{Findings, problem},
    lag::Lags,
    observation::{Observation, SourcePartition, SourceTopic, StoredMirror},
    promotion::{PromotionStep, QUIET_TIME, QuietTimer, finish, planned},
    recopy, status,
};
use odradek_protocol::messages::{
    mirror::{MirrorStatus, state},
    mirror_progress::PartitionProgress,
};
use tokio::time::Instant;
use uuid::Uuid;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    // The brokers' own work.
    Sync,
    Fetch,
    Advance,
    // A person.
    Pause,
    Resume,
    Promote(PromotionMode),
    Cancel,
    Recopy,
    CreateMirrorAgain,
    CreateHere,
    DeleteHere,
    // Clients and accidents.
    WriteHere,
    WriteThere,
    DeleteThere,
    RecreateThere,
    Cut,
    Heal,
}

use Event::{
    Advance, Cancel, CreateHere, CreateMirrorAgain, Cut, DeleteHere, DeleteThere, Fetch, Heal,
    Pause, Promote, Recopy, RecreateThere, Resume, Sync, WriteHere, WriteThere,
};

const FREE: [Event; 3] = [Sync, Fetch, Advance];
const COUNTED: [Event; 15] = [
    Pause,
    Resume,
    Promote(PromotionMode::Confirmed),
    Promote(PromotionMode::Forced),
    Cancel,
    Recopy,
    CreateMirrorAgain,
    CreateHere,
    DeleteHere,
    WriteHere,
    WriteThere,
    DeleteThere,
    RecreateThere,
    Cut,
    Heal,
];

/// The records of the topic in one cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Log {
    /// The source's topic that the copied records come from, counted from 1.
    origin: u128,
    copied: i64,
    /// The records that were produced to this cluster.
    own: i64,
}

#[derive(Clone)]
struct World {
    image: MetadataImage,
    here: Log,
    there: Option<Log>,
    origins: u128,
    is_cut: bool,
    /// The topics of the last round of the groups.
    with_offsets: BTreeSet<Uuid>,
    ids: u128,
}

fn name() -> String {
    "m".to_owned()
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            image: MetadataImage::default(),
            here: Log::default(),
            there: Some(Log {
                origin: 1,
                copied: 1,
                own: 0,
            }),
            origins: 1,
            is_cut: false,
            with_offsets: BTreeSet::new(),
            ids: 1000,
        };
        world.record(FeatureLevelRecord {
            name: METADATA_VERSION.to_owned(),
            level: REQUIRED,
        });
        world.record(RegisterBrokerRecord {
            directories: vec![Uuid::max()],
            ..Default::default()
        });
        world.create_mirror().unwrap();
        world
    }

    fn record(&mut self, record: impl Into<Record>) {
        self.image.apply(record.into(), 1).unwrap();
    }

    fn change(&mut self, change: Change) -> Option<()> {
        let before = self.id();
        let mut ids = self.ids;
        let random = || {
            ids += 1;
            Uuid::from_u128(ids)
        };
        for record in change_mirrors(&self.image, &[change], &Schema, random)
            .remove(0)
            .ok()?
        {
            self.record(record);
        }
        self.ids = ids;
        if self.id() != before {
            assert_eq!(
                self.here.own, 0,
                "a mirror deletes records that only this cluster has"
            );
            self.here = Log::default();
        }
        Some(())
    }

    fn create_mirror(&mut self) -> Option<()> {
        let settings = Settings {
            bootstrap_servers: "old:9092".to_owned(),
            topics: vec![".*".to_owned()],
            ..Default::default()
        };
        self.change(Change::Create {
            mirror: name(),
            settings,
        })?;
        self.change(Change::Identify {
            mirror: name(),
            source_cluster_id: "old".to_owned(),
        })
    }

    fn id(&self) -> Option<Uuid> {
        self.image.topic("t").map(|it| it.id)
    }

    fn epoch(&self) -> i32 {
        self.image
            .topic("t")
            .map_or(0, |it| it.partitions[0].leader_epoch.0)
    }

    fn observe(&self) -> Observation {
        let topic = self.there.map(|log| {
            let high_watermark = Some(log.copied);
            let log_end = Some(log.copied);
            let partition = SourcePartition {
                is_isr_full: true,
                high_watermark,
                log_end,
                ..Default::default()
            };
            (
                "t".to_owned(),
                SourceTopic {
                    id: Uuid::from_u128(log.origin),
                    partitions: vec![partition],
                    ..Default::default()
                },
            )
        });
        let report = PartitionProgress {
            leader_epoch: self.epoch(),
            high_watermark: self.here.copied + self.here.own,
            source_end: self.here.copied,
            is_verified: 0 < self.here.origin,
            is_settled: true,
            ..Default::default()
        };
        Observation {
            stored: StoredMirror::find(Arc::new(self.image.clone()), "m").unwrap(),
            source: if self.is_cut {
                Err(problem("Down", ""))
            } else {
                Ok(topic.into_iter().collect())
            },
            reports: self.id().map(|id| ((id, 0), report)).into_iter().collect(),
            asked_again: BTreeSet::new(),
        }
    }

    fn status(&self) -> MirrorStatus {
        let groups = Findings {
            with_offsets: self.with_offsets.clone(),
            ..Default::default()
        };
        status::observed(
            &self.observe(),
            &[&groups],
            &Lags::default(),
            Instant::now(),
        )
    }

    /// `None` if the event is impossible or refused.
    fn apply(&mut self, event: Event) -> Option<()> {
        let topic_ids = Vec::from_iter(self.id());
        match event {
            Sync => self.sync()?,
            Fetch => self.fetch()?,
            Advance => self.advance()?,
            Pause => self.change(Change::Pause { mirror: name() })?,
            Resume => self.change(Change::Resume { mirror: name() })?,
            Promote(mode) => self.change(Change::StartPromotion {
                mirror: name(),
                topic_ids,
                mode,
                now_ms: 1,
            })?,
            Cancel => self.change(Change::CancelPromotion {
                mirror: name(),
                topic_ids,
            })?,
            Recopy => self.recopy()?,
            CreateMirrorAgain => {
                self.change(Change::Delete { mirror: name() })?;
                self.create_mirror()?;
            }
            CreateHere if self.id().is_some() => return None,
            CreateHere => {
                self.ids += 1;
                let topic_id = Uuid::from_u128(self.ids);
                self.record(TopicRecord {
                    name: "t".to_owned(),
                    topic_id,
                });
                let replicas = vec![0];
                let isr = vec![0];
                let directories = vec![Uuid::nil()];
                self.record(PartitionRecord {
                    topic_id,
                    replicas,
                    isr,
                    directories,
                    ..Default::default()
                });
            }
            DeleteHere => {
                self.record(RemoveTopicRecord {
                    topic_id: self.id()?,
                });
                self.here = Log::default();
            }
            WriteHere if self.image.mirrors.state(self.id()?) != TopicState::Writable => {
                return None;
            }
            WriteHere => self.here.own = 1,
            WriteThere => self.there.as_mut()?.copied += 1,
            DeleteThere => self.there = None,
            RecreateThere => {
                self.origins += 1;
                self.there = Some(Log {
                    origin: self.origins,
                    copied: 1,
                    own: 0,
                });
            }
            Cut | Heal => self.is_cut = event == Cut,
        }
        Some(())
    }

    fn sync(&mut self) -> Option<()> {
        let Observation { stored, source, .. } = self.observe();
        let found = source.ok().filter(|_| !stored.mirror.is_paused)?;
        let source = found.get("t")?;
        let is_blank = self.here.copied + self.here.own == 0;
        if let Some(topic_id) = replaceable(&stored, &found, "t")
            .filter(|_| is_blank)
            .map(|it| it.id)
        {
            self.change(Change::Fence {
                topic_ids: vec![topic_id],
                cluster_id: BLANK_FENCE.to_owned(),
            })
            .unwrap();
            self.change(Change::DropBlank {
                topic_id,
                leader_epochs: vec![self.epoch()],
            })
            .unwrap();
        } else if topic_action(&stored, "t", source) != TopicAction::Create {
            self.with_offsets = stored.copies();
            return Some(());
        }
        let topic = mirror::SourceTopic {
            name: "t".to_owned(),
            source_topic_id: source.id,
            source_epochs: vec![0],
            replication_factor: 1,
            configs: Vec::new(),
        };
        self.change(Change::AddTopic {
            mirror: name(),
            topic,
        })
        .unwrap();
        Some(())
    }

    fn fetch(&mut self) -> Option<()> {
        let topic_id = self.id()?;
        let there = self.there.filter(|_| !self.is_cut)?;
        if !self.image.mirrors.is_fetching(topic_id, 0) {
            return None;
        } else if self
            .image
            .mirrors
            .topic(topic_id)?
            .source_topic_id
            .as_u128()
            == there.origin
        {
            self.here = there;
            return Some(());
        }
        self.change(Change::Fail {
            topic_id,
            partition: 0,
            leader_epoch: self.epoch(),
            cause: "re-created".to_owned(),
        })
    }

    fn advance(&mut self) -> Option<()> {
        let seen = self.observe();
        let topic = seen
            .stored
            .topic("t")
            .filter(|it| it.record.state == TopicState::Draining)?;
        let promotion_id = topic.record.promotion.as_ref()?.id;
        let is_forced = topic.record.is_forced();
        let mut quiet = QuietTimer::default();
        let now = Instant::now();
        planned(&seen, &[topic], &mut quiet, now);
        let step = if is_forced {
            finish(&seen, &[topic])
        } else {
            planned(&seen, &[topic], &mut quiet, now + QUIET_TIME)
        };
        match step {
            PromotionStep::Wait(_) => None,
            PromotionStep::Stop | PromotionStep::Resume => self.change(Change::Stop {
                promotion_id,
                is_stopped: step == PromotionStep::Stop,
            }),
            PromotionStep::Promote(topics) => {
                assert!(
                    is_forced || self.there == Some(self.here),
                    "a planned promotion loses records"
                );
                self.change(Change::Promote {
                    promotion_id,
                    topics,
                    now_ms: 2,
                })
            }
        }
    }

    fn recopy(&mut self) -> Option<()> {
        let Some(topic_id) = self.id() else {
            return self.change(Change::Unretire {
                mirror: name(),
                topic: "t".to_owned(),
            });
        };
        recopy::obstacle(&self.status(), topic_id)
            .is_none()
            .then_some(())?;
        assert!(
            self.there.is_some(),
            "a copy is deleted without a replacement"
        );
        self.change(Change::CopyAgain {
            mirror: name(),
            topic_id,
        })
    }

    /// A status that asks for nothing is true.
    fn check(&self, run: &[Event]) {
        let status = self.status();
        let topic = status.topics.first();
        if topic.is_some_and(|it| it.state == state::IN_SYNC) {
            assert!(
                !self.is_cut && self.there == Some(self.here),
                "in sync after {run:?}"
            );
        }
        let is_content = [state::IN_SYNC, state::PROMOTED, state::IDLE].contains(&status.state)
            && topic.is_none_or(|it| it.problems.is_empty());
        let is_forced = self
            .id()
            .and_then(|it| self.image.mirrors.topic(it))
            .is_some_and(|it| it.is_forced());
        if let Some(there) = self
            .there
            .filter(|_| is_content && !self.is_cut && !is_forced)
        {
            assert_eq!(
                Log {
                    own: 0,
                    ..self.here
                },
                there,
                "{status:?} after {run:?}"
            );
        }
    }

    /// The remedies of the manual bring every state back in sync.
    fn check_remedies(&self, run: &[Event]) {
        let mut world = self.clone();
        let work = [Sync, Fetch, Sync];
        let mut is_in_sync_after = |events: &[Event]| {
            for event in events.iter().chain(&work) {
                world.apply(*event);
            }
            world.status().state == state::IN_SYNC
        };
        let is_cured = is_in_sync_after(&[Heal, Resume, Cancel])
            || is_in_sync_after(&[Recopy])
            || is_in_sync_after(&[DeleteHere, Recopy]);
        assert!(is_cured || self.there.is_none(), "stuck after {run:?}");
    }

    /// Leaves out the ids and the epochs that this cluster has chosen.
    fn fingerprint(&self) -> String {
        let mirrors = &self.image.mirrors;
        let id = self.id();
        let topic = id.and_then(|it| mirrors.topic(it));
        let topic = topic.map(|it| {
            (
                it.state,
                &it.mirror,
                it.source_topic_id,
                it.promotion.as_ref().map(|it| (it.mode, it.is_stopped)),
            )
        });
        let partition = id.map(|it| {
            (
                mirrors.failure(it, 0),
                mirrors.promoted(it, 0).map(|it| (it.end, it.source_end)),
                self.with_offsets.contains(&it),
            )
        });
        format!(
            "{:?}",
            (
                mirrors.get("m"),
                topic,
                partition,
                self.here,
                self.there,
                self.origins,
                self.is_cut
            )
        )
    }
}

#[test]
fn each_status_is_true_and_each_step_can_be_tried_again() {
    const EVENTS_MAX: usize = 6;
    let mut seen = HashSet::new();
    let mut queue = VecDeque::from([(World::new(), 0, Vec::new())]);
    while let Some((world, count, run)) = queue.pop_front() {
        if !seen.insert(world.fingerprint()) {
            continue;
        }
        world.check(&run);
        world.check_remedies(&run);
        for event in FREE
            .iter()
            .chain(COUNTED.iter().filter(|_| count < EVENTS_MAX))
        {
            let mut next = world.clone();
            let run = [&run[..], &[*event]].concat();
            match next.apply(*event) {
                None => {}
                Some(()) if FREE.contains(event) => queue.push_front((next, count, run)),
                Some(()) => queue.push_back((next, count + 1, run)),
            }
        }
    }
    assert!(2000 < seen.len(), "{}", seen.len());
}
