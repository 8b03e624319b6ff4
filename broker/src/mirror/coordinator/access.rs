//! Copies the ACLs and client quotas of a mirror's source cluster. The mirror's coordinator reads
//! them periodically, and the controller merges them into this cluster's.
//!
//! It also reports permissions that endanger a migration: topics or groups that the mirror's user
//! cannot see, and authorizer settings with which the same ACLs allow more here than in the source.

use std::collections::BTreeSet;

use odradek_metadata::{
    MetadataImage,
    decide::mirror::{
        access::{
            Merged, copy_access_with, fence, has_acl, is_cancelled_fence, keep_closed, named_topic,
        },
        ownership::of_pair,
    },
    mirror::{Change, ownership::Role},
};
use odradek_mirror::acls::{UNUSED_NAME, covers, hidden, loses_all_acls, probes};
use odradek_protocol::{
    ErrorCode,
    acl::ResourceType,
    messages::{
        create_acls::AclCreation,
        describe_acls::DescribeAclsRequest,
        describe_client_quotas::{DescribeClientQuotasRequest, EntryData},
        mirror::MirrorProblem,
    },
};
use uuid::Uuid;

use super::{
    context::Context,
    findings::{Findings, check, condense, problem, unanswered},
    observation::{HIDDEN, SourceTopics, StoredMirror, UNFENCED},
    observe,
    ownership::role_of,
    protections,
    source_rules::{acls, any_acl, broker_configs},
};
use crate::mirror::source::Source;

const OPEN: &str = "allow.everyone.if.no.acl.found";

/// The most metadata log entries for one merge. The next round does the rest.
const ENTRIES_MAX: usize = 50;

/// Copies the ACLs and quotas once, if the mirror has these options. The topics `taken` follow the
/// source a last time.
pub(super) async fn copy(ctx: &Context, taken: &[Uuid]) -> Findings {
    let mut findings = Findings::default();
    let Some(stored) = ctx.stored().filter(|it| !it.mirror.is_paused) else {
        return findings;
    };
    if !stored.has_copies() && taken.is_empty() {
        return findings;
    }
    let source = ctx.source(&stored);
    let mut acls = None;
    let mut quotas = None;
    if stored.mirror.settings.copies_acls {
        match all_acls(ctx, &source, &stored).await {
            Ok(None) => findings
                .notes
                .push("the source has no authorizer, so no ACLs".to_owned()),
            Ok(Some(found)) => {
                check_default_access(ctx, &source, &stored, &found, &mut findings).await;
                acls = Some(found);
            }
            Err(problem) => findings.problems.push(problem),
        }
    }
    protections::compare(ctx, &stored, acls.as_deref(), &mut findings).await;
    if stored.mirror.settings.copies_quotas {
        match all_quotas(&source).await {
            Ok(found) => quotas = found,
            Err(problem) => findings.problems.push(problem),
        }
    }
    let next = || merge(ctx, taken, acls.clone(), quotas.clone());
    let (mut change, mut merged) = next();
    if let Err(problem) = check_removals(&source, &stored, &merged).await {
        findings.problems.push(problem);
        return findings;
    }
    for _ in 0..ENTRIES_MAX {
        // Usually nothing has changed, and the controller is spared the request.
        if merged.records.is_empty() {
            break;
        }
        if let Err(problem) = ctx.commit(change).await {
            findings.problems.push(problem);
            break;
        }
        (change, merged) = next();
    }
    report(&merged, &mut findings);
    findings
        .notes
        .extend(write_denied_note(&ctx.parts.metadata.image(), &stored));
    findings.with_access = findings.problems.is_empty() && merged.records.is_empty();
    findings
}

fn report(merged: &Merged, findings: &mut Findings) {
    findings
        .problems
        .extend(condense(merged.refused.iter().map(|refusal| {
            let message =
                format!("correct or exclude an ACL or a quota that is invalid here: {refusal}");
            problem("AccessNotCopied", message)
        })));
    for (count, what) in [
        (
            merged.kept,
            "were set or deleted here, and do not follow the source",
        ),
        (
            merged.outliving,
            "are deleted in the source, and stay here because writable topics may need them",
        ),
    ] {
        findings
            .notes
            .extend((0 < count).then(|| format!("{count} ACL(s) or quota(s) {what}")));
    }
}

/// A note about the mirror topics on which a local ACL denies Write, also after their promotion.
fn write_denied_note(image: &MetadataImage, stored: &StoredMirror) -> Option<String> {
    let mut topics = stored.topics();
    topics.retain(|it| it.is_copy() && has_acl(image, &fence(it.name())));
    let count = topics.len();
    let first = topics.first()?.name();
    Some(format!(
        "an ACL here denies all writes to {count} copied topic(s), such as {first}"
    ))
}

/// Reports the selected topics that the source's ACLs name, but the mirror's user may not describe,
/// and the promoted topics whose fence ACL is gone.
pub(super) async fn check_acls(
    source: &Source,
    stored: &StoredMirror,
    found: &SourceTopics,
    findings: &mut Findings,
) -> Result<(), MirrorProblem> {
    let known = acls(&source.any_broker().await?, &any_acl())
        .await
        .ok()
        .flatten();
    for topic in stored.topics() {
        let name = topic.name();
        let original = found.get(name).filter(|it| topic.is_from(it));
        if topic.record.is_promoted()
            && topic.record.fences_source
            && original.is_some_and(|it| !it.is_odradek)
            && known.as_ref().is_some_and(|it| !it.contains(&fence(name)))
        {
            let message = "its fence has been removed in the source; if the clients have gone \
                           back there, use `odradek mirror recopy`, and otherwise delete the \
                           source topic";
            findings.add(name, problem(UNFENCED, message));
        }
    }
    let mut names = probes(&known.unwrap_or_default(), &stored.selection()?);
    names.retain(|it| {
        !found.contains_key(it)
            && stored.topic(it).is_none()
            && !stored.mirror.retired_topics.contains(it)
    });
    if !names.is_empty() {
        for name in hidden(&source.metadata(Some(&Vec::from_iter(names))).await?) {
            let message = "an ACL of the source names it, and the mirror's user may not see if \
                           it exists; run `odradek mirror check --grants` again, or exclude it";
            findings.add(&name, problem(HIDDEN, message));
        }
    }
    Ok(())
}

/// The change that gives new copies their ACLs, if the mirror copies ACLs.
pub(super) async fn acls_for_new_topics(
    ctx: &Context,
    stored: &StoredMirror,
) -> Result<Option<Change>, MirrorProblem> {
    if !stored.mirror.settings.copies_acls {
        return Ok(None);
    }
    let source = ctx.source(stored);
    let acls = all_acls(ctx, &source, stored).await?;
    let (change, merged) = merge(ctx, &[], acls, None);
    check_removals(&source, stored, &merged).await?;
    Ok(Some(change))
}

/// A source that has none of our originals may have come back with empty disks. The rules here are
/// then the only ones left.
async fn check_removals(
    source: &Source,
    stored: &StoredMirror,
    merged: &Merged,
) -> Result<(), MirrorProblem> {
    let copies = stored.topics().into_iter().filter(|it| it.is_copy());
    let names: Vec<_> = copies.map(|it| it.name().to_owned()).collect();
    if names.is_empty()
        || !merged.removes_general_rules()
        || without_original(source, stored, &names).await?.len() < names.len()
    {
        return Ok(());
    }
    let message = "the source has none of the copied topics, and may have lost its data, so its \
                   ACLs and quotas are not copied; promote the copies by force, or delete them";
    Err(problem("SourceIsEmpty", message))
}

/// Finds the reasons why the same ACLs allow more here than in the source.
async fn check_default_access(
    ctx: &Context,
    source: &Source,
    stored: &StoredMirror,
    acls: &[AclCreation],
    findings: &mut Findings,
) {
    let authorization = ctx.parts.replicas.live_config().now().authorization.clone();
    let excluded = &stored.mirror.settings.excluded_principals;
    let message = match authorization {
        None => "this cluster has no authorizer, so the copied ACLs limit nobody; set \
                 authorizer.class.name here, or do not copy ACLs"
            .to_owned(),
        Some(ours) if !ours.allow_without_rules => return,
        Some(_) => {
            let bare = loses_all_acls(acls, excluded).find(|it| {
                !stored.image.acls.iter().any(|(ours, _)| {
                    ours.resource_type == it.resource_type && *ours.name == it.resource_name
                })
            });
            match (bare, Box::pin(denies_without_acls(source, acls)).await) {
                (Some(acl), _) => format!(
                    "all ACLs of {:.255} belong to excluded principals, so it is open to everybody \
                     here; add an ACL for it here, or set {OPEN}=false",
                    acl.resource_name
                ),
                (None, Some(true)) => format!(
                    "a topic without ACLs is closed in the source, and open here; set \
                     {OPEN}=false here"
                ),
                (None, Some(false)) => return,
                (None, None) => {
                    return findings.notes.push(format!(
                        "{OPEN} is true here, and the source hides its value; make sure that it is \
                         true there too"
                    ));
                }
            }
        }
    };
    findings.problems.push(problem("LaxerThanSource", message));
}

/// Whether the source denies access to a topic without ACLs. `None` if that cannot be seen: Kafka
/// hides the value of the config, and a super user is never denied.
async fn denies_without_acls(source: &Source, acls: &[AclCreation]) -> Option<bool> {
    if acls
        .iter()
        .any(|it| covers(it, ResourceType::Topic, UNUSED_NAME))
    {
        return Some(false);
    }
    let probed = source
        .metadata(Some(&[UNUSED_NAME.to_owned()]))
        .await
        .ok()?;
    if probed
        .topics
        .iter()
        .any(|it| it.error_code == ErrorCode::TopicAuthorizationFailed)
    {
        return Some(true);
    }
    let broker = probed.brokers.first()?.node_id;
    let configs = broker_configs(&source.broker(broker).await.ok()?, broker, None)
        .await
        .ok()??;
    match configs.iter().find(|it| it.0 == OPEN) {
        Some((_, value)) => value.parse::<bool>().ok().map(|is_open| !is_open),
        // Kafka lists this key only if it is set.
        None => configs
            .iter()
            .any(|it| it.0 == "authorizer.class.name")
            .then_some(true),
    }
}

/// Without Describe on the cluster, ListGroups silently leaves groups out. DescribeAcls needs the
/// same permission, and fails without it.
pub(super) async fn check_lists_all_groups(source: &Source) -> Result<(), MirrorProblem> {
    let request = DescribeAclsRequest {
        resource_type_filter: ResourceType::Cluster.number(),
        ..any_acl()
    };
    match source
        .any_broker()
        .await?
        .call(&request)
        .await
        .map(|it| it.error_code)
    {
        Ok(code @ ErrorCode::ClusterAuthorizationFailed) => {
            check(code, "list all groups", "Describe on the cluster")
        }
        Err(error) if error.retriable() => Err(unanswered(error)),
        _ => Ok(()),
    }
}

/// The change that merges these rules of the source, and its result as far as this broker can tell.
fn merge(
    ctx: &Context,
    taken: &[Uuid],
    acls: Option<Vec<AclCreation>>,
    quotas: Option<Vec<EntryData>>,
) -> (Change, Merged) {
    let image = ctx.parts.metadata.image();
    let mirror = ctx.name.clone();
    let merged = copy_access_with(&image, &mirror, taken, acls.as_deref(), quotas.as_deref());
    let change = if taken.is_empty() {
        Change::CopyAccess {
            mirror,
            acls,
            quotas,
        }
    } else {
        let topic_ids = taken.to_vec();
        Change::CopyLastAccess {
            mirror,
            topic_ids,
            acls,
            quotas,
        }
    };
    (change, merged)
}

/// The source's ACLs, except for topics that the mirror does not select. `stored` is from before
/// the request, so the DENY that a cancelled promotion is removing from the source is left out too.
async fn all_acls(
    ctx: &Context,
    source: &Source,
    stored: &StoredMirror,
) -> Result<Option<Vec<AclCreation>>, MirrorProblem> {
    let mut found = acls(&source.any_broker().await?, &any_acl()).await?;
    if let Some(all) = &mut found {
        let selection = stored.selection()?;
        all.retain(|it| {
            !is_cancelled_fence(&stored.image, it)
                && named_topic(it)
                    .is_none_or(|name| selection.copies_topic(name) || stored.topic(name).is_some())
        });
        if of_pair(&stored.image, &stored.mirror).is_some() {
            // The source's copy of a topic that we have deleted must not bring its ACLs back.
            let peers = observe::peers(source, stored).await?;
            let theirs = peers.iter().flat_map(|it| &it.topics);
            let copies = theirs.filter(|it| matches!(role_of(it), Role::Copy | Role::Drill));
            let mut deleted: BTreeSet<_> = copies.map(|it| it.name.as_str()).collect();
            deleted.retain(|it| stored.image.topic(it).is_none());
            all.retain(|it| named_topic(it).is_none_or(|name| !deleted.contains(name)));
        }
        let config = ctx.parts.replicas.live_config().now();
        let authorization = config.authorization.as_ref();
        let is_open = authorization.is_none_or(|it| it.allow_without_rules);
        for topic in deleted_in_source(source, stored, all).await? {
            keep_closed(&stored.image, &stored.mirror.name, &topic, is_open, all);
        }
    }
    Ok(found)
}

/// The copies with ACLs of their own, here or in `acls`, whose original is gone. Call it after
/// `acls` were read.
async fn deleted_in_source(
    source: &Source,
    stored: &StoredMirror,
    acls: &[AclCreation],
) -> Result<Vec<String>, MirrorProblem> {
    let ours = stored.image.acls.iter().map(|(pattern, _)| &*pattern.name);
    let named: BTreeSet<_> = acls.iter().filter_map(named_topic).chain(ours).collect();
    let copy = |name: &str| stored.topic(name).filter(|it| it.is_copy());
    let copies = named.into_iter().filter(|it| copy(it).is_some());
    let names: Vec<_> = copies.map(str::to_owned).collect();
    without_original(source, stored, &names).await
}

/// The copies among `names` whose original is gone.
async fn without_original(
    source: &Source,
    stored: &StoredMirror,
    names: &[String],
) -> Result<Vec<String>, MirrorProblem> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let topics = source.metadata(Some(names)).await?.topics.into_iter();
    let deleted = topics.filter_map(|it| {
        let name = it.name?;
        let ids = [stored.topic(&name)?.record.source_topic_id, it.topic_id];
        let is_gone = matches!(
            it.error_code,
            ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed
        );
        (is_gone || ids[0] != ids[1] && !ids.iter().any(Uuid::is_nil)).then_some(name)
    });
    Ok(deleted.collect())
}

async fn all_quotas(source: &Source) -> Result<Option<Vec<EntryData>>, MirrorProblem> {
    let request = DescribeClientQuotasRequest::default();
    let response = source
        .any_broker()
        .await?
        .call(&request)
        .await
        .map_err(unanswered)?;
    check(
        response.error_code,
        "read quotas",
        "DescribeConfigs on the cluster",
    )?;
    Ok(response.entries)
}
