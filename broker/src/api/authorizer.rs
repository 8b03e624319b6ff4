//! The authorizer: the ACLs of the metadata together with this broker's super users and default.

use std::collections::BTreeSet;

use odradek_metadata::{
    MetadataImage,
    authorization::{Asker, Decision},
};
use odradek_protocol::acl::{Operation, ResourceType};

use crate::{config::security::Authorization, telemetry::log_limiter::LogLimiter};

/// Decides about requests, if the configuration asks for that.
#[derive(Debug)]
pub(crate) struct Authorizer {
    super_users: BTreeSet<String>,
    allow_without_rules: bool,
    /// Lines about what was denied.
    pub(super) denials: LogLimiter,
}

impl Authorizer {
    /// What the configuration says.
    pub(crate) fn new(config: &Authorization) -> Self {
        Self {
            super_users: config.super_users.clone(),
            allow_without_rules: config.allow_without_rules,
            denials: LogLimiter::default(),
        }
    }

    /// Decides. A no comes with the decision behind it.
    pub(crate) fn decide(
        &self,
        image: &MetadataImage,
        asker: Asker<'_>,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Result<(), Decision> {
        if self.super_users.contains(asker.principal) {
            return Ok(());
        }
        let decision = image.acls.decide(asker, operation, resource_type, name);
        if decision.is_yes(self.allow_without_rules) {
            return Ok(());
        }
        Err(decision)
    }
}
