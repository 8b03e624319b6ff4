//! The specification of a broker's pod.

use k8s_openapi::{
    api::core::v1::{
        ConfigMapVolumeSource, Container, EnvVar, EnvVarSource, HTTPGetAction,
        LocalObjectReference, ObjectFieldSelector, PodSpec, Probe, ResourceFieldSelector,
        Toleration, TopologySpreadConstraint, Volume, VolumeMount,
    },
    apimachinery::pkg::{api::resource::Quantity, util::intstr::IntOrString},
};

use super::{
    bucket, isolation,
    listeners::{certificates, container_ports},
    meta::{Texts, brokers, one, unless_empty},
    schema_registry,
    secret::{self, SECRETS},
    security_context::{self, restrict},
};
use crate::{
    cluster::model::{
        additions::{Additions, BROKER_CONTAINER},
        endpoint::NODE_IP_VARIABLE,
        isolation::NAMESPACE_VARIABLE,
        names::Names,
        pod_revision::Startup,
        roster::NodeSet,
        validate::ValidCluster,
    },
    crd::cluster::{self, Resources},
};

/// The volume with a broker's records.
pub(super) const DATA: &str = "data";

/// The volume with the configs of all brokers.
const CONFIGURATION: &str = "configuration";

/// Seconds that a stopping broker has to hand over its partitions and to write its remaining data.
const TERMINATION_SECONDS: i64 = 120;

pub(super) fn pod(
    cluster: &ValidCluster,
    startup: &Startup,
    additions: &Additions,
    set: &NodeSet,
) -> PodSpec {
    let names = &cluster.names;
    let settings = startup.pod();
    let labels = settings.node_selector.iter();
    let mut node_selector: Texts = labels
        .map(|(key, it)| (key.clone(), it.0.clone()))
        .collect();
    if let Some(zone) = &set.zone {
        node_selector.extend(one("topology.kubernetes.io/zone", zone));
    }
    let secrets = settings.image_pull_secrets.iter().cloned();
    let affinity = unless_empty(settings.affinity.clone());
    let (volumes, mut mounts): (Vec<_>, Vec<_>) = volumes(names, startup).into_iter().unzip();
    mounts.push(isolation::mount(names, CONFIGURATION));
    let grace_period = settings.additions.termination_grace_period_seconds;
    let account = settings.additions.service_account_name.clone();
    // The broker comes first, so that tools take it for the pod's main container.
    let mut containers = vec![container(startup, additions, mounts)];
    containers.extend(restrict(&additions.containers));
    PodSpec {
        priority_class_name: settings.additions.priority_class_name.clone(),
        service_account_name: Some(account.unwrap_or_else(|| names.brokers())),
        automount_service_account_token: Some(false),
        // Variables for every Service of the namespace would only make the environment larger.
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(grace_period.map_or(TERMINATION_SECONDS, i64::from)),
        image_pull_secrets: unless_empty(
            secrets.map(|name| LocalObjectReference { name }).collect(),
        ),
        host_aliases: isolation::host_aliases(cluster),
        node_selector: unless_empty(node_selector),
        affinity: affinity.and_then(|it| serde_json::from_value(it.into()).ok()),
        tolerations: unless_empty(settings.tolerations.iter().map(toleration).collect()),
        topology_spread_constraints: Some(spread(names, additions)),
        security_context: Some(security_context::of_pod(startup, additions)),
        init_containers: unless_empty(restrict(&additions.init_containers)),
        containers,
        volumes: Some([volumes, additions.volumes.clone()].concat()),
        ..PodSpec::default()
    }
}

fn toleration(specified: &cluster::Toleration) -> Toleration {
    let specified = specified.clone();
    Toleration {
        key: specified.key,
        operator: specified.operator,
        value: specified.value,
        effect: specified.effect,
        toleration_seconds: specified.toleration_seconds,
    }
}

fn spread(names: &Names, additions: &Additions) -> Vec<TopologySpreadConstraint> {
    const NODE: &str = "kubernetes.io/hostname";
    let mut constraints = additions.spread.clone();
    if constraints.iter().all(|it| it.topology_key != NODE) {
        // Allow two brokers on one node rather than leave one unscheduled. A condition reports it.
        constraints.push(TopologySpreadConstraint {
            max_skew: 1,
            topology_key: NODE.to_owned(),
            when_unsatisfiable: "ScheduleAnyway".to_owned(),
            ..TopologySpreadConstraint::default()
        });
    }
    for constraint in &mut constraints {
        constraint
            .label_selector
            .get_or_insert_with(|| brokers(names));
    }
    constraints
}

/// The volumes beside the one with the records, and their mounts.
fn volumes(names: &Names, startup: &Startup) -> Vec<(Volume, VolumeMount)> {
    let configuration = Volume {
        name: CONFIGURATION.to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name: names.brokers(),
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    };
    let mount = VolumeMount {
        name: configuration.name.clone(),
        mount_path: "/etc/odradek".to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    };
    let mut volumes = vec![
        (configuration, mount),
        secret::mounted("secrets", names.brokers(), SECRETS),
    ];
    volumes.extend(certificates(names, startup.network()));
    volumes.extend(bucket::volumes(startup));
    volumes.extend(schema_registry::volumes(startup));
    volumes
}

/// The specified resources, or default requests. A pod without any request gets CPU time last, and
/// Kubernetes ends it first when memory is short.
pub(super) fn resources(startup: &Startup) -> Resources {
    let mut resources = startup.resources().clone();
    if resources == Resources::default() {
        let requests = [("cpu", "250m"), ("memory", "256Mi")];
        resources.requests = requests
            .map(|(name, it)| (name.to_owned(), it.into()))
            .into();
    }
    resources
}

fn container(startup: &Startup, additions: &Additions, mounts: Vec<VolumeMount>) -> Container {
    let data = VolumeMount {
        name: DATA.to_owned(),
        mount_path: "/var/lib/odradek".to_owned(),
        ..VolumeMount::default()
    };
    let mut args = isolation::arguments(&startup.file_name("$(POD_NAME)"));
    args.extend(["--log-format", "json"].map(str::to_owned));
    Container {
        name: BROKER_CONTAINER.to_owned(),
        image: Some(startup.image().to_owned()),
        command: Some(vec!["/bin/odradek-broker".to_owned()]),
        args: Some(args),
        env: Some(variables(startup, additions)),
        ports: Some(container_ports(startup.network())),
        volume_mounts: Some([vec![data], mounts, additions.volume_mounts.clone()].concat()),
        // After a failed start, the pod's status shows the last lines of the log.
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        // The admin port answers immediately, even during a long recovery.
        startup_probe: Some(probe("/livez", 1, 60)),
        // A container at its CPU limit answers late, and a restart would not help it.
        liveness_probe: Some(Probe {
            timeout_seconds: Some(10),
            ..probe("/livez", 10, 6)
        }),
        readiness_probe: Some(probe("/readyz", 2, 3)),
        security_context: Some(security_context::of_broker(additions)),
        ..Container::default()
    }
}

/// A variable of `spec.pod.env` replaces the operator's variable of the same name.
fn variables(startup: &Startup, additions: &Additions) -> Vec<EnvVar> {
    let mut variables = vec![
        of_pod("POD_NAME", "metadata.name"),
        memory_request(),
        of_pod(NAMESPACE_VARIABLE, "metadata.namespace"),
    ];
    if startup.network().may_use_node_ips() {
        variables.push(of_pod(NODE_IP_VARIABLE, "status.hostIP"));
    }
    variables.retain(|own| additions.env.iter().all(|it| it.name != own.name));
    variables.extend_from_slice(&additions.env);
    variables
}

/// A broker without a memory limit sizes its buffers by the request, which its cgroup lacks.
/// The variable is not in [`Startup`], so a pod that lacks it is not restarted.
fn memory_request() -> EnvVar {
    let field = ResourceFieldSelector {
        resource: "requests.memory".to_owned(),
        divisor: Some(Quantity("1".to_owned())),
        container_name: None,
    };
    EnvVar {
        name: "ODRADEK_MEMORY_REQUEST".to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            resource_field_ref: Some(field),
            ..EnvVarSource::default()
        }),
    }
}

fn of_pod(name: &str, path: &str) -> EnvVar {
    let field = ObjectFieldSelector {
        field_path: path.to_owned(),
        api_version: None,
    };
    EnvVar {
        name: name.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(field),
            ..EnvVarSource::default()
        }),
    }
}

fn probe(path: &str, period_seconds: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("metrics".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(3),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}
