//! Maps authentication, authorization and the CAs. It refuses each check that we cannot make.

use serde_json::{Value, json};

use super::{
    secrets::Copies,
    source::{Field, put},
};

/// Strimzi's defaults for `validityDays` and `renewalDays`.
const DEFAULT_DAYS: (usize, usize) = (365, 30);

/// The limit of `certificates.validity`.
const VALIDITY_DAYS_MAX: usize = 1825;

/// The fields of OAuth that have no part in accepting a signed token.
const OAUTH_TUNING: [&str; 9] = [
    "clientSecret",
    "connectTimeoutSeconds",
    "enableECDSA",
    "enableMetrics",
    "failFast",
    "httpRetries",
    "httpRetryPauseMs",
    "jwksMinRefreshPauseSeconds",
    "readTimeoutSeconds",
];

/// `spec.authorization`
pub(super) fn authorization(from: &Field<'_>) -> Value {
    if !from.is_set() {
        return Value::Null;
    }
    if from.get("type").take() != "simple" {
        from.refuse("only the type simple is supported: write its rules as ACLs of KafkaUsers");
    }
    let mut authorization = json!({ "enabled": true });
    let users = from.get("superUsers").texts();
    put(
        &mut authorization,
        "superUsers",
        users
            .iter()
            .map(|it| format!("User:{it}"))
            .collect::<Value>(),
    );
    authorization
}

/// Sets the authentication of a listener, and its keys in `config`.
pub(super) fn authentication(from: &Field<'_>, listener: &mut Value, config: &mut Value) {
    if !from.is_set() {
        return;
    }
    if from.get("type").take() == "custom" {
        return from.refuse(
            "Java plugins cannot run here: convert without this listener, and add it to the \
             result with oauth or clientAuthority",
        );
    }
    let types = [
        ("scram-sha-512", "scram"),
        ("tls", "tls"),
        ("oauth", "oauth"),
    ];
    listener["authentication"] = from.get("type").required().choice(&types).into();
    if listener["authentication"] != "oauth" {
        return;
    }
    listener["oauth"] = oauth(from);
    let name = listener["name"].as_str().unwrap_or_default();
    // Strimzi drops a revoked key after five minutes, and Kafka after an hour.
    let refresh = from.get("jwksRefreshSeconds").count().or(Some(300));
    for (key, seconds) in [
        (
            "connections.max.reauth.ms",
            from.get("maxSecondsWithoutReauthentication").count(),
        ),
        ("sasl.oauthbearer.jwks.endpoint.refresh.ms", refresh),
    ] {
        let key = format!("listener.name.{name}.oauthbearer.{key}");
        put(config, &key, seconds.map(|it| it.saturating_mul(1000)));
    }
}

fn oauth(from: &Field<'_>) -> Value {
    let mut changes = Vec::new();
    for (key, default, needed) in [
        ("accessTokenIsJwt", true, true),
        ("checkAccessTokenType", true, false),
        ("checkAudience", false, true),
        ("checkIssuer", true, true),
        ("enableOauthBearer", true, true),
        ("enablePlain", false, false),
    ] {
        if from.get(key).flag().unwrap_or(default) != needed {
            changes.push(format!("{key}: {needed}"));
        }
    }
    if !changes.is_empty() {
        from.get("type").refuse(&format!(
            "brokers check the signature, expiry, issuer and audience of a JWT, and nothing else. \
             If that fits, set {}",
            changes.join(", ")
        ));
    }
    for key in OAUTH_TUNING {
        from.get(key)
            .discard("a setting of Strimzi's OAuth library");
    }
    let text = |key| from.get(key).required().text();
    let mut oauth = json!({
        "issuer": text("validIssuerUri"),
        "jwksUrl": text("jwksEndpointUri"),
        "audiences": [text("clientId")],
    });
    let claim = from.get("userNameClaim").text();
    if claim.as_ref().is_some_and(|it| it.starts_with('[')) {
        from.get("userNameClaim").refuse("name a top-level claim");
    }
    put(&mut oauth, "userNameClaim", claim);
    if let Some(query) = from.get("groupsClaim").text() {
        match claim_path(&query) {
            Some(path) => oauth["groupsClaim"] = path.into(),
            None => from
                .get("groupsClaim")
                .refuse("write a path such as $.realm_access.roles"),
        }
    }
    if let Some(trusted) = from.get("tlsTrustedCertificates").items().first() {
        let [secret, key] =
            ["secretName", "certificate"].map(|it| trusted.get(it).required().text());
        oauth["authority"] = json!({ "secret": secret, "key": key });
    }
    oauth
}

/// The claim of a JSONPath query that has only names and dots.
fn claim_path(query: &str) -> Option<&str> {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|it| it.is_alphanumeric() || "_-".contains(it))
    };
    query
        .strip_prefix("$.")
        .filter(|path| path.split('.').all(is_name))
}

/// `spec.certificates`. Clients keep their truststores and their certificates.
pub(super) fn certificates(
    spec: &Field<'_>,
    cluster: &str,
    listeners: &mut [Value],
    copies: &mut Copies,
) -> Value {
    let of_cluster = spec.get("clusterCa");
    let of_clients = spec.get("clientsCa");
    let mut certificates = lifetimes([&of_cluster, &of_clients]);
    for listener in listeners {
        if listener["tls"] == true && listener["certificateSecret"].is_null() {
            let name = format!("{cluster}-odradek-cluster-ca");
            let public = format!("{cluster}-cluster-ca-cert");
            let private = format!("{cluster}-cluster-ca");
            copies.add(
                spec,
                &name,
                &[
                    ("tls.crt", &public, "ca.crt"),
                    ("tls.key", &private, "ca.key"),
                ],
            );
            of_cluster.note(&format!(
                "nothing renews the CA in the Secret {name}: rotate it before it expires"
            ));
            certificates["authoritySecret"] = name.into();
        }
        if listener["authentication"] == "tls" {
            let name = format!("{cluster}-odradek-clients-ca");
            copies.add(
                spec,
                &name,
                &[("ca.crt", &format!("{cluster}-clients-ca-cert"), "ca.crt")],
            );
            of_clients.note(
                "its certificates work until they expire. The new Secrets of KafkaUsers have \
                 certificates that the operator renews",
            );
            listener["clientAuthority"] =
                json!({ "secret": name, "trustClusterAuthority": true, "allowSuperUsers": true });
        }
    }
    certificates
}

/// The operator has one validity for all certificates, so the shorter one counts.
fn lifetimes(authorities: [&Field<'_>; 2]) -> Value {
    let days = authorities.map(|it| {
        it.get("generateCertificateAuthority").settle();
        it.get("generateSecretOwnerReference").settle();
        it.get("certificateExpirationPolicy")
            .discard("the operator does not renew a copied CA");
        let [validity, renewal] = ["validityDays", "renewalDays"].map(|key| it.get(key).count());
        (
            validity.unwrap_or(DEFAULT_DAYS.0),
            renewal.unwrap_or(DEFAULT_DAYS.1),
        )
    });
    if days == [DEFAULT_DAYS; 2] {
        return json!({});
    }
    let (validity, renewal) = days[0].min(days[1]);
    let validity = validity.clamp(1, VALIDITY_DAYS_MAX);
    for (authority, own) in authorities.iter().zip(days) {
        if own != (validity, renewal) {
            authority.note(&format!(
                "all new certificates last {validity} days, and are renewed alike"
            ));
        }
    }
    let hours = |days: usize| format!("{}h", days * 24);
    let mut certificates = json!({ "validity": hours(validity) });
    if (1..validity).contains(&renewal) {
        certificates["renewAfter"] = hours(validity - renewal).into();
    }
    certificates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_path_becomes_a_groups_claim() {
        assert_eq!(
            claim_path("$.realm_access.roles"),
            Some("realm_access.roles")
        );
        for query in ["$..roles", "$.*", "$.a[0]", "$.", ""] {
            assert_eq!(claim_path(query), None, "{query}");
        }
    }
}
