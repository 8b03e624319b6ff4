//! AlterConfigs: replaces the whole configuration of topics, groups or this broker.

use std::{slice, sync::Arc, time::Duration};

use odradek_config::{
    Config, dynamic::is_of_listeners, group, schema::Schema, security::ListenerOAuth,
    topic::takes_dead_letters,
};
use odradek_metadata::{
    ConfigResource, ConfigsImage, MetadataImage, ResourceKind,
    decide::{
        Refusal,
        alter_configs::{Alteration, Changes, alter_configs},
    },
};
use odradek_protocol::{
    ErrorCode,
    messages::alter_configs::{
        AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse,
        AlterConfigsResponse,
    },
};
use tokio::time::timeout;

use super::{config_resource, dead_letters};
use crate::{
    api::{context::RequestContext, error_code, topic_log},
    authentication::token_keys::has_keys,
    preparation::{self, FILES_ARE_LATE, FILES_TIME_MAX, on_own_thread},
};

/// How long the response waits for the change to take effect on this broker. A timeout does not
/// undo the change.
const IN_FORCE_MAX: Duration = Duration::from_secs(10);

/// Changes each resource independently, or only validates the changes.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut named = Vec::new();
    let mut asked = Vec::new();
    for resource in request.resources {
        named.push((resource.resource_type, resource.resource_name.clone()));
        asked.push(read(ctx, resource));
    }
    let outcomes = alter(ctx, asked, request.validate_only).await;
    let responses = named.into_iter().zip(outcomes).map(
        |((resource_type, resource_name), (error_code, error_message))| {
            AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
            }
        },
    );
    AlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

/// One resource of a request, and its changes.
pub(in crate::api) type Asked = (Result<ConfigResource, Refusal>, Changes);

/// Reads one resource of a request.
pub(in crate::api) fn read(ctx: &RequestContext, resource: AlterConfigsResource) -> Asked {
    let configs = resource.configs.into_iter().map(|it| (it.name, it.value));
    let target = resolve(ctx, resource.resource_type, &resource.resource_name);
    (target, Changes::Replace(configs.collect()))
}

/// Refuses listeners that do not fit the configuration file of this broker, and certificates that
/// it cannot read. Refuses the listeners of other brokers, unless a broker passed the request on.
/// The controller checks everything else.
pub(in crate::api) async fn check_listeners(
    ctx: &RequestContext,
    alteration: &Alteration,
) -> Result<(), Refusal> {
    let config = &ctx.services.config;
    let before = ctx.services.metadata.image();
    if alteration.resource != ConfigResource::broker(config.node_id) {
        let is_checked = ctx.connection.is_forwarded || ctx.connection.is_privileged(config);
        if is_checked || !changes_listeners(alteration, &before.configs) {
            return Ok(());
        }
        let id = &alteration.resource.name;
        let message = format!("Only broker {id} can check its listeners. Send the request to it.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let after = altered(&before, alteration);
    if config.listener_values(&after.configs) == config.listener_values(&before.configs) {
        return Ok(());
    }
    let config = Arc::clone(config);
    let check = move || check_change(&config, &before.configs, &after.configs);
    let checked = timeout(FILES_TIME_MAX, on_own_thread(check)).await;
    let checked = checked
        .ok()
        .flatten()
        .unwrap_or_else(|| Err(FILES_ARE_LATE.to_owned()));
    let refusal = |problem| Refusal::new(ErrorCode::InvalidRequest, problem);
    for oauth in checked.map_err(refusal)? {
        if !Box::pin(has_keys(&oauth)).await {
            let url = &oauth.keys;
            let problem = format!("The URL {url} gives no keys. The broker's log has the cause.");
            return Err(refusal(problem));
        }
    }
    Ok(())
}

/// Makes the checks that need this broker's configuration, or the client's identity.
async fn admit(ctx: &RequestContext, mut alteration: Alteration) -> Result<Alteration, Refusal> {
    let image = ctx.services.metadata.image();
    match alteration.resource.kind {
        ResourceKind::Topic => {
            let name = &alteration.resource.name;
            let takes_letters = |it: &MetadataImage| takes_dead_letters(&it.configs.of_topic(name));
            if takes_letters(&image) && !takes_letters(&altered(&image, &alteration)) {
                dead_letters::check_opt_out(ctx, &image, name)?;
            }
        }
        ResourceKind::Broker => {
            dead_letters::check_prefix(ctx, &alteration, [&image, &altered(&image, &alteration)])?;
            check_listeners(ctx, &alteration).await?;
        }
        ResourceKind::Group => {
            let before = image.configs.of(&alteration.resource);
            let after = altered(&image, &alteration)
                .configs
                .of(&alteration.resource);
            group::keys::check_change(&ctx.services.config.settings, &before, &after)
                .map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string()))?;
            dead_letters::admit(ctx, &mut alteration).await?;
        }
    }
    Ok(alteration)
}

/// The metadata after a change. It is unchanged if the controller will refuse the change.
fn altered(before: &MetadataImage, alteration: &Alteration) -> MetadataImage {
    let mut after = before.clone();
    let decided = alter_configs(before, slice::from_ref(alteration), &Schema);
    for record in decided.into_iter().flatten().flatten() {
        after
            .apply(record, before.applied_index)
            .expect("the record was decided for this image");
    }
    after
}

/// Whether a listener key of one broker is set or removed.
fn changes_listeners(alteration: &Alteration, stored: &ConfigsImage) -> bool {
    let resource = &alteration.resource;
    if resource.kind != ResourceKind::Broker || resource.name.is_empty() {
        return false;
    }
    match &alteration.changes {
        Changes::Each(operations) => operations.iter().any(|(key, _)| is_of_listeners(key)),
        Changes::Replace(configs) => {
            configs.iter().any(|(key, _)| is_of_listeners(key))
                || stored.of(resource).keys().any(|key| is_of_listeners(key))
        }
    }
}

/// Refuses a change that leaves one of the listeners that it touches with a fault. Returns the
/// OAuth settings that give a listener a new URL of its keys. Blocks.
fn check_change(
    file: &Config,
    before: &ConfigsImage,
    after: &ConfigsImage,
) -> Result<Vec<ListenerOAuth>, String> {
    let old = file
        .with_listeners(before)
        .unwrap_or_else(|_| file.overlaid(before));
    let new = file.with_listeners(after).map_err(|it| it.to_string())?;
    file.check_own_login(&old, &new)
        .and_then(|()| new.check_new_listener_values(&old, before, after))
        .map_err(|it| it.to_string())?;
    let is_touched = |name: &str| preparation::differs(&old, &new, name);
    let prepared = preparation::prepare(file, Some(after));
    let mut faults = prepared.faults.iter();
    let fault = faults.find(|it| it.listener.as_deref().is_none_or(is_touched));
    if let Some(fault) = fault {
        return Err(fault.problem.to_string());
    }
    for listener in new.listeners.open.iter().filter(|it| is_touched(&it.name)) {
        let name = &listener.name;
        // The listener returns to the keys of the config file.
        if let Some(Err(problem)) = prepared.listeners.get(name)
            && !preparation::differs(file, &new, name)
        {
            return Err(problem.to_string());
        }
        let host = &listener.advertised.host;
        let is_for_host = |config: &Config| {
            let mut listeners = config.listeners.open.iter();
            let tls = config.security.get(name)?.tls.as_ref()?;
            listeners
                .any(|it| it.name == *name && it.advertised.host == *host)
                .then(|| tls.settings.is_for_host(host))
        };
        if is_for_host(&old) == Some(true) && is_for_host(&new) == Some(false) {
            return Err(format!(
                "for the listener {name}: the new certificate is not one for the server {host}"
            ));
        }
    }
    let oauth = |config: &Config, name| config.security.get(name)?.sasl.as_ref()?.oauth.clone();
    let replaced = new.listeners.open.iter().filter_map(|it| {
        let url = oauth(&old, &it.name).map(|it| it.keys.to_string());
        oauth(&new, &it.name).filter(|it| Some(it.keys.to_string()) != url)
    });
    Ok(replaced.collect())
}

/// Returns the resource with this type and name, if this broker can configure it.
pub(in crate::api) fn resolve(
    ctx: &RequestContext,
    resource_type: i8,
    name: &str,
) -> Result<ConfigResource, Refusal> {
    let image = ctx.services.metadata.image();
    // Accept any known broker id: that broker may have forwarded the request to this controller.
    let is_known = |id| image.is_registered(id);
    config_resource::resolve(ctx.services.config.node_id, is_known, resource_type, name)
}

/// Returns the topic's name and a description of the change. `None` if the resource is not a topic.
fn topic_change(alteration: &Alteration) -> Option<(Arc<str>, String)> {
    let resource = &alteration.resource;
    let change = match &alteration.changes {
        Changes::Replace(configs) if configs.is_empty() => "all keys removed".to_owned(),
        Changes::Replace(configs) => join(configs.iter().map(|(key, _)| key)),
        Changes::Each(operations) => join(operations.iter().map(|(key, _)| key)),
    };
    (resource.kind == ResourceKind::Topic).then(|| (Arc::clone(&resource.name), change))
}

fn join<'a>(keys: impl Iterator<Item = &'a String>) -> String {
    keys.map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Applies the changes. Returns an error code for each resource, in order, with a message if it
/// failed.
pub(in crate::api) async fn alter(
    ctx: &RequestContext,
    asked: Vec<Asked>,
    validate_only: bool,
) -> Vec<(ErrorCode, Option<String>)> {
    let mut outcomes = Vec::new();
    let mut alterations = Vec::new();
    for (resource, changes) in asked {
        outcomes.push(match resource {
            Ok(resource) => {
                let admitted = admit(ctx, Alteration { resource, changes }).await;
                admitted.map(|it| alterations.push(it))
            }
            Err(refusal) => Err(refusal),
        });
    }
    let topics: Vec<_> = alterations.iter().map(topic_change).collect();
    let metadata = &ctx.services.metadata;
    let before = metadata.image();
    let decided = match metadata
        .alter_configs(alterations, validate_only, IN_FORCE_MAX)
        .await
    {
        Ok(decided) => decided,
        Err(error) => vec![Err(error_code::of_change(&error)); topics.len()],
    };
    for (topic, outcome) in topics.iter().zip(&decided).filter(|_| !validate_only) {
        if let (Some((topic, change)), Ok(())) = (topic, outcome) {
            let what = format_args!("configuration changed: {change}");
            topic_log::log_by_name(ctx, topic, what);
            let old = before.configs.of_topic(topic);
            let new = metadata.image().configs.of_topic(topic);
            let set = new
                .iter()
                .filter(|&(key, value)| old.get(key) != Some(value));
            topic_log::warn_of_ignored(topic, set.map(|(key, value)| (&**key, &**value)));
        }
    }
    let mut decided = decided.into_iter();
    outcomes
        .into_iter()
        .map(|outcome| outcome.and_then(|()| decided.next().unwrap_or(Ok(()))))
        .map(|outcome| match outcome {
            Ok(()) => (ErrorCode::None, None),
            Err(refusal) => (refusal.code, Some(refusal.message)),
        })
        .collect()
}
