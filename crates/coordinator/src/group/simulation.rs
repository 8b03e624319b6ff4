//! Simulates a group and its clients for some minutes, with random faults from one seed.
//!
//! Clients behave like real ones: they join, sync, send heartbeats, and react to error codes. They
//! also crash, restart, leave, change their protocols, forget to sync, and lose responses. The log
//! is slow or refuses appends. The broker crashes and restarts from the log.
//!
//! Checks during the run:
//! - no request is answered twice, and the counters match the members (both in [`World`])
//! - a generation has one leader and one assignment, and its members get that assignment
//! - no client is refused for its assignors, because all have one in common
//! - no client is told about a generation that it is not in
//!
//! Checks at the end, after the faults have stopped:
//! - every request was answered, and no member is stuck
//! - the group has one stable generation, with exactly the live clients as members
//! - each partition of their topic has a reader, however the topic has grown

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use odradek_protocol::consumer_protocol::{Assignment, Subscription, TopicPartitions};

use super::{
    GroupError, GroupState, JoinRequest, Protocol, RequestId, Settings, SyncRequest, WriteFailure,
    test_support::{World, request, settings},
};

const SEEDS: u64 = 2000;

/// A small generator (SplitMix64): one seed, one run.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    /// True with a probability of 1 in `times`.
    fn once_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }
}

/// The state of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Doing {
    /// About to join.
    Nothing,
    Joining(RequestId),
    /// Joined, about to sync.
    Joined,
    Syncing(RequestId),
    /// Consuming.
    Consuming,
    /// Not running at the moment.
    Dead,
    /// Another client has taken its instance id.
    Fenced,
}

#[derive(Debug)]
struct Client {
    name: String,
    instance_id: Option<Arc<str>>,
    protocols: &'static [&'static str],
    doing: Doing,
    member_id: String,
    generation: i32,
    /// The members to assign to, if this client is the leader.
    leads: Option<Vec<Arc<str>>>,
    sends_heartbeats: bool,
    /// The size of the topic when this client last joined. A leader joins again when it changes.
    partitions: usize,
    is_leader: bool,
}

struct Simulation {
    world: World,
    random: Random,
    clients: Vec<Client>,
    /// The leader of each generation since the broker's last start.
    leaders: BTreeMap<i32, Arc<str>>,
    /// The label that the leader of each generation used as the assignment.
    labels: BTreeMap<i32, String>,
    /// Whether faults are injected.
    trouble: bool,
}

const WISHES: [&[&str]; 3] = [&["range", "sticky"], &["sticky", "range"], &["range"]];

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut random = Random(seed);
        let count = 1 + random.below(7);
        let clients = (0..count).map(|number| Client {
            name: format!("client-{number}"),
            // Two clients may have the same instance id.
            instance_id: random
                .once_in(3)
                .then(|| format!("static-{}", random.below(4)).into()),
            protocols: WISHES[random.below(3) as usize],
            doing: Doing::Dead,
            member_id: String::new(),
            generation: -1,
            leads: None,
            sends_heartbeats: true,
            partitions: 0,
            is_leader: false,
        });
        let clients = clients.collect();
        let world = World::with(Settings {
            members_max: if random.once_in(4) { 3 } else { usize::MAX },
            initial_rebalance_delay: Duration::from_millis(random.below(2) * 3000),
            ..settings()
        });
        Self {
            world,
            random,
            clients,
            leaders: BTreeMap::new(),
            labels: BTreeMap::new(),
            trouble: true,
        }
    }

    fn run(&mut self) {
        for _ in 0..self.random.below(400) {
            self.step();
        }
        self.trouble = false;
        self.world.log_is_fast = true;
        while self.world.store_next(Ok(())) {}
        for client in &mut self.clients {
            client.sends_heartbeats = true;
        }
        // Longer than all timeouts together.
        for _ in 0..300 {
            self.step();
        }
        self.check_end();
    }

    fn step(&mut self) {
        let time = self.random.below(2000);
        self.world.pass(Duration::from_millis(time));
        if self.trouble {
            self.make_trouble();
        }
        for index in 0..self.clients.len() {
            // A slow client's session times out, so no client is slow after the faults have
            // stopped.
            if !self.trouble || self.random.once_in(2) {
                self.act(index);
            }
        }
    }

    fn make_trouble(&mut self) {
        match self.random.below(60) {
            0 => self.world.log_is_fast = false,
            1..=5 => {
                let _ = self.world.store_next(Ok(()));
            }
            6 => {
                let refused = GroupError::NotStored(WriteFailure::Unavailable);
                let _ = self.world.store_next(Err(refused));
            }
            7..=9 => {
                self.world.log_is_fast = true;
                while self.world.store_next(Ok(())) {}
            }
            10 if self.random.once_in(4) => self.restart_broker(),
            11..=16 => self.disturb_a_client(),
            17 => self.world.partitions += 1,
            _ => {}
        }
    }

    /// Restarts the broker. Waiting clients lose their connections and retry.
    fn restart_broker(&mut self) {
        self.world.restart();
        self.leaders = BTreeMap::new();
        self.labels = BTreeMap::new();
        for client in &mut self.clients {
            if !matches!(client.doing, Doing::Dead | Doing::Fenced) {
                client.doing = Doing::Nothing;
            }
        }
    }

    fn disturb_a_client(&mut self) {
        let index = self.random.below(self.clients.len() as u64) as usize;
        let action = self.random.below(9);
        let client = &mut self.clients[index];
        match (action, client.doing) {
            (0, _) => client.doing = Doing::Dead,
            (1, Doing::Dead | Doing::Fenced) | (2..=3, Doing::Dead) => {
                client.doing = Doing::Nothing;
                client.member_id.clear();
            }
            (4, Doing::Consuming) => {
                let id = client.member_id.clone();
                let instance_id = client.instance_id.clone();
                client.doing = Doing::Dead;
                self.world.leave(&id, instance_id.as_deref());
            }
            (5, _) => client.protocols = WISHES[self.random.below(3) as usize],
            (6, _) => client.sends_heartbeats = !client.sends_heartbeats,
            // The response is lost, or the client stops waiting for it.
            (7, Doing::Joining(_) | Doing::Syncing(_)) => client.doing = Doing::Nothing,
            // A restart that is faster than the session timeout, while the topic grows.
            (8, _) if client.instance_id.is_some() => {
                client.doing = Doing::Nothing;
                client.member_id.clear();
                self.world.partitions += 1;
            }
            _ => {}
        }
    }

    /// Runs a client's next step.
    fn act(&mut self, index: usize) {
        let client = &mut self.clients[index];
        match client.doing {
            Doing::Nothing => {
                let wish = JoinRequest {
                    member_id: client.member_id.clone(),
                    instance_id: client.instance_id.clone(),
                    client_id: client.name.clone(),
                    protocols: protocols(client.protocols),
                    ..request()
                };
                client.partitions = self.world.partitions;
                client.doing = Doing::Joining(self.world.join(wish));
            }
            Doing::Joining(id) => {
                if let Some(answer) = self.world.joins.remove(&id) {
                    self.take_join(index, answer);
                }
            }
            Doing::Joined => self.sync(index),
            Doing::Syncing(id) => {
                if let Some(answer) = self.world.syncs.remove(&id) {
                    self.take_sync(index, answer);
                }
            }
            Doing::Consuming if client.is_leader && client.partitions != self.world.partitions => {
                client.doing = Doing::Nothing;
            }
            Doing::Consuming if client.sends_heartbeats => self.heartbeat(index),
            Doing::Consuming | Doing::Dead | Doing::Fenced => {}
        }
    }

    fn take_join(&mut self, index: usize, answer: super::JoinAnswer) {
        let client = &mut self.clients[index];
        match answer {
            Ok(joined) => {
                if !client.member_id.is_empty() {
                    assert_eq!(*joined.member_id, *client.member_id);
                }
                client.member_id = joined.member_id.to_string();
                client.generation = joined.generation;
                client.doing = Doing::Joined;
                let leads = joined.leader == joined.member_id;
                client.is_leader = leads;
                client.leads = (leads && !joined.skip_assignment).then(|| {
                    let ids = joined.members.iter();
                    ids.map(|member| Arc::clone(&member.member_id)).collect()
                });
                if client.leads.is_some() {
                    let ids = client.leads.iter().flatten().collect::<BTreeSet<_>>();
                    assert!(ids.contains(&joined.member_id), "a leader is a member");
                    assert_eq!(ids.len(), joined.members.len(), "no member twice");
                    let leader = Arc::clone(&joined.leader);
                    let former = self.leaders.insert(joined.generation, leader);
                    assert!(
                        former.is_none_or(|former| former == joined.leader),
                        "generation {} has two leaders",
                        joined.generation
                    );
                }
            }
            Err(refusal) => {
                if matches!(refusal.error, GroupError::MemberIdRequired) {
                    client.member_id = refusal.member_id.to_string();
                    client.doing = Doing::Nothing;
                } else {
                    self.take_error(index, &refusal.error);
                }
            }
        }
    }

    fn sync(&mut self, index: usize) {
        let client = &mut self.clients[index];
        // The label is unique, so it shows which leader made the assignment.
        let label = format!("{} by {}", client.generation, client.member_id);
        let mut assignments = Vec::new();
        if let Some(ids) = &client.leads {
            assignments.extend(ids.iter().enumerate().map(|(place, id)| {
                let partitions = (place..client.partitions).step_by(ids.len());
                (id.to_string(), assignment(partitions, &label))
            }));
            self.labels.insert(client.generation, label.clone());
        }
        let id = RequestId(self.world.number());
        self.world.sync_request(SyncRequest {
            id,
            member_id: client.member_id.clone(),
            instance_id: None,
            generation: client.generation,
            protocol_type: None,
            protocol: None,
            assignments: assignments.into_iter().collect(),
        });
        client.doing = Doing::Syncing(id);
    }

    fn take_sync(&mut self, index: usize, answer: super::SyncAnswer) {
        let client = &mut self.clients[index];
        match answer {
            Ok(synced) => {
                client.doing = Doing::Consuming;
                let label = Assignment::decode(&synced.assignment).unwrap().user_data;
                let label = String::from_utf8(label.unwrap().to_vec()).unwrap();
                let expected = self.labels.get(&client.generation);
                // After a broker restart, the simulation does not know the earlier assignments.
                assert!(
                    expected.is_none_or(|expected| *expected == label),
                    "{} got {label:?} and not {expected:?}",
                    client.name
                );
                assert!(label.starts_with(&format!("{} by ", client.generation)));
            }
            Err(error) => self.take_error(index, &error),
        }
    }

    fn heartbeat(&mut self, index: usize) {
        let client = &self.clients[index];
        let instance_id = client.instance_id.clone();
        let alive =
            self.world
                .heartbeat_with(&client.member_id, instance_id.as_deref(), client.generation);
        if let Err(error) = alive {
            self.take_error(index, &error);
        }
    }

    fn take_error(&mut self, index: usize, error: &GroupError) {
        let client = &mut self.clients[index];
        client.doing = Doing::Nothing;
        match error {
            GroupError::UnknownMember | GroupError::IllegalGeneration => client.member_id.clear(),
            GroupError::FencedInstance => client.doing = Doing::Fenced,
            // This error reaches the application, which may start the client again later.
            GroupError::Full => {
                client.doing = Doing::Dead;
                client.member_id.clear();
            }
            GroupError::RebalanceInProgress | GroupError::Loading | GroupError::NotStored(_) => {}
            other => panic!("{} got {other:?}", client.name),
        }
    }

    fn check_end(&self) {
        let group = &self.world.group;
        let living: BTreeSet<&str> = self
            .clients
            .iter()
            .filter(|client| !matches!(client.doing, Doing::Dead | Doing::Fenced))
            .map(|client| {
                assert_eq!(client.doing, Doing::Consuming, "{client:?}: {group:#?}");
                assert_eq!(client.generation, group.generation, "{client:?}");
                &*client.member_id
            })
            .collect();
        let members: BTreeSet<&str> = group.roster.iter().map(|member| &*member.id).collect();
        assert_eq!(members, living);
        assert!(group.invited.is_empty());
        let expected = if living.is_empty() {
            GroupState::Empty
        } else {
            GroupState::Stable
        };
        assert_eq!(group.state, expected);
        let assignments = group
            .roster
            .iter()
            .map(|it| Assignment::decode(&it.assignment).unwrap());
        let read = assignments
            .flat_map(|it| it.assigned_partitions)
            .flat_map(|it| it.partitions);
        assert!(
            living.is_empty() || read.count() == self.world.partitions,
            "a partition is unread"
        );
        // If the log refused the record of the empty group, it still has the last members. Their
        // sessions time out again after a restart.
        if let Some(stored) = self.world.stored.last()
            && !living.is_empty()
        {
            let stored: BTreeSet<&str> = stored
                .members
                .iter()
                .map(|member| &*member.member_id)
                .collect();
            assert_eq!(stored, living, "what the log has");
        }
    }
}

fn protocols(names: &[&str]) -> Vec<Protocol> {
    let subscription = Subscription {
        topics: vec!["t".to_owned()],
        ..Subscription::default()
    };
    let protocols = names.iter().map(|name| Protocol {
        name: (*name).to_owned(),
        metadata: subscription.encode().unwrap(),
    });
    protocols.collect()
}

fn assignment(partitions: impl Iterator<Item = usize>, label: &str) -> Bytes {
    let assignment = Assignment {
        assigned_partitions: vec![TopicPartitions {
            topic: "t".to_owned(),
            partitions: partitions.map(|it| it as i32).collect(),
        }],
        user_data: Some(label.to_owned().into()),
    };
    assignment.encode().unwrap()
}

fn run(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    simulation.run();
    simulation
}

#[test]
fn a_seed_repeats() {
    for seed in 0..10 {
        let [first, second] = [run(seed), run(seed)];
        assert_eq!(first.world.rebalances.len(), second.world.rebalances.len());
        assert_eq!(first.world.group.view(), second.world.group.view());
    }
}

#[test]
fn whatever_goes_wrong_everybody_is_answered_and_the_living_agree() {
    let mut rebalances = 0;
    for seed in 0..SEEDS {
        let simulated = std::panic::catch_unwind(|| run(seed));
        let Ok(simulation) = simulated else {
            panic!("seed {seed} shows it");
        };
        rebalances += simulation.world.rebalances.len();
    }
    // Check that the faults really caused rebalances.
    assert!(SEEDS as usize * 5 < rebalances, "{rebalances}");
}
