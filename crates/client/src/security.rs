//! `security.protocol` and its related keys. They are the keys of Java's client, so one file works
//! for both clients.

use std::{collections::BTreeMap, sync::Arc};

use odradek_connection::{
    login::{self, Login},
    security::Security,
};
use odradek_security::{
    mechanism::Mechanism,
    tls::{self, TlsSettings},
};

use crate::properties::Properties;

/// Keys that only Java's libraries use. They are accepted and ignored.
const OF_JAVA: &[&str] = &[
    "sasl.kerberos.service.name",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds",
    "sasl.login.refresh.window.factor",
    "sasl.login.refresh.window.jitter",
    "sasl.login.retry.backoff.max.ms",
    "sasl.login.retry.backoff.ms",
    "sasl.oauthbearer.scope.claim.name",
    "sasl.oauthbearer.sub.claim.name",
    "security.providers",
    "ssl.keymanager.algorithm",
    "ssl.keystore.type",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
    "ssl.truststore.type",
];

/// Takes the security keys. Keys of a protocol that is not chosen are ignored.
pub(crate) fn take(properties: &mut Properties) -> Security {
    let protocol = properties.take("security.protocol", (false, false), |text| {
        match text.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Ok((false, false)),
            "SSL" => Ok((true, false)),
            "SASL_PLAINTEXT" => Ok((false, true)),
            "SASL_SSL" => Ok((true, true)),
            _ => Err("PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".to_owned()),
        }
    });
    let (uses_tls, uses_sasl) = protocol;
    for key in OF_JAVA {
        properties.take_text(key, "");
    }
    let mut values = BTreeMap::new();
    for key in tls::KEYS.iter().chain(login::KEYS) {
        if properties.has(key) {
            values.insert(*key, properties.take_text(key, ""));
        }
    }
    let mechanism = properties.take_text("sasl.mechanism", "GSSAPI");
    let tls = uses_tls.then(|| encryption(&values, properties)).flatten();
    let login = uses_sasl.then(|| match read_login(&mechanism, &values) {
        Ok(login) => Some(Arc::new(login)),
        Err(problem) => {
            properties.add_problem(problem);
            None
        }
    });
    Security {
        tls,
        login: login.flatten(),
    }
}

type Encryption = Arc<tls::client::ClientConfig>;

fn encryption(
    values: &BTreeMap<&'static str, String>,
    properties: &mut Properties,
) -> Option<Encryption> {
    match TlsSettings::read(|key| values.get(key).map(String::as_str)) {
        Ok(settings) => match settings.client() {
            Ok(config) => return Some(config),
            Err(error) => {
                let cause = std::error::Error::source(&error);
                let cause = cause.map_or_else(String::new, |cause| format!(": {cause}"));
                properties.add_problem(format!("security.protocol: {error}{cause}"));
            }
        },
        Err(problems) => {
            for problem in problems {
                let tls::KeyProblem { key, what, remedy } = problem;
                properties.add_problem(format!("{key}: {what}; {remedy}"));
            }
        }
    }
    None
}

fn read_login(mechanism: &str, values: &BTreeMap<&'static str, String>) -> Result<Login, String> {
    let mechanism: Mechanism = mechanism
        .parse()
        .map_err(|error| format!("sasl.mechanism: {error}"))?;
    Login::read(mechanism, |key| values.get(key).map(String::as_str))
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(keys: &[(&str, &str)]) -> Result<Security, String> {
        let mut properties: Properties = keys.iter().copied().collect();
        let security = take(&mut properties);
        properties
            .finish()
            .map(|()| security)
            .map_err(|error| error.to_string())
    }

    const JAAS: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                        username=\"al\" password=\"hunter2\";";

    #[test]
    fn a_file_for_java_says_how_to_log_in() {
        let keys = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            ("sasl.jaas.config", JAAS),
        ];
        let security = read(&keys).unwrap();
        assert!(security.tls.is_none());
        let login = security.login.as_deref();
        assert!(matches!(login, Some(Login::Scram { user, .. }) if user == "al"));
        assert!(!format!("{security:?}").contains("hunter2"));
        // Without the protocol, the keys change nothing.
        assert_eq!(read(&keys[1..]).unwrap(), Security::default());
    }

    #[test]
    fn what_is_missing_or_wrong_is_told_without_the_password() {
        for (keys, expected) in [
            (vec![("security.protocol", "TLS")], "PLAINTEXT, SSL"),
            (
                vec![("security.protocol", "SASL_SSL")],
                "GSSAPI is not supported",
            ),
            (
                vec![
                    ("security.protocol", "SASL_PLAINTEXT"),
                    ("sasl.mechanism", "PLAIN"),
                    ("sasl.jaas.config", JAAS),
                ],
                "does not support PLAIN",
            ),
            (
                vec![
                    ("security.protocol", "SSL"),
                    ("ssl.truststore.location", "/no/such"),
                ],
                "read /no/such: ",
            ),
        ] {
            let error = read(&keys).unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
