//! Slow, silent and busy brokers, in virtual time.
#![allow(clippy::unwrap_used)]

use std::{future::ready, sync::Arc, time::Duration};

use bytes::Bytes;
use odradek_protocol::{
    Decoder, Message, RequestHeader,
    frame::encode_response,
    messages::{
        api_versions::ApiVersionsResponse,
        envelope::{EnvelopeRequest, EnvelopeResponse},
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, split},
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    Address, CallError, Connection, ConnectionOptions,
    budget::ResponseBudget,
    watchdog::{Activity, Watchdog},
};

const SECOND: Duration = Duration::from_secs(1);
const NEVER: Duration = Duration::from_hours(24);
const TIMEOUT: Duration = Duration::from_secs(30);
const CHUNK: usize = 1024;

/// Answers one request, with a pause between the chunks of the request and of the response.
async fn answer(stream: &mut DuplexStream, response: &impl Message, pause: Duration) -> Option<()> {
    let mut request = vec![0; stream.read_u32().await.ok()? as usize];
    for (index, chunk) in request.chunks_mut(CHUNK).enumerate() {
        sleep(pause * u32::from(0 < index)).await;
        stream.read_exact(chunk).await.ok()?;
    }
    let header = RequestHeader::decode(&mut Decoder::new(&request.into())).unwrap();
    let frame = encode_response(header.correlation_id, header.api_version, response).unwrap();
    for chunk in frame.bytes.chunks(CHUNK) {
        stream.write_all(chunk).await.ok()?;
        sleep(pause).await;
    }
    Some(())
}

/// A connection to a broker whose responses have this number of chunks.
async fn open(chunks: usize, pause: Duration, budget: Option<&Arc<ResponseBudget>>) -> Connection {
    let (near, mut far) = duplex(CHUNK);
    tokio::spawn(async move {
        answer(&mut far, &ApiVersionsResponse::default(), Duration::ZERO).await;
        let response = EnvelopeResponse {
            response_data: Some(vec![0; chunks * CHUNK].into()),
            ..Default::default()
        };
        while answer(&mut far, &response, pause).await.is_some() {}
    });
    let options = ConnectionOptions {
        between_brokers: true,
        request_timeout: TIMEOUT,
        ..Default::default()
    };
    let address = Address::new("broker", 1);
    Connection::introduce(near, split, &address, &options, budget)
        .await
        .unwrap()
}

async fn call(connection: Connection) -> Result<Bytes, CallError> {
    let response = connection.call(&EnvelopeRequest::default()).await?;
    Ok(response.response_data.unwrap())
}

#[tokio::test(start_paused = true)]
async fn slow_requests_and_responses_outlast_the_timeout() {
    let connection = open(100, SECOND, None).await;
    let began = Instant::now();
    let request = EnvelopeRequest {
        request_data: vec![0; 100 * CHUNK].into(),
        ..Default::default()
    };
    connection.call(&request).await.unwrap();
    assert!(6 * TIMEOUT < began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_closed_early_unless_its_broker_works() {
    let watchdog = Watchdog {
        interval: SECOND,
        silence_max: 10 * SECOND,
    };
    for (activity, seconds) in [
        (Activity::Idle, 2),
        (Activity::Unknown, 10),
        (Activity::Working, 30),
    ] {
        let connection = open(2, NEVER, None).await;
        connection.watch(watchdog, move || ready(activity));
        sleep(10 * TIMEOUT).await;
        let began = Instant::now();
        call(connection).await.unwrap_err();
        assert_eq!(began.elapsed().as_secs(), seconds, "{activity:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn abandoned_requests_do_not_keep_a_dead_connection_open() {
    let connection = open(2, NEVER, None).await;
    let watchdog = Watchdog {
        interval: SECOND,
        silence_max: NEVER,
    };
    connection.watch(watchdog, || ready(Activity::Idle));
    for _ in 0..5 {
        drop(connection.send(&EnvelopeRequest::default(), TIMEOUT).await);
        sleep(SECOND / 2).await;
    }
    assert!(connection.lost().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_hundred_brokers_share_any_budget_and_waiting_for_it_is_no_silence() {
    for (bytes_max, at_once) in [(0, 2), (420 * CHUNK, 10)] {
        let budget = Arc::new(ResponseBudget::new(bytes_max));
        let held = Arc::new(());
        let mut connections = Vec::new();
        let mut calls = JoinSet::new();
        for _ in 0..100 {
            connections.push(open(20, Duration::ZERO, Some(&budget)).await);
        }
        for connection in &connections {
            let calling = call(connection.clone());
            let held = Arc::downgrade(&held);
            calls.spawn(async move {
                let _response = (calling.await.unwrap(), held.upgrade());
                sleep(TIMEOUT).await;
                held.strong_count() - 1
            });
        }
        assert_eq!(calls.join_all().await.into_iter().max(), Some(at_once));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_and_dead_brokers_do_not_hold_the_memory_of_others() {
    // The other brokers and their pause, the chunks of the response, and its delay in seconds.
    for (others, pause, chunks, seconds) in
        [(1, SECOND, 99, 0), (9, SECOND, 1, 0), (2, NEVER, 99, 3)]
    {
        let budget = Arc::new(ResponseBudget::new(64 * CHUNK));
        for _ in 0..others {
            tokio::spawn(call(open(99, pause, Some(&budget)).await));
        }
        sleep(SECOND / 2).await;
        let began = Instant::now();
        call(open(chunks, Duration::ZERO, Some(&budget)).await)
            .await
            .unwrap();
        assert_eq!(began.elapsed().as_secs(), seconds, "{others} others");
    }
}
