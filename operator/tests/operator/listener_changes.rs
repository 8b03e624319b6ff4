//! Clients keep their addresses while the brokers roll for a changed listener.
#![allow(clippy::unwrap_used)]

use odradek_operator::cluster::reconcile;
use serde_json::{Value, json};

use super::{handshakes::CORE, operator, routes, world::World};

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
            assert_eq!(spec["type"], "ClusterIP");
        }
    })
    .await;
}

#[tokio::test]
async fn a_new_broker_waits_for_the_roll_of_an_external_listener() {
    let world = World::new(spec(&[out("nodePort")])).await;
    world.brokers.existing.lock().brokers.insert(3, None);
    let mut both = spec(&[out("clusterIP")]);
    both["replicas"] = 4.into();
    world.change(both);
    roll(&world, |_| assert_eq!(world.server.wanted_pods(), 3)).await;
    assert!(world.server.get(&World::pod(3)).is_some());
}

#[tokio::test]
async fn no_broker_restarts_for_a_node_port_that_kubernetes_refuses() {
    let world = World::new(spec(&[out("nodePort")])).await;
    let pods = [0, 1, 2].map(|id| pod(&world, id));
    let mut listener = out("nodePort");
    listener["nodePort"] = 20_000.into();
    world.change(spec(&[listener]));
    let context = operator(&world.server, &world.brokers);
    for _ in 0..10 {
        reconcile("demo", "default", &context).await.unwrap_err();
        world.server.run_pods();
    }
    world.assert_says("Stalled", "WriteRefused", "Service demo-kafka-out");
    world.change(spec(&[out("nodePort")]));
    world.settle().await;
    assert_eq!(not_restarted(&world, &pods).len(), 3);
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
async fn a_load_balancer_without_node_ports_gets_them_before_brokers_advertise_them() {
    let mut balanced = out("loadBalancer");
    balanced["allocateLoadBalancerNodePorts"] = false.into();
    let world = World::new(spec(&[balanced])).await;
    world.server.allocate_addresses();
    let mut listener = out("nodePort");
    listener["nodePort"].take();
    world.change(spec(&[listener]));
    roll(&world, |_| {
        assert_eq!(entrance(&world, "-1")["balancer"], true);
    })
    .await;
    let port = &entrance(&world, "-1")["nodePort"];
    assert!(world.advertised().contains(&format!("]:{port},")));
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
            assert_eq!(spec["loadBalancerSourceRanges"], json!(["10.0.0.0/8"]));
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
async fn a_service_gets_new_annotations_after_its_new_protection_even_if_it_is_deleted() {
    let mut listener = out("loadBalancer");
    let world = World::new(spec(&[listener.clone()])).await;
    listener["authentication"] = "scram".into();
    listener["serviceAnnotations"] = json!({ "scheme": "public" });
    world.change(spec(&[listener]));
    let scheme = |suffix| {
        let service = world.service(&format!("demo-kafka-out{suffix}"));
        service["metadata"]["annotations"]["scheme"].clone()
    };
    world.reconcile().await;
    world
        .server
        .delete(&format!("{CORE}/services/demo-kafka-out-2"));
    world.reconcile().await;
    assert_eq!(entrance(&world, "-2")["balancer"], true);
    roll(&world, |_| {
        assert!(SUFFIXES.map(scheme).iter().all(Value::is_null));
    })
    .await;
    assert_eq!(SUFFIXES.map(scheme), ["public"; 4]);
}

#[tokio::test]
async fn fewer_clients_are_admitted_at_once_while_a_listener_waits_for_its_login() {
    let mut listener = out("loadBalancer");
    listener["sourceRanges"] = json!(["10.0.0.0/8", "192.168.0.0/16"]);
    let world = World::new(spec(&[listener.clone()])).await;
    listener["authentication"] = "scram".into();
    listener["sourceRanges"] = json!(["10.0.0.0/8"]);
    listener["networkPolicyPeers"] = json!([{ "podSelector": {} }]);
    world.change(spec(&[listener]));
    assert!(world.reconcile().await.is_empty());
    assert_eq!(entrance(&world, "-0")["ranges"], json!(["10.0.0.0/8"]));
    assert!(world.reached_from("stranger", &[9094]).is_empty());
}

#[tokio::test]
async fn another_order_of_the_listeners_restarts_no_broker() {
    let mut reversed = spec(&[out("nodePort")]);
    let world = World::new(reversed.clone()).await;
    reversed["listeners"].as_array_mut().unwrap().reverse();
    world.change(reversed);
    assert!(world.settle().await.is_empty());
    assert_eq!(
        world.server.cluster()["status"]["listeners"][0]["name"],
        "in"
    );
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
    roll(&world, |_| {
        assert_eq!(entrance(&world, "-0")["service"], false);
    })
    .await;
    assert_eq!(entrance(&world, "-0")["nodePort"], 30_001);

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
