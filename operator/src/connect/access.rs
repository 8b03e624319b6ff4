//! Gives the workers their internal topics and their credentials for Kafka.
//!
//! For a KafkaCluster these are ordinary KafkaTopics and a KafkaUser. So the rules for namespaces,
//! the budgets and the renewal of certificates apply to them too.

use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    error::Hindrance,
    names::{group_id, internal_topics},
    store::Store,
};
use crate::{
    brokers::Brokers,
    cluster::{Context, model::names::Names},
    crd::{
        admission::{Kind as Member, admit, cluster_key},
        cluster::KafkaCluster,
        conditions::{Condition, ConditionStatus, Progress, READY, STALLED},
        connect::KafkaConnect,
        security::{Authentication, Listener, ListenerType},
        topic::KafkaTopic,
        user::KafkaUser,
    },
    credentials::{client_properties::property, external},
    kubernetes::{manifest::Kind, secret::entry},
    pki::renewal::BUNDLE,
    user::{CONNECT_LEADER, PROPERTIES},
};

/// How the workers reach Kafka.
pub(super) struct Access {
    /// A properties file for clients.
    pub(super) properties: String,
    /// A fault of the KafkaUser or of a KafkaTopic. New workers wait for its end. Running ones
    /// still get renewed credentials.
    pub(super) hindrance: Option<Hindrance>,
}

/// `is_new` says that the workers have never started.
pub(super) async fn prepare<B: Brokers>(
    context: &Context<B>,
    store: &Store<'_>,
    connect: &KafkaConnect,
    cluster: Option<&KafkaCluster>,
    is_new: bool,
) -> Result<Access, Hindrance> {
    if let Some(kafka) = &connect.spec.external_kafka {
        let secrets = store.api(&Kind::Secret.resource());
        let file = external::file(&secrets, kafka, "externalKafka").await;
        let file = file.map_err(|error| match error {
            external::Unusable::Secret(message) => Hindrance::missing("NoCredentials", message),
            external::Unusable::Request(name, error) => {
                Hindrance::of_request(&format!("Secret {name}"), &error)
            }
        })?;
        return Ok(Access {
            properties: file
                .unwrap_or_else(|| property("bootstrap.servers", &kafka.bootstrap_servers)),
            hindrance: None,
        });
    }
    let cluster = admitted(connect, cluster)?;
    let users = ApiResource::erase::<KafkaUser>(&());
    let name = store.names.workers();
    let user = store.own(&users, &name).await?;
    let last = user.as_ref().and_then(|it| it["spec"]["listener"].as_str());
    let listener = listener(connect, cluster, last)?;
    let mut hindrance = Box::pin(topics(store, connect)).await?;
    if let Some(topic) = connect.spec.offsets_topic.as_ref().filter(|_| is_new) {
        hindrance = hindrance.or(check_exists(context, cluster, topic).await.err());
    }
    if listener.authentication == Authentication::None {
        let properties = anonymous(context, cluster, &listener).await?;
        return Ok(Access {
            properties,
            hindrance,
        });
    }
    let wanted = json!({ "spec": user_spec(connect, &listener) });
    let user = store.write(&users, &name, wanted, user).await?;
    hindrance = hindrance.or_else(|| unready(&user));
    // Until the status names the listener, the Secret may be for another one.
    let is_written = user["status"]["secretName"] == name.as_str()
        && user["status"]["listener"] == listener.name.as_str();
    let secret = store.secret(&name).await?.filter(|_| is_written);
    let secret = secret.filter(|it| entry(it, "bootstrap.servers").is_some());
    match secret.and_then(|it| entry(&it, PROPERTIES)) {
        Some(properties) => Ok(Access {
            properties,
            hindrance,
        }),
        None => Err(hindrance.unwrap_or_else(|| {
            Hindrance::temporary("WaitingForKafka", format!("waiting for the Secret {name}"))
        })),
    }
}

fn admitted<'a>(
    connect: &KafkaConnect,
    cluster: Option<&'a KafkaCluster>,
) -> Result<&'a KafkaCluster, Hindrance> {
    let spec = &connect.spec;
    let own = connect.namespace().unwrap_or_default();
    let name = spec.cluster.as_deref().unwrap_or_default();
    let key = cluster_key(&own, spec.cluster_namespace.as_deref(), name);
    for kind in [Member::Topic, Member::User] {
        if let Err(Progress::Stalled {
            reason, message, ..
        }) = admit(kind, &own, &key, cluster)
        {
            return Err(Hindrance::missing(reason, message));
        }
    }
    cluster.ok_or_else(|| {
        let message = format!("there is no KafkaCluster {name} in this namespace: create it");
        Hindrance::missing("WaitingForCluster", message)
    })
}

/// The listener that is named, or else the most secure one. The workers keep their `last` one.
fn listener(
    connect: &KafkaConnect,
    cluster: &KafkaCluster,
    last: Option<&str>,
) -> Result<Listener, Hindrance> {
    let default = [Listener {
        name: "plaintext".to_owned(),
        ..Listener::default()
    }];
    let all = match &cluster.spec.listeners[..] {
        [] => &default,
        specified => specified,
    };
    let named = connect.spec.listener.as_ref();
    let usable = all.iter().filter(|it| {
        let logs_in = match it.authentication {
            Authentication::None => !cluster.spec.authorization.enabled,
            Authentication::Scram => true,
            Authentication::Tls => it.has_tls_users(),
            Authentication::Oauth => false,
        };
        logs_in && named.is_none_or(|name| *name == it.name)
    });
    // A certificate is best, because the old one stays valid while the workers restart.
    let best = usable.min_by_key(|it| {
        (
            !matches!(it.type_, ListenerType::Internal | ListenerType::ClusterIp),
            it.authentication == Authentication::None,
            !it.tls,
            last != Some(&it.name),
            it.authentication != Authentication::Tls,
        )
    });
    best.cloned().ok_or_else(|| {
        let name = named.map_or_default(|it| format!(" {it}"));
        let message = format!(
            "the KafkaCluster has no listener{name} with authentication: scram or tls. Add one, or \
             correct spec.listener"
        );
        Hindrance::permanent("NoListener", message)
    })
}

fn member(connect: &KafkaConnect, mut spec: Value) -> Value {
    spec["cluster"] = json!(connect.spec.cluster);
    if let Some(namespace) = &connect.spec.cluster_namespace {
        spec["clusterNamespace"] = namespace.as_str().into();
    }
    spec
}

/// Writes the KafkaTopics. Returns why one of them is not ready.
async fn topics(store: &Store<'_>, connect: &KafkaConnect) -> Result<Option<Hindrance>, Hindrance> {
    let kind = ApiResource::erase::<KafkaTopic>(&());
    let mut first = None;
    for topic in internal_topics(connect) {
        let Some(partitions) = topic.partitions else {
            continue;
        };
        let spec = json!({
            "topicName": topic.name,
            "partitions": partitions,
            "config": { "cleanup.policy": "compact" },
            "deletionPolicy": "Retain",
        });
        let name = format!("{}-{}", store.names.workers(), topic.role);
        let wanted = json!({ "spec": member(connect, spec) });
        let stored = store.ensure(&kind, &name, wanted).await?;
        first = first.or_else(|| unready(&stored));
    }
    Ok(first)
}

/// The workers would create a mistyped topic, and every source would start from its beginning.
async fn check_exists<B: Brokers>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    topic: &str,
) -> Result<(), Hindrance> {
    let bootstrap = names(cluster).bootstrap_host();
    let brokers = context.brokers.with_access(context.keyring.get(cluster));
    match brokers.replication_factor(&bootstrap, topic).await {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(Hindrance::missing(
            "NoOffsetsTopic",
            format!("the topic {topic} of spec.offsetsTopic does not exist: mirror it first"),
        )),
        Err(error) => Err(Hindrance::temporary(
            "WaitingForKafka",
            format!("ask the brokers for the topic {topic}: {error}"),
        )),
    }
}

/// The groups of sinks and the transactional ids of tasks begin with the workers' group. A reset
/// of a sink's offsets deletes its group.
fn user_spec(connect: &KafkaConnect, listener: &Listener) -> Value {
    let group = group_id(connect);
    let prefix = format!("{group}-");
    let leader = format!("{CONNECT_LEADER}{group}");
    let mut acls = vec![
        json!({ "resource": "group", "name": group, "operations": ["Read"] }),
        json!({ "resource": "group", "prefix": prefix, "operations": ["Read", "Delete"] }),
        json!({ "resource": "transactionalId", "name": leader, "operations": ["Write"] }),
        json!({ "resource": "transactionalId", "prefix": prefix, "operations": ["Write"] }),
    ];
    acls.extend(internal_topics(connect).map(|topic| {
        let operations = ["Read", "Write", "DescribeConfigs"];
        json!({ "resource": "topic", "name": topic.name, "operations": operations })
    }));
    acls.extend(connect.spec.acls.iter().map(|it| json!(it)));
    let spec = json!({
        "authentication": listener.authentication,
        "listener": listener.name,
        "acls": acls,
    });
    member(connect, spec)
}

/// The properties for a listener without authentication.
async fn anonymous<B>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    listener: &Listener,
) -> Result<String, Hindrance> {
    let waiting = || {
        let message = format!("the brokers do not serve the listener {}", listener.name);
        Hindrance::temporary("WaitingForKafka", message)
    };
    let mut served = cluster.status.iter().flat_map(|it| &it.listeners);
    let served = served.find(|it| it.name == listener.name);
    let servers = &served.ok_or_else(waiting)?.bootstrap_servers;
    let mut text = property("bootstrap.servers", servers);
    text += &property("security.protocol", listener.security_protocol());
    if listener.is_issued_here() {
        let names = names(cluster);
        let kind = Kind::ConfigMap.resource();
        let api: Api<DynamicObject> =
            Api::namespaced_with(context.client.clone(), names.namespace(), &kind);
        let found = api.get_opt(&names.authority()).await;
        let found = found.map_err(|it| Hindrance::of_request("cluster's CA", &it))?;
        let bundle = found
            .as_ref()
            .and_then(|it| it.data["data"][BUNDLE].as_str());
        text += &property("ssl.truststore.type", "PEM");
        text += &property("ssl.truststore.certificates", bundle.ok_or_else(waiting)?);
    }
    Ok(text)
}

fn names(cluster: &KafkaCluster) -> Names {
    let namespace = cluster.namespace().unwrap_or_default();
    Names::new(&cluster.name_any(), &namespace)
}

/// Why a KafkaUser or a KafkaTopic is not ready, in the words of its own status.
fn unready(resource: &Value) -> Option<Hindrance> {
    let metadata = &resource["metadata"];
    let all = Vec::<Condition>::deserialize(&resource["status"]["conditions"]).unwrap_or_default();
    let find = |type_| {
        let generation = metadata["generation"].as_i64();
        let mut current = all.iter().filter(|it| it.observed_generation == generation);
        current.find(|it| it.type_ == type_)
    };
    let holds = |type_| find(type_).is_some_and(|it| it.status == ConditionStatus::True);
    if holds(READY) {
        return None;
    }
    let [kind, name] = [&resource["kind"], &metadata["name"]].map(|it| it.as_str().unwrap_or(""));
    let said = find(READY).map_or_default(|it| format!(": {}", it.message));
    let message = format!("the {kind} {name} is not ready{said}");
    Some(if holds(STALLED) {
        Hindrance::permanent("KafkaAccessStalled", message)
    } else {
        Hindrance::temporary("WaitingForKafka", message)
    })
}
