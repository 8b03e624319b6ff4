//! The keys with which a listener checks OAuth tokens.

pub(super) const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
pub(super) const CLOCK_SKEW: &str = "sasl.oauthbearer.clock.skew.seconds";
pub(super) const GROUPS_CLAIM: &str = "sasl.oauthbearer.groups.claim.name";
pub(super) const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
pub(super) const JWKS_REFRESH: &str = "sasl.oauthbearer.jwks.endpoint.refresh.ms";
pub(super) const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
pub(super) const SUBJECT_CLAIM: &str = "sasl.oauthbearer.sub.claim.name";
pub(super) const VALIDATOR: &str = "sasl.oauthbearer.jwt.validator.class";
