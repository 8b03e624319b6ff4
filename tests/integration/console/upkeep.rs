//! The console while its certificate or its listener changes.

use std::{fs, net::TcpStream};

use odradek_harness::{broker::Broker, certificates::Authority, port, wait};
use odradek_security::tls::TlsSettings;
use rustls::ClientConnection;

use super::{open, tool, visitor::Visitor};

/// Whether the console completes a handshake with a client that trusts only this keystore.
fn shows_certificate(broker: &Broker, keystore: &str) -> bool {
    let settings = TlsSettings::read(|key| (key == "ssl.keystore.location").then_some(keystore));
    let config = settings.unwrap().client_without_identity().unwrap();
    let mut tls = ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
    let mut socket = TcpStream::connect(Visitor::new(broker).host).unwrap();
    tls.complete_io(&mut socket).is_ok()
}

#[test]
fn a_new_certificate_needs_no_restart() {
    let authorities = [Authority::new(), Authority::new()];
    let [old, new] = authorities.each_ref().map(|it| it.issue("broker"));
    let broker = open()
        .set("console.ssl.enable", "true")
        .set("listener.name.console.ssl.keystore.location", &old)
        .start();
    assert!(shows_certificate(&broker, &old) && !shows_certificate(&broker, &new));
    fs::copy(&new, &old).unwrap();
    broker.wait_for_line("new certificates of the console");
    assert!(shows_certificate(&broker, &new));
}

#[test]
fn anonymous_use_ends_when_clients_get_a_listener_with_a_login() {
    let broker = open()
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .start();
    let mut visitor = Visitor::new(&broker);
    visitor.get("/brokers").expect(200);
    let own = broker.port();
    let new = port::unused();
    let listeners = format!("PLAINTEXT://127.0.0.1:{own},SASL_PLAINTEXT://127.0.0.1:{new}");
    tool(
        &broker,
        &format!("configs --alter --broker 1 --add-config listeners=[{listeners}]"),
    );
    wait::until("the console has started again", || {
        (broker.printed().matches("console at ").count() == 2).then_some(())
    });
    assert!(visitor.get("/brokers").leads_to_login());
}
