//! Refuses the resources that Strimzi has not applied. Pure.
//!
//! Their conversion would create logins and rights that nobody has today. They are not dropped
//! either: a standalone operator may apply them, and a lost deny ACL grants rights too.

use super::source::{Field, Source};

/// `namespace` is that of the cluster, if it is known.
pub(super) fn check(source: &Source, kafka: Option<&Source>, namespace: Option<&str>) {
    let operator = |name| kafka.map(|it| it.root().at("spec.entityOperator").get(name));
    let operator = match source.kind() {
        "KafkaNodePool" => None,
        "KafkaTopic" => operator("topicOperator"),
        "KafkaUser" => operator("userOperator"),
        _ => return,
    };
    let watched = operator.as_ref().map(|it| it.get("watchedNamespace"));
    let watched = watched.and_then(|it| it.text()).filter(|it| !it.is_empty());
    // If neither is known, the result stays in its namespace, and reaches only a cluster there.
    if let Some(watched) = watched.as_deref().or(namespace)
        && source.namespace().or(namespace) != Some(watched)
    {
        source.root().refuse(&format!(
            "Strimzi ignores it outside the namespace {watched}: remove it. If it is in use, set \
             its namespace, or add a Kafka whose watchedNamespace names it"
        ));
    }
    if source.kind() == "KafkaUser" {
        check_user(&source.root(), kafka, operator.as_ref());
    }
}

fn check_user(user: &Field<'_>, kafka: Option<&Source>, operator: Option<&Field<'_>>) {
    let conditions = user.at("status.conditions").items();
    let has = |type_: &str, status: &str| {
        let mut all = conditions.iter();
        all.any(|it| it.get("type").take() == type_ && it.get("status").take() == status)
    };
    let observed = user.at("status.observedGeneration").count();
    let is_behind = observed.is_some() && observed < user.at("metadata.generation").count();
    if is_behind || has("NotReady", "True") || has("Ready", "False") {
        user.refuse("Strimzi has not applied this spec: make the user Ready, or remove it");
    }
    if operator.is_some_and(|it| !it.is_set()) && !has("Ready", "True") {
        user.refuse(
            "Strimzi ignores it without spec.entityOperator.userOperator in the Kafka: remove it, \
             or add that field if a standalone User Operator runs",
        );
    }
    let login = user.at("spec.authentication.type").take();
    if (login == "tls" || login == "scram-sha-512")
        && user.at("spec.authorization").is_set()
        && kafka.is_some_and(|it| !it.root().at("spec.kafka.authorization").is_set())
    {
        user.refuse(
            "Strimzi rejects a user with ACLs if the Kafka has no authorization, and here it would \
             get all rights: remove the user, or set spec.kafka.authorization",
        );
    }
}
