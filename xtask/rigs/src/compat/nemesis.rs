//! Kills one broker of a cluster after the other while clients run.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use anyhow::anyhow;
use odradek_harness::cluster::Cluster;

/// How long all brokers run between two kills, so that clients make progress.
const PEACE: Duration = Duration::from_secs(5);

/// How long a killed broker stays down.
pub(super) const ABSENCE: Duration = Duration::from_secs(2);

/// Calls `work` with the addresses of all brokers, and meanwhile kills and restarts them in turn.
pub(super) fn beside<T>(
    mut cluster: Cluster,
    work: impl FnOnce(&str) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let servers = cluster.bootstrap_servers();
    thread::scope(|scope| {
        let (done, is_done) = mpsc::channel::<()>();
        let killing = scope.spawn(move || {
            for victim in cluster.ids().into_iter().cycle() {
                if is_done.recv_timeout(PEACE) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
                cluster.kill(victim)?;
                thread::sleep(ABSENCE);
                cluster.spawn(victim)?;
                cluster.wait_until_ready(victim)?;
            }
            anyhow::Ok(cluster)
        });
        let outcome = work(&servers);
        drop(done);
        let cluster = killing
            .join()
            .map_err(|_| anyhow!("the nemesis panicked"))??;
        cluster.check_logs().and(outcome)
    })
}
