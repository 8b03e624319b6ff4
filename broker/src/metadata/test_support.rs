//! The metadata of a node that is a quorum by itself, for tests.

use std::{path::Path, sync::Arc, time::Duration};

use odradek_metadata::{ConfigMap, decide::election::ElectionRules};
use odradek_protocol::BrokerId;
use odradek_quorum::ReplicaKey;
use prometheus_client::registry::Registry;
use uuid::Uuid;

use super::{
    ControllerRules, Founders, Metadata, StartError, VoterAddresses, topic_policy::PolicyGuard,
};
use crate::{
    machine::Machine,
    peer::{dial::Dialler, identity::PeerIdentity, security::PeerSecurity},
};

/// A dialler with the identity of `voter`.
pub(crate) fn dialler(voter: ReplicaKey) -> Dialler {
    Dialler {
        me: PeerIdentity {
            cluster_id: "cluster".into(),
            node_id: BrokerId(voter.node_id),
            directory_id: voter.directory_id,
            incarnation_id: Uuid::nil(),
        },
        network: Machine::real().network,
        security: PeerSecurity::default(),
        resolver: Arc::default(),
        setup_timeout: Duration::from_secs(1),
        budget: None,
    }
}

/// Starts the metadata of this voter. On an empty directory it creates a new quorum.
pub(crate) async fn start_alone(
    directory: &Path,
    voter: ReplicaKey,
) -> Result<Metadata, StartError> {
    let elections = ElectionRules {
        min_insync_replicas: odradek_metadata::redundancy::MinInSync::Set(1),
        allow_unclean: false,
    };
    let rules = ControllerRules {
        elections,
        internal_topics: Vec::new(),
        policy: PolicyGuard::new(ConfigMap::new(), false, &mut Registry::default()),
    };
    let machine = Machine::real();
    Metadata::start(
        &machine,
        directory,
        dialler(voter),
        Founders::Alone,
        VoterAddresses::default(),
        rules,
    )
    .await
}
