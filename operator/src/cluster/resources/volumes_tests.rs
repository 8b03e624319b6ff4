use serde_json::{Value, json};

use super::*;
use crate::{
    cluster::{
        model::validate::{OperatorEnvironment, validate},
        resources::plan::{Plan, plan},
    },
    crd::cluster::KafkaCluster,
};

/// The plan for a cluster of two brokers with this specification and these PVCs.
fn plan_with(spec: &Value, claims: [Claim; 2]) -> Plan {
    let mut spec = spec.clone();
    spec["replicas"] = json!(2);
    let cluster: KafkaCluster = serde_json::from_value(json!({
        "apiVersion": "kafka.odradek.io/v1alpha1",
        "kind": "KafkaCluster",
        "metadata": { "name": "demo", "namespace": "default", "uid": "ours" },
        "spec": spec,
    }))
    .unwrap();
    let environment = OperatorEnvironment {
        image: "odradek:1".to_owned(),
        operator_namespace: "default".to_owned(),
    };
    let observed = Observed {
        claims: claims.into(),
        ..Observed::default()
    };
    let cluster = validate(&cluster, &environment).unwrap();
    plan(&cluster, &observed, "t")
}

fn claims(claim: &Claim) -> [Claim; 2] {
    [0, 1].map(|ordinal| Claim {
        name: format!("data-demo-broker-{ordinal}"),
        pod: format!("demo-broker-{ordinal}"),
        zones: Some("[]".to_owned()),
        ..claim.clone()
    })
}

/// The reason and the message of the only obstacle.
fn obstacle_of(plan: &Plan) -> (&str, &str) {
    match &plan.obstacles[..] {
        [] => ("", ""),
        [obstacle] => (obstacle.reason, &obstacle.message),
        more => panic!("{more:?}"),
    }
}

#[test]
fn a_kubernetes_without_a_default_class_is_told() {
    let spec = json!({ "storage": { "size": "1Gi" } });
    let plan = plan_with(&spec, claims(&Claim::default()));
    assert_eq!(obstacle_of(&plan).0, "NoStorageClass");
    let assigned = Claim {
        class: Some("standard".to_owned()),
        ..Claim::default()
    };
    assert_eq!(obstacle_of(&plan_with(&spec, claims(&assigned))), ("", ""));
}

#[test]
fn a_long_list_of_claims_fits_into_a_condition() {
    let claim = |number| Claim {
        name: format!("claim-{number}"),
        ..Claim::default()
    };
    let all: Vec<Claim> = (0..99).map(claim).collect();
    let text = names(&all.iter().collect::<Vec<_>>());
    assert!(text.ends_with("claim-8 and 90 more"), "{text}");
}
