//! Writes the reference of the chart's values. The order, the defaults and the descriptions come
//! from `values.yaml`, and the types from the chart's schema.

use anyhow::{Context, ensure};
use serde_json::Value;

use super::schema::{literal, type_of};
use crate::{
    markdown::{head, row},
    workspace,
};

const HEAD: &str = "\
# Chart values

<!-- Written by `cargo xtask docs` from charts/odradek-operator. Do not edit by hand. -->

The values of the operator's [Helm chart](../../charts/odradek-operator/README.md). Helm refuses an
unknown key and a value of the wrong type.

    helm install odradek charts/odradek-operator --set alerts.enabled=true

";

pub(super) fn page() -> anyhow::Result<String> {
    let values = workspace::read("charts/odradek-operator/values.yaml")?;
    let schema = workspace::read("charts/odradek-operator/values.schema.json")?;
    Ok(HEAD.to_owned() + &table(&values, &serde_json::from_str(&schema)?)?)
}

/// Reads `values` line by line, because YAML parsers drop comments.
fn table(values: &str, schema: &Value) -> anyhow::Result<String> {
    let defaults: Value = serde_yaml::from_str(values)?;
    let mut table = head(&["Value", "Type", "Default", "Meaning"]);
    let mut path = Vec::new();
    let mut comment = Vec::new();
    for line in values.lines() {
        let content = line.trim_start();
        if let Some(text) = content.strip_prefix('#') {
            comment.push(text);
        } else if let Some((key, _)) = content.split_once(':') {
            path.truncate((line.len() - content.len()) / 2);
            path.push(key);
            let name = path.join(".");
            let meaning = std::mem::take(&mut comment).concat();
            let schema = (path.iter()).try_fold(schema, |it, key| it["properties"].get(key));
            let schema = schema.with_context(|| format!("add {name} to the chart's schema"))?;
            if schema.get("properties").is_none() {
                ensure!(!meaning.is_empty(), "describe {name} in values.yaml");
                let default = literal(path.iter().fold(&defaults, |it, key| &it[key]));
                table += &row(&[format!("`{name}`"), type_of(schema), default, meaning]);
            }
        }
    }
    Ok(table)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_needs_a_comment_and_a_type() {
        let schema = json!({"properties": {"a": {"properties": {"b": {"type": "boolean"}}}}});
        let found = table("a:\n  # One: two\n  # three.\n  b: true\n", &schema).unwrap();
        assert!(found.ends_with("|\n| `a.b` | boolean | `true` | One: two three. |\n"));
        let error = |values| table(values, &schema).unwrap_err().to_string();
        assert_eq!(error("a:\n  b: true\n"), "describe a.b in values.yaml");
        assert_eq!(error("# One.\nc: 1\n"), "add c to the chart's schema");
    }
}
