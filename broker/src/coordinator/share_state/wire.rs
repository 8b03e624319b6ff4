//! The operations as Kafka's five APIs. Their messages have the same shape, with different fields.
//!
//! **Invariant:** a response has its results in the order of the request.

pub(crate) use odradek_protocol::messages::{
    delete_share_group_state::DeleteShareGroupStateRequest as Delete,
    initialize_share_group_state::InitializeShareGroupStateRequest as Initialize,
    read_share_group_state::ReadShareGroupStateRequest as Read,
    read_share_group_state_summary::ReadShareGroupStateSummaryRequest as Summarize,
    write_share_group_state::WriteShareGroupStateRequest as Write,
};
use odradek_protocol::{ErrorCode, messages, request::Request};
use uuid::Uuid;

use super::operation::{Operation, OperationResult, SharePartitionId, State};

/// One value for each partition.
pub(crate) type Each<T> = Vec<(SharePartitionId, T)>;

/// A request that carries one operation for several partitions of a group.
pub(crate) trait StateRequest: Request {
    const OPERATION: Operation;

    fn new(group: &str, asked: Each<State>) -> Self;

    /// Takes the group and the arguments out of the request.
    fn take(&mut self) -> (String, Each<State>);

    fn respond(outcomes: Each<OperationResult>) -> Self::Response;

    fn outcomes(response: Self::Response) -> Vec<OperationResult>;
}

/// Converts the values, and puts neighbours with the same topic together.
pub(crate) fn by_topic<T, U>(
    all: impl IntoIterator<Item = (SharePartitionId, T)>,
    mut convert: impl FnMut(SharePartitionId, T) -> U,
) -> impl Iterator<Item = (Uuid, Vec<U>)> {
    let mut topics: Vec<(Uuid, Vec<U>)> = Vec::new();
    for (id, value) in all {
        let value = convert(id, value);
        match topics.last_mut() {
            Some((topic_id, partitions)) if *topic_id == id.topic_id => partitions.push(value),
            _ => topics.push((id.topic_id, vec![value])),
        }
    }
    topics.into_iter()
}

/// Each row names the types of an API, and the fields of [`State`] that its messages carry.
macro_rules! state_requests {
    ($(
        $operation:ident in $module:ident:
        $request:ident, $topic:ident { $($asked:ident),* }
        => $response:ident, $result:ident { $($told:ident),* };
    )*) => { $(
        impl StateRequest for messages::$module::$request {
            const OPERATION: Operation = Operation::$operation;

            fn new(group: &str, asked: Each<State>) -> Self {
                use messages::$module::{PartitionData, $topic};
                let topics = by_topic(asked, |id, State { $($asked,)* .. }| {
                    PartitionData { partition: id.partition, $($asked),* }
                });
                let topics = topics.map(|(topic_id, partitions)| $topic { topic_id, partitions });
                Self { group_id: group.to_owned(), topics: topics.collect() }
            }

            fn take(&mut self) -> (String, Each<State>) {
                let Self { group_id, topics } = std::mem::take(self);
                let asked = topics.into_iter().flat_map(|topic| {
                    let topic_id = topic.topic_id;
                    topic.partitions.into_iter().map(move |it| {
                        let id = SharePartitionId { topic_id, partition: it.partition };
                        (id, State { $($asked: it.$asked,)* ..State::default() })
                    })
                });
                (group_id, asked.collect())
            }

            fn respond(outcomes: Each<OperationResult>) -> Self::Response {
                use messages::$module::{PartitionResult, $response, $result};
                let topics = by_topic(outcomes, |SharePartitionId { partition, .. }, outcome| {
                    let error_code = outcome.as_ref().err().copied().unwrap_or(ErrorCode::None);
                    let State { $($told,)* .. } = outcome.unwrap_or_default();
                    PartitionResult { partition, error_code, error_message: None, $($told),* }
                });
                let topics = topics.map(|(topic_id, partitions)| $result { topic_id, partitions });
                $response { results: topics.collect() }
            }

            fn outcomes(response: Self::Response) -> Vec<OperationResult> {
                let results = response.results.into_iter().flat_map(|it| it.partitions);
                let outcomes = results.map(|it| match it.error_code {
                    ErrorCode::None => Ok(State { $($told: it.$told,)* ..State::default() }),
                    code => Err(code),
                });
                outcomes.collect()
            }
        }
    )* };
}

state_requests! {
    Initialize in initialize_share_group_state:
        InitializeShareGroupStateRequest, InitializeStateData { state_epoch, start_offset }
        => InitializeShareGroupStateResponse, InitializeStateResult {};
    Read in read_share_group_state:
        ReadShareGroupStateRequest, ReadStateData { leader_epoch, last_leader_epoch, end_offset }
        => ReadShareGroupStateResponse, ReadStateResult {
            state_epoch, start_offset, state_batches, given_up
        };
    Write in write_share_group_state:
        WriteShareGroupStateRequest, WriteStateData {
            state_epoch, leader_epoch, start_offset, delivery_complete_count, state_batches,
            given_up
        }
        => WriteShareGroupStateResponse, WriteStateResult {};
    Delete in delete_share_group_state:
        DeleteShareGroupStateRequest, DeleteStateData { state_epoch }
        => DeleteShareGroupStateResponse, DeleteStateResult {};
    Summarize in read_share_group_state_summary:
        ReadShareGroupStateSummaryRequest, ReadStateSummaryData { leader_epoch }
        => ReadShareGroupStateSummaryResponse, ReadStateSummaryResult {
            state_epoch, leader_epoch, start_offset, delivery_complete_count, given_up
        };
}
