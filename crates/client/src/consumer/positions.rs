//! Finds the position where reading begins, and checks it after a change of leader.
//!
//! The group's coordinator knows the committed offsets, and the leaders know the first and the last
//! offsets. A new leader is asked whether it still has the records that were read.

use std::{collections::BTreeMap, sync::Arc};

use tokio::{
    sync::mpsc,
    time::{Duration, Instant},
};

use super::{
    assignment::{Assigned, Start, Whereabouts},
    chunk::Position,
    config::{ConsumerConfig, OffsetReset},
    group::offsets as group_offsets,
    shared::Shared,
    validation::{self, EpochEnd, PositionCheck},
};
use crate::{
    LeaderEpoch, TopicPartition,
    admin::{
        group_offsets::CommittedOffset,
        leaders::Question,
        offsets::{self, FoundOffset, OffsetSpec},
    },
    cluster::{
        Cluster,
        coordinator_link::CoordinatorLink,
        image::{ClusterImage, Wanted},
    },
    error::Error,
};

/// The most answers that are queued for the fetcher. Senders wait while the queue is full.
const ANSWERS_MAX: usize = 64;

/// The partitions of a request, each with its `turn` at the time of the request.
type Asked<T> = Vec<(TopicPartition, u64, T)>;

/// Sends the requests for positions, and applies the responses.
#[derive(Debug)]
pub(crate) struct Positions {
    cluster: Arc<Cluster>,
    config: Arc<ConsumerConfig>,
    shared: Arc<Shared>,
    /// The group's coordinator, if the consumer has a group.
    coordinator: Option<Arc<CoordinatorLink>>,
    answers: (mpsc::Sender<Answer>, mpsc::Receiver<Answer>),
}

#[derive(Debug)]
pub(crate) enum Answer {
    /// The group's committed offsets.
    Committed {
        asked: Asked<()>,
        outcome: Result<BTreeMap<TopicPartition, CommittedOffset>, Error>,
    },
    /// Offsets from `ListOffsets`: the log start, the log end, or the offset of a timestamp.
    Found(Vec<(TopicPartition, u64, OffsetSpec, Result<FoundOffset, Error>)>),
    /// The results of validating positions with a new leader.
    Validated(Vec<(TopicPartition, u64, InDoubt, Result<EpochEnd, Error>)>),
}

/// A position to be validated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InDoubt {
    position: Position,
    /// The epoch of the leader that is asked.
    leader_epoch: LeaderEpoch,
}

/// The partitions to ask about, by kind of request.
#[derive(Debug, Default)]
struct Questions {
    committed: Asked<()>,
    unknown: Asked<OffsetSpec>,
    in_doubt: Asked<InDoubt>,
}

impl Positions {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        config: Arc<ConsumerConfig>,
        shared: Arc<Shared>,
        coordinator: Option<Arc<CoordinatorLink>>,
    ) -> Self {
        Self {
            cluster,
            config,
            shared,
            coordinator,
            answers: mpsc::channel(ANSWERS_MAX),
        }
    }

    /// The next answer. Cancellation safe.
    pub(crate) async fn answered(&mut self) -> Option<Answer> {
        self.answers.1.recv().await
    }

    /// Sends requests for the partitions whose position is unknown or needs validation.
    pub(crate) fn ask(&self, image: &ClusterImage, now: Instant) {
        let mut questions = Questions::default();
        let mut assignment = self.shared.assignment.lock();
        if let Some(id) = &image.cluster_id {
            assignment.follow_cluster(id);
        }
        assignment.follow_topic_ids(|name| Some(image.topics.get(name)?.id));
        for (place, assigned) in assignment.iter_mut() {
            self.question(place, assigned, image, now, &mut questions);
        }
        drop(assignment);
        self.ask_coordinator(questions.committed);
        by_leader(questions.unknown, image).for_each(|it| self.ask_leaders(it));
        by_leader(questions.in_doubt, image).for_each(|it| self.ask_new_leaders(it));
    }

    fn question(
        &self,
        place: &TopicPartition,
        assigned: &mut Assigned,
        image: &ClusterImage,
        now: Instant,
        questions: &mut Questions,
    ) {
        if let Some(position) = assigned.wants(now) {
            let leader_epoch = image
                .partition(&place.topic, place.partition)
                .and_then(|it| it.leader_epoch);
            if let Some(leader_epoch) = leader_epoch
                && position.leader_epoch.is_some()
                && assigned.validated_in < Some(leader_epoch)
            {
                assigned.whereabouts = Whereabouts::InDoubt(position);
                let in_doubt = InDoubt {
                    position,
                    leader_epoch,
                };
                questions
                    .in_doubt
                    .push((place.clone(), assigned.turn, in_doubt));
            }
            return;
        }
        let Whereabouts::Unknown(start) = assigned.whereabouts else {
            return;
        };
        if !assigned.may_be_asked_about(now) {
            return;
        }
        let spec = match start {
            Start::Committed if self.coordinator.is_some() => {
                assigned.whereabouts = Whereabouts::Asked;
                questions.committed.push((place.clone(), assigned.turn, ()));
                return;
            }
            Start::Committed | Start::Reset => self.reset_to(),
            Start::Spec(spec) => Some(spec),
        };
        if let Some(spec) = spec {
            assigned.whereabouts = Whereabouts::Asked;
            questions.unknown.push((place.clone(), assigned.turn, spec));
        } else {
            let TopicPartition { topic, partition } = place.clone();
            assigned.error = Some(Error::NoOffset { topic, partition });
            self.shared.arrived.notify_one();
        }
    }

    fn reset_to(&self) -> Option<OffsetSpec> {
        match self.config.offset_reset {
            OffsetReset::Earliest => Some(OffsetSpec::Earliest),
            OffsetReset::Latest => Some(OffsetSpec::Latest),
            OffsetReset::None => None,
        }
    }

    /// Asks for the positions that the group has committed.
    fn ask_coordinator(&self, asked: Asked<()>) {
        let Some(coordinator) = self.coordinator.clone().filter(|_| !asked.is_empty()) else {
            return;
        };
        let answers = self.answers.0.clone();
        tokio::spawn(async move {
            let wanted: Vec<_> = asked.iter().map(|(place, ..)| place.clone()).collect();
            let outcome = group_offsets::fetch(&coordinator, &wanted).await;
            let _ = answers.send(Answer::Committed { asked, outcome }).await;
        });
    }

    /// Sends `ListOffsets` requests to the leaders.
    fn ask_leaders(&self, asked: Asked<OffsetSpec>) {
        let cluster = Arc::clone(&self.cluster);
        let isolation = self.config.isolation.code();
        let answers = self.answers.0.clone();
        tokio::spawn(async move {
            let wanted = asked.iter().map(|(place, _, spec)| (place.clone(), *spec));
            let mut found = offsets::try_list_offsets(&cluster, &wanted.collect(), isolation).await;
            let each = asked.into_iter().map(|(place, turn, spec)| {
                let outcome = found.remove(&place).unwrap_or_else(|| missing(&place));
                (place, turn, spec, outcome)
            });
            let _ = answers.send(Answer::Found(each.collect())).await;
        });
    }

    /// Asks new leaders whether they have the records that were read from the previous leaders.
    fn ask_new_leaders(&self, asked: Asked<InDoubt>) {
        let cluster = Arc::clone(&self.cluster);
        let answers = self.answers.0.clone();
        tokio::spawn(async move {
            let wanted = asked
                .iter()
                .map(|(place, _, it)| (place.clone(), it.position));
            let question = Question {
                what: "validate offsets with a new leader",
                wanted: &wanted.collect(),
                ask: validation::question,
                read: validation::answers,
            };
            let mut found = if Box::pin(is_leader_deposed(&cluster, &asked)).await {
                BTreeMap::new()
            } else {
                question.try_put(&cluster).await
            };
            let each = asked.into_iter().map(|(place, turn, in_doubt)| {
                let outcome = found.remove(&place).unwrap_or_else(|| missing(&place));
                (place, turn, in_doubt, outcome)
            });
            let _ = answers.send(Answer::Validated(each.collect())).await;
        });
    }

    /// Applies an answer. Skips partitions whose position was moved since the request.
    pub(crate) fn take(&self, answer: Answer) {
        match answer {
            Answer::Committed { asked, outcome } => self.take_committed(asked, &outcome),
            Answer::Found(found) => {
                for (place, turn, spec, outcome) in found {
                    self.with(&place, turn, |assigned| {
                        self.take_found(&place, assigned, spec, outcome);
                    });
                }
            }
            Answer::Validated(judged) => {
                for (place, turn, in_doubt, outcome) in judged {
                    self.with(&place, turn, |assigned| {
                        self.take_validated(&place, assigned, in_doubt, outcome);
                    });
                }
            }
        }
    }

    fn with(&self, place: &TopicPartition, turn: u64, take: impl FnOnce(&mut Assigned)) {
        let mut assignment = self.shared.assignment.lock();
        if let Some(assigned) = assignment.get_mut(place).filter(|it| it.turn == turn) {
            take(assigned);
        }
    }

    fn take_committed(
        &self,
        asked: Asked<()>,
        outcome: &Result<BTreeMap<TopicPartition, CommittedOffset>, Error>,
    ) {
        for (place, turn, ()) in asked {
            self.with(&place, turn, |assigned| match outcome {
                Ok(offsets) => {
                    assigned.whereabouts = match offsets.get(&place) {
                        None => Whereabouts::Unknown(Start::Reset),
                        Some(committed) => Whereabouts::At(Position {
                            offset: committed.offset,
                            leader_epoch: committed.leader_epoch,
                        }),
                    };
                }
                Err(error) => self.try_again(assigned, Start::Committed, error.clone()),
            });
        }
    }

    fn take_found(
        &self,
        place: &TopicPartition,
        assigned: &mut Assigned,
        spec: OffsetSpec,
        outcome: Result<FoundOffset, Error>,
    ) {
        match outcome {
            Ok(FoundOffset {
                offset: Some(offset),
                leader_epoch,
                ..
            }) => {
                assigned.whereabouts = Whereabouts::At(Position {
                    offset,
                    leader_epoch,
                });
                // The offset comes from the current leader, so it needs no validation.
                let image = self.cluster.image();
                assigned.validated_in = image
                    .partition(&place.topic, place.partition)
                    .and_then(|it| it.leader_epoch);
            }
            // No record has this timestamp or a later one: continue at the end of the log.
            Ok(_) => {
                let end = Start::Spec(OffsetSpec::Latest);
                assigned.whereabouts = Whereabouts::Unknown(end);
            }
            Err(error) => self.try_again(assigned, Start::Spec(spec), error),
        }
    }

    fn take_validated(
        &self,
        place: &TopicPartition,
        assigned: &mut Assigned,
        in_doubt: InDoubt,
        outcome: Result<EpochEnd, Error>,
    ) {
        let position = in_doubt.position;
        let verdict = match outcome {
            Ok(end) => validation::judge(position, end),
            Err(error) if error.is_final() => {
                // Validation failed permanently. The next fetch will detect a wrong position.
                let topic = &place.topic;
                let partition = place.partition;
                tracing::debug!(%topic, partition, %error, "not validated");
                PositionCheck::Holds
            }
            Err(_) => {
                assigned.whereabouts = Whereabouts::At(position);
                assigned.not_before = Some(Instant::now() + self.pause());
                return;
            }
        };
        assigned.validated_in = Some(in_doubt.leader_epoch);
        assigned.whereabouts = match verdict {
            PositionCheck::Holds => Whereabouts::At(position),
            PositionCheck::Diverged(diverged_at) => {
                let topic = Arc::clone(&place.topic);
                let partition = place.partition;
                tracing::warn!(
                    %topic, partition, offset = position.offset, ?diverged_at,
                    "the log was truncated: it has lost records that were already read"
                );
                if self.reset_to().is_none() {
                    assigned.error = Some(Error::Truncated {
                        topic,
                        partition,
                        offset: position.offset,
                        diverged_at: diverged_at.map(|position| position.offset),
                    });
                    self.shared.arrived.notify_one();
                }
                diverged_at.map_or(Whereabouts::Unknown(Start::Reset), Whereabouts::At)
            }
        };
    }

    fn try_again(&self, assigned: &mut Assigned, start: Start, error: Error) {
        assigned.whereabouts = Whereabouts::Unknown(start);
        assigned.not_before = Some(Instant::now() + self.pause());
        if error.is_final() {
            assigned.error = Some(error);
            self.shared.arrived.notify_one();
        }
    }

    fn pause(&self) -> Duration {
        self.config.client.retry_backoff
    }
}

/// Each leader is asked apart, so that one that hangs delays no other.
fn by_leader<T>(asked: Asked<T>, image: &ClusterImage) -> impl Iterator<Item = Asked<T>> {
    let mut groups = BTreeMap::<_, Asked<T>>::new();
    for it in asked {
        let partition = image.partition(&it.0.topic, it.0.partition);
        let leader = partition.and_then(|it| it.leader);
        groups.entry(leader).or_default().push(it);
    }
    groups.into_values()
}

/// A leader with an older epoch than a position lacks its records, but that proves no loss if it is
/// cut off from its cluster. `asked` are partitions of one leader.
async fn is_leader_deposed(cluster: &Cluster, asked: &Asked<InDoubt>) -> bool {
    let mut each = asked.iter();
    let ahead = each.find(|(.., it)| Some(it.leader_epoch) < it.position.leader_epoch);
    let image = cluster.image();
    let leader = ahead.and_then(|(at, ..)| image.partition(&at.topic, at.partition)?.leader);
    let Some(leader) = leader else {
        return false;
    };
    let topics = Wanted::Named(asked.iter().map(|it| Arc::clone(&it.0.topic)).collect());
    cluster.is_cut_off(leader, &topics).await.unwrap_or(true)
}

fn missing<T>(place: &TopicPartition) -> Result<T, Error> {
    Err(Error::Incomplete(place.to_string()))
}
