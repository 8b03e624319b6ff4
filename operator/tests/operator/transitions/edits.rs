//! The clusters and the edits of `edits.yaml`, and the proof that they cover the CRDs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use kube::CustomResourceExt;
use odradek_operator::crd::{cluster::KafkaCluster, user::KafkaUser};
use serde::Deserialize;
use serde_json::{Value, json};

use super::view::items;
use crate::api_server::merge;

pub(super) static TABLE: LazyLock<Table> =
    LazyLock::new(|| serde_yaml::from_str(include_str!("edits.yaml")).unwrap());

/// The fields that a listener keeps when it gets another type.
const OF_EVERY_TYPE: [&str; 9] = [
    "name",
    "port",
    "tls",
    "authentication",
    "oauth",
    "clientAuthority",
    "certificateSecret",
    "certificateIssuer",
    "networkPolicyPeers",
];

#[derive(Deserialize)]
pub(super) struct Table {
    pub(super) bases: BTreeMap<String, Value>,
    users: Value,
    pub(super) edits: Vec<Edit>,
    untried: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Edit {
    pub(super) name: String,
    spec: Option<Value>,
    out: Option<Value>,
    users: Option<Value>,
    /// A listener that becomes the first one.
    add: Option<Value>,
    list: Option<ListEdit>,
    #[serde(default)]
    types: Vec<Value>,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "lowercase")]
enum ListEdit {
    /// Reverses the listeners.
    Reverse,
    /// Removes the listener `out`.
    Remove,
    /// Adds a broker.
    Grow,
}

/// All that a person has applied.
#[derive(Clone, PartialEq)]
pub(super) struct Manifests {
    pub(super) spec: Value,
    /// The specifications of the KafkaUsers, by name.
    pub(super) users: Value,
}

impl Manifests {
    pub(super) fn base(name: &str) -> Self {
        Self {
            spec: TABLE.bases[name].clone(),
            users: TABLE.users.clone(),
        }
    }

    pub(super) fn listeners(&self) -> impl Iterator<Item = &Value> {
        items(&self.spec["listeners"])
    }

    /// `None` if the edit does not fit, changes nothing, or would be refused as a mistake.
    pub(super) fn with(&self, edit: &Edit) -> Option<Self> {
        let mut next = self.clone();
        let is_out = |it: &Value| it["name"] == "out" || it["name"] == "outer";
        let listeners = next.spec.get_mut("listeners").and_then(Value::as_array_mut);
        if let Some(patch) = &edit.out {
            let out = listeners?.iter_mut().find(|it| is_out(it))?;
            let keeps_type = patch["type"].is_null();
            let fits = edit.types.is_empty() || edit.types.contains(&out["type"]);
            if !fits || patch["type"] == out["type"] {
                return None;
            }
            let fields = out.as_object_mut()?;
            fields.retain(|field, _| keeps_type || OF_EVERY_TYPE.contains(&field.as_str()));
            merge(out, patch.clone());
        } else if let Some(listener) = &edit.add {
            listeners?.insert(0, listener.clone());
        } else if let Some(list) = edit.list {
            match list {
                ListEdit::Reverse => listeners?.reverse(),
                ListEdit::Remove => listeners?.retain(|it| !is_out(it)),
                ListEdit::Grow => {
                    next.spec["replicas"] = json!(self.spec["replicas"].as_u64()? + 1);
                }
            }
        }
        merge(
            &mut next.spec,
            edit.spec.clone().unwrap_or_else(|| json!({})),
        );
        merge(
            &mut next.users,
            edit.users.clone().unwrap_or_else(|| json!({})),
        );
        (next.is_valid() && next.meaning() != self.meaning()).then_some(next)
    }

    fn meaning(&self) -> (KafkaCluster, &Value) {
        let mut spec = self.spec.clone();
        spec["storage"] = json!({ "size": "1Gi" });
        let spec = serde_json::from_value(spec).unwrap();
        (KafkaCluster::new("demo", spec), &self.users)
    }

    /// The rules of the CRD and of the operator that a pair of edits can break.
    fn is_valid(&self) -> bool {
        let spec = &self.spec;
        let has_its_needs = |it: &Value| {
            let needs_tls = it["bootstrapHost"].is_string()
                || it["authentication"] == "tls"
                || it["certificateSecret"].is_string()
                || it["certificateIssuer"].is_object();
            (it["tls"] == true || !needs_tls)
                && (it["networkPolicyPeers"].is_null() || spec["networkPolicy"] != false)
        };
        let fits_console = |it: &Value| it["name"] == "out" && it["authentication"] != "tls";
        self.listeners().all(has_its_needs)
            && (spec["console"].is_null() || self.listeners().any(fits_console))
            && (spec["interBrokerTls"] != false || spec["authorization"]["enabled"] != true)
    }
}

/// Adds the path of each field without fields of its own, unless one of the `values` sets it.
pub(super) fn add_unset(
    path: &str,
    schema: &Value,
    values: &[&Value],
    unset: &mut BTreeSet<String>,
) {
    if schema["items"]["properties"].is_object() {
        let values: Vec<_> = values.iter().flat_map(|it| items(it)).collect();
        return add_unset(path, &schema["items"], &values, unset);
    }
    let Some(properties) = schema["properties"].as_object() else {
        if values.iter().all(|it| it.is_null()) {
            unset.insert(path.trim_start_matches('.').to_owned());
        }
        return;
    };
    for (name, schema) in properties {
        let values: Vec<_> = values.iter().map(|it| &it[name]).collect();
        add_unset(&format!("{path}.{name}"), schema, &values, unset);
    }
}

#[test]
fn every_field_has_an_edit_or_a_reason() {
    let mut specs = Vec::new();
    let mut users = Vec::new();
    for edit in &TABLE.edits {
        let replicas = matches!(edit.list, Some(ListEdit::Grow)).then_some(1);
        specs.push(json!({ "listeners": [edit.out, edit.add], "replicas": replicas }));
        specs.extend(edit.spec.clone());
        let patches = edit.users.iter().filter_map(Value::as_object);
        users.extend(patches.flat_map(|it| it.values().cloned()));
    }
    let mut unset = BTreeSet::new();
    for (path, crd, values) in [
        ("", KafkaCluster::crd(), specs),
        ("user", KafkaUser::crd(), users),
    ] {
        let schema = &json!(crd)["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let values = Vec::from_iter(&values);
        add_unset(path, &schema["properties"]["spec"], &values, &mut unset);
    }
    let untried = TABLE.untried.values().flatten();
    let untried = untried.flat_map(|it| it.split(' ').map(str::to_owned));
    let untried: BTreeSet<_> = untried.collect();
    let differences = Vec::from_iter(unset.symmetric_difference(&untried));
    assert!(
        differences.is_empty(),
        "edits.yaml is wrong about {differences:?}"
    );
}
