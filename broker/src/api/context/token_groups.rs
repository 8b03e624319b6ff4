//! Admits the groups of an OAuth token.

use odradek_metadata::authorization::GROUP_PREFIX;
use odradek_security::oauth::token::{Claims, TokenError};

use super::{RequestContext, Services, sasl_session::SaslRules};

/// Passes the result of a token's check through, and counts a refusal of its groups.
pub(in crate::api) fn admit(
    ctx: &RequestContext,
    verified: Result<Claims, TokenError>,
) -> Result<Claims, TokenError> {
    if let Err(TokenError::Groups(error)) = &verified {
        let metrics = &ctx.services.metrics;
        metrics.groups_refused(&ctx.connection.listener, error.reason());
    }
    verified
}

/// Warns if the listener's claim gives effect to stored ACLs, which may be old or mirrored.
pub(crate) fn announce(services: &Services, listener: &str, rules: &SaslRules) {
    let oauth = rules.config.oauth.as_ref();
    let Some(claim) = oauth.and_then(|it| it.rules.groups_claim.as_deref()) else {
        return;
    };
    let image = services.metadata.image();
    let principals = image.acls.iter().map(|(_, rule)| &rule.principal);
    let acls = principals.filter(|it| it.starts_with(GROUP_PREFIX)).count();
    if 0 < acls && services.authorizer.is_some() {
        tracing::warn!(
            listener,
            claim,
            acls,
            "the stored ACLs for Group: principals apply to tokens; if the claim is new, review \
             them with kafka-acls.sh --list"
        );
    }
}
