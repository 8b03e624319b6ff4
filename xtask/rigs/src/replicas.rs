//! Compares the files of a partition's replicas, which may begin at different offsets.
//!
//! Two replicas that have a batch with the same offset and leader epoch must agree on all earlier
//! batches. That holds at every moment, so the comparison needs no pause of the writers.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, anyhow, ensure};
use odradek_harness::{cluster::Cluster, wait};

/// How long the last records may take to reach every replica.
const COPY_LIMIT: Duration = Duration::from_secs(30);

/// The bytes of a batch up to the end of its length, and its leader epoch.
const LENGTH_END: usize = 12;
const EPOCH: std::ops::Range<usize> = 12..16;

/// The batches of a replica, by their base offsets.
type Batches = BTreeMap<i64, Vec<u8>>;

/// Compares all replicas of the topic now. Returns the number of bytes that were compared.
pub(crate) fn compare(cluster: &Cluster, topic: &str, partitions: i32) -> anyhow::Result<usize> {
    let compare_once = |name: &str| {
        let replicas = read_replicas(cluster, name)?;
        let mut bytes = 0;
        for (number, (id, one)) in replicas.iter().enumerate() {
            for (other_id, other) in &replicas[..number] {
                bytes += common_bytes(one, other).map_err(|offset| {
                    anyhow!("{name} differs at offset {offset} on brokers {other_id} and {id}")
                })?;
            }
        }
        anyhow::Ok(bytes)
    };
    let names = (0..partitions).map(|partition| format!("{topic}-{partition}"));
    // A truncation during the read can mix the files of two moments.
    names
        .map(|name| compare_once(&name).or_else(|_| compare_once(&name)))
        .sum()
}

/// Waits until all replicas with records end with the same batch, and compares them. The writers
/// must have ended.
pub(crate) fn check_equal(cluster: &Cluster, topic: &str, partitions: i32) -> anyhow::Result<()> {
    for name in (0..partitions).map(|partition| format!("{topic}-{partition}")) {
        let what = format!("the replicas of {name} end with the same batch");
        wait::try_until(&what, COPY_LIMIT, || {
            let replicas = read_replicas(cluster, &name)?;
            let ends = replicas.iter().filter_map(|(_, it)| it.last_key_value());
            Ok(ends.collect::<Vec<_>>().windows(2).all(|it| it[0] == it[1]))
        })?;
    }
    let bytes = compare(cluster, topic, partitions)?;
    ensure!(0 < bytes, "the replicas of {topic} have no batch in common");
    Ok(())
}

/// The size of the batches that both replicas must have, or the offset where they differ.
fn common_bytes(one: &Batches, other: &Batches) -> Result<usize, i64> {
    let has_same_epoch = |(offset, batch): &(&i64, &Vec<u8>)| {
        other
            .get(offset)
            .is_some_and(|it| it[EPOCH] == batch[EPOCH])
    };
    let Some((&last, _)) = one.iter().rev().find(has_same_epoch) else {
        return Ok(0);
    };
    let starts = [one, other].map(|it| it.keys().next().copied().unwrap_or(last));
    let first = starts[0].max(starts[1]);
    let mut bytes = 0;
    for (ours, theirs) in one.range(first..=last).zip(other.range(first..=last)) {
        if ours != theirs {
            return Err(*ours.0.min(theirs.0));
        }
        bytes += ours.1.len();
    }
    Ok(bytes)
}

fn read_replicas(cluster: &Cluster, name: &str) -> anyhow::Result<Vec<(i32, Batches)>> {
    let read = |id| {
        let folder = cluster.data(id)?.join(name);
        let batches = read_batches(&folder);
        Ok((id, batches.context(folder.display().to_string())?))
    };
    let has_replica = |id: &i32| cluster.data(*id).is_ok_and(|it| it.join(name).exists());
    let ids = cluster.ids().into_iter().filter(has_replica);
    ids.map(read).collect()
}

/// The newest batches that follow each other. The broker may write and evict meanwhile.
fn read_batches(folder: &Path) -> anyhow::Result<Batches> {
    let mut batches = Batches::new();
    for segment in segments(folder)? {
        let bytes = match fs::read(segment) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                batches.clear();
                continue;
            }
            read => read?,
        };
        let mut rest = &bytes[..];
        while let Some((offset, batch)) = first_batch(rest) {
            batches.insert(offset, batch.to_vec());
            rest = &rest[batch.len()..];
        }
    }
    Ok(batches)
}

/// The base offset and the bytes of the first batch, if it is complete.
fn first_batch(bytes: &[u8]) -> Option<(i64, &[u8])> {
    let (offset, rest) = bytes.split_first_chunk()?;
    let length = LENGTH_END + u32::from_be_bytes(*rest.first_chunk()?) as usize;
    let batch = bytes.get(..length).filter(|it| EPOCH.end <= it.len())?;
    Some((i64::from_be_bytes(*offset), batch))
}

/// The segment files of a partition, oldest first.
pub(crate) fn segments(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = folder
        .read_dir()
        .with_context(|| format!("read {}", folder.display()))?;
    let mut segments = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    Ok(segments)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each batch has an offset, a leader epoch, and one more byte.
    fn replica(batches: &[(i64, u8, u8)]) -> Batches {
        let bytes = |epoch, content| [vec![0; EPOCH.end - 1], vec![epoch, content]].concat();
        let batches = batches.iter().map(|it| (it.0, bytes(it.1, it.2)));
        batches.collect()
    }

    #[test]
    fn replicas_may_differ_only_in_their_starts_and_after_their_last_common_batch() {
        let leader = replica(&[(0, 1, 0), (1, 1, 1), (2, 1, 2), (3, 2, 3)]);
        for (other, expected) in [
            (&[(1, 1, 1), (2, 1, 2), (3, 1, 9)][..], Ok(34)),
            (&[(4, 2, 4)], Ok(0)),
            (&[(1, 1, 9), (2, 1, 2)], Err(1)),
            (&[(1, 0, 1), (2, 1, 2)], Err(1)),
            (&[(0, 1, 0), (2, 1, 2)], Err(1)),
        ] {
            assert_eq!(common_bytes(&leader, &replica(other)), expected);
            assert_eq!(common_bytes(&replica(other), &leader), expected);
        }
    }
}
