//! The follower's side of the [relay](super): downloads replicated records from object storage.
//!
//! Before each fetch, [`Downloader`] decides whether the replica fetcher asks for *chunks* (byte
//! ranges of the leader's objects) in place of records. It then has the relay thread download them,
//! and puts the records into the response, so the fetcher appends them as usual.
//!
//! After a failed download, the response lacks those records, and the next fetch asks the leader to
//! send them directly. Each leader has its own circuit breaker, because one of them may be
//! configured with another bucket.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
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
    report::{Operation, with_timeout},
};
use crate::replica::RelayEndpoint;

/// The capacity of the job queue. Each leader's fetcher has one job at a time, and the relay thread
/// starts each job at once.
pub(super) const QUEUE_MAX: usize = 16;

/// The maximum number of concurrent GET requests of one download.
const READS_MAX: usize = 32;

/// The records of each partition, by its index (`place`) among all partitions of the response.
type Downloaded = Result<BTreeMap<i32, Bytes>, StoreError>;

pub(super) type Job = (Vec<RelayObject>, oneshot::Sender<Downloaded>);

/// The replica fetchers' handle to the relay thread.
#[derive(Debug)]
pub(super) struct Downloader {
    relay: Arc<Relay>,
    jobs: mpsc::Sender<Job>,
    leaders: Mutex<BTreeMap<BrokerId, LeaderState>>,
}

#[derive(Debug, Default)]
struct LeaderState {
    breaker: Breaker,
    /// Whether the last download failed, so that the next fetch must ask for records.
    has_failed: bool,
}

impl Downloader {
    pub(super) fn new(relay: Arc<Relay>, jobs: mpsc::Sender<Job>) -> Self {
        Self {
            relay,
            jobs,
            leaders: Mutex::default(),
        }
    }

    /// Takes partitions out of the relay for as long as the leader asks. The fetcher then moves
    /// them to another connection.
    fn apply_direct_partitions(&self, response: &RelayFetchResponse) {
        let replicas = &self.relay.replicas;
        let topics = response.responses.iter();
        let all = topics.flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)));
        let mut direct = response.direct.iter().peekable();
        for (place, (topic_id, data)) in (0..).zip(all) {
            if let Some(direct) = direct.next_if(|it| it.place == place)
                && let Ok(partition) = replicas.replica_by_id(topic_id, data.partition_index)
            {
                let duration = Duration::from_millis(direct.duration_ms.unsigned_abs().into());
                partition.relay().go_directly_for(duration);
            }
        }
    }

    async fn download(&self, leader: BrokerId, objects: Vec<RelayObject>) -> Downloaded {
        let wait = self.relay.config.relay.wait;
        let (reply, answer) = oneshot::channel();
        let began = Instant::now();
        let downloaded = with_timeout(wait, async {
            // A job that is refused drops its reply.
            let _ = self.jobs.send((objects, reply)).await;
            answer
                .await
                .map_err(|_| StoreError::Failed("the relay has stopped".to_owned()))?
        })
        .await;
        let mut leaders = self.leaders.lock();
        let state = leaders.entry(leader).or_default();
        state.has_failed = downloaded.is_err();
        let pause = self.relay.config.relay.pause();
        let time = began..Instant::now();
        state.breaker.note(downloaded.is_ok(), time, pause);
        downloaded
    }
}

impl RelayEndpoint for Downloader {
    fn rack_for_fetch(&self, leader: BrokerId) -> Result<String, Bypass> {
        self.relay.store()?;
        if let Some(state) = self.leaders.lock().get_mut(&leader)
            && (mem::take(&mut state.has_failed)
                || state.breaker.open_until(Instant::now()).is_some())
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
            self.apply_direct_partitions(&response);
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
                    self.relay.report.note_error(Bypass::Download, &cause);
                    BTreeMap::new()
                });
            let topics = response.responses.iter_mut();
            let partitions = topics.flat_map(|it| &mut it.partitions);
            for (place, partition) in (0..).zip(partitions) {
                if let Some(records) = records.remove(&place) {
                    self.relay.report.count_downloaded(records.len());
                    partition.records = Records::Inline(records);
                }
            }
            response
        })
    }

    fn count_direct_response(&self, reason: Bypass, response: &FetchResponse) {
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
    let Transfers { store, budget, .. } = transfers;
    let download = Download::plan(objects, budget.loan_max());
    let loan = Arc::new(budget.lend_for_response(download.memory_bytes).await);
    let mut reads = Vec::new();
    for read in &download.reads {
        let call = async { store.read(&read.key, Some(read.range.clone())).await };
        reads.push(transfers.relay.report.counted(Operation::Get, call));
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
