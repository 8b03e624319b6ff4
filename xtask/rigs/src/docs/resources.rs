//! Writes the reference of the custom resources from their definitions in the folder `crds`.

use anyhow::Context;
use serde_json::Value;

use super::schema::{literal, type_of};
use crate::{
    markdown::{head, one_line, row},
    workspace,
};

const HEAD: &str = "\
# Resources

<!-- Written by `cargo xtask docs` from the folder crds. Do not edit by hand. -->

The fields of [KafkaCluster](#kafkacluster), [KafkaTopic](#kafkatopic), [KafkaUser](#kafkauser),
[KafkaMirror](#kafkamirror), [KafkaConnect](#kafkaconnect) and [KafkaConnector](#kafkaconnector).
`kubectl explain kafkacluster.spec` prints the same descriptions. `[]` stands for each item of a
list. A required field inside an optional object is required only if that object is written.
";

pub(super) fn page() -> anyhow::Result<String> {
    let mut page = HEAD.to_owned();
    for path in workspace::files()? {
        if path.starts_with("crds/") {
            let definition: Value = serde_yaml::from_str(&workspace::read(&path)?)?;
            page += &resource(&definition["spec"]).with_context(|| format!("describe {path}"))?;
        }
    }
    Ok(page)
}

fn resource(definition: &Value) -> Option<String> {
    let names = &definition["names"];
    let version = &definition["versions"][0];
    let kind = names["kind"].as_str()?;
    let schema = &version["schema"]["openAPIV3Schema"];
    let short_names = names["shortNames"].as_array().into_iter().flatten();
    let mut text = format!(
        "\n## {kind}\n\n{}\n\n- `apiVersion: {}/{}`\n- Short name: {}\n",
        description(schema),
        definition["group"].as_str()?,
        version["name"].as_str()?,
        short_names.map(literal).collect::<Vec<_>>().join(", "),
    );
    let mut rules = rules_of(schema).collect::<Vec<_>>();
    for part in ["spec", "status"] {
        let schema = &schema["properties"][part];
        let fields = fields(schema, "");
        text.extend(["\n### ", kind, " ", part, "\n\n"]);
        text.extend([&description(schema), "\n\n"]);
        text += &head(&["Field", "Type", "Default", "Meaning"]);
        text.extend(fields.iter().map(Field::row));
        rules.extend(rules_of(schema));
        rules.extend(fields.iter().flat_map(|field| rules_of(field.schema)));
    }
    text.extend(["\n### ", kind, " rules\n\n"]);
    text += "The API server refuses a resource that breaks one of these rules:\n\n";
    text.extend(rules.iter().map(|rule| format!("- {}\n", plain(rule))));
    Some(text)
}

struct Field<'a> {
    path: String,
    schema: &'a Value,
    is_required: bool,
}

impl Field<'_> {
    fn row(&self) -> String {
        let default = match self.schema.get("default") {
            // The rows below have the defaults of an object's fields.
            Some(Value::Object(_)) if self.schema.get("properties").is_some() => String::new(),
            Some(value) => literal(value),
            None if self.is_required => "required".to_owned(),
            None => String::new(),
        };
        let name = format!("`{}`", self.path);
        row(&[
            name,
            type_of(self.schema),
            default,
            description(self.schema),
        ])
    }
}

/// All fields of an object, each followed by the fields inside it.
fn fields<'a>(object: &'a Value, prefix: &str) -> Vec<Field<'a>> {
    let mut found = Vec::new();
    for (name, schema) in object["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}{name}");
        let mut required = object["required"].as_array().into_iter().flatten();
        found.push(Field {
            path: path.clone(),
            schema,
            is_required: required.any(|it| it == name),
        });
        found.extend(fields(schema, &format!("{path}.")));
        found.extend(fields(&schema["items"], &format!("{path}[].")));
    }
    found
}

fn description(schema: &Value) -> String {
    one_line(schema["description"].as_str().unwrap_or_default())
}

/// The messages of the validation rules of a value, and of its items if it is a list.
fn rules_of(schema: &Value) -> impl Iterator<Item = &str> {
    let lists = [schema, &schema["items"]].map(|it| it["x-kubernetes-validations"].as_array());
    let rules = lists.into_iter().flatten().flatten();
    rules.filter_map(|rule| rule["message"].as_str())
}

/// Escapes a message that is not Markdown.
fn plain(text: &str) -> String {
    let escaped = text.replace('*', "\\*").replace('_', "\\_");
    escaped.replace('<', "\\<")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_fields_of_a_list_follow_the_list() {
        let item = json!({"type": "object", "required": ["port"], "properties": {
            "port": {"type": "integer", "description": "The\nport."},
            "tls": {"type": "boolean", "default": false},
        }});
        let object = json!({"properties": {"listeners": {"type": "array", "items": item}}});
        let rows: Vec<_> = fields(&object, "").iter().map(Field::row).collect();
        let expected = [
            "| `listeners` | list of object |  |  |\n",
            "| `listeners[].port` | integer | required | The port. |\n",
            "| `listeners[].tls` | boolean | `false` |  |\n",
        ];
        assert_eq!(rows, expected);
    }
}
