//! A cluster that was restored from another namespace.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};

use super::{api_server::ApiServer, brokers::MemoryBrokers, world::World};

const CLUSTER: &str = "/apis/kafka.odradek.io/v1alpha1/namespaces/default/kafkaclusters/demo";

/// Restores all objects as Velero does, as if `original` ran in this namespace.
pub(crate) fn restore(original: &World, namespace: &str) -> World {
    let server = ApiServer::default();
    let brokers = MemoryBrokers::new(3);
    for path in original.server.contents().keys() {
        let mut text = original.server.get(path).unwrap().to_string();
        for place in [".default.svc", "\"default\"", "namespace/default"] {
            text = text.replace(place, &place.replace("default", namespace));
        }
        let mut object: Value = serde_json::from_str(&text).unwrap();
        object.as_object_mut().unwrap().remove("status");
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.retain(|key, _| ["name", "labels", "annotations"].contains(&key.as_str()));
        server.put(path.rsplit_once('/').unwrap().0, object);
    }
    World { server, brokers }
}

fn confirm(copy: &World, value: &str) {
    let annotations = json!({ "kafka.odradek.io/adopt-copy": value });
    copy.server.patch(
        CLUSTER,
        json!({ "metadata": { "annotations": annotations } }),
    );
}

/// A cluster whose pods an earlier operator has made.
async fn legacy() -> World {
    let world = World::new(json!({})).await;
    for id in 0..3 {
        let annotations = json!({ "kafka.odradek.io/namespace": null });
        world.server.patch(
            &World::pod(id),
            json!({ "metadata": { "annotations": annotations } }),
        );
    }
    world
}

async fn assert_is_held(copy: &World) {
    let others = || {
        let mut all = copy.server.contents();
        all.remove(CLUSTER);
        all
    };
    let before = others();
    copy.reconcile().await;
    copy.assert_says("Stalled", "CopiedCluster", "adopt-copy=default");
    assert_eq!(others(), before);
}

#[tokio::test]
async fn each_copy_waits_for_its_adoption_and_then_cannot_reach_any_original() {
    let mut world = World::new(json!({})).await;
    for (namespace, blocked) in [("prod", 3), ("stage", 6)] {
        world = restore(&world, namespace);
        assert_is_held(&world).await;
        confirm(&world, "default");
        let removed = world.settle().await;
        assert!(
            removed.iter().all(|it| !it.starts_with("data-")),
            "{removed:?}"
        );
        assert_eq!(world.reason("Ready"), "AllBrokersReady");
        let aliases = &world.server.get(&World::pod(1)).unwrap()["spec"]["hostAliases"];
        assert_eq!(aliases.as_array().unwrap().len(), blocked);
        let host = format!("demo-broker-2.demo-brokers.{namespace}.svc");
        assert!(aliases.to_string().contains(&host));
        let voters = world.broker_property("controller.quorum.bootstrap.servers");
        assert_eq!(voters.unwrap().matches(".default.svc").count(), 3);
    }
}

#[tokio::test]
async fn a_copy_gets_no_bucket_that_a_person_has_not_named() {
    let credentials = json!({ "identity": "instance" });
    let bucket =
        |url| json!({ "bucket": { "url": url, "region": "r", "credentials": credentials } });
    let copy = restore(&World::new(bucket("s3://b/prod")).await, "prod");
    confirm(&copy, "default");
    assert_is_held(&copy).await;
    confirm(&copy, "default,s3://b/copy");
    assert_is_held(&copy).await;
    for (url, reason) in [
        ("s3://b/copy", "AllBrokersReady"),
        ("s3://b/prod", "CopiedCluster"),
    ] {
        copy.change(bucket(url));
        copy.settle().await;
        assert_eq!(copy.reason("Ready"), reason);
        assert_eq!(copy.broker_property("tier.url").unwrap(), "s3://b/copy");
    }
}

#[tokio::test]
async fn a_copy_from_a_backup_of_an_earlier_operator_is_stopped() {
    let copy = restore(&legacy().await, "prod");
    copy.settle().await;
    for id in 0..3 {
        assert!(copy.server.get(&World::pod(id)).is_none());
        assert!(copy.server.get(&World::claim(id)).is_some());
    }
    assert_is_held(&copy).await;
}

#[tokio::test]
async fn a_restore_into_the_same_namespace_is_no_copy() {
    let restored = restore(&World::new(json!({})).await, "default");
    restored.settle().await;
    assert_eq!(restored.reason("Ready"), "AllBrokersReady");
}
