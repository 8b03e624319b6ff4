//! Uploads replacements for the missing or corrupt segment objects of one partition, and a new
//! manifest (the list of its objects).
//!
//! The records come from the leader's log, or else from a *spare*: an intact object that the
//! manifest does not name. A follower cannot commit an upload, so it leaves spares for its leader.
//!
//! **Invariants:**
//! - A spare is copied to a new key, because garbage collection may delete the unlisted original.
//! - Offsets without a source keep their entry, so readers get an error and never a silent gap.

use std::{ops::Range, sync::Arc};

use odradek_config::topic::{IS_COPY_DISABLED, is_on};
use odradek_protocol::messages::alter_tier::ObjectId;
use odradek_replication::ReplicaState;
use odradek_tier::{
    audit::Audit, bucket::folder_of, formats::manifest::Entry, names::Kind, plan::draft::Draft,
    rebuild::cover,
};

use super::objects::{self, Source};
use crate::{
    replica::Partition,
    tier::{Tier, led::Led, problems::TierError},
};

/// A repair ends after this many bytes, so that new records need not wait for the rest.
const BYTES_MAX: i64 = 1 << 30;

/// The result of a repair.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Repaired {
    /// All lost objects for which a source exists are replaced, up to [`BYTES_MAX`].
    Done,
    /// The objects are only a backup, and the whole log must be uploaded again.
    NeedsRewrite,
}

/// Where the offsets of one lost entry come from.
#[derive(Debug, PartialEq)]
enum Part {
    /// The local log.
    Local(Entry),
    /// This object.
    Spare(Entry),
    /// Nowhere.
    Lost(Entry),
}

/// Splits the offsets of `lost` from `start` on by their sources, in order.
fn parts(lost: &Entry, start: i64, local_start: i64, spares: &[Entry]) -> Vec<Part> {
    let remote = lost.within(&(start..local_start));
    let remote = remote
        .into_iter()
        .flat_map(|it| cover(&it, spares))
        .map(|part| {
            if spares.iter().any(|it| it.id == part.id) {
                Part::Spare(part)
            } else {
                Part::Lost(part)
            }
        });
    let local = lost.within(&(start.max(local_start)..i64::MAX));
    remote.chain(local.map(Part::Local)).collect()
}

/// Commits a manifest with the same offsets, and as few lost objects as possible.
pub(super) async fn repair(tier: &Tier, led: &Led) -> Result<Repaired, TierError> {
    let bucket = tier.bucket()?;
    let pointer = &*led.pointer;
    let partition = &led.partition;
    let suspect = tier.losses.lock().begin_repair(led.folder());
    let audit = Audit::of(bucket, pointer, suspect).await?;
    if audit.is_clean() {
        return Ok(Repaired::Done);
    }
    tier.check_prefix().await?;
    let is_copy = !pointer.owns_log_start();
    if is_copy && (partition.config().cleanup_compact || partition.tier().was_compacted()) {
        return Ok(Repaired::NeedsRewrite);
    }
    let new_id = || objects::new_id(tier, led);
    let spares = audit.spares(bucket, pointer, &new_id()?).await?;
    let source = Source::whole(partition, led.folder());
    let mut bytes = 0;
    let mut draft = Draft::repairing(&audit.named.objects, pointer);
    draft.set_purge_point(source.purge_point);
    for object in &audit.named.objects {
        let is_lost = audit.is_lost(object);
        let sources = if is_lost && bytes < BYTES_MAX {
            &spares
        } else if !is_lost && audit.named.unconfirmed.contains(&object.id.unique) {
            std::slice::from_ref(object)
        } else {
            draft.add([object.clone()]);
            continue;
        };
        for part in parts(object, pointer.start, partition.local_start().0, sources) {
            let (new, old) = match part {
                Part::Local(old) => (write(tier, &source, old.offsets(), &new_id).await?, old),
                Part::Spare(old) => (Vec::from_iter(copy(tier, led, &old).await?), old),
                Part::Lost(old) => (Vec::new(), old),
            };
            let rest = object.within(&(new.last().map_or(old.start, |it| it.end)..old.end));
            if is_copy && rest.is_some() && pointer.end <= partition.sound_end() {
                // One batch spans all offsets of a gap that a restore has filled.
                return Ok(Repaired::NeedsRewrite);
            }
            bytes += new.iter().map(|it| it.bytes).sum::<i64>();
            draft.add(new.into_iter().chain(rest));
        }
    }
    if 0 < bytes || !audit.lost_manifests.is_empty() {
        objects::commit(tier, led, draft, pointer.end, pointer.last_epoch).await?;
        tier.losses.lock().end_repair(led.folder());
        let partition = partition.identity();
        tracing::warn!(%partition, bytes, "replaced objects that the bucket had lost");
    }
    Ok(Repaired::Done)
}

/// On a follower: uploads its records of the lost objects, unless spares have them.
pub(in crate::tier) async fn upload_spares(
    tier: &Tier,
    partition: &Arc<Partition>,
    audit: &Audit,
) -> Result<(), TierError> {
    let image = tier.metadata.image();
    let topic_id = partition.identity().topic_id;
    let state = image
        .topic_by_id(topic_id)
        .and_then(|it| it.partition(partition.index()));
    // Another replica may have records that an unclean election has dropped.
    let is_returning = partition.state(ReplicaState::awaits_objects);
    let state = state.filter(|it| is_returning || it.isr.contains(&tier.config.node_id));
    let is_disabled = is_on(&image.configs.of_topic(partition.topic()), IS_COPY_DISABLED);
    let epoch = state
        .filter(|_| !is_disabled)
        .ok_or(TierError::Outdated)?
        .leader_epoch;
    let pointer = image.tier.pointer_or_new(topic_id, partition.index());
    let new_id = || tier.new_id(epoch.0, pointer.sequence + 1);
    let spares = audit.spares(tier.bucket()?, &pointer, &new_id()?).await?;
    let local = partition.local_start().0.max(pointer.start)..partition.last_stable();
    let source = Source::whole(partition, folder_of(&pointer));
    let mut bytes = 0;
    for lost in audit.lost_objects() {
        for part in cover(lost, &spares) {
            if let Some(part) = part.within(&local).filter(|it| it.id == lost.id)
                && bytes < BYTES_MAX
            {
                let written = write(tier, &source, part.offsets(), &new_id).await?;
                bytes += written.iter().map(|it| it.bytes).sum::<i64>();
            }
        }
    }
    Ok(())
}

/// Uploads `offsets` from the log, as far as it has them.
async fn write(
    tier: &Tier,
    source: &Source<'_>,
    mut offsets: Range<i64>,
    new_id: &(dyn Fn() -> Result<ObjectId, TierError> + Sync),
) -> Result<Vec<Entry>, TierError> {
    let mut written = Vec::new();
    while !offsets.is_empty() {
        let id = new_id()?;
        let Some(entry) = objects::write_object(tier, source, id, offsets.clone()).await? else {
            break;
        };
        offsets.start = entry.end;
        written.push(entry);
    }
    Ok(written)
}

/// Copies a segment object to a new name; `None` if it is lost too.
async fn copy(tier: &Tier, led: &Led, old: &Entry) -> Result<Option<Entry>, TierError> {
    let bucket = tier.bucket()?;
    let folder = led.folder();
    let id = objects::new_id(tier, led)?;
    let key = folder.key(&old.id, Kind::Segment);
    let new = Entry { id, ..old.clone() };
    let copy = || async {
        let mut object = bucket.store().upload(folder.key(&new.id, Kind::Segment));
        for block in &bucket.index(folder, old).await?.blocks {
            object.write(bucket.block(&key, block).await?).await?;
        }
        let footer = old.index_range().start..old.state_range().end;
        object
            .write(bucket.store().read(&key, Some(footer)).await?)
            .await?;
        object.finish().await
    };
    if tier.unless_lost(copy).await?.is_none() {
        return Ok(None);
    }
    tier.counters.uploaded_bytes.inc_by(new.state_range().end);
    tier.check_prefix().await?;
    bucket.check_footer(folder, &new).await?;
    Ok(Some(new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_goes_before_a_spare_and_the_rest_stays_lost() {
        let lost = |offsets| Entry::hole(0..200, -1).within(&offsets).unwrap();
        let spare = |offsets| {
            let mut spare = lost(offsets);
            spare.id.unique = uuid::Uuid::max();
            spare
        };
        assert_eq!(
            parts(&lost(0..100), 10, 60, &[spare(30..80)]),
            [
                Part::Lost(lost(10..30)),
                Part::Spare(spare(30..60)),
                Part::Local(lost(60..100))
            ]
        );
        assert_eq!(parts(&lost(0..9), 5, 0, &[]), [Part::Local(lost(5..9))]);
        assert_eq!(parts(&lost(0..9), 0, 9, &[]), [Part::Lost(lost(0..9))]);
    }
}
