use std::{fs, path::Path};

use super::*;

/// `kubectl apply` copies a manifest into an annotation, which holds 256 KiB. This limit is far
/// below that, so that growth is noticed early.
const MANIFEST_BYTES_MAX: usize = 140_000;

#[test]
fn the_manifests_that_are_checked_in_are_those_of_the_code() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crds");
    for (name, text) in manifests().unwrap() {
        let checked_in = fs::read_to_string(folder.join(&name)).unwrap_or_default();
        assert!(
            checked_in == text,
            "crds/{name} is out of date: cargo run -p odradek-operator -- crds crds"
        );
        let of_chart = folder.join("../charts/odradek-operator/files").join(&name);
        assert!(
            fs::read_to_string(of_chart).unwrap_or_default() == text,
            "copy crds/{name} into the chart's files"
        );
        assert!(
            text.len() < MANIFEST_BYTES_MAX,
            "{name} has {} bytes",
            text.len()
        );
    }
}

/// Calls `visit` for each schema below a node of a definition, with its path.
fn visit_schemas(path: &str, schema: &Value, visit: &mut impl FnMut(&str, &Value)) {
    visit(path, schema);
    let properties = schema["properties"].as_object().into_iter().flatten();
    for (name, property) in properties {
        visit_schemas(&format!("{path}.{name}"), property, visit);
    }
    for inner in ["items", "additionalProperties"] {
        if schema[inner].is_object() {
            visit_schemas(&format!("{path}[]"), &schema[inner], visit);
        }
    }
}

fn schemas(visit: &mut impl FnMut(&str, &Value)) {
    for (name, text) in manifests().unwrap() {
        let document: Value = serde_yaml::from_str(&text).unwrap();
        let schema = &document["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        for part in ["spec", "status"] {
            let path = format!("{name}:{part}");
            visit_schemas(&path, &schema["properties"][part], visit);
        }
    }
}

#[test]
fn every_list_map_and_text_is_bounded() {
    schemas(&mut |path, schema| {
        let has = |name: &str| schema.get(name).is_some();
        let bounded = match schema["type"].as_str() {
            Some("string") => has("maxLength") || has("enum"),
            Some("array") => has("maxItems"),
            Some("object") if has("additionalProperties") => has("maxProperties"),
            None => has("maxLength"),
            _ => true,
        };
        assert!(bounded, "{path} has no upper bound: {schema}");
    });
}

#[test]
fn every_field_says_what_it_means() {
    schemas(&mut |path, schema| {
        let described = schema.get("description").is_some() || path.ends_with("[]");
        assert!(described, "{path} has no description");
    });
}
