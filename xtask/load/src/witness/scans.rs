//! Reads whole logs from their leaders, so that no lost record stays unnoticed.

use std::{collections::BTreeMap, thread::sleep, time::Duration};

use anyhow::{Context, ensure};
use odradek_client::{Admin, TopicPartition, admin::offsets::OffsetSpec};

use super::{
    answers::Question,
    ledger::Id,
    run::{Run, own_config},
    source::{Replicas, Source},
    topics::{Partition, Topic},
};

const PAUSE: Duration = Duration::from_millis(10);

/// The topics that the standby mirrors.
const MIRRORED: [Topic; 2] = [Topic::Plain, Topic::Compacted];

/// Reads each partition as far as it is new since the last scan, and the compacted one as a whole.
/// Returns the partition and the offset of each confirmed record that a power cut has taken.
pub(super) fn scan_all(
    run: &Run,
    scanned: &mut BTreeMap<Partition, i64>,
) -> anyhow::Result<Vec<(i32, i64)>> {
    let sources = Source::with_added_brokers(run)?;
    let is_at_risk = run.ledger().is_at_risk(Topic::Unsynced);
    let is_recounted = |topic| topic == Topic::Unsynced && is_at_risk;
    for partition in run.partitions(|it| !is_recounted(it)) {
        let is_whole = partition.topic == Topic::Compacted;
        let from = scanned.get(&partition).filter(|_| !is_whole);
        let (end, _) = scan(run, &sources, partition, from.copied().unwrap_or(0))?;
        scanned.insert(partition, end);
    }
    let _no_writes = is_at_risk.then(|| run.unsynced.write());
    let mut lost = run.ledger().take_at_risk();
    for partition in run.partitions(is_recounted) {
        let (end, mut found) = scan(run, &sources, partition, 0)?;
        scanned.insert(partition, end);
        found.sort_unstable();
        let start = run.ledger().log(partition).start;
        let is_missing = |id: &Id, offset| start <= offset && found.binary_search(id).is_err();
        lost.retain(|(id, at, offset)| *at != partition || is_missing(id, *offset));
    }
    Ok(lost.iter().map(|it| (it.1.index, it.2)).collect())
}

/// Reads the mirrored topics on the standby, up to their present ends in the source.
pub(super) fn scan_standby(run: &Run) -> anyhow::Result<()> {
    if let Some(standby) = &run.arguments.standby {
        let sources = Source::each(standby, Replicas::Standby)?;
        for partition in run.partitions(|it| MIRRORED.contains(&it)) {
            scan(run, &sources, partition, 0)?;
        }
    }
    Ok(())
}

/// Reads the committed records up to the high watermark, so it never ends if a transaction hangs.
/// Returns that offset and the records.
fn scan(
    run: &Run,
    sources: &[Source],
    partition: Partition,
    from: i64,
) -> anyhow::Result<(i64, Vec<Id>)> {
    let confirmed = run.ledger().log(partition).end;
    let mut newest = run.ledger().log(partition).newest.clone();
    let name = TopicPartition::new(partition.topic.name(), partition.index);
    let admin = Admin::new(own_config(&run.servers)?);
    let wanted = [(name, OffsetSpec::Latest)].into();
    let end = loop {
        let found = run.runtime.block_on(admin.list_offsets(&wanted));
        if let Some(end) = found.into_values().find_map(|it| it.ok()?.offset) {
            break end;
        }
    };
    ensure!(
        confirmed <= end,
        "{partition} ends at {end}, but had {confirmed}"
    );
    run.ledger().end_at(partition, end);
    let is_compacted = partition.topic == Topic::Compacted;
    let mut question = Question {
        partition,
        offset: from,
        is_read_committed: true,
    };
    let mut records = Vec::new();
    let mut sources = sources.iter().cycle().peekable();
    loop {
        question.offset = question.offset.max(run.ledger().log(partition).start);
        let source = sources.peek().context("there is no broker")?;
        let Some(consumed) = source.read(run, question, 500_000)? else {
            source.learn_start(run, partition)?;
            sources.next();
            sleep(PAUSE);
            // Each replica compacts by itself, so only one replica as a whole has every key.
            if is_compacted {
                question.offset = 0;
                records.clear();
            }
            continue;
        };
        if consumed.next_offset == question.offset {
            sleep(PAUSE);
        }
        question.offset = consumed.next_offset;
        records.extend(consumed.records);
        // Compaction may have replaced a record by one that is newer than `end`.
        let is_at_end = !is_compacted || consumed.last_stable_offset <= question.offset;
        if end <= question.offset && is_at_end {
            break;
        }
    }
    run.count("scans", 1);
    if is_compacted {
        let ledger = run.ledger();
        let table = records.iter().map(|(at, id)| (ledger.key_of(*id), *at));
        let table: BTreeMap<_, _> = table.collect();
        newest.retain(|key, offset| table.get(key) < Some(offset));
        ensure!(newest.is_empty(), "{partition} has lost keys: {newest:?}");
    }
    Ok((end, records.into_iter().map(|it| it.1).collect()))
}
