//! DescribeLogDirs: the log directory, the space on its file system, and the size of each partition
//! in it (KIP-113, KIP-827). A broker has one log directory. On request, tagged fields add the
//! traffic of each partition (docs/design/replication.md#balance-by-load).

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{self, Path},
    sync::Arc,
};

use odradek_metadata::Duty;
use odradek_protocol::{
    ErrorCode,
    messages::describe_log_dirs::{
        DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsRequest,
        DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
    },
};
use odradek_storage::log_dir::LogDir;
use tokio::time::Instant;

use crate::{
    api::context::RequestContext, diagnostics::error_chain::ErrorChain, replica::Partition,
};

/// Describes the requested partitions. Partitions that are not in the directory are omitted.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let replicas = Arc::clone(&ctx.services.replicas);
    let wanted = request.topics.map(wanted);
    let load_at = request.with_load.then(Instant::now);
    let duty = ctx
        .services
        .metadata
        .image()
        .duty(ctx.services.identity.node_id);
    let describe = move || {
        let mut result = directory(
            replicas.log_dir(),
            &replicas.online(),
            wanted.as_ref(),
            load_at,
        );
        result.is_cordoned = Duty::Cordoned <= duty;
        if load_at.is_some() {
            result.reserved_bytes = replicas.space().report().reserve_bytes as i64;
        }
        result
    };
    // The pool loses a job only when the broker stops, and then no client gets the response.
    let described = ctx.services.disk.run(describe).await;
    DescribeLogDirsResponse {
        results: described.into_iter().collect(),
        ..Default::default()
    }
}

/// Partitions by topic.
type Wanted = BTreeMap<String, BTreeSet<i32>>;

/// Describes the directory and its open partitions that are in `wanted`. `None` selects all of
/// them. With `load_at`, it adds their traffic until that time. Blocks the thread.
fn directory(
    dir: &LogDir,
    open: &[Arc<Partition>],
    wanted: Option<&Wanted>,
    load_at: Option<Instant>,
) -> DescribeLogDirsResult {
    let log_dir = absolute(dir.path());
    if dir.health().offline().is_some() {
        return DescribeLogDirsResult {
            error_code: ErrorCode::KafkaStorageError,
            log_dir,
            ..Default::default()
        };
    }
    let space = dir.disk().space(dir.path());
    let space = space
        .inspect_err(
            |error| tracing::error!(error = %ErrorChain(error), "cannot read the free disk space"),
        )
        .ok();
    let known = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    DescribeLogDirsResult {
        log_dir,
        topics: topics(open, wanted, load_at),
        total_bytes: space.map_or(-1, |space| known(space.total_bytes)),
        usable_bytes: space.map_or(-1, |space| known(space.free_bytes)),
        ..Default::default()
    }
}

/// The absolute path, as Kafka shows it.
pub(super) fn absolute(path: &Path) -> String {
    let absolute = path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute.display().to_string()
}

/// Collects the requested partitions, without duplicates.
fn wanted(topics: Vec<DescribableLogDirTopic>) -> Wanted {
    let mut wanted = Wanted::new();
    for topic in topics {
        wanted
            .entry(topic.topic)
            .or_default()
            .extend(topic.partitions);
    }
    wanted
}

/// Describes the wanted partitions, sorted by topic name and partition index.
fn topics(
    open: &[Arc<Partition>],
    wanted: Option<&Wanted>,
    load_at: Option<Instant>,
) -> Vec<DescribeLogDirsTopic> {
    let mut topics = BTreeMap::<_, BTreeMap<_, _>>::new();
    for partition in open {
        let topic = partition.topic();
        let index = partition.index();
        let is_wanted = |wanted: &Wanted| {
            wanted
                .get(&**topic)
                .is_some_and(|indexes| indexes.contains(&index))
        };
        if wanted.is_none_or(is_wanted) {
            let topic = topics.entry(Arc::clone(topic)).or_default();
            topic.insert(index, describe(partition, load_at));
        }
    }
    topics
        .into_iter()
        .map(|(name, partitions)| DescribeLogDirsTopic {
            name: name.to_string(),
            partitions: partitions.into_values().collect(),
        })
        .collect()
}

fn describe(partition: &Partition, load_at: Option<Instant>) -> DescribeLogDirsPartition {
    let view = partition.view();
    let mut described = DescribeLogDirsPartition {
        partition_index: partition.index(),
        partition_size: i64::try_from(view.size_bytes()).unwrap_or(i64::MAX),
        // The log end offset is read last. It only grows, so it is never below a high watermark
        // that was read earlier.
        offset_lag: (partition.high_watermark() - view.log_end_offset()).max(0),
        ..Default::default()
    };
    if let Some(now) = load_at {
        described.is_leader = partition.is_leader();
        let rates = partition.meter().rates(described.is_leader, now);
        described.measured_ms = rates.measured_for.as_millis() as i64;
        described.produced_per_second = rates.produced as i64;
        described.consumed_per_second = rates.consumed as i64;
    }
    described
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::replica::test_support::{TestBroker, enqueue, records};

    #[tokio::test]
    async fn a_directory_that_failed_says_so_and_nothing_else() {
        odradek_logged_errors::allow("cannot flush");
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[("flush.messages", "1")]).await;
        let describe = |broker: &TestBroker| {
            let replicas = broker.replicas();
            directory(replicas.log_dir(), &replicas.online(), None, None)
        };
        let healthy = describe(&broker);
        assert_eq!(
            (healthy.error_code, healthy.topics.len()),
            (ErrorCode::None, 1)
        );
        broker.disk.fail_syncs();
        let refused = enqueue(&broker.partition("t", 0), records(&["x"])).await;
        assert!(refused.unwrap().is_err());
        let failed = DescribeLogDirsResult {
            error_code: ErrorCode::KafkaStorageError,
            log_dir: "/data".to_owned(),
            ..Default::default()
        };
        assert_eq!(describe(&broker), failed);
        assert_eq!((failed.total_bytes, failed.usable_bytes), (-1, -1));
    }
}
