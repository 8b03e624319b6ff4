//! Assigns each followed partition to a task that copies it from its leader.
//!
//! There is one task for each [`Route`], as long as the task has partitions to copy. A
//! partition is assigned when a leader epoch begins, and when it must change its route.
//! The tasks of one fetcher always run on the same thread, because they share their connections.
//!
//! **Invariant:** each followed partition is with a task, in the inbox of a task, or in the list of
//! this module, unless it waits for the end of a long append.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::BrokerId;
use tokio::{runtime::Handle, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::{
    endpoints::{LeaderEndpoint, Route},
    fetcher,
};
use crate::{
    disk::FetcherThread,
    replica::{
        partition::{Partition, worklist::Worklist},
        replicas::Replicas,
    },
};

/// Gives partitions to tasks until `shutdown`.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    leaders: &Arc<dyn LeaderEndpoint>,
    shutdown: &CancellationToken,
) {
    let to_follow = &replicas.services.to_follow;
    let mut inboxes = BTreeMap::<Route, Arc<Worklist<Partition>>>::new();
    let mut threads = BTreeMap::<(BrokerId, u32), Option<FetcherThread>>::new();
    // Dropping the set ends the tasks. Their work on the disk pool is completed.
    let mut tasks = JoinSet::<Route>::new();
    loop {
        tokio::select! {
            biased; // Shutdown first.
            () = shutdown.cancelled() => return,
            Some(ended) = tasks.join_next() => match ended {
                Ok(route) => {
                    // Partitions that came after the task's last check go to a new task.
                    let inbox = inboxes.remove(&route);
                    for partition in inbox.iter().flat_map(|inbox| inbox.take()) {
                        partition.follow();
                    }
                }
                // The disk pool has stopped, and its threads with it.
                Err(error) if error.is_cancelled() => return,
                Err(error) => {
                    // This is a bug. The partitions of the failed task are unknown, so all
                    // partitions are assigned again.
                    tracing::error!(%error, "a task that copies partitions failed");
                    tasks = JoinSet::new();
                    inboxes.clear();
                    for partition in replicas.online() {
                        partition.follow();
                    }
                }
            },
            () = to_follow.has_work() => {}
        }
        let fetchers = replicas.fetchers();
        for partition in to_follow.take() {
            let Some(following) = partition.following() else {
                continue;
            };
            let route = Route::of(&partition, following.leader, fetchers);
            let inbox = inboxes.entry(route).or_insert_with(|| {
                let inbox = Arc::<Worklist<Partition>>::default();
                let thread = threads
                    .entry((route.leader, route.fetcher))
                    .or_insert_with(|| fetcher_thread(replicas))
                    .clone();
                let runtime = thread
                    .as_ref()
                    .map_or_else(Handle::current, |it| it.runtime().clone());
                let replicas = Arc::clone(replicas);
                let leaders = Arc::clone(leaders);
                let its = Arc::clone(&inbox);
                let task = async move {
                    fetcher::run(&replicas, &*leaders, route, &its, thread.as_ref()).await;
                    route
                };
                tasks.spawn_on(task, &runtime);
                inbox
            });
            partition.add_to(inbox);
        }
    }
}

/// The thread for the tasks of a new fetcher. Without one they run on the network threads, and
/// leave their writes to the disk pool.
fn fetcher_thread(replicas: &Replicas) -> Option<FetcherThread> {
    let started = replicas.services.pool.next_fetcher();
    started
        .inspect_err(|error| tracing::warn!(%error, "cannot start a thread: copying is slower"))
        .ok()
}
