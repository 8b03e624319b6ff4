#![allow(clippy::unwrap_used)]

use odradek_protocol::share_records::StateBatch;
use uuid::Uuid;

use super::*;
use Operation::{Delete, Initialize, Read, Summarize, Write};

/// A state that is rebuilt from its records for each operation.
#[derive(Default)]
struct Log(Vec<StateRecord>);

impl Log {
    fn replay(&self) -> Option<Stored> {
        (0..).zip(&self.0).fold(None, |known, (offset, record)| {
            let (_, change) = Change::decode(&record.key, record.value.as_ref()).unwrap();
            change.apply(known, offset)
        })
    }

    fn run(&mut self, operation: Operation, asked: State) -> Result<State, ErrorCode> {
        let id = SharePartitionId {
            topic_id: Uuid::max(),
            partition: 0,
        };
        let key = Key {
            group: "jobs".into(),
            id,
        };
        let change = decide(self.replay().as_ref(), operation, asked, 3, 0)?;
        self.0.extend(change.map(|it| it.encode(&key).unwrap()));
        Ok(self.replay().map_or_default(|it| it.result(operation)))
    }

    /// State epoch 1, read in leader epoch 5.
    fn read() -> Self {
        let mut log = Self::default();
        log.run(Initialize, state(1, -1, 0)).unwrap();
        log.run(Read, state(-1, 5, -1)).unwrap();
        log
    }

    fn write(&mut self, start_offset: i64, batch: StateBatch) -> Result<State, ErrorCode> {
        self.run(
            Write,
            State {
                state_batches: vec![batch],
                ..state(1, 5, start_offset)
            },
        )
    }
}

fn state(state_epoch: i32, leader_epoch: i32, start_offset: i64) -> State {
    State {
        state_epoch,
        leader_epoch,
        start_offset,
        given_up: 0,
        ..State::default()
    }
}

#[test]
fn a_late_write_does_not_bring_finished_records_back() {
    let mut log = Log::read();
    let released = Stage::Available {
        deliveries: 1,
        failed_ms: 70,
        due_ms: 77,
    };
    log.write(2, Stage::Finished.batch(&(4..6))).unwrap();
    log.write(0, released.batch(&(0..8))).unwrap();
    let read = log.run(Read, state(-1, 6, -1)).unwrap();
    let finished = Stage::Finished.batch(&(4..6));
    assert_eq!(
        read.state_batches,
        [released.batch(&(2..4)), finished, released.batch(&(6..8))]
    );
    let summary = log.run(Summarize, State::default()).unwrap();
    assert_eq!(
        (summary.start_offset, summary.delivery_complete_count),
        (2, 2)
    );
}

#[test]
fn a_new_leader_fences_the_old_one() {
    let mut log = Log::read();
    log.run(Read, state(-1, 6, -1)).unwrap();
    for operation in [Read, Write] {
        assert_eq!(
            log.run(operation, state(1, 5, 9)),
            Err(ErrorCode::FencedLeaderEpoch)
        );
    }
}

#[test]
fn a_reset_or_a_new_group_fences_the_leader_even_with_the_same_state_epoch() {
    for steps in [&[Initialize][..], &[Delete], &[Delete, Delete, Initialize]] {
        let mut log = Log::read();
        for step in steps {
            log.run(*step, state(1, -1, 0)).unwrap();
        }
        assert_eq!(
            log.run(Write, state(1, 5, 0)),
            Err(ErrorCode::FencedStateEpoch)
        );
    }
}

#[test]
fn only_a_start_offset_with_a_current_epoch_replaces_a_state() {
    let mut log = Log::read();
    log.run(Write, state(1, 5, 9)).unwrap();
    assert_eq!(log.run(Initialize, state(2, -1, -1)), Ok(state(2, 5, 9)));
    assert_eq!(
        log.run(Delete, state(1, -1, -1)),
        Err(ErrorCode::FencedStateEpoch)
    );
    assert_eq!(
        log.run(Initialize, state(1, -1, 3)),
        Err(ErrorCode::FencedStateEpoch)
    );
    assert_eq!(log.run(Initialize, state(2, -1, 3)), Ok(state(2, -1, 3)));
}

#[test]
fn the_records_before_the_last_snapshot_are_needless() {
    let mut log = Log::read();
    for offset in (2..20).step_by(2) {
        log.write(1, Stage::Finished.batch(&(offset..offset + 1)))
            .unwrap();
    }
    let whole = log.replay().unwrap();
    assert_eq!((whole.snapshot_offset, whole.progress.finished()), (9, 9));
    for _ in 0..whole.snapshot_offset {
        log.0.remove(0);
        assert_eq!(log.replay().unwrap().progress, whole.progress);
    }
}

#[test]
fn malformed_batches_are_refused() {
    for (first_offset, last_offset, delivery_state) in
        [(5, 4, 0), (-1, 4, 0), (0, i64::MAX, 0), (0, 4, 1)]
    {
        let batch = StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            ..Default::default()
        };
        assert_eq!(Log::read().write(0, batch), Err(ErrorCode::InvalidRequest));
    }
}

#[test]
fn a_new_leader_cuts_the_progress_once_and_only_if_it_knows_the_last_leader() {
    let mut log = Log::read();
    log.write(2, Stage::Finished.batch(&(4..20))).unwrap();
    let cut = |last_leader_epoch| State {
        last_leader_epoch,
        end_offset: 10,
        ..state(-1, 6, -1)
    };
    assert_eq!(log.run(Read, cut(4)), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(
        log.run(Read, cut(5)).unwrap().state_batches,
        [Stage::Finished.batch(&(4..10))]
    );
    log.run(Write, state(1, 6, 30)).unwrap();
    assert_eq!(log.run(Read, cut(5)), Ok(state(1, 6, 30)));
}

#[test]
fn the_count_of_given_up_records_only_grows_until_a_reset() {
    let mut log = Log::read();
    for (given_up, total) in [(2, 2), (2, 2), (1, 2), (7, 7), (-1, 7)] {
        log.run(
            Write,
            State {
                given_up,
                ..state(1, 5, 0)
            },
        )
        .unwrap();
        assert_eq!(log.replay().unwrap().given_up, total);
    }
    assert_eq!(log.run(Read, state(-1, 6, -1)).unwrap().given_up, 7);
    assert_eq!(log.run(Initialize, state(2, -1, 0)).unwrap().given_up, 0);
}
