//! Checks the client config (Java properties) with which a mirror connects to its source cluster:
//! whether it uses AWS IAM, and whether its `security.protocol` ignores its SSL or SASL keys.

/// Whether the file logs in to Amazon MSK with IAM, in either form that AWS documents for Java.
pub fn uses_iam<'a>(value: impl Fn(&str) -> Option<&'a str>) -> bool {
    let handler = value("sasl.login.callback.handler.class").unwrap_or_default();
    handler.ends_with("IAMOAuthBearerLoginCallbackHandler")
        || value("sasl.mechanism").is_some_and(|it| it.eq_ignore_ascii_case("AWS_MSK_IAM"))
}

/// A warning about the first key that has no effect with the file's `security.protocol`.
pub fn unused_keys<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Option<String> {
    let protocol = value("security.protocol")
        .unwrap_or("PLAINTEXT")
        .to_ascii_uppercase();
    let first_of = |keys: &[&'static str]| keys.iter().copied().find(|it| value(it).is_some());
    let tls = first_of(&[
        "ssl.truststore.location",
        "ssl.truststore.certificates",
        "ssl.keystore.location",
    ]);
    let sasl = first_of(&["sasl.jaas.config", "sasl.mechanism"]);
    let key = tls
        .filter(|_| !protocol.ends_with("SSL"))
        .or_else(|| sasl.filter(|_| !protocol.starts_with("SASL")))?;
    Some(format!(
        "{key} has no effect with security.protocol={protocol:.20}"
    ))
}
