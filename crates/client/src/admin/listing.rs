//! A list from all coordinators, which knows what it lacks.
//!
//! Each broker lists only the groups or transactions that it coordinates. So a list lacks those of
//! a broker that does not answer, and those of a partition without a leader, which nobody reports.

use std::fmt;

use futures_util::future::join_all;

use super::Admin;
use crate::{ErrorCode, error::Error};

/// See the module's documentation.
#[derive(Debug, Clone)]
#[must_use]
#[non_exhaustive]
pub struct Listing<T> {
    /// The answers of the brokers.
    pub known: T,
    /// Empty if the list is complete.
    pub gaps: Vec<Gap>,
}

/// A part that a [`Listing`] lacks, or may lack.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Gap {
    /// A broker has not answered.
    Broker {
        /// Its node id.
        id: i32,
        /// The last error.
        error: Error,
    },
    /// Some partitions of the coordinators' topic have no leader that has been asked.
    Partitions {
        /// `__consumer_offsets` or `__transaction_state`.
        topic: &'static str,
        /// Their numbers.
        partitions: Vec<i32>,
    },
    /// Brokers are fenced, and the client may not describe the coordinators' topic. Usually other
    /// brokers have taken over, and the list is complete.
    Unverified {
        /// `__consumer_offsets` or `__transaction_state`.
        topic: &'static str,
        /// Their node ids.
        fenced: Vec<i32>,
    },
}

impl<T> Listing<T> {
    /// The list, unless it is known to have a gap.
    pub fn complete(self) -> Result<T, Error> {
        let gaps = self.gaps.iter().filter(|it| it.is_certain());
        let gaps: Vec<_> = gaps.map(Gap::to_string).collect();
        if gaps.is_empty() {
            return Ok(self.known);
        }
        Err(Error::Refused {
            what: "the list is incomplete".to_owned(),
            code: ErrorCode::CoordinatorNotAvailable,
            message: Some(gaps.join("; ")),
        })
    }

    /// The same gaps, with another form of the list.
    pub fn map<U>(self, function: impl FnOnce(T) -> U) -> Listing<U> {
        Listing {
            known: function(self.known),
            gaps: self.gaps,
        }
    }
}

impl Gap {
    /// Whether a coordinator is known to be missing.
    pub const fn is_certain(&self) -> bool {
        !matches!(self, Self::Unverified { .. })
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker { id, error } => write!(f, "broker {id} has not answered: {error}"),
            Self::Partitions { topic, partitions } => {
                write!(f, "the partitions {partitions:?} of {topic} are offline")
            }
            Self::Unverified { topic, fenced } => write!(
                f,
                "the brokers {fenced:?} are down, and only Describe on {topic} would show whether \
                 others have taken over"
            ),
        }
    }
}

impl Admin {
    /// Asks all brokers at the same time. `topic` is the one whose leaders are the coordinators.
    /// Fails if no broker answers.
    pub(super) async fn list_everywhere<T, F: Future<Output = Result<Vec<T>, Error>>>(
        &self,
        topic: &'static str,
        ask: impl Fn(i32) -> F,
    ) -> Result<Listing<Vec<T>>, Error> {
        let cluster = self.describe_settled_cluster().await?;
        let brokers: Vec<_> = cluster.brokers.into_keys().collect();
        let answers = join_all(brokers.iter().copied().map(ask)).await;
        let mut known = Vec::new();
        let mut gaps = Vec::new();
        for (&id, answer) in brokers.iter().zip(answers) {
            match answer {
                Ok(listed) => known.extend(listed),
                Err(error) if gaps.len() + 1 == brokers.len() => return Err(error),
                Err(error) => gaps.push(Gap::Broker { id, error }),
            }
        }
        gaps.extend(self.coordinators_beside(topic, &brokers).await?);
        Ok(Listing { known, gaps })
    }

    /// The partitions of `topic` that none of the `asked` brokers leads.
    async fn coordinators_beside(
        &self,
        topic: &'static str,
        asked: &[i32],
    ) -> Result<Option<Gap>, Error> {
        let described = self.describe_topics(&[topic.to_owned()]).await?;
        match described.into_iter().next().map(|it| it.1) {
            Some(Ok(described)) => {
                let all = described.partitions.into_values();
                let missing = all.filter(|it| it.leader.is_none_or(|id| !asked.contains(&id)));
                let partitions: Vec<_> = missing.map(|it| it.index).collect();
                Ok((!partitions.is_empty()).then_some(Gap::Partitions { topic, partitions }))
            }
            // The first group or transaction creates the topic.
            Some(Err(error)) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                Ok(None)
            }
            _ => {
                let brokers = self.describe_registered_brokers().await?.brokers;
                let fenced = brokers.into_iter().filter(|it| it.1.is_fenced);
                let fenced: Vec<_> = fenced.map(|it| it.0).collect();
                Ok((!fenced.is_empty()).then_some(Gap::Unverified { topic, fenced }))
            }
        }
    }
}
