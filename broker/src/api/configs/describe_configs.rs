//! DescribeConfigs: the configuration of a topic, a group or this broker, with the source of each
//! value.

use odradek_config::group::dead_letters::OWNER_KEY;
use odradek_metadata::{ConfigResource, ResourceKind, decide::Refusal, topic_name};
use odradek_protocol::{
    ErrorCode,
    messages::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
        DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
    },
};

use super::{
    broker_loggers,
    config_resource::{self, BROKER_LOGGER},
    effective_config::{self, EffectiveConfig},
};
use crate::api::{authorize::could_describe_cluster, context::RequestContext};

/// Describes each resource independently.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|resource| {
        let outcome = describe(ctx, resource);
        let (configs, refusal) = match outcome {
            Ok(configs) => (configs, None),
            Err(refusal) => (Vec::new(), Some(refusal)),
        };
        let configs = configs
            .into_iter()
            .filter(|config| is_wanted(resource, config))
            .map(|config| described(config, &request));
        DescribeConfigsResult {
            error_code: refusal
                .as_ref()
                .map_or(ErrorCode::None, |refusal| refusal.code),
            error_message: refusal.map(|refusal| refusal.message),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs: configs.collect(),
        }
    });
    DescribeConfigsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

fn describe(
    ctx: &RequestContext,
    resource: &DescribeConfigsResource,
) -> Result<Vec<EffectiveConfig>, Refusal> {
    let services = &ctx.services;
    let config = &services.config;
    let name = resource.resource_name.as_str();
    let me = config.node_id;
    if resource.resource_type == BROKER_LOGGER {
        return broker_loggers::describe(me, name);
    }
    let described = config_resource::resolve(me, |id| id == me, resource.resource_type, name)?;
    let image = services.metadata.image();
    let own = image.configs.of(&described);
    if described == ConfigResource::all_brokers() {
        return Ok(effective_config::of_all_brokers(&own));
    }
    let in_force = config.overlaid(&image.configs).with_defaults_of(&image);
    if described.kind == ResourceKind::Broker {
        let new_topic = ctx.services.metadata.topic_settings(&in_force.topics);
        let replicas = new_topic.default_replication_factor.unsigned_abs().into();
        let mut configs = effective_config::of_broker(&in_force, replicas);
        configs.extend(effective_config::of_listeners(&own));
        return Ok(configs);
    }
    if described.kind == ResourceKind::Group {
        if name.is_empty() {
            return Err(Refusal::new(
                ErrorCode::InvalidRequest,
                "The group id is empty.",
            ));
        }
        let mut configs = effective_config::of_group(&in_force, &own);
        // A mirror asks for the owner by name. It is as private as the ACLs.
        let mut keys = resource.configuration_keys.iter().flatten();
        if keys.any(|it| it == OWNER_KEY) && could_describe_cluster(ctx) {
            configs.push(dead_letter_owner(
                own.get(OWNER_KEY).map(ToString::to_string),
            ));
        }
        return Ok(configs);
    }
    topic_name::check(name)
        .map_err(|error| Refusal::new(ErrorCode::InvalidTopicException, error.to_string()))?;
    let Some(topic) = image.topic(name) else {
        let message = format!("There is no topic named {name}.");
        return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    Ok(effective_config::of_topic(
        &in_force,
        name,
        &own,
        topic.replication_factor(),
    ))
}

fn dead_letter_owner(value: Option<String>) -> EffectiveConfig {
    EffectiveConfig {
        name: OWNER_KEY.into(),
        value,
        source: 0,
        is_sensitive: false,
        is_read_only: true,
        config_type: 0,
        documentation: "",
        synonyms: Vec::new(),
    }
}

/// A null or empty list asks for every key.
fn is_wanted(resource: &DescribeConfigsResource, config: &EffectiveConfig) -> bool {
    match &resource.configuration_keys {
        Some(keys) if !keys.is_empty() => keys.iter().any(|key| *key == config.name),
        _ => true,
    }
}

fn described(
    config: EffectiveConfig,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResourceResult {
    let synonyms = config
        .synonyms
        .into_iter()
        .filter(|_| request.include_synonyms);
    DescribeConfigsResourceResult {
        name: config.name.into_owned(),
        value: config.value,
        read_only: config.is_read_only,
        config_source: config.source,
        is_sensitive: config.is_sensitive,
        synonyms: synonyms
            .map(|synonym| DescribeConfigsSynonym {
                name: synonym.name.into_owned(),
                value: synonym.value,
                source: synonym.source,
            })
            .collect(),
        config_type: config.config_type,
        documentation: request
            .include_documentation
            .then(|| config.documentation.to_owned()),
    }
}
