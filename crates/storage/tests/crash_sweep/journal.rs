//! The workloads of synced topics, whose small appends go to the journal.

use odradek_storage::disk::memory::crash::Kept;

use crate::assert_survives;
use crate::host::SYNCED;
use crate::run::Run;
use crate::workload::Workload;

/// A second synced topic.
const IDLE: &str = "paid-rarely";

fn with_journal(topics: &[&str]) -> Run {
    let mut run = Run::new();
    for topic in topics {
        run.create(topic);
        run.mark_synced(topic);
        run.warm_up(topic);
    }
    run
}

/// Appends to the journal and acknowledges, this many times.
fn acknowledge(run: &mut Run, times: usize, size: usize) {
    for _ in 0..times {
        run.append_to_journal(SYNCED, size);
        run.sync_journal();
    }
}

impl Workload {
    /// More frames than the file has room for. An idle log has an entry in the first one.
    pub(crate) fn journal_laps() -> Self {
        let mut run = with_journal(&[IDLE, SYNCED]);
        run.append_to_journal(IDLE, 50);
        for _ in 0..3 {
            acknowledge(&mut run, 5, 60);
            run.checkpoint_journal();
        }
        // Too large for the journal, between two appends that are not.
        run.append_to_journal(SYNCED, 60);
        run.append(SYNCED, &[(1, 1, 2100), (2, 1, 2100)]);
        run.append_to_journal(SYNCED, 900);
        // A mark ends a frame, so this sync writes two.
        run.create("paid-later");
        run.mark_synced("paid-later");
        acknowledge(&mut run, 1, 900);
        run.finish()
    }

    pub(crate) fn journal_and_truncation() -> Self {
        let mut run = with_journal(&[SYNCED]);
        acknowledge(&mut run, 3, 300);
        run.truncate(SYNCED, 3);
        // Other records, at the offsets of the entries that are still in the journal.
        run.new_leader_epoch(SYNCED);
        acknowledge(&mut run, 1, 200);
        run.append_to_journal(SYNCED, 200);
        run.truncate(SYNCED, 5);
        acknowledge(&mut run, 1, 100);
        run.finish()
    }

    pub(crate) fn journal_and_deletions() -> Self {
        let mut run = with_journal(&[SYNCED]);
        acknowledge(&mut run, 2, 300);
        // Inside a batch that only the journal has synced.
        run.delete_records(SYNCED, 4);
        acknowledge(&mut run, 2, 2400);
        run.retain(SYNCED, 2000);
        acknowledge(&mut run, 1, 100);
        // The same name and the same offsets, as for a replica that moves away and back.
        run.delete(SYNCED);
        run.create(SYNCED);
        run.mark_synced(SYNCED);
        acknowledge(&mut run, 1, 100);
        run.stop();
        run.finish()
    }

    pub(crate) fn journal_replay() -> Self {
        let mut run = with_journal(&[SYNCED]);
        acknowledge(&mut run, 2, 1500);
        run.new_leader_epoch(SYNCED);
        acknowledge(&mut run, 2, 1500);
        run.lose_power(|_, _| Kept::Nothing);
        // The start gives back room that the old header names.
        run.journal_bytes /= 3;
        run.start();
        assert!(6000 < run.host().recoveries[SYNCED].bytes_from_journal);
        run.warm_up(SYNCED);
        acknowledge(&mut run, 2, 100);
        run.finish()
    }

    /// The process dies before the name of a mark is durable.
    pub(crate) fn journal_and_process_death() -> Self {
        let mut run = with_journal(&[IDLE]);
        run.create(SYNCED);
        run.append(SYNCED, &[(1, 1, 100)]);
        run.checkpoint();
        run.append_to_journal(IDLE, 50);
        run.sync_journal();
        run.mark_synced(SYNCED);
        run.was_killed_at(run.disk.event_count() - 1);
        run.start();
        run.mark_synced(SYNCED);
        run.warm_up(IDLE);
        acknowledge(&mut run, 2, 100);
        run.finish()
    }
}

#[test]
fn no_crash_while_the_journal_reuses_its_room_loses_what_was_promised() {
    assert_survives("journal laps", &Workload::journal_laps());
}

#[test]
fn no_replay_brings_truncated_records_back() {
    assert_survives(
        "journal and truncation",
        &Workload::journal_and_truncation(),
    );
}

#[test]
fn no_replay_brings_deleted_records_back_or_stops_at_their_end() {
    assert_survives("journal and deletions", &Workload::journal_and_deletions());
}

#[test]
fn no_crash_during_a_replay_loses_what_was_promised() {
    assert_survives("journal replay", &Workload::journal_replay());
}

#[test]
fn no_power_loss_after_a_dead_process_loses_what_its_journal_had() {
    let workload = Workload::journal_and_process_death();
    assert_survives("journal and process death", &workload);
}
