//! Sends requests about partitions to their leaders: one request to each broker, for all partitions
//! that it leads.
//!
//! **Invariant:** if a partition has an answer, the request is not repeated for it because another
//! partition failed.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{ErrorCode, request::Request};

use super::change::Doubts;
use crate::{
    TopicPartition,
    cluster::{
        Cluster, Target,
        image::{ClusterImage, Wanted},
    },
    error::Error,
};

/// The result for each partition.
pub type ByPartition<T> = BTreeMap<TopicPartition, T>;

/// A request about partitions, with a parameter for each partition.
pub(crate) struct Question<'a, Q, Ask, Read> {
    /// The name of the operation, for messages.
    pub(crate) what: &'a str,
    /// The partitions.
    pub(crate) wanted: &'a ByPartition<Q>,
    /// Builds the request for the partitions that one broker leads.
    pub(crate) ask: Ask,
    /// Reads the result for each partition from a response.
    pub(crate) read: Read,
}

impl<Q, T, R, Ask, Read> Question<'_, Q, Ask, Read>
where
    R: Request,
    Ask: Fn(&[(&TopicPartition, &Q)]) -> R,
    Read: Fn(R::Response) -> ByPartition<Result<T, Error>>,
{
    /// Sends the request to the leader of each partition. Retries after retriable errors until
    /// `default.api.timeout.ms` is over.
    pub(crate) async fn put(&self, cluster: &Cluster) -> ByPartition<Result<T, Error>> {
        let found = parking_lot::Mutex::new(ByPartition::new());
        // The results are in `found`. An error from this closure only triggers a retry.
        let attempt = async || {
            let left: Vec<_> = self
                .wanted
                .iter()
                .filter(|(partition, _)| is_open(found.lock().get(*partition)))
                .collect();
            let results = self.put_once(cluster, &left).await;
            let mut found = found.lock();
            found.extend(results);
            let again = found.values().filter_map(|result| result.as_ref().err());
            match again.into_iter().find(|error| error.retriable()) {
                Some(error) => Err(error.clone()),
                None => Ok(()),
            }
        };
        let timeout = cluster.config().api_timeout;
        let outcome = cluster.retrying(self.what, timeout, attempt).await;
        let mut found = found.into_inner();
        if let Err(error) = outcome {
            for partition in self.wanted.keys() {
                found
                    .entry(partition.clone())
                    .or_insert_with(|| Err(error.clone()));
            }
        }
        found
    }

    /// Like [`Self::put`], for a request that changes something.
    pub(super) async fn change(self, cluster: &Cluster) -> ByPartition<Result<T, Error>> {
        let doubts = Doubts::new();
        let counted = Question {
            what: self.what,
            wanted: self.wanted,
            ask: |partitions: &[(&TopicPartition, &Q)]| {
                doubts.sent(partitions.iter().map(|it| it.0.clone()));
                (self.ask)(partitions)
            },
            read: |response| doubts.all_answered((self.read)(response)),
        };
        doubts.concluded(self.what, counted.put(cluster).await)
    }

    /// Like [`Self::put`] without retries, so that an offline partition delays no other.
    pub(crate) async fn try_put(&self, cluster: &Cluster) -> ByPartition<Result<T, Error>> {
        let wanted: Vec<_> = self.wanted.iter().collect();
        self.put_once(cluster, &wanted).await
    }

    /// Asks the leader of each partition once.
    async fn put_once(
        &self,
        cluster: &Cluster,
        wanted: &[(&TopicPartition, &Q)],
    ) -> ByPartition<Result<T, Error>> {
        let mut found = ByPartition::new();
        let partitions = wanted.iter().map(|(partition, _)| *partition);
        if let Err(error) = learn_leaders(cluster, partitions.clone()).await {
            let failed = partitions.map(|it| (it.clone(), Err(error.clone())));
            return failed.collect();
        }
        let image = cluster.image();
        let mut by_leader: BTreeMap<i32, Vec<(&TopicPartition, &Q)>> = BTreeMap::new();
        for (partition, wanted) in wanted {
            let TopicPartition {
                topic,
                partition: index,
            } = partition;
            if let Some(leader) = image.partition(topic, *index).and_then(|it| it.leader) {
                let with_it = by_leader.entry(leader).or_default();
                with_it.push((partition, wanted));
            } else {
                let refused = Error::Refused {
                    what: partition.to_string(),
                    code: why_no_leader(&image, topic, *index),
                    message: None,
                };
                found.insert((*partition).clone(), Err(refused));
            }
        }
        for (leader, partitions) in by_leader {
            found.extend(self.put_to(cluster, leader, &partitions).await);
        }
        found
    }

    async fn put_to(
        &self,
        cluster: &Cluster,
        leader: i32,
        partitions: &[(&TopicPartition, &Q)],
    ) -> ByPartition<Result<T, Error>> {
        let answer = async {
            let connection = cluster.connect(Target::Broker(leader)).await?;
            Ok::<_, Error>(connection.call(&(self.ask)(partitions)).await?)
        };
        let mut answered = answer.await.map(&self.read);
        let each = partitions.iter().map(|(partition, _)| {
            let outcome = match &mut answered {
                Ok(answered) => answered
                    .remove(*partition)
                    .unwrap_or_else(|| Err(Error::Incomplete(partition.to_string()))),
                Err(error) => Err(error.clone()),
            };
            if outcome.is_err() {
                cluster.forget_leaders(&partition.topic);
            }
            ((*partition).clone(), outcome)
        });
        each.collect()
    }
}

/// Whether a partition has no result yet, or a retriable error.
fn is_open<T>(result: Option<&Result<T, Error>>) -> bool {
    match result {
        None => true,
        Some(Ok(_)) => false,
        Some(Err(error)) => error.retriable(),
    }
}

/// Refreshes the metadata, unless all leaders are known.
async fn learn_leaders<'a>(
    cluster: &Cluster,
    partitions: impl Iterator<Item = &'a TopicPartition> + Clone,
) -> Result<(), Error> {
    let known = cluster.image();
    let is_unknown = |TopicPartition { topic, partition }: &TopicPartition| {
        let known = known.partition(topic, *partition);
        known.is_none_or(|partition| partition.leader.is_none())
    };
    if partitions.clone().any(is_unknown) {
        let topics = partitions.map(|partition| Arc::clone(&partition.topic));
        cluster.refresh(&Wanted::Named(topics.collect())).await?;
    }
    Ok(())
}

fn why_no_leader(image: &ClusterImage, topic: &str, index: i32) -> ErrorCode {
    match image.failed_topics.get(topic) {
        Some(code) => *code,
        None if image.partition(topic, index).is_some() => ErrorCode::LeaderNotAvailable,
        None => ErrorCode::UnknownTopicOrPartition,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_may_yet_succeed_is_asked_again() {
        let refused = |code| {
            Err(Error::Refused {
                what: String::new(),
                code,
                message: None,
            })
        };
        assert!(is_open::<()>(None));
        assert!(!is_open(Some(&Ok(()))));
        assert!(is_open::<()>(Some(&refused(
            ErrorCode::NotLeaderOrFollower
        ))));
        assert!(!is_open::<()>(Some(&refused(ErrorCode::OffsetOutOfRange))));
    }

    #[test]
    fn a_partition_without_a_leader_says_why() {
        let mut image = ClusterImage::default();
        let unknown = ErrorCode::UnknownTopicOrPartition;
        assert_eq!(why_no_leader(&image, "t", 0), unknown);
        let invalid = ErrorCode::InvalidTopicException;
        image.failed_topics.insert("t".into(), invalid);
        assert_eq!(why_no_leader(&image, "t", 0), invalid);
    }
}
