//! Advances a cluster without injecting faults, and without comparing the logs of its replicas.

use super::Cluster;
use crate::panics;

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
