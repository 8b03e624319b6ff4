//! Finds the resources of one Strimzi cluster, in files or in Kubernetes.

use std::{collections::BTreeSet, path::PathBuf};

use anyhow::{Context, bail, ensure};
use serde_json::Value;

use super::{files::Reader, metadata::CLUSTER_LABEL, source::Source};
use crate::kubectl::{Kubectl, List};

const GROUP: &str = "kafka.strimzi.io";

/// The kinds that belong to one Kafka. The cluster label of other kinds may name a KafkaConnect.
const KINDS: [&str; 4] = ["Kafka", "KafkaNodePool", "KafkaTopic", "KafkaUser"];

const OTHER_KINDS: [&str; 6] = [
    "KafkaBridge",
    "KafkaConnect",
    "KafkaConnector",
    "KafkaMirrorMaker",
    "KafkaMirrorMaker2",
    "KafkaRebalance",
];

/// The resources of one cluster.
pub(super) struct Input {
    pub(super) cluster: String,
    pub(super) namespace: Option<String>,
    pub(super) sources: Vec<Source>,
}

/// Reads the files, or without files the namespace.
pub(super) fn read(
    kubectl: &Kubectl,
    files: &[PathBuf],
    wanted: Option<&str>,
) -> anyhow::Result<Input> {
    let mut documents = Vec::new();
    if files.is_empty() {
        documents = fetch(kubectl)?;
    }
    let mut reader = Reader::default();
    for path in files {
        reader
            .read(path, &mut |it| collect(it, &mut documents))
            .with_context(|| format!("cannot read {}", path.display()))?;
    }
    let cluster = choose(&documents, wanted)?;
    let kafka = documents
        .iter()
        .find(|it| it["kind"] == "Kafka" && cluster_of(it) == Some(&cluster));
    let of_kafka = kafka.and_then(|it| it["metadata"]["namespace"].as_str());
    let of_kafka = of_kafka.filter(|it| !it.is_empty());
    let namespace = of_kafka.map(str::to_owned).or_else(|| kubectl.namespace());
    let mut sources = Vec::new();
    let mut seen = BTreeSet::new();
    for document in documents {
        let owner = cluster_of(&document).map(str::to_owned);
        let source = Source::new(document);
        let kind = source.kind();
        let name = source.name();
        match owner {
            Some(owner) if owner != cluster => {
                crate::output::error(&format!(
                    "skipped: {kind} {name:?} of the cluster {owner:?}"
                ));
                continue;
            }
            None if kind == "KafkaUser" => source.root().refuse(&format!(
                "it has no label {CLUSTER_LABEL}, so Strimzi ignores it: remove it, or add the \
                 label. If Kustomize adds the label, convert the output of `kustomize build`"
            )),
            // Kustomize often adds the label to all files.
            None if wanted.is_none() && KINDS.contains(&kind) => source.root().refuse(&format!(
                "it has no label {CLUSTER_LABEL}: add the label, or name the cluster in the command"
            )),
            None if KINDS.contains(&kind) => source.root().note(&format!(
                "it is converted, although Strimzi ignores it without the label {CLUSTER_LABEL}"
            )),
            _ => {}
        }
        if !seen.insert((kind.to_owned(), name.to_owned())) {
            source.root().refuse("the input has it twice: remove one");
        }
        sources.push(source);
    }
    let mut kinds = sources.iter().map(Source::kind);
    ensure!(
        kinds.any(|it| KINDS.contains(&it) || it == "KafkaConnect"),
        "the input has no resource of the cluster {cluster:?}"
    );
    Ok(Input {
        cluster,
        namespace,
        sources,
    })
}

fn cluster_of(document: &Value) -> Option<&str> {
    match document["kind"].as_str()? {
        "Kafka" => document["metadata"]["name"].as_str(),
        kind if KINDS.contains(&kind) => document["metadata"]["labels"][CLUSTER_LABEL].as_str(),
        _ => None,
    }
}

fn choose(documents: &[Value], wanted: Option<&str>) -> anyhow::Result<String> {
    let names: BTreeSet<_> = documents.iter().filter_map(cluster_of).collect();
    match (wanted, Vec::from_iter(names).as_slice()) {
        (Some(name), _) | (None, &[name]) => Ok(name.to_owned()),
        // All its workers keep the Kafka that they have, so nothing gets this name.
        (None, []) if documents.iter().any(|it| it["kind"] == "KafkaConnect") => {
            Ok("no-cluster".to_owned())
        }
        (None, []) => bail!(
            "the input has no Kafka of {GROUP}, and no resource with the label {CLUSTER_LABEL}: \
             check --filename or --namespace"
        ),
        (None, names) => bail!("the input has the clusters {names:?}: name one in the command"),
    }
}

/// The resources that Strimzi manages for the clusters of the namespace.
fn fetch(kubectl: &Kubectl) -> anyhow::Result<Vec<Value>> {
    let mut documents = kubectl
        .json::<List<Value>>(&["get", &format!("kafkas.{GROUP}")])?
        .items;
    for kafka in documents.clone() {
        let watched =
            |operator: &str| kafka["spec"]["entityOperator"][operator]["watchedNamespace"].as_str();
        let mut kinds = vec![
            ("kafkatopics", watched("topicOperator")),
            ("kafkausers", watched("userOperator")),
        ];
        // Older versions of Strimzi do not have this kind.
        if kafka["spec"]["zookeeper"].is_null()
            || kafka["metadata"]["annotations"]["strimzi.io/node-pools"] == "enabled"
        {
            kinds.push(("kafkanodepools", None));
        }
        let name = cluster_of(&kafka).unwrap_or_default();
        let selector = format!("--selector={CLUSTER_LABEL}={name}");
        for (kind, namespace) in kinds {
            let kind = format!("{kind}.{GROUP}");
            let namespace = namespace.map(|it| format!("--namespace={it}"));
            let mut arguments = vec!["get", &kind, &selector];
            arguments.extend(namespace.as_deref());
            documents.extend(kubectl.json::<List<Value>>(&arguments)?.items);
        }
    }
    for kind in ["kafkaconnects", "kafkaconnectors"] {
        documents.extend(kubectl.list_if_installed(&format!("{kind}.{GROUP}"))?);
    }
    Ok(documents)
}

/// Adds the resources of Strimzi in a document, which may be a list.
fn collect(mut document: Value, documents: &mut Vec<Value>) -> anyhow::Result<()> {
    if let Value::Array(mut items) = take_items(&mut document) {
        // The API server leaves the type out of the items of a list such as KafkaUserList.
        let kind = document["kind"]
            .as_str()
            .and_then(|it| it.strip_suffix("List"));
        if let Some(kind) = kind.filter(|it| !it.is_empty()) {
            for item in items.iter_mut().filter_map(Value::as_object_mut) {
                item.entry("kind").or_insert_with(|| kind.into());
                let version = document["apiVersion"].clone();
                item.entry("apiVersion").or_insert(version);
            }
        }
        document = items.into();
    }
    if let Value::Array(items) = document {
        return items.into_iter().try_for_each(|it| collect(it, documents));
    }
    check_spelling(&document)?;
    let [kind, api] = ["kind", "apiVersion"].map(|it| document[it].as_str().unwrap_or_default());
    let (group, version) = api.split_once('/').unwrap_or(("", api));
    let is_known = KINDS.iter().any(|it| it.eq_ignore_ascii_case(kind));
    if group != GROUP {
        ensure!(
            !is_known || group == "kafka.odradek.io",
            "a {kind} has the apiVersion {api:?}: only {GROUP} can be converted"
        );
        ensure!(
            kind != "Template" || !document["objects"].to_string().contains(GROUP),
            "a Template has resources of Strimzi: convert the output of oc process"
        );
        ensure!(
            !kind.is_empty() || document["metadata"]["labels"][CLUSTER_LABEL].is_null(),
            "a document has the label {CLUSTER_LABEL}, but no kind"
        );
        return Ok(());
    }
    ensure!(
        KINDS.contains(&kind) || OTHER_KINDS.contains(&kind),
        "{GROUP} has no kind {kind:?}"
    );
    // Topics and users have had the same form in all versions.
    ensure!(
        kind != "Kafka" || ["v1", "v1beta2"].contains(&version),
        "a Kafka has the version {version:?}: export it as v1beta2 or v1"
    );
    ensure!(
        document["metadata"]["name"].is_string(),
        "a {kind} has no metadata.name"
    );
    documents.push(document);
    Ok(())
}

/// The items of a list, or null.
fn take_items(document: &mut Value) -> Value {
    let items = document.get_mut("items").filter(|it| it.is_array());
    items.map_or_default(Value::take)
}

/// Fails for a document of Strimzi that a misspelled key would hide.
fn check_spelling(document: &Value) -> anyhow::Result<()> {
    let mentions_group = |it: &Value| it.to_string().contains(&format!("{GROUP}/"));
    ensure!(
        !(document.is_string() && mentions_group(document)),
        "a document is one text instead of a map: write a space after each colon"
    );
    for (key, value) in document.as_object().into_iter().flatten() {
        let text = value.as_str().unwrap_or_default();
        let meant = if text.starts_with(&format!("{GROUP}/")) {
            Some("apiVersion")
        } else {
            let mut known = ["apiVersion", "kind", "metadata", "items"].into_iter();
            known.find(|it| it.eq_ignore_ascii_case(key))
        };
        if let Some(meant) = meant.filter(|it| document.get(it).is_none())
            && (KINDS.contains(&text) || mentions_group(document))
        {
            bail!("a document has the key {key:?}: write {meant}");
        }
    }
    Ok(())
}
