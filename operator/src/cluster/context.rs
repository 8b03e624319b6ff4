//! The services that all stages of a reconciliation use.

use k8s_openapi::jiff::Timestamp;
use kube::{Client, runtime::events::Recorder};

use super::model::validate::OperatorEnvironment;
use crate::{brokers::Brokers, crd::cluster::KafkaCluster, credentials::access::Keyring};

/// The services that a reconciliation uses.
pub struct Context<B> {
    /// The API server.
    pub client: Client,
    /// Properties of the operator itself.
    pub environment: OperatorEnvironment,
    /// Whether the operator's namespace gets a copy of each cluster's CA and passwords.
    pub backs_up_secrets: bool,
    /// The brokers of any cluster.
    pub brokers: B,
    /// The credentials for the brokers of each cluster.
    pub keyring: Keyring,
    /// Publishes events.
    pub recorder: Recorder,
    /// Returns a new random secret.
    pub new_token: fn() -> String,
    /// Returns a new random cluster id.
    pub new_cluster_id: fn() -> String,
    /// The present time.
    pub now: fn() -> Timestamp,
}

impl<B: Brokers> Context<B> {
    /// The same services, with the credentials for the brokers of this cluster.
    #[must_use]
    pub fn for_cluster(&self, cluster: &KafkaCluster) -> Self {
        Self {
            client: self.client.clone(),
            environment: self.environment.clone(),
            brokers: self.brokers.with_access(self.keyring.get(cluster)),
            keyring: self.keyring.clone(),
            recorder: self.recorder.clone(),
            ..*self
        }
    }
}
