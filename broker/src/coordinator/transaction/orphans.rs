//! Ends the transactions that a loss of records has left open.
//!
//! A partition may have lost a marker, and a coordinator may have lost a transaction. After either
//! loss, the leader [asks](super::inquiry) all coordinators about its open transactions. Each gets
//! the outcome that a coordinator's log has for it, and is aborted if there is none. A transaction
//! is an orphan if no coordinator will send a marker. The leader then writes one itself.
//!
//! **Invariants:**
//! - A transaction is an orphan only if every partition of `__transaction_state` has answered, in
//!   the leader epoch that the metadata had after the transaction was seen.
//! - The metadata reports a transaction whose outcome is lost, before it is aborted.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_coordinator::{
    outcome_search::Position,
    transaction::{ProducerIdentity, TransactionVersion},
};
use odradek_metadata::{MetadataImage, PartitionImage, TopicImage, loss::Cause};
use odradek_protocol::{TopicPartition, records::control::TransactionOutcome};
use odradek_replication::{Purpose, ReplicaState};
use odradek_storage::producer_state::ProducerSummary;
use tokio::time::sleep;

use super::{
    Transactions,
    inquiry::{QUESTIONS_MAX, Question, Search},
    leader::{EndOfTransaction, OpenTransaction},
    position,
};
use crate::{coordinator::internal_topic::TRANSACTIONS_TOPIC, replica::Partition};

/// The pauses between two rounds, while a transaction or a partition is not done.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(1)];

/// An open transaction that a loss may concern.
struct Suspect {
    partition: Arc<Partition>,
    producer: ProducerSummary,
    key: OpenTransaction,
    /// See [`MarkerWriter::doubtful`](super::leader::MarkerWriter::doubtful).
    is_doubtful: bool,
}

impl Suspect {
    fn is_open(&self) -> bool {
        let mut open = self.partition.view().open_transactions().into_iter();
        open.any(|it| OpenTransaction::of(&self.partition, &it) == self.key)
    }

    fn question(&self, position: Option<Position>) -> Question {
        Question {
            topic: self.partition.topic().to_string(),
            partition: self.partition.index(),
            producer_id: self.producer.producer_id,
            is_doubtful: self.is_doubtful,
            search: position.map(|it| Search::new(self.producer.epoch, it)),
        }
    }
}

fn has_lost_end(topic: &TopicImage) -> bool {
    topic
        .partitions
        .iter()
        .any(|it| it.last_lost_end().is_some())
}

impl Transactions {
    /// Looks for orphans after each change of a partition that a loss may concern.
    pub(super) async fn end_orphans(&self) {
        let mut images = self.metadata.watch();
        let mut known = Arc::<MetadataImage>::default();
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
        let open: BTreeSet<_> = suspects.iter().map(|it| it.key).collect();
        let outcomes = &self.markers.writer.outcomes;
        outcomes.lock().retain(|key, _| open.contains(key));
        for suspects in suspects.chunks(QUESTIONS_MAX) {
            is_done &= self.end_all(suspects).await;
        }
        is_done
    }

    /// Returns whether none of these needs another look.
    async fn end_all(&self, suspects: &[Suspect]) -> bool {
        // Most suspects are ordinary transactions, for which no log has to be read.
        let questions: Vec<_> = suspects.iter().map(|it| it.question(None)).collect();
        let (answer, is_complete) = self.ask_coordinators(&questions).await;
        let mut is_done = true;
        let mut undecided = Vec::new();
        for (number, suspect) in suspects.iter().enumerate() {
            let is_active = answer.active.contains(&number);
            if is_active && !suspect.is_doubtful || !suspect.is_open() {
                continue;
            }
            is_done = false;
            let outcomes = &self.markers.writer.outcomes;
            let outcome = outcomes.lock().get(&suspect.key).copied();
            match outcome {
                None if is_active || is_complete => undecided.push(suspect),
                Some(outcome) if !is_active && is_complete => self.mark(suspect, outcome).await,
                _ => {}
            }
        }
        if !undecided.is_empty() {
            self.find_outcomes(&undecided).await;
        }
        is_done
    }

    /// Asks how these transactions ended, and notes the answers for their markers.
    async fn find_outcomes(&self, suspects: &[&Suspect]) {
        let mut questions = Vec::new();
        for suspect in suspects {
            let Some(position) = self.position_of(suspect).await else {
                return;
            };
            questions.push(suspect.question(Some(position)));
        }
        let (answer, is_complete) = self.ask_coordinators(&questions).await;
        for (number, suspect) in suspects.iter().enumerate() {
            let is_active = answer.active.contains(&number);
            let outcome = match answer.outcome(number) {
                _ if is_active && !suspect.is_doubtful => continue,
                Some(outcome) => outcome,
                None if !is_active && !is_complete => continue,
                None if self.report_lost_outcome(suspect).await => TransactionOutcome::Abort,
                None => continue,
            };
            let outcomes = &self.markers.writer.outcomes;
            outcomes.lock().insert(suspect.key, outcome);
            if !is_active && is_complete {
                self.mark(suspect, outcome).await;
            }
        }
    }

    /// `None` if the broker stops, or the partition is deleted.
    async fn position_of(&self, suspect: &Suspect) -> Option<Position> {
        let partition = Arc::clone(&suspect.partition);
        let producer = suspect.producer;
        let image = self.metadata.image();
        let topic = image.topic_by_id(partition.identity().topic_id)?;
        let losses = topic.partition(partition.index())?.losses.clone();
        let read = move || position::of(&partition, &producer, &losses);
        self.disk.read(true, read).await.ok()
    }

    /// The open transactions that a loss may concern, and whether all partitions were ready.
    fn suspects(&self) -> (Vec<Suspect>, bool) {
        let image = self.metadata.image();
        let mut suspects = Vec::new();
        let mut are_ready = true;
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
                    let partition = Arc::clone(&partition);
                    let is_doubtful = doubtful.is_some();
                    suspects.extend((is_doubtful || is_everywhere).then_some(Suspect {
                        key: OpenTransaction::of(&partition, &producer),
                        partition,
                        producer,
                        is_doubtful,
                    }));
                }
            }
        }
        (suspects, are_ready)
    }

    /// Returns whether the transaction may be aborted.
    async fn report_lost_outcome(&self, suspect: &Suspect) -> bool {
        if !suspect.is_open() {
            return false;
        }
        let start = suspect.producer.transaction_start.unwrap_or(0);
        let report = suspect.partition.loss_of(Cause::Transaction, start..start);
        // The report of the partition's own loss names the doubtful transactions.
        if !suspect.is_doubtful && self.metadata.change_losses(vec![report]).await.is_err() {
            return false;
        }
        tracing::warn!(
            partition = %suspect.partition.identity(),
            producer_id = suspect.producer.producer_id,
            first_offset = start,
            "aborted a transaction whose outcome is lost"
        );
        true
    }

    /// Writes the marker of an orphan. After a failure, the next round tries again.
    async fn mark(&self, suspect: &Suspect, outcome: TransactionOutcome) {
        let Suspect {
            partition,
            producer,
            ..
        } = suspect;
        let end = EndOfTransaction {
            producer: ProducerIdentity {
                id: producer.producer_id,
                epoch: producer.epoch,
            },
            outcome,
            coordinator_epoch: producer.coordinator_epoch.max(0),
            version: TransactionVersion::Older,
            participants: Bytes::new(),
        };
        let at = TopicPartition::new(Arc::clone(partition.topic()), partition.index());
        if suspect.is_open() && self.markers.writer.write(&at, &end).await.is_ok() {
            tracing::info!(
                partition = %at,
                producer_id = producer.producer_id,
                ?outcome,
                "wrote the marker of a transaction that no coordinator would end"
            );
        }
    }
}
