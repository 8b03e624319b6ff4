//! Compares the verbs that each role of the chart grants with those that the operator uses.
//!
//! The scenarios are other tests of this program. They run again in a child process, whose API
//! server logs each request.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeSet, env, fs, process::Command};

use super::permissions::{AUDIT_LOG, GRANTED};

/// The beginnings of the names of tests that together use all other permissions.
const SCENARIOS: &[&str] = &["confined::"];

/// The permissions that no scenario uses, by the reason why the chart grants them.
const UNUSED: &[(&str, &[&str])] = &[];

fn used() -> BTreeSet<String> {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut tests = Command::new(env::current_exe().unwrap());
    let output = tests
        .args(SCENARIOS)
        .env(AUDIT_LOG, log.path())
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}");
    for scenario in SCENARIOS {
        assert!(report.contains(scenario), "there is no test {scenario}");
    }
    let lines = fs::read_to_string(log.path()).unwrap();
    lines.lines().map(str::to_owned).collect()
}

#[test]
fn each_role_grants_only_what_is_used_or_has_a_reason() {
    let granted: BTreeSet<_> = GRANTED.iter().map(ToString::to_string).collect();
    let explained = UNUSED.iter().flat_map(|(_, permissions)| *permissions);
    let explained: BTreeSet<_> = explained.map(ToString::to_string).collect();
    let used = used();
    let unused = &granted - &used;
    let mut findings = vec![
        ("used, but not granted by this role", &used - &granted),
        (
            "unused: remove them, or add a scenario or a reason",
            &unused - &explained,
        ),
        ("their reason is outdated", &explained - &unused),
    ];
    findings.retain(|(_, permissions)| !permissions.is_empty());
    assert!(findings.is_empty(), "{findings:#?}");
}
