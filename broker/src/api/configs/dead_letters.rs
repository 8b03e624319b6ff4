//! Checks changes of the configs for dead letters, and records their owner.
//!
//! **Invariant:** a request that sets a group's dead-letter topic, or turns its copies on, makes
//! its sender the owner in the same metadata entry.

use odradek_config::group::{
    dead_letters::{COPY_KEY, OWNER_KEY, Owner, TOPIC_KEY, target},
    keys,
};
use odradek_metadata::{
    MetadataImage, ResourceKind,
    decide::{
        Refusal,
        alter_configs::{Alteration, Changes, Operation},
    },
};
use odradek_protocol::{ErrorCode, acl::ResourceType};

use crate::{
    api::{authorize::could_configure_group, context::RequestContext},
    share::create_dead_letter_topic,
};

const PREFIX_KEY: &str = "errors.deadletterqueue.topic.name.prefix";

/// Enough for a dead letter without a copy, apart from its group id.
const EMPTY_LETTER_BYTES: usize = 700;

/// Refuses a dead-letter topic that cannot work or that the client may not use. Otherwise adds
/// the owner to the changes of the group.
pub(super) async fn admit(ctx: &RequestContext, change: &mut Alteration) -> Result<(), Refusal> {
    if requested(&change.changes, OWNER_KEY).is_some() {
        return Err(invalid(format!("Only the broker sets {OWNER_KEY}.")));
    }
    let image = ctx.services.metadata.image();
    let stored = image.configs.of(&change.resource).get(TOPIC_KEY).cloned();
    let value = |key| keys::check(key, requested(&change.changes, key)?).ok();
    let keeps_others = matches!(change.changes, Changes::Each(_));
    let turns_copies_on = keeps_others && value(COPY_KEY).is_some_and(|it| it == "true");
    let topic = match (value(TOPIC_KEY), stored.as_deref()) {
        (Some(topic), _) if topic.is_empty() => {
            set_owner(&mut change.changes, None);
            return Ok(());
        }
        (Some(topic), _) => topic,
        (None, Some(topic)) if turns_copies_on && !topic.is_empty() => topic.to_owned(),
        (None, _) => return Ok(()),
    };
    // Permissions come first, because the other errors show whether the topic exists.
    let owner = authorize(ctx, &image, &topic)?;
    if stored.as_deref() != Some(&topic) {
        let checked = Box::pin(check_topic(ctx, &image, &topic, &change.resource.name)).await;
        checked.map_err(|why| {
            let why = why.trim_end_matches('.');
            invalid(format!("Invalid value \"{topic}\" for {TOPIC_KEY}: {why}."))
        })?;
    }
    set_owner(&mut change.changes, owner.as_ref());
    Ok(())
}

async fn check_topic(
    ctx: &RequestContext,
    image: &MetadataImage,
    topic: &str,
    group: &str,
) -> Result<(), String> {
    let config = ctx.services.config.overlaid(&image.configs);
    if target(&config.share_groups, image, topic)
        .map_err(|it| it.to_string())?
        .is_none()
    {
        return create_dead_letter_topic(&ctx.services.metadata, &config, topic, None).await;
    }
    let log = config
        .topic_defaults
        .log_config(&image.configs.of_topic(topic));
    let needed = EMPTY_LETTER_BYTES + group.len();
    if (log.max_message_bytes as usize) < needed {
        return Err(format!(
            "the topic needs a max.message.bytes of at least {needed}"
        ));
    }
    Ok(())
}

/// The client as an owner. `None` without an authorizer.
fn authorize(
    ctx: &RequestContext,
    image: &MetadataImage,
    topic: &str,
) -> Result<Option<Owner>, Refusal> {
    let Some(config) = &ctx.services.config.authorization else {
        return Ok(None);
    };
    let owner = Owner {
        principal: ctx.connection.principal().to_string(),
        groups: ctx.connection.groups().to_vec(),
        host: ctx.connection.peer.ip().to_canonical(),
    };
    owner
        .authorize(config, image, topic, None)
        .map_err(|denied| {
            ctx.services
                .metrics
                .denied(denied.operation.name(), ResourceType::Topic.name());
            let message = format!("Topic authorization failed: {denied}.");
            Refusal::new(ErrorCode::TopicAuthorizationFailed, message)
        })?;
    Ok(Some(owner))
}

/// Refuses a change of a broker's configs whose prefix excludes a topic that a group uses.
pub(super) fn check_prefix(
    ctx: &RequestContext,
    change: &Alteration,
    [before, after]: [&MetadataImage; 2],
) -> Result<(), Refusal> {
    let [old, new] =
        [before, after].map(
            |image| match image.configs.of(&change.resource).get(PREFIX_KEY) {
                Some(own) => own.to_string(),
                None => {
                    ctx.services
                        .config
                        .overlaid(&image.configs)
                        .share_groups
                        .dead_letter_prefix
                }
            },
        );
    for (group, configs) in before.configs.of_kind(ResourceKind::Group) {
        if let Some(topic) = configs.get(TOPIC_KEY).filter(|it| !it.is_empty())
            && topic.starts_with(&old)
            && !topic.starts_with(&new)
        {
            return Err(invalid(format!(
                "{PREFIX_KEY}={new} would stop the dead letters of the group {} to {topic}. Set an \
                 empty prefix and change that group first.",
                group.name
            )));
        }
    }
    Ok(())
}

/// Refuses the opt-out of a topic that a group still uses. A group that the client cannot change
/// does not count, so nobody can force dead letters on another user's topic.
pub(super) fn check_opt_out(
    ctx: &RequestContext,
    image: &MetadataImage,
    topic: &str,
) -> Result<(), Refusal> {
    for (group, configs) in image.configs.of_kind(ResourceKind::Group) {
        if configs.get(TOPIC_KEY).is_some_and(|it| **it == *topic)
            && could_configure_group(ctx, &group.name)
        {
            return Err(invalid(format!(
                "The group {} writes dead letters to {topic}. Change its {TOPIC_KEY} first.",
                group.name
            )));
        }
    }
    Ok(())
}

/// The value that a request gives to a key. It is empty for other operations than Set.
fn requested<'a>(changes: &'a Changes, key: &str) -> Option<&'a str> {
    let value = match changes {
        Changes::Replace(configs) => configs.iter().find(|it| it.0 == key)?.1.as_deref(),
        Changes::Each(operations) => match &operations.iter().find(|it| it.0 == key)?.1 {
            Operation::Set(value) => value.as_deref(),
            _ => None,
        },
    };
    Some(value.unwrap_or_default())
}

fn set_owner(changes: &mut Changes, owner: Option<&Owner>) {
    let key = OWNER_KEY.to_owned();
    match (changes, owner.map(Owner::stored)) {
        (Changes::Replace(_), None) => {}
        (Changes::Replace(configs), owner) => configs.push((key, owner)),
        (Changes::Each(operations), None) => operations.push((key, Operation::Delete)),
        (Changes::Each(operations), owner) => operations.push((key, Operation::Set(owner))),
    }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidConfig, message)
}
