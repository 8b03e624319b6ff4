//! The input of the parts of the stage: the listeners that run and those that are wanted.

use std::collections::BTreeSet;

use serde_json::Value;

use super::addresses::BrokerIds;
use crate::{
    cluster::{
        model::{names::Names, network::Network, transition::Transition},
        observe::objects::Observed,
    },
    crd::{
        cluster::KafkaClusterSpec,
        security::{Listener, ListenerType},
    },
    credentials::access::Access,
    kubernetes::manifest::{Kind, Origin},
    pki::renewal::Renewal,
};

pub(super) struct TlsInput<'a> {
    pub(super) spec: &'a KafkaClusterSpec,
    pub(super) names: &'a Names,
    pub(super) origin: &'a Origin,
    pub(super) observed: &'a Observed,
    pub(super) renewal: Renewal,
    /// The credentials from this process's last reconciliation of the cluster.
    pub(super) remembered: Option<&'a Access>,
    pub(super) transition: &'a Transition,
    /// The settings for brokers that start now.
    pub(super) wanted: &'a Network,
    /// The settings of the pods and of their templates.
    pub(super) running: &'a [Network],
    pub(super) brokers: &'a BrokerIds,
}

impl<'a> TlsInput<'a> {
    /// The running settings, and then the wanted ones.
    pub(super) fn networks(&self) -> impl Iterator<Item = &'a Network> + use<'a> {
        self.running.iter().chain([self.wanted])
    }

    pub(super) fn running_listeners(&self) -> impl Iterator<Item = &'a Listener> + use<'a> {
        self.running.iter().flat_map(|it| &it.listeners)
    }

    pub(super) fn object(&self, kind: Kind, name: &str) -> Option<&'a Value> {
        self.observed.objects.get(&(kind, name.to_owned()))
    }

    /// Whether a pod or a template has a listener that presents the certificate in this Secret.
    pub(super) fn is_mounted(&self, secret: &str) -> bool {
        let mut listeners = self.running_listeners();
        listeners.any(|it| it.certificate_secret.as_deref() == Some(secret))
    }

    /// The hosts that clients dial for the listeners with this Secret. During a roll a certificate
    /// serves brokers with old and with new settings. Other names are left out, because a foreign
    /// CA may refuse them.
    pub(super) fn hosts(&self, secret: &str) -> Vec<String> {
        let mut hosts = BTreeSet::new();
        for network in self.transition.networks() {
            let endpoints = network.endpoints(&self.brokers.all);
            for endpoint in endpoints {
                let listener = endpoint.listener;
                if listener.certificate_secret.as_deref() != Some(secret) {
                    continue;
                }
                hosts.extend(network.host(self.names, endpoint));
                hosts.extend(listener.alternative_names().iter().cloned());
                let is_internal =
                    listener.type_ == ListenerType::Internal && endpoint.specified_host().is_none();
                // The addresses of nodes are not known in advance, and a certificate needs a name.
                if is_internal || endpoint.is_at_node_ip() {
                    hosts.extend(self.names.internal_hosts());
                }
            }
        }
        hosts.into_iter().collect()
    }
}
