//! Copies the dynamic configs of consumer groups and share groups from a mirror's source cluster,
//! as long as the group has no members in this cluster.

use odradek_config::{
    group::dead_letters::{COPY_KEY, OWNER_KEY, TOPIC_KEY},
    schema::Schema,
};
use odradek_metadata::{
    ConfigResource, ResourceKind,
    decide::alter_configs::ConfigSchema as _,
    mirror::{Change, ConfigValue},
};
use odradek_protocol::{
    ErrorCode,
    messages::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult,
    },
};

use super::{
    Groups, Mirror,
    read::{ReadError, SourceGroup},
};

/// Kafka's `DYNAMIC_GROUP_CONFIG`.
const SET_ON_GROUP: i8 = 8;

impl Groups {
    /// Returns a note for the status about each config that is not copied.
    pub(super) async fn copy_configs(
        &self,
        mirror: &Mirror,
        groups: &[&SourceGroup],
    ) -> Vec<String> {
        let failed = |error: String| format!("the configs of groups are not copied: {error}");
        let mut notes = Vec::new();
        let mut changes = Vec::new();
        match self.describe_configs(mirror, groups).await {
            // Some managed services have no configs of groups.
            Ok(results)
                if 1 < results.len()
                    && results.iter().all(|it| {
                        it.error_code.is_error()
                            && it.error_code != ErrorCode::GroupAuthorizationFailed
                    }) =>
            {
                notes.push(failed(results[0].error_code.to_string()));
            }
            Ok(results) => {
                for result in results {
                    match Box::pin(self.owner_in_source(mirror, &result)).await {
                        Ok(owner) => {
                            changes.extend(self.difference(mirror, result, owner, &mut notes));
                        }
                        Err(error) => notes.push(failed(error.to_string())),
                    }
                }
            }
            Err(error) => notes.push(failed(error.to_string())),
        }
        match self.metadata.change_mirrors(changes).await {
            Ok(results) => {
                let refusals = results.into_iter().filter_map(Result::err);
                notes.extend(refusals.map(|it| failed(it.message)));
            }
            Err(error) => notes.push(failed(error.to_string())),
        }
        notes
    }

    async fn describe_configs(
        &self,
        mirror: &Mirror,
        groups: &[&SourceGroup],
    ) -> Result<Vec<DescribeConfigsResult>, ReadError> {
        let mut request = DescribeConfigsRequest::default();
        for it in groups {
            // No config applies to a classic group, and older sources do not know the resource.
            let has_configs =
                it.is_share_group() || it.group.group_type.eq_ignore_ascii_case("consumer");
            if has_configs && matches!(self.coordinator.has_members(it.name()), Ok(false)) {
                request.resources.push(DescribeConfigsResource {
                    resource_type: ResourceKind::Group.code(),
                    resource_name: it.name().to_owned(),
                    configuration_keys: None,
                });
            }
        }
        if request.resources.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self
            .source(mirror)
            .any_broker()
            .await?
            .call(&request)
            .await?
            .results)
    }

    /// The principal with whose permissions the source writes to the group's dead-letter topic, as
    /// the value of [`OWNER_KEY`]. `None` without such a topic, or if the source names no owner.
    async fn owner_in_source(
        &self,
        mirror: &Mirror,
        group: &DescribeConfigsResult,
    ) -> Result<Option<String>, ReadError> {
        if !has_dead_letter_topic(group) {
            return Ok(None);
        }
        let resource = DescribeConfigsResource {
            resource_type: ResourceKind::Group.code(),
            resource_name: group.resource_name.clone(),
            configuration_keys: Some(vec![OWNER_KEY.to_owned()]),
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let connection = self.source(mirror).any_broker().await?;
        let results = connection.call(&request).await?.results.into_iter();
        let found = results
            .flat_map(|it| it.configs)
            .find(|it| it.name == OWNER_KEY);
        Ok(found.and_then(|it| it.value))
    }

    /// The change that gives the local group the source's configs; `None` if it has them.
    fn difference(
        &self,
        mirror: &Mirror,
        source: DescribeConfigsResult,
        owner: Option<String>,
        notes: &mut Vec<String>,
    ) -> Option<Change> {
        let needs_owner = has_dead_letter_topic(&source);
        let group = source.resource_name;
        let mut note = |why: &str| {
            notes.push(format!(
                "a config of the group {group:.255} is not copied: {why}"
            ));
        };
        match source.error_code {
            ErrorCode::None => {}
            ErrorCode::GroupAuthorizationFailed => {
                note("give the mirror's user DescribeConfigs on the group");
            }
            code => note(&code.to_string()),
        }
        let resource = ConfigResource {
            kind: ResourceKind::Group,
            name: group.as_str().into(),
        };
        let ours = self.metadata.image().configs.of(&resource);
        let mut configs = Vec::new();
        for it in source.configs {
            if it.config_source != SET_ON_GROUP {
                // Keys that the source does not know stay as they are.
                let is_deleted = it.name != OWNER_KEY && ours.get(it.name.as_str()).is_some();
                let (key, value) = (it.name, None);
                configs.extend(is_deleted.then_some(ConfigValue { key, value }));
                continue;
            }
            match Schema.check(&resource, &it.name, &it.value.unwrap_or_default()) {
                Ok(value) if ours.get(it.name.as_str()).is_some_and(|it| **it == value) => {}
                Ok(value) => configs.push(ConfigValue {
                    key: it.name,
                    value: Some(value),
                }),
                Err(refusal) => note(&refusal.message),
            }
        }
        // An owner from this cluster answers only for the configs that it has seen.
        let own = ours.get(OWNER_KEY).map(ToString::to_string);
        let is_changed = configs
            .iter()
            .any(|it| [TOPIC_KEY, COPY_KEY].contains(&&*it.key));
        let value = owner.or_else(|| own.clone().filter(|_| !is_changed));
        if needs_owner && value.is_none() && self.has_authorizer {
            note(&format!(
                "the source names no owner of its DLQ, so set {TOPIC_KEY} here again"
            ));
        }
        if value != own {
            let key = OWNER_KEY.to_owned();
            configs.push(ConfigValue { key, value });
        }
        let mirror = mirror.record.name.clone();
        (!configs.is_empty()).then_some(Change::SetGroupConfigs {
            mirror,
            group,
            configs,
        })
    }
}

fn has_dead_letter_topic(group: &DescribeConfigsResult) -> bool {
    let topic = group.configs.iter().find(|it| it.name == TOPIC_KEY);
    topic.is_some_and(|it| !it.value.as_deref().unwrap_or_default().is_empty())
}
