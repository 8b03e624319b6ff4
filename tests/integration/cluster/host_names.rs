//! A host name of voters gets another IP address.
//!
//! The test starts itself again in a namespace with its own `/etc/hosts`. This needs no privileges.

use std::{env, fs, path::Path, process::Command};

use odradek_harness::broker::Setup;
use tempfile::NamedTempFile;

use super::Plan;

/// Names the file that is mounted as `/etc/hosts`.
const HOSTS_VARIABLE: &str = "ODRADEK_TEST_HOSTS";

#[test]
fn voters_find_each_other_after_their_name_got_another_address() {
    if let Some(hosts) = env::var_os(HOSTS_VARIABLE) {
        return change_the_address(Path::new(&hosts));
    }
    let hosts = NamedTempFile::new().unwrap();
    let inside = || {
        let mut command = Command::new("unshare");
        command
            .args(["--map-root-user", "--mount", "sh", "-c"])
            .arg("mount --bind \"$0\" /etc/hosts && exec \"$@\"")
            .arg(hosts.path())
            .env(HOSTS_VARIABLE, hosts.path());
        command
    };
    let tried = inside().arg("true").output();
    if !tried.is_ok_and(|tried| tried.status.success()) {
        odradek_harness::skip("there is no unshare here, or users may not have namespaces");
        return;
    }
    let test = env::current_exe().unwrap();
    let output = inside().arg(test).arg("host_names::").output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}

fn change_the_address(hosts: &Path) {
    let point_to = |ip| fs::write(hosts, format!("127.0.0.1 localhost\n{ip} voters.test\n"));
    // The brokers listen only on 127.0.0.1.
    point_to("127.0.0.2").unwrap();
    let plan = Plan::new();
    let servers = plan.controllers("voters.test");
    let initial = plan.initial_controllers("voters.test");
    let mut brokers = Vec::new();
    for &(node, port, _) in &plan.voters {
        let listener = format!(",CONTROLLER://voters.test:{port}");
        let options = ["--initial-controllers", &initial];
        let voter = Setup::default()
            .set("node.id", &node.to_string())
            .set("controller.quorum.bootstrap.servers", &servers)
            .controller_port(port);
        brokers.push(voter.launch_on(|folder| plan.format(node, &listener, folder, &options)));
    }
    for broker in &brokers {
        broker.wait_for_line("still waiting for a controller");
    }
    point_to("127.0.0.1").unwrap();
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
}
