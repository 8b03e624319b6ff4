//! Compares the bucket with the metadata, for the led partitions: soon after the start, and then
//! every `tier.backup.fold.ms`. That costs one listing for each partition with objects.
//!
//! Lost records that the leader still has are uploaded again. Every loss is a problem until then.

use std::collections::BTreeMap;

use odradek_metadata::tier_records::Pointer;
use odradek_tier::{
    audit::{Loss, Present},
    bucket::folder_of,
    names::{Folder, TAILS},
    store::StoreError,
};
use tokio::time::{Instant, sleep};

use super::{
    Tier,
    led::Led,
    problems::{TierError, Work},
};

/// Partitions with losses are looked at again after this many intervals of the backup.
const PAUSE_INTERVALS: u32 = 3;

/// The partitions to look at soon. If an upload can repair one: the sequence of its pointer, and
/// the offset at which that upload begins.
pub(super) type Losses = BTreeMap<Folder, Option<(i64, i64)>>;

impl Tier {
    /// See [`Led::lost_from`].
    pub(super) fn lost_from(&self, pointer: &Pointer) -> Option<i64> {
        let (sequence, from) = (*self.losses.lock().get(&folder_of(pointer))?)?;
        (sequence == pointer.sequence).then_some(from.max(pointer.start))
    }
}

pub(super) async fn run(tier: &Tier) {
    let mut audited = BTreeMap::new();
    loop {
        sleep(PAUSE_INTERVALS * tier.config.tier.interval).await;
        if tier
            .metadata
            .image()
            .tier
            .bucket()
            .is_some_and(|it| tier.may_write(it))
        {
            let result = audit(tier, &mut audited).await;
            tier.note(Work::Audit, &result);
        }
    }
}

/// Looks at the partitions that are due. `audited` has the time of each last look.
async fn audit(tier: &Tier, audited: &mut BTreeMap<Folder, Instant>) -> Result<(), TierError> {
    let led = tier
        .all_led()
        .into_iter()
        .filter(|it| !it.is_held && 0 < it.pointer.backup_end());
    let mut due: BTreeMap<_, _> = led.map(|it| (it.folder(), it.partition)).collect();
    audited.retain(|_, at| at.elapsed() < tier.config.tier.fold_after);
    tier.losses
        .lock()
        .retain(|folder, _| due.contains_key(folder));
    due.retain(|folder, _| {
        !audited.contains_key(folder) || tier.losses.lock().contains_key(folder)
    });
    if due.is_empty() {
        return Ok(());
    }
    let (image, began) = (tier.metadata.image(), Instant::now());
    let lost_tail = Present::from(tier.bucket()?.store().list(TAILS).await?).lost_tail(&image);
    let mut found = Vec::new();
    for led in due.values().filter_map(|it| tier.led(it)) {
        let losses = losses_of(tier, &led, lost_tail.as_ref()).await?;
        audited.insert(led.folder(), began);
        let Some(Loss { key, offsets }) = losses.first() else {
            tier.losses.lock().remove(&led.folder());
            continue;
        };
        // A wrong prefix lacks every object, and the sweeper deletes those of an old pointer.
        tier.check_place().await?;
        let state = |it: &Led| (it.pointer.sequence, it.pointer.start);
        if tier
            .led(&led.partition)
            .is_none_or(|now| state(&now) != state(&led))
        {
            tier.losses.lock().insert(led.folder(), None);
            continue;
        }
        let mut starts = losses.iter().map(|it| it.offsets.start);
        let from = starts.find(|it| led.partition.local_start().0 <= *it);
        tier.losses
            .lock()
            .insert(led.folder(), from.map(|it| (led.pointer.sequence, it)));
        let (partition, first, last) = (led.partition.identity(), offsets.start, offsets.end - 1);
        found.push(format!(
            "the object {key} is missing or damaged, for offsets {first} to {last} of {partition}"
        ));
    }
    let Some(first) = found.first() else {
        return Ok(());
    };
    let message = format!(
        "{first}. {} partition(s) of this leader have losses, and it uploads again what it still has",
        found.len()
    );
    Err(TierError::Refused("ObjectLost", message))
}

async fn losses_of(
    tier: &Tier,
    led: &Led,
    lost_tail: Option<&(i64, String)>,
) -> Result<Vec<Loss>, TierError> {
    let (bucket, pointer) = (tier.bucket()?, &*led.pointer);
    let mut losses = match bucket.named(pointer).await {
        Err(StoreError::Missing(key) | StoreError::Damaged(key)) => vec![Loss {
            key,
            offsets: pointer.start..pointer.end,
        }],
        Ok(_) if pointer.manifest.is_none() => Vec::new(),
        named => {
            let listing = bucket.store().list(&led.folder().to_string()).await?;
            Present::from(listing).lost_objects(pointer, &named?)
        }
    };
    let needed =
        lost_tail.filter(|(number, _)| pointer.first_tail().is_some_and(|it| it <= *number));
    losses.extend(needed.map(|(_, key)| Loss {
        key: key.clone(),
        offsets: pointer.end..pointer.backup_end(),
    }));
    Ok(losses)
}
