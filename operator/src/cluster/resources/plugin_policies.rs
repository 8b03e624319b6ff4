//! Finds a policy of a network plugin that a NetworkPolicy for the brokers would override.
//!
//! | Policies | They keep clients out, until a NetworkPolicy admits those, if |
//! |---|---|
//! | Cilium's | they put the pod into default deny for ingress |
//! | Calico's | they apply to ingress, in the tier `default` or a later one |
//! | Antrea's, and those of `policy.networking.k8s.io` | they deny ingress in the baseline tier |
//!
//! No other policy counts, because a cluster without its NetworkPolicy may be open to all pods.

use std::ops::ControlFlow;

use kube::{Client, ResourceExt, api::ListParams};
use serde::Deserialize;
use serde_json::Value;

use super::build;
use crate::{
    cluster::{
        model::{
            metadata::Texts,
            selectors::{calico_may_select, may_select},
            validate::ValidCluster,
        },
        observe::objects::{api, namespaces},
    },
    kubernetes::{manifest::Kind, pages},
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Cilium,
    Calico,
    Antrea,
    Kubernetes,
}

/// An API version with policies.
struct Source {
    dialect: Dialect,
    group: &'static str,
    version: &'static str,
    cluster_wide: &'static str,
    namespaced: Option<&'static str>,
}

const SOURCES: [Source; 6] = [
    Source {
        dialect: Dialect::Cilium,
        group: "cilium.io",
        version: "v2",
        cluster_wide: "ciliumclusterwidenetworkpolicies",
        namespaced: Some("ciliumnetworkpolicies"),
    },
    calico(CALICO_STORE, "v1"),
    calico(CALICO, "v3"),
    Source {
        dialect: Dialect::Antrea,
        group: "crd.antrea.io",
        version: "v1beta1",
        cluster_wide: "clusternetworkpolicies",
        namespaced: Some("networkpolicies"),
    },
    kubernetes("v1alpha1", "baselineadminnetworkpolicies"),
    kubernetes("v1alpha2", "clusternetworkpolicies"),
];

const CALICO: &str = "projectcalico.org";
/// If this group exists, [`CALICO`] is a view of it, from a server that may be down.
const CALICO_STORE: &str = "crd.projectcalico.org";
/// The order of Calico's tier `default`, which has the NetworkPolicies.
const DEFAULT_TIER_ORDER: f64 = 1_000_000.0;

const fn calico(group: &'static str, version: &'static str) -> Source {
    Source {
        dialect: Dialect::Calico,
        group,
        version,
        cluster_wide: "globalnetworkpolicies",
        namespaced: Some("networkpolicies"),
    }
}

const fn kubernetes(version: &'static str, cluster_wide: &'static str) -> Source {
    Source {
        dialect: Dialect::Kubernetes,
        group: "policy.networking.k8s.io",
        version,
        cluster_wide,
        namespaced: None,
    }
}

/// The installed kinds of policies.
pub(super) struct Plugins(Vec<&'static Source>);

impl Plugins {
    /// API discovery needs no role.
    pub(super) async fn discover(client: &Client) -> kube::Result<Self> {
        let groups = client.list_api_groups().await?.groups;
        let has = |group: &str| groups.iter().any(|it| it.name == group);
        let is_read = |it: &&Source| has(it.group) && !(it.group == CALICO && has(CALICO_STORE));
        Ok(Self(SOURCES.iter().filter(is_read).collect()))
    }

    /// Names the policies that may exist, without reading them.
    pub(super) fn any_policy(&self) -> Option<String> {
        self.0.first().map(|it| format!("a policy of {}", it.group))
    }

    /// Names a policy that the cluster's own would override.
    pub(super) async fn find(
        &self,
        client: &Client,
        cluster: &ValidCluster,
    ) -> kube::Result<Option<String>> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let brokers = Broker::all(client, cluster).await?;
        for source in &self.0 {
            let Source { group, version, .. } = source;
            let base = format!("/apis/{group}/{version}");
            let mut earlier_tiers = Vec::new();
            if source.dialect == Dialect::Calico {
                let note = |tier: &Value| {
                    let order = tier["spec"]["order"].as_f64();
                    if order.is_some_and(|it| it < DEFAULT_TIER_ORDER) {
                        earlier_tiers.push(tier["metadata"]["name"].clone());
                    }
                    false
                };
                first(client, &format!("{base}/tiers"), note).await?;
            }
            let closes = |policy: &Value| {
                brokers.iter().any(|broker| match source.dialect {
                    Dialect::Cilium => broker.is_closed_by_cilium(policy),
                    Dialect::Calico => broker.is_closed_by_calico(&policy["spec"], &earlier_tiers),
                    Dialect::Antrea => broker.is_closed_by_antrea(&policy["spec"]),
                    Dialect::Kubernetes => broker.is_closed_by_baseline(&policy["spec"]),
                })
            };
            let home = format!("{base}/namespaces/{}", cluster.names.namespace());
            let namespaced = source.namespaced.map(|it| (&home, it));
            for (folder, plural) in namespaced.into_iter().chain([(&base, source.cluster_wide)]) {
                if let Some(name) = first(client, &format!("{folder}/{plural}"), closes).await? {
                    return Ok(Some(format!("the policy {plural}.{group}/{name}")));
                }
            }
        }
        Ok(None)
    }
}

/// The name of the first wanted item of a list. A plugin need not install all its kinds.
async fn first(
    client: &Client,
    path: &str,
    mut is_wanted: impl FnMut(&Value) -> bool,
) -> kube::Result<Option<String>> {
    let mut name = None;
    let visit = |item: Value| {
        if !is_wanted(&item) {
            return ControlFlow::Continue(());
        }
        name = Some(text(&item["metadata"]["name"]).to_owned());
        ControlFlow::Break(())
    };
    match pages::visit(client, path, ListParams::default(), visit).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        visited => visited.map(|_| name),
    }
}

/// A namespace or a ServiceAccount.
#[derive(Clone)]
struct Named {
    name: String,
    labels: Texts,
}

/// All that a policy can select the pods of one StatefulSet by.
struct Broker {
    labels: Texts,
    namespace: Named,
    account: Named,
}

impl Broker {
    async fn all(client: &Client, cluster: &ValidCluster) -> kube::Result<Vec<Self>> {
        let name = cluster.names.namespace().to_owned();
        let found = namespaces(client).get_opt(&name).await?;
        let mut labels = found.map_or_default(|it| it.labels().clone());
        labels.insert("kubernetes.io/metadata.name".to_owned(), name.clone());
        let namespace = Named { name, labels };
        let accounts = api(client, &cluster.names, Kind::ServiceAccount);
        let texts = |it: &Value| Texts::deserialize(it).unwrap_or_default();
        let mut all = Vec::new();
        for set in cluster.roster.sets() {
            let set = build::stateful_set(cluster, &cluster.startup, set).document;
            let template = &set["spec"]["template"];
            let name = text(&template["spec"]["serviceAccountName"]).to_owned();
            let found = accounts.get_opt(&name).await?.map(|it| it.labels().clone());
            let labels = found.unwrap_or_else(|| texts(&cluster.origin.labels));
            all.push(Self {
                labels: texts(&template["metadata"]["labels"]),
                namespace: namespace.clone(),
                account: Named { name, labels },
            });
        }
        Ok(all)
    }

    fn is_closed_by_cilium(&self, policy: &Value) -> bool {
        let mut own = self.labels.clone();
        own.extend(prefixed(
            "io.cilium.k8s.namespace.labels.",
            &self.namespace.labels,
        ));
        for (key, named) in [
            ("io.kubernetes.pod.namespace", &self.namespace),
            ("io.cilium.k8s.policy.serviceaccount", &self.account),
        ] {
            own.insert(key.to_owned(), named.name.clone());
        }
        let sources = ["", "any:", "k8s:"].into_iter();
        let labels: Texts = sources.flat_map(|it| prefixed(it, &own)).collect();
        items(&policy["specs"]).chain([&policy["spec"]]).any(|it| {
            let has_rules = has_items(&it["ingress"]) || has_items(&it["ingressDeny"]);
            let denies = it["enableDefaultDeny"]["ingress"].as_bool();
            let selector = &it["endpointSelector"];
            denies.unwrap_or(has_rules) && !selector.is_null() && may_select(selector, &labels)
        })
    }

    /// A tier drops all that none of its policies for the pod allows.
    fn is_closed_by_calico(&self, spec: &Value, earlier_tiers: &[Value]) -> bool {
        let is_for_ingress = if has_items(&spec["types"]) {
            items(&spec["types"]).any(|it| it == "Ingress")
        } else {
            has_items(&spec["ingress"]) || !has_items(&spec["egress"])
        };
        let is_for_hosts = spec["doNotTrack"] == true || spec["preDNAT"] == true;
        let is_earlier = spec["tier"] != "default" && earlier_tiers.contains(&spec["tier"]);
        let with = |labels: &Texts, more: &[(&str, &str)]| -> Texts {
            let more = (more.iter()).map(|(key, it)| (format!("{CALICO}/{key}"), (*it).to_owned()));
            labels.clone().into_iter().chain(more).collect()
        };
        let [namespace, account] =
            [&self.namespace, &self.account].map(|it| with(&it.labels, &[("name", &it.name)]));
        let added = [
            ("namespace", self.namespace.name.as_str()),
            ("serviceaccount", &self.account.name),
            ("orchestrator", "k8s"),
        ];
        let mut pod = with(&self.labels, &added);
        pod.extend(prefixed("pcns.", &namespace).chain(prefixed("pcsa.", &account)));
        let selects = |field, labels| calico_may_select(text(&spec[field]), labels);
        (is_for_ingress && !is_for_hosts && !is_earlier)
            && selects("selector", &pod)
            && selects("namespaceSelector", &namespace)
            && selects("serviceAccountSelector", &account)
    }

    /// The members of a group are not read.
    fn is_closed_by_antrea(&self, spec: &Value) -> bool {
        let applies = |to: &Value| {
            let account = &to["serviceAccount"];
            let has_selector = to["podSelector"].is_object() || to["namespaceSelector"].is_object();
            let is_account =
                account["name"] == self.account.name && account["namespace"] == self.namespace.name;
            let is_for_pods = has_selector && to["externalEntitySelector"].is_null();
            to["group"].is_string() || is_account || is_for_pods && self.is_among(to)
        };
        let mut denials =
            items(&spec["ingress"]).filter(|it| matches!(text(&it["action"]), "Drop" | "Reject"));
        text(&spec["tier"]).eq_ignore_ascii_case("baseline")
            && denials
                .any(|it| (items(&spec["appliedTo"]).chain(items(&it["appliedTo"]))).any(applies))
    }

    /// A BaselineAdminNetworkPolicy has no tier.
    fn is_closed_by_baseline(&self, spec: &Value) -> bool {
        let subject = &spec["subject"];
        spec["tier"] != "Admin"
            && items(&spec["ingress"]).any(|it| it["action"] == "Deny")
            && may_select(&subject["namespaces"], &self.namespace.labels)
            && self.is_among(&subject["pods"])
    }

    fn is_among(&self, pods: &Value) -> bool {
        may_select(&pods["namespaceSelector"], &self.namespace.labels)
            && may_select(&pods["podSelector"], &self.labels)
    }
}

fn prefixed(prefix: &str, labels: &Texts) -> impl Iterator<Item = (String, String)> {
    (labels.iter()).map(move |(key, it)| (format!("{prefix}{key}"), it.clone()))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn has_items(list: &Value) -> bool {
    items(list).next().is_some()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
