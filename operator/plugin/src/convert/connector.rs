//! Maps a KafkaConnector. It keeps its name and its consumer group, and so its offsets.
//!
//! The result is stopped. Beside Strimzi's connector, or before the offsets have arrived, it would
//! copy records a second time.

use std::collections::BTreeMap;

use odradek_operator::connector::config::{GROUP, Piece, check_clients, is_sink, pieces};
use serde_json::{Value, json};

use super::{
    config,
    connect::{self, Needs, Old},
    metadata::{CLUSTER_LABEL, Target},
    source::{Source, put},
};

/// `needs` is by the name of the KafkaConnect.
pub(super) fn convert(
    source: &Source,
    old: Old<'_>,
    target: Target<'_>,
    needs: &mut BTreeMap<String, Needs>,
) -> Value {
    let root = source.root();
    let from = root.get("spec");
    let home = connect::beside(source, target);
    let name = root
        .at("metadata.labels")
        .get(CLUSTER_LABEL)
        .text()
        .unwrap_or_default();
    let is_its = |it: &&Source| {
        (it.kind(), it.name()) == ("KafkaConnect", &name)
            && connect::beside(it, target).namespace == home.namespace
    };
    let workers = old.sources.iter().find(is_its);
    if !workers.is_some_and(connect::has_connector_resources) {
        root.refuse(&format!(
            "its label {CLUSTER_LABEL} must name a KafkaConnect of the input that has the \
             annotation strimzi.io/use-connector-resources"
        ));
    }
    let providers =
        workers.and_then(|it| it.root().at("spec.config").get("config.providers").text());
    let providers = providers.unwrap_or_default();
    let others = providers
        .split(',')
        .map(str::trim)
        .filter(|it| *it != "secrets");
    let needs = needs.entry(name.clone()).or_default();

    let mut config = BTreeMap::new();
    for (key, field) in from.get("config").entries() {
        if ["connector.class", "name", "tasks.max"].contains(&key) {
            field.discard("Strimzi ignores it");
            continue;
        }
        // Spaces can be the whole value, as in a delimiter.
        let text = field.take().as_str().map(str::to_owned);
        let text = text
            .or_else(|| config::text(&field, None))
            .unwrap_or_default();
        if let Some(provider) = others
            .clone()
            .find(|it| text.contains(&format!("${{{it}:")))
        {
            field.refuse(&format!(
                "write ${{secrets:NAME:KEY}} in place of the provider {provider}"
            ));
        }
        if connect::is_converted(&text, old.cluster, home.namespace, target.namespace) {
            field.note(
                "it names Strimzi's cluster: mirror the topics that it uses, and write the new \
                 address with its credentials before you start the connector",
            );
        }
        let found = pieces(&text, home.namespace.unwrap_or_default());
        for piece in found.inspect_err(|it| field.refuse(it)).unwrap_or_default() {
            if let Piece::Secret { name, .. } = piece {
                needs.secrets.insert(name.to_owned());
            }
        }
        config.insert(key.to_owned(), text);
    }
    if let Err(mistake) = check_clients(&config) {
        from.get("config").refuse(&mistake.to_string());
    }
    if is_sink(&config) {
        let default = format!("connect-{}", source.name());
        needs
            .groups
            .push(config.entry(GROUP.to_owned()).or_insert(default).clone());
    }
    config.extend((from.get("version").text()).map(|it| ("connector.plugin.version".into(), it)));

    let class = from.get("class").required().text();
    let mut spec = json!({ "connect": name, "class": class, "state": "stopped" });
    put(&mut spec, "tasksMax", from.get("tasksMax").count());
    let config = config.into_iter().map(|(key, it)| (key, config::typed(it)));
    put(&mut spec, "config", Value::from_iter(config));
    from.get("pause").settle();
    from.get("state").settle();
    from.get("state").note(
        "it is stopped. Set it to running when Strimzi's connector has stopped, and the new \
         cluster has its topics and offsets",
    );
    from.get("autoRestart")
        .discard("failed tasks always restart, with a backoff");
    for key in ["listOffsets", "alterOffsets"] {
        from.get(key).discard("use `kubectl odradek offsets`");
    }
    home.resource(source, "KafkaConnector", source.name(), spec)
}
