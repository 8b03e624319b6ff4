//! How the controller finds dead brokers, and how a leader finds slow followers.

use std::net::TcpStream;

use odradek_harness::{broker::Broker, port, wait};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
        broker_registration::{
            BrokerRegistrationRequest, BrokerRegistrationResponse, Feature, Listener,
        },
        metadata_log::MetadataLogRequest,
        peer_hello::{self, PeerHelloRequest, PeerHelloResponse},
        quorum_message::QuorumMessageRequest,
    },
    request::Request,
};
use rustix::process::Signal;

use super::{Cluster, NODES, Plan, operating::create};
use crate::{
    broker::admin_port::metric,
    raw::{self, produce::batch_of, wire::Wire},
};

const SESSION: &str = "broker.session.timeout.ms";

/// Longer than a test waits.
const ONE_HOUR_MS: &str = "3600000";

/// The only voter of its cluster. The test plays the other brokers.
struct Controller {
    plan: Plan,
    broker: Broker,
}

impl Controller {
    fn start(settings: &[(i32, &'static str, &'static str)]) -> Self {
        let mut plan = Plan::new();
        plan.settings = settings.to_vec();
        let mut broker = plan.launch_as(1, &["--standalone"]);
        broker.wait_until_ready();
        Self { plan, broker }
    }

    fn connect(&self) -> Wire {
        Wire::over(TcpStream::connect(("127.0.0.1", self.plan.voters[0].1)).unwrap())
    }

    fn versions(&self, cluster_id: &str, node_id: i32) -> ApiVersionsResponse {
        let request = ApiVersionsRequest {
            client_software_name: "wire".to_owned(),
            client_software_version: "1".to_owned(),
            cluster_id: Some(cluster_id.to_owned()),
            node_id,
        };
        Wire::connect(&self.broker).call(5, &request)
    }

    /// Registers and unfences broker 9 with this port. Returns the connection of its heartbeats.
    fn join(&self, port: u16) -> Wire {
        let mut wire = self.connect();
        let hello = PeerHelloRequest {
            cluster_id: self.plan.cluster_id.clone(),
            node_id: 9,
            directory_id: Uuid::new_v4(),
            incarnation_id: Uuid::new_v4(),
            purpose: peer_hello::LIFECYCLE,
            ..Default::default()
        };
        let greeted: PeerHelloResponse = wire.call(0, &hello);
        assert_eq!(greeted.error_code, ErrorCode::None);
        let features = self.versions(&hello.cluster_id, 1).supported_features;
        let features = features.into_iter().map(|feature| Feature {
            name: feature.name,
            min_supported_version: feature.min_version,
            max_supported_version: feature.max_version,
        });
        let registration = BrokerRegistrationRequest {
            broker_id: hello.node_id,
            cluster_id: hello.cluster_id,
            incarnation_id: hello.incarnation_id,
            log_dirs: vec![hello.directory_id],
            features: features.collect(),
            listeners: vec![Listener {
                name: "PLAINTEXT".to_owned(),
                host: "127.0.0.1".to_owned(),
                port,
                security_protocol: 0,
            }],
            ..Default::default()
        };
        let registered: BrokerRegistrationResponse = wire.call(4, &registration);
        assert_eq!(registered.error_code, ErrorCode::None);
        let heartbeat = BrokerHeartbeatRequest {
            broker_id: hello.node_id,
            broker_epoch: registered.broker_epoch,
            current_metadata_offset: registered.broker_epoch,
            ..Default::default()
        };
        wait::until("the broker is unfenced", || {
            let answer: BrokerHeartbeatResponse = wire.call(1, &heartbeat);
            (!answer.is_fenced).then_some(())
        });
        wire
    }

    fn refuses<R: Request + Default>(&self) -> bool {
        let mut wire = self.connect();
        wire.send(R::SENT.max, &R::default());
        wire.is_closed()
    }
}

#[test]
fn a_broker_whose_port_refuses_connections_is_fenced_before_its_session_ends() {
    let controller = Controller::start(&[(1, SESSION, ONE_HOUR_MS)]);
    drop(controller.join(port::unused()));
    controller.broker.wait_for_line("its process is gone");
}

#[test]
fn a_broker_whose_port_has_another_incarnation_is_fenced_before_its_session_ends() {
    let controller = Controller::start(&[(1, SESSION, ONE_HOUR_MS)]);
    drop(controller.join(controller.broker.port()));
    controller.broker.wait_for_line("its process is gone");
}

#[test]
fn a_silent_broker_with_an_open_connection_is_fenced_when_its_session_ends() {
    let controller = Controller::start(&[]);
    let _open = controller.join(port::unused());
    controller
        .broker
        .wait_for_line("it sent no heartbeat for too long");
}

#[test]
fn raft_and_registration_need_a_connection_that_named_its_broker() {
    let controller = Controller::start(&[]);
    assert!(controller.refuses::<QuorumMessageRequest>());
    assert!(controller.refuses::<MetadataLogRequest>());
    assert!(controller.refuses::<BrokerRegistrationRequest>());
    assert!(controller.refuses::<BrokerHeartbeatRequest>());
}

/// KIP-1242.
#[test]
fn a_client_that_reached_the_wrong_cluster_or_broker_is_told_so() {
    let controller = Controller::start(&[]);
    let ours = controller.plan.cluster_id.as_str();
    for (cluster_id, node_id, error) in [
        (ours, 1, ErrorCode::None),
        (ours, 2, ErrorCode::RebootstrapRequired),
        ("another", 1, ErrorCode::RebootstrapRequired),
    ] {
        assert_eq!(controller.versions(cluster_id, node_id).error_code, error);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_follower_counts_as_a_shrink_and_then_as_an_expansion() {
    let lags = NODES.map(|node| (node, "replica.lag.time.max.ms", "2000"));
    let sessions = NODES.map(|node| (node, SESSION, ONE_HOUR_MS));
    let cluster = Cluster::start_with(&[lags, sessions].concat());
    let quorum = cluster.admin().describe_quorum().await.unwrap();
    let leader = quorum.leader_id.unwrap();
    let follower = leader % 3 + 1;
    create(&cluster, "pair", &[leader, follower]).await;
    let id = cluster.topic("pair").await.id;
    let mut wire = Wire::connect(cluster.broker(leader));
    wait::until("a record is committed", || {
        raw::produce::produce(&mut wire, id, 0, batch_of(1, 10)).ok()
    });
    let wait_for_count = |change| {
        let name = format!("kafka_server_replicamanager_isr{change}_total");
        wait::until(&name, || {
            (0.0 < metric(cluster.broker(leader), &name)).then_some(())
        });
    };
    cluster.broker(follower).signal(Signal::STOP);
    let request = raw::produce::request(id, 0, batch_of(1, 10));
    wire.send(raw::produce::VERSION, &request);
    wait_for_count("shrinks");
    cluster.broker(follower).signal(Signal::CONT);
    wait_for_count("expands");
}
