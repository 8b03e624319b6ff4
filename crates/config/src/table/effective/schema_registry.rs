//! The keys of the schema registry that the web console reads.

use super::{Key, Kind, key};

/// See the module's documentation.
pub(super) const KEYS: &[Key] = &[
    key(
        "console.schema.registry.url",
        Kind::Text,
        None,
        "Odradek only: the URL of a schema registry with Confluent's API, or several with commas \
         between them. The console then shows and searches Avro, Protobuf and JSON Schema records \
         as JSON.",
    ),
    key(
        "console.schema.registry.basic.auth.user.info",
        Kind::Password,
        None,
        "Odradek only: `USER:PASSWORD` for the registry.",
    ),
    key(
        "console.schema.registry.bearer.auth.token",
        Kind::Password,
        None,
        "Odradek only: a bearer token for the registry.",
    ),
    key(
        "console.schema.registry.credentials.path",
        Kind::Text,
        None,
        "Odradek only: a folder with the files `username` and `password`, or `token`, such as a \
         mounted Kubernetes Secret. Changed files need no restart.",
    ),
    key(
        "console.schema.registry.ssl.truststore.location",
        Kind::Text,
        None,
        "Odradek only: the CAs of the registry, as PEM, PKCS#12 or JKS. The default is the CAs of \
         the operating system.",
    ),
    key(
        "console.schema.registry.ssl.truststore.password",
        Kind::Password,
        None,
        "Odradek only: the password of that truststore.",
    ),
    key(
        "console.schema.registry.ssl.keystore.location",
        Kind::Text,
        None,
        "Odradek only: the client certificate and its key for mTLS, in any form of \
         `ssl.keystore.location`.",
    ),
    key(
        "console.schema.registry.ssl.keystore.password",
        Kind::Password,
        None,
        "Odradek only: the password of that keystore.",
    ),
    key(
        "console.schema.registry.ssl.key.password",
        Kind::Password,
        None,
        "Odradek only: the password of an encrypted private key in that keystore.",
    ),
];
