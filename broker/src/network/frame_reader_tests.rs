//! Tests over real sockets: frame splitting, memory use, and backpressure.
#![allow(clippy::unwrap_used)]

use std::{num::NonZeroUsize, sync::Arc, time::Duration};

use tokio::{io::AsyncWriteExt, net::TcpListener, time::timeout};

use super::*;
use crate::{
    disk::pool::DiskPool,
    machine::threads::Threads,
    network::{budgets::Budgets, buffer_pool::BufferPool},
};

const REQUEST_BYTES_MAX: usize = 64 << 20;
const LONG: Duration = Duration::from_mins(1);
const SHORT: Duration = Duration::from_millis(20);

/// A frame that begins with the API key of Produce, so that it may have any length.
fn produce_frame(len: usize) -> Vec<u8> {
    let body = (0..len).map(|i| if i < 2 { 0 } else { i as u8 });
    i32::try_from(len)
        .unwrap()
        .to_be_bytes()
        .into_iter()
        .chain(body)
        .collect()
}

const fn no_wait(_: &[u8]) -> ProduceWait {
    ProduceWait::Nothing
}

fn resources(budget_bytes: usize) -> Resources {
    Resources {
        budgets: Budgets::for_test(budget_bytes),
        pool: BufferPool::new(1 << 24),
        disk: DiskPool::start(NonZeroUsize::MIN, Threads::System).unwrap(),
        request_bytes_max: REQUEST_BYTES_MAX,
        is_for_brokers: false,
        stall_timeout: Duration::from_secs(30),
    }
}

/// Both ends of a connection: the client's and the broker's.
async fn connected() -> (TcpStream, Transport) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    client.set_nodelay(true).unwrap();
    (client, Transport::plain(listener.accept().await.unwrap().0))
}

async fn next_frame(
    reader: &mut FrameReader,
    socket: &Transport,
    resources: &Resources,
) -> Option<Frame> {
    loop {
        if let Some(frame) = reader.take_frame(resources, |_| true, no_wait).unwrap() {
            return Some(frame);
        }
        if timeout(LONG, reader.fill(socket, resources))
            .await
            .unwrap()
            .unwrap()
            == Input::Ended
        {
            return None;
        }
    }
}

/// Reads an incomplete frame until the reader `is_there`.
async fn read_until(
    reader: &mut FrameReader,
    socket: &Transport,
    resources: &Resources,
    may_start: bool,
    is_there: fn(&FrameReader) -> bool,
) {
    while !is_there(reader) {
        timeout(LONG, reader.fill(socket, resources))
            .await
            .unwrap()
            .unwrap();
        assert!(
            reader
                .take_frame(resources, |_| may_start, no_wait)
                .unwrap()
                .is_none()
        );
    }
}

#[tokio::test]
async fn frames_of_all_sizes_arrive_whole_and_in_order_however_they_are_split() {
    let (mut client, server) = connected().await;
    let resources = resources(usize::MAX);
    let sizes = [
        2, 3, 100, 4090, 4096, 4100, 16_380, 16_384, 20_000, 65_532, 65_536, 70_000, 300_000, 2,
        1_048_572, 1_048_576, 5_000_000, 0, 7,
    ];
    let sent: Vec<u8> = sizes.iter().flat_map(|&len| produce_frame(len)).collect();
    let sender = tokio::spawn(async move {
        for (number, piece) in sent.chunks(10_007).enumerate() {
            client.write_all(piece).await.unwrap();
            if number % 16 == 0 {
                tokio::task::yield_now().await;
            }
        }
    });
    let mut reader = FrameReader::default();
    for size in sizes {
        let frame = next_frame(&mut reader, &server, &resources).await.unwrap();
        assert_eq!(
            frame.bytes,
            produce_frame(size)[4..],
            "the frame of {size} bytes"
        );
    }
    sender.await.unwrap();
    assert!(next_frame(&mut reader, &server, &resources).await.is_none());
    assert_eq!(resources.budgets.used_bytes(), 0, "every buffer went back");
}

#[tokio::test]
async fn bytes_that_come_one_at_a_time_make_a_frame() {
    let (mut client, server) = connected().await;
    let resources = resources(usize::MAX);
    let mut reader = FrameReader::default();
    for byte in produce_frame(40) {
        assert!(
            reader
                .take_frame(&resources, |_| true, no_wait)
                .unwrap()
                .is_none()
        );
        client.write_all(&[byte]).await.unwrap();
        assert_eq!(reader.fill(&server, &resources).await.unwrap(), Input::More);
    }
    assert_eq!(
        reader
            .take_frame(&resources, |_| true, no_wait)
            .unwrap()
            .unwrap()
            .bytes
            .len(),
        40
    );
}

#[tokio::test]
async fn a_declared_length_reserves_nothing() {
    let (mut client, server) = connected().await;
    let resources = resources(usize::MAX);
    let mut reader = FrameReader::default();
    let head = [&(60i32 << 20).to_be_bytes()[..], &[0; 6]].concat();
    client.write_all(&head).await.unwrap();
    read_until(
        &mut reader,
        &server,
        &resources,
        true,
        FrameReader::is_amid_frame,
    )
    .await;
    assert!(resources.budgets.used_bytes() <= FREE_REQUEST_BYTES);
}

#[tokio::test]
async fn illegal_lengths_are_refused_as_soon_as_they_are_known() {
    let too_large_for_metadata = [&(3i32 << 20).to_be_bytes()[..], &[0, 3]].concat();
    let too_large_for_all = (65i32 << 20).to_be_bytes().to_vec();
    let negative = (-2i32).to_be_bytes().to_vec();
    for sent in [too_large_for_metadata, too_large_for_all, negative] {
        let (mut client, server) = connected().await;
        let resources = resources(usize::MAX);
        let mut reader = FrameReader::default();
        client.write_all(&sent).await.unwrap();
        let refused = loop {
            match reader.take_frame(&resources, |_| true, no_wait) {
                Ok(frame) => assert!(frame.is_none()),
                Err(error) => break error,
            }
            timeout(LONG, reader.fill(&server, &resources))
                .await
                .unwrap()
                .unwrap();
        };
        assert!(matches!(
            refused,
            FrameError::Negative(-2) | FrameError::TooLarge { .. }
        ));
    }
}

#[tokio::test]
async fn small_requests_pass_while_large_ones_wait_without_memory() {
    let resources = resources(1 << 20);
    let budget = &resources.budgets.produce;
    let full: Vec<_> = std::iter::from_fn(|| budget.try_reserve(1024, Priority::Fast)).collect();

    let (mut client, server) = connected().await;
    let mut reader = FrameReader::default();
    client.write_all(&produce_frame(20_000)).await.unwrap();
    assert!(next_frame(&mut reader, &server, &resources).await.is_some());

    client.write_all(&produce_frame(100_000)).await.unwrap();
    read_until(
        &mut reader,
        &server,
        &resources,
        true,
        FrameReader::holds_up_others,
    )
    .await;
    assert!(
        timeout(SHORT, reader.fill(&server, &resources))
            .await
            .is_err()
    );
    assert_eq!(
        (budget.used_bytes(), budget.waiting()),
        (full.len() * 1024, 1)
    );
    assert!(reader.pace().is_none(), "the peer is not blamed for it");

    drop(full);
    let frame = next_frame(&mut reader, &server, &resources).await.unwrap();
    assert_eq!(frame.bytes.len(), 100_000);
}

#[tokio::test]
async fn a_produce_larger_than_the_budget_passes_and_holds_memory_only_until_its_append() {
    let resources = resources(10_000);
    let (mut client, server) = connected().await;
    let mut reader = FrameReader::default();
    let sender = tokio::spawn(async move {
        client.write_all(&produce_frame(1_000_000)).await.unwrap();
        client
    });
    let frame = next_frame(&mut reader, &server, &resources).await.unwrap();
    assert_eq!(resources.budgets.produce.used_bytes(), 1 << 20);
    drop(frame.bytes);
    assert_eq!(resources.budgets.used_bytes(), 0);
    sender.await.unwrap();
}

/// The kernel reports bytes that arrive during a pause only once.
#[tokio::test]
async fn a_request_behind_another_reserves_nothing_loses_no_bytes_and_notices_a_close() {
    let (mut client, server) = connected().await;
    let resources = resources(0);
    let mut reader = FrameReader::default();
    client.write_all(&produce_frame(20_000)).await.unwrap();
    read_until(
        &mut reader,
        &server,
        &resources,
        false,
        FrameReader::is_behind,
    )
    .await;
    let watching = timeout(SHORT, reader.fill(&server, &resources)).await;
    assert!(watching.is_err(), "bytes alone are no news");
    assert_eq!(resources.budgets.used_bytes(), FREE_REQUEST_BYTES);
    let frame = next_frame(&mut reader, &server, &resources).await.unwrap();
    assert_eq!(frame.bytes.len(), 20_000);

    client.write_all(&produce_frame(20_000)).await.unwrap();
    drop(client);
    read_until(
        &mut reader,
        &server,
        &resources,
        false,
        FrameReader::is_behind,
    )
    .await;
    let ended = timeout(LONG, reader.fill(&server, &resources)).await;
    assert_eq!(ended.unwrap().unwrap(), Input::Ended);
}

#[tokio::test]
async fn between_two_requests_no_buffer_is_held() {
    let (mut client, server) = connected().await;
    let resources = resources(usize::MAX);
    let mut reader = FrameReader::default();
    for len in [100, 50_000, 2_000_000] {
        let sending = produce_frame(len);
        let sender = tokio::spawn(async move {
            client.write_all(&sending).await.unwrap();
            client
        });
        drop(next_frame(&mut reader, &server, &resources).await.unwrap());
        client = sender.await.unwrap();
        assert!(
            reader
                .take_frame(&resources, |_| true, no_wait)
                .unwrap()
                .is_none()
        );
        assert!(!reader.is_amid_frame());
        assert_eq!(resources.budgets.used_bytes(), 0);
    }
    assert_eq!(Arc::strong_count(&resources.pool), 1);
}

#[tokio::test]
async fn entries_that_the_metadata_log_keeps_do_not_stop_the_next_ones() {
    let config = odradek_config::Config::for_test("/data".as_ref(), "memory.budget.bytes=67108864");
    let resources = Resources {
        budgets: Budgets::of_brokers(&config),
        ..resources(0)
    };
    let (mut client, server) = connected().await;
    let mut reader = FrameReader::default();
    let mut sent = produce_frame(20_000);
    let key = odradek_protocol::ApiKey::QuorumMessage.number();
    sent[4..6].copy_from_slice(&key.to_be_bytes());
    let mut kept = Vec::new();
    while kept.len() * sent.len() < config.memory.broker_requests {
        client.write_all(&sent).await.unwrap();
        kept.push(next_frame(&mut reader, &server, &resources).await.unwrap());
    }
    assert_eq!(resources.budgets.used_bytes(), 0);
}

#[tokio::test]
async fn records_that_will_wait_leave_memory_for_those_that_will_not() {
    for wait in [ProduceWait::Coordinator, ProduceWait::SlowDisk] {
        let resources = resources(64 * 1024);
        let mut kept = Vec::new();
        let mut admit = async |wait| {
            let (mut client, server) = connected().await;
            let mut reader = FrameReader::default();
            client.write_all(&produce_frame(1000)).await.unwrap();
            reader.fill(&server, &resources).await.unwrap();
            let frame = reader.take_frame(&resources, |_| true, |_| wait).unwrap();
            frame.map(|it| kept.push(it)).is_some()
        };
        while admit(wait).await {}
        assert!(admit(ProduceWait::Nothing).await, "{wait:?}");
    }
}
