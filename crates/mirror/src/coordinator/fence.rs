//! Whether an ACL can fence a topic of the source.

use odradek_metadata::decide::mirror::access::fence;
use odradek_protocol::{
    acl::{EVERY_NAME, PREFIXED, ResourceType},
    messages::{create_acls::AclCreation, mirror::MirrorProblem},
};

use super::findings::problem;

pub const WITHOUT_FENCE: &str = "stop the producers and promote without a fence";

/// The fence for a topic of a source that has the ACLs `present`, or no authorizer.
pub fn acl_for(topic: &str, present: Option<&[AclCreation]>) -> Result<AclCreation, MirrorProblem> {
    let applies = |acl: &AclCreation| {
        let name = acl.resource_name.as_str();
        acl.resource_type == ResourceType::Topic.number()
            && match acl.resource_pattern_type {
                PREFIXED => topic.starts_with(name),
                _ => name == topic || name == EVERY_NAME,
            }
    };
    let message = match present {
        Some(present) if present.iter().any(applies) => return Ok(fence(topic)),
        Some(_) => format!(
            "{topic} has no ACL in the source, and with allow.everyone.if.no.acl.found a first one \
             would lock out its readers; add an ALLOW for them there, or {WITHOUT_FENCE}"
        ),
        None => format!("the source has no authorizer; {WITHOUT_FENCE}"),
    };
    Err(problem("FenceImpossible", message))
}
