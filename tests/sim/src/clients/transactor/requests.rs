//! The requests of a transactional producer, and the handling of their responses.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode,
    messages::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        end_txn::EndTxnRequest,
        find_coordinator::FindCoordinatorRequest,
        init_producer_id::InitProducerIdRequest,
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
    records::BatchBuilder,
};

use crate::{
    clients::{World, decode, encode, updater},
    history::PARTITIONS,
    host::EPOCH_MS,
    invariants::transactions::{Ledger, TOPIC},
};

/// `transaction.timeout.ms`, and the timeout of a produce request.
const TIMEOUT_MS: i32 = 3000;

/// Producer id and epoch.
pub(super) type Identity = (i64, i16);

/// One request.
#[derive(Debug, Clone, Copy)]
pub(super) enum TransactorStep {
    Init,
    AddPartitions,
    AddOffsets,
    /// A record for this partition.
    Produce(i32),
    /// A value or a tombstone for the topic with this index in [`updater::TOPICS`].
    Update(usize),
    CommitOffset,
    End {
        is_commit: bool,
    },
    FetchOffset,
    /// A delayed copy of the EndTxn of an earlier transaction.
    LateEnd {
        identity: Identity,
        is_commit: bool,
    },
    /// A record for partition 0 that arrives after the abort of its transaction.
    LateProduce,
    /// A record for partition 0 in an epoch in which no partition was added yet.
    UnaddedProduce,
}

/// The producer state that goes into the requests.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) name: char,
    pub(super) is_newer: bool,
    pub(super) identity: Identity,
    /// The number of the present transaction.
    pub(super) number: usize,
    /// The index in [`updater::TOPICS`] of the topic that the present transaction updates.
    pub(super) updated: Option<usize>,
    /// The offset of the last record that was acknowledged.
    pub(super) last_offset: i64,
    sequences: [i32; PARTITIONS as usize],
    update_sequences: [i32; updater::TOPICS.len()],
}

impl Session {
    pub(super) fn new(name: char, is_newer: bool) -> Self {
        Self {
            name,
            is_newer,
            ..Self::default()
        }
    }

    fn version(&self, step: TransactorStep) -> i16 {
        let (older, newer) = match step {
            TransactorStep::Produce(_)
            | TransactorStep::Update(_)
            | TransactorStep::LateProduce
            | TransactorStep::UnaddedProduce => (11, 12),
            TransactorStep::FetchOffset => (7, 7),
            _ => (3, 5),
        };
        if self.is_newer { newer } else { older }
    }

    pub(super) fn find_coordinator(&self, key_type: i8) -> Bytes {
        let request = FindCoordinatorRequest {
            key: self.name.into(),
            key_type,
            ..Default::default()
        };
        encode(&request, 3)
    }

    pub(super) fn request(&self, step: TransactorStep, world: &mut World) -> Bytes {
        let now_ms = world.now_ms;
        let version = self.version(step);
        match step {
            TransactorStep::Init => encode(&self.init(), version),
            TransactorStep::AddPartitions => encode(&self.add_partitions(), version),
            TransactorStep::AddOffsets => encode(&self.add_offsets(), version),
            TransactorStep::Produce(partition) => encode(&self.produce(partition, now_ms), version),
            TransactorStep::LateProduce | TransactorStep::UnaddedProduce => {
                encode(&self.produce(0, now_ms), version)
            }
            TransactorStep::Update(topic) => encode(&self.update(topic, world), version),
            TransactorStep::CommitOffset => encode(&self.commit_offset(), version),
            TransactorStep::End { is_commit } => {
                encode(&self.end(self.identity, is_commit), version)
            }
            TransactorStep::LateEnd {
                identity,
                is_commit,
            } => encode(&self.end(identity, is_commit), version),
            TransactorStep::FetchOffset => encode(&self.fetch_offset(), version),
        }
    }

    /// Applies the response if it is a success, and returns its error code.
    pub(super) fn take_answer(
        &mut self,
        step: TransactorStep,
        answer: &Bytes,
        ledger: &mut Ledger,
    ) -> Result<ErrorCode, String> {
        let version = self.version(step);
        Ok(match step {
            TransactorStep::Init => {
                let answer = decode::<InitProducerIdRequest>(answer, version)?;
                self.adopt((answer.producer_id, answer.producer_epoch));
                answer.error_code
            }
            TransactorStep::AddPartitions => {
                let answer = decode::<AddPartitionsToTxnRequest>(answer, version)?;
                answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            }
            TransactorStep::AddOffsets => {
                decode::<AddOffsetsToTxnRequest>(answer, version)?.error_code
            }
            TransactorStep::Produce(_)
            | TransactorStep::LateProduce
            | TransactorStep::UnaddedProduce => {
                let answer = decode::<ProduceRequest>(answer, version)?;
                let partition = &answer.responses[0].partition_responses[0];
                if !partition.error_code.is_error() {
                    self.sequences[partition.index as usize] += 1;
                    self.last_offset = partition.base_offset;
                }
                partition.error_code
            }
            TransactorStep::Update(topic) => {
                let answer = decode::<ProduceRequest>(answer, version)?;
                let code = answer.responses[0].partition_responses[0].error_code;
                self.update_sequences[topic] += i32::from(!code.is_error());
                code
            }
            TransactorStep::CommitOffset => {
                let answer = decode::<TxnOffsetCommitRequest>(answer, version)?;
                answer.topics[0].partitions[0].error_code
            }
            TransactorStep::End { .. } => {
                let answer = decode::<EndTxnRequest>(answer, version)?;
                self.adopt((answer.producer_id, answer.producer_epoch));
                answer.error_code
            }
            TransactorStep::LateEnd { .. } => decode::<EndTxnRequest>(answer, version)?.error_code,
            TransactorStep::FetchOffset => {
                let answer = decode::<OffsetFetchRequest>(answer, version)?;
                if answer.error_code.is_error() {
                    return Ok(answer.error_code);
                }
                let partition = &answer.topics[0].partitions[0];
                if !partition.error_code.is_error() {
                    ledger.note_offset(self.name, partition.committed_offset);
                }
                partition.error_code
            }
        })
    }

    /// Takes the identity from a response. Errors and old versions have the producer id -1.
    fn adopt(&mut self, identity: Identity) {
        if 0 <= identity.0 && identity != self.identity {
            self.identity = identity;
            self.sequences.fill(0);
            self.update_sequences.fill(0);
        }
    }

    fn init(&self) -> InitProducerIdRequest {
        InitProducerIdRequest {
            transactional_id: Some(self.name.into()),
            transaction_timeout_ms: TIMEOUT_MS,
            ..Default::default()
        }
    }

    fn add_partitions(&self) -> AddPartitionsToTxnRequest {
        let topic = |name: &str, partitions: i32| AddPartitionsToTxnTopic {
            name: name.to_owned(),
            partitions: (0..partitions).collect(),
        };
        let mut topics = vec![topic(TOPIC, PARTITIONS)];
        topics.extend(self.updated.map(|it| topic(updater::TOPICS[it], 1)));
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.into(),
            v3_and_below_producer_id: self.identity.0,
            v3_and_below_producer_epoch: self.identity.1,
            v3_and_below_topics: topics,
            ..Default::default()
        }
    }

    fn add_offsets(&self) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest {
            transactional_id: self.name.into(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            group_id: self.name.into(),
        }
    }

    fn produce(&self, index: i32, now_ms: u64) -> ProduceRequest {
        let value = self.number.to_be_bytes();
        let batch = self.batch(self.sequences[index as usize]);
        self.send(
            TOPIC,
            index,
            batch.record(EPOCH_MS + now_ms as i64, None, Some(&value)),
        )
    }

    fn update(&self, topic: usize, world: &mut World) -> ProduceRequest {
        let batch = updater::update(self.batch(self.update_sequences[topic]), world);
        self.send(updater::TOPICS[topic], 0, batch)
    }

    fn batch(&self, sequence: i32) -> BatchBuilder {
        let (id, epoch) = self.identity;
        BatchBuilder::new()
            .producer(id, epoch, sequence)
            .transactional()
    }

    fn send(&self, topic: &str, index: i32, batch: BatchBuilder) -> ProduceRequest {
        let records = Some(batch.build().to_bytes());
        ProduceRequest {
            transactional_id: Some(self.name.into()),
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: topic.to_owned(),
                partition_data: vec![PartitionProduceData { index, records }],
                ..Default::default()
            }],
        }
    }

    fn commit_offset(&self) -> TxnOffsetCommitRequest {
        let partition = TxnOffsetCommitRequestPartition {
            committed_offset: self.number as i64,
            ..Default::default()
        };
        TxnOffsetCommitRequest {
            transactional_id: self.name.into(),
            group_id: self.name.into(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: TOPIC.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn end(&self, (producer_id, producer_epoch): Identity, committed: bool) -> EndTxnRequest {
        EndTxnRequest {
            transactional_id: self.name.into(),
            producer_id,
            producer_epoch,
            committed,
        }
    }

    fn fetch_offset(&self) -> OffsetFetchRequest {
        OffsetFetchRequest {
            group_id: self.name.into(),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: TOPIC.to_owned(),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            require_stable: true,
            ..Default::default()
        }
    }
}
