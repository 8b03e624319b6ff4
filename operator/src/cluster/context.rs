//! The services that all stages of a reconciliation use.

use std::{collections::HashMap, sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::{Client, runtime::events::Recorder};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::model::{names::Names, validate::OperatorEnvironment};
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
    /// The last KafkaCluster of each name.
    pub lifetimes: Lifetimes,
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
            lifetimes: self.lifetimes.clone(),
            recorder: self.recorder.clone(),
            ..*self
        }
    }
}

/// The guard of the volumes asks for a deleted KafkaCluster while its namespace terminates.
const DELETED_MAX: Duration = Duration::from_mins(10);

/// Orders the deletion of a KafkaCluster and the reconciliations of its successor, which adopts the
/// same PVCs. If the successor comes first, the PVCs stay. Clones share the content.
#[derive(Debug, Clone, Default)]
pub struct Lifetimes(Arc<Mutex<HashMap<Names, Lifetime>>>);

#[derive(Debug, Clone)]
pub(crate) enum Lifetime {
    /// The KafkaCluster with this uid was reconciled.
    Reconciled(Option<String>),
    /// The watch has reported this last state, and its `deletionPolicy` is being applied.
    Ending(Arc<KafkaCluster>),
    /// That was done at this time.
    Ended(Arc<KafkaCluster>, Instant),
}

impl Lifetimes {
    /// Whether this KafkaCluster may be reconciled now.
    pub(crate) fn admit(&self, names: &Names, cluster: &KafkaCluster) -> bool {
        let mut all = self.0.lock();
        let uid = &cluster.metadata.uid;
        match all.get(names) {
            Some(Lifetime::Ending(_)) => return false,
            Some(Lifetime::Ended(last, _)) if last.metadata.uid == *uid => return false,
            _ => {}
        }
        all.insert(names.clone(), Lifetime::Reconciled(uid.clone()));
        true
    }

    /// Whether the policy of this deleted KafkaCluster may be applied. If so, no other one of its
    /// name is admitted until [`Self::finish_ending`].
    pub(crate) fn begin_ending(&self, names: &Names, last: &Arc<KafkaCluster>) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, it| !matches!(it, Lifetime::Ended(_, at) if DELETED_MAX < at.elapsed()));
        match all.get(names) {
            Some(Lifetime::Ending(_)) => return false,
            Some(Lifetime::Reconciled(uid)) if *uid != last.metadata.uid => return false,
            _ => {}
        }
        all.insert(names.clone(), Lifetime::Ending(Arc::clone(last)));
        true
    }

    pub(crate) fn finish_ending(&self, names: &Names, last: Arc<KafkaCluster>) {
        let ended = Lifetime::Ended(last, Instant::now());
        self.0.lock().insert(names.clone(), ended);
    }

    pub(crate) fn get(&self, names: &Names) -> Option<Lifetime> {
        self.0.lock().get(names).cloned()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_successor_waits_for_a_deletion_or_prevents_it() {
        let [first, second, third] = ["1", "2", "3"].map(|uid| {
            let spec = json!({ "storage": { "size": "1Gi" } });
            let spec = serde_json::from_value(spec).unwrap();
            let mut cluster = KafkaCluster::new("demo", spec);
            cluster.metadata.uid = Some(uid.to_owned());
            Arc::new(cluster)
        });
        let names = &Names::new("demo", "default");
        let lifetimes = Lifetimes::default();
        assert!(lifetimes.admit(names, &first) && lifetimes.begin_ending(names, &first));
        assert!(!lifetimes.admit(names, &second));
        lifetimes.finish_ending(names, Arc::clone(&first));
        assert!(!lifetimes.admit(names, &first) && lifetimes.admit(names, &second));
        assert!(lifetimes.admit(names, &third) && !lifetimes.begin_ending(names, &second));
    }
}
