//! Ends the transactions that a loss of records has left open.
//!
//! A partition may have lost a marker, and a coordinator may have lost a transaction. After either
//! loss, the leader asks all coordinators about its open transactions. It aborts those that no
//! coordinator will end. A coordinator aborts those that are
//! [doubtful](super::leader::MarkerWriter::doubtful), and fences their producers.
//!
//! **Invariants:**
//! - A transaction is an orphan only if every partition of `__transaction_state` has answered, in
//!   the leader epoch that the metadata had after the transaction was seen.
//! - The metadata reports an orphan before it is aborted.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_coordinator::transaction::{Decision, ProducerIdentity, Refusal, TransactionVersion};
use odradek_metadata::{MetadataImage, PartitionImage, TopicImage, loss::Cause};
use odradek_protocol::{
    BrokerId, TopicPartition,
    messages::broker_document::{BrokerDocumentRequest, OPEN_TRANSACTIONS},
    records::control::Outcome,
};
use odradek_replication::{Purpose, ReplicaState};
use odradek_storage::producer_state::ProducerSummary;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Transactions, leader::EndOfTransaction, markers::Lane};
use crate::{coordinator::internal_topic::TRANSACTIONS_TOPIC, replica::Partition};

/// The pauses between two rounds, while a transaction or a partition is not done.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(1)];

/// The most transactions in one question, which must fit into a string of the protocol.
const ASKED_MAX: usize = 80;

/// A transaction that is open in a partition.
#[derive(Debug, Serialize, Deserialize)]
struct Question {
    topic: String,
    partition: i32,
    producer_id: i64,
    is_doubtful: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Answer {
    /// The loaded partitions of `__transaction_state`, each with its leader epoch.
    shards: BTreeSet<(i32, i32)>,
    /// The numbers of the questions whose partition is going to get a marker.
    active: BTreeSet<usize>,
}

struct Suspect {
    partition: Arc<Partition>,
    producer: ProducerSummary,
    is_doubtful: bool,
}

fn has_lost_end(topic: &TopicImage) -> bool {
    topic
        .partitions
        .iter()
        .any(|it| it.last_lost_end().is_some())
}

impl Transactions {
    /// Looks for orphans after each change of a partition that a loss may concern.
    pub(super) async fn abort_orphans(&self) {
        let (mut images, mut known) = (self.metadata.watch(), Arc::<MetadataImage>::default());
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let is_everywhere = image
                .topic(TRANSACTIONS_TOPIC)
                .is_some_and(|it| has_lost_end(it));
            let mut is_due = false;
            image.topics.diff(&known.topics, |_, topic| {
                is_due |= topic.is_some_and(|it| is_everywhere || has_lost_end(it));
            });
            known = image;
            let mut pause = PAUSES[0];
            while is_due {
                is_due = !self.look_for_orphans().await;
                sleep(pause).await;
                pause = PAUSES[1].min(2 * pause);
            }
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns whether no work is left.
    async fn look_for_orphans(&self) -> bool {
        let (suspects, mut is_done) = self.suspects();
        for suspects in suspects.chunks(ASKED_MAX) {
            let Some(active) = self.ask_coordinators(suspects).await else {
                return false;
            };
            for (number, suspect) in suspects.iter().enumerate() {
                is_done &= if active.contains(&number) {
                    !suspect.is_doubtful
                } else {
                    self.abort(suspect).await
                };
            }
        }
        is_done
    }

    /// The open transactions that a loss may concern, and whether all partitions were ready.
    fn suspects(&self) -> (Vec<Suspect>, bool) {
        let (image, mut suspects, mut are_ready) = (self.metadata.image(), Vec::new(), true);
        let is_everywhere = image
            .topic(TRANSACTIONS_TOPIC)
            .is_some_and(|it| has_lost_end(it));
        let is_concerned = |it: &PartitionImage| {
            it.leader == Some(self.config.node_id)
                && (is_everywhere || it.last_lost_end().is_some())
        };
        for topic in image.topics.iter() {
            for (index, known) in (0..).zip(&topic.partitions).filter(|it| is_concerned(it.1)) {
                let partition = self.replicas.partition_by_id(topic.id, index).ok();
                let Some(partition) = partition.filter(|it| {
                    it.serves(Purpose::Coordinator).is_ok()
                        && known
                            .losses
                            .iter()
                            .all(odradek_metadata::loss::Loss::is_settled)
                }) else {
                    are_ready = false;
                    continue;
                };
                // The source of a mirror ends its transactions.
                if partition.state(ReplicaState::is_mirroring) {
                    continue;
                }
                for producer in partition.view().open_transactions() {
                    let doubtful = self
                        .markers
                        .writer
                        .doubtful(&partition, producer.producer_id);
                    let (partition, is_doubtful) = (Arc::clone(&partition), doubtful.is_some());
                    suspects.extend((is_doubtful || is_everywhere).then_some(Suspect {
                        partition,
                        producer,
                        is_doubtful,
                    }));
                }
            }
        }
        (suspects, are_ready)
    }

    /// The numbers of the suspects that a coordinator will end; `None` unless all have answered.
    async fn ask_coordinators(&self, suspects: &[Suspect]) -> Option<BTreeSet<usize>> {
        let questions = suspects.iter().map(|it| Question {
            topic: it.partition.topic().to_string(),
            partition: it.partition.index(),
            producer_id: it.producer.producer_id,
            is_doubtful: it.is_doubtful,
        });
        let request = BrokerDocumentRequest {
            kind: OPEN_TRANSACTIONS,
            name: serde_json::to_string(&questions.collect::<Vec<_>>()).ok()?,
            ..Default::default()
        };
        let image = self.metadata.image();
        let shards = image
            .topic(TRANSACTIONS_TOPIC)
            .into_iter()
            .flat_map(|it| &it.partitions);
        let (mut all, mut asked) = (Answer::default(), BTreeSet::new());
        for leader in shards.clone().filter_map(|it| it.leader) {
            if asked.insert(leader) {
                let answer = self
                    .ask_coordinator(leader, &request)
                    .await
                    .unwrap_or_default();
                all.shards.extend(answer.shards);
                all.active.extend(answer.active);
            }
        }
        let mut epochs = (0..).zip(shards.map(|it| it.leader_epoch.0));
        epochs
            .all(|it| all.shards.contains(&it))
            .then_some(all.active)
    }

    async fn ask_coordinator(
        &self,
        broker: BrokerId,
        request: &BrokerDocumentRequest,
    ) -> Option<Answer> {
        let json = if broker == self.config.node_id {
            self.answer_about_open(&request.name).await?
        } else {
            let connection = self.peers().to(broker, Lane::Orphans).await.ok()?;
            connection.call(request).await.ok()?.json
        };
        serde_json::from_slice(&json).ok()
    }

    /// Answers the leader of partitions with open transactions; `None` if `questions` is malformed.
    pub(crate) async fn answer_about_open(&self, questions: &str) -> Option<Bytes> {
        let questions: Vec<Question> = serde_json::from_str(questions).ok()?;
        let place = |it: &Question| TopicPartition::new(&*it.topic, it.partition);
        let mut answer = Answer::default();
        for shard in self.shards.all() {
            let is_asked = |id| questions.iter().any(|it| it.producer_id == id);
            let known = shard
                .select(|id, it| is_asked(it.producer.id).then(|| (Arc::clone(id), it.clone())));
            let Ok(known) = known else { continue };
            answer
                .shards
                .insert((shard.partition(), shard.coordinator_epoch()));
            for (id, seen) in known {
                let own = questions.iter().enumerate().filter(|(_, it)| {
                    it.producer_id == seen.producer.id && seen.partitions.contains(&place(it))
                });
                answer.active.extend(own.clone().map(|(number, _)| number));
                if own.clone().any(|(_, it)| it.is_doubtful) {
                    // After a failure, the leader asks again.
                    let aborted = self.change(&id, Instant::now(), |known, fresh_id, now_ms| {
                        let known = known
                            .filter(|it| **it == seen)
                            .ok_or(Refusal::InvalidState)?;
                        Ok(Decision::Write(known.abandon(fresh_id, now_ms)?, ()))
                    });
                    let _ = aborted.await;
                }
            }
        }
        serde_json::to_vec(&answer).ok().map(Bytes::from)
    }

    /// Returns whether the transaction has ended.
    async fn abort(&self, suspect: &Suspect) -> bool {
        let Suspect {
            partition,
            producer,
            ..
        } = suspect;
        let is_open = || {
            let mut open = partition.view().open_transactions().into_iter();
            open.any(|it| {
                (it.producer_id, it.transaction_start)
                    == (producer.producer_id, producer.transaction_start)
            })
        };
        let start = producer.transaction_start.unwrap_or(0);
        // The report of the partition's own loss names the doubtful transactions.
        if is_open() && !suspect.is_doubtful {
            let report = partition.loss_of(Cause::Transaction, start..start);
            if self.metadata.change_losses(vec![report]).await.is_err() {
                return false;
            }
        }
        if !is_open() {
            return true;
        }
        let end = EndOfTransaction {
            producer: ProducerIdentity {
                id: producer.producer_id,
                epoch: producer.epoch,
            },
            outcome: Outcome::Abort,
            coordinator_epoch: producer.coordinator_epoch.max(0),
            version: TransactionVersion::Older,
            participants: Bytes::new(),
        };
        let at = TopicPartition::new(Arc::clone(partition.topic()), partition.index());
        let is_aborted = self.markers.writer.write(&at, &end).await.is_ok();
        if is_aborted {
            tracing::warn!(
                partition = %at,
                producer_id = producer.producer_id,
                first_offset = start,
                "aborted a transaction whose outcome is lost"
            );
        }
        is_aborted
    }
}
