//! Compares the verbs that each role of the chart grants with those that the operator uses.
//!
//! The scenarios are other tests of this program. They run again in a child process, whose API
//! server logs each request.
#![allow(clippy::unwrap_used)]

use std::{collections::BTreeSet, env, fs, process::Command};

use serde_json::json;

use super::{
    permissions::{AUDIT_LOG, GRANTED},
    world::World,
};

/// The beginnings of the names of tests that together use all other permissions.
const SCENARIOS: &[&str] = &[
    "accidents::a_deleted_lease_makes_no_second_leader",
    "cert_manager::a_failed_request_is_stalled",
    "clusters::volumes_grow_and",
    "confined::",
    "connectors::an_unchanged_connector",
    "least_privilege::optional_objects",
    "mirrors::credentials_and_their_changes",
    "openshift_routes::brokers_advertise_the_hosts",
    "plugin_policies::",
    "preflight::an_image_is_pulled_first",
    "preflight::every_quota_is_checked",
    "repairs::a_local_volume_is_retained_and_replaced",
    "replacements::one_or_two_brokers_must_become_three_first",
    "routes::routes_go_with_their_broker",
    "secret_backups::the_first_ca_outlasts",
    "topic_accidents::a_grace_period_outlasts",
    "user_secrets::a_foreign_secret",
    "volume_accidents::a_deleted_pv_is_retained",
    "waits::a_claim_without_a_volume",
];

/// The permissions that no scenario uses, by the reason why the chart grants them.
const UNUSED: &[(&str, &[&str])] = &[
    (
        "a status write that conflicts reads the resource again",
        &[
            "applications: get kafkatopics.kafka.odradek.io",
            "applications: get kafkausers.kafka.odradek.io",
            "managed: get kafkaconnectors.kafka.odradek.io",
            "managed: get kafkaconnects.kafka.odradek.io",
            "managed: get kafkamirrors.kafka.odradek.io",
        ],
    ),
    (
        "a repeated Event is counted in the first one",
        &["applications: patch events.events.k8s.io"],
    ),
    (
        "OwnerReferencesPermissionEnforcement asks for it when an owner changes",
        &[
            "publicBackup: delete configmaps",
            "managed: delete kafkatopics.kafka.odradek.io",
            "managed: delete kafkausers.kafka.odradek.io",
            "managed: delete poddisruptionbudgets.policy",
            "managed: delete serviceaccounts",
        ],
    ),
    (
        "OpenShift asks for it when the host of a Route is set or changed",
        &[
            "managed: create routes/custom-host.route.openshift.io",
            "managed: update routes/custom-host.route.openshift.io",
        ],
    ),
    (
        "it takes the place of the same permission of `managed` when that Role is deleted",
        &["lockout: get namespaces"],
    ),
];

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

#[tokio::test]
async fn optional_objects_go_when_they_are_turned_off() {
    let world = World::new(json!({ "networkPolicy": true, "podMonitor": true })).await;
    let is_optional = |it: &str| it.contains("/networkpolicies/") || it.contains("/podmonitors/");
    assert_eq!(world.server.select(is_optional).len(), 2);
    world.change(json!({ "networkPolicy": false, "podMonitor": false }));
    world.settle().await;
    assert_eq!(world.server.select(is_optional).len(), 0);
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
