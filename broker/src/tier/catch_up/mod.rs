//! Downloads the records that a newly elected leader lacks but the bucket has: after a restore, a
//! lost disk, or the election of a replica that was behind. The partition serves no client until
//! its leader has caught up.
//!
//! Remote segments of a tiered topic stay in the bucket. The log gets only the producer state and
//! the leader epochs at their end, and the records after them.
//!
//! - [`sources`]: downloads in two stages: each partition's segment objects, then the *tails*
//!   (backup objects with the newest records of many partitions) once for all partitions
//! - [`refill`]: compares one log with these batches, and appends them
//!
//! Every attempt continues from the current log end, so a failure or a crash repeats little work.

mod refill;
mod sources;

use std::collections::{BTreeSet, VecDeque};

use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_metadata::Phase;
use odradek_tier::names::Folder;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{MissedTickBehavior, interval},
};

use self::refill::Refill;
use super::{
    Tier,
    led::Led,
    problems::{TierError, Work},
};

/// The memory that a partition needs while it reads its segment objects.
const PARTITION_BYTES: usize = 16 << 20;

/// The state that the two stages share.
#[derive(Default)]
struct Stages {
    /// The partitions in one of the stages.
    active: Mutex<BTreeSet<Folder>>,
    /// The partitions that have finished their segment objects, and wait for the tails.
    ready: Mutex<Vec<Refill>>,
    has_ready: Notify,
}

pub(super) async fn run(tier: &Tier) {
    let stages = Stages::default();
    // The simulation must be repeatable.
    tokio::join!(biased; stages.read_objects(tier), stages.read_tails(tier));
}

impl Stages {
    async fn read_objects(&self, tier: &Tier) {
        let mut waiting = VecDeque::<Led>::new();
        let mut running = FuturesUnordered::new();
        let mut ticks = interval(tier.tick());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            while running.len() < tier.transfers_max(PARTITION_BYTES)
                && let Some(led) = waiting.pop_front()
            {
                let folder = led.folder();
                if self.active.lock().insert(folder) {
                    running.push(async move { (folder, sources::read_objects(tier, led).await) });
                }
            }
            tokio::select! {
                biased; // The simulation must be repeatable.
                Some((folder, read)) = running.next() => match read {
                    Ok(refill) => {
                        self.ready.lock().push(refill);
                        self.has_ready.notify_one();
                    }
                    Err(error) => {
                        waiting.retain(|_| !error.stops_all());
                        self.end(tier, folder, &Err(error));
                    }
                },
                () = tier.catch_up_wanted.notified() => waiting = self.not_started(tier),
                _ = ticks.tick() => waiting = self.not_started(tier),
            }
        }
    }

    /// The partitions that must catch up, and are in neither stage yet.
    fn not_started(&self, tier: &Tier) -> VecDeque<Led> {
        if tier.partitions_catching_up() == 0 {
            tier.problems.clear(Work::CatchUp);
            return VecDeque::new();
        }
        if tier.metadata.image().tier.phase() == Some(Phase::Restoring) {
            return VecDeque::new();
        }
        let led = tier.all_led().into_iter();
        let active = self.active.lock();
        led.filter(|it| {
            it.is_catching_up && !it.pointer.is_copying() && !active.contains(&it.folder())
        })
        .collect()
    }

    /// One pass over the tails serves all partitions that are ready.
    async fn read_tails(&self, tier: &Tier) {
        loop {
            self.has_ready.notified().await;
            let ready = std::mem::take(&mut *self.ready.lock());
            let (refills, failed) = sources::read_tails(tier, ready).await;
            for (folder, error) in failed {
                self.end(tier, folder, &Err(error));
            }
            for refill in refills {
                let finished = refill.finish(tier).await;
                self.end(tier, refill.led.folder(), &finished);
            }
        }
    }

    fn end(&self, tier: &Tier, folder: Folder, result: &Result<(), TierError>) {
        self.active.lock().remove(&folder);
        if result.is_err() {
            tier.note(Work::CatchUp, result);
        }
    }
}
