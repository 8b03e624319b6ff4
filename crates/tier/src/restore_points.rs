//! Finds the *restore point* for a time or an offset. A restore point is a checkpoint (a snapshot
//! of the cluster metadata) that the bucket still has, with the records that it names.
//!
//! Its time is the one stored inside the checkpoint, because copying a bucket changes the
//! modification times of objects.

use jiff::Timestamp;
use odradek_metadata::MetadataImage;

use crate::{
    bucket::Bucket,
    formats::checkpoint::Checkpoint,
    names::{CheckpointName, Folder},
    store::StoreError,
};

/// A checkpoint that was read.
#[derive(Debug, Clone)]
pub struct RestorePoint {
    /// Its name.
    pub name: CheckpointName,
    /// Its content.
    pub checkpoint: Checkpoint,
    /// Its metadata.
    pub image: MetadataImage,
}

/// Reads a time in RFC 3339 as milliseconds since 1970. Without an offset, it is in UTC.
pub fn parse_time(text: &str) -> Result<i64, String> {
    let text = text.trim();
    let time = text.parse().or_else(|_| format!("{text}Z").parse());
    time.map(Timestamp::as_millisecond).map_err(|_| {
        "expected a time such as 2026-03-01T14:30:00Z or 2026-03-01T15:30:00+01:00".to_owned()
    })
}

/// The reverse of [`parse_time`]. A number outside the calendar stays a number.
pub fn format_time(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| format!("{time:.3}"))
}

/// The point with this name; `None` if it is deleted or corrupt. A proxy can corrupt one response,
/// so two reads must agree on that.
pub async fn read(
    bucket: &Bucket,
    name: CheckpointName,
) -> Result<Option<RestorePoint>, StoreError> {
    for _ in 0..2 {
        match bucket.checkpoint(name).await {
            Ok((checkpoint, image)) => {
                return Ok(Some(RestorePoint {
                    name,
                    checkpoint,
                    image,
                }));
            }
            Err(error) if error.is_loss() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The newest readable point that is not later than `time_ms`, by a binary search. Where the
/// clocks of controllers went back, the result may be an earlier point.
pub async fn at(bucket: &Bucket, time_ms: i64) -> Result<Option<RestorePoint>, StoreError> {
    let mut candidates = bucket.checkpoints().await?;
    let mut found = None;
    while !candidates.is_empty() {
        let middle = candidates.len() / 2;
        match read(bucket, candidates[middle].0).await? {
            Some(point) if point.checkpoint.created_ms <= time_ms => {
                candidates.drain(..=middle);
                found = Some(point);
            }
            Some(_) => candidates.truncate(middle),
            None => drop(candidates.remove(middle)),
        }
    }
    Ok(found)
}

/// The point among `names` from which a restore of a range of time continues a partition at
/// `offset`: the newest one that has this offset, or else the next one that has later records.
pub async fn continuing(
    bucket: &Bucket,
    names: &[CheckpointName],
    folder: Folder,
    offset: i64,
) -> Result<Option<RestorePoint>, StoreError> {
    let pointer = |point: &RestorePoint| {
        point
            .image
            .tier
            .pointer_or_new(folder.topic_id, folder.partition)
    };
    let mut names = names.to_vec();
    let mut first = 0;
    let mut end = names.len();
    while first + 1 < end {
        let middle = first.midpoint(end);
        match read(bucket, names[middle]).await? {
            Some(point) if pointer(&point).start <= offset => first = middle,
            Some(_) => end = middle,
            None => {
                names.remove(middle);
                end -= 1;
            }
        }
    }
    for name in names.into_iter().skip(first) {
        if let Some(point) = read(bucket, name).await?
            && offset.max(pointer(&point).start) < pointer(&point).backup_end()
        {
            return Ok(Some(point));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_support::Sample;

    #[test]
    fn a_time_is_utc_unless_it_has_an_offset() {
        for text in [
            "1970-01-02T00:00:00Z",
            "1970-01-02 00:00",
            "1970-01-02T01:00:00.0+01:00",
        ] {
            assert_eq!(parse_time(text), Ok(86_400_000), "{text}");
        }
        for text in [
            "",
            "1970-01-02",
            "14:30",
            "1772375400",
            "2026-02-30T00:00:00Z",
        ] {
            assert!(parse_time(text).is_err(), "{text}");
        }
        assert_eq!(parse_time(&format_time(1001)), Ok(1001));
    }

    #[tokio::test]
    async fn the_point_for_a_time_is_readable_and_never_later() {
        let mut sample = Sample::new();
        for _ in 0..9 {
            sample.checkpoint();
        }
        let corrupt = CheckpointName {
            generation: 2,
            sequence: 5,
        };
        sample.store.put(corrupt.key(), "corrupt".into());
        for (time_ms, expected) in [
            (0, None),
            (1, Some(1)),
            (5, Some(4)),
            (6, Some(6)),
            (99, Some(9)),
        ] {
            let found = at(&sample.bucket(), time_ms).await.unwrap();
            assert_eq!(found.map(|it| it.name.sequence), expected, "{time_ms}");
        }
    }
}
