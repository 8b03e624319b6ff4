//! A transactional producer of either protocol. It commits, aborts, restarts in the middle of a
//! transaction, sends requests late, and writes to a partition that it has not added. When the
//! faults end, it leaves its transaction open.
//!
//! - [`requests`]: the steps of a transaction on the wire.

mod requests;

use std::collections::VecDeque;

use bytes::Bytes;
use odradek_protocol::ErrorCode;

use self::requests::{Identity, Session, TransactorStep};
use super::{Client, World, administrator, updater};
use crate::{
    faults::Event,
    history::PARTITIONS,
    invariants::{
        reported_losses::{Losable, Written},
        transactions::{Commit, TOPIC},
    },
};

const TRANSACTIONS_TOPIC: &str = "__transaction_state";
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The pause before a refused request is sent again.
const BACKOFF_MS: u64 = 30;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Transactor {
    session: Session,
    steps: VecDeque<TransactorStep>,
    asked: Option<Asked>,
    /// The identity with which the last transaction was ended, and whether that was a commit.
    last_end: Option<(Identity, bool)>,
    /// No transaction was planned since InitProducerId gave the present epoch.
    has_unused_epoch: bool,
    not_before_ms: u64,
    has_stopped: bool,
    destination: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
enum Asked {
    /// The creation of a topic. The metadata shows the result.
    Creation,
    Step(TransactorStep),
}

impl Transactor {
    /// `name` is the transactional id and the group. `is_newer` chooses the protocol of KIP-890.
    pub(crate) fn new(name: char, is_newer: bool) -> Self {
        Self {
            session: Session::new(name, is_newer),
            steps: [TransactorStep::Init].into(),
            asked: None,
            last_end: None,
            has_unused_epoch: false,
            not_before_ms: 0,
            has_stopped: false,
            destination: None,
        }
    }

    fn plan_transaction(&mut self, world: &mut World) {
        self.session.number = world.ledger.begin(self.session.name, self.session.is_newer);
        let is_commit = world.random.u32(..4) > 0;
        let is_late = world.random.u32(..3) == 0;
        // The topic may not exist yet.
        let topic = updater::any_topic(&mut world.random);
        self.session.updated = world.metadata.topic(updater::TOPICS[topic]).map(|_| topic);
        let steps = &mut self.steps;
        if !self.session.is_newer {
            // Only in an unused epoch: otherwise a deposed coordinator may still know the
            // partition, and confirm it.
            if std::mem::take(&mut self.has_unused_epoch) {
                steps.push_back(TransactorStep::UnaddedProduce);
            }
            steps.extend([TransactorStep::AddPartitions, TransactorStep::AddOffsets]);
        }
        steps.extend(self.session.updated.map(TransactorStep::Update));
        steps.push_back(TransactorStep::Produce(0));
        // On one connection, the older protocol cannot tell a late EndTxn from the current one.
        if let Some((identity, is_commit)) = self.last_end
            && is_late
            && self.session.is_newer
        {
            steps.push_back(TransactorStep::LateEnd {
                identity,
                is_commit,
            });
        }
        steps.extend([
            TransactorStep::Produce(1),
            TransactorStep::CommitOffset,
            TransactorStep::End { is_commit },
        ]);
        if is_late && !is_commit && !self.session.is_newer {
            steps.extend([
                TransactorStep::FetchOffset,
                TransactorStep::LateProduce,
                TransactorStep::Init,
            ]);
        } else if world.random.u32(..10) == 0 {
            steps.truncate(world.random.usize(..steps.len()));
            steps.extend([TransactorStep::Init, TransactorStep::FetchOffset]);
        } else if world.random.bool() {
            steps.push_back(TransactorStep::FetchOffset);
        }
    }

    fn restart(&mut self) {
        self.steps = [TransactorStep::Init, TransactorStep::FetchOffset].into();
    }

    /// The request that creates a missing topic.
    fn creation(&self, world: &World) -> Option<Bytes> {
        if world.metadata.topic(TOPIC).is_none() {
            return Some(administrator::create(
                TOPIC,
                PARTITIONS,
                world.replication_factor,
                if world.syncs_ledger {
                    &[("write.caching", "false")]
                } else {
                    world.tiered_keys()
                },
            ));
        }
        let mut internal = [(TRANSACTIONS_TOPIC, 1), (OFFSETS_TOPIC, 0)].into_iter();
        let (_, key_type) = internal.find(|it| world.metadata.topic(it.0).is_none())?;
        Some(self.session.find_coordinator(key_type))
    }

    fn host_for(&self, step: TransactorStep, world: &World) -> Option<usize> {
        let topic = match step {
            TransactorStep::Produce(partition) => return world.leader_of(TOPIC, partition),
            TransactorStep::Update(topic) => return world.leader_of(updater::TOPICS[topic], 0),
            TransactorStep::LateProduce | TransactorStep::UnaddedProduce => {
                return world.leader_of(TOPIC, 0);
            }
            TransactorStep::CommitOffset | TransactorStep::FetchOffset => OFFSETS_TOPIC,
            _ => TRANSACTIONS_TOPIC,
        };
        // Java's hash of a string of one character is the code of that character.
        let partitions = world.metadata.topic(topic)?.partitions.len();
        world.leader_of(topic, self.session.name as i32 % partitions as i32)
    }
}

impl Client for Transactor {
    fn uses_older_transactions(&self) -> bool {
        !self.session.is_newer
    }

    fn next_request(&mut self, world: &mut World) -> Option<Bytes> {
        if self.asked.is_some() || world.now_ms < self.not_before_ms {
            return None;
        }
        if let Some(creation) = self.creation(world).filter(|_| !world.is_healing) {
            self.asked = Some(Asked::Creation);
            self.not_before_ms = world.now_ms + BACKOFF_MS;
            return Some(creation);
        }
        if world.is_healing && !self.has_stopped {
            self.has_stopped = true;
            self.steps = [TransactorStep::FetchOffset].into();
        }
        if self.steps.is_empty() && !self.has_stopped {
            self.plan_transaction(world);
        }
        let step = *self.steps.front()?;
        let host = self.host_for(step, world)?;
        if host != world.asked {
            self.destination = Some(host);
            return None;
        }
        if let TransactorStep::End { is_commit: true } = step {
            world.ledger.note_commit(self.session.number, Commit::Sent);
        }
        self.asked = Some(Asked::Step(step));
        Some(self.session.request(step, world))
    }

    fn take_answer(&mut self, answer: &Bytes, world: &mut World) -> Result<(), String> {
        let Asked::Step(step) = self.asked.take().ok_or("nothing was asked")? else {
            return Ok(());
        };
        let identity = self.session.identity;
        let code = self.session.take_answer(step, answer, &mut world.ledger)?;
        match (step, code) {
            (TransactorStep::LateEnd { .. } | TransactorStep::LateProduce, _) => {
                world.count(Event::LateRequest);
            }
            (TransactorStep::UnaddedProduce, ErrorCode::None) => {
                return Err(format!(
                    "a batch was accepted without AddPartitionsToTxn: {:?}",
                    self.session
                ));
            }
            (TransactorStep::UnaddedProduce, ErrorCode::TransactionAbortable) => {
                world.count(Event::UnaddedProduce);
            }
            (TransactorStep::Init, ErrorCode::None) => self.has_unused_epoch = true,
            (TransactorStep::End { is_commit }, ErrorCode::None) => {
                self.last_end = Some((identity, is_commit));
                if is_commit {
                    world
                        .ledger
                        .note_commit(self.session.number, Commit::Acknowledged);
                }
                world.count(if is_commit {
                    Event::Commit
                } else {
                    Event::Abort
                });
            }
            (TransactorStep::Produce(partition), ErrorCode::None) => {
                let state = world
                    .metadata
                    .topic(TOPIC)
                    .and_then(|it| it.partition(partition));
                let record = Written {
                    offset: self.session.last_offset,
                    leader_epoch: state.map_or(0, |it| it.leader_epoch.0),
                };
                world
                    .ledger
                    .note_record(self.session.number, partition, record);
            }
            (_, ErrorCode::None) => {}
            (
                TransactorStep::Produce(_) | TransactorStep::Update(_),
                ErrorCode::InvalidTxnState,
            ) if self.session.is_newer && world.losable != Losable::Records => {
                return Err(format!(
                    "a correct batch got a fatal error: {:?}",
                    self.session
                ));
            }
            _ => {
                self.not_before_ms = world.now_ms + BACKOFF_MS;
                if !code.retriable() {
                    self.restart();
                }
                return Ok(());
            }
        }
        self.steps.pop_front();
        Ok(())
    }

    fn lose_connection(&mut self, world: &mut World) {
        let Some(Asked::Step(step)) = self.asked.take() else {
            return;
        };
        if let TransactorStep::End { .. } = step {
            world.count(Event::UnansweredEnd);
        }
        // In the older protocol only a new epoch keeps the lost request out of the next
        // transaction.
        if !self.session.is_newer && !self.has_stopped {
            self.restart();
        }
    }

    fn destination(&mut self) -> Option<usize> {
        self.destination.take()
    }
}
