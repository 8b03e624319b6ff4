//! Tests with a single-voter controller that monitors brokers registered before it started.
#![allow(clippy::unwrap_used)]

use std::net::TcpListener;

use odradek_logged_errors::ErrorCheck;
use odradek_metadata::{
    decide::{create_topics::NewTopic, reassign_partitions::Reassignment},
    records::{BrokerEndpoint, RegisterBrokerRecord},
};
use odradek_quorum::ReplicaKey;
use tempfile::TempDir;
use tokio_util::sync::DropGuard;

use super::*;
use crate::metadata::{
    Metadata,
    request::TopicSettings,
    test_support::{dialler, start_alone},
};

const ME: BrokerId = BrokerId(1);
const OTHER: BrokerId = BrokerId(2);

const LISTENER: &str = "PLAINTEXT";

struct Controller {
    metadata: Metadata,
    observer: Arc<Observer>,
    _directory: TempDir,
    _stop: DropGuard,
}

impl Controller {
    /// Starts a controller that monitors these brokers, and is not registered itself.
    async fn start(brokers: &[RegisterBrokerRecord], session_timeout: Duration) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let me = ReplicaKey {
            node_id: ME.0,
            directory_id: Uuid::from_u128(1),
        };
        let metadata = start_alone(directory.path(), me).await.unwrap();
        let handle = metadata.handle();
        for broker in brokers {
            handle.register(registration(broker)).await.unwrap();
            let id = BrokerId(broker.broker_id);
            let epoch = handle.image().brokers[&id].broker_epoch;
            let serve = LifeChange::Serve { acted_index: epoch };
            handle.change_life(id, epoch, serve).await.unwrap();
        }
        let config = Liveness {
            heartbeat_interval: Duration::from_millis(50),
            session_timeout,
            preferred_leaders_interval: None,
            pinned_leaders_interval: Duration::from_secs(10),
        };
        let observer = Observer::new(dialler(me), LISTENER.to_owned(), handle.clone(), config);
        let observer = Arc::new(observer);
        let stop = CancellationToken::new();
        tokio::spawn(Arc::clone(&observer).run(stop.clone()));
        Self {
            metadata,
            observer,
            _directory: directory,
            _stop: stop.drop_guard(),
        }
    }
}

fn registration(broker: &RegisterBrokerRecord) -> Registration {
    Registration {
        cluster_id: "cluster".to_owned(),
        broker: broker.clone(),
        previous_broker_epoch: None,
        examined: None,
        predecessor: Predecessor::Disconnected,
    }
}

/// The registration of a broker with this disk, whose port refuses connections.
fn dead(id: BrokerId, disk: u128) -> RegisterBrokerRecord {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
    RegisterBrokerRecord {
        broker_id: id.0,
        incarnation_id: Uuid::new_v4(),
        endpoints: vec![BrokerEndpoint {
            listener: LISTENER.to_owned(),
            host: "127.0.0.1".to_owned(),
            port: port.unwrap().port(),
            security_protocol: 0,
        }],
        directories: vec![Uuid::from_u128(disk)],
        ..Default::default()
    }
}

/// The controller probes a dead process's address, and does not wait for its session timeout.
#[tokio::test]
async fn a_controller_that_has_not_joined_fences_who_is_gone_at_once() {
    let _errors = ErrorCheck::begin();
    let brokers = [dead(OTHER, 2)];
    let controller = Controller::start(&brokers, Duration::from_hours(1)).await;
    let mut images = controller.metadata.handle().watch();
    let fenced = images.wait_for(|image| image.brokers[&OTHER].fenced);
    let fenced = timeout(Duration::from_mins(1), async { fenced.await.is_ok() });
    assert_eq!(fenced.await, Ok(true));
}

/// This broker is still registered with the disk that it has lost. The controller must assume that
/// the old process is alive until its session times out.
#[tokio::test]
async fn a_controller_with_a_new_disk_can_join_its_own_cluster() {
    let _errors = ErrorCheck::begin();
    let brokers = [dead(ME, 7)];
    let controller = Controller::start(&brokers, Duration::from_millis(300)).await;
    let handle = controller.metadata.handle();
    let joined = handle.join_cluster(registration(&dead(ME, 1)), |it| {
        Box::pin(controller.observer.register(it))
    });
    let epoch = joined.await.unwrap();
    assert_eq!(handle.image().brokers[&ME].broker_epoch, epoch);
}

#[tokio::test]
async fn all_preferred_leaders_return_in_one_check() {
    const PARTITIONS: i32 = 1100;
    let _errors = ErrorCheck::begin();
    // Brokers without an address are not probed.
    let ids = [OTHER, BrokerId(3)];
    let brokers = ids.map(|id| RegisterBrokerRecord {
        endpoints: Vec::new(),
        features: odradek_metadata::features::of_this_program(),
        ..dead(id, id.0 as u128)
    });
    let hour = Duration::from_hours(1);
    let controller = Controller::start(&brokers, 9 * hour).await;
    let handle = controller.metadata.handle();
    let topic = NewTopic {
        name: "t".to_owned(),
        partitions: -1,
        replication_factor: -1,
        assignments: (0..PARTITIONS)
            .map(|it| (it, vec![ids[1], OTHER]))
            .collect(),
        ..Default::default()
    };
    let settings = TopicSettings {
        default_partitions: 1,
        default_replication_factor: 1,
        validate_only: false,
    };
    handle
        .create_topics(vec![topic], settings, Duration::ZERO)
        .await
        .unwrap();
    let moves = (0..PARTITIONS).map(|partition| Reassignment {
        topic: "t".to_owned(),
        partition,
        replicas: Some(ids.to_vec()),
    });
    handle
        .reassign_partitions(moves.collect(), false)
        .await
        .unwrap();
    let leads_all = |image: &odradek_metadata::MetadataImage, id| {
        image
            .topic("t")
            .unwrap()
            .partitions
            .iter()
            .all(|it| it.leader == Some(id))
    };
    assert!(leads_all(&handle.image(), ids[1]));

    let config = Liveness {
        preferred_leaders_interval: Some(hour),
        pinned_leaders_interval: hour,
        ..controller.observer.config
    };
    let leaders = Leaders::new(
        handle.clone(),
        config,
        Arc::clone(&controller.observer.disks),
    );
    let mut restoring = Box::pin(async move { leaders.restore_preferred(|_| true).await });
    timeout(Duration::ZERO, &mut restoring).await.unwrap_err();
    tokio::time::pause();
    tokio::time::advance(hour).await;
    tokio::time::resume();
    tokio::spawn(restoring);
    let mut images = handle.watch();
    let restored = images.wait_for(|image| leads_all(image, OTHER));
    timeout(Duration::from_mins(1), restored)
        .await
        .unwrap()
        .unwrap();
}
