//! Who may do what: one check for each API, before its handler sees the request.
//!
//! A request implements [`Guarded`] in one of the files here. What the client may not do is taken
//! out of the request, and what is said about it is put into the response, so that handlers know
//! nothing of rights. An API without a check does not compile: the dispatch in [`super`] asks for
//! one.
//!
//! - `cluster`: APIs about the cluster as a whole
//! - `configs`: configuration of topics, brokers and groups
//! - `groups`: consumer groups and their positions
//! - `topics`: topics and their records
//! - `transactions`: transactional ids
//!
//! The decisions themselves are made in [`odradek_metadata::authorization`].
//!
//! **Invariant:** what brokers ask each other is not judged here. Who is a broker is: only a
//! principal with ClusterAction may introduce itself as one.

mod cluster;
mod configs;
mod groups;
mod topics;
mod transactions;

use std::{net::IpAddr, sync::Arc};

use odradek_metadata::{
    MetadataImage,
    authorization::{Asker, Decision},
};
use odradek_protocol::{
    acl::{CLUSTER_NAME, Operation, ResourceType},
    request::Request,
};
use uuid::Uuid;

use super::{authorized_operations, context::RequestContext};

/// A request that is judged before it is served.
pub(super) trait Guarded: Request {
    /// Takes out of the request what the client may not do.
    fn guard(&mut self, judge: &Judge) -> Verdict<Self::Response>;
}

/// What comes of judging a request.
pub(super) enum Verdict<R> {
    /// What is left of the request may be served.
    Serve,
    /// The same; the response has to be amended.
    Amend(Box<dyn FnOnce(&mut R) + Send>),
    /// Nothing may be served. This is the answer.
    Refuse(R),
}

/// One client's rights as of one moment.
pub(super) struct Judge {
    ctx: RequestContext,
    image: Arc<MetadataImage>,
    principal: String,
    host: IpAddr,
}

/// Judges a request. Without an authorizer everybody may do everything, and brokers may anyway.
pub(super) fn guard<R: Guarded>(ctx: &RequestContext, request: &mut R) -> Verdict<R::Response> {
    if ctx.services.authorizer.is_none() || ctx.connection.broker.get().is_some() {
        return Verdict::Serve;
    }
    request.guard(&Judge::new(ctx))
}

/// Whether the client may be a broker of this cluster.
pub(super) fn may_be_broker(ctx: &RequestContext) -> bool {
    ctx.services.authorizer.is_none() || Judge::new(ctx).may_to_cluster(Operation::ClusterAction)
}

impl Judge {
    fn new(ctx: &RequestContext) -> Self {
        Self {
            image: ctx.services.metadata.image(),
            principal: ctx.connection.principal().to_string(),
            host: ctx.connection.peer.ip().to_canonical(),
            ctx: ctx.clone(),
        }
    }

    fn asker(&self) -> Asker<'_> {
        Asker {
            principal: &self.principal,
            host: self.host,
        }
    }

    /// Whether the client may do that. Nothing is said about a no, which need not be one to the
    /// whole request.
    fn could(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.decide(operation, resource_type, name).is_ok()
    }

    /// A no comes with the decision behind it.
    fn decide(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Result<(), Decision> {
        let Some(authorizer) = self.ctx.services.authorizer.as_ref() else {
            return Ok(());
        };
        authorizer.decide(&self.image, self.asker(), operation, resource_type, name)
    }

    /// The same, and a no is counted and told in the log.
    fn may(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        let decided = self.decide(operation, resource_type, name);
        if let Err(decision) = &decided {
            self.report(operation, resource_type, name, decision);
        }
        decided.is_ok()
    }

    fn may_to_cluster(&self, operation: Operation) -> bool {
        self.may(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn could_to_cluster(&self, operation: Operation) -> bool {
        self.could(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn cluster_operations(&self, asked: i32) -> i32 {
        self.operations(asked, ResourceType::Cluster, CLUSTER_NAME)
    }

    fn may_to_topic(&self, operation: Operation, name: &str) -> bool {
        self.may(operation, ResourceType::Topic, name)
    }

    /// The same for a topic named by its id. One that does not exist is left to the handler.
    fn may_to_topic_with_id(&self, operation: Operation, id: Uuid) -> bool {
        let topic = self.image.topic_by_id(id);
        topic.is_none_or(|topic| self.may_to_topic(operation, &topic.name))
    }

    fn may_to_group(&self, operation: Operation, id: &str) -> bool {
        self.may(operation, ResourceType::Group, id)
    }

    /// Whether there is any resource of that type to which the client may do that.
    fn may_somewhere(&self, operation: Operation, resource_type: ResourceType) -> bool {
        // Kafka asks for a name that nobody has, so that super users have every right.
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
        let services = &self.ctx.services;
        services
            .metrics
            .denied(operation.name(), resource_type.name());
        let authorizer = services.authorizer.as_ref();
        if let Some(left_out) = authorizer.and_then(|authorizer| authorizer.denials.permit()) {
            tracing::warn!(
                principal = format!("{:.255}", self.principal),
                host = %self.host,
                operation = operation.name(),
                resource_type = resource_type.name(),
                resource = format!("{name:.255}"),
                client_id = self.ctx.client_id,
                reason = %decision,
                "denied{left_out}"
            );
        }
    }

    /// Which of the operations in a bit field the client may do (KIP-430).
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

    /// The same rights later, when the response is there.
    fn for_later(&self) -> Self {
        Self {
            ctx: self.ctx.clone(),
            image: Arc::clone(&self.image),
            principal: self.principal.clone(),
            host: self.host,
        }
    }
}

/// Takes out what must not stay, and gives it back.
fn take_out<T>(all: &mut Vec<T>, mut may_stay: impl FnMut(&T) -> bool) -> Vec<T> {
    all.extract_if(.., |one| !may_stay(one)).collect()
}

/// Serves what is left, and tells the client about what was taken out, if anything was.
fn amended<T: Send + 'static, R>(
    taken_out: Vec<T>,
    tell: impl FnOnce(&mut R, Vec<T>) + Send + 'static,
) -> Verdict<R> {
    if taken_out.is_empty() {
        return Verdict::Serve;
    }
    Verdict::Amend(Box::new(move |response| tell(response, taken_out)))
}
