//! Sends one request of a session, and gives the two kinds of responses one form.

use std::time::Duration;

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, Records,
    messages::{
        share_acknowledge::ShareAcknowledgeResponse,
        share_fetch::{AcquiredRecords, ShareFetchResponse},
    },
};
use tokio::time::Instant;

use super::session::{Key, Request};
use crate::{
    cluster::{Cluster, image::LeaderHint},
    error::Error,
};

/// The response to a fetch or to acknowledgements.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) arrived_at: Instant,
    /// 0 if the response does not say it.
    pub(super) lock_duration_ms: i32,
    pub(super) partitions: Vec<PartitionAnswer>,
}

/// The part of a response for one partition.
#[derive(Debug)]
pub(super) struct PartitionAnswer {
    pub(super) key: Key,
    pub(super) leader: Option<LeaderHint>,
    /// The error code and message for the acknowledgements.
    pub(super) acknowledged: (ErrorCode, Option<String>),
    /// The error code and message for the fetch.
    pub(super) fetched: (ErrorCode, Option<String>),
    pub(super) batches: Bytes,
    pub(super) acquired: Vec<AcquiredRecords>,
}

/// All requests of a session use one connection, because a broker ends the session with it.
pub(super) async fn exchange(
    cluster: &Cluster,
    broker: i32,
    request: Request,
    timeout: Duration,
) -> Result<Answer, Error> {
    let connection = cluster.connect_to_share(broker).await?;
    match request {
        Request::Fetch(request) => of_fetch(connection.call_within(&request, timeout).await?),
        Request::Acknowledge(request) => of_acknowledge(connection.call(&request).await?),
    }
}

fn of_fetch(response: ShareFetchResponse) -> Result<Answer, Error> {
    Error::check("fetch", response.error_code, response.error_message)?;
    let endpoints = &response.node_endpoints;
    let partitions = response.responses.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |it| PartitionAnswer {
            key: (topic.topic_id, it.partition_index),
            leader: LeaderHint::read(&it.current_leader, endpoints),
            acknowledged: (it.acknowledge_error_code, it.acknowledge_error_message),
            fetched: (it.error_code, it.error_message),
            batches: if let Records::Inline(bytes) = it.records {
                bytes
            } else {
                Bytes::new()
            },
            acquired: it.acquired_records,
        })
    });
    Ok(Answer {
        arrived_at: Instant::now(),
        lock_duration_ms: response.acquisition_lock_timeout_ms,
        partitions: partitions.collect(),
    })
}

fn of_acknowledge(response: ShareAcknowledgeResponse) -> Result<Answer, Error> {
    Error::check("acknowledge", response.error_code, response.error_message)?;
    let endpoints = &response.node_endpoints;
    let partitions = response.responses.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |it| PartitionAnswer {
            key: (topic.topic_id, it.partition_index),
            leader: LeaderHint::read(&it.current_leader, endpoints),
            acknowledged: (it.error_code, it.error_message),
            fetched: (ErrorCode::None, None),
            batches: Bytes::new(),
            acquired: Vec::new(),
        })
    });
    Ok(Answer {
        arrived_at: Instant::now(),
        lock_duration_ms: response.acquisition_lock_timeout_ms,
        partitions: partitions.collect(),
    })
}
