//! `convert`, with the manifests in this folder.

mod connect;
mod input;
mod mappings;
mod refusals;
mod secrets;

use serde::Deserialize;
use serde_json::Value;

use crate::fake::{Fake, Run};

const POOLS: &str = include_str!("pools.yaml");
const ZOOKEEPER: &str = include_str!("zookeeper.yaml");

fn convert(manifest: &str) -> Run {
    let fake = Fake::new();
    fake.answer("input.yaml", manifest);
    let run = fake.run("convert -f input.yaml");
    assert_eq!(fake.read("calls"), "");
    run
}

#[track_caller]
fn edited(manifest: &str, old: &str, new: &str) -> String {
    assert!(manifest.contains(old), "{old}");
    manifest.replace(old, new)
}

fn documents(text: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text);
    documents
        .map(|it| Value::deserialize(it).unwrap())
        .collect()
}

#[track_caller]
fn resources(run: &Run) -> Vec<Value> {
    assert_eq!(run.code, 0, "{}", run.errors);
    documents(&run.printed)
}

#[track_caller]
fn is(value: &Value, yaml: &str) {
    assert_eq!(*value, documents(yaml)[0]);
}
