//! Builds the *fence* for a topic in a Kafka source cluster: an ACL that denies Write to everybody.
//! It stops the producers, so that the mirror can copy the last records before it makes its copy
//! writable. The fence is refused if it would have no effect, or could lock out consumers.

use odradek_metadata::decide::mirror::access::fence;
use odradek_protocol::{
    acl::ResourceType,
    messages::{create_acls::AclCreation, mirror::MirrorProblem},
};

use super::findings::problem;
use crate::acls::covers;

/// The remedy in messages about an impossible fence.
pub const WITHOUT_FENCE: &str = "stop the producers and promote without a fence";

/// `present` has the source's ACLs; `None` if it has no authorizer.
pub fn acl_for(topic: &str, present: Option<&[AclCreation]>) -> Result<AclCreation, MirrorProblem> {
    let applies = |acl| covers(acl, ResourceType::Topic, topic);
    let message = match present {
        Some(present) if present.iter().any(applies) => return Ok(fence(topic)),
        Some(_) => format!(
            "{topic} has no ACL in the source, and with allow.everyone.if.no.acl.found a first one \
             would lock out its readers; see `odradek mirror check --fence-source`, or \
             {WITHOUT_FENCE}"
        ),
        None => format!("the source has no authorizer; {WITHOUT_FENCE}"),
    };
    Err(problem("FenceImpossible", message))
}
