//! The changes of configs, with old and new values, and without secrets.

use odradek_config::audit::{is_public, is_public_name};
use odradek_metadata::{ConfigMap, MetadataImage};
use odradek_protocol::{
    BrokerId,
    acl::Operation,
    messages::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
        incremental_alter_configs::{
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
    },
};
use serde_json::{Value, json};

use super::target::{Audited, Each, GROUP, Results, TOPIC, Target, word};
use crate::{
    api::configs::config_resource::{self, BROKER_LOGGER},
    telemetry::log_levels::ROOT,
};

const HIDDEN: &str = "[hidden]";

impl Audited for AlterConfigsRequest {
    fn targets(&self, image: &MetadataImage) -> Vec<Target> {
        let targets = self
            .resources
            .iter()
            .filter(|_| !self.validate_only)
            .map(|resource| {
                let (target, mut entries) =
                    begin(image, resource.resource_type, &resource.resource_name);
                let mut removed = entries.old.clone();
                for it in &resource.configs {
                    removed.remove(&*it.name);
                    entries.push("SET", &it.name, it.value.as_deref());
                }
                for name in removed.keys() {
                    entries.push("DELETE", name, None);
                }
                entries.add_to(target)
            });
        targets.collect()
    }
}

impl Results for AlterConfigsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.responses {
            each(
                Some(&key(it.resource_type, &it.resource_name)),
                &mut it.error_code,
                &mut it.error_message,
            );
        }
    }
}

impl Audited for IncrementalAlterConfigsRequest {
    fn targets(&self, image: &MetadataImage) -> Vec<Target> {
        let targets = self
            .resources
            .iter()
            .filter(|_| !self.validate_only)
            .map(|resource| {
                let (target, mut entries) =
                    begin(image, resource.resource_type, &resource.resource_name);
                for it in &resource.configs {
                    let operation = word(
                        &["SET", "DELETE", "APPEND", "SUBTRACT"],
                        it.config_operation,
                    );
                    entries.push(
                        operation,
                        &it.name,
                        it.value.as_deref().filter(|_| operation != "DELETE"),
                    );
                }
                entries.add_to(target)
            });
        targets.collect()
    }
}

impl Results for IncrementalAlterConfigsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.responses {
            each(
                Some(&key(it.resource_type, &it.resource_name)),
                &mut it.error_code,
                &mut it.error_message,
            );
        }
    }
}

fn key(resource_type: i8, name: &str) -> String {
    format!("{resource_type} {name}")
}

fn begin(image: &MetadataImage, resource_type: i8, name: &str) -> (Target, Entries) {
    let kind = match resource_type {
        2 => TOPIC,
        4 => "BROKER",
        BROKER_LOGGER => "BROKER_LOGGER",
        32 => GROUP,
        _ => "UNKNOWN",
    };
    let resource = config_resource::resolve(BrokerId(-1), |_| true, resource_type, name);
    let entries = Entries {
        old: resource.map_or_default(|it| image.configs.of(&it)),
        are_levels: resource_type == BROKER_LOGGER,
        ..Entries::default()
    };
    let shown = if name.is_empty() { "<default>" } else { name };
    let target = Target::new(Operation::AlterConfigs, kind, shown, Value::Null);
    (target.keyed(key(resource_type, name)), entries)
}

/// The changed configs of one resource.
#[derive(Default)]
pub(super) struct Entries {
    old: ConfigMap,
    are_levels: bool,
    list: Vec<Value>,
    has_secret: bool,
}

impl Entries {
    pub(super) fn of_new<'a>(configs: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Self {
        let mut entries = Self::default();
        for (name, value) in configs {
            entries.push("SET", name, value);
        }
        entries
    }

    fn push(&mut self, operation: &str, name: &str, new: Option<&str>) {
        let [old, new] = [self.old.get(name).map(|it| &**it), new].map(|value| {
            let value = value?;
            let is_level = self.are_levels && value.len() <= "DEBUG".len();
            let is_secret = !is_level && !is_public(name, value);
            self.has_secret |= is_secret;
            Some(if is_secret { HIDDEN } else { value })
        });
        let is_secret = name != ROOT && !is_public_name(name);
        self.has_secret |= is_secret;
        let name = if is_secret { HIDDEN } else { name };
        self.list
            .push(json!({"name": name, "operation": operation, "old": old, "new": new}));
    }

    pub(super) fn add_to(self, mut target: Target) -> Target {
        if !self.list.is_empty() {
            target.data["configs"] = self.list.into();
        }
        target.has_secret = self.has_secret;
        target
    }
}
