//! The environments of the compose files in `examples/compose`, with the plain program. Each
//! address of a container becomes a port on loopback.

use std::{
    collections::BTreeMap,
    fs,
    net::{Ipv4Addr, TcpStream},
    process::{Command, Stdio},
};

use odradek_harness::{broker, port, process::Running, wait};
use odradek_protocol::messages::metadata::{MetadataRequest, MetadataResponse};
use serde_yaml::Value;
use tempfile::TempDir;

use crate::raw::wire::Wire;

/// One service of a compose file. Its process is killed when it is dropped.
struct Container {
    variables: Vec<(String, String)>,
    /// The arguments of the health check.
    health_check: Vec<String>,
    process: Option<Running>,
    _folder: TempDir,
}

impl Container {
    fn command(&self) -> Command {
        let mut command = Command::new(broker::binary());
        command.env_clear().envs(self.variables.iter().cloned());
        command
    }

    fn start(&mut self) {
        let started = Running::start("the container", self.command().stdin(Stdio::null()));
        self.process = Some(started.unwrap());
    }

    fn kill(&mut self) {
        self.process = None;
    }

    fn is_healthy(&self) -> bool {
        let check = broker::run(self.command().args(&self.health_check));
        check.status.success()
    }

    fn wait_until_healthy(&mut self) {
        wait::until("the health check passes", || {
            self.process.as_mut().unwrap().check_alive().unwrap();
            self.is_healthy().then_some(())
        });
    }
}

/// The port on loopback for each service and port.
#[derive(Default)]
struct Ports(BTreeMap<(String, String), u16>);

impl Ports {
    fn of(&mut self, service: &str, port: &str) -> u16 {
        let place = (service.to_owned(), port.to_owned());
        *self.0.entry(place).or_insert_with(port::unused)
    }

    /// Moves each `NAME://host:port` and `id@host:port` in a variable of `service` to loopback.
    fn moved(&mut self, service: &str, value: &str) -> String {
        let elements = value.split(',').map(|element| {
            let Some(at) = element.rfind(['/', '@']) else {
                return element.to_owned();
            };
            let (name, address) = element.split_at(at + 1);
            let port = match address.split_once(':').unwrap() {
                ("" | "localhost", port) => self.of(service, port),
                (host, port) => self.of(host, port),
            };
            format!("{name}127.0.0.1:{port}")
        });
        elements.collect::<Vec<_>>().join(",")
    }
}

fn containers(file: &str, ports: &mut Ports) -> Vec<Container> {
    let path = format!("{}/../examples/compose/{file}", env!("CARGO_MANIFEST_DIR"));
    let mut document: Value = serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    document.apply_merge().unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let services = document["services"].as_mapping().unwrap().iter();
    let containers = services.map(|(name, service)| {
        let name = text(name);
        let folder = TempDir::new().unwrap();
        let written = service["environment"].as_mapping().unwrap().iter();
        let mut variables: Vec<_> = written
            .map(|(key, value)| (text(key), ports.moved(&name, &text(value))))
            .collect();
        let admin = format!("127.0.0.1:{}", port::unused());
        variables.push(("KAFKA_ADMIN_LISTENER".to_owned(), admin));
        let data = folder.path().display().to_string();
        variables.push(("KAFKA_LOG_DIRS".to_owned(), data));
        let check = service["healthcheck"]["test"].as_sequence().unwrap();
        let mut check: Vec<_> = check.iter().map(text).collect();
        let health_check = check.split_off(2);
        assert_eq!(check, ["CMD", "/bin/odradek-broker"]);
        Container {
            variables,
            health_check,
            process: None,
            _folder: folder,
        }
    });
    containers.collect()
}

/// The cluster id and the advertised ports, as a client of this port gets them.
fn cluster(port: u16) -> (String, Vec<u16>) {
    let mut wire = Wire::over(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap());
    let response: MetadataResponse = wire.call(12, &MetadataRequest::default());
    let mut brokers = response.brokers;
    brokers.sort_by_key(|broker| broker.node_id);
    let ports = brokers.iter().map(|broker| broker.port as u16);
    (response.cluster_id.unwrap(), ports.collect())
}

#[test]
fn one_broker_starts_from_its_variables_and_keeps_its_cluster() {
    let mut ports = Ports::default();
    let mut container = containers("one-broker.yaml", &mut ports).remove(0);
    assert!(!container.is_healthy());
    container.start();
    container.wait_until_healthy();
    let port = ports.of("kafka", "9092");
    let (id, advertised) = cluster(port);
    assert_eq!(advertised, [port]);

    container.kill();
    let other = broker::run(container.command().env("CLUSTER_ID", "another"));
    let said = String::from_utf8_lossy(&other.stderr);
    assert!(!other.status.success() && said.contains(&id), "{said}");
    container.start();
    container.wait_until_healthy();
    assert_eq!(cluster(port).0, id);
}

#[test]
fn three_brokers_format_their_folders_and_form_one_cluster() {
    let mut ports = Ports::default();
    let mut containers = containers("three-brokers.yaml", &mut ports);
    containers.iter_mut().for_each(Container::start);
    containers
        .iter_mut()
        .for_each(Container::wait_until_healthy);
    let published = [
        ("kafka-1", "9092"),
        ("kafka-2", "9094"),
        ("kafka-3", "9096"),
    ];
    let published = published.map(|(service, port)| ports.of(service, port));
    let expected = ("odradek-compose".to_owned(), published.to_vec());
    for port in published {
        wait::until("each broker knows all three", || {
            (cluster(port) == expected).then_some(())
        });
    }
}
