//! The console's port: its default, TLS, and the settings that a broker refuses.

use std::{
    fs::{self, File},
    net::TcpListener,
    process::{Child, Command},
};

use odradek_harness::{broker, certificates::Authority, http, port, wait};
use odradek_security::tls::TlsSettings;
use tempfile::TempDir;

use super::{PASSWORD, fill, open, protected, visitor::Visitor};

/// A broker without the harness's `console.listener`. Spaces separate the settings.
fn command(folder: &TempDir, settings: &str) -> Command {
    let mut command = Command::new(broker::binary());
    let data = format!("log.dirs={}", folder.path().join("data").display());
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{}", port::unused());
    let common = [data.as_str(), &listeners, "admin.listener=127.0.0.1:0"];
    for setting in common.into_iter().chain(settings.split_whitespace()) {
        command.args(["--override", setting]);
    }
    command
}

/// The output of a broker that must fail.
fn refusal(command: &mut Command) -> String {
    let output = broker::run(command);
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

struct DefaultBroker {
    child: Child,
    folder: TempDir,
}

impl DefaultBroker {
    fn start() -> Self {
        let folder = TempDir::new().unwrap();
        let log = File::create(folder.path().join("log")).unwrap();
        let mut command = command(&folder, "");
        command.stdout(log.try_clone().unwrap()).stderr(log);
        let child = command.spawn().unwrap();
        Self { child, folder }
    }

    fn console_port(&self) -> u16 {
        let log = wait::until("the broker is ready", || {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap();
            log.contains("ready after").then_some(log)
        });
        let (_, rest) = log.split_once("console at http://127.0.0.1:").expect(&log);
        rest.split_once('/').unwrap().0.parse().unwrap()
    }
}

impl Drop for DefaultBroker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn two_brokers_get_a_console_on_loopback_although_the_default_port_is_taken() {
    // If this fails, another program has taken the port.
    let _taken = TcpListener::bind("127.0.0.1:9580");
    let brokers = [DefaultBroker::start(), DefaultBroker::start()];
    let ports = brokers.each_ref().map(DefaultBroker::console_port);
    assert_ne!(ports[0], ports[1]);
    for port in ports {
        assert_eq!(http::get(port, "/topics").unwrap().0, 200);
    }
}

#[test]
fn a_configured_port_that_is_taken_stops_the_start() {
    let folder = TempDir::new().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let setting = format!("console.listener={}", taken.local_addr().unwrap());
    let refusal = refusal(&mut command(&folder, &setting));
    assert!(refusal.contains("console.listener"), "{refusal}");
}

#[test]
fn off_loopback_a_login_needs_tls_and_anonymous_use_needs_consent() {
    let folder = TempDir::new().unwrap();
    let check = |more: &str| {
        let mut command = command(&folder, &format!("console.listener=0.0.0.0:0 {more}"));
        command.arg("--check");
        command
    };
    assert!(refusal(&mut check("")).contains("console.anonymous=true"));
    assert!(
        broker::run(&mut check("console.anonymous=true"))
            .status
            .success()
    );
    let login = "listeners=SASL_PLAINTEXT://127.0.0.1:0 inter.broker.listener.name=SASL_PLAINTEXT \
                 sasl.enabled.mechanisms=SCRAM-SHA-512 console.anonymous=true";
    assert!(refusal(&mut check(login)).contains("console.ssl.enable=true"));
}

#[test]
fn with_tls_on_both_sides_the_login_works_and_the_cookie_is_secure() {
    let authority = Authority::new();
    let trusted = authority.trusted();
    let broker = protected()
        .set(
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_SSL",
        )
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("console.ssl.enable", "true")
        .start();
    fill(&broker, "orders", "billing");
    let settings = TlsSettings::read(|key| (key == "ssl.truststore.location").then_some(&*trusted));
    let mut admin = Visitor::new(&broker);
    admin.tls = Some(settings.unwrap().client().unwrap());
    let response = admin.log_in("admin", PASSWORD).expect(303);
    assert!(response.header("set-cookie").contains("; Secure"));
    admin
        .get("/records?topic=orders")
        .expect(200)
        .shows("second");

    let mut downgraded = admin.with(|it| it.origin = it.origin.replace("https:", "http:"));
    downgraded.post("/logout", "").expect(403);
    let port = admin.host.rsplit_once(':').unwrap().1.parse().unwrap();
    assert!(!matches!(http::get(port, "/login"), Ok((200, _))));
}

#[test]
fn the_console_does_not_present_the_certificate_of_its_broker() {
    let authority = Authority::new();
    let broker = protected()
        .listener("SSL", port::unused())
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("ssl.truststore.location", &authority.trusted())
        .set("ssl.client.auth", "requested")
        .set("console.kafka.listener", "SSL")
        .start();
    fill(&broker, "orders", "billing");
    // Here `User:ANONYMOUS` has all rights, and `User:CN=broker` has none.
    Visitor::new(&broker)
        .get("/records?topic=orders")
        .expect(200)
        .shows("second");
}

#[test]
fn an_advertised_address_of_another_cluster_is_not_used() {
    let other = open().start();
    fill(&other, "orders", "billing");
    let advertised = format!("PLAINTEXT://{}", other.bootstrap());
    let broker = open().set("advertised.listeners", &advertised).start();
    let mut visitor = Visitor::new(&broker);
    visitor.get("/topics").expect(503).hides("orders");
    visitor.get("/topic/delete?topic=orders").expect(503);
}
