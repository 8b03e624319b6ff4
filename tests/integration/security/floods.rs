//! The cost of refused clients for a broker. `--nocapture` prints the figures.

use std::{
    collections::VecDeque,
    io::{Read as _, Write as _},
    sync::Arc,
};

use odradek_harness::{broker::Broker, certificates::Authority, port};
use odradek_security::tls::TlsSettings;
use rustls::{ClientConnection, StreamOwned};

use super::{
    admin,
    sasl::{self, choose, connect, failure, say},
    tls,
};
use crate::broker::bad_input::cpu_seconds;

/// Runs `client` `count` times, and checks the broker's processor time and memory. The limits are
/// for a debug build on a slow machine.
#[expect(clippy::print_stdout, reason = "the test reports its figures")]
pub(super) fn check_cost(broker: &Broker, what: &str, count: u32, mut client: impl FnMut()) {
    let cpu = cpu_seconds(broker.pid());
    let memory = broker.resident_bytes();
    let lines = broker.printed().lines().count();
    (0..count).for_each(|_| client());
    let each_ms = (cpu_seconds(broker.pid()) - cpu) * 1000.0 / f64::from(count);
    let grown_mib = broker.resident_bytes().saturating_sub(memory) >> 20;
    println!("{count} {what}: {each_ms:.2} ms of processor time each, {grown_mib} MiB in all");
    assert!(each_ms < 50.0 && grown_mib < 50);
    assert!(
        broker.printed().lines().count() - lines < 100,
        "the log is not flooded"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_unfinished_handshakes_keep_nobody_out() {
    let authority = Authority::new();
    let port = port::unused();
    let settings = [
        ("socket.listen.backlog.size", "2000"),
        ("memory.budget.bytes", "67108864"),
    ];
    let broker = tls::broker(&authority, port, &settings);
    let mut open = VecDeque::new();
    check_cost(&broker, "unfinished handshakes", 10_000, || {
        let mut wire = connect(port);
        // The start of a TLS handshake message whose rest never arrives.
        let _ = wire.stream.write_all(&[0x16, 3, 1, 2, 0, 1]);
        open.push_back(wire);
        // This budget allows 1000 of them. The test closes one only after the broker did, which
        // spares the very oldest.
        if 1500 < open.len() {
            assert!(open.remove(100).unwrap().is_closed());
        }
    });
    admin(&tls::trusting(&authority, port))
        .list_topics()
        .await
        .unwrap();
}

#[test]
fn expired_certificates_cost_little() {
    let authority = Authority::new();
    let port = port::unused();
    let broker = tls::broker(&authority, port, &[("ssl.client.auth", "required")]);
    let trusted = authority.trusted();
    let expired = authority.issue_until("old", 2001);
    let settings = TlsSettings::read(|key| match key {
        "ssl.truststore.location" => Some(trusted.as_str()),
        "ssl.keystore.location" => Some(expired.as_str()),
        _ => None,
    });
    let config = settings.unwrap().client().unwrap();
    check_cost(&broker, "expired certificates", 50, || {
        let client = ClientConnection::new(Arc::clone(&config), "localhost".try_into().unwrap());
        let mut stream = StreamOwned::new(client.unwrap(), connect(port).stream);
        let error = stream.read(&mut [0]).unwrap_err();
        assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock);
    });
}

#[test]
fn wrong_passwords_and_unknown_users_cost_little() {
    let port = port::unused();
    let broker = sasl::broker(port, &[]);
    sasl::set_password(&broker, "alice", "a");
    for (user, what) in [("alice", "wrong proofs"), ("nobody", "unknown users")] {
        check_cost(&broker, what, 100, || {
            let mut wire = connect(port);
            choose(&mut wire, "SCRAM-SHA-256");
            let first = say(&mut wire, format!("n,,n={user},r=x").as_bytes()).auth_bytes;
            let (nonce, _) = str::from_utf8(&first).unwrap().split_once(',').unwrap();
            failure(
                wire,
                format!("c=biws,{nonce},p={}=", "A".repeat(43)).as_bytes(),
            );
        });
    }
}
