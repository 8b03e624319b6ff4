use std::{env, fs, path::PathBuf};

use super::*;
use crate::{
    cluster::model::{
        roster::Roster,
        validate::{OperatorEnvironment, validate},
    },
    crd::cluster::KafkaCluster,
    kubernetes::manifest::Kind,
};

/// The cluster of a YAML document, as the API server would hand it out.
fn cluster(yaml: &str) -> ValidCluster {
    let mut cluster: KafkaCluster = serde_yaml::from_str(yaml).unwrap();
    cluster.metadata.uid = Some("11111111-2222-3333-4444-555555555555".to_owned());
    cluster.metadata.namespace = Some("streams".to_owned());
    let environment = OperatorEnvironment {
        image: "registry.example/odradek:0.1.0".to_owned(),
        operator_namespace: "odradek-system".to_owned(),
    };
    validate(&cluster, &environment).unwrap()
}

const SMALL: &str = "
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: demo}
spec: {replicas: 1, storage: {size: 10Gi}}
";

const FULL: &str = "
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: orders}
spec:
  replicas: 4
  storage: {size: 100Gi, class: fast}
  image: registry.example/odradek:0.2.0
  resources:
    requests: {cpu: 2, memory: 4Gi}
    limits: {memory: 4Gi}
  pod:
    nodeSelector: {pool: kafka}
    tolerations: [{key: kafka, operator: Exists, effect: NoSchedule}]
    imagePullSecrets: [registry]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions: [{key: disk, operator: In, values: [nvme]}]
  config:
    num.io.threads: 8
    log.retention.hours: '72'
  topicDefaults: {partitions: 6, replicationFactor: 3, minInSyncReplicas: 2}
  listeners:
  - {name: apps, port: 9094, tls: true, authentication: tls}
  - name: outside
    port: 9095
    type: nodePort
    nodePort: 30100
    advertisedHost: kafka-{broker}.example.com
    tls: true
    authentication: scram
    certificateSecret: public
  authorization: {enabled: true, superUsers: ['User:admin']}
  deletionPolicy: Delete
  networkPolicy: true
  podMonitor: true
";

const ADDITIONS: &str = "
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: demo}
spec:
  replicas: 1
  storage: {size: 0.5Ti}
  resources: {requests: {cpu: 0.5}}
  pod:
    labels: {team: data}
    annotations: {prometheus.io/scrape: true}
    priorityClassName: high
    serviceAccountName: kafka
    omitIds: true
    securityContext: {fsGroup: 7}
    containerSecurityContext: {capabilities: {add: [NET_BIND_SERVICE]}}
    env: [{name: SSL_CERT_DIR, value: /mnt/roots}, {name: SHARD, value: 1}]
    volumes: [{name: roots, emptyDir: {sizeLimit: 1000000}}]
    volumeMounts: [{name: roots, mountPath: /mnt/roots}]
    containers: [{name: agent, image: 'agent:1', resources: {limits: {cpu: 0.1}}}]
    initContainers: [{name: fetch, image: 'fetch:1', securityContext: {runAsUser: 8}}]
    topologySpreadConstraints:
    - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
  volumeClaims: {labels: {backup: daily}}
  services: {labels: {team: data}, annotations: {note: 'a: b'}}
  podMonitor: true
  podMonitorLabels: {release: prometheus}
";

const RESTORED: &str = "
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: demo}
spec:
  replicas: 1
  storage: {size: 10Gi}
  bucket:
    url: s3://backups/demo
    endpoint: https://s3.example.com
    region: eu-west-1
    authority: {secret: company, key: roots.pem}
    credentials: {secret: keys}
  restore: {clusterId: MkU3OEVBNTcwNTJENDM2Qg, rehearsal: true, checkpoint: 41}
";

fn small() -> Vec<Manifest> {
    let cluster = cluster(SMALL);
    manifests(&cluster, &cluster.startup)
}

fn full() -> Vec<Manifest> {
    let mut cluster = cluster(FULL);
    let zones = ["north", "south", "west"].map(str::to_owned);
    cluster.roster = Roster::of_new(&cluster.names, &cluster.pools, &zones);
    let mut manifests = manifests(&cluster, &cluster.startup);
    manifests.push(secret(&cluster, "a token"));
    manifests
}

/// Compares with a file under `golden`, or writes it when `UPDATE_GOLDEN` is set.
#[track_caller]
fn check_golden(name: &str, manifests: &[Manifest]) {
    let documents = manifests.iter().map(|manifest| &manifest.document);
    let texts: Vec<_> = documents
        .map(|it| serde_yaml::to_string(it).unwrap())
        .collect();
    let text = texts.join("---\n");
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("golden")
        .join(name);
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &text).unwrap();
    }
    let golden = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        golden == text,
        "{} is not what is built now: look at the difference that UPDATE_GOLDEN=1 makes",
        path.display()
    );
}

#[test]
fn a_cluster_of_one_broker_is_built_as_it_always_was() {
    check_golden("one-broker.yaml", &small());
}

#[test]
fn a_cluster_with_everything_is_built_as_it_always_was() {
    check_golden("three-zones.yaml", &full());
}

#[test]
fn additions_reach_pods_claims_services_and_the_pod_monitor() {
    let cluster = cluster(ADDITIONS);
    let mut built = manifests(&cluster, &cluster.startup);
    built.retain(|it| {
        matches!(
            it.kind,
            Kind::Service | Kind::StatefulSet | Kind::PodMonitor
        )
    });
    check_golden("additions.yaml", &built);
}

#[test]
fn a_bucket_and_a_restore_reach_the_configuration_and_the_pods() {
    let cluster = cluster(RESTORED);
    let mut built = manifests(&cluster, &cluster.startup);
    built.retain(|it| matches!(it.kind, Kind::ConfigMap | Kind::StatefulSet));
    check_golden("bucket.yaml", &built);
}

#[test]
fn an_identity_mounts_no_keys_and_only_that_of_azure_needs_a_label() {
    for (identity, value) in [
        ("awsWebIdentity", "aws-web-identity"),
        ("awsPodIdentity", "aws-pod-identity"),
        ("azureWorkload", "azure-workload"),
        ("instance", "instance"),
    ] {
        let bucket = format!("url: 'az://a', account: b, credentials: {{identity: {identity}}}");
        let cluster = cluster(&SMALL.replace("replicas: 1", &format!("bucket: {{{bucket}}}")));
        let startup = &cluster.startup;
        let expected = [
            ("tier.url", "az://a"),
            ("tier.account", "b"),
            ("tier.credentials", value),
        ];
        assert_eq!(
            bucket::settings(startup),
            expected.map(|(key, it)| (key, it.to_owned()))
        );
        assert!(bucket::volumes(startup).is_empty());
        let all = manifests(&cluster, startup);
        let labels = &all.last().unwrap().document["spec"]["template"]["metadata"]["labels"];
        assert_eq!(
            labels["azure.workload.identity/use"] == "true",
            identity == "azureWorkload"
        );
    }
}

#[test]
fn objects_are_in_the_order_in_which_they_are_written() {
    let kinds: Vec<_> = small().iter().map(|manifest| manifest.kind).collect();
    assert!(kinds.is_sorted(), "{kinds:?}");
}

#[test]
fn special_characters_do_not_leave_their_value() {
    let yaml = SMALL.replace(
        "replicas: 1",
        "config: {\"a b\": \"c\\\\d\\ne=1\"}, replicas: 1",
    );
    let cluster = cluster(&yaml);
    let place = BrokerIdentity {
        pod: "demo-broker-0",
        id: 0,
        zone: None,
        roles: cluster.roster.nodes()[0].roles,
        controllers: None,
    };
    let text = properties(&cluster, &cluster.startup, place);
    assert!(text.contains("a\\ b=c\\\\d\\ne=1\n"), "{text}");
}

#[test]
fn only_an_enabled_console_changes_the_objects() {
    let built = |console: &str| {
        let fields = format!("{console} networkPolicy: true, replicas: 1");
        let cluster = cluster(&SMALL.replace("replicas: 1", &fields));
        let all = manifests(&cluster, &cluster.startup);
        let documents: Vec<_> = all.iter().map(|it| &it.document).collect();
        serde_yaml::to_string(&documents).unwrap()
    };
    assert_eq!(built("console: {enabled: false},"), built(""));
    let text = built("console: {enabled: true, readOnly: true},");
    for expected in [
        "console.listener=127.0.0.1:9580",
        "console.kafka.listener=PLAINTEXT",
        "console.read.only=true",
        "name: web-console",
    ] {
        assert!(text.contains(expected), "{expected} is not in {text}");
    }
    let public = built("console: {enabled: true, publicUrl: 'http://a.test/k', anonymous: true},");
    for expected in [
        "console.listener=:9580",
        "console.public.url=http://a.test/k",
        "console.anonymous=true",
        "appProtocol: http",
        "- port: 9580",
    ] {
        assert!(public.contains(expected), "{expected} is not in {public}");
        assert!(!text.contains(expected), "{expected} is in {text}");
    }
}

#[test]
fn each_file_of_a_schema_registry_is_mounted_from_an_optional_secret() {
    let console = "console: {enabled: true, schemaRegistry: {url: 'https://r.test', \
                   credentialsSecret: a, certificateSecret: b, authority: {secret: c}}}";
    let cluster = cluster(&SMALL.replace("replicas: 1", console));
    let startup = &cluster.startup;
    let all = manifests(&cluster, startup);
    let text: String = all.iter().map(|it| it.document.to_string()).collect();
    assert!(text.contains("console.schema.registry.url=https://r.test"));
    let volumes = schema_registry::volumes(startup);
    assert_eq!(volumes.len(), 3);
    let keys = [
        "credentials.path",
        "ssl.keystore.location",
        "ssl.truststore.location",
    ];
    for ((volume, mount), key) in volumes.into_iter().zip(keys) {
        assert!(text.contains(&format!("registry.{key}={}", mount.mount_path)));
        assert!(text.contains(&volume.name));
        assert_eq!(volume.secret.unwrap().optional, Some(true));
    }
}
