//! Deletes the temporary objects through which the [relay](super) replicates records.
//!
//! A broker deletes its own objects after a fixed lifetime, and at shutdown. A periodic *sweep*
//! lists the relay's prefix in the bucket, and deletes *orphans*: objects that stayed after a
//! crash, or whose upload completed after its timeout. Any broker may delete any object, because a
//! follower that misses one fetches the records from the leader.

use std::time::Duration;

use futures_util::future::join_all;
use odradek_replication::relay::Bypass;
use odradek_tier::relay::{FOLDER, key};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::{
    OBJECT_LIFETIME_WAITS, SWEEP_INTERVAL_WAITS, Transfers,
    report::{Operation, with_timeout},
};

/// The maximum number of concurrent DELETE requests. Not every store has a bulk delete.
const DELETIONS_MAX: usize = 32;

/// The same for orphans. All brokers find the same ones, and some stores stall if many requests
/// wait for one key. So each broker deletes few at a time, in an order of its own.
const ORPHAN_DELETIONS_MAX: usize = 4;

/// The timeout of a DELETE or a LIST. It can be long, because no record waits for them.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A shutdown spends at most this long on deletions. A later sweep finds the rest.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A PUT that has timed out may still complete, so this many sweeps follow the last use.
const SWEEPS_AFTER_USE: u32 = 4;

/// Deletes the expired objects of this process. Runs until it is dropped.
pub(super) async fn delete_own(transfers: &Transfers) {
    loop {
        sleep(transfers.relay.config.relay.wait).await;
        delete_due(transfers, Instant::now()).await;
    }
}

pub(super) async fn delete_at_stop(transfers: &Transfers) {
    let all = Instant::now() + OBJECT_LIFETIME_WAITS * transfers.relay.config.relay.wait;
    let _ = timeout(SHUTDOWN_TIMEOUT, delete_due(transfers, all)).await;
}

async fn delete_due(transfers: &Transfers, now: Instant) {
    let due: Vec<_> = transfers.garbage.lock().due(now).collect();
    delete(transfers, &due, DELETIONS_MAX).await;
}

/// Deletes orphans, once after startup and then while the relay is in use. Runs until it is
/// dropped.
pub(super) async fn sweep(transfers: &Transfers) {
    let Transfers { relay, garbage, .. } = transfers;
    let mut sweeps_left = 1;
    let mut transferred = 0;
    loop {
        sleep(SWEEP_INTERVAL_WAITS * relay.config.relay.wait).await;
        let before = std::mem::replace(&mut transferred, relay.report.transfers());
        let is_used =
            before < transferred || relay.replicas.online().iter().any(|it| it.is_relayed());
        if is_used || !garbage.lock().is_empty() {
            sweeps_left = SWEEPS_AFTER_USE;
        }
        if sweeps_left == 0 {
            continue;
        }
        let listing = with_timeout(REQUEST_TIMEOUT, transfers.store.list(FOLDER));
        match relay.report.counted(Operation::List, listing).await {
            Ok(listing) => {
                sweeps_left -= 1;
                let mut orphans = garbage.lock().orphans(&listing);
                let count = orphans.len();
                let me = relay.config.node_id.0 as usize;
                orphans.rotate_left(me * 3 * ORPHAN_DELETIONS_MAX % count.max(1));
                delete(transfers, &orphans, ORPHAN_DELETIONS_MAX).await;
            }
            Err(error) if is_used => relay.report.note_error(Bypass::Deletion, &error),
            Err(_) => {}
        }
    }
}

/// Deletes `group_size` objects at a time. Gives up for now if a whole group fails.
async fn delete(transfers: &Transfers, ids: &[Uuid], group_size: usize) {
    let Transfers { relay, garbage, .. } = transfers;
    let delete_one = |id: Uuid| async move {
        let key = key(id);
        let deletion = with_timeout(REQUEST_TIMEOUT, transfers.store.delete(&key));
        let deleted = relay.report.counted(Operation::Delete, deletion).await;
        match &deleted {
            Ok(()) => garbage.lock().deleted(id),
            Err(error) => relay.report.note_error(Bypass::Deletion, error),
        }
        relay.report.count_objects(garbage.lock().own_count());
        deleted.is_ok()
    };
    for group in ids.chunks(group_size) {
        let are_deleted = join_all(group.iter().copied().map(delete_one)).await;
        if !are_deleted.contains(&true) {
            return;
        }
    }
}
