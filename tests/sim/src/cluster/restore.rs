//! Restores a backup on one new broker, which may crash, from a store with faults.
//!
//! **Invariant:** neither retention nor a sweep removes anything that has just come back.

use std::{collections::BTreeMap, sync::Arc};

use anyhow::{Context, Error};
use odradek_broker::simulation::{PartitionOffsets, SimulatedBroker};
use odradek_connection::Network;
use odradek_protocol::records::{Batches, RecordBatch};
use odradek_tier::{
    bucket::{Bucket, folder_of},
    cut,
    memory::MemoryStore,
    names::{CheckpointName, Kind},
};

use super::{CLUSTER_ID, settings::BUCKET};
use crate::{
    clock,
    host::{Host, News},
    invariants::{
        PartitionId, RestoredLog, consistent_cut, error_lines, named_objects, transactions::Ledger,
    },
    logged, panics,
    store::{at_once, tier::TierStore},
    trace::Trace,
};

/// The faults end after this time, and the restore after ten times that.
const TROUBLE_MS: u64 = 4000;

/// The restored broker runs for longer than the shortest retention, and the delay of a sweep.
const WATCHED_MS: u64 = 2000;

/// An empty machine that restores the backup in `cloud`.
pub(super) fn host(cloud: &TierStore, random: fastrand::Rng) -> Host {
    let mut lines = vec![
        "listeners=PLAINTEXT://127.0.0.1:9092".to_owned(),
        format!("tier.restore.cluster.id={CLUSTER_ID}"),
        "log.retention.check.interval.ms=500".to_owned(),
        "log.retention.ms=1000".to_owned(),
        "log.cleaner.backoff.ms=400".to_owned(),
    ];
    lines.extend(BUCKET.iter().map(|&it| it.to_owned()));
    let mut host = Host::new(random, &lines, Network::System);
    host.connect_store(cloud.access(0, None));
    host
}

/// Returns the partitions of the restored broker.
pub(super) fn run(
    objects: MemoryStore,
    began_ms: u64,
    mut random: fastrand::Rng,
    ledger: &Ledger,
    trace: &mut Trace,
) -> Result<BTreeMap<PartitionId, RestoredLog>, String> {
    let cloud = TierStore::new(objects, random.fork());
    cloud.spoil_reads();
    let mut host = host(&cloud, random.fork());
    let mut served_ms = 0;
    let crash_ms = began_ms + random.u64(..TROUBLE_MS);
    for now_ms in began_ms..began_ms + 10 * TROUBLE_MS {
        if now_ms == began_ms + TROUBLE_MS {
            cloud.calm_down();
        }
        if now_ms == crash_ms {
            host.crash(now_ms, random.bool());
        }
        cloud.tick(now_ms, 1, trace);
        clock::set(now_ms, 0);
        let (news, errors) = logged::errors_of(|| host.tick(now_ms));
        error_lines::check(&errors, false)?;
        panics::last().map_or(Ok(()), Err)?;
        if let News::StartFailed(reason) = news {
            return Err(format!("the broker cannot start: {reason}"));
        }
        let serving = host.broker().map(|it| (it, it.partitions()));
        if let Some((broker, replicas)) = serving
            && replicas
                .iter()
                .all(|it| it.is_leader && it.high_watermark == it.log_end)
        {
            served_ms += 1;
            if WATCHED_MS <= served_ms {
                let logs = check(broker, &cloud.objects(), ledger);
                return logs.map_err(|error| format!("{error:#}"));
            }
        }
    }
    Err("the restore does not end".to_owned())
}

/// Reads all partitions, and compares them with the checkpoint that they came from.
fn check(
    broker: &SimulatedBroker,
    objects: &MemoryStore,
    ledger: &Ledger,
) -> anyhow::Result<BTreeMap<PartitionId, RestoredLog>> {
    let bucket = Bucket::new(Arc::new(objects.clone()), 0);
    let image = broker.metadata();
    let report = image.tier.bucket().and_then(|it| it.restore.as_ref());
    let report = report.context("the broker serves without a restore")?;
    let generation = report.generation;
    let sequence = report.checkpoint;
    let (_, source) = at_once(bucket.checkpoint(CheckpointName {
        generation,
        sequence,
    }))?;
    named_objects::check_image(&bucket, "the restored checkpoint", &source).map_err(Error::msg)?;
    let mut logs = BTreeMap::new();
    for replica in broker.partitions() {
        let log = read(broker, &bucket, &replica)?;
        let start = source
            .tier
            .pointer_or_new(replica.topic_id, replica.partition)
            .start;
        // A coordinator deletes its own outdated records.
        let is_whole = log.offsets.start <= start || log.name.starts_with("__share");
        anyhow::ensure!(
            is_whole,
            "{} has lost the records from {start} to {}",
            log.name,
            log.offsets.start
        );
        logs.insert(PartitionId::of(&replica), log);
    }
    let all: Vec<_> = logs.values().collect();
    consistent_cut::check(&all, &report.notes, ledger).map_err(Error::msg)?;
    Ok(logs)
}

/// Reads the remote segments from the bucket, and the rest from the disk.
fn read(
    broker: &SimulatedBroker,
    bucket: &Bucket,
    replica: &PartitionOffsets,
) -> anyhow::Result<RestoredLog> {
    let name = format!("{}-{}", replica.topic, replica.partition);
    let pointer = broker
        .metadata()
        .tier
        .pointer_or_new(replica.topic_id, replica.partition);
    let mut batches = Vec::<RecordBatch>::new();
    let cold = replica.log_start..replica.local_start;
    for object in at_once(bucket.named(&pointer))?.objects {
        // After a repair, an object may have more offsets than its entry.
        let cold = cold.start.max(object.start)..cold.end.min(object.end);
        let key = folder_of(&pointer).key(&object.id, Kind::Segment);
        for block in &at_once(bucket.index(folder_of(&pointer), &object))?.blocks {
            let bytes = cut::apply::batches(&pointer, at_once(bucket.block(&key, block))?);
            for batch in Batches::new(bytes) {
                batches.extend(Some(batch?).filter(|it| cold.contains(&it.header().last_offset())));
            }
        }
    }
    let local = replica.local_start..replica.log_end;
    for batch in Batches::new(broker.batches(&replica.topic, replica.partition, local)?) {
        batches.push(batch?);
    }
    anyhow::ensure!(
        replica.last_stable == replica.log_end,
        "{name} has an open transaction"
    );
    let end = pointer.restored_ends.last().map_or(0, |it| it.end);
    let end = end.max(pointer.origin.as_ref().map_or(0, |it| it.end));
    let added = batches.split_off(batches.partition_point(|it| it.header().base_offset < end));
    let is_marker = |it: &RecordBatch| it.header().attributes.is_control();
    anyhow::ensure!(
        name.starts_with("__") || added.iter().all(is_marker),
        "{name} has records from nowhere"
    );
    Ok(RestoredLog {
        name,
        offsets: replica.log_start..end,
        batches,
        pointer,
    })
}
