//! Applies `retention.ms` and `retention.bytes` to the tiered partitions that this broker leads,
//! over their remote and local segments together.
//!
//! It gathers the facts for [`odradek_tier::plan::expiry`], and commits the new log start offset to
//! the partition's *pointer*, the metadata record that names its objects. It deletes nothing
//! itself.

use std::{collections::BTreeMap, ops::ControlFlow};

use odradek_protocol::Offset;
use odradek_replication::ReplicaState;
use odradek_storage::config::Retention;
use odradek_tier::{
    formats::manifest::Entry,
    names::Folder,
    plan::{
        change::Change,
        expiry::{self, Limits, Local, Walk},
    },
};
use tokio::time::sleep;

use super::{
    Tier,
    led::Led,
    problems::{TierError, Work},
};

/// The oldest object of each partition, and the log start offset for which it was found. With it,
/// most checks need no request.
type Oldest = BTreeMap<Folder, (i64, Entry)>;

pub(super) async fn run(tier: &Tier) {
    let mut oldest = Oldest::new();
    loop {
        sleep(tier.config.storage.retention_check_interval).await;
        let mut led = tier.all_led();
        led.retain(|it| it.pointer.owns_log_start() && !it.is_catching_up);
        let mut known = std::mem::take(&mut oldest);
        let mut changes = Vec::new();
        let mut result = Ok(());
        for led in &led {
            oldest.extend(known.remove_entry(&led.folder()));
            let has_store = result
                .as_ref()
                .map_or_else(|it: &TierError| !it.stops_all(), |()| true);
            let (change, checked) = check(tier, led, has_store.then_some(&mut oldest)).await;
            changes.extend(change.map(|it| led.propose(it)));
            result = result.and(checked);
        }
        tier.note(Work::Expiry, &result);
        // A refused change is found again by the next check.
        let _ = tier.commit_changes(&changes).await;
    }
}

/// The change for one partition. Without `oldest`, the store is not asked.
async fn check(
    tier: &Tier,
    led: &Led,
    oldest: Option<&mut Oldest>,
) -> (Option<Change>, Result<(), TierError>) {
    let committed = || led.partition.high_watermark();
    if let Some(start) = led.partition.state(ReplicaState::source_start) {
        return (expiry::of_mirror(&led.pointer, start, committed()), Ok(()));
    }
    let limits = Limits {
        retention: led.partition.config().retention(),
        now_ms: tier.clock.now_for_expiry(),
        arrivals: led.partition.view().arrivals(),
    };
    if limits.retention == Retention::default()
        || led.partition.tier().in_bucket().is_retention_held
    {
        return (None, Ok(()));
    }
    let of_local = led.clone();
    let of_log = limits.clone();
    let local = tier.disk.run(move || local(&of_local, of_log)).await;
    let local = match local.unwrap_or(Err(TierError::Outdated)) {
        Ok(local) => local,
        Err(error) => return (None, Err(error)),
    };
    let walked = match oldest {
        Some(oldest) => walk(tier, led, limits, local, oldest).await,
        None => Ok(None),
    };
    let walk = walked.as_ref().ok().and_then(Option::as_ref);
    (
        expiry::change(&led.pointer, local, walk, committed()),
        walked.map(drop),
    )
}

/// Evaluates retention on the local log. Blocks.
fn local(led: &Led, limits: Limits) -> Result<Local, TierError> {
    let view = led.partition.view();
    let committed = Offset(led.partition.high_watermark());
    let Limits {
        retention, now_ms, ..
    } = limits.of_log(&led.pointer, view.local_start().0);
    Ok(Local {
        expired_end: view.expired_end(retention, committed, now_ms)?,
        bytes: view.bytes_from(led.pointer.end)? as i64,
        start: view.local_start().0,
    })
}

/// Walks over the expired objects, oldest first. `None` if the oldest is known not to be expired.
async fn walk(
    tier: &Tier,
    led: &Led,
    limits: Limits,
    local: Local,
    oldest: &mut Oldest,
) -> Result<Option<Walk>, TierError> {
    let pointer = &*led.pointer;
    let folder = led.folder();
    let known = oldest
        .get(&folder)
        .filter(|(start, _)| *start == pointer.start);
    let stays = |(_, first): &(i64, Entry)| !limits.is_expired(first, pointer.bytes + local.bytes);
    if pointer.manifest.is_none() || known.is_some_and(stays) {
        return Ok(None);
    }
    let bucket = tier.bucket()?;
    let manifest = bucket.manifest(pointer).await?;
    let mut walk = Walk::new(limits, pointer, &manifest, local);
    for (index, entry) in manifest
        .entries()
        .enumerate()
        .filter(|it| pointer.start < it.1.end)
    {
        let page = match manifest.pages.get(index) {
            Some(page) => Some(bucket.objects_in(pointer, page).await?),
            None => None,
        };
        let objects = page
            .as_ref()
            .map_or_else(|| std::slice::from_ref(entry), |it| &it.objects);
        if let ControlFlow::Break(first) = walk.pass(objects) {
            oldest.insert(folder, (walk.start(), first.clone()));
            break;
        }
    }
    Ok(Some(walk))
}
