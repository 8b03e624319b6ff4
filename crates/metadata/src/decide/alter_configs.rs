//! AlterConfigs and IncrementalAlterConfigs: change the configuration of topics, brokers and
//! groups. Each resource is changed completely or not at all.
//!
//! The broker's table of keys decides which keys and values are legal; it comes as a
//! [`ConfigSchema`]. This module applies the operations to the stored values, and checks that the
//! resource exists. If nothing changes, there are no records.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use odradek_protocol::ErrorCode;

use super::{Refusal, internal_topics, policy_rules, tier};
use crate::{
    image::{ConfigMap, ConfigResource, MetadataImage, ResourceKind, config_record},
    records::Record,
    topic_name,
};

/// The longest value in bytes, as in Kafka.
pub const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The legal keys and values.
pub trait ConfigSchema {
    /// Whether the values of this key are lists. Only then can elements be appended.
    fn is_list(&self, kind: ResourceKind, key: &str) -> bool;

    /// The default value of a list.
    fn default_list(&self, kind: ResourceKind, key: &str) -> &str;

    /// The value in the form in which it is stored, or an error if the resource cannot have it.
    fn check(&self, resource: &ConfigResource, key: &str, value: &str) -> Result<String, Refusal>;

    /// Checks the values of a resource together. Each value is legal by itself.
    fn check_together(&self, resource: &ConfigResource, configs: &ConfigMap)
    -> Result<(), Refusal>;
}

/// A request to change one resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alteration {
    /// The resource.
    pub resource: ConfigResource,
    /// The changes.
    pub changes: Changes,
}

/// The changes of one resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changes {
    /// The resource has exactly these keys and values afterwards. A null value is an error.
    Replace(Vec<(String, Option<String>)>),
    /// Applies these operations. All other keys stay as they are.
    Each(Vec<(String, Operation)>),
}

/// An operation on one key. A null value is an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Sets the value.
    Set(Option<String>),
    /// Removes the value, so that the default is used.
    Delete,
    /// Adds elements to the list, if they are not in it already.
    Append(Option<String>),
    /// Removes elements from the list.
    Subtract(Option<String>),
}

/// Decides for each resource, in order. The records of all successes belong in one batch.
///
/// A resource that is named more than once is refused, because the request is ambiguous.
pub fn alter_configs(
    image: &MetadataImage,
    alterations: &[Alteration],
    schema: &dyn ConfigSchema,
) -> Vec<Result<Vec<Record>, Refusal>> {
    let mut asked = HashMap::new();
    for alteration in alterations {
        *asked.entry(&alteration.resource).or_insert(0) += 1;
    }
    alterations
        .iter()
        .map(|Alteration { resource, changes }| {
            if asked.get(resource).is_some_and(|times| 1 < *times) {
                return Err(invalid("Each resource must appear at most once."));
            }
            check_exists(image, resource)?;
            let before = image.configs.of(resource);
            let after = match changes {
                Changes::Replace(configs) => replaced(resource, configs, schema)?,
                Changes::Each(operations) => changed(resource, &before, operations, schema)?,
            };
            schema.check_together(resource, &after)?;
            if resource.kind == ResourceKind::Topic {
                tier::configs::check(image, &resource.name, &after)?;
                internal_topics::check_configs(&resource.name, &before, &after)?;
            } else if resource.kind == ResourceKind::Broker {
                tier::configs::check_brokers(image, resource, &after)?;
                policy_rules::check_keys(image, resource, &after)?;
            }
            Ok(records_between(resource, &before, &after))
        })
        .collect()
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

fn null_value(key: &str) -> Refusal {
    invalid(format!("Null value not supported for {key}."))
}

/// A broker may be configured before it registers for the first time, and a group before it has
/// members.
fn check_exists(image: &MetadataImage, resource: &ConfigResource) -> Result<(), Refusal> {
    let name = &*resource.name;
    match resource.kind {
        ResourceKind::Topic if name.is_empty() => Err(invalid(
            "The topic name is empty. To change the defaults for all topics, set the defaults for \
             all brokers.",
        )),
        ResourceKind::Topic => {
            topic_name::check(name).map_err(|error| {
                Refusal::new(ErrorCode::InvalidTopicException, error.to_string())
            })?;
            if image.topic(name).is_none() {
                let message = format!("The topic '{name}' does not exist.");
                return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
            }
            Ok(())
        }
        ResourceKind::Group if name.is_empty() => Err(invalid(
            "The group id is empty. The broker's group.* keys are the defaults for all groups.",
        )),
        ResourceKind::Broker | ResourceKind::Group => Ok(()),
    }
}

fn check_once<'a>(keys: impl Iterator<Item = &'a String>) -> Result<(), Refusal> {
    let mut seen = HashSet::new();
    for key in keys {
        if !seen.insert(key) {
            return Err(invalid(format!("The key {key} appears more than once.")));
        }
    }
    Ok(())
}

fn replaced(
    resource: &ConfigResource,
    configs: &[(String, Option<String>)],
    schema: &dyn ConfigSchema,
) -> Result<ConfigMap, Refusal> {
    check_once(configs.iter().map(|(key, _)| key))?;
    configs
        .iter()
        .map(|(key, value)| {
            let value = value.as_deref().ok_or_else(|| null_value(key))?;
            let value = check_value(resource, key, value, schema)?;
            Ok((Arc::<str>::from(key.as_str()), Arc::<str>::from(value)))
        })
        .collect()
}

fn changed(
    resource: &ConfigResource,
    before: &ConfigMap,
    operations: &[(String, Operation)],
    schema: &dyn ConfigSchema,
) -> Result<ConfigMap, Refusal> {
    check_once(operations.iter().map(|(key, _)| key))?;
    let mut after = before.clone();
    for (key, operation) in operations {
        let value = match operation {
            Operation::Delete => {
                after.remove(key.as_str());
                continue;
            }
            Operation::Set(value) => value.clone().ok_or_else(|| null_value(key))?,
            Operation::Append(value) => {
                let mut list = list_of(resource, before, key, schema)?;
                for element in split(value.as_deref().ok_or_else(|| null_value(key))?) {
                    if !list.contains(&element) {
                        list.push(element);
                    }
                }
                list.join(",")
            }
            Operation::Subtract(value) => {
                let mut list = list_of(resource, before, key, schema)?;
                let gone: Vec<_> =
                    split(value.as_deref().ok_or_else(|| null_value(key))?).collect();
                list.retain(|element| !gone.contains(element));
                list.join(",")
            }
        };
        let value = check_value(resource, key, &value, schema)?;
        after.insert(key.as_str().into(), value.into());
    }
    Ok(after)
}

/// The current list of the resource, or the default.
fn list_of<'a>(
    resource: &ConfigResource,
    before: &'a ConfigMap,
    key: &str,
    schema: &'a dyn ConfigSchema,
) -> Result<Vec<&'a str>, Refusal> {
    if !schema.is_list(resource.kind, key) {
        let message = format!("Cannot append to or subtract from {key}: it is not a list.");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    let list = match before.get(key) {
        Some(own) => own,
        None => schema.default_list(resource.kind, key),
    };
    Ok(split(list).collect())
}

fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|element| !element.is_empty())
}

pub(super) fn check_value(
    resource: &ConfigResource,
    key: &str,
    value: &str,
    schema: &dyn ConfigSchema,
) -> Result<String, Refusal> {
    if VALUE_BYTES_MAX < value.len() {
        let message = format!(
            "The value of {key} has {} bytes; the limit is {VALUE_BYTES_MAX}.",
            value.len()
        );
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    schema.check(resource, key, value)
}

fn records_between(
    resource: &ConfigResource,
    before: &ConfigMap,
    after: &ConfigMap,
) -> Vec<Record> {
    let removed = before.keys().filter(|key| !after.contains_key(*key));
    let removed = removed.map(|key| (key, None));
    let set = after
        .iter()
        .filter(|(key, value)| before.get(*key) != Some(*value))
        .map(|(key, value)| (key, Some(value)));
    let changes: BTreeMap<_, _> = removed.chain(set).collect();
    changes
        .into_iter()
        .map(|(key, value)| config_record(resource, key, value.map(|value| &**value)).into())
        .collect()
}

#[cfg(test)]
#[path = "alter_configs_tests.rs"]
mod tests;
