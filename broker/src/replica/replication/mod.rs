//! Replication: copies partitions that other brokers lead, and proposes in-sync sets for partitions
//! that this broker leads.
//!
//! Followers fetch records; a leader never sends them by itself. A record passes these modules in
//! this order:
//! - [`followers`]: assigns each partition to a task that copies from its leader.
//! - [`fetcher`]: the task that fetches from one leader. [`session`]: the content of its requests.
//! - [`copying`]: changes the logs here as the leader's response demands.
//!
//! The other modules:
//! - [`isr`]: proposes in-sync sets to the controller.
//! - [`resignation`]: takes replicas out of the in-sync sets if they cannot take records.
//! - [`log_reports`]: tells the controller where logs end, for elections.
//! - [`scrub`]: finds corrupt records in the background, and repairs them from other replicas.
//! - [`endpoints`]: the requests to other brokers, as traits; [`remote`]: the connections.
//!
//! **Invariants:**
//! - Every change of a follower's log names the leader epoch of its request. The partition refuses
//!   the change when this epoch is over. So tasks need not be stopped when roles change.
//! - At most one request at a time is in flight for a partition in one leader epoch.
//! - If the broker follows no partition, replication has only its loops, which wait for work.
//! - Fetched records in memory have one limit for all leaders. A response that holds memory waits
//!   only for its own bytes and for the disk.

mod copying;
pub(super) mod endpoints;
mod fetcher;
mod followers;
mod isr;
mod log_reports;
mod remote;
mod resignation;
mod scrub;
mod session;

use std::sync::Arc;

use odradek_metadata::MetadataImage;
use odradek_replication::ReplicaState;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use super::replicas::Replicas;
use endpoints::Endpoints;

/// Runs replication until `shutdown`.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    endpoints: &Endpoints,
    images: &watch::Receiver<Arc<MetadataImage>>,
    shutdown: &CancellationToken,
) {
    tokio::join!(
        follow_until_disk_fails(replicas, endpoints, shutdown),
        shutdown.run_until_cancelled(scrub::run(replicas, &*endpoints.leaders, images)),
        isr::run(replicas, endpoints, shutdown),
        resignation::run(replicas, &*endpoints.controller, images, shutdown),
        log_reports::run(replicas, &*endpoints.controller, images, shutdown),
    );
}

/// Copies partitions until `shutdown`. When the disk has failed, every replica resigns. The fetches
/// end first, because a fetch would bring an idle replica back into its in-sync set.
async fn follow_until_disk_fails(
    replicas: &Arc<Replicas>,
    endpoints: &Endpoints,
    shutdown: &CancellationToken,
) {
    let interval = replicas.config.liveness.heartbeat_interval;
    tokio::select! {
        biased; // Shutdown first.
        () = followers::run(replicas, &endpoints.leaders, shutdown) => return,
        () = replicas.logs.dir.health().failed() => {}
    }
    // The last in-sync replica cannot resign, so it tries again until another replica has caught
    // up.
    let resign = async {
        loop {
            for partition in replicas.online() {
                partition.update(ReplicaState::cannot_append);
            }
            sleep(interval).await;
        }
    };
    shutdown.run_until_cancelled(resign).await;
}
