//! Visits every short sequence of switches, disasters, drills and client requests, for two clusters
//! that mirror each other. They have two topics, two ACLs that name no topic, and one group. The
//! decisions are the real ones; only the logs and the group's offset are imitated.
//!
//! `ODRADEK_ALL_CASES=1` visits longer sequences.
#![allow(clippy::unwrap_used)]

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    env,
    sync::Arc,
};

use odradek_config::schema::Schema;
use odradek_metadata::{
    MetadataImage,
    decide::mirror::{
        access::{fence, has_acl},
        change_mirrors,
        ownership::{has_role, of_pair, of_topic},
    },
    features::{METADATA_VERSION, REQUIRED},
    mirror::{
        self, Change, Promoted, PromotedTopic, PromotionMode, Settings, TopicState, ownership::Role,
    },
    records::{
        AccessRuleRecord, ClusterIdRecord, FeatureLevelRecord, PartitionRecord, Record,
        RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
    },
};
use odradek_mirror::coordinator::{
    discovery::{BLANK_FENCE, TopicAction, mark_copies, replaceable, topic_action},
    observation::{DIVERGED, SourcePartition, SourceTopic, SourceTopics, StoredMirror},
    ownership, status,
};
use odradek_protocol::{
    acl::{ALLOW, ResourceType},
    messages::{create_acls::AclCreation, mirror::MirrorStatus},
};
use uuid::Uuid;

/// The clients begin here.
const EAST: usize = 0;
const WEST: usize = 1;
const IDS: [&str; 2] = ["east", "west"];
const MIRROR: &str = "m";

/// `t` exists from the start, with a record.
const TOPICS: [&str; 2] = ["t", "u"];

/// The group that the clients may read from the start, and one that only a tester may read.
const GRANT: &str = "billing";
const TEST_GRANT: &str = "test";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    // The brokers' own work, in one cluster.
    Round(usize),
    // The clients, and their administrator, in the cluster that they use.
    Write(&'static str),
    Commit,
    Revoke,
    Create(usize),
    Delete,
    // A tester, in the other cluster.
    WriteOnStandby,
    GrantOnStandby,
    // The manual's commands. Each promotes all topics, except the first.
    SwitchOne,
    Switch,
    Failover,
    Drill,
    DrillByForce,
    Recopy(usize),
}

use Event::{
    Commit, Create, Delete, Drill, DrillByForce, Failover, GrantOnStandby, Recopy, Revoke, Round,
    Switch, SwitchOne, Write, WriteOnStandby,
};

const FREE: [Event; 2] = [Round(EAST), Round(WEST)];
const COUNTED: [Event; 16] = [
    Write("t"),
    Write("u"),
    Commit,
    Revoke,
    Create(EAST),
    Create(WEST),
    Delete,
    WriteOnStandby,
    GrantOnStandby,
    SwitchOne,
    Switch,
    Failover,
    Drill,
    DrillByForce,
    Recopy(EAST),
    Recopy(WEST),
];

#[derive(Clone, Default)]
struct Site {
    image: MetadataImage,
    /// The number of records in each topic.
    ends: BTreeMap<Uuid, i64>,
    /// The group's offset in `t`, and whether it was committed in this cluster since its promotion.
    offset: (i64, bool),
}

#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct World {
    sites: [Site; 2],
    ids: u128,
    /// The cluster that the clients have been told to use.
    active: usize,
    /// Whether they still use the other one, until its topic becomes a copy.
    is_moving: bool,
    /// The last acknowledged commit.
    offset: i64,
    is_revoked: bool,
    /// A forced failover may lose what was not copied.
    has_failed_over: bool,
    is_drilling: bool,
    /// Whether the clients have written since a drill by force began, or it was called a drill.
    is_drill_evident: bool,
    /// Whether the standby's own rules have become those of the clients.
    has_moved: bool,
}

fn acl(group: &str) -> AclCreation {
    AclCreation {
        resource_type: ResourceType::Group.number(),
        permission_type: ALLOW,
        ..fence(group)
    }
}

impl Site {
    fn record(&mut self, record: impl Into<Record>) {
        self.image.apply(record.into(), 1).unwrap();
    }

    fn id(&self, topic: &str) -> Option<Uuid> {
        self.image.topic(topic).map(|it| it.id)
    }

    fn end(&self, id: Uuid) -> i64 {
        self.ends.get(&id).copied().unwrap_or(0)
    }

    fn state(&self, topic: &str) -> Option<TopicState> {
        self.id(topic).map(|it| self.image.mirrors.state(it))
    }

    fn has_role(&self, topic: &str, role: Role) -> bool {
        self.id(topic)
            .is_some_and(|it| has_role(&self.image, it, role))
    }

    fn stored(&self) -> StoredMirror {
        StoredMirror::find(Arc::new(self.image.clone()), MIRROR).unwrap()
    }

    fn acls(&self) -> Vec<AclCreation> {
        let all = [GRANT, TEST_GRANT].map(acl).into_iter();
        all.filter(|it| has_acl(&self.image, it)).collect()
    }

    fn set_acl(&mut self, group: &str, is_removed: bool) {
        let acl = acl(group);
        self.record(AccessRuleRecord {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name,
            pattern_type: acl.resource_pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission: acl.permission_type,
            is_removed,
        });
    }

    fn write(&mut self, topic: &str) -> Option<()> {
        let id = self.id(topic)?;
        (self.state(topic)? == TopicState::Writable).then(|| *self.ends.entry(id).or_default() += 1)
    }
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        for (at, id) in IDS.into_iter().enumerate() {
            let site = &mut world.sites[at];
            site.record(ClusterIdRecord {
                cluster_id: id.to_owned(),
                ..Default::default()
            });
            site.record(FeatureLevelRecord {
                name: METADATA_VERSION.to_owned(),
                level: REQUIRED,
            });
            site.record(RegisterBrokerRecord {
                directories: vec![Uuid::max()],
                ..Default::default()
            });
            let settings = Settings {
                bootstrap_servers: "other:9092".to_owned(),
                topics: vec!["t|u".to_owned()],
                copies_acls: true,
                ..Default::default()
            };
            let mirror = MIRROR.to_owned();
            world
                .change(at, Change::Create { mirror, settings })
                .unwrap();
            let identify = Change::Identify {
                mirror: MIRROR.to_owned(),
                source_cluster_id: IDS[1 - at].to_owned(),
            };
            world.change(at, identify).unwrap();
        }
        world.create(EAST, "t").unwrap();
        world.sites[EAST].write("t").unwrap();
        world.sites[EAST].set_acl(GRANT, false);
        world.settle();
        world
    }

    fn change(&mut self, at: usize, change: Change) -> Option<()> {
        let random = || {
            self.ids += 1;
            Uuid::from_u128(self.ids)
        };
        let site = &mut self.sites[at];
        let records = change_mirrors(&site.image, &[change], &Schema, random).remove(0);
        records.ok()?.into_iter().for_each(|it| site.record(it));
        Some(())
    }

    fn create(&mut self, at: usize, name: &str) -> Option<()> {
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
    fn round(&mut self, at: usize) {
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
    fn promote(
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
    fn recopy(&mut self, at: usize) -> Option<()> {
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

    const fn fail_over(&mut self) {
        self.active = 1 - self.active;
        self.has_failed_over = true;
        self.has_moved = true;
    }

    /// `None` if the event is impossible or refused.
    fn apply(&mut self, event: Event) -> Option<()> {
        let used = if self.is_moving {
            1 - self.active
        } else {
            self.active
        };
        let standby = 1 - self.active;
        let is_calm = !self.is_drilling && !self.is_moving && !self.has_failed_over;
        match event {
            Round(at) => self.round(at),
            Write(topic) => {
                self.sites[self.active].write(topic)?;
                let is_claimed = self.sites[standby].has_role(topic, Role::Claim);
                self.is_drill_evident |= self.is_drilling && is_claimed;
            }
            Commit => {
                self.sites[used].id("t")?;
                self.offset += 1;
                self.sites[used].offset = (self.offset, true);
            }
            Revoke if !self.is_revoked => {
                self.sites[used].set_acl(GRANT, true);
                self.is_revoked = true;
            }
            Create(at) => self.create(at, "u")?,
            Delete if !self.has_moved => {
                let topic_id = self.sites[used].id("t")?;
                self.sites[used].record(RemoveTopicRecord { topic_id });
            }
            WriteOnStandby => self.sites[standby].write("u")?,
            GrantOnStandby if !self.has_moved => self.sites[standby].set_acl(TEST_GRANT, false),
            SwitchOne if is_calm => self.promote(&["u"], Some(PromotionMode::Fenced), true)?,
            Switch if is_calm && self.can_switch() => {
                self.promote(&TOPICS, Some(PromotionMode::Fenced), true)?;
                self.active = standby;
                self.is_moving = true;
                self.has_moved = true;
            }
            Failover if is_calm && self.sites[standby].has_role("t", Role::Copy) => {
                self.promote(&TOPICS, Some(PromotionMode::Forced), false)?;
                self.fail_over();
            }
            Drill | DrillByForce if is_calm => {
                let mode = (event == DrillByForce).then_some(PromotionMode::Forced);
                self.promote(&TOPICS, mode, true)?;
                self.is_drilling = true;
                self.is_drill_evident = event == Drill;
            }
            Recopy(at) => self.recopy(at)?,
            _ => return None,
        }
        Some(())
    }

    /// The tool refuses a switch while a topic of the active cluster has no copy.
    fn can_switch(&self) -> bool {
        let [active, standby] = [self.active, 1 - self.active].map(|it| &self.sites[it]);
        let is_copied = |topic: &&str| {
            active.state(topic).is_none_or(TopicState::is_mirrored)
                || standby.has_role(topic, Role::Copy)
        };
        active.id("t").is_some() && TOPICS.iter().all(is_copied)
    }

    fn settle(&mut self) {
        for _ in 0..10 {
            let before = self.fingerprint();
            self.round(WEST);
            self.round(EAST);
            if self.fingerprint() == before {
                return;
            }
        }
        panic!("the mirrors do not come to rest");
    }

    /// Holds after each event.
    fn check(&self) {
        let pairs = self
            .sites
            .each_ref()
            .map(|it| of_pair(&it.image, &it.stored().mirror));
        if let [Some(east), Some(west)] = pairs {
            assert!(
                east.term != west.term || east.is_ours != west.is_ours,
                "a term has two owners"
            );
        }
        for topic in TOPICS {
            let owned = self.sites.each_ref().map(|site| {
                let ownership = of_topic(&site.image, site.id(topic)?)?;
                matches!(ownership.role, Role::Owner | Role::TakingOver).then_some(ownership.term)
            });
            assert!(
                owned[0].is_none() || owned[0] != owned[1],
                "a term of {topic} has two owners"
            );
        }
        // A standby that has taken over `u` owns the pair once that is the last topic.
        if !self.has_moved && self.sites[EAST].id("t").is_some() {
            let expected = Vec::from_iter((!self.is_revoked).then(|| acl(GRANT)));
            assert_eq!(
                self.sites[EAST].acls(),
                expected,
                "the standby changes the clients' ACLs"
            );
        }
    }

    /// Holds when the mirrors have nothing left to do.
    fn check_at_rest(&self) {
        let mut world = self.clone();
        world.settle();
        world.check();
        if self.has_failed_over || self.sites[self.active].id("t").is_none() {
            return;
        }
        let active = &world.sites[self.active];
        assert_eq!(active.state("t"), Some(TopicState::Writable));
        let sites = world
            .sites
            .iter()
            .filter(|it| !it.has_role("t", Role::Claim) && !it.has_role("t", Role::Drill));
        for site in sites.filter(|it| !self.is_drilling || std::ptr::eq(*it, active)) {
            let end = |it: &Site| it.id("t").map(|id| it.end(id));
            assert_eq!(end(site), end(active), "a record is lost");
            assert_eq!(site.offset.0, self.offset, "a commit is lost");
            let has_grant = has_acl(&site.image, &acl(GRANT));
            assert_eq!(has_grant, !self.is_revoked, "a revocation is lost");
        }
    }

    /// Leaves out the ids and the epochs.
    fn fingerprint(&self) -> String {
        let of_site = |at: usize| {
            let site = &self.sites[at];
            let mirrors = &site.image.mirrors;
            let topics = TOPICS.map(|name| {
                let id = site.id(name)?;
                let record = mirrors.topic(id).map(|it| {
                    let has_original = self.sites[1 - at].id(name) == Some(it.source_topic_id);
                    let promoted = mirrors
                        .promoted(id, 0)
                        .map(|it| (it.source_end, it.source_epoch));
                    (
                        it.state,
                        has_original,
                        it.promotion.as_ref().map(|it| it.mode),
                        promoted,
                    )
                });
                let claimed = mirrors.ledger_entry(MIRROR, &format!("claimed {id}"));
                let claimed = claimed.and_then(|it| it.split(' ').nth(1));
                Some((site.end(id), record, of_topic(&site.image, id), claimed))
            });
            let ledger = mirrors
                .ledger(MIRROR)
                .filter(|it| !it.0.starts_with("owner") && !it.0.starts_with("claimed"));
            let ledger: Vec<_> = ledger
                .map(|(key, value)| (key, key.eq("pair").then_some(value)))
                .collect();
            let retired = &mirrors.get(MIRROR).unwrap().retired_topics;
            let acls = [GRANT, TEST_GRANT].map(|it| has_acl(&site.image, &acl(it)));
            format!(
                "{topics:?} {ledger:?} {retired:?} {acls:?} {:?}",
                site.offset
            )
        };
        let flags = [
            self.is_moving,
            self.is_revoked,
            self.has_failed_over,
            self.is_drilling,
            self.is_drill_evident,
            self.has_moved,
        ];
        format!(
            "{} {} {} {} {flags:?}",
            of_site(EAST),
            of_site(WEST),
            self.active,
            self.offset
        )
    }
}

/// Names the sequence that has led to a failed assertion.
struct Run<'a>(&'a [Event]);

impl Drop for Run<'_> {
    #[expect(clippy::print_stderr, reason = "the test runner shows it")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("after {:?}", self.0);
        }
    }
}

#[test]
#[expect(clippy::print_stderr, reason = "the size of the search")]
fn no_switch_loses_anything_and_no_drill_harms_production() {
    let events_max = if env::var_os("ODRADEK_ALL_CASES").is_some() {
        5
    } else {
        3
    };
    let mut seen = HashSet::new();
    // The standby has no topic, one of its own, or one that it has taken over.
    let pasts: [&[Event]; 3] = [
        &[],
        &[Create(WEST), WriteOnStandby],
        &[Create(EAST), Round(WEST), SwitchOne],
    ];
    let mut queue = VecDeque::from(pasts.map(|past| {
        let mut world = World::new();
        for event in past {
            world.apply(*event).unwrap();
        }
        world.settle();
        (world, 0, past.to_vec())
    }));
    while let Some((world, count, run)) = queue.pop_front() {
        if !seen.insert(world.fingerprint()) {
            continue;
        }
        let _run = Run(&run);
        world.check();
        world.check_at_rest();
        for event in FREE
            .iter()
            .chain(COUNTED.iter().filter(|_| count < events_max))
        {
            let mut next = world.clone();
            let run = [&run[..], &[*event]].concat();
            let applied = {
                let _run = Run(&run);
                next.apply(*event)
            };
            match applied {
                None => {}
                Some(()) if FREE.contains(event) => queue.push_front((next, count, run)),
                Some(()) => queue.push_back((next, count + 1, run)),
            }
        }
    }
    eprintln!("{} states", seen.len());
    assert!(500 < seen.len());
}
