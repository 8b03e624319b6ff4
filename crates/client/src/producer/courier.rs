//! Sends batches to one broker, in order, and returns the results.

use std::{sync::Arc, time::Duration};

use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::produce::{
        PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
        TopicProduceData,
    },
};
use tokio::{sync::mpsc, time::sleep};

use super::lane::Parcel;
use crate::{
    TopicPartition,
    by_topic::by_topic,
    cluster::{
        Cluster, OVERDUE_AFTER, Target,
        image::{LeaderHint, Wanted},
    },
    error::Error,
};

/// The shortest pause between Metadata requests while connecting.
const SLOW_DIAL: Duration = Duration::from_millis(100);

/// The batches of one request: at most one for each partition.
#[derive(Debug)]
pub(crate) struct Shipment {
    pub(crate) broker: i32,
    pub(crate) items: Vec<Item>,
}

impl Shipment {
    /// Bytes of its batches.
    pub(crate) fn bytes(&self) -> usize {
        let batches = self.items.iter().map(|item| item.parcel.batch.bytes());
        batches.sum()
    }
}

/// One batch of a shipment.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) place: TopicPartition,
    /// The topic id. Newer brokers need it in place of the name.
    pub(crate) topic_id: Uuid,
    pub(crate) parcel: Parcel,
}

/// A shipment with its result.
#[derive(Debug)]
pub(crate) struct Returned {
    pub(crate) shipment: Shipment,
    pub(crate) answer: Result<Answer, Error>,
}

/// The broker's response.
#[derive(Debug)]
pub(crate) enum Answer {
    /// No response, because of `acks=0`.
    Unacknowledged,
    /// A result for each partition.
    Response(ProduceResponse),
}

/// The settings of all produce requests.
#[derive(Debug, Clone)]
pub(crate) struct Terms {
    /// The transaction to which the records belong.
    pub(crate) transactional_id: Option<String>,
    /// The value of `acks` on the wire.
    pub(crate) acks: i16,
    pub(crate) request_timeout: Duration,
}

/// Sends shipments until the `orders` channel is closed.
pub(crate) async fn run(
    cluster: Arc<Cluster>,
    terms: Terms,
    mut orders: mpsc::Receiver<Shipment>,
    returns: mpsc::Sender<Returned>,
) {
    let mut unanswered_on: Option<Connection> = None;
    while let Some(shipment) = orders.recv().await {
        // With `acks=0`, a broker that refuses a batch can only close the connection.
        if unanswered_on.take().is_some_and(|it| it.lost().is_some()) {
            let topics = cluster.image().topics.keys().cloned().collect();
            refresh(&cluster, &Wanted::Named(topics)).await;
        }
        let connected = tokio::select! {
            biased; // With an open connection, `wait_for_move` never starts.
            connected = cluster.connect(Target::Broker(shipment.broker)) => connected,
            moved = wait_for_move(&cluster, &shipment, SLOW_DIAL) => Err(moved),
        };
        if terms.acks == 0 {
            unanswered_on = connected.as_ref().ok().cloned();
        }
        let sent = match connected {
            Ok(connection) => carry(&cluster, connection, &terms, shipment, &returns).await,
            Err(error) => Err((shipment, error)),
        };
        if let Err((shipment, error)) = sent {
            let answer = Err(error);
            // This fails only if the sender has stopped. Then the result is not needed.
            let _ = returns.send(Returned { shipment, answer }).await;
        }
    }
}

/// Refreshes the metadata until the broker leads no partition of the shipment. Then returns the
/// error that the broker would return. Without this, a broker that hangs would block the shipment
/// for `socket.connection.setup.timeout.ms` or `request.timeout.ms`.
async fn wait_for_move(cluster: &Cluster, shipment: &Shipment, pause: Duration) -> Error {
    let places = || shipment.items.iter().map(|item| &item.place);
    let wanted = Wanted::Named(places().map(|place| Arc::clone(&place.topic)).collect());
    loop {
        let image = cluster.image();
        let has_moved = |place: &TopicPartition| {
            let partition = image.partition(&place.topic, place.partition);
            partition.is_some_and(|it| it.leader != Some(shipment.broker))
        };
        // A partition that stays must not fail: its later batches would overtake this one.
        if places().all(has_moved) {
            return Error::Refused {
                what: format!("send to broker {}", shipment.broker),
                code: ErrorCode::NotLeaderOrFollower,
                message: None,
            };
        }
        sleep(cluster.config().retry_backoff.max(pause)).await;
        refresh(cluster, &wanted).await;
    }
}

async fn refresh(cluster: &Cluster, wanted: &Wanted) {
    if let Err(error) = cluster.refresh(wanted).await {
        tracing::debug!(%error, "could not refresh the metadata");
    }
}

/// Sends one shipment. A separate task waits for the response.
async fn carry(
    cluster: &Arc<Cluster>,
    connection: Connection,
    terms: &Terms,
    shipment: Shipment,
    returns: &mpsc::Sender<Returned>,
) -> Result<(), (Shipment, Error)> {
    let request = request(terms, &shipment);
    if terms.acks == 0 {
        if let Err(error) = connection.send_unanswered(&request).await {
            return Err((shipment, error.into()));
        }
        let answer = Ok(Answer::Unacknowledged);
        let _ = returns.send(Returned { shipment, answer }).await;
        return Ok(());
    }
    let pending = match connection.send(&request, terms.request_timeout).await {
        Ok(pending) => pending,
        Err(error) => return Err((shipment, error.into())),
    };
    let returns = returns.clone();
    let cluster = Arc::clone(cluster);
    tokio::spawn(async move {
        // The close fails all requests in flight, so that their batches keep their order.
        let leave_frozen = async {
            sleep(OVERDUE_AFTER).await;
            Box::pin(wait_for_move(&cluster, &shipment, OVERDUE_AFTER)).await;
            connection.close();
            std::future::pending().await
        };
        let answer = tokio::select! {
            biased; // The answer first.
            answer = pending.wait() => answer,
            never = leave_frozen => never,
        };
        let answer = answer.map(Answer::Response).map_err(Error::from);
        let _ = returns.send(Returned { shipment, answer }).await;
    });
    Ok(())
}

fn request(terms: &Terms, shipment: &Shipment) -> ProduceRequest {
    let each = shipment.items.iter().map(|item| {
        let TopicPartition { topic, partition } = &item.place;
        let data = PartitionProduceData {
            index: *partition,
            records: Some(item.parcel.batch.records.to_bytes()),
        };
        ((topic, item.topic_id), data)
    });
    let topic_data = by_topic(each).map(|((name, topic_id), partition_data)| TopicProduceData {
        name: name.to_string(),
        topic_id,
        partition_data,
    });
    ProduceRequest {
        transactional_id: terms.transactional_id.clone(),
        acks: terms.acks,
        timeout_ms: terms
            .request_timeout
            .as_millis()
            .try_into()
            .unwrap_or(i32::MAX),
        topic_data: topic_data.collect(),
    }
}

/// The result for one item in the response, and the partition's leader if the response names it.
pub(crate) fn result_of<'a>(
    response: &'a ProduceResponse,
    item: &Item,
) -> Option<(&'a PartitionProduceResponse, Option<LeaderHint>)> {
    let TopicPartition {
        topic: name,
        partition,
    } = &item.place;
    let result = response
        .responses
        .iter()
        // A response has either the name or the id, depending on its version.
        .filter(|topic| match topic.name.as_str() {
            "" => topic.topic_id == item.topic_id,
            named => *named == **name,
        })
        .flat_map(|topic| &topic.partition_responses)
        .find(|result| result.index == *partition)?;
    let hint = LeaderHint::read(&result.current_leader, &response.node_endpoints);
    Some((result, hint))
}
