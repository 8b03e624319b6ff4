//! `--alter`: sets keys, or resets them to their defaults.

use std::collections::BTreeMap;

use odradek_client::{
    Admin, Error,
    admin::configs::{ConfigChange, ConfigDetail, ConfigResource},
};

use super::{
    ConfigsFailure, Options,
    describe::named,
    entity::{UsageError, to_alter},
};
use crate::{output, topic_keys};

/// The change for each key.
type Changes = BTreeMap<String, ConfigChange>;

pub(super) async fn run(options: &Options) -> Result<(), ConfigsFailure> {
    let resource = to_alter(&options.entities)?;
    let changes = changes(options)?;
    let admin = options.admin();
    check(&admin, &resource, &changes).await?;
    for (key, change) in &changes {
        if let (ConfigResource::Topic(_), ConfigChange::Set(value)) = (&resource, change)
            && let Some(warning) = topic_keys::warning(key, value)
        {
            output::error(&warning);
        }
        if let ConfigChange::Set(value) = change
            && let Some(warning) = topic_keys::relay_warning(&admin, key, value).await
        {
            output::error(&warning);
        }
    }
    let wanted = [(resource.clone(), changes)].into();
    for result in admin.alter_configs(&wanted).await.into_values() {
        result?;
    }
    output::line(&match &resource {
        ConfigResource::BrokerDefaults => {
            "Completed updating default config for brokers in the cluster.".to_owned()
        }
        resource => format!("Completed updating config for {}.", named(resource)),
    });
    Ok(())
}

/// Refuses an unknown broker (the request would time out) and unknown loggers (no effect).
async fn check(
    admin: &Admin,
    resource: &ConfigResource,
    changes: &Changes,
) -> Result<(), ConfigsFailure> {
    if let ConfigResource::Broker(id) | ConfigResource::BrokerLoggers(id) = resource
        && !admin
            .describe_registered_brokers()
            .await?
            .brokers
            .contains_key(id)
    {
        return Err(ConfigsFailure::NoSuchBroker(*id));
    }
    if let ConfigResource::BrokerLoggers(_) = resource {
        let resources = std::slice::from_ref(resource);
        let described = admin.describe_configs(resources, ConfigDetail::default());
        let loggers: Result<Vec<_>, Error> = described.await.into_values().collect();
        let loggers: Vec<_> = loggers?.into_iter().flatten().map(|it| it.name).collect();
        let unknown = changes.keys().filter(|name| !loggers.contains(*name));
        let unknown: Vec<_> = unknown.map(String::as_str).collect();
        if !unknown.is_empty() {
            return Err(ConfigsFailure::NoSuchLogger(unknown.join(",")));
        }
    }
    Ok(())
}

pub(super) fn changes(options: &Options) -> Result<Changes, ConfigsFailure> {
    let added = match (&options.add_config, &options.add_config_file) {
        (Some(_), Some(_)) => return Err(UsageError::TwoAdditions.into()),
        (Some(text), None) => added(text)?,
        (None, Some(file)) => file.pairs().collect(),
        (None, None) if options.delete_config.is_none() => return Err(UsageError::NoChange.into()),
        (None, None) => BTreeMap::new(),
    };
    let mut changes: Changes = added
        .into_iter()
        .map(|(key, value)| (key, ConfigChange::Set(value)))
        .collect();
    let deleted = options.delete_config.as_deref().unwrap_or_default();
    for key in deleted
        .split(',')
        .map(str::trim)
        .filter(|key| !key.is_empty())
    {
        if let Some(ConfigChange::Set(_)) = changes.insert(key.to_owned(), ConfigChange::Delete) {
            return Err(ConfigsFailure::DuplicateKeys);
        }
    }
    Ok(changes)
}

/// Reads `k1=v1,k2=[v1,v2]`. If a key occurs twice, the last value wins.
fn added(text: &str) -> Result<BTreeMap<String, String>, UsageError> {
    let pairs = outside_brackets(text);
    let pairs = pairs
        .into_iter()
        .map(str::trim)
        .filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| {
        let (key, value) = pair.split_once('=').ok_or(UsageError::NotKeyValue)?;
        let value = without_list_brackets(value.trim());
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    });
    pairs.collect()
}

/// Removes the brackets around a whole value, and unpaired ones. Kafka's tool removes all, which
/// changes a regular expression or an IPv6 address.
fn without_list_brackets(value: &str) -> String {
    let is_paired = |text: &str| {
        let depth = text.chars().try_fold(0_usize, |depth, it| match it {
            '[' => Some(depth + 1),
            ']' => depth.checked_sub(1),
            _ => Some(depth),
        });
        depth == Some(0)
    };
    let inner = value.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    match inner {
        Some(inner) if is_paired(inner) => inner.to_owned(),
        _ if is_paired(value) => value.to_owned(),
        _ => value.replace(['[', ']'], ""),
    }
}

/// Splits at the commas that are outside brackets.
fn outside_brackets(text: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let parts = text.split(|character| {
        match character {
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        character == ',' && depth == 0
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[(&str, &str)]) {
        let expected = expected
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        assert_eq!(added(text), Ok(expected.collect()), "{text}");
    }

    #[test]
    fn values_with_commas_stand_in_brackets() {
        check("a=1,b=2", &[("a", "1"), ("b", "2")]);
        check(
            "cleanup.policy=[compact,delete], b = 2 ",
            &[("b", "2"), ("cleanup.policy", "compact,delete")],
        );
        check("a=[]", &[("a", "")]);
        check("a=[a-z]+.[0-9]", &[("a", "[a-z]+.[0-9]")]);
        check("a=[[a-z]{1,3}]", &[("a", "[a-z]{1,3}")]);
        check("a=[A://[::1]:1,B://b:2]", &[("a", "A://[::1]:1,B://b:2")]);
        check("a=", &[("a", "")]);
        check(",a=1,,", &[("a", "1")]);
        check("a=1,a=2", &[("a", "2")]);
        check("a=[open,b=2", &[("a", "open,b=2")]);
        check("listeners=x://h:1]", &[("listeners", "x://h:1")]);
    }

    #[test]
    fn what_has_no_value_is_a_mistake() {
        assert_eq!(added("a"), Err(UsageError::NotKeyValue));
        assert_eq!(
            added("cleanup.policy=compact,delete"),
            Err(UsageError::NotKeyValue)
        );
    }
}
