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
            Merged, copy_access, fence, has_acl, is_cancelled_fence, keep_closed, named_topic,
        },
        drill::copy_in_drill,
        tombstones,
    },
    mirror::Change,
};
use odradek_mirror::acls::{UNUSED_NAME, covers, hidden, loses_all_acls, probes};
use odradek_protocol::{
    ErrorCode,
    acl::ResourceType,
    messages::{
        create_acls::AclCreation,
        describe_acls::DescribeAclsRequest,
        describe_client_quotas::{DescribeClientQuotasRequest, EntryData},
        mirror::{MirrorProblem, promotion, state},
    },
};
use uuid::Uuid;

use super::{
    context::Context,
    findings::{Findings, check, condense, problem, unanswered},
    observation::{HIDDEN, SourceTopics, StoredMirror, UNFENCED},
    protections,
    source_rules::{acls, any_acl, broker_configs},
};
use crate::mirror::source::{Source, mirrors_of};

const OPEN: &str = "allow.everyone.if.no.acl.found";

/// The most metadata log entries for one merge. The next round does the rest.
const ENTRIES_MAX: usize = 50;

/// Copies the ACLs and quotas once, if the mirror has these options.
pub(super) async fn copy(ctx: &Context) -> Findings {
    let mut findings = Findings::default();
    let Some(stored) = ctx.stored().filter(|it| !it.mirror.is_paused) else {
        return findings;
    };
    let expired = Box::pin(expire_tombstones(ctx, &stored)).await;
    if !stored.has_copies() {
        return findings;
    }
    findings.problems.extend(expired.err());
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
    let mut drill = None;
    if acls.is_some() || quotas.is_some() {
        match drilled(&source, &stored).await {
            Ok(found) => drill = found,
            Err(problem) => {
                findings.problems.push(problem);
                return findings;
            }
        }
    }
    let next = || merge(ctx, acls.clone(), quotas.clone(), drill);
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

/// A tombstone marks an ACL or a quota that was deleted here, so that it is not copied back from a
/// source that mirrors this cluster. Expiry comes before each merge, because a tombstone blocks the
/// copying of its rule.
async fn expire_tombstones(ctx: &Context, stored: &StoredMirror) -> Result<(), MirrorProblem> {
    if !tombstones::exist(&ctx.parts.metadata.image(), &ctx.name) {
        return Ok(());
    }
    let source = ctx.source(stored);
    let ours = &stored.mirror.settings;
    let mut theirs = mirrors_of(&source.any_broker().await?)
        .await?
        .unwrap_or_default()
        .mirrors;
    theirs.retain(|it| stored.image.cluster_id.as_deref() == Some(&it.source_cluster_id));
    let mut acls = None;
    let mut quotas = None;
    if ours.copies_acls && theirs.iter().any(|it| it.spec.acls) {
        acls = all_acls(ctx, &source, stored).await?;
    }
    if ours.copies_quotas && theirs.iter().any(|it| it.spec.quotas) {
        quotas = Some(all_quotas(&source).await?.unwrap_or_default());
    }
    let mirror = ctx.name.clone();
    let now_ms = ctx.parts.clock.now_ms();
    let image = ctx.parts.metadata.image();
    if !tombstones::expire(&image, &mirror, acls.as_deref(), quotas.as_deref(), now_ms).is_empty() {
        ctx.commit(Change::ExpireTombstones {
            mirror,
            acls,
            quotas,
            now_ms,
        })
        .await?;
    }
    Ok(())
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
    expire_tombstones(ctx, stored).await?;
    let source = ctx.source(stored);
    let acls = all_acls(ctx, &source, stored).await?;
    let drill = drilled(&source, stored).await?;
    let (change, merged) = merge(ctx, acls, None, drill);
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
    if !merged.removes_general_rules()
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

/// One of our selected topics whose copy the source has promoted without a planned switch. That may
/// be a drill, whose rules must not reach production.
async fn drilled(source: &Source, stored: &StoredMirror) -> Result<Option<Uuid>, MirrorProblem> {
    let image = &stored.image;
    let theirs = mirrors_of(&source.any_broker().await?).await?;
    let theirs = theirs.unwrap_or_default().mirrors.into_iter();
    let theirs = theirs.filter(|it| image.cluster_id.as_deref() == Some(&it.source_cluster_id));
    let selection = stored.selection()?;
    let promoted = theirs.flat_map(|it| it.topics).find(|it| {
        it.state == state::PROMOTED
            && selection.copies_topic(&it.name)
            && it.promotion != promotion::FENCED
            && image.topic_by_id(it.source_topic_id).is_some()
    });
    Ok(promoted.map(|it| it.source_topic_id))
}

/// The change that merges these rules of the source, and its result as far as this broker can tell.
/// `drilled` must be read after the rules.
fn merge(
    ctx: &Context,
    acls: Option<Vec<AclCreation>>,
    quotas: Option<Vec<EntryData>>,
    drilled: Option<Uuid>,
) -> (Change, Merged) {
    let image = ctx.parts.metadata.image();
    let mirror = ctx.name.clone();
    if let (Some(original), Some(acls)) = (drilled, &acls) {
        let merged = copy_in_drill(&image, &mirror, original, acls);
        let change = Change::CopyInDrill {
            mirror,
            original,
            acls: acls.clone(),
        };
        return (change, merged);
    }
    let quotas = quotas.filter(|_| drilled.is_none());
    let merged = copy_access(&image, &mirror, acls.as_deref(), quotas.as_deref());
    let change = Change::CopyAccess {
        mirror,
        acls,
        quotas,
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
