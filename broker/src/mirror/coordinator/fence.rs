//! *Fences* topics in a mirror's source cluster: stops their producers, so that a promotion can
//! make our copies writable without losing a record. Removes the fence if the promotion is
//! cancelled.
//!
//! On Kafka, the fence is an ACL that denies Write to everybody. On Odradek, it is a *seal*: a
//! request that makes the topics read-only.
//!
//! **Invariants:**
//! - The source is changed only after our controller has confirmed that the user still wants it.
//! - A fence never grants a permission, and never takes one from a consumer.
//! - Only an ACL that this mirror has added is removed. An ACL counts only if it is enforced.

use std::collections::BTreeSet;

use odradek_connection::Connection;
use odradek_metadata::{
    decide::mirror::access::fence,
    mirror::{Change, TopicState},
};
use odradek_mirror::{
    acls::{ENFORCEMENT_KEYS, Enforcement, allows},
    coordinator::fence::{WITHOUT_FENCE, acl_for},
};
use odradek_protocol::{
    ErrorCode,
    acl::{DENY, Operation},
    messages::{
        create_acls::{AclCreation, CreateAclsRequest},
        create_topics::CreateTopicsRequest,
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
        describe_acls::DescribeAclsRequest,
        metadata::MetadataRequest,
        mirror::{LocalTopic, MirrorChange, MirrorProblem, action},
    },
};

use super::{
    context::Context,
    findings::{check, problem, unanswered},
    observation::{Observation, SourceTopic, StoredMirror, Topic},
    observe::{list_topics, names, selected},
    source_rules::{acls, any_acl, broker_configs},
};
use crate::mirror::source::{metadata_request, mirrors_of};

const SEAL_TIME_MAX_MS: i32 = 5000;

/// The source's leader epochs after our last seal. Unsealing bumps them, so the seal is in place
/// while they are unchanged.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SealedEpochs(Vec<i32>);

impl SealedEpochs {
    fn at<'a>(topics: impl Iterator<Item = &'a SourceTopic>) -> Self {
        Self(
            topics
                .flat_map(|it| &it.partitions)
                .map(|it| it.leader_epoch)
                .collect(),
        )
    }
}

/// Sets the fence where it is missing. Succeeds if the leaders in `observation` enforce it.
pub(super) async fn ensure(
    ctx: &Context,
    observation: &Observation,
    topics: &[Topic<'_>],
    sealed: &mut SealedEpochs,
) -> Result<(), MirrorProblem> {
    let source_topics: Result<Vec<_>, _> = topics
        .iter()
        .map(|it| observation.source_topic(*it))
        .collect();
    let source_topics = source_topics?;
    let stored = &observation.stored;
    let observed = SealedEpochs::at(source_topics.iter().copied());
    if observed == *sealed {
        return Ok(());
    }
    let connection = ctx.source(stored).any_broker().await?;
    let is_enforced = if mirrors_of(&connection).await?.is_some() {
        seal(ctx, stored, &connection, topics, action::SEAL).await?;
        // A seal raises the leader epochs, and the broker that has answered knows the new ones.
        let request = metadata_request(Some(&names(topics)));
        let found = selected(stored, connection.call(&request).await.map_err(unanswered)?)?;
        *sealed = SealedEpochs::at(topics.iter().filter_map(|it| found.get(it.name())));
        observed == *sealed
    } else {
        let partitions = source_topics.iter().flat_map(|it| &it.partitions);
        let leaders = partitions
            .map(|it| it.leader)
            .filter(|it| 0 <= *it)
            .collect();
        ensure_acls(ctx, stored, &connection, topics, &leaders).await?
    };
    let message = "the fence has not yet reached all brokers of the source; if this lasts, check \
                   that nothing removes it, such as Strimzi's user operator";
    is_enforced
        .then_some(())
        .ok_or_else(|| problem("FencePending", message))
}

/// Adds the ACLs that are missing. Returns whether all `leaders` enforce them.
async fn ensure_acls(
    ctx: &Context,
    stored: &StoredMirror,
    connection: &Connection,
    topics: &[Topic<'_>],
    leaders: &BTreeSet<i32>,
) -> Result<bool, MirrorProblem> {
    let source = ctx.source(stored);
    let impossible = |why| problem("FenceImpossible", format!("{why}; {WITHOUT_FENCE}"));
    let is_missing = !missing_fence_acls(connection, topics).await?.is_empty();
    for &id in leaders {
        let leader = source.broker(id).await?;
        let configs = broker_configs(&leader, id, Some(&ENFORCEMENT_KEYS)).await?;
        let mut enforcement = Enforcement {
            uses_iam: source.uses_iam(),
            host: &leader.address().host,
            configs: configs
                .as_ref()
                .map(|all| all.iter().map(|it| (&*it.0, &*it.1)).collect()),
            denies_us: false,
        };
        if let Some(why) = enforcement.bypass() {
            return Err(impossible(why));
        } else if is_missing {
            deny_writes(ctx, stored, connection, topics).await?;
            return Ok(false);
        } else if !missing_fence_acls(&leader, topics).await?.is_empty() {
            return Ok(false);
        }
        let request = MetadataRequest {
            include_topic_authorized_operations: true,
            ..metadata_request(Some(&names(topics)))
        };
        let mut described = leader
            .call(&request)
            .await
            .map_err(unanswered)?
            .topics
            .into_iter();
        enforcement.denies_us = described
            .all(|it| allows(it.topic_authorized_operations, Operation::Write) == Some(false));
        if let Some(why) = enforcement.doubt() {
            return Err(impossible(why));
        }
    }
    Ok(!is_missing)
}

/// The topics whose promotion was cancelled, and whose source may still be fenced.
pub(super) fn cancelled(stored: &StoredMirror) -> Vec<Topic<'_>> {
    let mut topics = stored.topics();
    topics.retain(|it| it.record.fences_source && it.record.state == TopicState::Copying);
    topics
}

/// Removes the fences of cancelled promotions.
pub(super) async fn lift(ctx: &Context, stored: &StoredMirror) -> Result<(), MirrorProblem> {
    let topics = cancelled(stored);
    if topics.is_empty() {
        return Ok(());
    }
    let connection = ctx.source(stored).any_broker().await?;
    if mirrors_of(&connection).await?.is_some() {
        let found = list_topics(&ctx.source(stored), stored, Some(&topics)).await?;
        let mut existing = topics.clone();
        existing.retain(|topic| found.get(topic.name()).is_some_and(|it| topic.is_from(it)));
        if !existing.is_empty() {
            seal(ctx, stored, &connection, &existing, action::UNSEAL).await?;
        }
    } else {
        let own: Vec<_> = topics
            .iter()
            .copied()
            .filter(|it| it.record.owns_fence())
            .collect();
        if !own.is_empty() {
            confirm(ctx, stored, &own).await?;
            allow_writes(&connection, &own).await?;
        }
    }
    let removed: Vec<_> = topics
        .iter()
        .map(|it| Change::FenceRemoved {
            topic_id: it.image.id,
        })
        .collect();
    ctx.commit_all(removed).await.map(drop)
}

/// Checks with our controller that the promotion of these topics is unchanged. The source cannot
/// check that, so a broker with stale metadata must stop here.
async fn confirm(
    ctx: &Context,
    stored: &StoredMirror,
    topics: &[Topic<'_>],
) -> Result<(), MirrorProblem> {
    let now = ctx
        .identify(stored.mirror.source_cluster_id.clone())
        .await?;
    let is_same = topics.iter().all(|it| {
        now.topic(it.name())
            .is_some_and(|now| now.record == it.record)
    });
    is_same
        .then_some(())
        .ok_or_else(|| problem("FencePending", "the promotion has just changed"))
}

/// Sends an Odradek source the `action` SEAL or UNSEAL.
async fn seal(
    ctx: &Context,
    stored: &StoredMirror,
    source: &Connection,
    topics: &[Topic<'_>],
    action: i8,
) -> Result<(), MirrorProblem> {
    confirm(ctx, stored, topics).await?;
    let named = topics.iter().map(|it| LocalTopic {
        name: it.name().to_owned(),
        topic_id: it.record.source_topic_id,
    });
    let request = CreateTopicsRequest {
        timeout_ms: SEAL_TIME_MAX_MS,
        mirror: Some(MirrorChange {
            action,
            topics: named.collect(),
            cluster_id: stored
                .image
                .cluster_id
                .as_deref()
                .unwrap_or_default()
                .to_owned(),
            ..MirrorChange::default()
        }),
        ..CreateTopicsRequest::default()
    };
    match source.call(&request).await.map_err(unanswered)?.mirror {
        Some(answer) => check_fence_change(answer.error_code, answer.error_message),
        None => Err(problem(
            "FenceImpossible",
            format!("the source's controller has no mirrors; upgrade it, or {WITHOUT_FENCE}"),
        )),
    }
}

/// The fence ACLs that this source broker lacks.
async fn missing_fence_acls(
    broker: &Connection,
    topics: &[Topic<'_>],
) -> Result<Vec<AclCreation>, MirrorProblem> {
    let filter = DescribeAclsRequest {
        permission_type: DENY,
        ..any_acl()
    };
    let denials = acls(broker, &filter).await?.unwrap_or_default();
    let fences = topics.iter().map(|it| fence(it.name()));
    Ok(fences.filter(|it| !denials.contains(it)).collect())
}

async fn deny_writes(
    ctx: &Context,
    stored: &StoredMirror,
    source: &Connection,
    topics: &[Topic<'_>],
) -> Result<(), MirrorProblem> {
    let present = acls(source, &any_acl()).await?;
    let mut topics = topics.to_vec();
    topics.retain(|topic| {
        !present
            .iter()
            .flatten()
            .any(|it| *it == fence(topic.name()))
    });
    let creations: Result<_, _> = topics
        .iter()
        .map(|it| acl_for(it.name(), present.as_deref()))
        .collect();
    let request = CreateAclsRequest {
        creations: creations?,
    };
    confirm(ctx, stored, &topics).await?;
    let claims = topics.iter().filter(|it| !it.record.owns_fence());
    let claims = claims
        .map(|it| Change::ClaimFence {
            topic_id: it.image.id,
        })
        .collect();
    ctx.commit_all(claims)
        .await?
        .into_iter()
        .collect::<Result<(), _>>()?;
    for result in source.call(&request).await.map_err(unanswered)?.results {
        check_fence_change(result.error_code, result.error_message)?;
    }
    tracing::info!(
        mirror = ctx.name,
        topics = topics.len(),
        "fenced topics in the source"
    );
    Ok(())
}

async fn allow_writes(source: &Connection, topics: &[Topic<'_>]) -> Result<(), MirrorProblem> {
    let filters = topics
        .iter()
        .map(|it| fence(it.name()))
        .map(|acl| DeleteAclsFilter {
            resource_type_filter: acl.resource_type,
            resource_name_filter: Some(acl.resource_name),
            pattern_type_filter: acl.resource_pattern_type,
            principal_filter: Some(acl.principal),
            host_filter: Some(acl.host),
            operation: acl.operation,
            permission_type: acl.permission_type,
        });
    let request = DeleteAclsRequest {
        filters: filters.collect(),
    };
    let mut results = source
        .call(&request)
        .await
        .map_err(unanswered)?
        .filter_results
        .into_iter();
    let deleted = results.try_for_each(|it| check_fence_change(it.error_code, it.error_message));
    // A source that refuses the deletion has usually refused the fence as well.
    if missing_fence_acls(source, topics).await?.len() == topics.len() {
        return Ok(());
    }
    deleted
}

fn check_fence_change(code: ErrorCode, message: Option<String>) -> Result<(), MirrorProblem> {
    match message {
        Some(message) if code.is_error() && code != ErrorCode::ClusterAuthorizationFailed => Err(
            problem("FenceRefused", format!("the source answers: {message}")),
        ),
        _ => check(code, "change the fence", "Alter on the cluster"),
    }
}
