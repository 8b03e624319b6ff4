//! The web console of a `KafkaCluster`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::listener_options::{NAME, TrustedCertificates};

/// The web console of the brokers.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Console {
    /// If true, each broker serves the console on port 9580 of its pod's loopback address, where
    /// `kubectl port-forward` reaches it.
    pub enabled: bool,
    /// The name of the listener that the console connects to. By default an internal listener
    /// comes before an external one, and then a listener with authentication before one without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 11), regex(pattern = "^[a-z][a-z0-9]*$"))]
    pub listener: Option<String>,
    /// If true, the console refuses all changes.
    #[serde(default)]
    pub read_only: bool,
    /// The registry with which the console decodes Avro, Protobuf and JSON Schema records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_registry: Option<SchemaRegistry>,
    /// The URL at which your Ingress or Gateway serves the console, such as
    /// `https://tools.example.com/kafka`. With it, port 9580 is open to other pods. A console with
    /// a login needs `https`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 512),
        regex(pattern = "^https?://[^/?#@$ ]+(/[-A-Za-z0-9._~]+)*/?$")
    )]
    pub public_url: Option<String>,
    /// Must be true for a `publicUrl` whose listener has no authentication. Everybody who reaches
    /// the URL then acts as `User:ANONYMOUS`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<bool>,
}

/// A schema registry with Confluent's API. Changes in its Secrets need no restart.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SchemaRegistry {
    /// Its `https://` or `http://` URL, without a user or a password.
    #[schemars(length(max = 1024), regex(pattern = "^https?://[^@?#$ ]+$"))]
    pub url: String,
    /// A Secret with the entries `username` and `password`, or with a bearer token in `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub credentials_secret: Option<String>,
    /// A Secret with `tls.crt` and `tls.key`, for mTLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = NAME))]
    pub certificate_secret: Option<String>,
    /// The CAs of the registry. The default is the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<TrustedCertificates>,
}
