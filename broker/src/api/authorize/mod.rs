//! Authorization: one check for each API, before its handler sees the request.
//!
//! Each request implements [`Guarded`] in one of the files here. The check removes the denied parts
//! from the request, and adds their errors to the response. So handlers know nothing about ACLs.
//! An API without a check does not compile, because the dispatch in [`super`] needs the trait.
//!
//! - `backup`: restores, and questions about the backup
//! - `cluster`: APIs about the cluster as a whole
//! - `configs`: configuration of topics, brokers and groups
//! - `events`: denials and accesses for the audit log
//! - `fetch`: an exception, because a fetch session reads topics that its request omits
//! - `groups`: classic groups, and committed offsets
//! - `consumer_groups`: the members of consumer groups and share groups
//! - `mirrors`: the changes and the status of mirrors
//! - `queues`: the records and the stored state of share groups
//! - `share_offsets`: the start offsets of share groups
//! - `topics`: topics and their records
//! - `transactions`: transactional ids
//!
//! The decisions themselves are made in [`odradek_metadata::authorization`].
//!
//! **Invariant:** every request on a client listener is checked, even a request from a broker. Only
//! brokers on the controller listener are exempt, after they have passed the ClusterAction check.

pub(super) mod authorized_operations;
mod backup;
mod cluster;
mod configs;
mod consumer_groups;
mod events;
mod fetch;
mod groups;
mod mirrors;
mod queues;
mod share_offsets;
mod topics;
mod transactions;

use std::{net::IpAddr, sync::Arc};

use odradek_metadata::{
    MetadataImage,
    authorization::{Asker, Decision},
};
use odradek_protocol::{
    ErrorCode,
    acl::{CLUSTER_NAME, Operation, ResourceType},
    request::Request,
};
use uuid::Uuid;

use super::context::{Check, RequestContext};
use crate::audit::event::Kind;
pub(super) use consumer_groups::visible_topics;
pub(super) use events::explain_grant;
pub(super) use fetch::readable_topics;
pub(super) use queues::ShareRights;

/// A request that is authorized before it is served.
pub(super) trait Guarded: Request {
    /// Removes the denied parts from the request.
    fn guard(&mut self, judge: &Judge) -> AccessDecision<Self::Response>;
}

/// The result of authorizing a request.
pub(super) enum AccessDecision<R> {
    /// Serve the remaining parts of the request.
    Serve,
    /// Serve the remaining parts, then apply this function to the response.
    Amend(Box<dyn FnOnce(&mut R) + Send>),
    /// Serve nothing, and send this response.
    Refuse(R),
}

/// One client's rights at the start of a request.
#[derive(Clone)]
pub(super) struct Judge {
    ctx: RequestContext,
    image: Arc<MetadataImage>,
    principal: String,
    groups: Arc<[String]>,
    host: IpAddr,
}

/// Checks a request. Without an authorizer everything is allowed.
pub(super) fn guard<R: Guarded>(
    ctx: &RequestContext,
    request: &mut R,
) -> AccessDecision<R::Response> {
    Judge::new(ctx).map_or(AccessDecision::Serve, |judge| request.guard(&judge))
}

/// Whether the client is allowed to act as a broker of this cluster.
pub(super) fn may_be_broker(ctx: &RequestContext) -> bool {
    Judge::new(ctx).is_none_or(|judge| judge.may_to_cluster(Operation::ClusterAction))
}

/// Whether the client may change the configs of a group. A denial is not logged.
pub(super) fn could_configure_group(ctx: &RequestContext, group: &str) -> bool {
    Judge::new(ctx).is_none_or(|it| it.could(Operation::AlterConfigs, ResourceType::Group, group))
}

/// Whether the client may list the ACLs. A denial is not logged.
pub(super) fn could_describe_cluster(ctx: &RequestContext) -> bool {
    let judge = Judge::new(ctx);
    judge.is_none_or(|it| it.could(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME))
}

impl Judge {
    /// `None` if the client needs no check.
    fn new(ctx: &RequestContext) -> Option<Self> {
        let services = &ctx.services;
        let is_needed = services.authorizer.is_some()
            || ctx.check == Check::DenyAll
            || services.audit.wants(Kind::Access) && ctx.connection.broker.get().is_none();
        if !is_needed || ctx.connection.is_privileged(&services.config) {
            return None;
        }
        Some(Self {
            image: ctx.services.metadata.image(),
            principal: ctx.connection.principal().to_string(),
            groups: ctx.connection.groups(),
            host: ctx.connection.peer.ip().to_canonical(),
            ctx: ctx.clone(),
        })
    }

    fn asker(&self) -> Asker<'_> {
        Asker {
            principal: &self.principal,
            groups: &self.groups,
            host: self.host,
        }
    }

    /// Whether the operation is allowed. A denial is not counted or logged. Use this for filters,
    /// and where another right is also sufficient.
    fn could(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.decide(operation, resource_type, name).is_ok()
    }

    /// The error has the reason for the denial.
    fn decide(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Result<(), Decision> {
        if self.ctx.check == Check::DenyAll && operation != Operation::Describe {
            return Err(Decision::NoRuleCounts);
        }
        let Some(authorizer) = self.ctx.services.authorizer.as_ref() else {
            return Ok(());
        };
        authorizer.decide(&self.image, self.asker(), operation, resource_type, name)
    }

    /// Whether the operation is allowed. A denial is counted and logged.
    fn may(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        let decided = self.decide(operation, resource_type, name);
        match &decided {
            Ok(()) => self.record_access(operation, resource_type, name),
            Err(decision) => self.report(operation, resource_type, name, decision),
        }
        decided.is_ok()
    }

    fn may_to_cluster(&self, operation: Operation) -> bool {
        self.may(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn could_to_cluster(&self, operation: Operation) -> bool {
        self.could(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// A client learns its rights to the cluster only if it may describe the cluster.
    fn cluster_operations(&self, asked: i32) -> i32 {
        if asked != authorized_operations::NOT_ASKED && !self.could_to_cluster(Operation::Describe)
        {
            return 0;
        }
        self.operations(asked, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn may_to_topic(&self, operation: Operation, name: &str) -> bool {
        self.may(operation, ResourceType::Topic, name)
    }

    /// Checks a topic that is named by its id, or by `name` if the id is nil.
    ///
    /// An unknown id is an error here, and must not reach the handler: the partitions of a deleted
    /// topic outlive its metadata for a moment.
    fn check_topic(&self, operation: Operation, name: &str, id: Uuid) -> Result<(), ErrorCode> {
        let name = match self.image.topic_by_id(id) {
            Some(topic) => &*topic.name,
            None if id.is_nil() => name,
            None => return Err(ErrorCode::UnknownTopicId),
        };
        if self.may_to_topic(operation, name) {
            Ok(())
        } else {
            Err(ErrorCode::TopicAuthorizationFailed)
        }
    }

    fn may_to_group(&self, operation: Operation, id: &str) -> bool {
        self.may(operation, ResourceType::Group, id)
    }

    /// Whether the client may do `operation` on at least one resource of this type.
    fn may_somewhere(&self, operation: Operation, resource_type: ResourceType) -> bool {
        // Like Kafka, check a dummy name first, so that super users pass.
        self.could(operation, resource_type, "hardcode")
            || self
                .image
                .acls
                .allows_somewhere(self.asker(), operation, resource_type)
    }

    fn report(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
        decision: &Decision,
    ) {
        self.record_denial(operation, resource_type, name, decision);
        if self.ctx.check != Check::Enforce {
            return;
        }
        let services = &self.ctx.services;
        services
            .metrics
            .denied(operation.name(), resource_type.name());
        let permit = if resource_type == ResourceType::TransactionalId {
            // The denial of one user must not hide the denial of another.
            let key = (name, &self.principal, operation.name());
            services.refused_transactions.permit(key)
        } else {
            let authorizer = services.authorizer.as_ref();
            authorizer.and_then(|authorizer| authorizer.denials.permit())
        };
        if let Some(left_out) = permit {
            tracing::warn!(
                principal = format!("{:.255}", self.principal),
                host = %self.host,
                operation = operation.name(),
                resource_type = resource_type.name(),
                resource = format!("{name:.255}"),
                client_id = self.ctx.client_id.as_ref().map(|id| format!("{id:.255}")),
                reason = %decision,
                "denied{left_out}"
            );
        }
    }

    /// Reduces the bit field `asked` to the operations that the client may do (KIP-430).
    fn operations(&self, asked: i32, resource_type: ResourceType, name: &str) -> i32 {
        if asked == authorized_operations::NOT_ASKED {
            return asked;
        }
        let all = Operation::ALL.iter();
        let is_asked = |it: &&Operation| asked & (1 << it.number()) != 0;
        let allowed = all
            .filter(is_asked)
            .filter(|it| self.could(**it, resource_type, name));
        allowed.fold(0, |field, operation| field | 1 << operation.number())
    }
}

/// Removes and returns the denied items.
fn take_out<T>(all: &mut Vec<T>, mut may_stay: impl FnMut(&T) -> bool) -> Vec<T> {
    all.extract_if(.., |one| !may_stay(one)).collect()
}

/// Removes the items that fail the check, and returns them with their errors.
fn take_out_failed<T>(
    all: &mut Vec<T>,
    check: impl Fn(&T) -> Result<(), ErrorCode>,
) -> Vec<(T, ErrorCode)> {
    let mut codes = Vec::new();
    let failed = take_out(all, |one| {
        check(one).map_err(|code| codes.push(code)).is_ok()
    });
    failed.into_iter().zip(codes).collect()
}

/// Serves the rest of a request. `tell` adds the errors of the denied items to the response.
fn amended<T: Send + 'static, R>(
    taken_out: Vec<T>,
    tell: impl FnOnce(&mut R, Vec<T>) + Send + 'static,
) -> AccessDecision<R> {
    if taken_out.is_empty() {
        return AccessDecision::Serve;
    }
    AccessDecision::Amend(Box::new(move |response| tell(response, taken_out)))
}
