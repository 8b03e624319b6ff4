//! The field `mirror` of CreateTopics: turns a client's request into one change of the metadata.
//!
//! This runs on the active controller, which may have no credentials. Only a recopy needs a look at
//! the source, so it runs on the broker that the client has asked.

use odradek_connection::Address;
use odradek_metadata::{
    MetadataImage,
    decide::Refusal,
    mirror::{Change, PromotionMode, Settings, TopicState},
};
use odradek_mirror::Selection;
use odradek_protocol::{
    ApiKey, ErrorCode,
    messages::{
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        mirror::{LocalTopic, MirrorAnswer, MirrorChange, MirrorSpec, action, promotion},
    },
};
use uuid::Uuid;

use crate::api::{CloseConnection, Request, context::RequestContext, error_code};

/// Whether the request deletes a topic for a new copy.
pub(in crate::api) fn is_recopy(request: &Request) -> bool {
    request.api() == ApiKey::CreateTopics
        && request
            .decode_body::<CreateTopicsRequest>()
            .is_ok_and(|body| body.mirror.is_some_and(|it| it.action == action::RECOPY))
}

/// `rest` is the request without that field. Fails if the caller can retry at the next controller.
pub(super) async fn handle(
    ctx: &RequestContext,
    request: MirrorChange,
    rest: &CreateTopicsRequest,
) -> Result<CreateTopicsResponse, CloseConnection> {
    let metadata = &ctx.services.metadata;
    let change = if rest.validate_only || !rest.topics.is_empty() || rest.restore.is_some() {
        Err(invalid(
            "A change of a mirror allows neither validate_only nor new topics.",
        ))
    } else {
        change(&metadata.image(), &request, ctx.services.clock.now_ms())
    };
    let change = match change {
        Ok((Change::CopyAgain { mirror, topic_id }, what)) => {
            if metadata.image().topic_by_id(topic_id).is_none() {
                // The request is a repetition.
                return Ok(response(MirrorAnswer::default()));
            }
            let coordinators = &ctx.services.mirrors.coordinators;
            match Box::pin(coordinators.recopy_obstacle(&mirror, topic_id)).await {
                Some(obstacle) => Err(invalid(obstacle)),
                None => Ok((Change::CopyAgain { mirror, topic_id }, what)),
            }
        }
        other => other,
    };
    let result = match change {
        Ok((change, what)) => match metadata.change_mirror(change).await {
            Err(error) if error.is_about_leadership() && !ctx.topic_ids.is_empty() => {
                return Err(CloseConnection::Deposed);
            }
            Err(error) => Err(error_code::of_change(&error)),
            Ok(()) => Ok(what),
        },
        Err(refusal) => Err(refusal),
    };
    let answer = match result {
        Ok(what) => {
            log(ctx, &request, what);
            MirrorAnswer::default()
        }
        Err(refusal) => MirrorAnswer::refused(refusal.code, refusal.message),
    };
    Ok(response(answer))
}

fn response(answer: MirrorAnswer) -> CreateTopicsResponse {
    CreateTopicsResponse {
        mirror: Some(answer),
        ..Default::default()
    }
}

fn log(ctx: &RequestContext, request: &MirrorChange, what: &str) {
    let topics: Vec<_> = request.topics.iter().map(|it| it.name.as_str()).collect();
    tracing::info!(
        mirror = (!request.name.is_empty()).then(|| format!("{:.255}", request.name)),
        topics = (!topics.is_empty()).then(|| format!("{:.1000}", topics.join(","))),
        principal = %ctx.connection.principal(),
        client_id = ctx.client_id,
        peer = %ctx.connection.peer,
        "{what}"
    );
}

/// The change, and its line in the log.
fn change(
    image: &MetadataImage,
    request: &MirrorChange,
    now_ms: i64,
) -> Result<(Change, &'static str), Refusal> {
    let mirror = request.name.clone();
    let cluster_id = request.cluster_id.clone();
    let ids = || topic_ids(image, &request.topics);
    Ok(match request.action {
        action::CREATE => {
            let settings = settings(request.spec.clone())?;
            (Change::Create { mirror, settings }, "mirror created")
        }
        action::UPDATE => {
            let settings = settings(request.spec.clone())?;
            (Change::Alter { mirror, settings }, "mirror altered")
        }
        action::PAUSE => (Change::Pause { mirror }, "mirror paused"),
        action::RESUME => (Change::Resume { mirror }, "mirror resumed"),
        action::DELETE => (Change::Delete { mirror }, "mirror deleted"),
        action::PROMOTE if request.promotion == promotion::DRILL => {
            check_unfenced(image, &request.topics)?;
            let topic_ids = ids()?;
            (
                Change::StartDrill {
                    mirror,
                    topic_ids,
                    now_ms,
                },
                "drill requested",
            )
        }
        action::PROMOTE => {
            let (mode, what) = mode(request.promotion)?;
            if mode == PromotionMode::Forced {
                check_unfenced(image, &request.topics)?;
            }
            let change = Change::StartPromotion {
                mirror,
                topic_ids: ids()?,
                mode,
                now_ms,
            };
            (change, what)
        }
        action::CANCEL => {
            let topic_ids = ids()?;
            let change = Change::CancelPromotion { mirror, topic_ids };
            (change, "promotion cancelled")
        }
        action::RECOPY if let Some(topic) = retired(image, request) => (
            Change::Unretire { mirror, topic },
            "topic selected for a new copy",
        ),
        action::RECOPY => {
            let topic_id = recopied(image, &request.topics)?;
            let change = Change::CopyAgain { mirror, topic_id };
            (change, "topic deleted for a new copy")
        }
        action::SEAL => {
            let change = Change::Fence {
                topic_ids: ids()?,
                cluster_id,
            };
            (change, "topics fenced")
        }
        action::UNSEAL => {
            let change = Change::Unfence {
                topic_ids: ids()?,
                cluster_id,
            };
            (change, "topics unfenced")
        }
        other => return Err(invalid(format!("The action {other} is unknown."))),
    })
}

fn mode(number: i8) -> Result<(PromotionMode, &'static str), Refusal> {
    match number {
        promotion::CONFIRMED => Ok((PromotionMode::Confirmed, "promotion requested")),
        promotion::FENCED => Ok((PromotionMode::Fenced, "promotion with a fence requested")),
        promotion::FORCED => Ok((PromotionMode::Forced, "forced promotion requested")),
        _ => Err(invalid(format!("The promotion {number} is unknown."))),
    }
}

/// A cluster that fails during a switch leaves its fence here. Such a topic can still count as
/// promoted, so a forced promotion would succeed and leave it read-only.
fn check_unfenced(image: &MetadataImage, topics: &[LocalTopic]) -> Result<(), Refusal> {
    let mut topics = topics.iter().filter_map(|it| image.topic(&it.name));
    let Some(fenced) = topics.find(|it| image.mirrors.state(it.id) == TopicState::Fenced) else {
        return Ok(());
    };
    Err(invalid(format!(
        "Topic '{}' is not a copy: another cluster has fenced it to take over. If that cluster is \
         lost, use `odradek mirror unfence`.",
        fenced.name
    )))
}

fn settings(spec: MirrorSpec) -> Result<Settings, Refusal> {
    // The address is not quoted, because a URL can contain a password.
    if spec.bootstrap_servers.contains('@') || Address::parse_list(&spec.bootstrap_servers).is_err()
    {
        return Err(invalid(
            "The source must be host:port, or several with commas between them.",
        ));
    }
    Selection::new(&spec.topics, &spec.excluded_topics)
        .and_then(|_| Selection::new(&spec.groups, &[]))
        .map_err(|error| invalid(error.to_string()))?;
    if let Some(name) = spec.excluded_principals.iter().find(|it| !it.contains(':')) {
        return Err(invalid(format!(
            "A principal has a type, as in User:{name:.255}."
        )));
    }
    Ok(Settings {
        bootstrap_servers: spec.bootstrap_servers,
        topics: spec.topics,
        excluded_topics: spec.excluded_topics,
        groups: spec.groups,
        copies_acls: spec.acls,
        copies_quotas: spec.quotas,
        excluded_principals: spec.excluded_principals,
        bytes_per_second: spec.bytes_per_second,
        owner: spec.owner,
    })
}

fn topic_ids(image: &MetadataImage, topics: &[LocalTopic]) -> Result<Vec<Uuid>, Refusal> {
    if topics.is_empty() {
        return Err(invalid("Name at least one topic."));
    }
    let ids = topics.iter().map(|LocalTopic { name, topic_id }| {
        let message = match image.topic(name) {
            Some(topic) if topic_id.is_nil() || topic.id == *topic_id => return Ok(topic.id),
            Some(_) => format!("Topic '{name}' has another id: it was created again."),
            None => format!("Topic '{name:.255}' does not exist."),
        };
        // Clients would retry UNKNOWN_TOPIC_OR_PARTITION until their timeout.
        Err(Refusal::new(ErrorCode::ResourceNotFound, message))
    });
    ids.collect()
}

/// The topic of a recopy that is already deleted here.
fn retired(image: &MetadataImage, request: &MirrorChange) -> Option<String> {
    let [LocalTopic { name, topic_id }] = &request.topics[..] else {
        return None;
    };
    let mirror = image.mirrors.get(&request.name)?;
    let is_deleted = mirror.retired_topics.contains(name) || image.topic(name).is_none();
    (is_deleted && topic_id.is_nil()).then(|| name.clone())
}

/// The ACLs were checked for the name, so the id may not belong to another topic. It is unknown if
/// the request is a repetition.
fn recopied(image: &MetadataImage, topics: &[LocalTopic]) -> Result<Uuid, Refusal> {
    if let [LocalTopic { name, topic_id }] = topics
        && !topic_id.is_nil()
        && image
            .topic_by_id(*topic_id)
            .is_none_or(|it| *it.name == **name)
    {
        return Ok(*topic_id);
    }
    Err(invalid("Name exactly one topic, with its id."))
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
