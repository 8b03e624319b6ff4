//! Tests the metadata of one node on a real disk: guarantees to callers, and durability.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeSet, fs, time::Duration};

use odradek_logged_errors::ErrorCheck;
use odradek_metadata::{
    MetadataImage,
    decide::{
        create_topics::NewTopic,
        delete_topics::TopicReference,
        registration::{Predecessor, Registration},
    },
    records::RegisterBrokerRecord,
};
use odradek_protocol::{BrokerId, ErrorCode};
use uuid::Uuid;

use super::{
    handle::joining::Registering,
    request::{LifeChange, TopicSettings},
    test_support::start_alone,
    *,
};

const VOTER: ReplicaKey = ReplicaKey {
    node_id: 1,
    directory_id: Uuid::from_u128(7),
};

const SETTINGS: TopicSettings = TopicSettings {
    default_partitions: 2,
    default_replication_factor: 1,
    validate_only: false,
};

/// These tests have no replica manager, so they do not wait for it.
const NO_WAIT: Duration = Duration::ZERO;

async fn start(directory: &Path) -> Metadata {
    let metadata = start_alone(directory, VOTER).await.unwrap();
    join(metadata.handle()).await;
    metadata
}

/// Registers and unfences broker 1.
async fn join(handle: &MetadataHandle) {
    let register = |it| -> Registering<'_> { Box::pin(handle.register(examined(handle, it))) };
    let joined = handle.join_cluster(registration("cluster"), register);
    let epoch = joined.await.unwrap();
    let serve = LifeChange::Serve { acted_index: epoch };
    let changed = handle.change_life(BrokerId(1), epoch, serve).await;
    changed.unwrap();
}

/// A registration of broker 1.
fn registration(cluster_id: &str) -> Registration {
    Registration {
        cluster_id: cluster_id.to_owned(),
        broker: RegisterBrokerRecord {
            broker_id: 1,
            incarnation_id: Uuid::new_v4(),
            ..Default::default()
        },
        previous_broker_epoch: None,
        examined: None,
        predecessor: Predecessor::Disconnected,
    }
}

/// Says that the finding of `registration` is about the process that is registered now.
fn examined(handle: &MetadataHandle, registration: Registration) -> Registration {
    let image = handle.image();
    Registration {
        examined: image.brokers.get(&BrokerId(1)).map(|it| it.incarnation_id),
        ..registration
    }
}

fn topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.into(),
        partitions: -1,
        replication_factor: -1,
        ..Default::default()
    }
}

async fn create(handle: &MetadataHandle, name: &str) -> Uuid {
    let outcome = handle
        .create_topics(vec![topic(name)], SETTINGS, NO_WAIT)
        .await
        .unwrap();
    outcome.into_iter().next().unwrap().unwrap().id
}

/// The image without the fields that change with each start.
fn lasting(image: &MetadataImage) -> MetadataImage {
    let MetadataImage { brokers, .. } = MetadataImage::default();
    MetadataImage {
        applied_index: 0,
        applied_epoch: 0,
        brokers,
        ..image.clone()
    }
}

#[tokio::test]
async fn topics_configs_and_producer_ids_survive_a_restart() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let with_config = NewTopic {
        configs: vec![("retention.ms".to_owned(), Some("1000".to_owned()))],
        ..topic("configured")
    };
    let handle = metadata.handle();
    handle
        .create_topics(vec![with_config], SETTINGS, NO_WAIT)
        .await
        .unwrap();
    let id = create(handle, "a").await;
    assert_eq!(handle.next_producer_id().await.unwrap(), 0);
    let before = handle.image();
    metadata.stop().await;

    let metadata = start_alone(directory.path(), VOTER).await.unwrap();
    let handle = metadata.handle();
    assert_eq!(lasting(&handle.image()), lasting(&before));
    join(handle).await;
    let after = handle.image();
    assert_eq!(after.topic("a").unwrap().id, id);
    assert!(before.applied_epoch < after.applied_epoch);
    // The disk may be a snapshot, after which many blocks were given out.
    assert!(1_000_000 < handle.next_producer_id().await.unwrap());
    metadata.stop().await;
}

#[tokio::test]
async fn a_created_topic_is_in_the_image_when_the_call_returns() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let handle = metadata.handle();
    for name in ["a", "b", "c"] {
        let id = create(handle, name).await;
        assert_eq!(handle.image().topic(name).unwrap().id, id);
    }
    let reference = TopicReference::Name("b".to_owned());
    handle
        .delete_topics(vec![reference], NO_WAIT)
        .await
        .unwrap()[0]
        .as_ref()
        .unwrap();
    assert!(handle.image().topic("b").is_none());
    metadata.stop().await;
}

#[tokio::test]
async fn creating_waits_until_the_broker_has_acted() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let handle = metadata.handle().clone();
    let mut images = handle.watch();
    let long = Duration::from_mins(1);
    let creating = tokio::spawn({
        let handle = handle.clone();
        async move { handle.create_topics(vec![topic("a")], SETTINGS, long).await }
    });
    images
        .wait_for(|image| image.topic("a").is_some())
        .await
        .unwrap();
    assert!(!creating.is_finished());
    handle.acted().advance(handle.image().applied_index);
    creating.await.unwrap().unwrap()[0].as_ref().unwrap();
    metadata.stop().await;
}

#[tokio::test]
async fn validate_only_creates_nothing_and_refusals_are_those_of_creation() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let handle = metadata.handle();
    create(handle, "taken").await;
    let before = handle.image();
    let settings = TopicSettings {
        validate_only: true,
        ..SETTINGS
    };
    let asked = vec![topic("free"), topic("taken")];
    let outcome = handle
        .create_topics(asked, settings, NO_WAIT)
        .await
        .unwrap();
    assert_eq!(outcome[0].as_ref().unwrap().partitions, 2);
    assert_eq!(
        outcome[1].as_ref().unwrap_err().code,
        ErrorCode::TopicAlreadyExists
    );
    assert_eq!(handle.image(), before);
    metadata.stop().await;
}

#[tokio::test]
async fn of_many_who_create_the_same_topic_at_once_one_succeeds() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let tasks: Vec<_> = (0..50)
        .map(|_| {
            let handle = metadata.handle().clone();
            tokio::spawn(async move {
                handle
                    .create_topics(vec![topic("a")], SETTINGS, NO_WAIT)
                    .await
            })
        })
        .collect();
    let mut created = 0;
    for task in tasks {
        match &task.await.unwrap().unwrap()[0] {
            Ok(_) => created += 1,
            Err(refusal) => assert_eq!(refusal.code, ErrorCode::TopicAlreadyExists),
        }
    }
    assert_eq!(created, 1);
    metadata.stop().await;
}

#[tokio::test]
async fn producer_ids_are_unique_across_blocks_and_askers() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let tasks: Vec<_> = (0..25)
        .map(|_| {
            let handle = metadata.handle().clone();
            tokio::spawn(async move {
                let mut ids = Vec::new();
                for _ in 0..100 {
                    ids.push(handle.next_producer_id().await.unwrap());
                }
                ids
            })
        })
        .collect();
    let mut ids = BTreeSet::new();
    for task in tasks {
        ids.extend(task.await.unwrap());
    }
    assert_eq!(ids.len(), 2500);
    metadata.stop().await;
}

#[tokio::test]
async fn a_registration_that_never_reaches_the_image_is_sent_again() {
    let directory = tempfile::tempdir().unwrap();
    let metadata = start_alone(directory.path(), VOTER).await.unwrap();
    let handle = metadata.handle();
    let replaced = std::sync::OnceLock::new();
    let register = |it| -> Registering<'_> {
        match replaced.set(()) {
            Ok(()) => Box::pin(async { Ok(()) }),
            Err(()) => Box::pin(handle.register(examined(handle, it))),
        }
    };
    let epoch = handle
        .join_cluster(registration("cluster"), register)
        .await
        .unwrap();
    assert_eq!(handle.image().brokers[&BrokerId(1)].broker_epoch, epoch);
    metadata.stop().await;
}

#[tokio::test]
async fn a_directory_of_another_cluster_is_refused() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let handle = metadata.handle();
    let register = |it| -> Registering<'_> { Box::pin(handle.register(it)) };
    let refused = handle.join_cluster(registration("another"), register).await;
    assert!(
        refused
            .unwrap_err()
            .to_string()
            .contains("belongs to cluster another")
    );
    metadata.stop().await;
}

#[tokio::test]
async fn after_a_stop_a_request_fails_and_the_last_image_stays() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    let metadata = start(directory.path()).await;
    let handle = metadata.handle().clone();
    create(&handle, "a").await;
    metadata.stop().await;
    let result = handle
        .create_topics(vec![topic("b")], SETTINGS, NO_WAIT)
        .await;
    assert!(matches!(result, Err(ChangeError::Stopped)), "{result:?}");
    assert!(handle.image().topic("a").is_some());
}

/// The deleted log held the voter's vote in the current epoch.
#[tokio::test]
async fn a_voter_whose_log_was_deleted_does_not_begin_anew() {
    let _errors = ErrorCheck::begin();
    let directory = tempfile::tempdir().unwrap();
    start(directory.path()).await.stop().await;
    fs::remove_dir_all(directory.path().join(DIRECTORY)).unwrap();
    let refused = start_alone(directory.path(), VOTER).await.unwrap_err();
    assert!(matches!(refused, StartError::LostLog), "{refused}");
}
