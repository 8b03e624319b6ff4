//! Finds out from which namespace the volumes of a cluster come. Pure.
//!
//! Backup tools drop uids, owners and the status, but keep annotations and data. The hosts of the
//! voters on each PVC, and those in the brokers' configs, name the namespace.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{Claim, Observed};
use crate::{cluster::model::names::Names, kubernetes::manifest::Kind};

/// The annotation of the PVCs of an adopted copy with their [`Location`].
pub(crate) const LOCATION: &str = "kafka.odradek.io/location";

/// Where the brokers of a volume run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Location {
    /// The host of their headless Service.
    pub(crate) service: String,
    /// The hosts of all clusters that the volume was copied from.
    pub(crate) former_hosts: BTreeSet<String>,
}

impl Location {
    pub(crate) fn new(service: &str) -> Self {
        Self {
            service: service.to_owned(),
            former_hosts: BTreeSet::new(),
        }
    }

    /// The location of a cluster's volumes. One volume from here outweighs all others.
    pub(crate) fn of(names: &Names, observed: &Observed) -> Self {
        let here = names.any_broker();
        let claims = observed.claims.iter().chain(&observed.deleted_claims);
        let known = claims.filter_map(Self::of_claim);
        let known = known.max_by_key(|it| (it.service == here, it.former_hosts.len()));
        known.unwrap_or_else(|| Self::new(configured_service(names, observed).unwrap_or(&here)))
    }

    pub(crate) fn of_claim(claim: &Claim) -> Option<Self> {
        Self::noted(claim).or_else(|| voters(claim).find_map(service_of).map(Self::new))
    }

    pub(crate) fn noted(claim: &Claim) -> Option<Self> {
        serde_json::from_str(claim.annotations.get(LOCATION)?).ok()
    }

    /// The location after the cluster with these names has adopted the volumes.
    pub(crate) fn adopted(&self, names: &Names, observed: &Observed) -> Self {
        let service = names.any_broker();
        let mut former_hosts = self.former_hosts.clone();
        // The config also has the brokers whose PVCs were not restored.
        former_hosts.extend(advertised(names, observed).map(str::to_owned));
        for claim in &observed.claims {
            former_hosts.insert(format!("{}.{}", claim.pod, self.service));
            former_hosts.extend(voters(claim).map(str::to_owned));
        }
        former_hosts.retain(|host| service_of(host).is_some_and(|it| it != service));
        Self {
            service,
            former_hosts,
        }
    }
}

/// The headless Service in the brokers' configs.
fn configured_service<'a>(names: &Names, observed: &'a Observed) -> Option<&'a str> {
    // The listeners for brokers come last. Client listeners may have any host.
    advertised(names, observed).filter_map(service_of).last()
}

/// The values of a key in the configs of all brokers.
fn configured<'a>(
    names: &Names,
    observed: &'a Observed,
    key: &'a str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let map = observed.objects.get(&(Kind::ConfigMap, names.brokers()));
    let files = map.and_then(|it| it["data"].as_object()).into_iter();
    let lines = files
        .flat_map(|it| it.values())
        .filter_map(Value::as_str)
        .flat_map(str::lines);
    lines.filter_map(move |line| line.strip_prefix(key)?.strip_prefix('='))
}

fn advertised<'a>(
    names: &Names,
    observed: &'a Observed,
) -> impl Iterator<Item = &'a str> + use<'a> {
    configured(names, observed, "advertised.listeners").flat_map(|it| hosts(it, "://"))
}

fn voters(claim: &Claim) -> impl Iterator<Item = &str> {
    claim.quorum.iter().flat_map(|it| hosts(&it.voters, "@"))
}

fn hosts<'a>(list: &'a str, after: &'a str) -> impl Iterator<Item = &'a str> {
    list.split(',')
        .filter_map(move |it| it.split_once(after)?.1.split(':').next())
}

/// The Service in `POD.CLUSTER-brokers.NAMESPACE.svc`.
fn service_of(host: &str) -> Option<&str> {
    let (_, service) = host.split_once('.')?;
    service
        .strip_suffix(".svc")?
        .contains("-brokers.")
        .then_some(service)
}
