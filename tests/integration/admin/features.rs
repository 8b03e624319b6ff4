//! Feature levels that the whole cluster agrees on. They go up, and enable metadata that earlier
//! brokers could not read.

use std::{net::TcpStream, process::Command};

use odradek_harness::{
    broker::{Broker, Setup},
    http, port, program,
};
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse, Feature},
        peer_hello::{self, PeerHelloRequest, PeerHelloResponse},
    },
};

use crate::{raw::wire::Wire, released::golden};

/// Exit code, standard output and standard error of a tool.
fn tool(broker: &Broker, name: &str, arguments: &str) -> (i32, String, String) {
    let mut tool = Command::new(program::cli());
    tool.arg(name);
    let bootstrap = ["--bootstrap-server", &broker.bootstrap()].map(str::to_owned);
    let mut before = Vec::new();
    let mut after = Vec::new();
    if name == "features" {
        before.extend(bootstrap);
    } else {
        after.extend(bootstrap);
    }
    tool.args(before)
        .args(arguments.split_whitespace())
        .args(after);
    let output = tool.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap();
    (code, text(output.stdout), text(output.stderr))
}

fn level(broker: &Broker) -> String {
    let (_, described, _) = tool(broker, "features", "describe");
    let (_, described) = described.split_once("metadata.version").unwrap();
    let level = described.split("FinalizedVersionLevel: ").nth(1).unwrap();
    level.split_whitespace().next().unwrap().to_owned()
}

/// The registration of a broker that then does nothing more, as if it had died.
fn register(broker: &Broker, controller_port: u16, broker_id: i32, features: Vec<Feature>) {
    let status: serde_json::Value = {
        let (_, body) = http::get(broker.admin_port(), "/v1/broker").unwrap();
        serde_json::from_str(&body).unwrap()
    };
    let cluster_id = status["cluster_id"].as_str().unwrap().to_owned();
    let incarnation_id = Uuid::new_v4();
    let directory_id = Uuid::from_u128(9);
    let mut wire = Wire::over(TcpStream::connect(("127.0.0.1", controller_port)).unwrap());
    let hello = PeerHelloRequest {
        cluster_id: cluster_id.clone(),
        node_id: broker_id,
        directory_id,
        incarnation_id,
        purpose: peer_hello::CONTROLLER,
        ..Default::default()
    };
    let answer: PeerHelloResponse = wire.call(0, &hello);
    assert_eq!(answer.error_code, ErrorCode::None);
    let registration = BrokerRegistrationRequest {
        broker_id,
        cluster_id,
        incarnation_id,
        log_dirs: vec![directory_id],
        features,
        ..Default::default()
    };
    let answer: BrokerRegistrationResponse = wire.call(4, &registration);
    assert_eq!(answer.error_code, ErrorCode::None);
}

fn metadata_version(min_supported_version: i16, max_supported_version: i16) -> Vec<Feature> {
    vec![Feature {
        name: "metadata.version".to_owned(),
        min_supported_version,
        max_supported_version,
    }]
}

/// The cluster was created by a program that knew only the first level.
#[test]
fn the_metadata_of_an_older_cluster_is_upgraded_once_every_broker_can_read_it() {
    let controller = port::unused();
    let mut broker = Setup::default()
        .controller_port(controller)
        .start_on(golden::restore);
    assert_eq!(level(&broker), "4.0-IV2");
    register(&broker, controller, 9, metadata_version(24, 24));

    let upgrade = "upgrade --metadata 4.0";
    let (code, said, _) = tool(&broker, "features", upgrade);
    assert_eq!(code, 1, "{said}");
    assert!(
        said.contains("broker 9 supports only levels 24 to 24"),
        "{said}"
    );
    // Broker 9 is gone. If it came back, it could not read the record of its unregistration.
    let (code, _, problem) = tool(&broker, "cluster", "unregister --id 9");
    assert!(code == 1 && problem.contains("upgrade"), "{problem}");
    assert_eq!(level(&broker), "4.0-IV2");

    register(&broker, controller, 9, metadata_version(24, 25));
    let (code, said, _) = tool(&broker, "features", &format!("{upgrade} --dry-run"));
    assert_eq!(
        (code, &*said),
        (0, "metadata.version can be upgraded to 25.\n")
    );
    assert_eq!(level(&broker), "4.0-IV2");
    let (code, said, _) = tool(&broker, "features", upgrade);
    assert_eq!(
        (code, &*said),
        (0, "metadata.version was upgraded to 25.\n")
    );
    let (code, said, problem) = tool(&broker, "cluster", "unregister --id 9");
    assert_eq!(code, 0, "{problem}");
    assert_eq!(said, "Broker 9 is no longer registered.\n");

    broker.stop();
    broker.start_again();
    assert_eq!(level(&broker), "4.0-IV3");
    let listed = "list-endpoints --include-fenced-brokers";
    let (_, listed, _) = tool(&broker, "cluster", listed);
    assert_eq!(listed.lines().count(), 2, "{listed}");
    let (code, said, _) = tool(
        &broker,
        "features",
        "downgrade --feature metadata.version=24",
    );
    assert!(code == 1 && said.contains("would be lost"), "{said}");
}

#[test]
fn a_new_cluster_has_the_newer_transactions_and_an_older_one_gets_them_by_an_upgrade() {
    let has_newer = |broker: &Broker| {
        let (_, described, _) = tool(broker, "features", "describe");
        let line = described
            .lines()
            .find(|it| it.contains("transaction.version"));
        line.unwrap().contains("FinalizedVersionLevel: 2")
    };
    assert!(has_newer(&Broker::start()));
    let older = Setup::default().start_on(golden::restore);
    assert!(!has_newer(&older));
    let (code, _, error) = tool(
        &older,
        "features",
        "upgrade --feature transaction.version=2",
    );
    assert_eq!(code, 0, "{error}");
    assert!(has_newer(&older));
}

#[test]
fn an_older_cluster_configures_groups_only_after_an_upgrade() {
    let broker = Setup::default().start_on(golden::restore);
    let alter = "--alter --group g --add-config share.delivery.delay.ms=5";
    let (code, _, error) = tool(&broker, "configs", alter);
    assert!(
        code == 1 && error.contains("metadata.version 28"),
        "{error}"
    );
    let upgrade = "upgrade --feature group.version=1 --feature share.version=2";
    let (code, said, _) = tool(&broker, "features", upgrade);
    assert!(code == 1 && said.contains("metadata.version 28"), "{said}");

    let upgrade = format!("{upgrade} --feature metadata.version=28");
    assert_eq!(tool(&broker, "features", &upgrade).0, 0);
    assert_eq!(tool(&broker, "configs", alter).0, 0);
    let (_, described, _) = tool(&broker, "configs", "--describe --entity-type groups");
    assert!(
        described.contains("share.delivery.delay.ms=5"),
        "{described}"
    );
}
