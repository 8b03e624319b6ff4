//! Random members of both protocols, with lost answers, failed writes, compaction and failovers.
//!
//! The checks use the partitions that the clients believe they have. After each step no two clients
//! of a consumer group read one partition. When the faults end, the group settles.

use std::time::Duration;

use fastrand::Rng;

use super::{
    AWAY, Heartbeat, JOIN, Kind, LEAVE, Unstored,
    index::Index,
    test_support::{SESSION, World, beat},
};
use crate::{
    assign::Partitions,
    group::{Claim, GroupError},
};

const TOPICS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: usize = 6;

/// The epoch and the partitions in an answer.
type Answer = Result<(i32, Option<Partitions>), GroupError>;

#[derive(Debug, Default)]
struct Client {
    id: String,
    instance_id: Option<String>,
    is_classic: bool,
    topics: Vec<String>,
    epoch: i32,
    assigned: Partitions,
    /// Also has partitions that the client has not given up yet.
    reads: Partitions,
    /// Whether the coordinator has the client's subscription and partitions.
    is_understood: bool,
    /// The answer that the coordinator holds back.
    waits: Option<(Unstored, Answer)>,
}

struct Simulation {
    seed: u64,
    random: Rng,
    world: World,
    clients: [Client; CLIENTS],
    has_faults: bool,
}

impl Client {
    fn receive(&mut self, answer: Answer) {
        self.is_understood = answer.is_ok();
        match answer {
            Ok((epoch, assigned)) => {
                self.epoch = epoch;
                if let Some(assigned) = assigned {
                    self.is_understood = assigned.is_subset(&self.reads);
                    self.reads.extend(&assigned);
                    self.assigned = assigned;
                }
            }
            Err(GroupError::NotCoordinator | GroupError::RebalanceInProgress) => {}
            Err(_) => (self.epoch, self.assigned, self.reads) = Default::default(),
        }
    }

    fn heartbeat(&self, kind: Kind) -> Heartbeat {
        let full = beat(&self.id, self.epoch, &[]);
        let is_full = !self.is_understood;
        Heartbeat {
            instance_id: self.instance_id.clone(),
            topics: is_full.then(|| self.topics.clone()),
            owned: is_full.then(|| self.reads.clone()),
            rebalance_timeout_ms: full.rebalance_timeout_ms.filter(|_| kind == Kind::Consumer),
            ..full
        }
    }
}

impl Simulation {
    fn fault(&mut self, once_in: u32) -> bool {
        self.has_faults && self.random.u32(..once_in) == 0
    }

    fn topics(&mut self) -> Vec<String> {
        TOPICS
            .iter()
            .filter(|_| self.random.bool())
            .map(ToString::to_string)
            .collect()
    }

    /// The client's process ends, with or without a last heartbeat, and another one starts.
    fn restart(&mut self, client: usize) {
        let old = std::mem::take(&mut self.clients[client]);
        let kind = self.world.group.kind;
        if !old.is_classic && self.random.bool() {
            let epoch = if old.instance_id.is_some() {
                AWAY
            } else {
                LEAVE
            };
            let last = Heartbeat {
                epoch,
                ..old.heartbeat(kind)
            };
            drop(self.world.on(|group, cx| group.heartbeat(last, cx)));
        }
        let is_static = kind == Kind::Consumer && client < 2;
        let is_classic = kind == Kind::Consumer && !is_static && self.random.bool();
        self.clients[client] = Client {
            id: self.random.u64(..).to_string(),
            instance_id: is_static.then(|| client.to_string()),
            is_classic,
            topics: if is_classic {
                vec!["a".to_owned()]
            } else {
                self.topics()
            },
            ..Client::default()
        };
    }

    fn send(&mut self, position: usize) {
        let is_slow = self.fault(2);
        let is_lost = self.fault(8);
        let client = &mut self.clients[position];
        let world = &mut self.world;
        if client.waits.is_some() {
            return;
        }
        if !is_slow && client.reads != client.assigned {
            client.reads = client.assigned.clone();
            client.is_understood = false;
        }
        let answer = if !client.is_classic {
            let request = client.heartbeat(world.group.kind);
            let answer = world.on(|group, cx| group.heartbeat(request, cx));
            answer.map(|it| (it.epoch, it.assignment))
        } else if client.is_understood {
            let claim = Claim {
                member_id: &client.id,
                instance_id: None,
                generation: client.epoch,
            };
            let alive = world.on(|group, cx| group.classic_heartbeat(claim, cx));
            alive.map(|()| (client.epoch, None))
        } else {
            world
                .rejoin(&client.id, &client.reads)
                .map(|(epoch, it)| (epoch, Some(it)))
        };
        match world.group.unstored() {
            _ if is_lost => client.receive(Err(GroupError::NotCoordinator)),
            Some(until) => client.waits = Some((until, answer)),
            None => client.receive(answer),
        }
        if let Some(claimed) = world.on(|group, _| group.claim_unready()) {
            world.on(|group, cx| group.mark(&claimed.partitions, true, cx));
        }
    }

    fn end_write(&mut self) {
        let is_stored = !self.fault(6);
        self.world.end_write(is_stored);
        let is_lost = self.fault(10);
        if is_lost {
            let expected = self
                .world
                .in_flight
                .is_none()
                .then(|| self.world.group.state.clone());
            self.world.fail_over(|| self.random.bool());
            // A share group does not store when a member got a partition.
            if let Some(expected) = expected.filter(|_| self.world.group.kind == Kind::Consumer) {
                assert_eq!(self.world.group.state, expected, "seed {}", self.seed);
            }
        }
        for client in &mut self.clients {
            match client.waits.take() {
                None => {}
                Some(_) if is_lost || !is_stored => client.receive(Err(GroupError::NotCoordinator)),
                Some((Unstored::UntilNextWrite, answer)) if self.world.in_flight.is_some() => {
                    client.waits = Some((Unstored::UntilThisWrite, answer));
                }
                Some((_, answer)) => client.receive(answer),
            }
        }
    }

    fn wait(&mut self, time: Duration) {
        let before = self.world.group.state.members.clone();
        self.world.wait(time);
        // A client that cannot keep its timeouts stops reading by itself.
        let after = &self.world.group.state.members;
        for client in &mut self.clients {
            if before.contains_key(&*client.id) && !after.contains_key(&*client.id) {
                client.waits = None;
                client.receive(Err(GroupError::UnknownMember));
            }
        }
    }

    fn step(&mut self) {
        let client = self.random.usize(..CLIENTS);
        match self.random.u32(..40) {
            0 => self.restart(client),
            1 => self.world.add_partition(TOPICS[client % 3]),
            2 if !self.clients[client].is_classic && self.clients[client].waits.is_none() => {
                self.clients[client].topics = self.topics();
                self.clients[client].is_understood = false;
            }
            3..10 => self.wait(Duration::from_secs(client as u64)),
            10..20 => self.end_write(),
            _ => self.send(client),
        }
        self.check();
    }

    fn check(&self) -> Partitions {
        let group = &self.world.group;
        let mut read = Partitions::new();
        assert_eq!(group.index, Index::of(group.state.members.values()));
        for partition in self.clients.iter().flat_map(|it| &it.reads) {
            let is_alone = read.insert(*partition);
            assert!(
                is_alone || group.kind == Kind::Share,
                "seed {}: two owners",
                self.seed
            );
        }
        read
    }

    fn settle(&mut self) {
        self.has_faults = false;
        for _ in 0..16 {
            self.wait(SESSION / 6);
            for client in 0..CLIENTS {
                self.send(client);
                self.end_write();
                self.check();
            }
        }
        let state = &self.world.group.state;
        let seed = self.seed;
        assert!(state.is_settled(), "seed {seed}: {state:?}");
        assert_eq!(state.members.len(), CLIENTS, "seed {seed}");
        assert!(
            self.clients.iter().all(|it| it.epoch != JOIN),
            "seed {seed}"
        );
        let topics = self.clients.iter().flat_map(|it| &it.topics);
        let topics = topics.filter_map(|name| self.world.image.topic(name));
        let all = topics.flat_map(|it| (0..it.partitions.len() as i32).map(|index| (it.id, index)));
        assert_eq!(self.check(), all.collect(), "seed {seed}");
    }
}

fn run(kind: Kind, seed: u64) {
    let mut simulation = Simulation {
        seed,
        random: Rng::with_seed(seed),
        world: World::new(kind),
        clients: Default::default(),
        has_faults: true,
    };
    (0..CLIENTS).for_each(|client| simulation.restart(client));
    (0..400).for_each(|_| simulation.step());
    simulation.settle();
}

#[test]
fn no_partition_ever_has_two_owners_and_every_consumer_group_settles() {
    (0..100).for_each(|seed| run(Kind::Consumer, seed));
}

#[test]
fn every_share_group_settles_with_a_reader_for_each_partition() {
    (0..20).for_each(|seed| run(Kind::Share, seed));
}
