//! Applies the checks of the operator and of the broker to the result. Only an API server can apply
//! the CEL rules and patterns of the CRDs.

use odradek_config::{Surroundings, problem::Problems, raw};
use odradek_operator::{
    cluster::{
        model::{
            endpoint_checks,
            pools::Roles,
            validate::{OperatorEnvironment, validate},
        },
        resources::build::{BrokerIdentity, properties, with_example_node},
    },
    crd::cluster::KafkaCluster,
    kubernetes::stored::Stored,
    topic::declared::Declared,
};
use serde::Deserialize;
use serde_json::Value;

/// The operator's warnings about a KafkaCluster, or its mistake.
pub(super) fn cluster(resource: &Value) -> Result<Vec<String>, String> {
    let mut cluster = KafkaCluster::deserialize(resource).map_err(|it| it.to_string())?;
    cluster
        .metadata
        .namespace
        .get_or_insert_with(|| "default".to_owned());
    let environment = OperatorEnvironment {
        image: "odradek".to_owned(),
        operator_namespace: "odradek".to_owned(),
    };
    let valid = validate(&cluster, &environment).map_err(|it| it.message)?;
    let brokers: Vec<_> = valid.roster.brokers().map(|it| it.id).collect();
    endpoint_checks::check(valid.startup.network(), &brokers)?;
    let place = BrokerIdentity {
        pod: "broker",
        id: 0,
        roles: Roles::Combined,
        zone: None,
        controllers: None,
    };
    let file = with_example_node(&properties(&valid, &valid.startup, place));
    let entries = raw::parse_properties("config", &file).map_err(|it| it.to_string())?;
    let settings: Vec<_> = entries
        .iter()
        .map(|it| format!("{}={}", it.key, it.value))
        .collect();
    odradek_config::load_strictly(None, &settings, &Surroundings::default())
        .map_err(|it| describe(&it))?;
    Ok(valid.warnings.into_iter().map(|it| it.message).collect())
}

/// Fails for an unknown broker config that looks like a mistyped one for security or durability.
pub(super) fn unknown_key(key: &str) -> Result<(), String> {
    let settings = [
        "log.dirs=/data".to_owned(),
        format!("{}=", key.replace('=', ".")),
    ];
    let loaded = odradek_config::load(None, &settings, &Surroundings::default());
    loaded.map(drop).map_err(|it| describe(&it))
}

/// Fails with the mistake of a KafkaTopic.
pub(super) fn topic(resource: &Value) -> Result<(), String> {
    let declared = Declared::new(&Stored::deserialize(resource).map_err(|it| it.to_string())?);
    let config = declared.config().into_iter().collect();
    odradek_config::topic::check_together(&config).map_err(|it| it.to_string())?;
    declared.mistake.map_or(Ok(()), Err)
}

fn describe(problems: &Problems) -> String {
    let problems: Vec<_> = problems.0.iter().map(ToString::to_string).collect();
    problems.join(". ").replace("--override: ", "")
}
