//! Which nodes belong to the cluster, and which are refused.

use odradek_client::{Address, Admin, ClientConfig, admin::topics::NewTopic};
use odradek_harness::{broker::Setup, port, wait};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::fetch::{FetchRequest, FetchResponse, ReplicaState},
};

use super::{Cluster, NODES, Plan};
use crate::{
    librdkafka::client::{send_all, values},
    raw::{
        self,
        fetch::{asked, request},
        produce::{batch_of, produce},
        wire::Wire,
    },
};

/// A plan in which node 1 has another port and the given directory id.
fn with_another_first_node(plan: &Plan, directory_id: Uuid) -> Plan {
    let mut plan = plan.clone();
    plan.voters[0] = (1, port::unused(), directory_id);
    plan
}

/// The quorum keeps names and not IP addresses, because a voter may come back at another address.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_starts_with_controller_quorum_voters_and_keeps_their_host_names() {
    let plan = Plan::new();
    let voters = plan.static_voters("localhost");
    let initial = plan.initial_controllers("localhost");
    let setup = |node: i32| {
        let setup = Setup::default().set("node.id", &node.to_string());
        setup.set("controller.quorum.voters", &voters)
    };
    let mut brokers = Vec::new();
    for &(node, port, _) in &plan.voters {
        let listener = format!(",CONTROLLER://localhost:{port}");
        let options = ["--initial-controllers", &initial];
        let voter = setup(node).controller_port(port);
        brokers.push(voter.launch_on(|folder| plan.format(node, &listener, folder, &options)));
    }
    let follower = setup(4).set("process.roles", "broker");
    brokers.push(follower.launch_on(|folder| plan.format(4, "", folder, &[])));
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    let cluster = Cluster { plan, brokers };
    let quorum = cluster.admin().describe_quorum().await.unwrap();
    let listeners = quorum.listeners.into_values().flatten();
    let hosts: Vec<_> = listeners.map(|(_, address)| address.host).collect();
    assert_eq!(hosts, ["localhost"; 3]);
}

/// As in Kafka, the replication factor is the minimum then.
#[tokio::test(flavor = "multi_thread")]
async fn a_minimum_above_the_replication_factor_accepts_writes_to_all_replicas() {
    let cluster = Cluster::start();
    let topic = NewTopic::new("calm").partitions(1).replication_factor(3);
    let topic = topic.config("min.insync.replicas", "5");
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    check_nobody_is_disturbed(&cluster).await;
}

async fn check_nobody_is_disturbed(cluster: &Cluster) {
    let sent = send_all(&cluster.producer(), "calm", None, &values("v", 10)).await;
    assert_eq!(sent.len(), 10);
    let nodes = cluster.admin().describe_cluster().await.unwrap().brokers;
    assert_eq!(nodes.len(), 3);
}

/// The second broker has a new directory id in one case, and that of the first broker in the other.
#[tokio::test(flavor = "multi_thread")]
async fn brokers_with_the_same_node_id_or_of_another_cluster_are_refused_and_disturb_nobody() {
    let cluster = Cluster::start();
    cluster.create_topic("calm").await;
    let (_, _, same_directory) = cluster.plan.voters[0];
    for directory_id in [Uuid::new_v4(), same_directory] {
        let mut other = with_another_first_node(&cluster.plan, directory_id).launch(1);
        other.wait_for_line("still waiting for a controller");
        check_nobody_is_disturbed(&cluster).await;
        other.kill();
    }

    let mut plan = with_another_first_node(&cluster.plan, Uuid::new_v4());
    plan.cluster_id = Plan::new().cluster_id;
    let mut stranger = plan.launch(1);
    stranger.wait_for_line("the cluster id does not match");
    check_nobody_is_disturbed(&cluster).await;
    stranger.kill();
}

/// Replicas may read uncommitted records, and their fetch requests move the high watermark.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_poses_as_a_replica_is_refused() {
    let cluster = Cluster::start();
    let topic = cluster.create_topic("calm").await;
    let leader = cluster.leader("calm").await;
    let replica = NODES.into_iter().find(|node| *node != leader).unwrap();
    let request = FetchRequest {
        replica_state: ReplicaState {
            replica_id: replica,
            replica_epoch: -1,
        },
        ..request(topic.id, vec![asked(0, 0)])
    };
    let mut wire = Wire::connect(cluster.broker(leader));
    let answer: FetchResponse = wire.call(raw::fetch::VERSION, &request);
    let partition = &answer.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_broker_tells_who_votes_and_a_follower_tells_who_leads() {
    let cluster = Cluster::start();
    let expected = cluster.plan.voters.iter().map(|(node, port, _)| {
        let listener = ("CONTROLLER".to_owned(), Address::new("127.0.0.1", *port));
        (*node, vec![listener])
    });
    for broker in &cluster.brokers {
        let servers = Address::parse_list(&broker.bootstrap()).unwrap();
        let admin = Admin::new(ClientConfig::new(servers));
        let quorum = admin.describe_quorum().await.unwrap();
        assert!(quorum.listeners.into_iter().eq(expected.clone()));
    }

    // Clients need not ask for the metadata after an election (KIP-951).
    let topic = cluster.create_topic("calm").await;
    let leader = cluster.leader("calm").await;
    let follower = NODES.into_iter().find(|node| *node != leader).unwrap();
    let mut wire = Wire::connect(cluster.broker(follower));
    let refused = wait::until("the follower knows the topic", || {
        let refused = produce(&mut wire, topic.id, 0, batch_of(1, 10)).unwrap_err();
        (refused.error_code != ErrorCode::UnknownTopicId).then_some(refused)
    });
    assert_eq!(refused.error_code, ErrorCode::NotLeaderOrFollower);
    assert_eq!(refused.current_leader.leader_id, leader);

    let request = request(topic.id, vec![asked(0, 0)]);
    let answer: FetchResponse = wire.call(raw::fetch::VERSION, &request);
    let partition = &answer.responses[0].partitions[0];
    assert_eq!(partition.current_leader.leader_id, leader);
    let known = &answer.node_endpoints[0];
    let address = (known.node_id, known.port);
    assert_eq!(address, (leader, i32::from(cluster.broker(leader).port())));
}
