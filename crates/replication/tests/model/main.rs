//! A model checker: tries every order of a bounded number of events on three replicas, with the
//! real `ReplicaState` and the real elections.
//!
//! - [`cluster`]: the state and its events; [`log`], [`controller`]: its parts.
//! - [`search`]: the enumeration and the invariants.
//!
//! A fetch and its response are one event, and all connected brokers get the metadata at once.
//! `tests/sim` covers the delays between them, and compaction, retention and the bucket.
#![allow(clippy::unwrap_used)]

mod cluster;
mod controller;
mod log;
mod search;

use odradek_replication::{leader::RequiredAcks, relay::Path};

use cluster::Event::{
    self, Corrupt, Crash, Fetch, Flush, Isolate, Produce, Reassign, Start, Timeout, UncleanElection,
};
use controller::{BROKERS, Volume};
use search::{Scenario, Violation};

/// Broker 0 commits a record, and its followers learn that.
const COMMIT: [Event; 6] = [
    Produce(0, RequiredAcks::All),
    Fetch(1),
    Fetch(2),
    Fetch(1),
    Fetch(2),
    Fetch(1),
];

/// Broker 0 commits a record without broker 2.
const COMMIT_ON_TWO: [Event; 4] = [Crash(2), Produce(0, RequiredAcks::All), Fetch(1), Fetch(1)];

const FLUSH: [Event; 3] = [Flush(0), Flush(1), Flush(2)];

/// Broker 0 is the last to stop, and the first to return.
const RESTORE: [Event; 3] = [Crash(1), Crash(0), Start(0, Volume::Restored)];

/// The snapshot of broker 0 has an uncommitted record. All replicas commit another in its place.
const SNAPSHOT_IN_FAILOVER: [Event; 12] = [
    Produce(0, RequiredAcks::All),
    Flush(0),
    Isolate(0),
    Event::Reconnect(0),
    Produce(1, RequiredAcks::All),
    Fetch(2),
    Fetch(2),
    Fetch(0),
    Fetch(0),
    Fetch(0),
    Event::Propose(1),
    Event::Report(1),
];

/// Brokers 0 and 1 stop in either order, and broker 0 returns with either kind of snapshot.
fn restores() -> impl Iterator<Item = [Event; 3]> {
    let both = |volume| [[0, 1], [1, 0]].map(|[a, b]| [Crash(a), Crash(b), Start(0, volume)]);
    [Volume::Restored, Volume::Remounted]
        .into_iter()
        .flat_map(both)
}

fn anywhere(times: u8, event: impl Fn(usize) -> Event) -> (Vec<Event>, u8) {
    ((0..BROKERS).map(event).collect(), times)
}

fn produces(times: u8) -> (Vec<Event>, u8) {
    anywhere(times, |at| Produce(at, RequiredAcks::All))
}

fn starts(times: u8, volume: Volume) -> (Vec<Event>, u8) {
    anywhere(times, |at| Start(at, volume))
}

/// One of the brokers that are not restored has rebooted.
fn reboot() -> (Vec<Event>, u8) {
    let starts = [1, 2].map(|at| Start(at, Volume::WithoutPageCache));
    (starts.to_vec(), 1)
}

/// The spare broker replaces the leader, a follower, or both followers.
fn moves() -> (Vec<Event>, u8) {
    (
        vec![
            Reassign(&[3, 1, 2]),
            Reassign(&[0, 3, 2]),
            Reassign(&[0, 3]),
        ],
        1,
    )
}

fn after(beginning: &[&[Event]], budgets: &[(Vec<Event>, u8)]) -> Scenario {
    Scenario {
        replicas: 3,
        min_in_sync: 2,
        is_synced: false,
        beginning: beginning.concat(),
        budgets: budgets.to_vec(),
    }
}

impl Scenario {
    const fn synced(mut self) -> Self {
        self.is_synced = true;
        self
    }

    /// With the default `min.insync.replicas`.
    const fn on_two_replicas(mut self) -> Self {
        (self.replicas, self.min_in_sync) = (2, 1);
        self
    }

    #[track_caller]
    #[expect(
        clippy::print_stdout,
        reason = "--nocapture shows the size of the search"
    )]
    fn is_safe(&self) {
        let states = self.explore(|_| true).unwrap();
        println!("{states} states");
        assert!(100 < states, "the scenario allows almost nothing");
    }

    #[track_caller]
    fn can_end(&self, violation: Violation) {
        self.explore(|it| it == violation)
            .expect_err("this limit is gone: update docs/limits.md");
    }
}

#[test]
fn two_crashes_lose_nothing() {
    after(&[], &[produces(2), anywhere(2, Crash)]).is_safe();
}

#[test]
fn fenced_leaders_and_slow_followers_lose_nothing() {
    after(
        &[],
        &[produces(2), anywhere(1, Isolate), anywhere(1, Timeout)],
    )
    .is_safe();
}

#[test]
fn one_lost_page_cache_or_disk_loses_nothing() {
    for volume in [Volume::WithoutPageCache, Volume::Empty] {
        after(
            &[&COMMIT_ON_TWO],
            &[produces(1), anywhere(2, Crash), starts(1, volume)],
        )
        .is_safe();
    }
}

#[test]
fn a_power_loss_everywhere_loses_nothing_that_one_replica_has_flushed() {
    for flushed in FLUSH {
        let outage = [flushed, Crash(2), Crash(1), Crash(0)];
        after(
            &[&COMMIT, &outage],
            &[produces(1), starts(3, Volume::WithoutPageCache)],
        )
        .is_safe();
    }
}

#[test]
fn a_damaged_replica_drops_only_records_that_others_have() {
    after(
        &[&COMMIT],
        &[anywhere(1, |at| Corrupt(at, 0)), anywhere(2, Crash)],
    )
    .is_safe();
}

#[test]
fn a_patch_at_any_moment_loses_nothing() {
    let faults = [
        anywhere(1, |at| Corrupt(at, 0)),
        anywhere(1, Event::Patch),
        anywhere(1, Crash),
    ];
    after(&[&COMMIT], &faults).is_safe();
}

#[test]
fn two_damaged_replicas_keep_the_last_sound_copy_of_each_record() {
    let second = [Produce(0, RequiredAcks::All), Fetch(1), Fetch(1)];
    for [of_leader, of_follower] in [[0, 1], [1, 0]] {
        let damage = [Corrupt(0, of_leader), Corrupt(1, of_follower)];
        let scenario = after(&[&COMMIT_ON_TWO, &second, &damage], &[]);
        scenario.explore(|it| it == Violation::Lost).unwrap();
    }
}

#[test]
fn a_reassignment_among_crashes_loses_nothing() {
    after(&[&COMMIT], &[produces(1), moves(), anywhere(1, Crash)]).is_safe();
}

#[test]
fn one_restored_volume_loses_nothing_that_both_other_replicas_have() {
    after(
        &[&COMMIT, &FLUSH, &COMMIT],
        &[anywhere(3, Crash), starts(1, Volume::Restored)],
    )
    .is_safe();
}

#[test]
fn a_snapshot_that_lacks_records_of_an_outdated_replica_waits_for_the_third() {
    for restore in restores() {
        let history: [&[Event]; 6] = [
            &COMMIT,
            &[Flush(0)],
            &COMMIT,
            &[Flush(2)],
            &COMMIT_ON_TWO,
            &restore,
        ];
        after(&history, &[reboot(), produces(1)]).synced().is_safe();
    }
}

#[test]
fn uncommitted_records_of_a_snapshot_replace_none_of_a_later_epoch() {
    for restore in restores() {
        let history: [&[Event]; 3] = [&SNAPSHOT_IN_FAILOVER, &[Crash(2)], &restore];
        after(&history, &[reboot(), produces(1)]).synced().is_safe();
    }
}

#[test]
fn a_remounted_snapshot_waits_for_the_other_of_two_replicas() {
    let commit = [Produce(0, RequiredAcks::All), Fetch(1), Fetch(1)];
    let outage = [Crash(1), Crash(0)];
    let restore = (vec![Start(0, Volume::Remounted)], 1);
    after(
        &[&commit, &[Flush(0)], &commit, &outage],
        &[restore, reboot(), produces(1)],
    )
    .synced()
    .on_two_replicas()
    .is_safe();
}

#[test]
fn a_restored_leader_accepts_no_records_that_could_replace_committed_ones() {
    for acks in [RequiredAcks::None, RequiredAcks::Leader] {
        let accepts = anywhere(1, |at| Produce(at, acks));
        after(&[&COMMIT, &[Crash(2)], &RESTORE], &[accepts]).is_safe();
    }
}

#[test]
fn a_reassignment_after_a_restored_leader_loses_nothing() {
    after(
        &[&COMMIT, &FLUSH, &COMMIT, &[Crash(2)], &RESTORE],
        &[produces(1), moves()],
    )
    .is_safe();
}

/// All brokers relay, and broker 0 is uploading a record.
const UPLOAD: [Event; 7] = [
    Event::Switch(0, Path::Bucket),
    Event::Switch(1, Path::Bucket),
    Event::Switch(2, Path::Bucket),
    Fetch(1),
    Fetch(2),
    Produce(0, RequiredAcks::All),
    Event::Collect(0),
];

#[test]
fn a_successor_writes_other_records_at_the_offsets_of_a_relay_object() {
    for fault in [Crash(0), Isolate(0)] {
        after(&[&UPLOAD], &[produces(1), (vec![fault], 1)]).is_safe();
    }
}

#[test]
fn an_upload_that_outlasts_its_leader_epoch_is_never_offered() {
    after(
        &[&UPLOAD, &[Isolate(0)]],
        &[produces(1), (vec![Crash(1)], 1)],
    )
    .is_safe();
}

#[test]
fn failed_uploads_and_changes_of_the_path_lose_nothing() {
    let switches = [Path::Direct, Path::Bucket].map(|it| Event::Switch(0, it));
    after(
        &[&UPLOAD],
        &[
            produces(1),
            anywhere(1, Event::Refuse),
            (switches.to_vec(), 2),
        ],
    )
    .is_safe();
}

/// The losses of docs/limits.md, "Lost replicas".
mod admitted {
    use super::*;

    #[test]
    fn an_unclean_election_loses_records_but_the_replicas_agree_again() {
        let scenario = after(
            &[&COMMIT_ON_TWO, &[Crash(1), Crash(0)]],
            &[(vec![UncleanElection], 1), produces(1)],
        );
        scenario.can_end(Violation::Lost);
        scenario
            .explore(|it| matches!(it, Violation::Stuck | Violation::Endless))
            .unwrap();
    }

    #[test]
    fn a_power_loss_on_every_copy_loses_unflushed_records() {
        after(
            &[&COMMIT_ON_TWO],
            &[anywhere(2, Crash), starts(2, Volume::WithoutPageCache)],
        )
        .can_end(Violation::Lost);
    }

    #[test]
    fn a_restored_leader_commits_with_a_replica_that_is_as_old() {
        let scenario = after(&[&COMMIT_ON_TWO, &[Flush(1)], &RESTORE], &[produces(1)]);
        scenario.can_end(Violation::Replaced);
        // A person must choose between the two logs.
        scenario.can_end(Violation::Stuck);
    }

    #[test]
    fn uncommitted_records_of_a_snapshot_can_win_against_the_only_other_replica() {
        let failover = [
            Produce(0, RequiredAcks::All),
            Flush(0),
            Isolate(0),
            Event::Reconnect(0),
            Fetch(0),
            Fetch(0),
            Event::Propose(1),
            Event::Report(1),
        ];
        let commit = [Produce(1, RequiredAcks::All), Fetch(0), Fetch(0)];
        let restore = [Crash(1), Crash(0), Start(0, Volume::Remounted)];
        after(&[&failover, &commit, &restore], &[])
            .synced()
            .on_two_replicas()
            .can_end(Violation::Lost);
    }

    #[test]
    fn a_restored_leader_commits_alone_if_one_replica_is_enough() {
        let scenario = after(&[&COMMIT, &[Crash(2)], &RESTORE], &[produces(1)]);
        Scenario {
            min_in_sync: 1,
            ..scenario
        }
        .can_end(Violation::Replaced);
    }
}
