//! Refuses cipher suites with which brokers and the operator could not connect to each other. Their
//! certificates have ECDSA keys, and a suite of TLS 1.2 works with only one type of key.

use std::collections::BTreeMap;

use crate::crd::scalar::Scalar;

const SUITES: &str = "ssl.cipher.suites";

/// The message says what to change.
pub(super) fn check(config: &BTreeMap<String, Scalar>) -> Result<(), String> {
    for listener in ["replication", "controller", "admin"] {
        let list = |key: &str| {
            let own = config.get(&format!("listener.name.{listener}.{key}"));
            let text = own.or_else(|| config.get(key)).map(Scalar::to_string);
            text.unwrap_or_default().trim().to_owned()
        };
        let suites = list(SUITES);
        let protocols = list("ssl.enabled.protocols");
        let works = |suite: &str| {
            let protocol = match suite {
                _ if suite.starts_with("TLS_ECDHE_ECDSA_") => "TLSv1.2",
                _ if !suite.contains("_WITH_") => "TLSv1.3",
                _ => return false,
            };
            protocols.is_empty() || protocols.contains(protocol)
        };
        if !suites.is_empty() && !suites.split(',').map(str::trim).any(works) {
            return Err(format!(
                "brokers and the operator have ECDSA keys, and could not connect with \
                 spec.config.{SUITES}: add TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 for TLSv1.2, or \
                 TLS_AES_256_GCM_SHA384 for TLSv1.3"
            ));
        }
    }
    Ok(())
}
