//! Makes and writes the status of a KafkaUser.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt};
use serde_json::json;

use super::{
    error::UserError,
    names::{is_tenant, namespace, principal},
    secret,
};
use crate::{
    cluster::Context,
    crd::{
        cluster::{KafkaCluster, KafkaClusterSpec},
        conditions::{ConditionStatus, Finding, Progress, READY, STALLED, conditions},
        user::{Credential, KafkaUser, KafkaUserStatus, Quotas},
        warnings::Warning,
    },
    credentials::{
        access::Access,
        served::{Served, accepts},
    },
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{events::announce, status::apply_status},
};

/// `Protected`: the brokers enforce ACLs, and every listener authenticates its clients.
const PROTECTED: &str = "Protected";

/// How long a new KafkaUser waits for a missing resource before it is stalled.
const PATIENCE: SignedDuration = SignedDuration::from_mins(1);

/// The progress of a user whose Secret and account are written.
pub(super) fn applied(user: &KafkaUser, cluster: &KafkaCluster, access: &Access) -> Progress {
    let specified = &cluster.spec.listeners;
    let served = access.served.listener_of(user, specified);
    let message = match served.filter(|it| it.is_settled && accepts(&it.listener, user)) {
        None if specified.iter().any(|it| accepts(it, user)) => {
            let message = "some brokers must restart before they have the user's listener";
            return waiting_for(cluster, message);
        }
        None if let Some(name) = &user.spec.listener => {
            return Progress::Stalled {
                reason: "NoListener",
                message: format!(
                    "the KafkaCluster has no listener {name} that accepts authentication: {}. \
                     Correct spec.listener, or remove it",
                    json!(user.spec.authentication)
                ),
                serving: false,
            };
        }
        Some(served) if let Some(secret) = secret::name(user) => format!(
            "the Secret {secret} has the credentials for the listener {}",
            served.listener.name
        ),
        _ if user.spec.group.is_some() => {
            format!("the operator manages the ACLs of {}", principal(user))
        }
        _ if user.spec.authentication == Credential::External => {
            format!(
                "the operator manages the ACLs and quotas of {}",
                principal(user)
            )
        }
        _ => {
            return Progress::Stalled {
                reason: "NoListener",
                message: format!(
                    "the user cannot log in: give the KafkaCluster a listener with \
                     authentication: {} and without clientAuthority",
                    json!(user.spec.authentication)
                ),
                serving: false,
            };
        }
    };
    if cluster.spec.authorization.enabled && !access.served.all_enforce_acls {
        let message = "the ACLs apply when all brokers run with authorization";
        return waiting_for(cluster, message);
    }
    let reason = "UserReady";
    Progress::Done { reason, message }
}

/// The progress of a user that waits for the brokers. It is stalled if their cluster is.
pub fn waiting_for(cluster: &KafkaCluster, message: &str) -> Progress {
    let mut conditions = cluster.status.iter().flat_map(|it| &it.conditions);
    if !conditions.any(|it| it.type_ == STALLED && it.status == ConditionStatus::True) {
        return Progress::Underway {
            reason: "WaitingForBrokers",
            message: message.to_owned(),
        };
    }
    Progress::Stalled {
        reason: "ClusterStalled",
        message: format!(
            "{message}, and the KafkaCluster is stalled: its owner must do what its status says"
        ),
        serving: false,
    }
}

/// Lets a new user wait before it is stalled. Resources that are applied together appear in any
/// order, and tools such as Flux give up at the first `Stalled`.
pub fn after_patience(progress: Progress, user: &KafkaUser, now: Timestamp) -> Progress {
    let created = user.creation_timestamp();
    let is_new = created.is_some_and(|it| now.duration_since(it.0) < PATIENCE);
    match progress {
        Progress::Stalled {
            reason, message, ..
        } if is_new => Progress::Underway { reason, message },
        progress => progress,
    }
}

/// Whether everybody may use a resource that has no ACL.
pub(super) fn is_open_without_acls(cluster: &KafkaClusterSpec) -> bool {
    let open = cluster.config.get("allow.everyone.if.no.acl.found");
    open.is_some_and(|it| it.to_string().trim().eq_ignore_ascii_case("true"))
}

/// The settings that do not give a user what it seems to ask for.
pub(super) fn warnings(user: &KafkaUser, cluster: &KafkaClusterSpec) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if is_tenant(user) && is_open_without_acls(cluster) {
        let message = "every user may use each resource without an ACL, so namespaces are not \
                       separated: remove allow.everyone.if.no.acl.found from the KafkaCluster";
        warnings.push(Warning::new("OpenWithoutAcls", message));
    }
    if principal(user) == "User:*" && user.spec.quotas != Quotas::default() {
        let message = "the name * stands for all users only in ACLs: remove spec.quotas, and set \
                       default quotas with kafka-configs.sh";
        warnings.push(Warning::new("QuotasWithoutEffect", message));
    }
    if user.spec.group.is_some() && user.spec.quotas != Quotas::default() {
        let message = "a group has no quotas: move spec.quotas to KafkaUsers for its members";
        warnings.push(Warning::new("QuotasWithoutEffect", message));
    }
    if user.spec.group.is_some() && !reads_groups(cluster) {
        let message = "the ACLs apply to nobody: set oauth.groupsClaim in a listener of the \
                       KafkaCluster";
        warnings.push(Warning::new("NoGroupsClaim", message));
    }
    warnings
}

fn reads_groups(cluster: &KafkaClusterSpec) -> bool {
    let mut providers = cluster.listeners.iter().filter_map(|it| it.oauth.as_ref());
    providers.any(|it| it.groups_claim.is_some())
        || cluster
            .config
            .keys()
            .any(|it| it.ends_with(".groups.claim.name"))
}

/// Whether the rights of users protect anything.
pub(super) fn protection(served: &Served) -> Finding {
    if !served.all_enforce_acls {
        let message = "every client may do everything: ACLs apply only when the KafkaCluster sets \
                       spec.authorization.enabled and all brokers run with this setting";
        return Finding::new(PROTECTED, false, "NoAuthorizer", message);
    }
    if served.has_open_listener {
        let message = "a broker has a listener without authentication: any client can connect \
                       there, with the rights and quotas of User:ANONYMOUS";
        return Finding::new(PROTECTED, false, "OpenListener", message);
    }
    let message = "every listener authenticates its clients, and the brokers enforce ACLs";
    Finding::new(PROTECTED, true, "AclsEnforced", message)
}

/// Gives a user a status without reconciling it.
pub async fn tell<B>(
    context: &Context<B>,
    user: &KafkaUser,
    progress: Progress,
) -> Result<(), UserError> {
    let facts = user.status.clone().unwrap_or_default();
    write(context, user, facts, progress.findings()).await
}

/// Shows an error that concerns all users. A ready user stays ready, because its credentials work.
pub async fn tell_failure<B>(
    context: &Context<B>,
    user: &KafkaUser,
    error: &UserError,
) -> Result<(), UserError> {
    let mut findings = error.progress().findings();
    findings.retain(|it| it.type_ != READY || !is_ready(user));
    write(
        context,
        user,
        user.status.clone().unwrap_or_default(),
        findings,
    )
    .await
}

/// Whether the user's present specification is applied.
pub fn is_ready(user: &KafkaUser) -> bool {
    let mut conditions = user.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|it| {
        it.type_ == READY
            && it.status == ConditionStatus::True
            && it.observed_generation == user.metadata.generation
    })
}

/// Writes the status if it has changed. `facts` has the fields about the Secret and the listener.
pub(super) async fn write<B>(
    context: &Context<B>,
    user: &KafkaUser,
    facts: KafkaUserStatus,
    findings: Vec<Finding>,
) -> Result<(), UserError> {
    let earlier = user.status.clone().unwrap_or_default();
    let generation = user.metadata.generation;
    let mut conditions = conditions(&earlier.conditions, findings, generation, (context.now)());
    // The order must not depend on the findings, or equal conditions would be written again.
    let position = |type_: &str| earlier.conditions.iter().position(|it| it.type_ == type_);
    conditions.sort_by_key(|it| position(&it.type_).unwrap_or(usize::MAX));
    let status = KafkaUserStatus {
        observed_generation: generation,
        principal: Some(principal(user)),
        conditions,
        ..facts
    };
    if status == earlier {
        return Ok(());
    }
    match apply_status(&context.client, user, FIELD_MANAGER, json!(status)).await {
        Ok(false) => return Ok(()),
        Err(error) => {
            let object = format!(
                "status of the KafkaUser {}/{}",
                namespace(user),
                user.name_any()
            );
            return Err(UserError::of_request(object, error));
        }
        Ok(true) => {}
    }
    let reference = user.object_ref(&());
    announce(
        &context.recorder,
        &reference,
        &earlier.conditions,
        &status.conditions,
    )
    .await;
    Ok(())
}
