//! The decisions of a judge in the audit log: denials, accesses, and the ACL behind a change.

use odradek_metadata::authorization::Decision;
use odradek_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};

use super::Judge;
use crate::{
    api::{
        context::{Check, RequestContext},
        forward,
    },
    audit::event::{Event, Kind},
};

/// Why the client has a right to a resource, or else to the cluster.
pub(in crate::api) fn explain_grant(
    ctx: &RequestContext,
    right: Operation,
    resource: Option<(&str, &str)>,
) -> Option<String> {
    let judge = Judge::new(ctx)?;
    let own = resource.and_then(|(kind, name)| {
        let kind = ResourceType::ALL.iter().find(|it| it.name() == kind)?;
        judge.grant(right, *kind, name)
    });
    own.or_else(|| judge.grant(right, ResourceType::Cluster, CLUSTER_NAME))
}

impl Judge {
    /// A request is judged for its preview and for its handler, and only one of them counts. The
    /// handler of a forwarded request runs elsewhere, and perhaps several times.
    fn is_recorded(&self, kind: Kind) -> bool {
        self.ctx.services.audit.wants(kind)
            && match self.ctx.check {
                Check::Enforce => !forward::is_for_controller(self.ctx.api),
                Check::Preview => forward::is_for_controller(self.ctx.api),
                Check::DenyAll => false,
            }
    }

    pub(super) fn record_denial(
        &self,
        right: Operation,
        kind: ResourceType,
        name: &str,
        decision: &Decision,
    ) {
        if self.is_recorded(Kind::Denial) {
            let mut event = Event::new(Kind::Denial, self.ctx.actor(), self.ctx.api.name());
            event.acl = Some(decision.to_string().into());
            self.ctx
                .services
                .audit
                .record(event.on(right, kind.name(), name));
        }
    }

    pub(super) fn record_access(&self, right: Operation, kind: ResourceType, name: &str) {
        let ctx = &self.ctx;
        if matches!(right, Operation::Read | Operation::Write) && self.is_recorded(Kind::Access) {
            let access = (ctx.api.number(), right.number(), kind.number(), name);
            ctx.connection.accesses.note(access, || {
                let mut event = Event::new(Kind::Access, ctx.actor(), ctx.api.name());
                event.acl = self.grant(right, kind, name).map(Into::into);
                ctx.services
                    .audit
                    .record(event.on(right, kind.name(), name))
            });
        }
    }

    fn grant(&self, right: Operation, kind: ResourceType, name: &str) -> Option<String> {
        let authorization = self.ctx.services.config.authorization.as_ref()?;
        if authorization.super_users.contains(&self.principal) {
            return Some("super.users".to_owned());
        }
        match self.image.acls.decide(self.asker(), right, kind, name) {
            decision @ Decision::AllowedBy(..) => Some(decision.to_string()),
            Decision::NoRule if authorization.allow_without_rules => {
                Some("allow.everyone.if.no.acl.found".to_owned())
            }
            _ => None,
        }
    }
}
