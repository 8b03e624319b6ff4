//! Advances a cluster without injecting faults, and without comparing the logs of its replicas.

use super::{Cluster, READING_MS_MAX};
use crate::{invariants::acknowledged_records, panics};

/// Runs the cluster until `check` succeeds, at most for `limit_ms`.
pub(super) fn until<T>(
    cluster: &mut Cluster,
    limit_ms: u64,
    check: impl Fn(&Cluster) -> Result<T, String>,
) -> Result<T, String> {
    let until_ms = cluster.world.now_ms + limit_ms;
    loop {
        step(cluster)?;
        let checked = check(cluster);
        if checked.is_ok() || until_ms < cluster.world.now_ms {
            return checked;
        }
    }
}

/// The final read of a run without groups.
pub(super) fn read_acknowledged(cluster: &mut Cluster) -> Result<(), String> {
    cluster.read_everything();
    cluster.world.unproven.clear();
    until(cluster, READING_MS_MAX, |it| {
        let unread = || format!("these partitions cannot be read: {:?}", it.world.unread);
        it.world.is_read().then_some(()).ok_or_else(unread)
    })?;
    acknowledged_records::check_end(&cluster.world.history)
}

pub(super) fn step(cluster: &mut Cluster) -> Result<(), String> {
    cluster.world.now_ms += 1;
    cluster.work()?;
    cluster.deliver();
    cluster.serve_clients()?;
    let Cluster {
        world,
        hosts,
        network,
        trace,
        bucket,
        checks,
        ..
    } = cluster;
    if let Some(bucket) = bucket {
        bucket.serve(world, trace);
    }
    checks.look_at_metadata(hosts, network, world)?;
    panics::last().map_or(Ok(()), Err)
}
