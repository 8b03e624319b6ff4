//! Operations on any share partition, wherever its coordinator is.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use odradek_protocol::ErrorCode;
use tokio::time::{sleep, timeout};

use super::{
    ShareStates,
    operation::{Key, Operation, OperationResult, SharePartitionId, State},
};

/// How long an operation is repeated while its coordinator is missing or loads.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pause after the first failure. It doubles with each failure.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// How far a share group has read a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    /// `None` if the state does not exist, or no leader has chosen the offset yet.
    pub(crate) start_offset: Option<i64>,
    /// The epoch of the last leader that read the state, or -1.
    pub(crate) leader_epoch: i32,
    /// The number of finished offsets after the start offset.
    pub(crate) delivery_complete_count: Option<i32>,
    /// The records that were rejected or reached the delivery limit since the last reset.
    pub(crate) given_up: i64,
}

impl ShareStates {
    /// Without a start offset, creates the state of a partition if it is missing. With one,
    /// replaces the state and fences its leader, unless `state_epoch` is older than the state.
    pub(crate) async fn initialize(
        &self,
        group: &str,
        state_epoch: i32,
        partitions: &[(SharePartitionId, Option<i64>)],
    ) -> Vec<Result<(), ErrorCode>> {
        let asked = partitions.iter().map(|(id, start_offset)| {
            let start_offset = start_offset.unwrap_or(-1);
            (
                *id,
                State {
                    state_epoch,
                    start_offset,
                    ..State::default()
                },
            )
        });
        let asked = asked.collect();
        self.call_each(group, Operation::Initialize, asked, drop)
            .await
    }

    /// Deletes states. A missing state is no error, but a state with a higher epoch is.
    pub(crate) async fn delete(
        &self,
        group: &str,
        state_epoch: i32,
        partitions: &[SharePartitionId],
    ) -> Vec<Result<(), ErrorCode>> {
        let asked = for_each(
            partitions,
            &State {
                state_epoch,
                ..State::default()
            },
        );
        self.call_each(group, Operation::Delete, asked, drop).await
    }

    /// Reads the committed progress of a group. A missing state is no error.
    pub(crate) async fn summarize(
        &self,
        group: &str,
        partitions: &[SharePartitionId],
    ) -> Vec<Result<Summary, ErrorCode>> {
        let summary = |state: State| Summary {
            start_offset: Some(state.start_offset).filter(|it| 0 <= *it),
            leader_epoch: state.leader_epoch,
            given_up: state.given_up,
            delivery_complete_count: Some(state.delivery_complete_count).filter(|it| 0 <= *it),
        };
        let asked = for_each(partitions, &State::default());
        self.call_each(group, Operation::Summarize, asked, summary)
            .await
    }

    async fn call_each<T: Clone>(
        &self,
        group: &str,
        operation: Operation,
        asked: Vec<(SharePartitionId, State)>,
        convert: fn(State) -> T,
    ) -> Vec<Result<T, ErrorCode>> {
        if !asked.is_empty() && self.ensure_topic().await.is_err() {
            return vec![Err(ErrorCode::CoordinatorNotAvailable); asked.len()];
        }
        let group: Arc<str> = group.into();
        let calls = asked.into_iter().map(|(id, asked)| {
            let key = Key {
                group: Arc::clone(&group),
                id,
            };
            async move { self.call(&key, operation, &asked).await.map(convert) }
        });
        join_all(calls).await
    }

    /// Carries out one operation. After `CoordinatorNotAvailable`, or if the future is dropped, the
    /// operation may still take effect.
    pub(crate) async fn call(
        &self,
        key: &Key,
        operation: Operation,
        asked: &State,
    ) -> OperationResult {
        let attempts = async {
            let mut pause = PAUSE_MIN;
            loop {
                let image = self.metadata.image();
                let outcome = match Self::broker_of(&image, &key.name()) {
                    Some(broker) if broker != self.config.node_id => {
                        self.remote
                            .call(broker, key, operation, asked.clone())
                            .await
                    }
                    _ => self.execute(key, operation, asked.clone()).await,
                };
                match outcome {
                    Err(
                        ErrorCode::NotCoordinator
                        | ErrorCode::CoordinatorNotAvailable
                        | ErrorCode::CoordinatorLoadInProgress,
                    ) => {}
                    // The coordinator has not heard of a new partition yet.
                    Err(ErrorCode::UnknownTopicOrPartition) if super::exists(&image, key.id) => {}
                    outcome => return outcome,
                }
                sleep(pause).await;
                pause = PAUSE_MAX.min(2 * pause);
            }
        };
        let outcome = timeout(PATIENCE, attempts).await;
        outcome.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }
}

fn for_each(partitions: &[SharePartitionId], asked: &State) -> Vec<(SharePartitionId, State)> {
    partitions.iter().map(|id| (*id, asked.clone())).collect()
}
