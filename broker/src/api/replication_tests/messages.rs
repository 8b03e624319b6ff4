//! The responses that a follower gets for a commit. The test itself acts as broker 2.

use std::{future::poll_fn, pin::pin, task::Poll};

use odradek_protocol::{
    BrokerId, Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic},
};
use tokio::time::timeout;

use super::{SOON, cluster::Cluster};
use crate::{
    api::records::fetch::{FetchParts, answer},
    disk::DiskPool,
    fetch::{SessionCache, nearest::Nearest, reading::Reader},
    machine::{random::Random, threads::Threads},
    replica::{
        FollowerIdentity,
        test_support::{enqueue, records},
    },
};

struct Follower {
    cluster: Cluster,
    sessions: SessionCache,
    session_id: i32,
    is_rack_aware: bool,
}

impl Follower {
    /// A follower that has got the first record. Its next fetch commits that record.
    async fn with_one_record(is_rack_aware: bool) -> Self {
        let cluster = Cluster::start("").await;
        cluster.network.limit_copy(2, 0);
        cluster.create("t", &[1, 2], &[]).await;
        let sessions = SessionCache::new(1, Random::System);
        let mut follower = Self {
            cluster,
            sessions,
            session_id: 0,
            is_rack_aware,
        };
        follower.append().await;
        follower.session_id = follower.fetch(0).await.session_id;
        follower
    }

    async fn append(&self) {
        let reply = enqueue(&self.cluster.replica(1, "t"), records(&["a"]));
        reply.await.unwrap().unwrap();
    }

    /// The `number`th fetch of the session, from the offset `number`. It may wait for an hour.
    async fn fetch(&self, number: i32) -> FetchResponse {
        let partition = FetchPartition {
            fetch_offset: number.into(),
            log_start_offset: 0,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let request = FetchRequest {
            session_id: self.session_id,
            session_epoch: number,
            max_wait_ms: 3_600_000,
            min_bytes: 1,
            max_bytes: 1 << 20,
            topics: vec![FetchTopic {
                topic: "t".to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let parts = FetchParts {
            count: &|_, _, _| {},
            end_poll: &tokio::sync::Notify::new(),
            replicas: self.cluster.replicas(1),
            sessions: &self.sessions,
            disk: &DiskPool::start(1.try_into().unwrap(), Threads::System).unwrap(),
            now_ms: 0,
            response_bytes_max: i32::MAX,
            nearest: &Nearest::default(),
            is_rack_aware: self.is_rack_aware,
            may_read: &|_| Ok(()),
        };
        let reader = Reader::Follower(FollowerIdentity {
            broker: BrokerId(2),
            broker_epoch: Some(2),
        });
        answer(parts, false, Ok(reader), request).await.0
    }
}

/// The high watermark in a response, and whether the response has records.
fn content(response: &FetchResponse) -> (i64, bool) {
    let data = &response.responses[0].partitions[0];
    (data.high_watermark, matches!(data.records, Records::Gap(_)))
}

#[tokio::test]
async fn a_high_watermark_travels_with_the_next_records() {
    let follower = Follower::with_one_record(false).await;
    let mut fetch = pin!(follower.fetch(1));
    assert!(
        poll_fn(|it| Poll::Ready(fetch.as_mut().poll(it)))
            .await
            .is_pending()
    );
    assert_eq!(follower.cluster.replica(1, "t").high_watermark(), 1);
    // The second answer proves that the first append has notified the fetch.
    follower.append().await;
    follower.append().await;
    assert_eq!(content(&fetch.await), (1, true));
}

#[tokio::test]
async fn a_high_watermark_travels_alone_if_no_records_come() {
    let follower = Follower::with_one_record(false).await;
    let response = timeout(SOON, follower.fetch(1)).await.unwrap();
    assert_eq!(content(&response), (1, false));
}

#[tokio::test]
async fn a_high_watermark_does_not_wait_where_consumers_read_from_followers() {
    let follower = Follower::with_one_record(true).await;
    let mut fetch = pin!(follower.fetch(1));
    let polled = poll_fn(|it| Poll::Ready(fetch.as_mut().poll(it))).await;
    assert_eq!(polled.map(|it| content(&it)), Poll::Ready((1, false)));
}
