//! Reads at random offsets from leaders, followers and the standby, and deletes records meanwhile.

use std::{collections::BTreeMap, sync::Arc, thread::sleep, time::Duration};

use odradek_client::{Admin, TopicPartition, admin::records::DeleteBefore};

use super::{
    answers::Question,
    run::{Patience, Run, own_config},
    source::{Replicas, Source},
    topics::{Partition, Topic},
};

const PAUSE: Duration = Duration::from_millis(10);

const SHORT: Partition = Partition {
    topic: Topic::Short,
    index: 0,
};

/// The most records that [`delete_consumed`] takes from a partition.
const DELETED_RECORDS_MAX: usize = 40;

pub(super) fn start(run: &Arc<Run>) -> anyhow::Result<()> {
    run.spawn("the reader", |run, random| read_anywhere(run, random));
    if run.arguments.topics.contains(&Topic::Short) {
        for source in Source::each(&run.servers, Replicas::All)? {
            run.spawn("the reader of a start", move |run, random| {
                read_start(run, &source, random)
            });
        }
        run.spawn("DeleteRecords", |run, _| keep_deleting(run));
    }
    Ok(())
}

/// Reads at the start, at the end and in the middle of the logs.
fn read_anywhere(run: &Run, mut random: fastrand::Rng) -> anyhow::Result<()> {
    let mut sources = Source::each(&run.servers, Replicas::All)?;
    if let Some(standby) = &run.arguments.standby {
        sources.extend(Source::each(standby, Replicas::Standby)?);
        run.count("answers of the standby", 0);
    }
    let partitions = run.partitions(|_| true);
    loop {
        sleep(6 * PAUSE);
        let source = &sources[random.usize(..sources.len())];
        let partition = partitions[random.usize(..partitions.len())];
        let _turn = (partition.topic == Topic::Unsynced).then(|| run.unsynced.read());
        let end = run.ledger().log(partition).end;
        let mut question = Question {
            partition,
            offset: (end - random.i64(0..100)).max(0),
            is_read_committed: 0 < random.u8(..5),
        };
        source.read(run, question, 20_000)?;
        let start = run.ledger().log(partition).start;
        question.offset = match random.u8(..4) {
            0 => start,
            1 => (start + random.i64(-50..50)).max(0),
            _ => random.i64(start..=end.max(start)),
        };
        for _ in 0..3 {
            let bytes = [2000, 20_000, 100_000][random.usize(..3)];
            match source.read(run, question, bytes)? {
                Some(consumed) => question.offset = consumed.next_offset,
                None => break,
            }
        }
    }
}

/// Reads all the time where retention and DeleteRecords remove records, and just before.
fn read_start(run: &Run, source: &Source, mut random: fastrand::Rng) -> anyhow::Result<()> {
    let mut start = 0;
    loop {
        sleep(2 * PAUSE);
        let question = Question {
            partition: SHORT,
            offset: (start + random.i64(-1..10)).max(0),
            is_read_committed: true,
        };
        start = match source.read(run, question, 10_000)? {
            Some(consumed) => consumed.log_start_offset,
            None => source.learn_start(run, SHORT)?.unwrap_or(start),
        };
    }
}

fn keep_deleting(run: &Run) -> anyhow::Result<()> {
    const NAME: &str = "DeleteRecords";
    let admin = Admin::new(own_config(&run.servers)?);
    while !run.is_stopped() {
        sleep(Duration::from_secs(2));
        run.begin_call(NAME, Patience::Patient);
        let offset = {
            let mut ledger = run.ledger();
            let log = ledger.log(SHORT);
            // Most records stay for retention.
            log.end.min(log.start + (log.end - log.start) / 3)
        };
        if delete(run, &admin, vec![(SHORT, offset)]) {
            run.end_call(NAME);
        }
    }
    run.end_call(NAME);
    Ok(())
}

/// Deletes a few records that all consumers have. They are far from their retention time, so
/// nothing else would hide their return after the next fault.
pub(super) fn delete_consumed(run: &Run) -> anyhow::Result<()> {
    let admin = Admin::new(own_config(&run.servers)?);
    let partitions = run.partitions(Topic::has_consumers).into_iter();
    let start = |it| Some((it, run.ledger().consumed_before(it, DELETED_RECORDS_MAX)?));
    delete(run, &admin, partitions.filter_map(start).collect());
    Ok(())
}

/// Asks every replica for the last record that [`delete_consumed`] has deleted.
pub(super) fn read_deleted(run: &Run) -> anyhow::Result<()> {
    for source in Source::each(&run.servers, Replicas::All)? {
        for partition in run.partitions(Topic::has_consumers) {
            let question = Question {
                partition,
                offset: (run.ledger().log(partition).deleting_before - 1).max(0),
                is_read_committed: false,
            };
            source.read(run, question, 1)?;
        }
    }
    Ok(())
}

/// Moves the starts of these logs. Returns whether all deletions are confirmed.
fn delete(run: &Run, admin: &Admin, mut starts: Vec<(Partition, i64)>) -> bool {
    let name = |it: Partition| TopicPartition::new(it.topic.name(), it.index);
    let mut wanted = BTreeMap::new();
    for (partition, offset) in &mut starts {
        *offset = run.ledger().begin_deletion(*partition, *offset);
        wanted.insert(name(*partition), DeleteBefore::Offset(*offset));
    }
    let answers = run.runtime.block_on(admin.delete_records(&wanted));
    for (partition, offset) in starts {
        if answers.get(&name(partition)).is_some_and(Result::is_ok) {
            run.ledger().confirm_deletion(partition, offset);
            run.count("deletions", 1);
        }
    }
    answers.values().all(Result::is_ok)
}
