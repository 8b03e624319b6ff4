//! Maps a KafkaUser. It keeps its principal, and never gains a right.

use std::net::IpAddr;

use odradek_operator::crd::user::AclOperation;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    config::ALLOW_EVERYONE,
    metadata::{self, Target},
    secrets::Copies,
    source::{Field, Source, put},
};

/// The limit in the CRD.
const NAME_LENGTH_MAX: usize = 64;

const QUOTAS: [&str; 4] = [
    "producerByteRate",
    "consumerByteRate",
    "requestPercentage",
    "controllerMutationRate",
];

pub(super) fn convert(
    source: &Source,
    kafka: Option<&Source>,
    target: Target<'_>,
    copies: &mut Copies,
) -> Value {
    let from = source.root().get("spec");
    let name = source.name();
    let prefix = kafka.and_then(|it| {
        it.root()
            .at("spec.entityOperator.userOperator.secretPrefix")
            .text()
    });
    let old_secret = prefix.unwrap_or_default() + name;
    let mut spec = json!({ "cluster": target.name, "authentication": "external" });
    let login = from.get("authentication");
    if login.is_set() {
        let types = [
            ("scram-sha-512", "scram"),
            ("tls", "tls"),
            ("tls-external", "external"),
        ];
        let credential = login.get("type").required().choice(&types);
        spec["authentication"] = credential.into();
        match credential {
            Some("scram") => spec["passwordSecret"] = password(&login, &old_secret, target, copies),
            Some("external") => spec["userName"] = format!("CN={name}").into(),
            _ => {}
        }
    }
    if NAME_LENGTH_MAX < name.len() {
        source.root().at("metadata.name").refuse(
            "a KafkaUser's name has at most 64 characters: shorten it, and set spec.userName in \
             the result",
        );
    }
    let template = from.get("template").harmless();
    if spec["authentication"] != "external" {
        // The operator does not overwrite Strimzi's Secret.
        spec["secret"] = metadata::of_objects(&template.at("secret.metadata"));
        spec["secret"]["name"] = format!("{old_secret}-odradek").into();
    }
    if from.get("authorization").is_set() {
        from.at("authorization.type")
            .required()
            .choice(&[("simple", ())]);
    }
    let open = kafka.and_then(|it| it.root().at("spec.kafka.config").get(ALLOW_EVERYONE).flag());
    let acl = |rule| acl(rule, open == Some(true));
    let rules = from.at("authorization.acls").items();
    put(
        &mut spec,
        "acls",
        rules.iter().filter_map(acl).collect::<Value>(),
    );
    for quota in QUOTAS {
        let field = from.get("quotas").get(quota);
        match field.count() {
            Some(0) => field.refuse("a quota must be at least 1: deny the access with an ACL"),
            Some(limit) => spec["quotas"][quota] = limit.into(),
            None => {}
        }
    }
    target.resource(source, "KafkaUser", name, spec)
}

/// Refers to the user's own Secret, or to a copy of the one that Strimzi has generated.
fn password(login: &Field<'_>, generated: &str, target: Target<'_>, copies: &mut Copies) -> Value {
    let mut origin = [generated, "password"].map(str::to_owned);
    if login.get("password").is_set() {
        let own = login.at("password.valueFrom.secretKeyRef");
        own.get("optional").settle();
        origin = ["name", "key"].map(|it| own.get(it).required().text().unwrap_or_default());
    }
    let [secret, key] = &origin;
    let moves = login
        .namespace()
        .zip(target.namespace)
        .is_some_and(|(from, to)| from != to);
    if secret != generated && !moves {
        return json!({ "name": secret, "key": key });
    }
    let name = format!("{generated}-odradek-password");
    copies.add(login, &name, &[("password", secret, key)]);
    json!({ "name": name })
}

/// `is_open` says whether the cluster allows everything on a resource without ACLs.
pub(super) fn acl(rule: &Field<'_>, is_open: bool) -> Option<Value> {
    let resource = rule.get("resource");
    let types = ["topic", "group", "transactionalId", "cluster"].map(|it| (it, it));
    let mut acl = json!({ "resource": resource.get("type").required().choice(&types) });
    let pattern = resource
        .get("patternType")
        .choice(&[("literal", "name"), ("prefix", "prefix")]);
    if acl["resource"] == "cluster" {
        resource
            .get("name")
            .discard("the cluster has no name in an ACL");
    } else {
        acl[pattern.unwrap_or("name")] = resource.get("name").required().text().into();
    }
    let denies = rule.get("type").choice(&[("allow", false), ("deny", true)]) == Some(true);
    put(&mut acl, "deny", denies.then_some(true));
    let host = rule.get("host").text().filter(|it| it != "*");
    if host
        .as_ref()
        .is_some_and(|it| it.parse::<IpAddr>().is_err())
    {
        rule.get("host")
            .refuse("write * or one IP address: a range could admit more clients here");
    }
    if let Some(Ok(IpAddr::V6(address))) = host.as_ref().map(|it| it.parse()) {
        // Kafka compares the text with Java's spelling of the client's address.
        let matched = match address.to_ipv4_mapped() {
            Some(mapped) => mapped.to_string(),
            None => address.segments().map(|it| format!("{it:x}")).join(":"),
        };
        if !denies && host.as_ref() != Some(&matched) {
            rule.get("host").refuse(&format!(
                "Kafka admits nobody with this spelling: write {matched}, or remove the ACL"
            ));
        }
    }
    put(&mut acl, "host", host);
    put(&mut acl, "operations", operations(rule, denies));
    if is_open && acl["operations"].is_null() {
        rule.refuse(&format!(
            "without this ACL, {ALLOW_EVERYONE} could open its resource: give it another operation"
        ));
    }
    acl["operations"].is_array().then_some(acl)
}

fn operations(rule: &Field<'_>, denies: bool) -> Vec<Value> {
    let single = rule.get("operation");
    let mut fields = rule.get("operations").items();
    if single.is_set() != fields.is_empty() {
        rule.refuse("set either operations or operation");
    }
    fields.push(single);
    let mut operations = Vec::new();
    for field in fields {
        let operation = field.take();
        if operation == "ClusterAction" && !denies {
            field.discard("only brokers have the right ClusterAction");
        } else if let Err(error) = AclOperation::deserialize(&operation) {
            field.refuse(&error.to_string());
        } else if !operations.contains(&operation) {
            operations.push(operation);
        }
    }
    operations
}
