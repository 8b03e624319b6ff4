//! AlterTier: leaders report their uploads, and raise log starts.
//!
//! The sweeper deletes objects that these rules can never accept again, so keep both in step.
//!
//! **Invariants:**
//! - Only the leader changes a pointer, in its leader epoch.
//! - An upload is based on the current sequence, and raises the sequence by one.
//! - The log start and the end of the objects never go back, unless all objects are forgotten.

use std::collections::BTreeSet;

use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::alter_tier::{
        AlterTierRequest, AlterTierResponse, DISABLE, ENABLE, FORGET, FORGET_TAILS, LATE, ObjectId,
        PointerChange, RAISE_START, UPLOAD,
    },
};
use uuid::Uuid;

use super::{add_note, configs, origins, progress};
use crate::{
    image::{MetadataImage, Phase},
    records::Record,
    tier_records::{BucketRecord, Pointer, TailRecord},
};

/// A tail is refused if more checkpoints than this were written since its upload began.
pub const TAIL_CHECKPOINTS_MAX: i64 = 8;

/// Decides each change on its own. A tail counts with all its chunks or not at all, because its
/// readers cannot tell which chunks were refused. A partition may occur only once.
pub fn alter_tier(
    image: &MetadataImage,
    request: &AlterTierRequest,
) -> (AlterTierResponse, Vec<Record>) {
    let mut response = AlterTierResponse::default();
    let bucket = image.tier.bucket_record();
    let Some(bucket) = bucket.filter(|it| it.claim == request.claim) else {
        response.error_code = ErrorCode::InvalidUpdateVersion;
        return (response, Vec::new());
    };
    match &request.progress {
        Some(report) => (response, progress::report(image, bucket, report)),
        None => alter_pointers(image, bucket, request),
    }
}

fn alter_pointers(
    image: &MetadataImage,
    bucket: BucketRecord,
    request: &AlterTierRequest,
) -> (AlterTierResponse, Vec<Record>) {
    let mut response = AlterTierResponse::default();
    let mut pointers = Vec::new();
    let mut seen = BTreeSet::new();
    let mut pointer_of = |topic_id, partition, epoch| {
        check_leader(
            image,
            BrokerId(request.broker_id),
            topic_id,
            partition,
            epoch,
        )?;
        let is_first = seen.insert((topic_id, partition));
        let pointer = is_first.then(|| image.tier.pointer_or_new(topic_id, partition));
        pointer.ok_or(ErrorCode::InvalidRequest)
    };
    for change in &request.changes {
        let result = pointer_of(change.topic_id, change.partition, change.leader_epoch);
        let result = result.and_then(|before| {
            check_keys(image, &before, change.kind)?;
            let after = match &change.restore {
                Some(it) => origins::reported(before.clone(), it, image.tier.next_tail()),
                None => changed(before.clone(), change, &bucket)?,
            };
            pointers.extend((after != before).then_some(Record::from(after)));
            Ok(())
        });
        response.results.push(result.err().unwrap_or_default());
    }
    let tail = request.tail.as_ref();
    let tail = tail.filter(|tail| may_add(&bucket, &tail.id) && is_recent(&bucket, &tail.id));
    let mut chunks = Vec::new();
    let refusal = request.chunks.iter().find_map(|chunk| {
        match pointer_of(chunk.topic_id, chunk.partition, chunk.leader_epoch) {
            Ok(pointer) if tail.is_some() && is_continued(&pointer, chunk.start) => {
                // An upload may have overtaken the chunk.
                chunks.extend((pointer.backup_end() < chunk.end).then(|| chunk.clone()));
                None
            }
            Ok(_) => Some(ErrorCode::InvalidUpdateVersion),
            Err(code) => Some(code),
        }
    });
    let results = request.chunks.iter().map(|_| refusal.unwrap_or_default());
    response.results.extend(results);
    // The notes come first, because their record sets the revision that the others raise.
    let mut records: Vec<_> = with_notes(bucket, &request.notes).into_iter().collect();
    records.extend(pointers);
    if let Some(object) = tail
        .filter(|_| refusal.is_none() && !chunks.is_empty())
        .cloned()
    {
        let number = image.tier.next_tail();
        records.push(
            TailRecord {
                number,
                object,
                chunks,
            }
            .into(),
        );
    }
    (response, records)
}

/// The claim with these notes in the report of its restore; `None` if that changes nothing.
fn with_notes(mut bucket: BucketRecord, notes: &[String]) -> Option<Record> {
    let report = bucket.restore.as_mut()?;
    let added = notes.iter().filter(|note| add_note(report, note)).count();
    bucket.revision += 1;
    (0 < added).then(|| bucket.into())
}

fn check_leader(
    image: &MetadataImage,
    broker: BrokerId,
    topic_id: Uuid,
    partition: i32,
    leader_epoch: i32,
) -> Result<(), ErrorCode> {
    let topic = image.topic_by_id(topic_id);
    let partition = topic.and_then(|topic| topic.partition(partition));
    let partition = partition.ok_or(ErrorCode::UnknownTopicId)?;
    let leads = partition.leader == Some(broker) && partition.leader_epoch.0 == leader_epoch;
    leads.then_some(()).ok_or(ErrorCode::FencedLeaderEpoch)
}

/// A leader may have seen older keys of the topic. It must not give up remote segments that the
/// newest keys want.
fn check_keys(image: &MetadataImage, pointer: &Pointer, kind: i8) -> Result<(), ErrorCode> {
    let topic = image.topic_by_id(pointer.topic_id);
    let is_tiered = topic.is_some_and(|it| configs::is_tiered(&image.configs.of_topic(&it.name)));
    let fits = match kind {
        ENABLE => is_tiered,
        DISABLE => !is_tiered,
        FORGET | FORGET_TAILS if pointer.is_restoring() => false,
        FORGET => !is_tiered || !pointer.owns_log_start(),
        _ => true,
    };
    fits.then_some(()).ok_or(ErrorCode::InvalidUpdateVersion)
}

/// Only the copy of a restored topic may leave a gap, where its source has lost records.
fn is_continued(pointer: &Pointer, start: i64) -> bool {
    start <= pointer.backup_end() || pointer.is_copying()
}

fn may_add(bucket: &BucketRecord, object: &ObjectId) -> bool {
    bucket.phase() == Phase::Owner && object.generation == bucket.generation
}

fn is_recent(bucket: &BucketRecord, tail: &ObjectId) -> bool {
    bucket.checkpoint <= tail.checkpoint.saturating_add(TAIL_CHECKPOINTS_MAX)
}

/// The pointer after one change of its leader.
pub fn changed(
    mut pointer: Pointer,
    change: &PointerChange,
    bucket: &BucketRecord,
) -> Result<Pointer, ErrorCode> {
    let is_current = change.sequence == pointer.sequence;
    match change.kind {
        RAISE_START => {
            if is_current && 0 <= change.bytes {
                pointer.bytes = change.bytes;
            }
            raise_start(&mut pointer, change.offset);
        }
        UPLOAD => return uploaded(pointer, change, bucket),
        LATE => {
            pointer.late_ms = pointer.late_since_ms().unwrap_or(change.since_ms);
            pointer.late_end = change.offset;
        }
        _ if !is_current => return Err(ErrorCode::InvalidUpdateVersion),
        ENABLE | DISABLE => {
            // The leader's local log start offset may be the end of remote segments that are wanted
            // again.
            if change.kind == DISABLE || pointer.history().is_none() {
                raise_start(&mut pointer, change.offset);
            }
            pointer.is_tiered = change.kind == ENABLE;
            if pointer.is_tiered {
                pointer.tiered_end = pointer.end;
            }
        }
        FORGET_TAILS => {
            pointer.tails.clear();
            pointer.sequence += 1;
        }
        FORGET => return Ok(forget(pointer)),
        _ => return Err(ErrorCode::InvalidRequest),
    }
    Ok(pointer)
}

/// Deletes the records below `offset`.
pub fn raise_start(pointer: &mut Pointer, offset: i64) {
    pointer.start = pointer.start.max(offset);
    if pointer.end < pointer.start {
        pointer.end = pointer.start;
        pointer.last_epoch = -1;
    }
    drop_unneeded(pointer);
}

/// Removes the manifest and the marks that have no record between the start and the end.
fn drop_unneeded(pointer: &mut Pointer) {
    if pointer.start == pointer.end {
        pointer.manifest = None;
        pointer.bytes = 0;
        pointer.max_timestamp = -1;
    }
    for restored in &mut pointer.restored_ends {
        restored.aborted.retain(|it| pointer.start <= it.last);
    }
    let end = pointer.end;
    pointer.tails.retain(|mark| end < mark.end);
}

fn uploaded(
    mut pointer: Pointer,
    change: &PointerChange,
    bucket: &BucketRecord,
) -> Result<Pointer, ErrorCode> {
    let upload = change.upload.as_ref().ok_or(ErrorCode::InvalidRequest)?;
    let manifest = &upload.manifest;
    if pointer.manifest.as_ref() == Some(manifest) {
        // The answer to the first request was lost.
        return Ok(pointer);
    }
    let is_next =
        (manifest.leader_epoch, manifest.sequence) == (change.leader_epoch, pointer.sequence + 1);
    if !is_next || !may_add(bucket, manifest) || change.offset < pointer.end {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    pointer.sequence += 1;
    pointer.manifest = Some(manifest.clone());
    pointer.end = change.offset;
    pointer.last_epoch = upload.last_epoch;
    pointer.bytes = change.bytes;
    pointer.max_timestamp = upload.max_timestamp;
    pointer.leader_epoch = change.leader_epoch;
    pointer.known_end = upload.high_watermark;
    if pointer.is_tiered {
        pointer.tiered_end = pointer.end;
    }
    drop_unneeded(&mut pointer);
    Ok(pointer)
}

/// The pointer without objects. The sequence grows, so that no upload in flight is accepted.
pub(super) fn forget(pointer: Pointer) -> Pointer {
    let mut empty = Pointer {
        topic_id: pointer.topic_id,
        partition: pointer.partition,
        sequence: pointer.sequence + 1,
        restored_ends: pointer.restored_ends,
        progress: progress::forgotten(pointer.progress),
        origin: pointer.origin,
        ..Pointer::default()
    };
    origins::interrupt(&mut empty);
    empty
}
