//! Describes one value of a JSON schema in words. Custom resources and the chart both have schemas.

use serde_json::Value;

/// The type, with its allowed values or its range.
pub(super) fn type_of(schema: &Value) -> String {
    if let Some(choices) = schema["enum"].as_array() {
        let choices: Vec<_> = choices.iter().map(literal).collect();
        return choices.join(" or ");
    }
    let values = &schema["additionalProperties"];
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", type_of(&schema["items"])),
        Some("object") if values.is_object() => format!("map of {}", type_of(values)),
        Some("string") if schema["format"] == "date-time" => "time".to_owned(),
        Some(name) => match (schema["minimum"].as_f64(), schema["maximum"].as_f64()) {
            (Some(least), Some(greatest)) => format!("{name}, {least} to {greatest}"),
            (Some(least), None) => format!("{name}, at least {least}"),
            (None, Some(greatest)) => format!("{name}, at most {greatest}"),
            (None, None) => name.to_owned(),
        },
        None if schema["x-kubernetes-int-or-string"] == true => "integer or string".to_owned(),
        None => "any".to_owned(),
    }
}

/// A value as people write it in YAML.
pub(super) fn literal(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => format!("`{text}`"),
        _ => format!("`{value}`"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_type_names_its_items_its_choices_and_its_range() {
        let list = json!({"type": "array", "items": {"type": "string", "enum": ["A", "B"]}});
        assert_eq!(type_of(&list), "list of `A` or `B`");
        let map = json!({"type": "object", "additionalProperties": {"type": "string"}});
        assert_eq!(type_of(&map), "map of string");
        let number = json!({"type": "integer", "minimum": 1.0, "maximum": 99});
        assert_eq!(type_of(&number), "integer, 1 to 99");
    }
}
