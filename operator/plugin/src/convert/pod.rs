//! Maps the templates of pods and containers.
//!
//! Our pods lack Strimzi's labels, so a copied anti-affinity would silently stop keeping brokers
//! apart. Each selector that matched old pods by such labels is rewritten to match the new ones.

use odradek_operator::cluster::model::names::{CLUSTER, POOL};
use serde_json::{Value, json};

use super::{
    metadata,
    pools::{self, Pool},
    source::{Field, copy, put},
};

/// The beginnings of the variables for Java, and for the start scripts of Kafka and Strimzi.
const JVM_VARIABLES: [&str; 5] = ["KAFKA_", "STRIMZI_", "JAVA_", "JMX_", "CLASSPATH"];

/// The pods of one cluster.
pub(super) struct Pods<'a> {
    pub(super) old_cluster: &'a str,
    pub(super) new_cluster: &'a str,
    pub(super) pools: &'a [Pool<'a>],
}

impl Pods<'_> {
    /// The field `pod` of a pool.
    pub(super) fn convert(&self, pool: &Pool<'_>) -> Value {
        let from = pool.template("pod");
        let mut pod = own_metadata(pool);
        let same = [
            "nodeSelector",
            "priorityClassName",
            "securityContext",
            "volumes",
        ];
        copy(&mut pod, &from, &same);
        let grace = "terminationGracePeriodSeconds";
        put(&mut pod, grace, from.get(grace).count());
        for key in ["affinity", "topologySpreadConstraints"] {
            let mut value = from.get(key).take();
            self.rewrite_selectors(&mut value, &from.get(key));
            put(&mut pod, key, value);
        }
        let tolerations = from.get("tolerations").items();
        put(
            &mut pod,
            "tolerations",
            tolerations.iter().map(toleration).collect::<Value>(),
        );
        let secrets = from.get("imagePullSecrets").items();
        let secrets = secrets.iter().filter_map(|it| it.get("name").text());
        put(&mut pod, "imagePullSecrets", secrets.collect::<Value>());
        let container = pool.template(&format!("{}Container", pool.component));
        copy(&mut pod, &container, &["volumeMounts"]);
        put(
            &mut pod,
            "containerSecurityContext",
            container.get("securityContext").take(),
        );
        let variables = container.get("env").items();
        put(
            &mut pod,
            "env",
            variables.iter().filter_map(variable).collect::<Value>(),
        );
        pod
    }

    fn rewrite_selectors(&self, value: &mut Value, field: &Field<'_>) {
        if let Some(selector) = value.get_mut("labelSelector")
            && let Some(new) = self.selector(selector)
        {
            *selector = new;
            field.note("a selector of Strimzi's pods now selects only the pods of the new cluster");
        }
        let children = match value {
            Value::Array(items) => items.iter_mut().collect(),
            Value::Object(entries) => entries.values_mut().collect(),
            _ => Vec::new(),
        };
        for child in children {
            self.rewrite_selectors(child, field);
        }
    }

    /// `None` if the old selector still matches the same pools.
    fn selector(&self, old: &Value) -> Option<Value> {
        let selected = |labels: &dyn Fn(&Pool<'_>) -> Value| -> Vec<bool> {
            self.pools
                .iter()
                .map(|it| selects(old, &labels(it)))
                .collect()
        };
        let before = selected(&|it| self.old_labels(it));
        if !before.contains(&true) || before == selected(&|it| own_metadata(it)["labels"].take()) {
            return None;
        }
        // An unknown field stays, so that the operator's check finds it.
        let mut new = old.as_object()?.clone();
        new.remove("matchExpressions");
        let mut new = Value::from(new);
        new["matchLabels"] = json!({ CLUSTER: self.new_cluster });
        // The pods of the main pool have no label with its name.
        let operator = if before[0] { "NotIn" } else { "In" };
        let unlike_main = (0..before.len()).filter(|at| before[*at] != before[0]);
        let names: Vec<_> = unlike_main
            .map(|at| self.pools[at].new_name(at, self.new_cluster))
            .collect();
        if !names.is_empty() {
            let expression = json!({ "key": POOL, "operator": operator, "values": names });
            new["matchExpressions"] = json!([expression]);
        }
        Some(new)
    }

    fn old_labels(&self, pool: &Pool<'_>) -> Value {
        let cluster = self.old_cluster;
        let component = pool.component;
        let mut pod = json!({ "labels": pool.template("pod").at("metadata.labels").take() });
        metadata::merge(&mut pod, &own_metadata(pool));
        let mut labels = json!({
            "app.kubernetes.io/instance": cluster,
            "app.kubernetes.io/managed-by": "strimzi-cluster-operator",
            "app.kubernetes.io/name": component,
            "app.kubernetes.io/part-of": format!("strimzi-{cluster}"),
            "strimzi.io/cluster": cluster,
            "strimzi.io/component-type": component,
            "strimzi.io/controller": "strimzipodset",
            "strimzi.io/controller-name": format!("{cluster}-{}", pool.name),
            "strimzi.io/kind": "Kafka",
            "strimzi.io/name": format!("{cluster}-{component}"),
        });
        if component == "kafka" {
            labels["strimzi.io/pool-name"] = pool.name.into();
            for role in ["broker", "controller"] {
                labels[format!("strimzi.io/{role}-role")] =
                    pool.roles().contains(&role).to_string().into();
            }
        }
        metadata::extend(&mut pod, "labels", &labels);
        pod["labels"].take()
    }
}

/// The labels and annotations that the user has given to the pods of a pool.
fn own_metadata(pool: &Pool<'_>) -> Value {
    let mut pod = metadata::of_objects(&pool.template("pod").get("metadata"));
    if let Value::Object(mut labels) = metadata::of_resource(pool.source)["labels"].take() {
        labels.retain(|key, _| pools::is_inherited(key));
        metadata::extend(&mut pod, "labels", &labels.into());
    }
    pod
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &labels[expression["key"].as_str().unwrap_or_default()];
        let is_listed = expression["values"]
            .as_array()
            .is_some_and(|it| it.contains(label));
        match expression["operator"].as_str() {
            Some("In") => is_listed,
            Some("NotIn") => !is_listed,
            Some("Exists") => !label.is_null(),
            _ => label.is_null(),
        }
    };
    let mut exact = selector["matchLabels"].as_object().into_iter().flatten();
    let mut expressions = selector["matchExpressions"]
        .as_array()
        .into_iter()
        .flatten();
    exact.all(|(key, value)| labels[key] == *value) && expressions.all(holds)
}

fn toleration(from: &Field<'_>) -> Value {
    let mut toleration = json!({});
    copy(
        &mut toleration,
        from,
        &["key", "operator", "value", "effect", "tolerationSeconds"],
    );
    toleration
}

fn variable(from: &Field<'_>) -> Option<Value> {
    let name = from.get("name").required().text()?;
    if JVM_VARIABLES.iter().any(|it| name.starts_with(it)) {
        from.discard(&format!(
            "{name} is a setting of the JVM or of its start script"
        ));
        return None;
    }
    Some(from.take())
}
