//! Clients keep their addresses while the brokers roll for a changed listener.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{routes, world::World};

const SUFFIXES: [&str; 4] = ["", "-0", "-1", "-2"];

/// The listener `out` with this type, at addresses that need no controller.
fn out(type_: &str) -> Value {
    let mut listener = json!({ "name": "out", "port": 9094, "tls": true, "type": type_ });
    match type_ {
        "ingress" | "tlsRoute" => return routes::listener(type_),
        "nodePort" => listener["nodePort"] = 30_000.into(),
        "loadBalancer" => {
            listener["bootstrapHost"] = "lb.example".into();
            listener["advertisedHost"] = "lb{broker}.example".into();
            listener["sourceRanges"] = json!(["10.0.0.0/8"]);
        }
        _ => {}
    }
    listener
}

fn spec(listeners: &[Value]) -> Value {
    let inside = json!({ "name": "in", "port": 9092 });
    let listeners: Vec<_> = listeners.iter().chain([&inside]).collect();
    json!({ "listeners": listeners })
}

/// The ids of the brokers that still run with these pods.
fn not_restarted(world: &World, pods: &[Value]) -> Vec<usize> {
    (0..3).filter(|id| pod(world, *id) == pods[*id]).collect()
}

fn pod(world: &World, id: usize) -> Value {
    world.server.get(&World::pod(id)).unwrap_or_default()["metadata"]["uid"].take()
}

/// Rolls all brokers. Before each step, `check` gets the brokers that have not restarted yet.
async fn roll(world: &World, check: impl Fn(&[usize])) {
    let pods = [0, 1, 2].map(|id| pod(world, id));
    for _ in 0..50 {
        let old = not_restarted(world, &pods);
        if old.is_empty() {
            world.settle().await;
            return world.assert_progress("Ready AllBrokersReady", "");
        }
        check(&old);
        world.reconcile().await;
        world.server.run_pods();
        world.run_gateway();
    }
    panic!("the roll does not end: {}", world.progress());
}

/// The parts of the Service and the routes with this suffix on which clients depend.
fn entrance(world: &World, suffix: &str) -> Value {
    let name = format!("demo-kafka-out{suffix}");
    let spec = &world.service(&name)["spec"];
    let route = |kind: &str| {
        let end = format!("/{kind}/{name}");
        !world.server.select(|it| it.ends_with(&end)).is_empty()
    };
    json!({
        "service": spec.is_object(),
        "nodePort": spec["ports"][0]["nodePort"],
        "balancer": spec["type"] == "LoadBalancer",
        "ranges": spec["loadBalancerSourceRanges"],
        "ingress": route("ingresses"),
        "tlsRoute": route("tlsroutes"),
    })
}

#[tokio::test]
async fn old_addresses_work_until_their_brokers_restart_and_then_go() {
    for (old, new) in [
        ("loadBalancer", None),
        ("ingress", None),
        ("clusterIP", Some("internal")),
        ("loadBalancer", Some("nodePort")),
        ("loadBalancer", Some("ingress")),
        ("nodePort", Some("clusterIP")),
        ("nodePort", Some("loadBalancer")),
        ("ingress", Some("tlsRoute")),
    ] {
        let world = World::new(spec(&[out(old)])).await;
        let before = SUFFIXES.map(|it| entrance(&world, it));
        let wanted = spec(new.map(out).as_slice());
        world.change(wanted.clone());
        roll(&world, |brokers| {
            for at in brokers.iter().map(|id| id + 1).chain([0]) {
                let now = entrance(&world, SUFFIXES[at]);
                for (part, value) in before[at].as_object().unwrap() {
                    let is_kept = value.is_null() || *value == false || now[part] == *value;
                    assert!(is_kept, "{old} to {new:?}: {part} of {at} in {now}");
                }
            }
        })
        .await;
        let fresh = World::new(wanted).await;
        for suffix in SUFFIXES {
            let [mut is, should] = [&world, &fresh].map(|it| entrance(it, suffix));
            // A load balancer keeps the node port that it has got.
            if should["balancer"] == true {
                is["nodePort"].take();
            }
            assert_eq!(is, should, "{old} to {new:?}");
        }
    }
}

#[tokio::test]
async fn an_open_port_is_not_exposed_by_the_edit_that_gives_it_a_login() {
    let world = World::new(spec(&[out("clusterIP")])).await;
    let mut listener = out("nodePort");
    listener["authentication"] = "scram".into();
    world.change(spec(&[listener]));
    roll(&world, |_| {
        for suffix in SUFFIXES {
            let spec = &world.service(&format!("demo-kafka-out{suffix}"))["spec"];
            let port = spec["ports"][0]["targetPort"].as_str().unwrap();
            assert!(spec["type"] != "NodePort" || port.starts_with("scram"));
        }
    })
    .await;
}

#[tokio::test]
async fn no_broker_is_added_while_an_external_listener_changes() {
    let world = World::new(spec(&[out("nodePort")])).await;
    let mut both = spec(&[out("clusterIP")]);
    both["replicas"] = 4.into();
    world.change(both);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "UnsafeListenerChange", "a new broker");
    assert_eq!(world.server.get(&World::pod(3)), None);

    let mut replaced = spec(&[out("clusterIP")]);
    replaced["replicas"] = 0.into();
    replaced["pools"] = json!([{ "name": "new", "replicas": 3 }]);
    world.change(replaced);
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "UnsafeListenerChange", "a new broker");
}

#[tokio::test]
async fn a_restarted_broker_gets_its_new_node_port_before_the_roll_ends() {
    let world = World::new(spec(&[out("loadBalancer")])).await;
    world.change(spec(&[out("nodePort")]));
    roll(&world, |old| {
        if let [last] = old {
            let ports = [0, 1, 2].map(|id| entrance(&world, SUFFIXES[id + 1])["nodePort"].take());
            assert!(ports[*last].is_null() && ports.iter().any(Value::is_number));
        }
    })
    .await;
}

#[tokio::test]
async fn no_broker_restarts_for_a_node_port_that_kubernetes_refuses() {
    let world = World::new(spec(&[out("nodePort")])).await;
    let mut listener = out("nodePort");
    listener["nodePort"] = 20_000.into();
    world.change(spec(&[listener]));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "PreflightFailed", "another nodePort");
    world.change(spec(&[out("nodePort")]));
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test]
async fn the_bootstrap_service_keeps_the_port_of_a_removed_listener_during_the_roll() {
    let world = World::new(spec(&[out("internal")])).await;
    let has_port = || world.service("demo-kafka").to_string().contains("tls-9094");
    world.change(spec(&[]));
    roll(&world, |_| assert!(has_port())).await;
    assert!(!has_port());
}

#[tokio::test]
async fn a_load_balancer_without_node_ports_becomes_a_node_port_only_with_named_ports() {
    let mut balanced = out("loadBalancer");
    balanced["allocateLoadBalancerNodePorts"] = false.into();
    let world = World::new(spec(&[balanced])).await;
    let mut listener = out("nodePort");
    listener["nodePort"].take();
    world.change(spec(&[listener]));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "UnsafeListenerChange", "set nodePort");
    world.change(spec(&[out("nodePort")]));
    roll(&world, |_| ()).await;
}

#[tokio::test]
async fn a_template_that_loses_its_annotations_is_put_back_without_a_restart() {
    let world = World::new(spec(&[out("internal")])).await;
    let sets = world.server.select(|it| it.contains("/statefulsets/"));
    let stripped = json!({ "spec": { "template": { "metadata": { "annotations": null } } } });
    for path in sets.keys() {
        world.server.patch(path, stripped.clone());
    }
    assert!(world.settle().await.is_empty());
    for (path, before) in sets {
        let now = world.server.get(&path).unwrap();
        assert_eq!(now["spec"]["template"], before["spec"]["template"]);
    }
}

#[tokio::test]
async fn ranges_that_came_without_a_restart_protect_a_port_until_it_has_its_login() {
    let mut listener = out("loadBalancer");
    listener.as_object_mut().unwrap().remove("sourceRanges");
    let world = World::new(spec(&[listener.clone()])).await;
    world.change(spec(&[out("loadBalancer")]));
    assert!(world.settle().await.is_empty());
    listener["authentication"] = "scram".into();
    world.change(spec(&[listener]));
    roll(&world, |_| {
        for suffix in SUFFIXES {
            let spec = &world.service(&format!("demo-kafka-out{suffix}"))["spec"];
            let port = spec["ports"][0]["targetPort"].as_str().unwrap();
            assert!(spec["loadBalancerSourceRanges"].is_array() || port.starts_with("scram"));
        }
    })
    .await;
}

#[tokio::test]
async fn peers_that_came_without_a_restart_protect_the_port_of_a_removed_listener() {
    let with_policy = |listeners: &[Value]| {
        let mut spec = spec(listeners);
        spec["networkPolicy"] = true.into();
        spec
    };
    let mut listener = out("internal");
    let world = World::new(with_policy(&[listener.clone()])).await;
    listener["networkPolicyPeers"] = json!([{ "podSelector": { "matchLabels": { "app": "a" } } }]);
    world.change(with_policy(&[listener]));
    assert!(world.settle().await.is_empty());
    world.change(with_policy(&[]));
    roll(&world, |_| {
        let policies = world.server.select(|it| it.contains("/networkpolicies/"));
        let rules = policies.values().next().unwrap()["spec"]["ingress"].as_array();
        let mut rules = rules.unwrap().iter();
        let rule = rules.find(|it| it["ports"].to_string().contains("9094"));
        assert!(rule.unwrap()["from"].is_array(), "{rule:?}");
    })
    .await;
}

#[tokio::test]
async fn a_statefulset_that_is_deleted_during_the_roll_is_no_new_broker() {
    let world = World::new(spec(&[out("nodePort")])).await;
    let mut listener = out("nodePort");
    listener["nodePort"] = 30_010.into();
    world.change(spec(&[listener]));
    world.reconcile().await;
    let sets = world.server.select(|it| it.contains("/statefulsets/"));
    let path = sets.keys().next_back().unwrap();
    world.server.delete(path);
    world.settle().await;
    assert!(world.server.get(path).is_some());
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test]
async fn a_config_that_was_taken_back_while_a_listener_waited_is_not_left_on_the_brokers() {
    let world = World::new(spec(&[])).await;
    let mut waiting = out("internal");
    waiting["certificateSecret"] = "missing".into();
    let mut both = spec(&[waiting]);
    both["config"] = json!({ "log.retention.ms": 5000 });
    world.change(both);
    world.settle().await;
    let mut back = spec(&[]);
    back["config"] = Value::Null;
    world.change(back);
    world.settle().await;
    let retention = world.brokers.defaults.lock().remove("log.retention.ms");
    assert_ne!(retention.as_deref(), Some("5000"));
}

#[tokio::test]
async fn node_ports_do_not_move_within_their_range() {
    let at = |port: i32| {
        let mut listener = out("nodePort");
        listener["nodePort"] = port.into();
        spec(&[listener])
    };
    let world = World::new(at(30_010)).await;
    let entrances = || SUFFIXES.map(|it| entrance(&world, it));
    let before = entrances();
    for port in [30_009, 30_011] {
        world.change(at(port));
        assert!(world.settle().await.is_empty());
        world.assert_says("Stalled", "UnsafeListenerChange", "ports that are free");
        assert_eq!(entrances(), before);
    }
    world.change(at(30_010));
    assert!(world.settle().await.is_empty());
    world.assert_progress("Ready AllBrokersReady", "");
}

#[tokio::test]
async fn a_service_gets_new_annotations_together_with_its_new_protection() {
    let mut listener = out("loadBalancer");
    let world = World::new(spec(&[listener.clone()])).await;
    listener["authentication"] = "scram".into();
    listener["serviceAnnotations"] = json!({ "scheme": "public" });
    world.change(spec(&[listener]));
    let shown = |id: usize| {
        let service = world.service(&format!("demo-kafka-out-{id}"));
        json!([
            service["spec"]["ports"][0]["targetPort"],
            service["metadata"]["annotations"]["scheme"],
        ])
    };
    roll(&world, |old| {
        for id in old {
            assert_eq!(shown(*id), json!(["tls-9094", null]));
        }
    })
    .await;
    for id in 0..3 {
        assert_eq!(shown(id), json!(["scram-tls-9094", "public"]));
    }
}

/// Rolls until the canary has its new Service, pauses, and deletes the pods one after the other.
/// Returns the ports of the brokers' Services before the change, and at the end.
async fn ports_around_a_deleted_canary(old: Value, new: Value) -> [[Value; 3]; 2] {
    let world = World::new(old).await;
    let port = |id| world.service(&format!("demo-kafka-out-{id}"))["spec"]["ports"][0].take();
    let before = [0, 1, 2].map(port);
    let pods = [0, 1, 2].map(|id| pod(&world, id));
    world.change(new);
    for _ in 0..20 {
        if not_restarted(&world, &pods).len() == 3 {
            world.reconcile().await;
            world.server.run_pods();
        }
    }
    world.change(json!({ "rollout": { "paused": true } }));
    world.settle().await;
    assert_eq!(not_restarted(&world, &pods).len(), 2);
    assert_ne!([0, 1, 2].map(port), before);
    for id in 0..3 {
        world.server.delete(&World::pod(id));
        world.settle().await;
    }
    [before, [0, 1, 2].map(port)]
}

#[tokio::test]
async fn a_pod_that_returns_with_the_old_listener_is_reached_at_its_old_port() {
    for (field, value) in [("nodePort", json!(30_010)), ("tls", json!(false))] {
        let mut changed = out("nodePort");
        changed[field] = value;
        let [before, after] =
            ports_around_a_deleted_canary(spec(&[out("nodePort")]), spec(&[changed])).await;
        assert_eq!(after, before, "{field}");
    }
}

#[tokio::test]
async fn a_canary_that_returns_without_its_login_is_not_exposed() {
    let mut old = spec(&[out("loadBalancer")]);
    old["services"] = json!({ "annotations": { "scheme": "internal" } });
    let mut changed = out("loadBalancer");
    changed["authentication"] = "scram".into();
    let mut new = spec(&[changed]);
    new["services"] = Value::Null;
    let [_, after] = ports_around_a_deleted_canary(old, new).await;
    let mut ports = after.map(|it| it["targetPort"].to_string());
    ports.sort();
    assert_eq!(ports.concat(), r#""scram-tls-9094""tls-9094""tls-9094""#);
}

#[tokio::test]
async fn no_new_client_reaches_a_broker_before_it_enforces_acls() {
    let with_acls = |listener: Value| {
        let mut spec = spec(&[listener]);
        spec["authorization"] = json!({ "enabled": true });
        spec
    };
    let world = World::new(spec(&[out("internal")])).await;
    world.change(with_acls(out("nodePort")));
    assert!(world.settle().await.is_empty());
    world.assert_says("Stalled", "UnsafeListenerChange", "no ACLs yet");
    assert_eq!(entrance(&world, "-0")["service"], false);

    let world = World::new(spec(&[out("loadBalancer")])).await;
    let mut listener = out("loadBalancer");
    listener["sourceRanges"] = json!(["0.0.0.0/0"]);
    world.change(with_acls(listener));
    let ranges = |suffix| entrance(&world, suffix)["ranges"][0].take();
    roll(&world, |old| {
        for id in old {
            assert_eq!(ranges(SUFFIXES[id + 1]), "10.0.0.0/8");
        }
    })
    .await;
    assert_eq!(SUFFIXES.map(ranges), ["0.0.0.0/0"; 4]);
}
