//! Listeners that are removed and added while the broker serves.

use std::net::TcpStream;

use odradek_harness::{port, wait};

use super::{
    admin, refusal,
    sasl::{self, choose, connect, login},
};
use crate::{broker::quotas::configs, cli::said};

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_moves_with_its_logins_and_stays_moved_after_a_restart() {
    let old = port::unused();
    let new = port::unused();
    let mut broker = sasl::broker(old, &[]);
    let is_open = |port: u16| TcpStream::connect(("127.0.0.1", port)).is_ok();
    let mut wire = connect(old);
    choose(&mut wire, "PLAIN");
    let change = format!(
        "--add-config listeners=[PLAINTEXT://127.0.0.1:{},SASL_PLAINTEXT://127.0.0.1:{new}]",
        broker.port()
    );
    let for_all = format!("configs --alter --entity-type brokers --entity-default {change}");
    assert!(said(&broker, &for_all, "").2.contains("a single broker"));
    configs(&broker, &format!("--alter --broker 1 {change}"));
    wait::until("the new port is open", || is_open(new).then_some(()));
    assert!(wire.is_closed() && !is_open(old));
    let error = refusal(&login(new, "PLAIN", "alice", "wrong")).await;
    assert!(error.contains("Invalid username or password"), "{error}");

    broker.stop();
    broker.start_again();
    wait::until("the new port is open", || is_open(new).then_some(()));
    assert!(!is_open(old));
    let alice = admin(&login(new, "PLAIN", "alice", "wonderland"));
    alice.list_topics().await.unwrap();
}
