//! Somebody starts the copy of a log directory while the original broker runs.

use std::process::Command;

use odradek_harness::{
    broker::{self, Broker, Setup},
    http, wait,
};
use rustix::process::Signal;

use super::Plan;

/// The node id of the original and of its copy. It has no vote.
const COPIED: i32 = 4;

const REFUSED: &str = "Another process with this node.id is registered";

/// One controller, and the broker that is copied.
struct Pair {
    plan: Plan,
    controller: Broker,
    original: Broker,
}

impl Pair {
    fn start(session_timeout_ms: &'static str) -> Self {
        let mut plan = Plan::new();
        plan.voters.truncate(1);
        let session = |node| (node, "broker.session.timeout.ms", session_timeout_ms);
        plan.settings = vec![session(1), session(COPIED)];
        let mut controller = plan.launch_as(1, &["--standalone"]);
        let mut original = plan.launch_follower(COPIED);
        controller.wait_until_ready();
        original.wait_until_ready();
        Self {
            plan,
            controller,
            original,
        }
    }

    fn setup_of_copy(&self) -> Setup {
        self.plan.setup(COPIED).set("process.roles", "broker")
    }

    /// The same, for a copy that advertises the address of the original.
    fn setup_at_same_address(&self) -> Setup {
        let address = format!("PLAINTEXT://{}", self.original.bootstrap());
        self.setup_of_copy().set("advertised.listeners", &address)
    }

    /// Copies the folder of the original, which has no records, and starts the copy on other ports.
    fn launch_copy(&self, setup: Setup) -> Broker {
        setup.launch_on(|folder| {
            let mut copy = Command::new("cp");
            copy.arg("-aT").arg(self.original.log_dir()).arg(folder);
            wait::until("the folder is copied", || {
                let copied = broker::run(&mut copy);
                // The original may rename a temporary file that `cp` has listed.
                let has_missed_file = String::from_utf8_lossy(&copied.stderr).contains(".tmp");
                assert!(copied.status.success() || has_missed_file, "{copied:?}");
                copied.status.success().then_some(())
            });
        })
    }

    /// Pauses the original until the controller has fenced it.
    fn pause_original(&self) {
        self.original.signal(Signal::STOP);
        self.controller
            .wait_for_line("it sent no heartbeat for too long");
    }

    fn assert_original_was_not_displaced(&mut self) {
        self.original.wait_until_ready();
        let printed = self.original.printed();
        assert!(!printed.contains("register again"), "{printed}");
    }
}

#[test]
fn a_copy_displaces_no_running_broker_whichever_address_it_advertises() {
    let mut pair = Pair::start("60000");
    for setup in [pair.setup_of_copy(), pair.setup_at_same_address()] {
        pair.launch_copy(setup).wait_for_line(REFUSED);
    }
    pair.assert_original_was_not_displaced();
    assert!(!pair.controller.printed().contains("fenced a broker"));
}

#[test]
fn a_copy_that_waits_for_a_new_controller_displaces_no_running_broker() {
    let mut pair = Pair::start("60000");
    pair.controller.kill();
    let copy = pair.launch_copy(pair.setup_of_copy());
    pair.controller.start_again();
    copy.wait_for_line(REFUSED);
    pair.assert_original_was_not_displaced();
}

#[test]
fn a_copy_displaces_no_paused_broker_but_replaces_a_dead_one() {
    let mut pair = Pair::start("1500");
    pair.pause_original();
    let mut copy = pair.launch_copy(pair.setup_of_copy());
    copy.wait_for_line(REFUSED);
    pair.original.signal(Signal::CONT);
    pair.assert_original_was_not_displaced();

    // Now the copy is the same broker at a new address.
    pair.original.kill();
    copy.wait_until_ready();
}

/// Nothing distinguishes this copy from a restart after a power loss.
#[test]
fn a_displaced_broker_is_not_ready_and_registers_again() {
    let mut pair = Pair::start("1500");
    pair.pause_original();
    let mut copy = pair.launch_copy(pair.setup_at_same_address());
    copy.wait_until_ready();
    pair.original.signal(Signal::CONT);
    pair.original.wait_for_line("restarting to register again");
    let code = wait::until("the admin port answers", || {
        Some(http::get(pair.original.admin_port(), "/readyz").ok()?.0)
    });
    assert_eq!(code, 503);

    copy.kill();
    pair.original.wait_until_ready();
}

#[test]
fn a_broker_stays_ready_without_a_controller() {
    let mut pair = Pair::start("1500");
    pair.controller.kill();
    let since_ms = uptime_ms(&pair.original);
    wait::until("a session has passed", || {
        (since_ms + 2000 < uptime_ms(&pair.original)).then_some(())
    });
    let answer = http::get(pair.original.admin_port(), "/readyz").unwrap();
    assert_eq!(answer, (200, "ready\n".to_owned()));
}

fn uptime_ms(broker: &Broker) -> u64 {
    crate::broker::admin_port::status(broker)["uptime_ms"]
        .as_u64()
        .unwrap()
}
