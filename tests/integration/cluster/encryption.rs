//! TLS between brokers, and the steps of docs/operations/security.md that move a cluster to it.

use std::time::Duration;

use odradek_client::{Address, Admin, ClientConfig};
use odradek_harness::{broker::Broker, certificates::Authority, http, port, wait};

use super::{
    Cluster, address,
    records::{Load, check_all_are_there},
};

const PLAINTEXT: &str = "controller.listener.plaintext";

/// Restarts one broker after the other. `change` gets each broker with its controller port.
async fn roll(cluster: &mut Cluster, load: &Load, change: impl Fn(&mut Broker, u16)) {
    for (node, controller_port, _) in cluster.plan.voters.clone() {
        let broker = cluster.broker_mut(node);
        broker.stop();
        change(broker, controller_port);
        broker.start_again();
        cluster
            .wait_for("kept", |partition| partition.isr.len() == 3)
            .await;
        load.wait_for_more(5);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_rolls_move_a_cluster_to_tls_while_a_client_writes() {
    let mut cluster = Cluster::start();
    let authority = Authority::new();
    let keystore = authority.issue("broker");
    cluster.create_topic("kept").await;
    let load = Load::start(cluster.producer(), "kept");
    roll(&mut cluster, &load, |broker, controller_port| {
        let [clients, brokers, controllers] =
            [broker.port(), port::unused(), controller_port].map(address);
        let listeners =
            format!("PLAINTEXT://{clients},REPLICATION://{brokers},CONTROLLER://{controllers}");
        broker.set("listeners", &listeners);
        broker.set(
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,REPLICATION:SSL,CONTROLLER:SSL",
        );
        broker.set("ssl.keystore.location", &keystore);
        broker.set("ssl.truststore.location", &authority.trusted());
        broker.set("ssl.client.auth", "required");
        broker.set(PLAINTEXT, "use");
    })
    .await;
    roll(&mut cluster, &load, |broker, _| {
        broker.set("inter.broker.listener.name", "REPLICATION");
        broker.set(PLAINTEXT, "accept");
    })
    .await;
    roll(&mut cluster, &load, |broker, _| {
        broker.set(PLAINTEXT, "refuse");
    })
    .await;
    let (acknowledged, _) = load.end().await;
    check_all_are_there(cluster.broker(1), "kept", acknowledged);

    let (node, controller_port, _) = cluster.plan.voters[0];
    let without_tls = Admin::new(ClientConfig {
        api_timeout: Duration::from_secs(1),
        ..ClientConfig::new(vec![Address::new("127.0.0.1", controller_port)])
    });
    without_tls.describe_cluster().await.unwrap_err();
    wait::until("the controller listener refuses plaintext", || {
        let log = cluster.broker(node).printed();
        log.contains("the TLS handshake failed").then_some(())
    });
}

#[test]
fn a_broker_with_a_revoked_certificate_refuses_clients_until_it_has_a_new_one() {
    let mut cluster = Cluster::start();
    let authority = Authority::new();
    let crl = authority.revoke(1, &[], 2100);
    let tls = |keystore: &str| {
        let protocols = "PLAINTEXT:PLAINTEXT,REPLICATION:SSL,CONTROLLER:SSL";
        [
            ("listener.security.protocol.map", protocols.to_owned()),
            ("inter.broker.listener.name", "REPLICATION".to_owned()),
            ("ssl.keystore.location", keystore.to_owned()),
            ("ssl.truststore.location", authority.trusted()),
            ("ssl.client.auth", "required".to_owned()),
            ("ssl.crl.location", crl.clone()),
        ]
    };
    let keystore = authority.issue("voter");
    for (node, controller_port, _) in cluster.plan.voters.clone() {
        let broker = cluster.broker_mut(node);
        broker.kill();
        let [clients, brokers, controllers] =
            [broker.port(), port::unused(), controller_port].map(address);
        let listeners =
            format!("PLAINTEXT://{clients},REPLICATION://{brokers},CONTROLLER://{controllers}");
        broker.set("listeners", &listeners);
        for (key, value) in tls(&keystore) {
            broker.set(key, &value);
        }
    }
    cluster.brokers.iter_mut().for_each(Broker::launch_again);
    cluster
        .brokers
        .iter_mut()
        .for_each(Broker::wait_until_ready);
    let setup = cluster.plan.setup(4).set("process.roles", "broker");
    let setup = tls(&authority.issue("fourth"))
        .iter()
        .fold(setup, |setup, (key, value)| setup.set(key, value))
        .listener("REPLICATION", port::unused());
    let fourth = setup.start_on(|folder| cluster.plan.format(4, "", folder, &[]));
    let wait_for_status = |expected| {
        wait::until("the readiness changes", || {
            let (status, _) = http::get(fourth.admin_port(), "/readyz").unwrap();
            (status == expected).then_some(())
        });
    };

    authority.revoke(2, &["fourth"], 2100);
    fourth.wait_for_line("its certificate or its login: it refuses clients");
    wait_for_status(503);
    let renewed = std::fs::read_to_string(authority.issue("renewed")).unwrap();
    authority.write("fourth.pem", &renewed);
    wait_for_status(200);
}

#[test]
fn the_console_warns_of_the_account_with_which_a_broker_logs_in_to_others() {
    let cluster = Cluster::start();
    let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INSIDE:SASL_PLAINTEXT";
    let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                username=\"broker\" password=\"secret\";";
    let setup = cluster.plan.setup(4).set("process.roles", "broker");
    let fourth = setup
        .listener("INSIDE", port::unused())
        .set("listener.security.protocol.map", protocols)
        .set("inter.broker.listener.name", "INSIDE")
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .set("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512")
        .set("listener.name.inside.scram-sha-512.sasl.jaas.config", jaas)
        .set("console.listener", "127.0.0.1:0")
        .set("console.kafka.listener", "PLAINTEXT")
        .start_on(|folder| cluster.plan.format(4, "", folder, &[]));
    let mut visitor = crate::console::visitor::Visitor::anonymous(&fourth);
    for path in ["/access/users/set", "/access/users/delete"] {
        for user in ["broker", "bob"] {
            let page = visitor.post(path, &format!("user={user}")).expect(200).body;
            assert_eq!(page.contains("log in to each other"), user == "broker");
        }
    }
}
