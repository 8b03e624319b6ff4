//! Nodes with `process.roles=controller`, and `--bootstrap-controller`.

use std::{collections::BTreeMap, fs, process::Command, time::Instant};

use odradek_harness::{
    broker::{self, Broker, Setup},
    certificates::Authority,
    http, port, program, wait,
};
use odradek_protocol::ErrorCode;
use serde_json::Value;

use super::{
    Plan, address,
    clocks::WallClock,
    followers::{admin_of, create_on, lag},
    records::{Load, check_all_are_there},
    restored_volumes::copy,
};
use crate::{
    broker::{
        admin_port::{metric, status},
        later_versions as later,
    },
    bucket::{Bucket, QUICK, append, numbers, tier_when, wait_for_backup},
    cli::said,
    librdkafka::client::{self, read_to_end},
    raw::wire::Wire,
};

const SERVERS: &str = "controller.quorum.bootstrap.servers";
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const BOTH: &str = "broker,controller";
const STANDALONE: &[&str] = &["--standalone"];
const LATER: &[&str] = &["--no-initial-controllers"];

/// The configs that the nodes of one cluster share, and a controller port for each node id.
struct Site {
    cluster_id: String,
    ports: BTreeMap<i32, u16>,
    keys: BTreeMap<&'static str, String>,
}

impl Site {
    /// `first` is the only bootstrap server.
    fn new(first: i32, others: &[i32]) -> Self {
        let ids = others.iter().copied().chain([first]);
        let mut site = Self {
            cluster_id: Plan::of([]).cluster_id,
            ports: ids.map(|id| (id, port::unused())).collect(),
            keys: BTreeMap::new(),
        };
        site.set(SERVERS, &site.address(first));
        site
    }

    fn set(&mut self, key: &'static str, value: &str) {
        self.keys.insert(key, value.to_owned());
    }

    fn address(&self, id: i32) -> String {
        address(self.ports[&id])
    }

    fn listeners(&self, id: i32, roles: &str, client_port: u16) -> String {
        let each = roles.split(',').map(|role| match role {
            "broker" => format!("PLAINTEXT://{}", address(client_port)),
            _ => format!("CONTROLLER://{}", self.address(id)),
        });
        each.collect::<Vec<_>>().join(",")
    }

    /// Formats a folder with these `options`, and starts a node on it without waiting.
    fn launch(&self, id: i32, roles: &str, options: &[&str]) -> Broker {
        let mut keys = self.keys.clone();
        keys.extend([
            ("node.id", id.to_string()),
            ("process.roles", roles.to_owned()),
        ]);
        let setup = keys
            .iter()
            .fold(Setup::default(), |it, (key, value)| it.set(key, value));
        keys.insert("listeners", self.listeners(id, roles, 9092));
        let setup = match roles {
            "controller" => setup.set("listeners", &keys["listeners"]),
            BOTH => setup.controller_port(self.ports[&id]),
            _ => setup,
        };
        setup.launch_on(|folder| {
            let lines: Vec<_> = keys
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect();
            broker::format(folder, &lines.join("\n"), &self.cluster_id, options);
        })
    }

    fn start(&self, id: i32, roles: &str, options: &[&str]) -> Broker {
        let mut node = self.launch(id, roles, options);
        node.wait_until_ready();
        node
    }

    fn relaunch(&self, node: &mut Broker, id: i32, roles: &str) {
        node.set("process.roles", roles);
        node.set("listeners", &self.listeners(id, roles, node.port()));
        node.launch_again();
    }

    /// The output of a tool that must succeed. `@` stands for the option with controller `id`.
    fn tool(&self, id: i32, arguments: &str) -> String {
        let option = format!("--bootstrap-controller {}", self.address(id));
        tool(&arguments.replace('@', &option)).unwrap()
    }

    fn add_voter(&self, asked: i32, new: &Broker) {
        let file = new.log_dir().with_file_name("server.properties");
        self.tool(
            asked,
            &format!(
                "metadata-quorum @ --command-config {} add-controller",
                file.display()
            ),
        );
    }

    fn remove_voter(&self, asked: i32, id: i32, old: &Broker) {
        let text = fs::read_to_string(old.log_dir().join("meta.properties")).unwrap();
        let directory = text
            .lines()
            .find_map(|it| it.strip_prefix("directory.id="))
            .unwrap();
        self.tool(
            asked,
            &format!("metadata-quorum @ remove-controller -i {id} -d {directory}"),
        );
    }
}

fn tool(arguments: &str) -> Result<String, String> {
    let output = broker::run(Command::new(program::cli()).args(arguments.split(' ')));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() {
        Ok(text)
    } else {
        Err(text)
    }
}

/// Waits until a document of the admin port is as wanted.
fn document(node: &Broker, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait::until(path, || {
        let (_, text) = http::get(node.admin_port(), path).ok()?;
        serde_json::from_str(&text).ok().filter(&is_wanted)
    })
}

fn active_controller(node: &Broker) -> usize {
    let cluster = document(node, "/v1/cluster", |it| it["controller"].is_u64());
    cluster["controller"].as_u64().unwrap() as usize
}

fn load_on(broker: &Broker) -> Load {
    let load = Load::start(
        client::producer(broker, &[("enable.idempotence", "true")]),
        "t",
    );
    load.wait_for_more(10);
    load
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_quorum_of_controllers_hands_over_and_fails_over() {
    let mut site = Site::new(0, &[1, 2]);
    let voters = [0, 1, 2].map(|id| format!("{id}@{}", site.address(id)));
    site.keys.clear();
    site.set("controller.quorum.voters", &voters.join(","));
    site.set("inter.broker.listener.name", "PLAINTEXT");
    // Only a probe can find the killed broker in time.
    site.set("broker.session.timeout.ms", "600000");
    let mut controllers = [0, 1, 2].map(|id| site.launch(id, "controller", &[]));
    controllers.iter_mut().for_each(Broker::wait_until_ready);
    let [mut first, second] = [3, 4].map(|id| site.start(id, "broker", &[]));
    let listed = admin_of(&second)
        .describe_cluster_with_fenced()
        .await
        .unwrap();
    assert!(listed.brokers.into_keys().eq([3, 4]));
    create_on(&second, "t", &[3, 4]).await;
    let load = load_on(&second);

    let active = active_controller(&second);
    let safety = format!("/v1/restart-safety?broker={}", (active + 1) % 3);
    assert!(controllers[active].stop().success());
    document(&second, &safety, |it| it["quorum_goes_on"] == false);
    assert_eq!(metric(&second, "odradek_fenced_controllers") as u64, 1);
    controllers[active].start_again();
    document(&second, &safety, |it| it["is_safe"] == true);

    // A controller-only node believes a probe only after a connection for heartbeats has ended.
    wait::until("the new controller has heard broker 3", || lag(&second, 3));
    first.kill();
    load.wait_for_more(10);
    controllers[active_controller(&second)].kill();
    create_on(&second, "later", &[4]).await;
    check_all_are_there(&second, "t", load.end().await.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_follow_their_quorum_to_controllers_that_they_were_never_told_of() {
    let site = Site::new(0, &[10, 11, 12]);
    let mut combined = site.start(0, BOTH, STANDALONE);
    let mut broker = site.start(1, "broker", &[]);
    create_on(&broker, "t", &[1, 0]).await;
    let load = load_on(&broker);
    let mut controllers = [10, 11, 12].map(|id| site.start(id, "controller", LATER));
    for controller in &controllers {
        site.add_voter(0, controller);
    }
    site.remove_voter(10, 0, &combined);
    create_on(&combined, "through-the-former-voter", &[0, 1]).await;
    load.wait_for_more(10);
    let (count, _) = load.end().await;
    let topic = super::describe(&admin_of(&broker), "t").await.unwrap();
    assert_eq!(
        topic.partitions[&0].leader_epoch.unwrap().0,
        0,
        "a leader change pauses writes"
    );

    // Now nobody listens at the only configured address.
    assert!(combined.stop().success());
    assert!(broker.stop().success());
    broker.start_again();
    combined.set(SERVERS, &site.address(10));
    site.relaunch(&mut combined, 0, "broker");
    combined.wait_until_ready();
    check_all_are_there(&combined, "t", count);

    // A new leader has never heard the dead voter, and removes it from the quorum altogether.
    assert!(controllers[2].stop().success());
    for controller in &mut controllers[..2] {
        controller.kill();
        controller.launch_again();
    }
    controllers[..2]
        .iter_mut()
        .for_each(Broker::wait_until_ready);
    site.remove_voter(10, 12, &controllers[2]);
    document(&broker, "/v1/cluster", |it| it["controllers"][2].is_null());
    controllers[2].start_again();
    document(&broker, "/v1/cluster", |it| {
        it["controllers"][2]["is_voter"] == false
    });
}

#[test]
fn later_versions_reach_the_controller_through_a_broker() {
    let site = Site::new(0, &[10]);
    let _voter = site.start(0, "controller", STANDALONE);
    let brokers = [1, 2].map(|id| site.start(id, "broker", &[]));
    let mut observer = site.start(10, "controller", LATER);
    assert!(observer.stop().success());
    let wire = &mut Wire::connect(&brokers[0]);
    assert_eq!(later::unregister(wire, 0), ErrorCode::InvalidRequest);
    assert_eq!(later::unregister(wire, 10), ErrorCode::None);
    assert_eq!(later::unregister(wire, 10), ErrorCode::UnknownControllerId);
    assert_eq!(
        later::add_voter_of_another_cluster(wire),
        ErrorCode::InconsistentClusterId
    );

    assert!(!later::log_dirs(wire).results[0].is_cordoned);
    let cordon = "configs --alter --broker 1 --add-config cordoned.log.dirs=*";
    assert_eq!(said(&brokers[0], cordon, "").0, 0);
    wait::until("the directory is cordoned", || {
        later::log_dirs(wire).results[0].is_cordoned.then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_changes_its_roles_unless_its_partitions_would_be_offline() {
    let site = Site::new(0, &[]);
    let mut node = site.start(0, BOTH, STANDALONE);
    assert!(node.stop().success());
    site.relaunch(&mut node, 0, "controller");
    node.wait_until_ready();
    document(&node, "/v1/cluster", |it| it["brokers"][0].is_null());
    node.kill();
    site.relaunch(&mut node, 0, BOTH);
    node.wait_until_ready();
    document(&node, "/v1/cluster", |it| it["controllers"][0].is_null());

    create_on(&node, "t", &[0]).await;
    append(&node, "t", 0..5);
    node.kill();
    node.allow_error("process.roles");
    site.relaunch(&mut node, 0, "controller");
    assert!(!node.wait_for_end().success());
    node.wait_for_line("has partitions, such as t-0");
    site.relaunch(&mut node, 0, BOTH);
    node.wait_until_ready();
    assert_eq!(read_to_end(&node, "t", 0, &[]), numbers(0..5));
}

/// Controllers 0 and 1 with SASL over TLS. `node` is a super user, and `guest` has no rights.
fn protected_site(authority: &Authority) -> Site {
    let mut site = Site::new(0, &[1]);
    let users =
        format!("{LOGIN} username=node password=secret user_node=secret user_guest=secret;");
    for (key, value) in [
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL",
        ),
        ("ssl.keystore.location", &authority.issue("node")),
        ("ssl.truststore.location", &authority.trusted()),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.controller.plain.sasl.jaas.config", &users),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:node;User:ANONYMOUS"),
    ] {
        site.set(key, value);
    }
    site
}

#[test]
fn tools_and_nodes_log_in_to_a_controller_over_tls() {
    let authority = Authority::new();
    let site = protected_site(&authority);
    let [admin, guest] = ["node", "guest"].map(|user| {
        let trusted = authority.trusted();
        let text = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={trusted}\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={LOGIN} username={user} password=secret;"
        );
        format!(
            "--command-config {}",
            authority.write(&format!("{user}.properties"), &text)
        )
    });
    let _voter = site.start(0, "controller", &["-s", "-f", "share.version=0"]);
    let _observer = site.start(1, "controller", LATER);
    for (arguments, expected) in [
        ("cluster cluster-id @", site.cluster_id.as_str()),
        ("cluster list-endpoints @", "null       controller"),
        ("metadata-quorum @ describe --replication", "Observer"),
        ("features @ describe", "FinalizedVersionLevel: 0"),
        (
            "features @ upgrade --feature share.version=1",
            "was upgraded",
        ),
        (
            "configs @ --alter --broker-logger 1 --add-config root=WARN",
            "Completed",
        ),
        ("configs @ --describe --broker-logger 1", "root=WARN"),
        (
            "configs @ --alter --broker 1 --add-config max.connections=900",
            "Completed",
        ),
        ("configs @ --describe --broker 1", "max.connections=900"),
        (
            "acls @ --add --allow-principal User:a --topic t",
            "Adding ACLs",
        ),
        ("acls @ --list", "User:a"),
        ("reassign-partitions @ --list", "No partition reassignments"),
    ] {
        let output = site.tool(1, &arguments.replace('@', &format!("@ {admin}")));
        assert!(output.contains(expected), "{arguments}: {output}");
    }

    let broker = site.start(2, "broker", &[]);
    assert!(said(&broker, "acls --list", "").1.contains("User:a"));
    let controller = site.address(0);
    let server = broker.bootstrap();
    for (arguments, expected) in [
        (format!("-C {controller} {guest}"), "authoriz"),
        (
            format!("-b {controller} {admin}"),
            "was sent to a controller",
        ),
        (format!("-C {server}"), "was sent to a broker"),
        (format!("-b {server} -C {controller}"), "can't be used with"),
    ] {
        let problem = tool(&format!("cluster cluster-id {arguments}")).unwrap_err();
        assert!(problem.contains(expected), "{arguments}: {problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_writes_the_backup_and_restores_it() {
    let bucket = Bucket::new();
    let [old, mut new] = [(); 2].map(|()| {
        let mut site = Site::new(0, &[]);
        site.set("tier.url", &bucket.url());
        site.keys
            .extend(QUICK.iter().map(|&(key, value)| (key, value.to_owned())));
        site
    });
    let start = |site: &Site| {
        [
            site.start(0, "controller", STANDALONE),
            site.start(1, "broker", &[]),
        ]
    };
    let nodes = start(&old);
    create_on(&nodes[1], "t", &[1]).await;
    append(&nodes[1], "t", 0..5);
    wait_for_backup(&nodes[1]);
    drop(nodes);

    new.set("tier.restore.cluster.id", &old.cluster_id);
    new.set("tier.restore.brokers", "1");
    let [mut controller, broker] = start(&new);
    assert_eq!(read_to_end(&broker, "t", 0, &[]), numbers(0..5));
    controller.kill();
    document(&broker, "/v1/cluster", |it| it["controller"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_that_restarts_with_a_slow_clock_does_not_make_the_backup_younger() {
    let bucket = Bucket::new();
    let mut site = Site::new(0, &[]);
    site.set("tier.url", &bucket.url());
    site.keys
        .extend(QUICK.iter().map(|&(key, value)| (key, value.to_owned())));
    let mut controller = site.start(0, "controller", STANDALONE);
    let broker = site.start(1, "broker", &[]);
    let _clock = WallClock::install(&mut controller, -3600);
    wait_for_backup(&broker);
    bucket.fail();
    let age_of = |tier: &Value| tier["backup_age_ms"].as_u64();
    tier_when(&broker, "an old backup", |it| Some(1000) < age_of(it));
    let stopped = Instant::now();
    controller.kill();
    tier_when(&broker, "an older backup", |it| Some(5000) < age_of(it));
    controller.start_again();
    tier_when(&controller, "an age", |it| age_of(it).is_some());
    for node in [&controller, &broker] {
        let least_ms = stopped.elapsed().as_millis() as u64;
        let age_ms = age_of(&status(node)["tier"]).unwrap();
        assert!(least_ms <= age_ms, "{age_ms} ms after {least_ms} ms");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_controller_stops_until_it_is_recovered_and_no_producer_id_returns() {
    let site = Site::new(0, &[]);
    let mut controller = site.start(0, "controller", STANDALONE);
    let mut broker = site.start(1, "broker", &[]);
    create_on(&broker, "t", &[1]).await;
    let snapshot = controller.log_dir().with_file_name("snapshot");
    assert!(controller.stop().success());
    copy(&controller.log_dir(), &snapshot);
    controller.start_again();
    for number in 0..10 {
        create_on(&broker, &format!("forgotten-{number}"), &[1]).await;
    }
    let write = async |broker: &Broker| {
        let producer = client::producer(broker, &[("enable.idempotence", "true")]);
        client::send_all(&producer, "t", Some(0), &client::values("v", 1)).await;
    };
    write(&broker).await;
    let position = broker.log_dir().join("metadata-position");
    fs::remove_file(&position).unwrap();
    assert!(broker.stop().success());
    broker.start_again();
    wait::until("the position is stored", || position.exists().then_some(()));

    for is_running in [true, false] {
        controller.kill();
        copy(&snapshot, &controller.log_dir());
        controller.allow_error("has seen newer metadata");
        if !is_running {
            broker.kill();
            broker.launch_again();
        }
        controller.launch_again();
        wait::until("the controller stops", || {
            let (code, said) = http::get(controller.admin_port(), "/readyz").unwrap_or_default();
            (code == 503 && said.contains("broker 1 has seen newer metadata")).then_some(())
        });
    }
    controller.kill();
    let file = controller.log_dir().with_file_name("server.properties");
    let mut recover = Command::new(broker::binary());
    recover.args(["recover-quorum", "--execute", "--config"]);
    let recovered = broker::run(recover.arg(file));
    assert!(recovered.status.success(), "{recovered:?}");
    controller.start_again();
    broker.wait_until_ready();
    write(&broker).await;
    assert_eq!(read_to_end(&broker, "t", 0, &[]).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_stays_out_of_a_second_cluster_that_has_the_id_of_its_own() {
    let site = Site::new(0, &[]);
    let mut real = site.start(0, "controller", STANDALONE);
    let mut first = site.start(1, "broker", &[]);
    create_on(&first, "kept", &[1]).await;
    let has_position = |it: &Broker| it.log_dir().join("metadata-position").exists();
    wait::until("the position is stored", || {
        has_position(&first).then_some(())
    });
    assert!(first.stop().success() && real.stop().success());

    let mut empty = site.start(0, "controller", STANDALONE);
    let mut second = site.start(2, "broker", &[]);
    for number in 0..30 {
        create_on(&second, &format!("other-{number}"), &[2]).await;
    }
    first.launch_again();
    first.wait_for_line("belongs to another cluster than this log directory");
    assert!(second.stop().success() && empty.stop().success());

    real.start_again();
    second.launch_again();
    second.wait_for_line("belongs to another cluster than this log directory");
    first.wait_until_ready();
    assert!(first.log_dir().join("kept-0").exists());
    create_on(&first, "next", &[1]).await;
}
