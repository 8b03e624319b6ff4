//! The settings of a listener that more than one key can give.
//!
//! **Invariant:** the layer decides before the key does. A dynamic config wins over the file, and a
//! listener's own key over the general one.

use odradek_security::mechanism::Mechanism;

/// Each key with PEM text, and the key that names a file in its place. In one layer the text wins.
pub(super) const INLINE_STORES: [(&str, &str); 3] = [
    ("ssl.keystore.certificate.chain", "ssl.keystore.location"),
    ("ssl.keystore.key", "ssl.keystore.location"),
    ("ssl.truststore.certificates", "ssl.truststore.location"),
];

/// The other keys of a listener that would win over `key` in the same layer.
pub(super) fn rivals(key: &str) -> impl Iterator<Item = String> {
    let inline = INLINE_STORES.iter().filter(move |it| it.1 == key);
    let of_mechanism = key
        .starts_with("sasl.oauthbearer.")
        .then(|| format!("oauthbearer.{key}"));
    let is_session = key == "connections.max.reauth.ms";
    let mechanisms = Mechanism::ALL.into_iter().filter(move |_| is_session);
    let of_sessions = mechanisms.map(move |it| format!("{}.{key}", it.name().to_lowercase()));
    let inline = inline.map(|it| it.0.to_owned());
    inline.chain(of_mechanism).chain(of_sessions)
}
