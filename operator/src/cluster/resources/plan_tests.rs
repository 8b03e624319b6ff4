use serde_json::json;

use super::*;
use crate::{
    brokers::Quorum,
    cluster::{
        model::{
            task::Task,
            validate::{OperatorEnvironment, validate},
            zones::Layout,
        },
        observe::{
            objects::Claim,
            pods::{BrokerPod, Stuck},
        },
    },
    crd::cluster::KafkaCluster,
};

fn cluster(spec: Value) -> ValidCluster {
    let mut spec = spec;
    spec["storage"] = json!({ "size": "1Gi" });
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
    validate(&cluster, &environment).unwrap()
}

/// The plan with the roster that follows from the objects. `zones` are those of a new cluster.
fn plan(cluster: &ValidCluster, observed: &Observed, zones: &[String], token: &str) -> Plan {
    let layout = relocation::target(cluster, observed);
    let layout = layout.unwrap_or_else(|| Layout::of_new(&cluster.pools, zones));
    let roster = members::roster(cluster, observed, layout, [].into());
    super::plan(
        &ValidCluster {
            roster,
            ..cluster.clone()
        },
        observed,
        token,
    )
}

/// The objects that exist after a plan was carried out, with a pod for each broker.
fn carried_out(observed: &Observed, plan: &Plan, stuck: Option<&Stuck>) -> Observed {
    let mut observed = observed.clone();
    for write in &plan.writes {
        let Write::Apply(manifest) = write else {
            continue;
        };
        let name = manifest.name.clone();
        if manifest.kind == Kind::StatefulSet {
            let replicas = manifest.document["spec"]["replicas"].as_u64().unwrap();
            let labels = &manifest.document["spec"]["template"]["metadata"]["labels"];
            observed.pods.extend((0..replicas).map(|ordinal| BrokerPod {
                name: format!("{name}-{ordinal}"),
                labels: serde_json::from_value(labels.clone()).unwrap(),
                port_names: vec!["plain-9092".into(), "mtls-9091".into()],
                stuck: stuck.cloned(),
                ..BrokerPod::default()
            }));
            observed.sets.insert(name, manifest.document.clone());
        } else {
            let document = manifest.document.clone();
            observed.objects.insert((manifest.kind, name), document);
        }
    }
    observed
}

fn created(spec: Value, stuck: Option<&Stuck>) -> Observed {
    let observed = Observed::default();
    let plan = plan(&cluster(spec), &observed, &[], "t");
    carried_out(&observed, &plan, stuck)
}

fn reasons(plan: &Plan) -> Vec<&str> {
    plan.obstacles
        .iter()
        .map(|obstacle| obstacle.reason)
        .collect()
}

#[test]
fn a_second_look_at_an_unchanged_cluster_plans_nothing() {
    let spec = json!({ "replicas": 3, "networkPolicy": true, "podMonitor": true });
    let observed = created(spec.clone(), None);
    let again = plan(&cluster(spec), &observed, &["elsewhere".to_owned()], "t");
    assert_eq!(
        again,
        Plan {
            roster: cluster(json!({})).roster,
            ..Plan::default()
        }
    );
}

#[test]
fn whatever_write_was_the_last_the_next_plan_completes_the_cluster() {
    let cluster = cluster(json!({ "replicas": 3 }));
    let zones = ["a", "b", "c"].map(str::to_owned);
    let whole = plan(&cluster, &Observed::default(), &zones, "t");
    let expected = carried_out(&Observed::default(), &whole, None);
    for done in 0..whole.writes.len() {
        let partial = Plan {
            writes: whole.writes[..done].to_vec(),
            ..whole.clone()
        };
        let observed = carried_out(&Observed::default(), &partial, None);
        let rest = plan(&cluster, &observed, &zones, "t");
        let finished = carried_out(&observed, &rest, None);
        assert_eq!(
            finished.objects, expected.objects,
            "killed after {done} writes"
        );
        assert_eq!(finished.sets, expected.sets, "killed after {done} writes");
    }
}

#[test]
fn new_settings_are_written_and_restart_nothing_by_themselves() {
    let observed = created(json!({ "replicas": 3 }), None);
    let changed = json!({ "replicas": 3, "config": { "num.io.threads": 2 } });
    let plan = plan(&cluster(changed), &observed, &[], "t");
    let kinds = plan.writes.iter().map(|write| match write {
        Write::Apply(manifest) => manifest.kind,
        other => panic!("{other:?}"),
    });
    assert_eq!(
        kinds.collect::<Vec<_>>(),
        [Kind::ConfigMap, Kind::StatefulSet]
    );
}

#[test]
fn a_cluster_whose_pods_cannot_start_takes_up_the_change_that_cures_it() {
    let stuck = Stuck {
        reason: "ImagePullBackOff".to_owned(),
        message: String::new(),
    };
    let spec = json!({ "replicas": 1, "image": "odradek:typo" });
    let mut observed = created(spec, Some(&stuck));
    let cured = cluster(json!({ "replicas": 1, "image": "odradek:1" }));
    let cure = plan(&cured, &observed, &[], "t");
    assert_eq!(reasons(&cure), Vec::<&str>::new());
    let [Write::Apply(files), Write::Apply(set)] = &cure.writes[..] else {
        panic!("{:?}", cure.writes);
    };
    assert_eq!((files.kind, set.kind), (Kind::ConfigMap, Kind::StatefulSet));

    let key = (files.kind, files.name.clone());
    observed.objects.insert(key, files.document.clone());
    let mut set = set.document.clone();
    set["status"] = json!({ "updateRevision": "new" });
    observed.sets.insert("demo-broker".to_owned(), set);
    observed.pods[0].revision = Some("old".to_owned());
    let replaced = plan(&cured, &observed, &[], "t").writes;
    assert!(matches!(&replaced[..], [Write::ReplacePod { name, .. }] if name == "demo-broker-0"));
}

/// The PVC of a broker that belongs to a cluster of three voters.
fn claim(pod: &str, task: Option<Task>) -> Claim {
    Claim {
        name: format!("data-{pod}"),
        pod: pod.to_owned(),
        has_volume: true,
        quorum: Some(Quorum {
            cluster_id: "c".to_owned(),
            voters: "0@a:1:x,1@b:1:y,2@c:1:z".to_owned(),
        }),
        task,
        ..Claim::default()
    }
}

fn replicas(spec: Value, observed: &Observed) -> usize {
    plan(&cluster(spec), observed, &[], "t")
        .roster
        .nodes()
        .len()
}

#[test]
fn brokers_stay_until_they_have_left_the_cluster() {
    let mut observed = created(json!({ "replicas": 5 }), None);
    let pods = (0..5).map(|id| format!("demo-broker-{id}"));
    observed.claims = pods.map(|pod| claim(&pod, None)).collect();
    let three = json!({ "replicas": 3 });
    assert_eq!(replicas(three.clone(), &observed), 5);
    observed.claims[3].task = Some(Task::Left);
    assert_eq!(replicas(three.clone(), &observed), 5);
    observed.claims[4].task = Some(Task::Left);
    assert_eq!(replicas(three, &observed), 3);
    assert_eq!(replicas(json!({ "replicas": 4 }), &observed), 4);
}

#[test]
fn a_cluster_that_comes_back_takes_its_layout_and_all_its_brokers_from_the_volumes() {
    let mut claims = ["a-0", "b-0", "a-1"].map(|it| claim(&format!("demo-broker-{it}"), None));
    for claim in &mut claims {
        claim.zones = Some("[\"x\",\"y\"]".to_owned());
    }
    let observed = Observed {
        claims: claims.into(),
        ..Observed::default()
    };
    let spec = json!({ "replicas": 1 });
    let plan = plan(&cluster(spec), &observed, &["z".to_owned()], "t");
    assert_eq!(plan.roster.nodes().len(), 3);
    let sets: Vec<_> = plan
        .writes
        .iter()
        .filter_map(|write| match write {
            Write::Apply(manifest) if manifest.kind == Kind::StatefulSet => Some(&manifest.name),
            _ => None,
        })
        .collect();
    assert_eq!(sets, ["demo-broker-a", "demo-broker-b"]);
}

#[test]
fn two_brokers_become_three_controllers() {
    let mut observed = created(json!({ "replicas": 2 }), None);
    observed.claims = ["demo-broker-0", "demo-broker-1"]
        .map(|it| claim(it, None))
        .into();
    for claim in &mut observed.claims {
        claim.quorum.as_mut().unwrap().voters = "0@a:1:x".to_owned();
    }
    let grown = plan(&cluster(json!({ "replicas": 3 })), &observed, &[], "t");
    assert_eq!((grown.roster.nodes().len(), reasons(&grown)), (3, vec![]));
    let files = grown.writes.iter().find_map(|write| match write {
        Write::Apply(it) if it.kind == Kind::ConfigMap => Some(it.document["data"].to_string()),
        _ => None,
    });
    let controllers = files
        .unwrap()
        .matches("process.roles=broker,controller")
        .count();
    assert_eq!(controllers, 3);
}

#[test]
fn claims_that_never_got_a_volume_do_not_bind_the_next_cluster() {
    let claim = |pod: &str| Claim {
        name: format!("data-{pod}"),
        pod: pod.to_owned(),
        zones: Some("[\"mistyped\",\"too\"]".to_owned()),
        class: Some("standard".to_owned()),
        ..Claim::default()
    };
    let observed = Observed {
        claims: vec![claim("demo-broker-a-0"), claim("demo-broker-b-0")],
        ..Observed::default()
    };
    let spec = json!({ "replicas": 1, "zones": ["x"] });
    let plan = plan(&cluster(spec), &observed, &["x".to_owned()], "t");
    assert_eq!(reasons(&plan), Vec::<&str>::new());
    let text = format!("{:?}", plan.writes);
    assert!(!text.contains("mistyped"), "{text}");
}

#[test]
fn nothing_is_written_beside_objects_of_somebody_else() {
    let mut observed = Observed::default();
    let service = json!({ "metadata": { "name": "demo-kafka" } });
    let key = (Kind::Service, "demo-kafka".to_owned());
    observed.objects.insert(key.clone(), service);
    let taken = plan(&cluster(json!({})), &observed, &[], "t");
    assert_eq!(taken.writes, []);
    assert_eq!(reasons(&taken), ["NameTaken"]);

    let predecessor = json!({ "metadata": { "ownerReferences": [
        { "kind": "KafkaCluster", "name": "demo", "uid": "earlier" }
    ]}});
    observed.objects.insert(key, predecessor);
    let waiting = plan(&cluster(json!({})), &observed, &[], "t");
    assert_eq!(reasons(&waiting), ["Deleting"]);
    assert!(waiting.obstacles[0].passes);
}

#[test]
fn objects_that_lost_their_owner_are_adopted_and_the_secret_keeps_its_token() {
    let mut observed = created(json!({ "replicas": 1, "networkPolicy": true }), None);
    let objects = observed.objects.values_mut();
    for object in objects.chain(observed.sets.values_mut()) {
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.remove("ownerReferences");
        metadata.insert("uid".to_owned(), json!("a uid"));
    }
    let plan = plan(&cluster(json!({ "replicas": 1 })), &observed, &[], "other");
    assert_eq!(reasons(&plan), Vec::<&str>::new());
    for write in &plan.writes {
        let (kind, owner) = match write {
            Write::Apply(manifest) => {
                let owner = &manifest.document["metadata"]["ownerReferences"][0];
                (manifest.kind, owner)
            }
            // It is not wanted any more.
            Write::Delete { kind, .. } => {
                assert_eq!(*kind, Kind::NetworkPolicy);
                continue;
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(owner["uid"], "ours");
        assert_ne!(kind, Kind::Secret);
    }
    assert_eq!(
        plan.writes.len(),
        observed.objects.len() - 1 + observed.sets.len()
    );
}

#[test]
fn what_is_switched_off_is_deleted() {
    let mut observed = created(json!({ "replicas": 1, "networkPolicy": true }), None);
    let key = (Kind::NetworkPolicy, "demo-brokers".to_owned());
    observed.objects.get_mut(&key).unwrap()["metadata"]["uid"] = json!("policy");
    let without = cluster(json!({ "replicas": 1, "networkPolicy": false }));
    let mut plan = plan(&without, &observed, &[], "t");
    // The other objects note that the policy is gone.
    plan.writes
        .retain(|it| !matches!(it, Write::Apply(it) if it.kind != Kind::NetworkPolicy));
    let expected = Write::Delete {
        kind: Kind::NetworkPolicy,
        name: "demo-brokers".to_owned(),
        uid: "policy".to_owned(),
    };
    assert_eq!(plan.writes, [expected]);
}
