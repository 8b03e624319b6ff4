//! The keys of a listener whose clients get their credentials from another system.

use std::fmt::Write as _;

use crate::{
    crd::listener_options::Oauth,
    pki::authority::{BROKERS_SUBJECT, OPERATOR_SUBJECT},
};

/// The keys for tokens, after `listener.name.NAME.oauthbearer.`. This prefix wins over all others.
///
/// The provider's CAs are text and not a file, because the check in the operator's pod
/// would open that file.
pub(super) fn oauth(oauth: &Oauth, authorities: Option<&String>) -> Vec<(&'static str, String)> {
    let option = authorities.map(|pem| {
        let pem = pem.trim().replace('\n', " ");
        format!(" ssl.truststore.certificates=\"{pem}\"")
    });
    let jaas = format!(
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required{};",
        option.unwrap_or_default()
    );
    let claim = oauth.user_name_claim.as_deref().unwrap_or("sub");
    let audiences = oauth.audiences.join(",");
    let mut keys = vec![
        ("sasl.jaas.config", jaas),
        ("sasl.oauthbearer.expected.audience", audiences),
        ("sasl.oauthbearer.expected.issuer", oauth.issuer.clone()),
        ("sasl.oauthbearer.jwks.endpoint.url", oauth.jwks_url.clone()),
        ("sasl.oauthbearer.sub.claim.name", claim.to_owned()),
    ];
    if let Some(groups) = &oauth.groups_claim {
        keys.push(("sasl.oauthbearer.groups.claim.name", groups.clone()));
    }
    keys
}

/// The mapping rule for certificates of a foreign CA, which may sign any subject. The rule
/// matches no broker, no operator and none of `super_users`, and
/// a broker refuses a subject that matches no rule.
pub(super) fn rule_without_super_users(super_users: &[String]) -> String {
    let specified = super_users.iter();
    let specified = specified.filter_map(|it| it.trim().strip_prefix("User:"));
    let own = [BROKERS_SUBJECT, OPERATOR_SUBJECT].into_iter();
    let subjects: Vec<_> = own.chain(specified).map(literal).collect();
    format!("RULE:^(?!(?:{})$)(.+)$/$1/", subjects.join("|"))
}

/// A pattern that matches only this text, and has no character that ends a rule.
fn literal(text: &str) -> String {
    let mut pattern = String::new();
    for character in text.chars() {
        if character.is_ascii_alphanumeric() || "=,".contains(character) {
            pattern.push(character);
        } else {
            write!(pattern, r"\x{{{:x}}}", u32::from(character)).expect("a String takes all text");
        }
    }
    pattern
}
