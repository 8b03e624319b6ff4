//! Produce: checks the request, enqueues the records at once, waits as `acks` requires, and
//! responds.
//!
//! [`start`] puts every record set into its partition's queue before it returns. So the requests of
//! one connection are appended in arrival order, even when several are in flight. Records stay
//! slices of the request's frame until they are written.
//!
//! In a transaction, records may have to wait before they are enqueued: see
//! [`transactional_produce`](super::transactional_produce).
//!
//! Records that cannot be enqueued are refused at once. Each partition succeeds or fails
//! independently. With `acks=0` there is no response, so an error closes the connection, as in
//! Kafka.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use odradek_metadata::topic_name;
use odradek_protocol::{
    ApiKey, ErrorCode,
    messages::produce::{
        BatchIndexAndErrorMessage, PartitionProduceData, PartitionProduceResponse, ProduceRequest,
        ProduceResponse, TopicProduceData, TopicProduceResponse,
    },
    records::{BatchHeader, Compression},
};
use odradek_storage::{
    append::{Admission, AppendRequest, Appended},
    error::AppendError as LogAppendError,
};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::{
    leader_hint::LeaderHints,
    relay_observer::RelayObserver,
    transactional_produce::{ADDS_PARTITIONS_FROM, Admissions, admissions, admissions_at_once},
};
use crate::{
    api::{
        CloseConnection,
        context::{
            RequestContext,
            sequence_gaps::{SequenceGaps, Span},
            turns::Turn,
        },
        error_code,
    },
    diagnostics::error_chain::ErrorChain,
    replica::{AppendError, AppendReply, Drains, InLog, Partition, PartitionError, RequiredAcks},
    telemetry::traffic::{Cause, Traffic},
};

/// From this version on, topics are named by id (KIP-516).
pub(super) const TOPIC_IDS_FROM: i16 = 13;
/// From this version on, clients may send zstd (KIP-110).
const ZSTD_FROM: i16 = 7;

/// How often a delayed answer for `acks=1` checks that there still is a commit to wait for.
const ISR_LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Enqueues the records and returns the future of the response.
///
/// The future may be dropped. Enqueued records are still appended, unless the disk is slow.
pub(in crate::api) fn start(
    ctx: RequestContext,
    request: ProduceRequest,
) -> impl Future<Output = Result<Option<ProduceResponse>, CloseConnection>> + Send {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let waited = Duration::from_millis(ctx.connection.queued_ms.load(Ordering::Relaxed));
    let acks = check_request(&request, timeout, waited);
    let deadline = Instant::now() + timeout.saturating_sub(waited);
    if let Some(observer) = RelayObserver::of(&ctx).filter(|_| request.acks != 0) {
        observer.note_request(&request);
    }
    let started = Started::new(&ctx, request, acks);
    async move {
        let in_flight = ctx.services.metrics.produces.start();
        let topics = started.topics(&ctx, acks, deadline).await;
        let mut response = ProduceResponse::default();
        response.responses.reserve_exact(topics.len());
        for topic in topics {
            response.responses.push(topic.finish(&ctx, deadline).await);
        }
        if partitions(&response).any(|it| !it.error_code.is_error()) {
            in_flight.succeed();
        }
        attend_to_errors(&ctx, &mut response);
        if matches!(acks, Ok(RequiredAcks::None)) {
            let Some(failed) = first_error(&response) else {
                return Ok(None);
            };
            // Count the error here, because no response is sent.
            let metrics = &ctx.services.metrics;
            metrics.error(ApiKey::Produce, failed.error_code);
            return Err(unacknowledged(failed));
        }
        if let Some(observer) = RelayObserver::of(&ctx) {
            observer.note_answer().await;
        }
        Ok(Some(response))
    }
}

/// Validates `acks`. An error applies to the whole request. One that has `waited` for memory during
/// its whole timeout is not written, because its producer has left or sends it again.
fn check_request(
    request: &ProduceRequest,
    timeout: Duration,
    waited: Duration,
) -> Result<RequiredAcks, ErrorCode> {
    match request.acks {
        0 => Ok(RequiredAcks::None),
        1 | -1 if !timeout.is_zero() && timeout <= waited => Err(ErrorCode::RequestTimedOut),
        1 => Ok(RequiredAcks::Leader),
        -1 => Ok(RequiredAcks::All),
        _ => Err(ErrorCode::InvalidRequiredAcks),
    }
}

/// Counts a failed request, and adds leader hints where the client asked the wrong broker.
fn attend_to_errors(ctx: &RequestContext, response: &mut ProduceResponse) {
    let mut failed = false;
    let mut hints = None;
    for TopicProduceResponse {
        name,
        topic_id,
        partition_responses,
    } in &mut response.responses
    {
        for partition in partition_responses {
            let code = partition.error_code;
            if !code.is_error() {
                continue;
            }
            failed = true;
            if code == ErrorCode::NotLeaderOrFollower {
                let hints = hints.get_or_insert_with(|| LeaderHints::new(ctx));
                partition.current_leader = if TOPIC_IDS_FROM <= ctx.api_version {
                    hints.leader_by_id(*topic_id, partition.index)
                } else {
                    hints.leader(name, partition.index)
                };
            }
        }
    }
    if failed {
        ctx.services.metrics.produce_requests_failed.inc();
    }
    response.node_endpoints = hints.map_or_default(LeaderHints::into_endpoints);
}

/// The first partition whose records were refused.
fn first_error(response: &ProduceResponse) -> Option<&PartitionProduceResponse> {
    partitions(response).find(|partition| partition.error_code.is_error())
}

fn partitions(response: &ProduceResponse) -> impl Iterator<Item = &PartitionProduceResponse> {
    let topics = response.responses.iter();
    topics.flat_map(|topic| &topic.partition_responses)
}

/// With `acks=0`, closing the connection is the only way to report an error.
fn unacknowledged(failed: &PartitionProduceResponse) -> CloseConnection {
    let reason = failed.error_message.clone();
    CloseConnection::UnacknowledgedProduce {
        reason: reason.unwrap_or_else(|| failed.error_code.to_string()),
    }
}

/// A request whose records are in the queues, or wait for their transaction.
enum Started {
    Enqueued(Vec<StartedTopic>),
    InTransaction {
        transactional_id: String,
        request: ProduceRequest,
        turn: Turn,
    },
}

impl Started {
    fn new(
        ctx: &RequestContext,
        mut request: ProduceRequest,
        acks: Result<RequiredAcks, ErrorCode>,
    ) -> Self {
        let Some(transactional_id) = request.transactional_id.take() else {
            return Self::Enqueued(enqueue_all(ctx, request, acks, &Admissions::default()));
        };
        let turn = ctx.connection.transactional_produces.take();
        if turn.has_come()
            && let Some(admissions) = admissions_at_once(ctx, &request)
        {
            return Self::Enqueued(enqueue_all(ctx, request, acks, &admissions));
        }
        Self::InTransaction {
            transactional_id,
            request,
            turn,
        }
    }

    async fn topics(
        self,
        ctx: &RequestContext,
        acks: Result<RequiredAcks, ErrorCode>,
        deadline: Instant,
    ) -> Vec<StartedTopic> {
        match self {
            Self::Enqueued(topics) => topics,
            Self::InTransaction {
                transactional_id,
                request,
                mut turn,
            } => {
                turn.comes().await;
                let admissions = admissions(ctx, &transactional_id, &request, deadline).await;
                enqueue_all(ctx, request, acks, &admissions)
            }
        }
    }
}

fn enqueue_all(
    ctx: &RequestContext,
    request: ProduceRequest,
    acks: Result<RequiredAcks, ErrorCode>,
    admissions: &Admissions,
) -> Vec<StartedTopic> {
    let topics = request.topic_data.into_iter();
    let mut drains = Drains::default();
    let topics: Vec<_> = topics
        .map(|topic| StartedTopic::start(ctx, topic, acks, admissions, &mut drains))
        .collect();
    let waits = topics.iter().any(StartedTopic::waits_for_disk);
    let flag = &ctx.connection.waits_for_disk;
    flag.store(waits, Ordering::Relaxed);
    topics
}

/// One topic of a request in flight.
struct StartedTopic {
    name: String,
    topic_id: Uuid,
    partitions: Vec<StartedPartition>,
}

/// One partition of a request in flight.
struct StartedPartition {
    index: i32,
    /// The sequence numbers of the batch, if its producer is idempotent.
    span: Option<Span>,
    enqueued: Result<Enqueued, Refusal>,
}

/// A record set that waits in its partition's queue.
struct Enqueued {
    partition: Arc<Partition>,
    reply: AppendReply,
    acks: RequiredAcks,
    /// Length of the record set.
    bytes: u64,
    /// Whether a transaction coordinator has just confirmed the partition for these records.
    is_confirmed: bool,
}

/// Why records were not appended, or not acknowledged.
struct Refusal {
    code: ErrorCode,
    message: Option<String>,
    /// The index in the batch of the invalid record, if a single record caused the error.
    record: Option<i32>,
}

impl StartedTopic {
    fn start(
        ctx: &RequestContext,
        topic: TopicProduceData,
        acks: Result<RequiredAcks, ErrorCode>,
        admissions: &Admissions,
        drains: &mut Drains,
    ) -> Self {
        let TopicProduceData {
            name,
            topic_id,
            partition_data,
        } = topic;
        let replicas = &ctx.services.replicas;
        let gaps = &ctx.connection.sequence_gaps;
        let partitions =
            partition_data
                .into_iter()
                .map(|PartitionProduceData { index, records }| {
                    let partition = if TOPIC_IDS_FROM <= ctx.api_version {
                        replicas.partition_by_id(topic_id, index)
                    } else {
                        replicas.partition(&name, index)
                    };
                    let records = records.unwrap_or_default();
                    let header = BatchHeader::parse(&records).ok();
                    if let Ok(partition) = &partition
                        && matches!(acks, Ok(RequiredAcks::Leader | RequiredAcks::All))
                        && let Some(observer) = RelayObserver::of_batch(ctx, partition)
                    {
                        observer.note_batch(partition);
                    }
                    let span = header.and_then(|it| Span::of((&name, topic_id, index), &it));
                    let request = AppendRequest {
                        follows_unacknowledged: span.is_some_and(|span| gaps.begin(span)),
                        ..AppendRequest::new(records)
                    };
                    StartedPartition {
                        index,
                        span,
                        enqueued: enqueue(
                            ctx.api_version,
                            partition,
                            request,
                            acks,
                            admissions,
                            drains,
                        ),
                    }
                });
        Self {
            partitions: partitions.collect(),
            name,
            topic_id,
        }
    }

    fn waits_for_disk(&self) -> bool {
        let first = self
            .partitions
            .iter()
            .find_map(|it| it.enqueued.as_ref().ok());
        first.is_some_and(|it| it.partition.topic_waits_for_disk())
    }

    async fn finish(self, ctx: &RequestContext, deadline: Instant) -> TopicProduceResponse {
        let mut partition_responses = Vec::with_capacity(self.partitions.len());
        for started in self.partitions {
            let gaps = &ctx.connection.sequence_gaps;
            let mut appended = match started.enqueued {
                Ok(enqueued) => {
                    let partition = Arc::clone(&enqueued.partition);
                    // A duplicate or a refused batch has crossed the network too.
                    ctx.count_distance(partition.traffic(), Cause::Producer, "", enqueued.bytes);
                    let mut appended = enqueued.finish(&ctx.traffic(), deadline).await;
                    if let Some(span) = started.span {
                        excuse_gap(gaps, span, &partition, &mut appended);
                    }
                    appended
                }
                Err(refusal) => Err(refusal),
            };
            match (&mut appended, started.span) {
                (Err(refusal), Some(span)) => refusal.code = gaps.end(span, refusal.code),
                (Ok(_), Some(span)) => _ = gaps.end(span, ErrorCode::None),
                (_, None) => {}
            }
            partition_responses.push(respond(started.index, appended));
        }
        TopicProduceResponse {
            name: self.name,
            topic_id: self.topic_id,
            partition_responses,
        }
    }
}

/// Lets a producer repeat a batch whose predecessor may have gone to the last leader.
fn excuse_gap(
    gaps: &SequenceGaps,
    batch: Span,
    partition: &Partition,
    appended: &mut Result<Appended, Refusal>,
) {
    let follows_other_leader = || gaps.follows_other_leader(batch, partition.leader_epoch());
    match appended {
        Ok(_) => _ = follows_other_leader(),
        Err(refusal) => {
            let is_gap = refusal.code == ErrorCode::OutOfOrderSequenceNumber;
            if is_gap && follows_other_leader() && is_replicated(partition) {
                refusal.code = ErrorCode::NotLeaderOrFollower;
            }
        }
    }
}

/// Whether another broker can lead the partition, or leads it already.
fn is_replicated(partition: &Partition) -> bool {
    partition.replica_counts().is_none_or(|it| 1 < it.replicas)
}

fn enqueue(
    api_version: i16,
    partition: Result<Arc<Partition>, PartitionError>,
    mut request: AppendRequest,
    acks: Result<RequiredAcks, ErrorCode>,
    admissions: &Admissions,
    drains: &mut Drains,
) -> Result<Enqueued, Refusal> {
    let acks = acks?;
    let partition = partition.map_err(error_code::of_partition)?;
    // Clients may not write to the broker's internal topics.
    if topic_name::is_internal(partition.topic()) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    if api_version < ZSTD_FROM && is_zstd(&request.records) {
        return Err(ErrorCode::UnsupportedCompressionType.into());
    }
    let bytes = request.records.len() as u64;
    request.admission = admissions.of(&partition)?;
    request.has_epoch_per_transaction = ADDS_PARTITIONS_FROM <= api_version;
    let is_confirmed = matches!(request.admission, Admission::Transaction(_));
    let acks = partition.required_acks(acks);
    let reply = partition.enqueue_append_with(request, acks, drains);
    Ok(Enqueued {
        partition,
        reply,
        acks,
        bytes,
        is_confirmed,
    })
}

/// Whether the batch header says zstd. False for an unreadable header, which the log refuses later.
fn is_zstd(records: &Bytes) -> bool {
    BatchHeader::parse(records)
        .is_ok_and(|header| header.attributes.compression() == Compression::Zstd)
}

impl Enqueued {
    /// Waits until the records are stored as `acks` requires. Counts them for their topic, and in
    /// `counters`.
    async fn finish(self, counters: &[&Traffic], deadline: Instant) -> Result<Appended, Refusal> {
        let in_log = if self.acks != RequiredAcks::None && self.partition.topic_waits_for_disk() {
            let waiting = timeout_at(deadline, self.reply);
            waiting.await.map_err(|_| ErrorCode::RequestTimedOut)?
        } else {
            self.reply.await
        };
        // The sender is dropped only if the broker stops or the append panicked. This error makes
        // the client look for the new leader.
        let in_log = in_log.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        let in_log = in_log.map_err(Refusal::from).map_err(|refusal| {
            // The coordinator has ended the last transaction, but this log lacks the marker. So
            // the marker went to a newer leader, of which this broker has not heard yet.
            let lacks_marker = self.is_confirmed && refusal.code == ErrorCode::InvalidTxnState;
            if lacks_marker && is_replicated(&self.partition) {
                ErrorCode::NotLeaderOrFollower.into()
            } else {
                refusal
            }
        })?;
        let appended = in_log.appended;
        if !appended.duplicate {
            let messages = appended.last_offset.abs_diff(appended.base_offset) + 1;
            for traffic in counters.iter().chain(&[self.partition.traffic()]) {
                traffic.count_produced(self.bytes, messages);
            }
            self.partition.meter().count_produced(self.bytes);
        }
        if self.acks == RequiredAcks::All
            && let Some(committed) = self.partition.committed(&in_log)
        {
            match timeout_at(deadline, committed).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(ErrorCode::NotLeaderOrFollower.into()),
                // The records are in the log, but may never reach the required number of replicas.
                Err(_) if self.partition.is_under_min_isr() => {
                    return Err(ErrorCode::NotEnoughReplicasAfterAppend.into());
                }
                Err(_) => return Err(ErrorCode::RequestTimedOut.into()),
            }
        }
        if self.acks == RequiredAcks::Leader {
            wait_until_acknowledgeable(&self.partition, &in_log, deadline).await?;
        }
        Ok(appended)
    }
}

/// Delays the answer for `acks=1` while the partition [needs](Partition::acknowledge_early) the
/// records in its ISR.
async fn wait_until_acknowledgeable(
    partition: &Partition,
    records: &InLog,
    deadline: Instant,
) -> Result<(), ErrorCode> {
    while !partition.acknowledge_early(records)
        && let Some(committed) = partition.committed(records)
    {
        let until = Instant::now() + ISR_LOOK_INTERVAL;
        match timeout_at(until, committed).await {
            Ok(committed) => return committed.map_err(|_| ErrorCode::NotLeaderOrFollower),
            Err(_) if deadline <= until => return Err(ErrorCode::RequestTimedOut),
            Err(_) => {}
        }
    }
    Ok(())
}

fn respond(index: i32, appended: Result<Appended, Refusal>) -> PartitionProduceResponse {
    match appended {
        Ok(appended) => PartitionProduceResponse {
            index,
            base_offset: appended.base_offset,
            log_append_time_ms: appended.log_append_time_ms.unwrap_or(-1),
            log_start_offset: appended.log_start_offset,
            ..Default::default()
        },
        Err(Refusal {
            code,
            message,
            record,
        }) => PartitionProduceResponse {
            index,
            error_code: code,
            base_offset: -1,
            record_errors: record
                .map(|batch_index| BatchIndexAndErrorMessage {
                    batch_index,
                    batch_index_error_message: message.clone(),
                })
                .into_iter()
                .collect(),
            error_message: message,
            ..Default::default()
        },
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Self {
            code,
            message: None,
            record: None,
        }
    }
}

impl From<AppendError> for Refusal {
    fn from(error: AppendError) -> Self {
        let record = match &error {
            AppendError::Log(LogAppendError::InvalidRecord(cause)) => cause.record_index(),
            _ => None,
        };
        Self {
            code: error_code::of_append(&error),
            message: Some(ErrorChain(&error).to_string()),
            record,
        }
    }
}

#[cfg(test)]
mod tests {
    use odradek_protocol::records::{BatchBuilder, RecordError};
    use odradek_storage::producer_state::Confirmation;

    use super::*;
    use crate::replica::test_support::{TestBroker, enqueue, records, until};

    #[tokio::test]
    async fn a_producer_that_waits_for_a_commit_is_sent_to_the_next_leader_at_once() {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        broker.elect("t", 0, 1, &[1, 2]);
        let partition = broker.partition("t", 0);
        let enqueued = Enqueued {
            reply: enqueue(&partition, records(&["a"])),
            acks: RequiredAcks::All,
            partition: Arc::clone(&partition),
            bytes: 0,
            is_confirmed: false,
        };
        let deadline = Instant::now() + Duration::from_secs(20);
        let depose = async {
            until(|| partition.traffic().counts().messages_in == 1).await;
            broker.elect("t", 0, 2, &[2]);
        };
        let (answer, ()) = tokio::join!(enqueued.finish(&[], deadline), depose);
        let code = respond(0, answer).error_code;
        assert_eq!(code, ErrorCode::NotLeaderOrFollower);
    }

    #[tokio::test]
    async fn a_leader_that_lacks_a_marker_sends_the_next_transaction_to_another_leader() {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        broker.elect("t", 0, 1, &[1, 2]);
        let partition = broker.partition("t", 0);
        let deadline = Instant::now() + Duration::from_secs(20);
        for (epoch, expected) in [(0, ErrorCode::None), (1, ErrorCode::NotLeaderOrFollower)] {
            let batch = BatchBuilder::new().producer(7, epoch, 0).transactional();
            let mut request = AppendRequest::new(batch.record(0, None, None).build().to_bytes());
            request.admission = Admission::Transaction(Confirmation::at(0));
            let enqueued = Enqueued {
                reply: partition.enqueue_append(request, RequiredAcks::Leader),
                // The other replica never fetches, so there is no acknowledgement to wait for.
                acks: RequiredAcks::None,
                partition: Arc::clone(&partition),
                bytes: 0,
                is_confirmed: true,
            };
            let answer = enqueued.finish(&[], deadline);
            assert_eq!(respond(0, answer.await).error_code, expected);
        }
    }

    #[test]
    fn only_three_kinds_of_acknowledgement_exist() {
        for (acks, expected) in [
            (0, Ok(RequiredAcks::None)),
            (1, Ok(RequiredAcks::Leader)),
            (-1, Ok(RequiredAcks::All)),
            (2, Err(ErrorCode::InvalidRequiredAcks)),
        ] {
            let request = ProduceRequest {
                acks,
                ..Default::default()
            };
            let checked = check_request(&request, Duration::ZERO, Duration::ZERO);
            assert_eq!(checked, expected, "acks={acks}");
        }
    }

    #[test]
    fn a_request_that_has_waited_for_memory_beyond_its_timeout_is_not_written() {
        let is_refused = |acks, timeout, waited| {
            let request = ProduceRequest {
                acks,
                ..Default::default()
            };
            let [timeout, waited] = [timeout, waited].map(Duration::from_secs);
            check_request(&request, timeout, waited) == Err(ErrorCode::RequestTimedOut)
        };
        assert!(is_refused(1, 30, 30) && is_refused(-1, 30, 31));
        assert!(!is_refused(1, 30, 29));
        assert!(!is_refused(0, 30, 31), "nobody would send it again");
        assert!(!is_refused(1, 0, 31), "the producer has named no timeout");
    }

    #[test]
    fn zstd_is_recognised_and_bytes_that_are_no_batch_are_left_to_the_log() {
        let batch = |codec| {
            BatchBuilder::new()
                .compression(codec)
                .record(0, None, None)
                .build()
        };
        assert!(is_zstd(&batch(Compression::Zstd).to_bytes()));
        assert!(!is_zstd(&batch(Compression::Lz4).to_bytes()));
        assert!(!is_zstd(&Bytes::from_static(b"no batch")));
    }

    #[test]
    fn a_refused_record_is_named_with_its_place_and_the_reason() {
        let error = AppendError::Log(LogAppendError::InvalidRecord(RecordError::MissingKey {
            index: 3,
        }));
        let response = respond(5, Err(error.into()));
        assert_eq!(
            (response.index, response.error_code),
            (5, ErrorCode::InvalidRecord)
        );
        assert_eq!((response.base_offset, response.log_start_offset), (-1, -1));
        let refused: Vec<_> = response
            .record_errors
            .iter()
            .map(|e| e.batch_index)
            .collect();
        assert_eq!(refused, [3]);
        let message = response.error_message.unwrap_or_default();
        assert!(message.contains("record 3 has no key"), "{message}");
    }

    #[test]
    fn an_error_without_an_answer_closes_the_connection_with_its_reason() {
        let partition = |result| TopicProduceResponse {
            partition_responses: vec![respond(0, result)],
            ..Default::default()
        };
        let appended = Appended {
            base_offset: 0,
            last_offset: 0,
            log_append_time_ms: None,
            log_start_offset: 0,
            duplicate: false,
        };
        let mut response = ProduceResponse {
            responses: vec![partition(Ok(appended))],
            ..Default::default()
        };
        assert!(first_error(&response).is_none());
        response
            .responses
            .push(partition(Err(ErrorCode::KafkaStorageError.into())));
        let closed = first_error(&response).map(|failed| unacknowledged(failed).to_string());
        assert!(closed.is_some_and(|reason| reason.contains("log directory failed")));
    }
}
