//! Deletes relay objects: those of this process when their time is over, and all leftovers.

use std::time::Duration;

use futures_util::future::join_all;
use odradek_metadata::features::ZONES;
use odradek_replication::relay::Bypass;
use odradek_tier::relay::{FOLDER, key};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::{
    LIFE_WAITS, SWEEP_WAITS, Transfers,
    report::{Operation, within},
};

/// The deletions in flight. Not every store has a request for many objects.
const DELETIONS_MAX: usize = 32;

/// All brokers find the same leftovers, and some stores stall if many requests wait for one key. So
/// each broker deletes few of them at a time, in an order of its own.
const SWEPT_MAX: usize = 4;

/// The time limit of a deletion or a listing, for which no record waits.
const CALL_TIME_MAX: Duration = Duration::from_secs(20);

/// A stop waits this long for the store. A sweep finds the rest.
const STOP_TIME_MAX: Duration = Duration::from_secs(2);

/// A write that has timed out may land later, so this many empty listings follow the last use.
const SWEEPS_AFTER_USE: u32 = 4;

/// Runs until it is dropped.
pub(super) async fn delete_own(transfers: &Transfers) {
    loop {
        sleep(transfers.relay.config.relay.wait).await;
        delete_due(transfers, Instant::now()).await;
    }
}

pub(super) async fn delete_at_stop(transfers: &Transfers) {
    let all = Instant::now() + LIFE_WAITS * transfers.relay.config.relay.wait;
    let _ = timeout(STOP_TIME_MAX, delete_due(transfers, all)).await;
}

async fn delete_due(transfers: &Transfers, now: Instant) {
    let due: Vec<_> = transfers.garbage.lock().due(now).collect();
    delete(transfers, &due, DELETIONS_MAX).await;
}

/// Lists the folder after the start, and while the relay is in use. Runs until it is dropped.
pub(super) async fn sweep(transfers: &Transfers) {
    let Transfers {
        relay,
        store,
        garbage,
        ..
    } = transfers;
    let mut sweeps_left = 1;
    let mut transferred = 0;
    loop {
        sleep(SWEEP_WAITS * relay.config.relay.wait).await;
        let before = std::mem::replace(&mut transferred, relay.report.transfers());
        let is_used = before < transferred
            || relay
                .replicas
                .online()
                .iter()
                .any(|it| it.relay().is_relayed());
        if is_used || !garbage.lock().is_empty() {
            sweeps_left = SWEEPS_AFTER_USE;
        }
        if sweeps_left == 0 || relay.metadata.image().metadata_version() < ZONES {
            continue;
        }
        let listing = within(CALL_TIME_MAX, store.list(FOLDER));
        match relay.report.counted(Operation::List, listing).await {
            Ok(listing) => {
                sweeps_left -= 1;
                let mut leftovers = garbage.lock().leftovers(&listing);
                let count = leftovers.len();
                let me = relay.config.node_id.0 as usize;
                leftovers.rotate_left(me * 3 * SWEPT_MAX % count.max(1));
                delete(transfers, &leftovers, SWEPT_MAX).await;
            }
            Err(error) if is_used => relay.report.explain(Bypass::Deletion, &error),
            Err(_) => {}
        }
    }
}

/// Gives up for now when a whole group of deletions fails.
async fn delete(transfers: &Transfers, ids: &[Uuid], group_size: usize) {
    let Transfers {
        relay,
        store,
        garbage,
        ..
    } = transfers;
    let delete_one = |id: Uuid| async move {
        let key = key(id);
        let deletion = within(CALL_TIME_MAX, store.delete(&key));
        let deleted = relay.report.counted(Operation::Delete, deletion).await;
        match &deleted {
            Ok(()) => garbage.lock().deleted(id),
            Err(error) => relay.report.explain(Bypass::Deletion, error),
        }
        relay.report.count_objects(garbage.lock().own_count());
        deleted.is_ok()
    };
    for group in ids.chunks(group_size) {
        if !join_all(group.iter().copied().map(delete_one))
            .await
            .contains(&true)
        {
            return;
        }
    }
}
