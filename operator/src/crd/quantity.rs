//! The schemas of quantities, such as `0.5Ti`. Their rules say how a quantity is written.
//!
//! A rule on `resources` accepts an unchanged value, because stored resources may break it, and
//! their status must stay writable. The operator finds their mistakes, and those in fields without
//! a type.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::scalar;

/// Kubernetes' syntax, without negative numbers. A long exponent would make comparisons slow.
const SYNTAX: &str =
    "^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$";

/// Of the texts that `isQuantity` accepts, this matches the same as [`SYNTAX`]. Up to Kubernetes
/// 1.33, the estimated cost of a match ignores the `maxLength` of an int-or-string, and grows with
/// the length of the pattern. The budget of a rule then has room for only one [`SYNTAX`].
const SHORT_SYNTAX: &str = "^[+]?[.]?[0-9][0-9.]*[^0-9]*.?.?$";

const UNITS: &str = "the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B";

/// The size of a volume.
pub(super) fn size(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "x-kubernetes-int-or-string": true,
        "maxLength": 32,
        "x-kubernetes-validations": [{
            "rule": format!("string(self).matches('{SYNTAX}') && string(self).matches('^[+0.]*[1-9]')"),
            "message": format!("size must be a quantity above zero, such as 10Gi or 0.5Ti: {UNITS}"),
        }],
    })
}

/// The requests or the limits of a container.
pub(super) fn amounts(_: &mut SchemaGenerator) -> Schema {
    let bytes = |name: &str, description: &str| {
        let rule = format!("string(self).matches('{SYNTAX}')");
        let message = format!("{name} must be a quantity such as 2Gi or 512Mi: {UNITS}");
        json!({
            "description": description,
            "x-kubernetes-int-or-string": true,
            "maxLength": 1024,
            "x-kubernetes-validations": [if_changed(&rule, &message)],
        })
    };
    let mut cpu = scalar::schema(1024).to_value();
    cpu["description"] = "Cores, such as `2`, `0.5` or `500m`.".into();
    json_schema!({
        "type": "object",
        "maxProperties": 16,
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": {
            "cpu": cpu,
            "memory": bytes("memory", "Memory, such as `2Gi`."),
            "ephemeral-storage": bytes("ephemeral-storage", "Space on the node, such as `1Gi`."),
        },
    })
}

/// The rules that compare requests with limits.
pub(super) fn requests_within_limits() -> Value {
    let request = "string(self.requests.memory)";
    let limit = "string(self.limits.memory)";
    let [bad_request, bad_limit] =
        [request, limit].map(|it| format!("!{it}.matches('{SHORT_SYNTAX}') || !isQuantity({it})"));
    let rule = format!(
        "!has(self.requests) || !has(self.requests.memory) || !has(self.limits) || \
         !has(self.limits.memory) || {bad_request} || {bad_limit} || \
         !quantity({request}).isGreaterThan(quantity({limit}))"
    );
    json!([if_changed(
        &rule,
        "resources.requests.memory must not be above resources.limits.memory"
    )])
}

fn if_changed(rule: &str, message: &str) -> Value {
    json!({
        "rule": format!("oldSelf.hasValue() && self == oldSelf.value() || {rule}"),
        "optionalOldSelf": true,
        "message": message,
    })
}
