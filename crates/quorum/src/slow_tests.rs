//! Three voters on slow machines, in virtual time.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeMap, io, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_logged_errors::ErrorCheck;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Lane, PeerMessage, PeerRequest, PeerResponse, Quorum, ReplicaKey, Transport, TransportError,
    blocking::{Blocking, Delays},
    quorum::open,
    test_support::{Lines, config, disk, key, members, payloads},
};

const FAST_MS: Range<u64> = 1..3;
const SLOW_MS: Range<u64> = 300..2000;

/// The voters, their disks and their network. Clones share their state.
#[derive(Clone, Default)]
struct World(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    voters: BTreeMap<ReplicaKey, Quorum>,
    round_trip_ms: Range<u64>,
    sync_ms: Range<u64>,
    /// Calls from and to this voter fail, after this time.
    gone: Option<(ReplicaKey, Duration)>,
    draws: u64,
    time_per_byte: Duration,
}

impl World {
    async fn start(delays_ms: Range<u64>) -> Self {
        let world = Self::default();
        world.set_delays(delays_ms.clone(), delays_ms);
        let keys = [1, 2, 3].map(key);
        for key in keys {
            let disks = world.clone();
            let syncs = Blocking::Here(Delays::new(move || disks.draw(|it| &it.sync_ms)));
            let config = config(key);
            let machine = Box::new(Lines::default());
            let opened = open(
                Arc::new(disk()),
                &config,
                machine,
                Box::new(world.clone()),
                syncs,
            );
            let (quorum, running) = opened.await.unwrap();
            tokio::spawn(running.run());
            world.0.lock().voters.insert(key, quorum);
        }
        for voter in world.voters() {
            voter.bootstrap(members(&keys)).await.unwrap();
        }
        world
    }

    fn set_delays(&self, round_trip_ms: Range<u64>, sync_ms: Range<u64>) {
        let mut state = self.0.lock();
        state.round_trip_ms = round_trip_ms;
        state.sync_ms = sync_ms;
    }

    fn draw(&self, range: fn(&State) -> &Range<u64>) -> Duration {
        let mut state = self.0.lock();
        state.draws += 1;
        let Range { start, end } = range(&state);
        Duration::from_millis(start + state.draws * 7919 % (end - start))
    }

    fn voters(&self) -> Vec<Quorum> {
        self.0.lock().voters.values().cloned().collect()
    }

    fn cut_off(&self, voter: &Quorum, calls_fail_after: Duration) {
        let mut state = self.0.lock();
        state.voters.remove(&voter.view().me());
        state.gone = Some((voter.view().me(), calls_fail_after));
    }

    /// Commits one entry. Returns the leader and its epoch.
    async fn commit(&self) -> (Quorum, u64) {
        let committed = async {
            loop {
                for voter in self.voters() {
                    if let Some(epoch) = voter.view().active_epoch()
                        && voter
                            .proposer()
                            .propose(payloads(0..1), epoch)
                            .await
                            .is_ok()
                    {
                        return (voter, epoch);
                    }
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_mins(2), committed).await.unwrap()
    }

    /// Commits entries for a minute, and checks that all are in this epoch.
    async fn check_stable(&self, epoch: u64) {
        let began = Instant::now();
        while began.elapsed() < Duration::from_mins(1) {
            assert_eq!(self.commit().await.1, epoch);
        }
    }
}

impl Transport for World {
    const DETECTS_SILENCE: bool = true;

    async fn send(
        &self,
        _address: &Bytes,
        _lane: Lane,
        request: PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        let from = request.from;
        let to = request.to;
        let gone = self.0.lock().gone;
        if let Some((_, after)) = gone.filter(|(key, _)| [from, to].contains(key)) {
            sleep(after).await;
            let source = io::ErrorKind::NotConnected.into();
            return Err(TransportError::Unreachable { to, source });
        }
        let receiver = self.0.lock().voters[&to].clone();
        if let PeerMessage::AppendEntries { entries, .. } = &request.message {
            let bytes: usize = entries.iter().map(|it| it.payload.len()).sum();
            let time = self.0.lock().time_per_byte * bytes as u32;
            if !time.is_zero() {
                sleep(time).await;
            }
        }
        let one_way = self.draw(|it| &it.round_trip_ms) / 2;
        sleep(one_way).await;
        let answer = receiver.handle(request).await;
        sleep(one_way).await;
        Ok(answer)
    }
}

#[tokio::test(start_paused = true)]
async fn starved_voters_elect_a_leader_keep_it_and_replace_it() {
    let _errors = ErrorCheck::begin();
    let world = World::start(SLOW_MS).await;
    let (leader, epoch) = world.commit().await;
    world.check_stable(epoch).await;
    world.cut_off(&leader, Duration::MAX);
    assert!(epoch < world.commit().await.1);
}

#[tokio::test(start_paused = true)]
async fn slow_disks_cause_no_election() {
    let _errors = ErrorCheck::begin();
    let world = World::start(FAST_MS).await;
    let (_, epoch) = world.commit().await;
    world.set_delays(FAST_MS, SLOW_MS);
    world.check_stable(epoch).await;
}

#[tokio::test(start_paused = true)]
async fn slow_snapshots_segments_and_applies_cause_no_election() {
    let _errors = ErrorCheck::begin();
    let world = World::start(FAST_MS).await;
    let (leader, epoch) = world.commit().await;
    world.set_delays(FAST_MS, SLOW_MS);
    // Each entry needs a new segment, and is large enough for the first snapshot.
    let config = config(key(1));
    let large = Bytes::from("x".repeat(config.segment_bytes.max(config.snapshot_after_bytes)));
    for _ in 0..10 {
        let proposed = leader.proposer().propose(vec![large.clone()], epoch);
        timeout(Duration::from_mins(2), proposed)
            .await
            .unwrap()
            .unwrap();
    }
    world.check_stable(epoch).await;
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_is_replaced_quickly_also_after_a_slow_time() {
    let _errors = ErrorCheck::begin();
    let world = World::start(SLOW_MS).await;
    world.commit().await;
    world.set_delays(FAST_MS, FAST_MS);
    sleep(Duration::from_secs(20)).await;
    let (leader, _) = world.commit().await;
    world.cut_off(&leader, Duration::ZERO);
    let killed = Instant::now();
    world.commit().await;
    // The limit leaves time for a second election after a tie.
    let waited = killed.elapsed();
    assert!(waited < Duration::from_millis(700), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off_cannot_confirm_its_epoch() {
    let _errors = ErrorCheck::begin();
    let world = World::start(FAST_MS).await;
    let (leader, epoch) = world.commit().await;
    leader.proposer().confirm(epoch).await.unwrap();
    world.cut_off(&leader, Duration::MAX);
    assert_eq!(leader.view().active_epoch(), Some(epoch));
    leader.proposer().confirm(epoch).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn an_entry_is_committed_although_its_transfer_takes_twenty_seconds() {
    let _errors = ErrorCheck::begin();
    let world = World::start(FAST_MS).await;
    let (leader, epoch) = world.commit().await;
    world.0.lock().time_per_byte = Duration::from_micros(200);
    let proposed = leader
        .proposer()
        .propose(vec!["x".repeat(100_000).into()], epoch);
    timeout(Duration::from_secs(25), proposed)
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_resigns_is_not_elected_again_if_the_transfer_fails() {
    let _errors = ErrorCheck::begin();
    let world = World::start(FAST_MS).await;
    let (leader, _) = world.commit().await;
    sleep(Duration::from_secs(1)).await;
    let me = leader.view().me();
    let successor = world
        .voters()
        .into_iter()
        .find(|it| it.view().me() != me)
        .unwrap();
    world.cut_off(&successor, Duration::ZERO);
    leader.resign(successor.view().me()).await;
    assert_ne!(world.commit().await.0.view().me(), me);
}
