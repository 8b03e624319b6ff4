//! Warns in a mirror's status if this cluster is less strict than the source cluster in ways that
//! the mirror does not copy: DENY ACLs that are excluded or have no effect here, a source with ACLs
//! while their copying is off, and broker configs such as `ssl.client.auth`.

use odradek_config::Config;
use odradek_metadata::authorization::GROUP_PREFIX;
use odradek_mirror::{
    acls::allows,
    protections::{KEYS, differences},
};
use odradek_protocol::{
    acl::{DENY, Operation},
    messages::{create_acls::AclCreation, describe_cluster::DescribeClusterRequest},
};

use super::{
    context::Context,
    findings::{Findings, problem},
    observation::StoredMirror,
    source_rules::{acls, any_acl, broker_configs},
};
use crate::mirror::source::Source;

/// `copied` has the ACLs of the source, if the mirror has read them to copy them.
pub(super) async fn compare(
    ctx: &Context,
    stored: &StoredMirror,
    copied: Option<&[AclCreation]>,
    findings: &mut Findings,
) {
    let ours = ctx.parts.replicas.live_config().now();
    let excluded = &stored.mirror.settings.excluded_principals;
    let denials = copied.into_iter().flatten();
    let (left_out, mut denials): (Vec<_>, Vec<_>) = denials
        .filter(|it| it.permission_type == DENY)
        .partition(|it| excluded.contains(&it.principal));
    findings.notes.extend(left_out.first().map(|it| {
        let principal = &it.principal;
        format!("{principal:.255} is excluded, so the DENY that it has in the source is not copied")
    }));
    denials.retain(|it| it.principal.starts_with(GROUP_PREFIX));
    if let Some(denial) = denials.first()
        && !ours.knows_groups()
    {
        let message = format!(
            "Laxer than the source: the DENY for {:.255} binds nobody here; give each listener \
             with OAUTHBEARER the source's sasl.oauthbearer.groups.claim.name",
            denial.principal
        );
        findings.problems.push(problem("LaxerThanSource", message));
    }
    let source = ctx.source(stored);
    let notes = Box::pin(of_source(
        &source,
        &ours,
        stored.mirror.settings.copies_acls,
    ))
    .await;
    findings.notes.extend(notes.into_iter().flatten());
}

/// Compares the source's ACLs and broker configs with ours. Sends only the requests that the
/// mirror's user is authorized for, so that the source logs no denial.
async fn of_source(source: &Source, ours: &Config, copies_acls: bool) -> Option<Vec<String>> {
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let connection = source.any_broker().await.ok()?;
    let cluster = connection.call(&request).await.ok()?;
    let may = |operation| allows(cluster.cluster_authorized_operations, operation) == Some(true);
    let mut notes = Vec::new();
    let authorization = ours.authorization.as_ref();
    if !copies_acls
        && authorization.is_none_or(|it| it.allow_without_rules)
        && may(Operation::Describe)
        && let Ok(Some(found)) = acls(&connection, &any_acl()).await
        && !found.is_empty()
    {
        let note = "the source has ACLs, which this mirror does not copy, and a topic without \
                    ACLs is open to everybody here";
        notes.push(note.to_owned());
    }
    if may(Operation::DescribeConfigs)
        && let Some(broker) = cluster.brokers.first().map(|it| it.broker_id)
        && let Ok(connection) = source.broker(broker).await
        && let Ok(Some(theirs)) = broker_configs(&connection, broker, Some(KEYS)).await
    {
        notes.extend(differences(&theirs, |key| ours.values_of(key)));
    }
    Some(notes)
}
