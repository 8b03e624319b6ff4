//! Fits `ssl.cipher.suites` to the operator's certificates. They have ECDSA keys, and Strimzi's
//! have RSA keys. A suite of TLS 1.2 works with only one type of key.

use serde_json::Value;

use super::source::Field;

const KEY: &str = "ssl.cipher.suites";

/// The ends of the names of the suites that brokers support.
const CIPHERS: [&str; 3] = [
    "AES_128_GCM_SHA256",
    "AES_256_GCM_SHA384",
    "CHACHA20_POLY1305_SHA256",
];

const RSA: &str = "TLS_ECDHE_RSA_WITH_";
const ECDSA: &str = "TLS_ECDHE_ECDSA_WITH_";

/// Adds the ECDSA form of each RSA suite. The RSA suites stay, for a listener's own certificate.
pub(super) fn adapt(from: &Field<'_>, config: &mut Value) {
    let mut suites = list(&config[KEY]);
    let protocols = list(&config["ssl.enabled.protocols"]);
    if suites.is_empty() {
        return;
    }
    for cipher in CIPHERS {
        let twin = format!("{ECDSA}{cipher}");
        if suites.contains(&format!("{RSA}{cipher}")) && !suites.contains(&twin) {
            from.get(KEY).note(&format!(
                "{twin} is added, because the operator's certificates have ECDSA keys. Clients \
                 that restrict their suites need it too"
            ));
            suites.push(twin);
        }
    }
    let works = |protocol: &str, prefix: &str| {
        let mut ciphers = suites.iter().filter_map(|it| it.strip_prefix(prefix));
        (protocols.is_empty() || protocols.iter().any(|it| it == protocol))
            && ciphers.any(|it| CIPHERS.contains(&it))
    };
    if !works("TLSv1.2", ECDSA) && !works("TLSv1.3", "TLS_") {
        from.get(KEY).refuse(&format!(
            "brokers could not connect to each other: add {ECDSA}AES_256_GCM_SHA384 for TLSv1.2, \
             or TLS_AES_256_GCM_SHA384 for TLSv1.3"
        ));
    }
    config[KEY] = suites.join(",").into();
}

fn list(value: &Value) -> Vec<String> {
    let words = value.as_str().unwrap_or_default().split(',').map(str::trim);
    words
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}
