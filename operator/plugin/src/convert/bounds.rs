//! Compares a result with the bounds of numbers and lengths in its CRD. Otherwise `kubectl apply`
//! would create only some of the resources, for example without a user's deny ACLs.

use std::sync::LazyLock;

use serde_json::Value;

static DEFINITIONS: LazyLock<[Value; 5]> = LazyLock::new(|| {
    [
        include_str!("../../../../crds/kafkaclusters.yaml"),
        include_str!("../../../../crds/kafkatopics.yaml"),
        include_str!("../../../../crds/kafkausers.yaml"),
        include_str!("../../../../crds/kafkaconnects.yaml"),
        include_str!("../../../../crds/kafkaconnectors.yaml"),
    ]
    .map(|it| serde_yaml::from_str(it).expect("the operator generates these files"))
});

/// Fails with the first field that is out of bounds.
pub(super) fn check(resource: &Value) -> Result<(), String> {
    let all = DEFINITIONS.iter().map(|it| &it["spec"]);
    all.filter(|it| it["names"]["kind"] == resource["kind"])
        .map(|it| &it["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"])
        .try_for_each(|schema| check_field("spec", &resource["spec"], schema))
}

fn check_field(path: &str, value: &Value, schema: &Value) -> Result<(), String> {
    let (amount, keywords, unit) = match value {
        Value::Number(it) => (it.as_f64().unwrap_or_default(), ["minimum", "maximum"], ""),
        Value::String(it) => (
            it.chars().count() as f64,
            ["minLength", "maxLength"],
            " characters",
        ),
        Value::Array(it) => (it.len() as f64, ["minItems", "maxItems"], " items"),
        Value::Object(it) => (
            it.len() as f64,
            ["minProperties", "maxProperties"],
            " entries",
        ),
        Value::Null | Value::Bool(_) => return Ok(()),
    };
    match keywords.map(|it| schema[it].as_f64()) {
        [Some(min), _] if amount < min => {
            return Err(format!("{path} of the result needs at least {min}{unit}"));
        }
        [_, Some(max)] if max < amount => {
            return Err(format!("{path} of the result allows at most {max}{unit}"));
        }
        _ => {}
    }
    for (at, item) in value.as_array().into_iter().flatten().enumerate() {
        check_field(&format!("{path}[{at}]"), item, &schema["items"])?;
    }
    let of_others = &schema["additionalProperties"];
    for (key, entry) in value.as_object().into_iter().flatten() {
        let schema = schema["properties"].get(key).unwrap_or(of_others);
        check_field(&format!("{path}.{key}"), entry, schema)?;
    }
    Ok(())
}
