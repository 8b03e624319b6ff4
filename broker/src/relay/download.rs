//! The follower's side: decides whether a fetch asks for chunks, and fills in their records.
//!
//! After a failure, the response stays without those records, and the next fetch asks for them
//! directly. Each leader has its own breaker, because one of them may write to another bucket.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use odradek_metadata::features::ZONES;
use odradek_protocol::{
    BrokerId, Records,
    messages::{
        fetch::FetchResponse,
        relay_fetch::{RelayFetchResponse, RelayObject},
    },
};
use odradek_replication::relay::Bypass;
use odradek_tier::{
    relay::{breaker::Breaker, download::Download},
    store::StoreError,
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use super::{
    Relay, Transfers,
    report::{Operation, within},
};
use crate::replica::RelayEndpoint;

/// The fetcher of each leader has one job at a time, and the thread starts each job at once.
pub(super) const QUEUE_MAX: usize = 16;

/// The requests that one download has in flight.
const READS_MAX: usize = 32;

/// The records by their place in the response.
type Downloaded = Result<BTreeMap<i32, Bytes>, StoreError>;

pub(super) type Job = (Vec<RelayObject>, oneshot::Sender<Downloaded>);

/// The fetchers' end of the queue.
#[derive(Debug)]
pub(super) struct Downloader {
    relay: Arc<Relay>,
    jobs: mpsc::Sender<Job>,
    sources: Mutex<BTreeMap<BrokerId, Source>>,
}

#[derive(Debug, Default)]
struct Source {
    breaker: Breaker,
    /// Whether the last response has lacked its records.
    has_failed: bool,
}

impl Downloader {
    pub(super) fn new(relay: Arc<Relay>, jobs: mpsc::Sender<Job>) -> Self {
        Self {
            relay,
            jobs,
            sources: Mutex::default(),
        }
    }

    /// Lets the fetcher move the partitions that the leader sends directly to another connection.
    fn leave_relay(&self, response: &RelayFetchResponse) {
        let topics = response.responses.iter();
        let all = topics.flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)));
        let mut direct = response.direct.iter().peekable();
        for (place, (topic_id, data)) in (0..).zip(all) {
            if let Some(direct) = direct.next_if(|it| it.place == place)
                && let Ok(partition) = self
                    .relay
                    .replicas
                    .replica_by_id(topic_id, data.partition_index)
            {
                partition.relay().go_directly_for(Duration::from_millis(
                    direct.duration_ms.unsigned_abs().into(),
                ));
            }
        }
    }

    async fn download(&self, leader: BrokerId, objects: Vec<RelayObject>) -> Downloaded {
        let wait = self.relay.config.relay.wait;
        let (reply, answer) = oneshot::channel();
        let began = Instant::now();
        let downloaded = within(wait, async {
            // A job that is refused drops its reply.
            let _ = self.jobs.send((objects, reply)).await;
            answer
                .await
                .map_err(|_| StoreError::Failed("the relay has stopped".to_owned()))?
        })
        .await;
        let mut sources = self.sources.lock();
        let source = sources.entry(leader).or_default();
        source.has_failed = downloaded.is_err();
        source.breaker.note(
            downloaded.is_ok(),
            began..Instant::now(),
            self.relay.config.relay.pause(),
        );
        downloaded
    }
}

impl RelayEndpoint for Downloader {
    fn rack_to_name(&self, leader: BrokerId) -> Result<String, Bypass> {
        let image = self.relay.metadata.image();
        if image.metadata_version() < ZONES {
            return Err(Bypass::MetadataVersion);
        }
        self.relay.store()?;
        if let Some(source) = self.sources.lock().get_mut(&leader)
            && (mem::take(&mut source.has_failed)
                || source.breaker.open_until(Instant::now()).is_some())
        {
            return Err(Bypass::Download);
        }
        self.relay.config.rack.clone().ok_or(Bypass::NoRack)
    }

    fn fill(
        &self,
        leader: BrokerId,
        mut response: RelayFetchResponse,
    ) -> BoxFuture<'_, FetchResponse> {
        Box::pin(async move {
            self.leave_relay(&response);
            let objects = mem::take(&mut response.objects);
            let mut response = response.into_plain();
            if objects.is_empty() {
                return response;
            }
            let mut records = self
                .download(leader, objects)
                .await
                .unwrap_or_else(|error| {
                    let cause = format!("{error} (records of broker {leader})");
                    self.relay.report.explain(Bypass::Download, &cause);
                    BTreeMap::new()
                });
            let partitions = response
                .responses
                .iter_mut()
                .flat_map(|it| &mut it.partitions);
            for (place, partition) in (0..).zip(partitions) {
                if let Some(records) = records.remove(&place) {
                    self.relay.report.count_downloaded(records.len());
                    partition.records = Records::Inline(records);
                }
            }
            response
        })
    }

    fn came_directly(&self, reason: Bypass, response: &FetchResponse) {
        let partitions = response.responses.iter().flat_map(|it| &it.partitions);
        let bytes = partitions.map(|it| it.records.len() as u64).sum();
        self.relay.report.count_direct(reason, bytes);
    }
}

/// Runs the jobs until it is dropped.
pub(super) async fn run(transfers: &Transfers, mut queue: mpsc::Receiver<Job>) {
    let jobs = stream::poll_fn(|context| queue.poll_recv(context)).chain(stream::pending());
    let serve = |(objects, mut reply): Job| async move {
        tokio::select! {
            biased; // The simulation must be repeatable.
            () = reply.closed() => {}
            downloaded = read(transfers, objects) => drop(reply.send(downloaded)),
        }
    };
    jobs.for_each_concurrent(None, serve).await;
}

async fn read(transfers: &Transfers, objects: Vec<RelayObject>) -> Downloaded {
    let Transfers {
        relay,
        store,
        budget,
        ..
    } = transfers;
    let download = Download::plan(objects, budget.loan_max());
    let loan = Arc::new(budget.lend_for_response(download.memory_bytes).await);
    let mut reads = Vec::new();
    for read in &download.reads {
        let call = async { store.read(&read.key, Some(read.range.clone())).await };
        reads.push(relay.report.counted(Operation::Get, call));
    }
    let answers: Vec<_> = stream::iter(reads)
        .buffered(READS_MAX)
        .try_collect()
        .await?;
    let records = download.records(&answers)?.into_iter();
    Ok(records
        .map(|(place, records)| (place, loan.attach(records)))
        .collect())
}
