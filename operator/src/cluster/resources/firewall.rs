//! Decides how much the NetworkPolicy of a cluster closes, and names what stays open.
//!
//! Invariants:
//! - No default cuts off a client of a cluster that is older than the default.
//! - Policies add up, so no default creates one for brokers that another policy selects. A new
//!   cluster keeps the one that it has, because the other policy may only be meant to extend it.
//! - Policies that the operator may not read change no decision.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::{Api, Client, ResourceExt, api::ListParams};
use serde_json::json;

use super::{build, ownership::is_ours, plugin_policies::Plugins, vintage};
use crate::{
    cluster::{
        model::{
            firewall::{Firewall, is_unguarded, patterns},
            metadata::is_dns_label,
            names::ADMIN_PORT,
            selectors::may_select,
            validate::ValidCluster,
        },
        observe::objects::{Observed, api},
    },
    crd::{cluster::KafkaClusterSpec, warnings::Warning},
    kubernetes::manifest::Kind,
};

/// Fits the firewall of a new cluster to the one that exists, and adds the warnings.
pub(crate) async fn decide(
    client: &Client,
    cluster: &mut ValidCluster,
    spec: &KafkaClusterSpec,
    observed: &Observed,
) -> kube::Result<()> {
    if cluster.firewall == Firewall::Off {
        return Ok(());
    }
    let is_older = vintage::is_older(&cluster.origin, observed);
    let mut listeners = spec.listeners.iter();
    let is_specified =
        spec.network_policy.is_some() || listeners.any(|it| !it.network_policy_peers.is_empty());
    if !is_specified && !vintage::has_had_policy(&cluster.origin, observed) {
        let mut other = other_policy(client, cluster, observed).await?;
        if other.is_none() {
            other = Box::pin(plugin_policy(client, cluster, observed)).await?;
        }
        if let Some(other) = other {
            let message = format!(
                "the cluster has no NetworkPolicy of its own, because that could open what {other} \
                 closes. Set spec.networkPolicy to true to add one, or to false if yours suffice"
            );
            cluster.firewall = Firewall::Off;
            cluster
                .warnings
                .push(Warning::new("OtherNetworkPolicy", message));
            return Ok(());
        }
    }
    if is_older {
        let is_open_on_purpose = cluster.firewall == Firewall::AllButListeners;
        cluster.firewall = if is_specified {
            Firewall::AllButListeners
        } else {
            Firewall::BrokerPorts
        };
        cluster
            .warnings
            .extend(open_ports(cluster, is_open_on_purpose));
    }
    add_topic_owners(client, cluster, spec).await?;
    let is_closed = cluster.firewall != Firewall::BrokerPorts;
    if !is_specified && is_closed && cluster.pod_monitor && cluster.metrics.namespaces.is_empty() {
        let message = "the NetworkPolicy keeps Prometheus from the brokers, so no alert fires: \
                       name its namespace in spec.metrics.namespaces";
        cluster
            .warnings
            .push(Warning::new("MetricsBlocked", message));
    }
    Ok(())
}

/// Names the ports that a new cluster would close.
fn open_ports(cluster: &ValidCluster, is_open_on_purpose: bool) -> Option<Warning> {
    let listeners = cluster.startup.network().listeners.iter();
    let unguarded = listeners.filter(|it| is_unguarded(it) && !is_open_on_purpose);
    let mut open: Vec<_> = unguarded
        .map(|it| {
            format!(
                "the listener {} without a login: set its networkPolicyPeers",
                it.name
            )
        })
        .collect();
    if cluster.firewall == Firewall::BrokerPorts {
        open.push(format!(
            "the admin port {ADMIN_PORT}: set spec.metrics.namespaces for Prometheus, and \
             spec.networkPolicy to true"
        ));
    }
    let message = format!("every pod reaches {}", open.join(". It also reaches "));
    (!open.is_empty()).then(|| Warning::new("OpenPorts", message))
}

/// Admits the namespaces that match a prefix and own a topic. The operator may not list the others.
async fn add_topic_owners(
    client: &Client,
    cluster: &mut ValidCluster,
    spec: &KafkaClusterSpec,
) -> kube::Result<()> {
    let Firewall::Namespaces(admitted) = &mut cluster.firewall else {
        return Ok(());
    };
    if !patterns(spec).any(|it| it.0.ends_with('*')) {
        return Ok(());
    }
    let maps = api(client, &cluster.names, Kind::ConfigMap);
    let record = maps.get_opt(&cluster.names.topic_owners()).await?;
    let entries = record.iter().filter_map(|it| it.data["data"].as_object());
    let entries = entries.flat_map(serde_json::Map::values);
    let owners = entries.filter_map(|it| it.as_str()?.split_whitespace().next());
    let is_allowed = |name: &&str| is_dns_label(name) && patterns(spec).any(|it| it.matches(name));
    admitted.extend(owners.filter(is_allowed).map(str::to_owned));
    Ok(())
}

/// Names a NetworkPolicy that limits the ingress of a broker.
async fn other_policy(
    client: &Client,
    cluster: &ValidCluster,
    observed: &Observed,
) -> kube::Result<Option<String>> {
    let api = Api::<NetworkPolicy>::namespaced(client.clone(), cluster.names.namespace());
    let mut policies = api.list(&ListParams::default()).await?.items;
    let is_own = |it: &NetworkPolicy| {
        it.name_any() == cluster.names.brokers() && is_ours(&cluster.origin, &json!(it))
    };
    // The policy of a deleted predecessor is about to go, too.
    let is_going = |it: &NetworkPolicy| {
        let mut owners = it.owner_references().iter();
        owners.any(|it| it.kind == "KafkaCluster" && it.name == cluster.names.cluster())
    };
    policies.retain(|it| !is_own(it) && !is_going(it));
    if policies.is_empty() {
        return Ok(None);
    }
    let sets = cluster.roster.sets().iter();
    let templates = sets.filter_map(|set| {
        let mut set = build::stateful_set(cluster, &cluster.startup, set).document;
        serde_json::from_value(set["spec"]["template"]["metadata"]["labels"].take()).ok()
    });
    let of_pods = observed.pods.iter().map(|it| it.labels.clone());
    let all: Vec<BTreeMap<String, String>> = templates.chain(of_pods).collect();
    policies.retain(|policy| all.iter().any(|it| may_limit_ingress(policy, it)));
    let first = policies.iter().map(ResourceExt::name_any).min();
    Ok(first.map(|it| format!("the NetworkPolicy {it}")))
}

fn may_limit_ingress(policy: &NetworkPolicy, labels: &BTreeMap<String, String>) -> bool {
    let spec = policy.spec.clone().unwrap_or_default();
    let types = spec.policy_types.unwrap_or_default();
    (types.is_empty() || types.iter().any(|it| it == "Ingress"))
        && may_select(&json!(spec.pod_selector), labels)
}

/// Names a policy of a network plugin that the cluster's own could override.
async fn plugin_policy(
    client: &Client,
    cluster: &ValidCluster,
    observed: &Observed,
) -> kube::Result<Option<String>> {
    let plugins = Plugins::discover(client).await?;
    // The policy of an older cluster admits all pods to most ports, so it has little to gain.
    if vintage::is_older(&cluster.origin, observed) {
        return Ok(plugins.any_policy());
    }
    match plugins.find(client, cluster).await {
        // To yield to every installed plugin would open each new cluster to all pods.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            let has_yielded = vintage::has_gone_without_policy(&cluster.origin, observed);
            Ok(plugins.any_policy().filter(|_| has_yielded))
        }
        found => found,
    }
}
