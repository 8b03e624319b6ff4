//! Fetches the records of the mirror partitions that this broker leads from their source cluster,
//! and appends the batches unchanged. Followers then replicate them as usual.
//!
//! [`Fetchers`] follows the metadata, and runs these tasks for each mirror, around one [`context`]:
//! - [`router`]: tracks the source's partition leaders, with [`routing`].
//! - [`fetcher`]: the fetch loop for one source broker. An [`attempt`] is one partition of a fetch.
//! - [`follow_up`]: sends more requests, with [`reader`], if a response is ambiguous.
//! - [`overlap`]: compares our last batch with the source's after an interruption.
//! - [`divergence`]: finds the first offset at which the two logs differ.
//! - [`second_read`]: reads a compacted partition again, to check that no tombstone was missed.
//! - [`reporter`]: sends failures, leader epochs and progress to the controller.
//!
//! Their decisions are in [`odradek_mirror::fetch`].
//!
//! **Invariant:** the next fetch offset is the local log end offset, so a new leader needs no
//! checkpoint.

mod attempt;
mod context;
mod divergence;
mod fetcher;
mod follow_up;
mod overlap;
mod reader;
mod reporter;
mod router;
mod routing;
mod second_read;

use std::{collections::BTreeMap, sync::Arc};

use odradek_config::Config;
use odradek_connection::budget::ResponseBudget;
use odradek_metadata::{MetadataImage, mirror::MirrorRecord};
use odradek_mirror::fetch::{last_values, problem, rules, session, state, throttle};
use odradek_protocol::messages::{
    broker_document::MIRROR_BLANKS,
    mirror_progress::{OpenTransaction, PartitionProgress},
};
use parking_lot::Mutex;
use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::source::Sources;
use crate::{disk::DiskPool, metadata::MetadataHandle, replica::Replicas};
use context::{Context, Key, Local, PartitionCopy, empty_at, is_first_copy, is_verified};
use session::SourcePartition;

/// The fetch tasks of all mirrors on this broker.
#[derive(Debug)]
pub(crate) struct Fetchers {
    local: Arc<Local>,
    sources: Arc<Sources>,
    /// The mirrors that have partitions to copy here, by name.
    running: Mutex<BTreeMap<String, Running>>,
}

/// The tasks of one mirror. They end when this is dropped.
#[derive(Debug)]
struct Running {
    context: Arc<Context>,
    task: AbortHandle,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Fetchers {
    pub(crate) fn new(
        config: &Arc<Config>,
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        sources: &Arc<Sources>,
    ) -> Arc<Self> {
        Arc::new(Self {
            local: Arc::new(Local {
                config: Arc::clone(config),
                metadata: metadata.clone(),
                replicas: Arc::clone(replicas),
                disk: Arc::clone(disk),
                second_read: tokio::sync::Mutex::default(),
            }),
            sources: Arc::clone(sources),
            running: Mutex::default(),
        })
    }

    /// Copies until `stop`. The responses take their memory from `budget`.
    pub(crate) async fn run(self: Arc<Self>, budget: Arc<ResponseBudget>, stop: CancellationToken) {
        let mut acted = self.local.metadata.acted().watch();
        let mut tasks = JoinSet::new();
        loop {
            let has_mirrors = self.follow(&budget, &mut tasks);
            tokio::select! {
                biased; // The stop first.
                () = stop.cancelled() => break,
                Ok(()) = acted.changed() => {}
                // A repair opens a log without a change of the metadata.
                () = sleep(self.local.config.mirror.sync_interval), if has_mirrors => {}
            }
            while tasks.try_join_next().is_some() {}
        }
        self.running.lock().clear();
        tasks.shutdown().await;
    }

    /// Starts and ends tasks as the metadata says. Returns whether there is a mirror.
    fn follow(&self, budget: &Arc<ResponseBudget>, tasks: &mut JoinSet<()>) -> bool {
        let image = self.local.metadata.image();
        self.sources
            .retain(|name| image.mirrors.get(name).is_some());
        let mut running = self.running.lock();
        let mut before = std::mem::take(&mut *running);
        for mirror in image.mirrors.iter() {
            let MirrorRecord {
                name,
                settings,
                source_cluster_id,
                ..
            } = &**mirror;
            let (copies, all) = self.copies(&image, name);
            if copies.is_empty() {
                continue;
            }
            let source =
                self.sources
                    .get(name, &settings.bootstrap_servers, Some(source_cluster_id));
            let fits =
                |it: &Running| Arc::ptr_eq(&it.context.source, &source) && !it.task.is_finished();
            let started = before.remove(name).filter(fits).unwrap_or_else(|| {
                let context = Context::new(&self.local, source, budget);
                let task = tasks.spawn(copy_records(Arc::clone(&context)));
                Running { context, task }
            });
            started
                .context
                .throttle
                .lock()
                .share(settings.bytes_per_second, copies.len(), all);
            started.context.assign(copies);
            running.insert(name.clone(), started);
        }
        !image.mirrors.is_empty()
    }

    /// The partitions that this broker copies for `mirror`, and their number on all brokers.
    fn copies(&self, image: &MetadataImage, mirror: &str) -> (Vec<PartitionCopy>, usize) {
        let mut copies = Vec::new();
        let mut all = 0;
        for record in image.mirrors.topics_of(mirror) {
            let Some(topic) = image.topic_by_id(record.topic_id) else {
                continue;
            };
            for (index, placed) in (0..).zip(&topic.partitions) {
                if !image.mirrors.is_fetching(topic.id, index) {
                    continue;
                }
                all += 1;
                if placed.leader == Some(self.local.config.node_id)
                    && let Ok(partition) = self.local.replicas.replica_by_id(topic.id, index)
                {
                    let topic_id = record.source_topic_id;
                    let topic = Arc::clone(&topic.name);
                    copies.push(PartitionCopy::new(
                        SourcePartition {
                            topic_id,
                            index,
                            topic,
                        },
                        partition,
                    ));
                }
            }
        }
        (copies, all)
    }

    /// The partition reports for a mirror's coordinator. For the `kind` [`MIRROR_BLANKS`], these
    /// are all led partitions that have never had a record. Otherwise they are the progress of
    /// `mirror`.
    pub(crate) fn reports(&self, kind: i8, mirror: &str) -> Vec<PartitionProgress> {
        if kind != MIRROR_BLANKS {
            return self.progress(mirror);
        }
        let blank = self.local.replicas.online().into_iter().filter_map(|it| {
            let leader_epoch = it.leads_in()?.0;
            (it.view().log_end_offset() == 0).then(|| PartitionProgress {
                topic_id: it.identity().topic_id,
                partition: it.index(),
                leader_epoch,
                ..PartitionProgress::default()
            })
        });
        blank.collect()
    }

    /// The partitions of `mirror` that this broker leads, also paused, failed and promoted ones.
    fn progress(&self, mirror: &str) -> Vec<PartitionProgress> {
        let image = self.local.metadata.image();
        let context = self
            .running
            .lock()
            .get(mirror)
            .map(|it| Arc::clone(&it.context));
        let topics = image
            .mirrors
            .topics_of(mirror)
            .filter_map(|it| image.topic_by_id(it.topic_id));
        let keys =
            topics.flat_map(|it| (0..it.partitions.len() as i32).map(|index| (it.id, index)));
        keys.filter_map(|key| self.progress_of(&image, context.as_deref(), key))
            .collect()
    }

    fn progress_of(
        &self,
        image: &MetadataImage,
        context: Option<&Context>,
        key: Key,
    ) -> Option<PartitionProgress> {
        let partition = self.local.replicas.partition_by_id(key.0, key.1).ok()?;
        // Once fetching has stopped and the log is committed, these values are final in the epoch.
        let epoch = partition.leads_in()?;
        let position = partition.mirror().mirror_position();
        let is_settled = position.is_some_and(|it| it.is_settled);
        let has_begun = position.is_none_or(|it| !it.is_blank) || empty_at(image, key).is_some();
        let open = partition
            .view()
            .open_transactions()
            .into_iter()
            .filter_map(|it| {
                Some(OpenTransaction {
                    producer_id: it.producer_id,
                    first_offset: it.transaction_start?,
                })
            });
        let copy = context.and_then(|it| it.copies.read().get(&key).cloned());
        let (source_end, problem, is_checked) = copy.map_or((None, None, true), |copy| {
            let state = copy.state.lock();
            let is_checked = state.is_compared && !state.has_unverified_gap();
            (
                state.source_end(),
                state.problem(Instant::now()),
                is_checked,
            )
        });
        let progress = PartitionProgress {
            topic_id: key.0,
            partition: key.1,
            leader_epoch: epoch.0,
            high_watermark: partition.high_watermark(),
            source_end: source_end.unwrap_or(-1),
            is_verified: has_begun
                && is_checked
                && !is_first_copy(image, key)
                && is_verified(image, &partition),
            is_settled,
            open_transactions: open.collect(),
            problem: problem.unwrap_or_default(),
        };
        (partition.leads_in() == Some(epoch)).then_some(progress)
    }
}

async fn copy_records(context: Arc<Context>) {
    tokio::join!(
        router::run(&context),
        reporter::run(&context),
        second_read::run(&context)
    );
}
