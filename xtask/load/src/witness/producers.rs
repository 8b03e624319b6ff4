//! The producers of a run, and their habits.

use std::{
    sync::{Arc, atomic::Ordering},
    thread::sleep,
    time::{Duration, Instant},
};

use rdkafka::error::{KafkaError, RDKafkaErrorCode};

use super::{
    child::Language::{Go, Java},
    ledger::{self, Record, WriteId, WriteOutcome},
    libraries::{self, Library, Mode, Producer},
    run::{Patience, Run, now_ms},
    topics::{Partition, Topic},
};

const DAY_MS: i64 = 86_400_000;
const KEYS: u8 = 200;

/// Each needs a request of its own, so they saturate the relay.
const SINGLE_RECORDS: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Habit {
    /// A few records for all topics.
    Steady,
    /// The rate of `--rate`.
    Bulk,
    /// Its timestamps are a day old.
    Replay,
    /// Many records at once for one partition of [`Topic::Relayed`].
    Bursts,
    /// It writes only to [`Topic::Unsynced`].
    Unsynced,
    /// It often ends in the middle of a transaction.
    Failing,
}

#[derive(Debug, Clone, Copy)]
struct Profile(&'static str, Library, Mode, Habit);

const PROFILES: [Profile; 11] = {
    use Habit::{Bulk, Bursts, Failing, Replay, Steady, Unsynced};
    use Library::{Child, Librdkafka, Own};
    use Mode::{Default, Idempotent, Singly, Transactional};
    const PATIENT: Library = Own(Duration::from_mins(2));
    const IMPATIENT: Library = Own(Duration::from_secs(1));
    [
        Profile("librdkafka", Librdkafka, Default, Steady),
        Profile("bulk", Librdkafka, Idempotent, Bulk),
        Profile("java", Child(Java), Default, Steady),
        Profile("java-tiny-batches", Child(Java), Singly, Bursts),
        Profile("franz-go-replay", Child(Go), Default, Replay),
        Profile("librdkafka-txn", Librdkafka, Transactional, Steady),
        Profile("unsynced-txn", Librdkafka, Transactional, Unsynced),
        Profile("java-txn", Child(Java), Transactional, Steady),
        Profile("franz-go-txn", Child(Go), Transactional, Steady),
        Profile("odradek-txn", PATIENT, Transactional, Steady),
        Profile("failing-txn", IMPATIENT, Transactional, Failing),
    ]
};

pub(super) fn start(run: &Arc<Run>) {
    for profile in PROFILES {
        let Profile(name, library, mode, habit) = profile;
        let partitions = run.partitions(|topic| match habit {
            Habit::Bursts => topic == Topic::Relayed,
            Habit::Unsynced => topic == Topic::Unsynced,
            _ => topic != Topic::Unsynced,
        });
        let is_missing = matches!(library, Library::Child(it) if it.path(&run.arguments).is_none());
        let is_wanted = mode != Mode::Transactional || run.arguments.transactions;
        if is_wanted && !is_missing && !partitions.is_empty() {
            run.count(name, 0);
            run.begin_call(name, profile.patience());
            run.spawn(name, move |run, random| {
                profile.produce(run, &partitions, random)
            });
        }
    }
    if run.arguments.transactions {
        run.count("commits", 0);
        run.count("aborts", 0);
    }
}

impl Profile {
    fn patience(self) -> Patience {
        match self {
            Self(_, _, Mode::Transactional, _) | Self(.., Habit::Bulk | Habit::Bursts) => {
                Patience::Patient
            }
            _ => Patience::Light,
        }
    }

    /// Only a transaction may fail. Its producer is then replaced, and its wait goes on.
    fn produce(
        self,
        run: &Arc<Run>,
        partitions: &[Partition],
        mut random: fastrand::Rng,
    ) -> anyhow::Result<()> {
        let Self(name, library, mode, habit) = self;
        let mut producer = libraries::open(run, library, mode, name)?;
        let mut last = Instant::now();
        loop {
            let turn = (habit == Habit::Unsynced).then(|| run.unsynced.read());
            run.begin_call(name, self.patience());
            if run.is_stopped() {
                run.end_call(name);
                return Ok(());
            }
            let seconds = std::mem::replace(&mut last, Instant::now()).elapsed();
            let count = match habit {
                Habit::Bulk => f64::from(run.arguments.rate) * seconds.as_secs_f64().min(2.0),
                Habit::Bursts => SINGLE_RECORDS as f64,
                _ => f64::from(random.u8(1..20)),
            };
            let mut partitions = partitions;
            if habit == Habit::Bursts {
                partitions = std::slice::from_ref(&partitions[random.usize(..partitions.len())]);
            }
            let replays = habit == Habit::Replay && run.replays.load(Ordering::Relaxed);
            let record = |_| {
                let partition = partitions[random.usize(..partitions.len())];
                let sent_ms = now_ms();
                Record {
                    partition,
                    key: random.u8(..KEYS),
                    timestamp_ms: sent_ms - i64::from(replays) * DAY_MS,
                    sent_ms,
                }
            };
            let records: Vec<_> = (0..=count as usize).map(record).collect();
            match self.write(run, &mut *producer, &records, &mut random)? {
                Ok(()) => run.end_call(name),
                Err(error) if self.may_fail_with(&error) => {
                    if habit != Habit::Failing {
                        eprintln!("{name} restarts: {error:#}");
                    }
                    drop(producer);
                    producer = self.reopen(run);
                }
                Err(error) => return Err(error.context("a record has failed")),
            }
            drop(turn);
            sleep(Duration::from_millis(match (habit, mode) {
                (Habit::Bursts, _) => random.u64(15_000..40_000),
                // The next transaction often begins while the markers are on their way.
                (_, Mode::Transactional) if random.bool() => 0,
                _ => random.u64(50..400),
            }));
        }
    }

    /// A transaction may time out. But a gap in the sequence means that the log has lost a batch.
    fn may_fail_with(self, error: &anyhow::Error) -> bool {
        let Self(_, _, mode, habit) = self;
        let code = error
            .downcast_ref()
            .and_then(KafkaError::rdkafka_error_code);
        let has_gap = code == Some(RDKafkaErrorCode::OutOfOrderSequenceNumber);
        mode == Mode::Transactional && (habit == Habit::Unsynced || !has_gap)
    }

    fn reopen(self, run: &Arc<Run>) -> Box<dyn Producer> {
        let Self(name, library, mode, _) = self;
        loop {
            match libraries::open(run, library, mode, name) {
                Ok(producer) => return producer,
                Err(error) => eprintln!("{name} cannot start: {error:#}"),
            }
            sleep(Duration::from_secs(1));
        }
    }

    /// The outer error is a violation, and the inner one a failure of the client.
    fn write(
        self,
        run: &Run,
        producer: &mut dyn Producer,
        records: &[Record],
        random: &mut fastrand::Rng,
    ) -> anyhow::Result<anyhow::Result<()>> {
        let Self(name, library, mode, habit) = self;
        let is_idempotent = library != Library::Librdkafka || mode != Mode::Default;
        let outcome = match mode {
            Mode::Transactional => WriteOutcome::Open,
            _ => WriteOutcome::NoTransaction,
        };
        let (write, first) = run.ledger().begin(name, is_idempotent, outcome, records);
        let values = (first..).map(ledger::value);
        let offsets = match producer.send(&records.iter().copied().zip(values).collect::<Vec<_>>())
        {
            Ok(offsets) => offsets,
            Err(error) => return Ok(Err(error)),
        };
        for (id, offset) in (first..).zip(offsets).filter(|(_, offset)| 0 <= *offset) {
            run.ledger().acknowledge(id, offset)?;
        }
        if mode != Mode::Transactional {
            run.ledger().confirm(write, Instant::now());
            return Ok(Ok(()));
        }
        sleep(Duration::from_millis(random.u64(..100)));
        if habit == Habit::Failing && random.bool() {
            return Ok(Err(anyhow::anyhow!("it leaves its transaction open")));
        }
        end_transaction(run, producer, write, 3 <= random.u8(..10))
    }
}

fn end_transaction(
    run: &Run,
    producer: &mut dyn Producer,
    write: WriteId,
    is_commit: bool,
) -> anyhow::Result<anyhow::Result<()>> {
    if !is_commit {
        run.ledger().settle(write, WriteOutcome::Aborted)?;
        run.count("aborts", 1);
        return Ok(producer.end_transaction(false));
    }
    run.ledger().settle(write, WriteOutcome::InDoubt)?;
    if let Err(error) = producer.end_transaction(true) {
        run.count("commits without an answer", 1);
        return Ok(Err(error));
    }
    run.count("commits", 1);
    let mut ledger = run.ledger();
    ledger.settle(write, WriteOutcome::Committed)?;
    ledger.confirm(write, Instant::now());
    Ok(Ok(()))
}
