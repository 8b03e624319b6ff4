//! Voters whose disk is restored or copied, and voters that move. In virtual time.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, io, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_disk::memory::MemoryDisk;
use odradek_logged_errors::ErrorCheck;
use parking_lot::Mutex;
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::{
    Candidacy, Lane, LogId, PeerMessage, PeerRefusal, PeerRequest, PeerResponse, Quorum,
    QuorumConfig, Transport, TransportError, Vote,
    blocking::{Blocking, Delays},
    quorum::open,
    test_support::{Lines, address_of, commit, config, disk, key, lines, members, payloads},
};

/// Longer than every wait before a vote or a move.
const LONG: Duration = Duration::from_secs(7);

const OLD: [i32; 3] = [1, 2, 3];
const NEW: [i32; 3] = [11, 12, 13];

/// Voters on numbered hosts. The last digit of a host is the node id of its voter, so a voter moves
/// from host 2 to host 12. Clones share their state.
#[derive(Clone, Default)]
struct World(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    processes: BTreeMap<Bytes, Process>,
    /// This host gets heartbeats, but no entries.
    starved: Option<i32>,
    /// This host answers, but sends nothing.
    muted: Option<i32>,
    messages: usize,
}

struct Process {
    quorum: Quorum,
    machine: Lines,
    disk: MemoryDisk,
    task: JoinHandle<()>,
}

/// The network of the process on one host.
struct Port(World, i32);

fn address(host: i32) -> Bytes {
    address_of(key(host))
}

fn settings(host: i32, servers: &[i32]) -> QuorumConfig {
    QuorumConfig {
        address: address(host),
        bootstrap_servers: servers.iter().copied().map(address).collect(),
        snapshot_entries_kept: 5,
        ..config(key(host % 10))
    }
}

fn others(host: i32) -> [i32; 2] {
    [host % 3 + 1, (host + 1) % 3 + 1]
}

async fn until(mut condition: impl FnMut() -> bool) {
    let met = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(3 * LONG, met).await.unwrap();
}

impl World {
    /// Three voters on the hosts [`OLD`], with one committed line. Also returns the leader.
    async fn three() -> (Self, i32) {
        let world = Self::default();
        for host in OLD {
            world.start(host, disk(), &OLD).await;
            let voters = members(&OLD.map(key));
            world.voter(host).bootstrap(voters).await.unwrap();
        }
        let leader = world.commit(&OLD, 0..1).await;
        (world, leader)
    }

    async fn start(&self, host: i32, disk: MemoryDisk, servers: &[i32]) {
        self.start_with(host, disk, &settings(host, servers)).await;
    }

    async fn start_with(&self, host: i32, disk: MemoryDisk, config: &QuorumConfig) {
        let machine = Lines::default();
        let port = Port(self.clone(), host);
        let syncs = Blocking::Here(Delays::new(|| Duration::from_millis(1)));
        let files = Arc::new(disk.clone());
        let lines = Box::new(machine.clone());
        let (quorum, running) = open(files, config, lines, Box::new(port), syncs)
            .await
            .unwrap();
        let process = Process {
            quorum,
            machine,
            disk,
            task: tokio::spawn(running.run()),
        };
        self.0.lock().processes.insert(address(host), process);
    }

    fn copy(&self, host: i32) -> MemoryDisk {
        let point = self.0.lock().processes[&address(host)].disk.crash_point();
        point.after_process_death(None)
    }

    /// Returns the disk of the killed process.
    async fn kill(&self, host: i32) -> MemoryDisk {
        let disk = self.copy(host);
        let process = self.0.lock().processes.remove(&address(host)).unwrap();
        process.quorum.stop();
        process.task.await.unwrap();
        disk
    }

    fn voter(&self, host: i32) -> Quorum {
        self.0.lock().processes[&address(host)].quorum.clone()
    }

    fn leader(&self, hosts: &[i32]) -> Option<i32> {
        let leads = |host: &i32| self.voter(*host).view().active_epoch().is_some();
        hosts.iter().copied().find(leads)
    }

    fn epoch(&self, host: i32) -> u64 {
        self.voter(host).view().status().epoch
    }

    /// Commits the lines, and waits until `hosts` have exactly the lines from 0 to the last of
    /// them. Returns the leader.
    async fn commit(&self, hosts: &[i32], range: Range<u64>) -> i32 {
        until(|| self.leader(hosts).is_some()).await;
        let leader = self.leader(hosts).unwrap();
        let all = lines(0..range.end);
        for line in range {
            commit(&self.voter(leader), payloads(line..line + 1)).await;
        }
        for host in hosts {
            until(|| self.0.lock().processes[&address(*host)].machine.all() == all).await;
        }
        leader
    }

    /// Waits until the membership of each of `hosts` has exactly the addresses of these hosts.
    async fn wait_until_stored(&self, hosts: &[i32]) {
        let mut sorted = hosts.to_vec();
        sorted.sort_by_key(|host| host % 10);
        let expected: Vec<_> = sorted.into_iter().map(address).collect();
        for host in hosts {
            until(|| self.stored(*host) == expected).await;
        }
    }

    fn stored(&self, host: i32) -> Vec<Bytes> {
        let members = self.voter(host).view().status().members;
        members.into_iter().map(|member| member.address).collect()
    }

    /// Whether `host` refuses a candidate with the best possible log because of lost entries.
    async fn abstains(&self, host: i32) -> bool {
        let candidate = key(others(host)[0]);
        let epoch = 1000;
        let index = 1000;
        let message = PeerMessage::RequestPreVote(Candidacy {
            vote: Vote {
                epoch,
                voted_for: Some(candidate),
                committed: false,
            },
            last: Some(LogId { epoch, index }),
            is_transfer: true,
        });
        let request = PeerRequest {
            from: candidate,
            from_address: address_of(candidate),
            to: key(host),
            message,
        };
        self.voter(host).handle(request).await == PeerResponse::Refused(PeerRefusal::CatchingUp)
    }

    /// Restores `host` from `snapshot`. It learns of its loss, but gets no entries.
    async fn restore_and_starve(&self, host: i32, snapshot: MemoryDisk) {
        self.kill(host).await;
        self.0.lock().starved = Some(host);
        self.start(host, snapshot, &OLD).await;
        sleep(Duration::from_secs(1)).await;
        assert!(self.abstains(host).await);
    }
}

impl Transport for Port {
    async fn send(
        &self,
        to_address: &Bytes,
        lane: Lane,
        request: PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        sleep(Duration::from_millis(1)).await;
        let to = request.to;
        let own = address(self.1);
        let receiver = {
            let mut state = self.0.0.lock();
            state.messages += 1;
            let is_starved = state.starved.is_some_and(|it| address(it) == to_address)
                && matches!(lane, Lane::Replication | Lane::Snapshot);
            let is_muted = state.muted == Some(self.1);
            let is_open = state.processes.contains_key(&own) && !is_starved && !is_muted;
            let process = state.processes.get(to_address).filter(|_| is_open);
            process.map(|process| process.quorum.clone())
        };
        let source = io::ErrorKind::NotConnected.into();
        let receiver = receiver.ok_or(TransportError::Unreachable { to, source })?;
        if receiver.view().me().node_id == request.from.node_id && own != to_address {
            return Err(TransportError::Duplicate);
        }
        Ok(receiver.handle(request).await)
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_voter_catches_up_from_entries_or_a_snapshot_without_an_election() {
    let _errors = ErrorCheck::begin();
    for end in [4, 400] {
        let (world, leader) = World::three().await;
        let restored = others(leader)[0];
        let epoch = world.epoch(leader);
        let snapshot = world.copy(restored);
        world.commit(&OLD, 1..end).await;
        world.kill(restored).await;
        let before = world.0.lock().messages;
        world.start(restored, snapshot, &OLD).await;
        world.commit(&OLD, end..end).await;
        assert!(world.0.lock().messages < before + 100);
        assert_eq!(world.epoch(leader), epoch);
        assert!(!world.abstains(restored).await);
        world.kill(leader).await;
        world.commit(&others(leader), end..end + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_disk_with_an_old_identity_elects_nobody_until_it_has_the_log() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let [emptied, behind] = others(leader);
    let stale = world.kill(behind).await;
    world.commit(&[leader, emptied], 1..5).await;
    let complete = world.kill(leader).await;
    world.kill(emptied).await;
    world.start(emptied, disk(), &OLD).await;
    world.start(behind, stale, &OLD).await;
    sleep(3 * LONG).await;
    assert_eq!(world.leader(&[emptied, behind]), None);
    world.start(leader, complete, &OLD).await;
    world.commit(&OLD, 5..6).await;
    assert!(!world.abstains(emptied).await);
}

#[tokio::test(start_paused = true)]
async fn a_restored_leader_catches_up() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let snapshot = world.copy(leader);
    world.commit(&OLD, 1..5).await;
    world.kill(leader).await;
    world.start(leader, snapshot, &OLD).await;
    assert_ne!(world.commit(&OLD, 5..6).await, leader);
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_has_forgotten_its_own_epoch_abstains() {
    let _errors = ErrorCheck::begin();
    let (world, first) = World::three().await;
    let [restored, third] = others(first);
    let snapshot = world.copy(restored);
    let voter = world.voter(first);
    voter.transfer_leadership(Some(key(restored))).await;
    world.commit(&[restored], 1..3).await;
    world.commit(&OLD, 3..3).await;
    world.kill(third).await;
    world.0.lock().muted = Some(first);
    world.restore_and_starve(restored, snapshot).await;
}

#[tokio::test(start_paused = true)]
async fn a_restored_voter_elects_nobody_who_lacks_its_lost_entries_even_after_a_restart() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let [restored, behind] = others(leader);
    let snapshot = world.copy(restored);
    let stale = world.kill(behind).await;
    world.commit(&[leader, restored], 1..5).await;
    world.restore_and_starve(restored, snapshot).await;
    let complete = world.kill(leader).await;
    world
        .start(restored, world.kill(restored).await, &OLD)
        .await;
    world.start(behind, stale, &OLD).await;
    world.0.lock().starved = None;
    let epoch = world.epoch(restored);
    sleep(LONG).await;
    assert_eq!([restored, behind].map(|it| world.epoch(it)), [epoch; 2]);
    world.start(leader, complete, &OLD).await;
    world.commit(&OLD, 5..6).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_elects_a_leader_even_if_the_restored_voter_is_needed() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let [restored, gone] = others(leader);
    let snapshot = world.copy(restored);
    world.commit(&OLD, 1..5).await;
    world.restore_and_starve(restored, snapshot).await;
    world.kill(gone).await;
    for host in [leader, restored] {
        world.start(host, world.kill(host).await, &OLD).await;
    }
    world.0.lock().starved = None;
    assert_eq!(world.commit(&[leader, restored], 5..6).await, leader);
}

#[tokio::test(start_paused = true)]
async fn the_longest_log_leads_after_a_restart_with_a_restored_majority() {
    let _errors = ErrorCheck::begin();
    for complete in OLD {
        let (world, _) = World::three().await;
        let snapshots = others(complete).map(|host| (host, world.copy(host)));
        world.commit(&OLD, 1..5).await;
        // The voter may have applied entries that are not on its disk yet.
        sleep(Duration::from_millis(100)).await;
        let disk = world.copy(complete);
        for host in OLD {
            world.kill(host).await;
        }
        for (host, snapshot) in snapshots {
            world.start(host, snapshot, &OLD).await;
        }
        sleep(Duration::from_secs(1)).await;
        world.start(complete, disk, &OLD).await;
        assert_eq!(world.commit(&OLD, 5..6).await, complete);
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_from_before_a_change_of_voters_follows_a_leader_that_it_does_not_know() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let [restored, replaced] = others(leader);
    let snapshot = world.copy(restored);
    let hosts = [leader, restored, 4];
    world.start(4, disk(), &[]).await;
    let voter = world.voter(leader);
    voter.change_voters(members(&hosts.map(key))).await.unwrap();
    world.kill(replaced).await;
    world.commit(&hosts, 1..2).await;
    voter.transfer_leadership(Some(key(4))).await;
    world.commit(&[4], 2..3).await;
    world.kill(restored).await;
    world.start(restored, snapshot, &OLD).await;
    world.commit(&hosts, 3..4).await;
}

/// Three voters that have grown from voter 1, which is now down. Also returns its disk from before
/// the growth, and its configuration.
async fn grown() -> (World, MemoryDisk, QuorumConfig) {
    let world = World::default();
    let first = QuorumConfig {
        standalone: true,
        ..settings(1, &OLD)
    };
    world.start_with(1, disk(), &first).await;
    world.commit(&[1], 0..1).await;
    world.start(2, disk(), &OLD).await;
    world.start(3, disk(), &OLD).await;
    world.start_with(1, world.kill(1).await, &first).await;
    world.commit(&[1], 1..2).await;
    let snapshot = world.copy(1);
    let voter = world.voter(1);
    voter.change_voters(members(&OLD.map(key))).await.unwrap();
    world.commit(&OLD, 2..5).await;
    world.kill(1).await;
    (world, snapshot, first)
}

#[tokio::test(start_paused = true)]
async fn a_voter_from_before_the_growth_of_its_quorum_does_not_lead_alone() {
    let _errors = ErrorCheck::begin();
    let (world, snapshot, first) = grown().await;
    world.start_with(1, snapshot, &first).await;
    assert_ne!(world.commit(&OLD, 5..6).await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_voter_from_before_the_growth_waits_for_voters_that_start_later() {
    let _errors = ErrorCheck::begin();
    let (world, snapshot, first) = grown().await;
    let disks = [world.kill(2).await, world.kill(3).await];
    world.start_with(1, snapshot, &first).await;
    sleep(LONG).await;
    for (host, disk) in (2..).zip(disks) {
        world.start(host, disk, &OLD).await;
    }
    assert_ne!(world.commit(&OLD, 5..6).await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_voter_from_before_the_growth_that_has_led_alone_fails_when_the_others_return() {
    let (world, snapshot, first) = grown().await;
    let disks = [world.kill(2).await, world.kill(3).await];
    world.start_with(1, snapshot, &first).await;
    until(|| world.leader(&[1]).is_some()).await;
    for (host, disk) in (2..).zip(disks) {
        world.start(host, disk, &OLD).await;
    }
    let voter = world.voter(1);
    until(|| voter.health().failure().is_some()).await;
    assert!(voter.health().failure().unwrap().contains("older than"));
    world.kill(1).await;
    world.commit(&[2, 3], 5..6).await;
}

#[tokio::test(start_paused = true)]
async fn voters_move_one_after_the_other() {
    let _errors = ErrorCheck::begin();
    let (world, _) = World::three().await;
    let mut hosts = OLD;
    for (at, line) in (0..3).zip(1..) {
        let disk = world.kill(hosts[at]).await;
        hosts[at] = NEW[at];
        world.start(hosts[at], disk, &hosts).await;
        world.wait_until_stored(&hosts).await;
        world.commit(&hosts, line..line + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn all_voters_move_at_once_and_one_comes_late() {
    let _errors = ErrorCheck::begin();
    let (world, _) = World::three().await;
    let disks = OLD.map(|host| world.copy(host));
    for host in OLD {
        world.kill(host).await;
    }
    for (host, disk) in NEW.into_iter().zip(disks) {
        if host == 13 {
            world.commit(&[11, 12], 1..2).await;
        }
        world.start(host, disk, &NEW).await;
    }
    world.wait_until_stored(&NEW).await;
    world.commit(&NEW, 2..3).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_has_missed_a_move_follows_the_moved_leader() {
    let _errors = ErrorCheck::begin();
    let (world, _) = World::three().await;
    let snapshot = world.copy(1);
    let hosts = [1, 2, 13];
    world.start(13, world.kill(3).await, &hosts).await;
    world.wait_until_stored(&hosts).await;
    let leader = world.voter(world.commit(&hosts, 1..2).await);
    leader.transfer_leadership(Some(key(3))).await;
    world.commit(&[13], 2..3).await;
    world.kill(1).await;
    world.start(1, snapshot, &OLD).await;
    world.commit(&hosts, 3..4).await;
}

#[tokio::test(start_paused = true)]
async fn voters_with_a_second_name_keep_their_stored_address() {
    let _errors = ErrorCheck::begin();
    let (world, _) = World::three().await;
    for host in OLD {
        let disk = world.kill(host).await;
        let config = settings(host + 10, &OLD);
        world.start_with(host, disk, &config).await;
    }
    sleep(LONG).await;
    let leader = world.commit(&OLD, 1..2).await;
    assert_eq!(world.stored(leader), OLD.map(address));
    world.kill(leader).await;
    world.commit(&others(leader), 2..3).await;
}

#[tokio::test(start_paused = true)]
async fn copies_of_running_voters_stay_out_even_after_the_originals_have_stopped() {
    let _errors = ErrorCheck::begin();
    for (servers, keeps_address) in [(NEW, false), (OLD, false), (OLD, true)] {
        let (world, leader) = World::three().await;
        let epoch = world.epoch(leader);
        let copies = others(leader).map(|it| it + 10);
        for host in others(leader) {
            let config = settings(if keeps_address { host } else { host + 10 }, &servers);
            world.start_with(host + 10, world.copy(host), &config).await;
        }
        sleep(LONG).await;
        let [stopped, running] = others(leader);
        world.kill(stopped).await;
        sleep(LONG).await;
        world.commit(&[leader, running], 1..2).await;
        assert_eq!(world.stored(leader), OLD.map(address));
        assert_eq!(world.epoch(leader), epoch);
        assert_eq!(copies.map(|it| world.epoch(it)), [epoch; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn copies_that_have_formed_their_own_quorum_do_not_disturb_the_originals() {
    let _errors = ErrorCheck::begin();
    let (world, leader) = World::three().await;
    let epoch = world.epoch(leader);
    let copies = others(leader).map(|it| it + 10);
    let mut originals = Vec::new();
    for host in others(leader) {
        originals.push((host, world.kill(host).await));
    }
    for (host, disk) in &originals {
        let copy = disk.crash_point().after_process_death(None);
        world.start(host + 10, copy, &NEW).await;
    }
    world.commit(&copies, 1..9).await;
    sleep(LONG).await;
    assert_eq!(world.epoch(leader), epoch);
    for (host, disk) in originals {
        world.start(host, disk, &OLD).await;
    }
    sleep(LONG).await;
    world.commit(&OLD, 1..2).await;
    assert_eq!(world.stored(leader), OLD.map(address));
}
