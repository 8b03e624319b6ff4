//! Which groups are coordinated here while the metadata changes.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use odradek_quorum::ReplicaKey;
use prometheus_client::registry::Registry;
use uuid::Uuid;

use super::{shards::StateShard as _, *};
use crate::{
    metadata::{Metadata, test_support::start_alone},
    replica::test_support::{TestBroker, until},
};

const ME: i32 = 1;
const OTHER: i32 = 2;

async fn start(broker: &TestBroker, directory: &Path) -> (Arc<Coordinator>, Metadata) {
    let voter = ReplicaKey {
        node_id: ME,
        directory_id: Uuid::from_u128(7),
    };
    let metadata = start_alone(directory, voter).await.unwrap();
    let coordinator = Coordinator::new(
        Arc::new(Config::for_test(Path::new("/data"), "")),
        metadata.handle().clone(),
        Arc::clone(broker.replicas()),
        Arc::clone(&broker.pool),
        Clock::Manual(Arc::clone(&broker.now_ms)),
        Arc::new(Metrics::new(&mut Registry::default(), [])),
    );
    (coordinator, metadata)
}

#[tokio::test]
async fn a_new_coordinator_loads_in_the_background_and_says_so_meanwhile() {
    let mut broker = TestBroker::new().await;
    broker.create(OFFSETS_TOPIC, 1, &[]).await;
    let directory = tempfile::tempdir().unwrap();
    let (coordinator, metadata) = start(&broker, directory.path()).await;
    let error = || coordinator.describe_group("readers").err();
    assert!(matches!(error(), Some(GroupError::NotCoordinator)));
    // The runtime has one thread, so the load begins at the next `await`.
    coordinator.follow(&broker.image);
    assert!(matches!(error(), Some(GroupError::Loading)));
    until(|| matches!(error(), Some(GroupError::NotFound))).await;
    coordinator.stop().await;
    metadata.stop().await;
}

/// Groups wait for the metadata in a task of their own, and so does everybody who looks for a
/// coordinator. Whoever is late must not undo what is newer.
#[tokio::test]
async fn older_metadata_gives_up_no_groups() {
    let mut broker = TestBroker::new().await;
    broker.create(OFFSETS_TOPIC, 1, &[]).await;
    broker.elect(OFFSETS_TOPIC, 0, OTHER, &[ME, OTHER]);
    let older = Arc::clone(&broker.image);
    broker.elect(OFFSETS_TOPIC, 0, ME, &[ME]);
    let newer = Arc::clone(&broker.image);

    let directory = tempfile::tempdir().unwrap();
    let (coordinator, metadata) = start(&broker, directory.path()).await;
    coordinator.follow(&newer);
    let shard = coordinator.shard_of("readers").unwrap();
    coordinator.follow(&older);
    assert!(!shard.is_gone());
    coordinator.follow(&newer);
    assert!(Arc::ptr_eq(
        &shard,
        &coordinator.shard_of("readers").unwrap()
    ));
    coordinator.stop().await;
    metadata.stop().await;
}
