//! The operator's credentials for each cluster.
//!
//! The reconciliation of a cluster makes them from the cluster's Secrets and puts them into the
//! [`Keyring`]. Topics and users take them from there, so they cost no requests to the API server.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kube::ResourceExt;
use odradek_client::Secret;
use parking_lot::Mutex;

use super::served::Served;
use crate::{
    crd::{cluster::KafkaCluster, security::Listener},
    pki::{
        authority::{Authority, Identity},
        renewal::Issued,
    },
};

/// How the operator talks to the brokers of one cluster.
#[derive(Debug)]
pub struct Access {
    /// The token for the admin ports, once the cluster has one.
    pub token: Option<Secret>,
    /// Whether all brokers offer TLS. If so, the operator sends nothing without TLS.
    pub requires_tls: bool,
    /// The port of the bootstrap Service for the operator.
    pub port: u16,
    /// A host name in the brokers' certificate, for connections to the IP address of a pod.
    pub server_name: String,
    /// The operator's client certificate. It is never stored.
    pub identity: Identity,
    /// The CA that issues the certificates of users. Its bundle is what clients trust, so it
    /// also has the roots of an own CA and of cert-manager's issuers.
    pub authority: Authority,
    /// The content of the CA's Secret, in case somebody deletes or edits it. `None` if the Secret
    /// is unusable: then [`Self::authority`] has no key.
    pub stored_authority: Option<Issued>,
    /// The listeners with a `certificateIssuer` whose CA is in that bundle.
    pub private_issuers: BTreeSet<String>,
    /// The listeners and the ACLs that clients find.
    pub served: Served,
}

impl Access {
    /// Whether a client with the bundle of [`Self::authority`] accepts a listener's certificate.
    pub fn is_in_bundle(&self, listener: &Listener) -> bool {
        listener.is_issued_here() || self.private_issuers.contains(&listener.name)
    }
}

/// The [`Access`] of each cluster, by the cluster's uid. Clones share the content.
#[derive(Debug, Clone, Default)]
pub struct Keyring(Arc<Mutex<BTreeMap<String, Arc<Access>>>>);

impl Keyring {
    /// Stores the credentials for a cluster.
    pub fn insert(&self, cluster: &KafkaCluster, access: Access) {
        let uid = cluster.uid().unwrap_or_default();
        self.0.lock().insert(uid, Arc::new(access));
    }

    /// The credentials for a cluster; `None` until this process has reconciled the cluster.
    pub fn get(&self, cluster: &KafkaCluster) -> Option<Arc<Access>> {
        self.0.lock().get(cluster.metadata.uid.as_ref()?).cloned()
    }

    /// Forgets all clusters except these.
    pub fn retain(&self, clusters: &[Arc<KafkaCluster>]) {
        let exists = |uid: &String| {
            clusters
                .iter()
                .any(|it| it.metadata.uid.as_ref() == Some(uid))
        };
        self.0.lock().retain(|uid, _| exists(uid));
    }
}
