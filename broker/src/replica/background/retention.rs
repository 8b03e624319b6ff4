//! Applies retention to all partitions.
//!
//! The leaders first commit their new log starts, so that no crash and no failover brings expired
//! records back. Without a quorum they delete the records all the same, or the disk would fill.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{
    disk::Work,
    replica::{
        partition::Partition, replicas::Replicas, replication::endpoints::ControllerEndpoint,
    },
};

/// How long retention waits for the controller.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(2);

/// The most starts in one request, which becomes one entry of the metadata log.
const STARTS_MAX: usize = 1000;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Retention<'a> {
    pub(super) replicas: &'a Replicas,
    pub(super) controller: &'a dyn ControllerEndpoint,
}

impl Retention<'_> {
    /// Works on several partitions at a time, because each deleted segment costs several syncs.
    pub(super) async fn check_all(&self, shutdown: &CancellationToken) {
        let replicas = self.replicas;
        // The other half of the threads stays free for new logs and truncations.
        let running_max = replicas.services.pool.threads_max(Work::Upkeep).div_ceil(2);
        let partitions = stream::iter(replicas.online()).take_until(shutdown.cancelled());
        let planned = partitions.map(|it| self.plan(it)).buffered(running_max);
        let planned: Vec<_> = planned.collect().await;
        let committed = timeout(COMMIT_TIME_MAX, self.commit(&planned));
        shutdown.run_until_cancelled(committed).await;
        let planned = stream::iter(planned).take_until(shutdown.cancelled());
        let delete = |(partition, end)| replicas.expire(partition, end);
        planned.for_each_concurrent(running_max, delete).await;
    }

    /// Finds the end of the records that retention may delete.
    async fn plan(&self, partition: Arc<Partition>) -> (Arc<Partition>, i64) {
        let planned = Arc::clone(&partition);
        let pool = &self.replicas.services.pool;
        let end = pool.upkeep(move || planned.expired_end()).await;
        // After an error, the deletion meets it again, and reports it.
        (partition, end.ok().and_then(Result::ok).unwrap_or(i64::MAX))
    }

    async fn commit(&self, planned: &[(Arc<Partition>, i64)]) {
        let raised = planned.iter();
        let raised = raised.filter(|(it, end)| (it.local_start().0 + 1..i64::MAX).contains(end));
        let starts: Vec<_> = raised
            .filter_map(|(it, end)| it.propose_start(*end))
            .collect();
        for starts in starts.chunks(STARTS_MAX) {
            if let Err(error) = self.controller.raise_log_starts(starts.to_vec()).await {
                return tracing::debug!(%error, "cannot commit the log starts of retention");
            }
        }
    }
}
