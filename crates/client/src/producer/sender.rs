//! Decides when batches are sent: takes complete batches, assigns them to brokers, and handles the
//! responses.
//!
//! One task, the only writer of the lanes. It never waits for the network, because couriers send
//! the requests.

use std::{collections::HashMap, sync::Arc, time::Duration};

use odradek_protocol::{
    ErrorCode,
    messages::{
        init_producer_id::InitProducerIdRequest,
        produce::{PartitionProduceResponse, ProduceResponse},
    },
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::{
    accumulator::{Accumulator, NextBatch},
    batch::Identity,
    config::ProducerConfig,
    courier::{self, Answer, Item, Returned, Shipment, Terms},
    delivery::Delivered,
    lane::{Lane, Next, Parcel},
    partitioner::Partitioner,
    transactional::membership::Membership,
};
use crate::{
    TopicPartition,
    cluster::{Cluster, image::Wanted, staleness::Staleness},
    error::Error,
};

/// The most responses that are queued for the sender. Couriers wait while the queue is full.
const RETURNS_MAX: usize = 64;

/// How long the sender sleeps when nothing is due, at most.
const SLEEP_MAX: Duration = Duration::from_mins(1);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Sender {
    cluster: Arc<Cluster>,
    config: Arc<ProducerConfig>,
    accumulator: Arc<Accumulator>,
    partitioner: Arc<dyn Partitioner>,
    lanes: HashMap<TopicPartition, Lane>,
    couriers: HashMap<i32, Courier>,
    returns: (mpsc::Sender<Returned>, mpsc::Receiver<Returned>),
    errands: (mpsc::Sender<Errand>, mpsc::Receiver<Errand>),
    /// The transaction to which all records belong.
    transaction: Option<Arc<Membership>>,
    /// The identity that lanes begin with.
    identity: Option<Identity>,
    /// The cluster of the last metadata. Another cluster gives out the same producer ids.
    cluster_id: Option<String>,
    /// Whether a request for a new producer id is in flight.
    is_identifying: bool,
    /// The earliest time for the next request for a producer id.
    identify_not_before: Instant,
    staleness: Staleness,
    stop: CancellationToken,
}

/// The sender's end of a courier.
#[derive(Debug)]
struct Courier {
    orders: mpsc::Sender<Shipment>,
    under_way: usize,
}

/// The result of a background request to the cluster.
#[derive(Debug)]
enum Errand {
    Identified(Result<Identity, Error>),
    Refreshed(Result<(), Error>),
}

impl Sender {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        config: Arc<ProducerConfig>,
        accumulator: Arc<Accumulator>,
        partitioner: Arc<dyn Partitioner>,
        transaction: Option<Arc<Membership>>,
        stop: CancellationToken,
    ) -> Self {
        let now = Instant::now();
        Self {
            staleness: Staleness::new(&config.client, now),
            cluster,
            config,
            accumulator,
            partitioner,
            lanes: HashMap::new(),
            couriers: HashMap::new(),
            returns: mpsc::channel(RETURNS_MAX),
            errands: mpsc::channel(2),
            identity: transaction.as_ref().map(|it| it.identity),
            transaction,
            cluster_id: None,
            is_identifying: false,
            identify_not_before: now,
            stop,
        }
    }

    /// Sends until the accumulator is closed and everything has its outcome, or until `stop`.
    pub(crate) async fn run(mut self) {
        while !self.is_done() {
            let now = Instant::now();
            self.expire(now);
            self.follow_cluster();
            let wake_at = self.dispatch(now);
            self.refresh(now);
            tokio::select! {
                () = self.stop.cancelled() => break,
                Some(returned) = self.returns.1.recv() => self.receive(returned),
                Some(errand) = self.errands.1.recv() => self.finish(errand),
                () = self.accumulator.wake.notified() => {}
                () = sleep_until(wake_at) => {}
            }
        }
        // The remaining batches are dropped, which fails them with `Error::Closed`.
    }

    fn is_done(&self) -> bool {
        self.accumulator.is_closed()
            && self.accumulator.is_empty()
            && self.lanes.values().all(Lane::is_idle)
    }

    /// Gives up the producer ids of an earlier cluster.
    fn follow_cluster(&mut self) {
        let image = self.cluster.image();
        if image.cluster_id.is_none() || image.cluster_id == self.cluster_id {
            return;
        }
        let earlier = std::mem::replace(&mut self.cluster_id, image.cluster_id.clone());
        if earlier.is_some() && self.config.idempotence && self.transaction.is_none() {
            self.identity = None;
            for lane in self.lanes.values_mut() {
                lane.leave_cluster();
            }
        }
    }

    /// Fails the batches that have waited longer than `delivery.timeout.ms`.
    fn expire(&mut self, now: Instant) {
        let timeout = self.config.delivery_timeout;
        let Some(begun_before) = now.checked_sub(timeout) else {
            return;
        };
        let error = |place: &TopicPartition, last: Option<Error>| Error::TimedOut {
            what: format!("send to {place}"),
            after: timeout,
            last: Box::new(last.unwrap_or(Error::Unanswered)),
        };
        for (place, batch) in self.accumulator.take_begun_before(begun_before) {
            let lane = self.lanes.get(&place);
            let last = lane.and_then(|lane| lane.last_error.clone());
            batch.fail(error(&place, last));
        }
        for (place, lane) in &mut self.lanes {
            for parcel in lane.take_expired(begun_before) {
                let error = error(place, lane.last_error.clone());
                parcel.batch.tell(Err(error));
            }
        }
    }

    /// Sends all batches that are ready. Returns the time of the next check.
    fn dispatch(&mut self, now: Instant) -> Instant {
        loop {
            let (shipments, wake_at) = self.load_all(now);
            if shipments.is_empty() {
                return wake_at.min(self.staleness.wake_at());
            }
            for shipment in shipments.into_values() {
                self.order(shipment);
            }
        }
    }

    /// Puts at most one batch of each partition into the shipments. Also returns the next time at
    /// which a timer may make more batches ready.
    fn load_all(&mut self, now: Instant) -> (HashMap<i32, Shipment>, Instant) {
        let busy = self.lanes.iter().filter(|(_, lane)| !lane.is_idle());
        let mut places: HashMap<TopicPartition, Option<NextBatch>> =
            busy.map(|(place, _)| (place.clone(), None)).collect();
        let fresh = self.accumulator.next_batches(now).into_iter();
        places.extend(fresh.map(|(place, next)| (place, Some(next))));
        let mut wake_at = now + SLEEP_MAX;
        if !places.is_empty() {
            // Wake up often enough to expire batches after `delivery.timeout.ms`.
            let looks = self.config.delivery_timeout / 20 + Duration::from_millis(10);
            wake_at = wake_at.min(now + looks);
        }
        // Shuffle, so that a full request does not always leave out the same partitions.
        let mut places: Vec<_> = places.into_iter().collect();
        fastrand::shuffle(&mut places);
        let mut shipments = HashMap::new();
        for (place, fresh) in places {
            match self.next_of(&place, now) {
                Next::Retry => self.load(place, None, &mut shipments),
                Next::Fresh => match fresh {
                    Some(next) if next.due_at <= now => {
                        self.load(place, Some(next), &mut shipments);
                    }
                    Some(next) => wake_at = wake_at.min(next.due_at),
                    None => {}
                },
                Next::WaitUntil(at) => wake_at = wake_at.min(at),
                Next::Identify => wake_at = wake_at.min(self.identify(now)),
                Next::Wait => {}
            }
        }
        (shipments, wake_at)
    }

    /// The next step of a partition's lane. A lane without an identity gets the shared one, if it
    /// can use it.
    fn next_of(&mut self, place: &TopicPartition, now: Instant) -> Next {
        if !self.lanes.contains_key(place) {
            let lane = Lane::new(self.config.idempotence, self.config.max_in_flight);
            self.lanes.insert(place.clone(), lane);
        }
        let Some(lane) = self.lanes.get_mut(place) else {
            return Next::Wait;
        };
        if lane.next(now) == Next::Identify
            && let Some(identity) = self.identity
            && !lane.has_spent(identity)
        {
            lane.identify(identity);
        }
        lane.next(now)
    }

    /// Adds a partition's next batch to the shipment for its leader, if there is room. Without
    /// `fresh`, it takes a batch to retry.
    fn load(
        &mut self,
        place: TopicPartition,
        fresh: Option<NextBatch>,
        shipments: &mut HashMap<i32, Shipment>,
    ) {
        let image = self.cluster.image();
        let topic = image.topics.get(&place.topic);
        let partition = topic.and_then(|topic| topic.partitions.get(&place.partition));
        let (Some(topic), Some(leader)) = (topic, partition.and_then(|it| it.leader)) else {
            self.staleness.mark(&place.topic);
            return;
        };
        let under_way = self.couriers.get(&leader).map_or(0, |it| it.under_way);
        let Some(lane) = self.lanes.get_mut(&place) else {
            return;
        };
        let bytes = fresh.map_or_else(|| lane.retry_bytes(), |next| Some(next.bytes));
        let loaded = shipments.get(&leader).map_or(0, Shipment::bytes);
        let is_too_much = self.config.max_request_size < loaded + bytes.unwrap_or(0);
        if self.config.max_in_flight <= under_way || 0 < loaded && is_too_much {
            return;
        }
        let parcel = match fresh {
            None => lane.take_retry(),
            Some(_) => self.accumulator.take(&place).map(|batch| {
                self.partitioner.batch_completed(&place.topic);
                lane.take_fresh(batch, self.config.compression)
            }),
        };
        let Some(parcel) = parcel else {
            return;
        };
        let shipment = shipments.entry(leader).or_insert_with(|| Shipment {
            broker: leader,
            items: Vec::new(),
        });
        shipment.items.push(Item {
            topic_id: topic.id,
            place,
            parcel,
        });
    }

    fn order(&mut self, shipment: Shipment) {
        let courier = self.couriers.entry(shipment.broker).or_insert_with(|| {
            let (orders, queue) = mpsc::channel(self.config.max_in_flight);
            let transaction = self.transaction.as_ref();
            let terms = Terms {
                transactional_id: transaction.map(|it| it.transactional_id().to_owned()),
                acks: self.config.acks.code(),
                request_timeout: self.config.client.request_timeout,
            };
            let cluster = Arc::clone(&self.cluster);
            let returns = self.returns.0.clone();
            tokio::spawn(courier::run(cluster, terms, queue, returns));
            Courier {
                orders,
                under_way: 0,
            }
        });
        courier.under_way += 1;
        courier
            .orders
            .try_send(shipment)
            .expect("a courier lives as long as its orders, and has room for all under way");
    }

    /// Requests a new producer id, unless a request is in flight. Returns the time of the next
    /// check.
    fn identify(&mut self, now: Instant) -> Instant {
        if self.transaction.is_some() {
            // A batch of the transaction is lost, so the later batches must not be committed.
            self.give_up_waiting(now, &Error::TransactionFailed);
            return now + SLEEP_MAX;
        }
        if !self.is_identifying && self.identify_not_before <= now {
            self.is_identifying = true;
            let cluster = Arc::clone(&self.cluster);
            let done = self.errands.0.clone();
            tokio::spawn(async move {
                let identity = identity(&cluster).await;
                let _ = done.send(Errand::Identified(identity)).await;
            });
        }
        if self.is_identifying {
            now + SLEEP_MAX
        } else {
            self.identify_not_before
        }
    }

    /// Refreshes metadata that is too old or known to be wrong.
    fn refresh(&mut self, now: Instant) {
        let image = self.cluster.image();
        let Some(topics) = self.staleness.take_due(now, image.topics.keys()) else {
            return;
        };
        let cluster = Arc::clone(&self.cluster);
        let done = self.errands.0.clone();
        tokio::spawn(async move {
            let refreshed = cluster.refresh(&Wanted::Named(topics)).await;
            let _ = done.send(Errand::Refreshed(refreshed.map(|_| ()))).await;
        });
    }

    fn finish(&mut self, errand: Errand) {
        let now = Instant::now();
        match errand {
            Errand::Identified(identity) => {
                self.is_identifying = false;
                match identity {
                    Ok(identity) => self.identity = Some(identity),
                    Err(error) => {
                        tracing::warn!(%error, "could not get a producer id");
                        self.identify_not_before = now + self.config.client.retry_backoff_max;
                        if error.is_final() {
                            self.give_up_waiting(now, &error);
                        }
                    }
                }
            }
            Errand::Refreshed(refreshed) => {
                self.staleness.answered(now);
                if let Err(error) = refreshed {
                    tracing::debug!(%error, "could not refresh the metadata");
                }
            }
        }
    }

    /// Fails all waiting batches with a permanent error.
    fn give_up_waiting(&mut self, now: Instant, error: &Error) {
        for (_, batch) in self.accumulator.take_begun_before(now) {
            batch.fail(error.clone());
        }
        for lane in self.lanes.values_mut() {
            for parcel in lane.take_retries() {
                parcel.batch.tell(Err(error.clone()));
            }
        }
    }

    /// Handles the result of a request to a broker.
    fn receive(&mut self, returned: Returned) {
        let Returned { shipment, answer } = returned;
        if let Some(courier) = self.couriers.get_mut(&shipment.broker) {
            courier.under_way -= 1;
        }
        let asked = shipment.broker;
        for item in shipment.items {
            match &answer {
                Ok(Answer::Unacknowledged) => self.delivered(item, None),
                Ok(Answer::Response(response)) => self.answered(asked, item, response),
                Err(error) => self.failed(asked, item, error.clone()),
            }
        }
    }

    fn answered(&mut self, asked: i32, item: Item, response: &ProduceResponse) {
        let Some((result, hint)) = courier::result_of(response, &item) else {
            let error = Error::Incomplete(item.place.to_string());
            return self.failed(asked, item, error);
        };
        if let Some(hint) = hint {
            let TopicPartition { topic, partition } = &item.place;
            self.cluster.believe(topic, *partition, &hint);
        }
        self.judge(asked, item, result);
    }

    fn judge(&mut self, asked: i32, item: Item, result: &PartitionProduceResponse) {
        if !result.error_code.is_error() {
            return self.delivered(item, Some(result));
        }
        let error = Error::Refused {
            what: item.place.to_string(),
            code: result.error_code,
            message: result.error_message.clone(),
        };
        match result.error_code {
            // An earlier attempt wrote the batch, and its response was lost.
            ErrorCode::DuplicateSequenceNumber => self.delivered(item, None),
            ErrorCode::MessageTooLarge => self.split(item, error),
            // An earlier batch has failed. Retrying both restores the order, after the pause of
            // that one.
            ErrorCode::OutOfOrderSequenceNumber if self.is_behind_others(&item) => {
                self.again_after(Duration::ZERO, item, error);
            }
            // The broker has lost the previous batch or the producer's state, or it has another
            // epoch. The batch was not written, so retry it with a new identity. A transaction
            // cannot change its identity.
            ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::UnknownProducerId
            | ErrorCode::InvalidProducerEpoch
                if self.transaction.is_none() =>
            {
                if let Some(lane) = self.lanes.get_mut(&item.place) {
                    lane.forget_identity();
                }
                // Each refused record leaves such a gap, and a new identity has none.
                if result.error_code == ErrorCode::OutOfOrderSequenceNumber {
                    self.again_after(Duration::ZERO, item, error);
                } else {
                    self.again(item, error);
                }
            }
            _ => self.failed(asked, item, error),
        }
    }

    fn is_behind_others(&self, item: &Item) -> bool {
        let lane = self.lanes.get(&item.place);
        lane.is_some_and(|lane| lane.is_behind_others(&item.parcel))
    }

    /// Retries a batch that is too large for the topic in two parts. A single record fails.
    fn split(&mut self, item: Item, error: Error) {
        let lane = self.lanes.get_mut(&item.place);
        let (Some(halves), Some(lane)) = (item.parcel.batch.halves(), lane) else {
            return self.give_up(item, error);
        };
        tracing::debug!(
            place = %item.place,
            "a batch is too large and is split in two"
        );
        lane.split(item.parcel, halves);
    }

    fn delivered(&mut self, item: Item, result: Option<&PartitionProduceResponse>) {
        if let Some(lane) = self.lanes.get_mut(&item.place) {
            lane.delivered(&item.parcel);
        }
        let not_negative = |number: i64| (0 <= number).then_some(number);
        item.parcel.batch.tell(Ok(Delivered {
            base_offset: result.and_then(|result| not_negative(result.base_offset)),
            append_time_ms: result.and_then(|result| not_negative(result.log_append_time_ms)),
        }));
    }

    fn failed(&mut self, asked: i32, item: Item, error: Error) {
        if !error.retriable() {
            return self.give_up(item, error);
        }
        self.staleness.mark(&item.place.topic);
        let image = self.cluster.image();
        let partition = image.partition(&item.place.topic, item.place.partition);
        match partition.and_then(|partition| partition.leader) {
            // The new leader is already known, perhaps from this response (KIP-951). So retry
            // without a pause.
            Some(leader) if leader != asked => self.again_after(Duration::ZERO, item, error),
            _ => self.again(item, error),
        }
    }

    /// Retries a batch after a growing pause, unless `retries` or `delivery.timeout.ms` is used up.
    fn again(&mut self, item: Item, error: Error) {
        let pause = self.cluster.retry_pause(item.parcel.failures + 1);
        self.again_after(pause, item, error);
    }

    fn again_after(&mut self, pause: Duration, item: Item, error: Error) {
        let now = Instant::now();
        let timeout = self.config.delivery_timeout;
        if self.config.retries <= item.parcel.failures {
            return self.give_up(item, error);
        }
        if item.parcel.batch.begun_at + timeout <= now {
            let error = Error::TimedOut {
                what: format!("send to {}", item.place),
                after: timeout,
                last: Box::new(error),
            };
            return self.give_up(item, error);
        }
        tracing::debug!(place = %item.place, %error, "sending again");
        if let Some(lane) = self.lanes.get_mut(&item.place) {
            lane.failed(item.parcel, error, now + pause);
        }
    }

    fn give_up(&mut self, item: Item, error: Error) {
        let Item { place, parcel, .. } = item;
        if let Some(lane) = self.lanes.get_mut(&place) {
            lane.given_up(&parcel);
        }
        let Parcel { batch, .. } = parcel;
        batch.tell(Err(error));
    }
}

/// Requests a new, unique producer id.
async fn identity(cluster: &Cluster) -> Result<Identity, Error> {
    let attempt = async || {
        let request = InitProducerIdRequest {
            transaction_timeout_ms: i32::MAX,
            ..Default::default()
        };
        let answer = cluster.call_any(&request).await?;
        Error::check("get a producer id", answer.error_code, None)?;
        Ok(Identity {
            producer_id: answer.producer_id,
            epoch: answer.producer_epoch,
            is_transactional: false,
        })
    };
    let timeout = cluster.config().api_timeout;
    cluster
        .retrying("get a producer id", timeout, attempt)
        .await
}
