//! Visits every short sequence of switches, disasters, drills and client requests, for two clusters
//! that mirror each other. They have two topics, two ACLs that name no topic, and one group. The
//! decisions are the real ones; only the logs and the group's offset are imitated.
//!
//! `ODRADEK_ALL_CASES=1` visits longer sequences.
#![allow(clippy::unwrap_used)]

mod checks;
mod mirrors;

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    env,
    sync::Arc,
};

use odradek_metadata::{
    MetadataImage,
    decide::mirror::{
        access::{fence, has_acl},
        ownership::has_role,
    },
    features::{METADATA_VERSION, REQUIRED},
    mirror::{Change, PromotionMode, Settings, TopicState, ownership::Role},
    records::{
        AccessRuleRecord, ClusterIdRecord, FeatureLevelRecord, Record, RegisterBrokerRecord,
        RemoveTopicRecord,
    },
};
use odradek_mirror::coordinator::observation::StoredMirror;
use odradek_protocol::{
    acl::{ALLOW, ResourceType},
    messages::create_acls::AclCreation,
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
