//! A leader asks the coordinators about its open transactions, and they answer.
//!
//! **Invariant:** a coordinator names an outcome only when it can no longer change. So it first
//! aborts a transaction that is still ongoing and may have lost records.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use odradek_coordinator::{
    outcome_search::{OutcomeSearch, Position},
    transaction::{Decision, ProducerIdentity, Refusal, Transaction},
};
use odradek_protocol::{
    BrokerId, TopicPartition,
    messages::broker_document::{BrokerDocumentRequest, OPEN_TRANSACTIONS},
    records::{BatchRecords, control::TransactionOutcome},
    transaction_records::TransactionStatus,
};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Transactions, markers::Lane, restore, shard::TransactionShard};
use crate::coordinator::{internal_topic::TRANSACTIONS_TOPIC, replay::Replay, shards::StateShard};

/// The most questions in one request, which must fit into a string of the protocol.
pub(super) const QUESTIONS_MAX: usize = 64;

/// A coordinator may have to read several logs for its answer.
const ANSWER_TIME_MAX: Duration = Duration::from_mins(1);

/// A transaction that is open in a partition.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Question {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) producer_id: i64,
    pub(super) is_doubtful: bool,
    /// Asks for the outcome.
    #[serde(default)]
    pub(super) search: Option<Search>,
}

/// The facts that tell a transaction from the others of its producer.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Search {
    epoch: i16,
    is_first: bool,
    after_ms: Option<i64>,
}

/// The answer of one coordinator, or of all. It names the questions by their numbers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The loaded partitions of `__transaction_state`, each with its leader epoch.
    shards: BTreeSet<(i32, i32)>,
    /// The questions whose partition is going to get a marker.
    pub(super) active: BTreeSet<usize>,
    /// Whether a transaction was committed, if the log has its decision.
    #[serde(default)]
    is_committed: BTreeMap<usize, bool>,
}

impl Question {
    fn place(&self) -> TopicPartition {
        TopicPartition::new(&*self.topic, self.partition)
    }

    fn outcome_search(&self) -> Option<OutcomeSearch> {
        let search = self.search?;
        let position = match search.after_ms {
            Some(decided_ms) => Position::After(decided_ms),
            None if search.is_first => Position::First,
            None => Position::Unknown,
        };
        let producer = ProducerIdentity {
            id: self.producer_id,
            epoch: search.epoch,
        };
        Some(OutcomeSearch::new(producer, self.place(), position))
    }
}

impl Search {
    pub(super) fn new(epoch: i16, position: Position) -> Self {
        Self {
            epoch,
            is_first: position == Position::First,
            after_ms: match position {
                Position::After(decided_ms) => Some(decided_ms),
                Position::First | Position::Unknown => None,
            },
        }
    }
}

impl Answer {
    pub(super) fn outcome(&self, number: usize) -> Option<TransactionOutcome> {
        match self.is_committed.get(&number)? {
            true => Some(TransactionOutcome::Commit),
            false => Some(TransactionOutcome::Abort),
        }
    }

    fn add(&mut self, other: Self) {
        self.shards.extend(other.shards);
        self.active.extend(other.active);
        self.is_committed.extend(other.is_committed);
    }
}

/// Passes the records of a log to the searches of some questions.
struct Searches {
    by_number: BTreeMap<usize, OutcomeSearch>,
    next_offset: i64,
}

impl Replay for Searches {
    fn take(&mut self, batch: &BatchRecords, _producer: Option<i64>) -> bool {
        for record in batch.iter().flatten() {
            let Some((_, state)) = restore::decode(&record) else {
                continue;
            };
            for search in self.by_number.values_mut() {
                if record.offset != self.next_offset {
                    search.skip_gap();
                }
                if let Some(state) = &state {
                    search.take(state);
                }
            }
            self.next_offset = record.offset + 1;
        }
        true
    }

    /// No transaction writes to this topic.
    fn end_transaction(&mut self, _producer: i64, _outcome: TransactionOutcome) {}
}

impl Transactions {
    /// Asks all coordinators. Also returns whether every partition of `__transaction_state` has
    /// answered, in the leader epoch that the metadata has now.
    pub(super) async fn ask_coordinators(&self, questions: &[Question]) -> (Answer, bool) {
        let request = BrokerDocumentRequest {
            kind: OPEN_TRANSACTIONS,
            name: serde_json::to_string(questions).expect("a question has no map"),
            ..Default::default()
        };
        let image = self.metadata.image();
        let topic = image.topic(TRANSACTIONS_TOPIC);
        let shards = topic.into_iter().flat_map(|it| &it.partitions);
        let leaders: BTreeSet<_> = shards.clone().filter_map(|it| it.leader).collect();
        let mut all = Answer::default();
        for leader in leaders {
            let answer = self.ask_coordinator(leader, &request).await;
            all.add(answer.unwrap_or_default());
        }
        let mut epochs = (0..).zip(shards.map(|it| it.leader_epoch.0));
        let is_complete = epochs.all(|it| all.shards.contains(&it));
        (all, is_complete)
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
            let answer = connection.call_within(request, ANSWER_TIME_MAX).await;
            answer.ok()?.json
        };
        serde_json::from_slice(&json).ok()
    }

    /// Answers the leader of partitions with open transactions; `None` if `questions` is malformed.
    pub(crate) async fn answer_about_open(&self, questions: &str) -> Option<Bytes> {
        let questions: Vec<Question> = serde_json::from_str(questions).ok()?;
        let mut all = Answer::default();
        for shard in self.shards.all() {
            // After a failure, the leader asks again.
            let answer = self.answer_of(&shard, &questions).await;
            all.add(answer.unwrap_or_default());
        }
        serde_json::to_vec(&all).ok().map(Bytes::from)
    }

    async fn answer_of(&self, shard: &TransactionShard, questions: &[Question]) -> Option<Answer> {
        let is_asked = |id| questions.iter().any(|it| it.producer_id == id);
        let known =
            shard.select(|id, it| is_asked(it.producer.id).then(|| (Arc::clone(id), it.clone())));
        let known = known.ok()?;
        let mut answer = Answer::default();
        let mut searches = BTreeMap::new();
        for (number, question) in questions.iter().enumerate() {
            let mut ids = known.iter();
            let own = ids.find(|(_, it)| it.producer.id == question.producer_id);
            if let Some((id, seen)) = own
                && seen.partitions.contains(&question.place())
            {
                answer.active.insert(number);
                if question.is_doubtful && seen.status == TransactionStatus::Ongoing {
                    self.abandon(id, seen).await?;
                }
            }
            if own.is_some() || shard.has_forgotten(question.producer_id) {
                searches.extend(question.outcome_search().map(|it| (number, it)));
            }
        }
        answer.is_committed = self.search_log(shard, searches).await?;
        let epoch = shard.coordinator_epoch();
        answer.shards.insert((shard.partition(), epoch));
        Some(answer)
    }

    /// Aborts the ongoing transaction `seen`. `None` if it is not aborted, or has changed.
    async fn abandon(&self, id: &str, seen: &Transaction) -> Option<()> {
        let aborted = self.change(id, None, Instant::now(), |known, fresh_id, now_ms| {
            let known = known.filter(|it| *it == seen);
            let known = known.ok_or(Refusal::InvalidState)?;
            Ok(Decision::Write(known.abandon(fresh_id, now_ms)?, ()))
        });
        aborted.await.ok()
    }

    async fn search_log(
        &self,
        shard: &TransactionShard,
        by_number: BTreeMap<usize, OutcomeSearch>,
    ) -> Option<BTreeMap<usize, bool>> {
        if by_number.is_empty() {
            return Some(BTreeMap::new());
        }
        let searches = Searches {
            by_number,
            next_offset: 0,
        };
        let chunk_bytes = self.config.transactions.load_bytes;
        let replayed = shard.log().replay(searches, &self.disk, chunk_bytes).await;
        let (searches, _) = replayed.ok().filter(|_| shard.log().is_led())?;
        let found = searches.by_number.into_iter();
        let found = found.filter_map(|(number, it)| Some((number, it.outcome()?)));
        Some(
            found
                .map(|(number, it)| (number, it == TransactionOutcome::Commit))
                .collect(),
        )
    }
}
