//! Reads the additions to the objects of a cluster, and finds their mistakes. Pure.
//!
//! Kubernetes checks a pod only when it creates it, and so after a broker has stopped. The checks
//! here also keep additions from replacing the broker's program, configuration or data.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{
    Container, EnvVar, PodSecurityContext, SecurityContext, TopologySpreadConstraint, Volume,
    VolumeMount,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    metadata::{UserMetadata, is_dns_label},
    names::{ADMIN_PORT, REPLICATION_PORT},
    network::Network,
    quantities,
};
use crate::{
    crd::{
        cluster::KafkaClusterSpec,
        pod::{Open, PodAdditions},
        scalar::Scalar,
        services::IpStack,
        warnings::Warning,
    },
    kubernetes::strict,
};

/// The container of the broker.
pub(crate) const BROKER_CONTAINER: &str = "broker";

/// The volumes of every pod. The names of volumes with certificates begin with `tls-`.
const OWN_VOLUMES: [&str; 3] = ["data", "configuration", "secrets"];

/// The volume with the keys of the bucket. Without such keys, its name is free.
pub(crate) const BUCKET_VOLUME: &str = "bucket";

/// The paths of the broker's programs, configuration and data begin with these.
const OWN_PATHS: [&str; 3] = ["/bin/", "/etc/odradek", "/var/lib/odradek/"];

/// The additions of a specification without mistakes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Additions {
    pub(crate) pods: UserMetadata,
    pub(crate) claims: UserMetadata,
    pub(crate) services: UserMetadata,
    pub(crate) ip_stack: IpStack,
    pub(crate) pod_monitor: UserMetadata,
    pub(crate) security_context: PodSecurityContext,
    pub(crate) container_security_context: SecurityContext,
    pub(crate) env: Vec<EnvVar>,
    pub(crate) volumes: Vec<Volume>,
    pub(crate) volume_mounts: Vec<VolumeMount>,
    pub(crate) containers: Vec<Container>,
    pub(crate) init_containers: Vec<Container>,
    pub(crate) spread: Vec<TopologySpreadConstraint>,
}

impl Additions {
    /// Reads the additions of a cluster with these listeners.
    pub(super) fn read(
        spec: &KafkaClusterSpec,
        network: &Network,
    ) -> Result<(Self, Vec<Warning>), String> {
        let none = PodAdditions::default();
        let services = spec.services.as_ref();
        let pod = spec.pod.as_ref().map_or(&none, |pod| &pod.additions);
        let additions = Self {
            claims: UserMetadata::read("spec.volumeClaims", spec.volume_claims.as_ref())?,
            services: UserMetadata::read("spec.services", services.map(|it| &it.metadata))?,
            ip_stack: services.map_or_default(|it| it.stack.clone()),
            pod_monitor: UserMetadata::of_labels(
                "spec.podMonitorLabels",
                &spec.pod_monitor_labels,
            )?,
            ..Self::of_pod(pod)?
        };
        additions.check_env()?;
        let bucket = spec.bucket.as_ref().or(spec.relay_bucket.as_ref());
        additions.check_volumes(bucket.is_some_and(|it| it.credentials.secret.is_some()))?;
        additions.check_spread()?;
        let warnings = additions.check_containers(network)?;
        Ok((additions, warnings))
    }

    /// Only the additions to pods, without their checks.
    pub(crate) fn of_pod(pod: &PodAdditions) -> Result<Self, String> {
        Ok(Self {
            pods: UserMetadata::read("spec.pod", Some(&pod.metadata))?,
            security_context: optional("securityContext", pod.security_context.as_ref())?,
            container_security_context: optional(
                "containerSecurityContext",
                pod.container_security_context.as_ref(),
            )?,
            env: list("env", &pod.env)?,
            volumes: list("volumes", &pod.volumes)?,
            volume_mounts: list("volumeMounts", &pod.volume_mounts)?,
            containers: list("containers", &pod.containers)?,
            init_containers: list("initContainers", &pod.init_containers)?,
            spread: list(
                "topologySpreadConstraints",
                &pod.topology_spread_constraints,
            )?,
            ..Self::default()
        })
    }

    fn check_env(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for EnvVar { name, .. } in &self.env {
            let mistake = match name.as_str() {
                "POD_NAME" | super::isolation::NAMESPACE_VARIABLE => {
                    "remove it, because the operator sets it"
                }
                "" => "give each variable a name",
                name if name.starts_with("KAFKA_") || name == "CLUSTER_ID" => {
                    "the broker's keys belong in spec.config"
                }
                _ if !names.insert(name) => "it is there twice, so remove one",
                _ => continue,
            };
            return Err(format!("spec.pod.env must not set \"{name}\": {mistake}"));
        }
        Ok(())
    }

    fn check_volumes(&self, has_bucket_keys: bool) -> Result<(), String> {
        let mut names = BTreeSet::from_iter(has_bucket_keys.then_some(BUCKET_VOLUME));
        for (at, Volume { name, .. }) in self.volumes.iter().enumerate() {
            let is_free = !is_own_volume(name) && names.insert(name);
            check_name(&format!("spec.pod.volumes[{at}]"), name, is_free)?;
        }
        self.check_mounts("spec.pod", &self.volume_mounts)?;
        let mut paths = self.volume_mounts.iter().map(|mount| &mount.mount_path);
        match paths.find(|path| hides_own_files(path)) {
            Some(path) => Err(format!(
                "spec.pod.volumeMounts must not use {path}, which could hide the broker's files: \
                 choose an absolute path such as /mnt/extra"
            )),
            None => Ok(()),
        }
    }

    fn check_mounts(&self, path: &str, mounts: &[VolumeMount]) -> Result<(), String> {
        let mut paths = BTreeSet::new();
        for (
            at,
            VolumeMount {
                name, mount_path, ..
            },
        ) in mounts.iter().enumerate()
        {
            let field = format!("{path}.volumeMounts[{at}]");
            if !is_own_volume(name) && self.volumes.iter().all(|it| it.name != *name) {
                return Err(format!(
                    "{field} names the volume \"{name}\": add it to spec.pod.volumes"
                ));
            }
            if mount_path.is_empty() || !paths.insert(mount_path) {
                return Err(format!("{field} needs a mountPath of its own"));
            }
        }
        Ok(())
    }

    fn check_spread(&self) -> Result<(), String> {
        let is_complete = |it: &TopologySpreadConstraint| {
            let actions = ["DoNotSchedule", "ScheduleAnyway"];
            0 < it.max_skew
                && !it.topology_key.is_empty()
                && actions.contains(&&*it.when_unsatisfiable)
        };
        match self.spread.iter().position(|it| !is_complete(it)) {
            Some(at) => Err(format!(
                "spec.pod.topologySpreadConstraints[{at}] needs a topologyKey, a maxSkew above 0, \
                 and whenUnsatisfiable: DoNotSchedule or ScheduleAnyway"
            )),
            None => Ok(()),
        }
    }

    fn check_containers(&self, network: &Network) -> Result<Vec<Warning>, String> {
        let own_ports = [ADMIN_PORT, network.controller_port(), REPLICATION_PORT].map(i32::from);
        let listeners = network.listeners.iter().map(|it| network.pod_port(it));
        let own_ports: BTreeSet<i32> = listeners.chain(own_ports).collect();
        let mut names = BTreeSet::from([BROKER_CONTAINER]);
        let mut warnings = Vec::new();
        for (field, containers) in [
            ("containers", &self.containers),
            ("initContainers", &self.init_containers),
        ] {
            for (at, container) in containers.iter().enumerate() {
                let path = format!("spec.pod.{field}[{at}]");
                check_name(&path, &container.name, names.insert(&container.name))?;
                if container.image.as_deref().is_none_or(str::is_empty) {
                    return Err(format!("{path} needs an image"));
                }
                let mut ports = container.ports.iter().flatten().map(|it| it.container_port);
                if let Some(port) = ports.find(|port| own_ports.contains(port)) {
                    return Err(format!(
                        "{path} has the broker's port {port}: choose another"
                    ));
                }
                self.check_mounts(
                    &path,
                    container.volume_mounts.as_deref().unwrap_or_default(),
                )?;
                let resources =
                    serde_json::from_value(json!(container.resources)).unwrap_or_default();
                warnings.extend(quantities::resources(
                    &format!("{path}.resources"),
                    &resources,
                )?);
            }
        }
        Ok(warnings)
    }
}

fn check_name(path: &str, name: &str, is_free: bool) -> Result<(), String> {
    match (is_dns_label(name), is_free) {
        (true, true) => Ok(()),
        (true, false) => Err(format!(
            "{path}.name is {name}, which is taken: choose another"
        )),
        (false, _) => Err(format!(
            "{path} needs a name of at most 63 lower case letters, digits and hyphens"
        )),
    }
}

fn is_own_volume(name: &str) -> bool {
    OWN_VOLUMES.contains(&name) || name.starts_with("tls-")
}

/// Whether a mount at this path may be at, above or below one of the broker's own folders.
fn hides_own_files(path: &str) -> bool {
    let parts = path.split('/').filter(|part| !matches!(*part, "" | "."));
    let folder = parts.fold("/".to_owned(), |folder, part| folder + part + "/");
    let overlaps = |own: &&str| folder.starts_with(own) || own.starts_with(&folder);
    !path.starts_with('/') || folder.contains("/../") || OWN_PATHS.iter().any(overlaps)
}

fn optional<T: DeserializeOwned + Serialize + Default>(
    field: &str,
    specified: Option<&Open>,
) -> Result<T, String> {
    specified.map_or_else(
        || Ok(T::default()),
        |it| strict::read(&format!("spec.pod.{field}"), &json!(it)),
    )
}

fn list<T: DeserializeOwned + Serialize>(field: &str, items: &[Open]) -> Result<Vec<T>, String> {
    let read = |(at, item)| {
        let mut item = json!(item);
        add_quotes(&mut item, false);
        strict::read(&format!("spec.pod.{field}[{at}]"), &item)
    };
    items.iter().enumerate().map(read).collect()
}

/// Turns `cpu: 1` and `value: true` into the texts that the types of `k8s-openapi` demand.
pub(crate) fn add_quotes(value: &mut Value, is_text: bool) {
    const TEXTS: [&str; 7] = [
        "requests",
        "limits",
        "sizeLimit",
        "divisor",
        "value",
        "args",
        "command",
    ];
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                add_quotes(member, is_text || TEXTS.contains(&name.as_str()));
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| add_quotes(item, is_text)),
        Value::Bool(_) | Value::Number(_) if is_text => {
            *value = Scalar::from(value.take()).to_string().into();
        }
        _ => {}
    }
}
