//! `/v1/why-denied` on the admin port: the authorizer's decision, and the ACL behind it.
//!
//! ```text
//! GET /v1/why-denied?principal=User:alice&operation=Write&resource=Topic:orders&host=10.0.0.7
//! ```
//! `host` is optional. Without it the answer is for a client whose address is in no ACL. A query is
//! neither logged nor counted as a denial. Each `group=NAME` adds a group of the user.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use axum::{
    Json, Router,
    extract::{RawQuery, State},
    http::StatusCode,
    routing::get,
};
use odradek_config::security::Authorization;
use odradek_metadata::{
    AclsImage,
    authorization::{Asker, Decision, GROUP_PREFIX},
};
use odradek_protocol::acl::{CLUSTER_NAME, DENY, Operation, PREFIXED, ResourceType};
use serde::Serialize;

use crate::api::context::Services;

/// The parameters of a request.
#[derive(Debug)]
struct Question {
    principal: String,
    groups: Vec<String>,
    host: IpAddr,
    operation: Operation,
    resource_type: ResourceType,
    name: String,
}

/// The response. Fields are never removed.
#[derive(Debug, Serialize)]
pub(crate) struct Explanation {
    allowed: bool,
    reason: String,
    /// The ACL that decided, if one did.
    acl: Option<Acl>,
}

/// An ACL, with the field names of `kafka-acls.sh --list`.
#[derive(Debug, Serialize)]
struct Acl {
    resource_type: &'static str,
    name: String,
    pattern_type: &'static str,
    principal: String,
    host: String,
    operation: &'static str,
    permission_type: &'static str,
}

/// The route. See the module's documentation.
pub(super) fn routes(services: Arc<Services>) -> Router {
    Router::new()
        .route("/v1/why-denied", get(answer))
        .with_state(services)
}

async fn answer(
    State(services): State<Arc<Services>>,
    RawQuery(query): RawQuery,
) -> Result<Json<Explanation>, (StatusCode, String)> {
    let explained = explain(&services, &query.unwrap_or_default()).map(Json);
    explained.map_err(|usage| (StatusCode::BAD_REQUEST, format!("{usage}\n")))
}

/// Answers a query string. The error shows how to write the invalid parameter.
pub(crate) fn explain(services: &Services, query: &str) -> Result<Explanation, &'static str> {
    let authorization = services.config.authorization.as_ref();
    Ok(Question::parse(query)?.explain(authorization, &services.metadata.image().acls))
}

impl Question {
    /// The error shows how to write the invalid parameter.
    fn parse(query: &str) -> Result<Self, &'static str> {
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(query.as_bytes()).collect();
        let parameter = |name: &str| parameters.get(name).map_or("", |value| &**value);
        let principal = parameter("principal");
        if !principal.contains(':') {
            return Err("specify a principal with its type: principal=User:alice");
        }
        let mut operations = Operation::ALL.iter().copied();
        let operation = operations.find(|it| is_same_name(it.name(), parameter("operation")));
        let resource = parameter("resource");
        let (kind, name) = resource.split_once(':').unwrap_or((resource, ""));
        let mut types = ResourceType::ALL.iter().copied();
        let (resource_type, name) = match types.find(|it| is_same_name(it.name(), kind)) {
            Some(ResourceType::Cluster) => (ResourceType::Cluster, CLUSTER_NAME),
            Some(resource_type) if !name.is_empty() => (resource_type, name),
            _ => return Err("specify a resource: resource=Topic:orders, Group:billing or Cluster"),
        };
        let host: IpAddr = match parameter("host") {
            "" => Ipv4Addr::UNSPECIFIED.into(),
            host => host
                .parse()
                .map_err(|_| "specify the host by its address: host=10.0.0.7")?,
        };
        Ok(Self {
            principal: principal.to_owned(),
            groups: groups(query),
            host: host.to_canonical(),
            operation: operation.ok_or("specify one of Kafka's operations: operation=Write")?,
            resource_type,
            name: name.to_owned(),
        })
    }

    fn explain(&self, authorization: Option<&Authorization>, acls: &AclsImage) -> Explanation {
        let allowed_because = |reason: &str| Explanation {
            allowed: true,
            reason: reason.to_owned(),
            acl: None,
        };
        let Some(authorization) = authorization else {
            return allowed_because("this broker has no authorizer");
        };
        if authorization.super_users.contains(&self.principal) {
            return allowed_because("the principal is in super.users");
        }
        let asker = Asker {
            principal: &self.principal,
            groups: &self.groups,
            host: self.host,
        };
        let decision = acls.decide(asker, self.operation, self.resource_type, &self.name);
        let allowed = decision.is_yes(authorization.allow_without_rules);
        let reason = match decision {
            Decision::NoRule => format!("{decision}, and allow.everyone.if.no.acl.found={allowed}"),
            _ => decision.to_string(),
        };
        let acl = Acl::behind(&decision, self.resource_type);
        Explanation {
            allowed,
            reason,
            acl,
        }
    }
}

impl Acl {
    fn behind(decision: &Decision, resource_type: ResourceType) -> Option<Self> {
        let (Decision::AllowedBy(pattern, rule) | Decision::DeniedBy(pattern, rule)) = decision
        else {
            return None;
        };
        let is_prefixed = pattern.pattern_type == PREFIXED;
        let denies = rule.permission == DENY;
        Some(Self {
            resource_type: resource_type.name(),
            name: pattern.name.to_string(),
            pattern_type: if is_prefixed { "PREFIXED" } else { "LITERAL" },
            principal: rule.principal.to_string(),
            host: rule.host.to_string(),
            operation: Operation::from_number(rule.operation).map_or("ALL", Operation::name),
            permission_type: if denies { "DENY" } else { "ALLOW" },
        })
    }
}

/// The sorted principals of the parameters `group`, which may have the prefix already.
fn groups(query: &str) -> Vec<String> {
    let mut groups = Vec::new();
    for (_, name) in form_urlencoded::parse(query.as_bytes()).filter(|it| it.0 == "group") {
        let name: &str = &name;
        groups.push(
            [
                GROUP_PREFIX,
                name.strip_prefix(GROUP_PREFIX).unwrap_or(name),
            ]
            .concat(),
        );
    }
    groups.sort_unstable();
    groups
}

/// Kafka writes `DESCRIBE_CONFIGS` in its output and `DescribeConfigs` in its options.
fn is_same_name(name: &str, given: &str) -> bool {
    name.eq_ignore_ascii_case(given) || name.replace('_', "").eq_ignore_ascii_case(given)
}
