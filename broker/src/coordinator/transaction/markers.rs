//! Sends the commit or abort marker of a decided transaction to all its partitions.
//!
//! One task for each decided transaction sends markers to the partitions' leaders. It retries if a
//! leader has changed, is unreachable or lacks replicas. Then it completes the transaction. A new
//! coordinator first stores the decision again, and then resends all markers: partitions accept a
//! duplicate marker.
//!
//! **Invariants:**
//! - A transaction is complete only when every partition that still exists has its marker.
//! - A task ends with its shard. The next coordinator continues the work.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use odradek_coordinator::transaction::{Decision, Refusal, Transaction, TransactionVersion};
use odradek_protocol::{
    BrokerId, ErrorCode, TopicPartition,
    messages::write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
    },
    records::control::TransactionOutcome,
    topic_partition::by_topic,
};
use odradek_storage::producer_state::TransactionError as LogTransactionError;
use odradek_tier::{cut::participants::Participants, formats::seal, names::Folder};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::task::TaskTracker;

use super::{
    leader::{EndOfTransaction, MarkerWriter},
    shard::{Executor, TransactionError, TransactionShard},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    metadata::MetadataHandle,
    peer::brokers::{BrokerConnections, Unreachable},
};

/// The initial and the maximum backoff before a marker is sent again.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];

/// How long another broker may take to write markers.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// Selects the connection between a coordinator and a partition leader. Each partition of
/// `__transaction_state` has its own connections, so a partition that cannot be written does not
/// delay the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// From a coordinator: write a marker.
    Markers(i32),
    /// The same for relayed topics, whose commits would delay the others.
    RelayedMarkers(i32),
    /// From a leader: does this partition belong to the transaction?
    Partitions(i32),
    /// From a leader: does any coordinator know these open transactions?
    Orphans,
    /// From the admin port: transactional ids and high watermarks.
    AdminPort,
    /// From the console: documents. Their answers may wait for requests of the lane above.
    Console,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Markers {
    pub(super) me: BrokerId,
    pub(super) metadata: MetadataHandle,
    pub(super) writer: MarkerWriter,
    pub(super) peers: BrokerConnections<Lane>,
    pub(super) tasks: TaskTracker,
    /// Counts the decided transactions that lack a committed marker.
    pub(super) unmarked: TaskTracker,
}

/// A decision that is being carried out.
struct Decided {
    markers: Arc<Markers>,
    shard: Arc<TransactionShard>,
    id: Arc<str>,
    end: EndOfTransaction,
}

impl Executor for Markers {
    fn carry_out(
        self: Arc<Self>,
        shard: &Arc<TransactionShard>,
        id: &Arc<str>,
        transaction: &Transaction,
    ) {
        let Some(outcome) = transaction.decision() else {
            return;
        };
        let decided = Decided {
            markers: Arc::clone(&self),
            shard: Arc::clone(shard),
            id: Arc::clone(id),
            end: EndOfTransaction {
                producer: transaction.producer,
                outcome,
                coordinator_epoch: shard.coordinator_epoch(),
                version: transaction.version,
                participants: self.participants(transaction).unwrap_or_default(),
            },
        };
        let transaction = transaction.clone();
        self.tasks.spawn(async move {
            let ended = decided.shard.ended().clone();
            let carrying_out = async {
                decided.mark(transaction.partitions.clone()).await;
                decided.complete(&transaction).await;
            };
            ended.run_until_cancelled(carrying_out).await;
        });
    }

    fn take_over(self: Arc<Self>, shard: &Arc<TransactionShard>, id: &Arc<str>) {
        let shard = Arc::clone(shard);
        let id = Arc::clone(id);
        let counted = self.unmarked.token();
        let metadata = self.metadata.clone();
        self.tasks.spawn(async move {
            let _counted = counted;
            let storing = async {
                while shard.needs_fresh_id(&id) {
                    match metadata.next_producer_id().await {
                        Ok(fresh_id) => shard.replace_producer_id(&id, fresh_id),
                        Err(_) => sleep(PAUSES[1]).await,
                    }
                }
                store_again(&shard, &id).await;
            };
            shard.ended().run_until_cancelled(storing).await;
        });
    }
}

impl Markers {
    /// The header of the markers. A backup needs the partitions of each commit. In the older
    /// protocol, a leader that has lost records needs the time of each decision.
    fn participants(&self, transaction: &Transaction) -> Option<Bytes> {
        let image = self.metadata.image();
        let needs_partitions = transaction.decision() == Some(TransactionOutcome::Commit)
            && image.tier.bucket().is_some();
        let needs_time = transaction.version == TransactionVersion::Older;
        let listed = transaction.partitions.iter().filter(|_| needs_partitions);
        let folders = listed.filter_map(|it| {
            let topic = image.topic(&it.topic)?;
            let partition = it.partition;
            topic.partition(partition).map(|_| Folder {
                topic_id: topic.id,
                partition,
            })
        });
        (needs_partitions || needs_time)
            .then(|| seal(&Participants::new(transaction.updated_ms, folders)))
    }

    /// Asks a leader to write markers into its partitions. Returns the partitions that need no
    /// retry.
    async fn mark_at(
        self: Arc<Self>,
        leader: BrokerId,
        lane: Lane,
        partitions: Vec<TopicPartition>,
        end: EndOfTransaction,
    ) -> Vec<TopicPartition> {
        if leader == self.me {
            let writing: Vec<_> = partitions
                .into_iter()
                .map(|partition| (self.writer.write(&partition, &end), partition))
                .collect();
            let mut marked = Vec::new();
            for (written, partition) in writing {
                match written.await {
                    Ok(()) => marked.push(partition),
                    Err(error) => {
                        let is_outdated = error.refusal().is_some_and(is_outdated);
                        tracing::debug!(
                            %partition,
                            error = %ErrorChain(&error),
                            "marker not written"
                        );
                        marked.extend(is_outdated.then_some(partition));
                    }
                }
            }
            return marked;
        }
        match self.ask(leader, lane, &partitions, end).await {
            Ok(marked) => marked,
            Err(error) => {
                tracing::debug!(%leader, %error, "cannot send transaction markers to a leader");
                Vec::new()
            }
        }
    }

    async fn ask(
        &self,
        leader: BrokerId,
        lane: Lane,
        partitions: &[TopicPartition],
        end: EndOfTransaction,
    ) -> Result<Vec<TopicPartition>, Unreachable> {
        let topics = by_topic(partitions).into_iter();
        let topics = topics.map(|(name, partition_indexes)| WritableTxnMarkerTopic {
            name: name.to_owned(),
            partition_indexes,
        });
        let request = WriteTxnMarkersRequest {
            markers: vec![WritableTxnMarker {
                producer_id: end.producer.id,
                producer_epoch: end.producer.epoch,
                transaction_result: end.outcome == TransactionOutcome::Commit,
                topics: topics.collect(),
                coordinator_epoch: end.coordinator_epoch,
                transaction_version: end.version as i8,
                participants: end.participants,
            }],
        };
        let connection = self.peers.to(leader, lane).await?;
        let answer = connection.call_within(&request, ANSWER_TIME_MAX).await;
        let answer = answer.map_err(|error| Unreachable(ErrorChain(&error).to_string()))?;
        let topics = answer.markers.into_iter().flat_map(|marker| marker.topics);
        let results = topics.flat_map(|topic| {
            let name: Arc<str> = topic.name.into();
            let partitions = topic.partitions.into_iter();
            partitions.map(move |it| {
                let partition = TopicPartition::new(Arc::clone(&name), it.partition_index);
                (partition, it.error_code)
            })
        });
        let marked = results.filter(|(partition, code)| {
            if code.is_error() {
                tracing::debug!(%partition, %leader, %code, "marker not written");
            }
            matches!(code, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
        });
        Ok(marked.map(|(partition, _)| partition).collect())
    }
}

impl Decided {
    /// Sends markers until every partition has one.
    async fn mark(&self, partitions: BTreeSet<TopicPartition>) {
        let _counted = self.markers.unmarked.token();
        repeat_until_marked(partitions, |left| self.mark_once(left)).await;
    }

    /// Sends each partition its marker. Returns the partitions that still need one.
    async fn mark_once(&self, mut left: BTreeSet<TopicPartition>) -> BTreeSet<TopicPartition> {
        let shard = self.shard.partition();
        let image = self.markers.metadata.image();
        // This image is at least as new as the image in which the partition was added to the
        // transaction. So a missing partition was deleted since then.
        let leader_of =
            |it: &TopicPartition| Some(image.topic(&it.topic)?.partition(it.partition)?.leader);
        let mut by_leader: BTreeMap<(BrokerId, Lane), Vec<TopicPartition>> = BTreeMap::new();
        left.retain(|partition| match leader_of(partition) {
            None => false,
            Some(leader) => {
                if let Some(leader) = leader {
                    let lane = if self
                        .markers
                        .writer
                        .replicas
                        .is_relayed(&image, &partition.topic)
                    {
                        Lane::RelayedMarkers(shard)
                    } else {
                        Lane::Markers(shard)
                    };
                    by_leader
                        .entry((leader, lane))
                        .or_default()
                        .push(partition.clone());
                }
                true
            }
        });
        let mut asking = JoinSet::new();
        for ((leader, lane), partitions) in by_leader {
            let markers = Arc::clone(&self.markers);
            asking.spawn(markers.mark_at(leader, lane, partitions, self.end.clone()));
        }
        while let Some(marked) = asking.join_next().await {
            for partition in marked.unwrap_or_default() {
                left.remove(&partition);
            }
        }
        left
    }

    /// Stores that the transaction is complete: every partition has its marker.
    async fn complete(&self, marked: &Transaction) {
        // In the older protocol only the time tells the producer's next decision from this one.
        let needs_time =
            marked.version == TransactionVersion::Older && !self.end.participants.is_empty();
        if needs_time && self.markers.writer.clock.now_ms() == marked.updated_ms {
            sleep(Duration::from_millis(1)).await;
        }
        let [mut pause, pause_max] = PAUSES;
        loop {
            let decided = self.shard.decide(&self.id, |known, now_ms| {
                let completed = known
                    .ok_or(Refusal::InvalidState)?
                    .markers_written(marked, now_ms)?;
                Ok(Decision::Write(completed, ()))
            });
            let outcome = match decided {
                Ok(decided) => decided.done().await,
                Err(error) => Err(error),
            };
            match outcome {
                // `InvalidState`: an earlier attempt has succeeded after all.
                Ok(()) | Err(TransactionError::Refused(Refusal::InvalidState)) => return,
                Err(error) => {
                    let id = &*self.id;
                    let error = ErrorChain(&error);
                    tracing::debug!(transactional_id = id, %error, "cannot complete yet");
                }
            }
            sleep(pause).await;
            pause = (2 * pause).min(pause_max);
        }
    }
}

/// Writes the decision about `id` once more, until every in-sync replica has it.
async fn store_again(shard: &Arc<TransactionShard>, id: &str) {
    let [mut pause, pause_max] = PAUSES;
    loop {
        let outcome = match shard.store_inherited(id) {
            Ok(decided) => decided.done().await,
            Err(error) => Err(error),
        };
        let Err(error) = outcome else {
            return;
        };
        tracing::debug!(transactional_id = id, error = %ErrorChain(&error), "cannot take over yet");
        sleep(pause).await;
        pause = (2 * pause).min(pause_max);
    }
}

/// Repeats `attempt` with the partitions that it returns, until it returns none.
async fn repeat_until_marked<F: Future<Output = BTreeSet<TopicPartition>>>(
    mut left: BTreeSet<TopicPartition>,
    mut attempt: impl FnMut(BTreeSet<TopicPartition>) -> F,
) {
    let [mut pause, pause_max] = PAUSES;
    loop {
        left = attempt(left).await;
        if left.is_empty() {
            return;
        }
        sleep(pause).await;
        pause = (2 * pause).min(pause_max);
    }
}

/// Whether the partition no longer needs the marker. It knows a newer producer epoch, which exists
/// only after this transaction has ended.
fn is_outdated(refusal: &LogTransactionError) -> bool {
    matches!(refusal, LogTransactionError::InvalidProducerEpoch { .. })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn markers_are_sent_again_until_every_partition_has_one() {
        let partitions = [0, 1, 2].map(|index| TopicPartition::new("t", index));
        let mut marked = Vec::new();
        let one_leader_answers = |mut left: BTreeSet<TopicPartition>| {
            marked.extend(left.pop_first());
            std::future::ready(left)
        };
        repeat_until_marked(partitions.clone().into(), one_leader_answers).await;
        assert_eq!(marked, partitions);
    }
}
