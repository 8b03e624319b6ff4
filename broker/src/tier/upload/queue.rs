//! Schedules the uploads of segment objects. At each tick it plans for every partition that this
//! broker leads: it commits the changes that need only the metadata, such as a new log start
//! offset, and queues the uploads that are due.
//!
//! The partition that has waited longest goes first. One upload has a limited size, so a long
//! backlog does not starve other partitions.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_metadata::Phase;
use odradek_tier::{
    names::Folder,
    plan::{
        change::Change,
        upload::{self as plan, Cause, Due},
    },
};
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::{
    adoption, objects,
    repair::{Repaired, repair},
    snapshot::{self, Since},
};
use crate::tier::{
    Tier,
    led::Led,
    problems::{TierError, Work},
};

/// The memory that one upload needs.
const UPLOAD_BYTES: usize = 30 << 20;

/// A partition waits this many ticks after a failure that does not affect the others.
const TICKS_AFTER_FAILURE: u32 = 10;

/// The state that the two loops share.
#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    has_work: Notify,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<(Led, Due)>,
    known: BTreeMap<Folder, PartitionUploads>,
}

/// The upload state of a partition that this broker leads.
#[derive(Clone)]
struct PartitionUploads {
    tried_at: Instant,
    rewritten_at: Instant,
    forced_at: Option<Instant>,
    is_running: bool,
    /// The partition's upload sequence number when an upload last failed, and the error.
    failed: Option<(i64, TierError)>,
    /// The sequence number at which a failed upload may have left orphaned objects. Unlike
    /// `failed`, it outlasts a later upload that finds nothing to do.
    orphans_at: Option<i64>,
}

pub(super) async fn run(tier: &Arc<Tier>) {
    let queue = Queue::default();
    let scheduling = async {
        loop {
            queue.schedule(tier).await;
            sleep(tier.tick()).await;
        }
    };
    // The simulation must be repeatable.
    tokio::join!(biased; queue.work(tier), scheduling);
}

impl Queue {
    async fn schedule(&self, tier: &Arc<Tier>) {
        let image = tier.metadata.image();
        let Some(claim) = image
            .tier
            .bucket()
            .filter(|it| it.phase() != Phase::Restoring)
        else {
            return;
        };
        let led = tier.all_led();
        let is_elected = |folder: &Folder| {
            let topic = image.topic_by_id(folder.topic_id);
            let partition = topic.and_then(|it| it.partition(folder.partition));
            partition.is_some_and(|it| it.leader == Some(tier.config.node_id))
        };
        let known = self.refresh_partitions(&led, is_elected);
        let may_write = tier.may_write(claim);
        let due = if may_write {
            find_due(tier, &led, &known).await
        } else {
            BTreeMap::new()
        };
        let mut changes = Vec::new();
        let mut waiting = Vec::new();
        let mut adopted = Ok(());
        let age = (claim.phase() == Phase::Owner).then(|| tier.upload_age());
        for (led, known) in led.iter().zip(&known) {
            let due = due.get(&led.folder());
            let failed = known.failed.as_ref();
            let failed = failed.filter(|(sequence, _)| *sequence == led.pointer.sequence);
            let is_idle = due.is_none() && !known.is_running && may_write;
            let has_orphans = is_idle && known.orphans_at == Some(led.pointer.sequence);
            let is_backing_off = failed.is_some_and(|(_, error)| {
                !error.stops_all() && !matches!(error, TierError::Outdated)
            }) && known.tried_at.elapsed() < TICKS_AFTER_FAILURE * tier.tick();
            let change = plan::change(led, snapshot::upkeep(tier, led, has_orphans));
            // A higher log start offset does not conflict with an upload. Other changes come first.
            let may_run = !is_backing_off && matches!(change, None | Some(Change::RaiseStart(..)));
            let change = match change {
                Some(change) => confirmed(tier, led, change, &mut adopted).await,
                None => None,
            };
            let change = change.or_else(|| snapshot::lateness(tier, led, age?));
            waiting.extend(
                due.filter(|_| may_run)
                    .map(|due| (known.tried_at, led.clone(), *due)),
            );
            changes.extend(change.map(|it| led.propose(it)));
        }
        tier.note(Work::Adoption, &adopted);
        if due.is_empty() && !known.iter().any(|it| it.is_running) {
            tier.problems.clear(Work::Uploads);
        }
        waiting.sort_by_key(|(tried_at, ..)| *tried_at);
        self.state.lock().waiting = waiting
            .into_iter()
            .map(|(_, led, due)| (led, due))
            .collect();
        self.has_work.notify_one();
        // A refused change is planned again at the next tick.
        let _ = tier.commit_changes(&changes).await;
        for led in led.into_iter().filter(|it| !it.is_catching_up) {
            if led.partition.local_start().0 < led.pointer.start.min(led.partition.high_watermark())
            {
                tier.replicas.clean_up(led.partition).await;
            }
        }
    }

    /// Returns the state of each of `led`, and drops that of other partitions. It keeps the state
    /// of a leader that `is_elected` but cannot serve for a while, because nobody else knows its
    /// orphans.
    fn refresh_partitions(
        &self,
        led: &[Led],
        is_elected: impl Fn(&Folder) -> bool,
    ) -> Vec<PartitionUploads> {
        let state = &mut *self.state.lock();
        let now = Instant::now();
        let mut before = std::mem::take(&mut state.known);
        let new = || PartitionUploads {
            tried_at: now,
            rewritten_at: now,
            forced_at: None,
            is_running: false,
            failed: None,
            orphans_at: None,
        };
        let known: Vec<_> = led
            .iter()
            .map(|it| before.remove(&it.folder()).unwrap_or_else(new))
            .collect();
        before.retain(|folder, it| it.is_running || it.orphans_at.is_some() && is_elected(folder));
        state.known = before;
        state
            .known
            .extend(led.iter().map(|it| it.folder()).zip(known.iter().cloned()));
        known
    }

    async fn work(&self, tier: &Tier) {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < tier.transfers_max(UPLOAD_BYTES)
                && let Some((led, due)) = self.begin_next(tier)
            {
                running.push(async move {
                    let uploaded = upload(tier, &led, due).await;
                    self.end(tier, &led, due, uploaded);
                });
            }
            tokio::select! {
                biased; // The simulation must be repeatable.
                Some(()) = running.next() => {}
                () = self.has_work.notified() => {}
            }
        }
    }

    /// The next upload, with the newest pointer.
    fn begin_next(&self, tier: &Tier) -> Option<(Led, Due)> {
        let state = &mut *self.state.lock();
        loop {
            let (planned, due) = state.waiting.pop_front()?;
            let led = tier.led(&planned.partition).filter(|led| {
                let is_same = |it: &Led| (it.epoch, it.uploads, it.pointer.sequence);
                is_same(led) == is_same(&planned)
            });
            let known = state
                .known
                .get_mut(&planned.folder())
                .filter(|it| !it.is_running);
            if let (Some(led), Some(known)) = (led, known) {
                known.is_running = true;
                return Some((led, due));
            }
        }
    }

    fn end(&self, tier: &Tier, led: &Led, due: Due, uploaded: Result<(), TierError>) {
        tier.note(Work::Uploads, &uploaded);
        let after = tier.led(&led.partition);
        let has_grown = after
            .as_ref()
            .is_none_or(|it| led.pointer.end < it.pointer.end);
        let state = &mut *self.state.lock();
        let now = Instant::now();
        if let Some(known) = state.known.get_mut(&led.folder()) {
            known.is_running = false;
            known.tried_at = now;
            known.failed = uploaded.clone().err().map(|it| (led.pointer.sequence, it));
            match (due.cause, &uploaded) {
                (_, Err(_)) => known.orphans_at = Some(led.pointer.sequence),
                (Cause::Rewrite, Ok(())) => known.rewritten_at = now,
                // A repair may have taken its turn.
                (Cause::LocalRetention, Ok(())) if has_grown => known.forced_at = Some(now),
                _ => {}
            }
        }
        let progressed = |it: &Led| (led.pointer.end + 1..due.end).contains(&it.pointer.end);
        match uploaded {
            Err(error) if error.stops_all() => state.waiting.clear(),
            Err(_) => {}
            Ok(()) => {
                let rest = after.filter(progressed);
                let cause = Cause::NewRecords;
                state
                    .waiting
                    .extend(rest.map(|led| (led, Due { cause, ..due })));
            }
        }
    }
}

/// Returns `change`, or the one that must come first if it turns tiering on. A failure of that
/// check goes into `adopted`.
async fn confirmed(
    tier: &Tier,
    led: &Led,
    change: Change,
    adopted: &mut Result<(), TierError>,
) -> Option<Change> {
    if led.is_catching_up {
        let partition = led.partition.identity();
        let end = led.pointer.backup_end();
        tracing::warn!(%partition, end, "remote.log.copy.disable: a partition gives up its backup");
    }
    if !matches!(change, Change::Enable(_)) {
        return Some(change);
    }
    if adopted.as_ref().is_err_and(TierError::stops_all) {
        return None;
    }
    let checked = adoption::check(tier, led, change).await;
    checked.map_err(|error| *adopted = Err(error)).ok()
}

/// The uploads that are due, without those that run.
async fn find_due(
    tier: &Arc<Tier>,
    led: &[Led],
    known: &[PartitionUploads],
) -> BTreeMap<Folder, Due> {
    let idle = led.iter().zip(known).filter(|(led, known)| {
        let has_lost_objects = tier.losses.lock().wants_repair(led.folder());
        !known.is_running && plan::may_be_due(led, &snapshot::log(&led.partition), has_lost_objects)
    });
    let idle: Vec<_> = idle
        .map(|(led, known)| {
            let rewrite = known.rewritten_at.elapsed();
            let forced = known.forced_at.map(|it| it.elapsed());
            (led.clone(), Since { rewrite, forced })
        })
        .collect();
    if idle.is_empty() {
        return BTreeMap::new();
    }
    let planner = Arc::clone(tier);
    let find = move || {
        let would_rewind = LazyCell::new(|| snapshot::would_rewind_groups(&planner));
        let each = idle.iter().filter_map(|(led, since)| {
            let due = snapshot::due(&planner, led, *since, || *would_rewind);
            if due.is_err() {
                planner.note(Work::Uploads, &due);
            }
            Some((led.folder(), due.ok()??))
        });
        each.collect()
    };
    tier.disk.run(find).await.unwrap_or_default()
}

/// Uploads the records that are due, or their first part. A lost manifest is repaired instead.
async fn upload(tier: &Tier, led: &Led, due: Due) -> Result<(), TierError> {
    let intact = match (due.cause, &led.pointer.manifest) {
        (Cause::Rewrite, _) => return objects::append(tier, led, None, due.end).await,
        (Cause::Loss, _) => None,
        (_, None) => Some(Arc::default()),
        (_, Some(id)) => match tier.bucket()?.page(led.folder(), id).await {
            Err(error) if error.is_loss() => None,
            read => Some(read?),
        },
    };
    if intact.is_none() && Box::pin(repair(tier, led)).await? == Repaired::Done {
        return Ok(());
    }
    objects::append(tier, led, intact, due.end).await
}
