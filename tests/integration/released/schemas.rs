//! Released resources and values of the chart stay valid, and keep their meaning.
//!
//! An addition can break them too: a rule, a limit, a default or a required field. So a released
//! field may have only the constraints in its list. A limit may become wider.

use serde_json::{Value, json};

use super::interfaces::{Facts, assert_kept, read, released};

/// Separates the path of a field from one of its constraints.
const HAS: &str = " has ";

/// The keywords of a schema that are no constraints, or that get facts of another form.
const OTHER_KEYWORDS: [&str; 6] = [
    "$schema",
    "description",
    "items",
    "properties",
    "title",
    "type",
];

fn describe(path: &str, schema: &Value, facts: &mut Facts) {
    let kind = schema["type"].as_str().unwrap_or("any");
    facts.insert(format!("{path} {kind}"));
    // A field that accepts more than its released type keeps the promise.
    if schema["x-kubernetes-int-or-string"] == true {
        facts.insert(format!("{path} string"));
    }
    if kind == "object" && schema["x-kubernetes-preserve-unknown-fields"] == true {
        facts.insert(format!("{path}[] any"));
    }
    let list = |name: &str| schema[name].as_array().map_or(&[][..], Vec::as_slice);
    facts.extend(list("enum").iter().map(|it| format!("{path} = {it}")));
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        describe(&format!("{path}.{name}"), field, facts);
        if !list("required").iter().any(|it| it == name) {
            facts.insert(format!("{path}.{name} optional"));
        }
    }
    for element in [&schema["items"], &schema["additionalProperties"]] {
        if element.is_object() {
            describe(&format!("{path}[]"), element, facts);
        }
    }
    facts.extend(
        constraints(schema)
            .iter()
            .map(|it| format!("{path}{HAS}{it}")),
    );
}

fn constraints(schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (keyword, value) in schema.as_object().unwrap() {
        let elements = value.as_array().into_iter().flatten();
        match keyword.as_str() {
            other if OTHER_KEYWORDS.contains(&other) => {}
            "additionalProperties" if value.is_object() => {}
            "enum" => found.push("choices".to_owned()),
            "required" => found.extend(elements.map(|it| format!("required {it}"))),
            "x-kubernetes-validations" => found.extend(elements.map(|it| {
                let on_creation = it["optionalOldSelf"] == true;
                let option = if on_creation { " optionalOldSelf" } else { "" };
                format!("rule {}{option}", it["rule"])
            })),
            // The default of an object grows with its fields.
            "default" if value.is_object() => {
                let mut leaves = Facts::from(["default {}".to_owned()]);
                describe_values("default ", value, &mut leaves);
                found.extend(leaves);
            }
            _ => found.push(format!("{keyword} {value}")),
        }
    }
    found
}

fn describe_values(path: &str, value: &Value, facts: &mut Facts) {
    let Some(fields) = value.as_object() else {
        facts.insert(format!("{path} is {value}"));
        return;
    };
    for (name, field) in fields {
        describe_values(&format!("{path}.{name}"), field, facts);
    }
}

/// Whether both facts are the same limit of the same field, and `new` allows more.
fn is_wider(new: &str, old: &str) -> bool {
    fn limit(fact: &str) -> Option<(&str, f64)> {
        let (name, number) = fact.rsplit_once(' ')?;
        Some((name, number.parse().ok()?))
    }
    limit(new).zip(limit(old)).is_some_and(|(new, old)| {
        let is = |word| new.0 == old.0 && new.0.contains(&format!("{HAS}{word}"));
        (is("max") && old.1 < new.1) || (is("min") && new.1 < old.1)
    })
}

/// Adds the released limits that today's wider limits include. Returns the new constraints of
/// released fields.
fn compare(released: &Facts, today: &mut Facts) -> Vec<String> {
    let added = &*today - released;
    let mut narrowing = Vec::new();
    for new in added {
        let Some((path, constraint)) = new.split_once(HAS) else {
            continue;
        };
        let inner = constraint.strip_prefix("default .");
        let field = match inner.and_then(|it| it.split(' ').next()) {
            Some(inner) => format!("{path}.{inner} "),
            None => format!("{path} "),
        };
        let mut of_field = released
            .iter()
            .filter(|it| it.starts_with(&field))
            .peekable();
        if of_field.peek().is_some() && !of_field.any(|old| is_wider(&new, old)) {
            narrowing.push(new);
        }
    }
    let mut included = released - today;
    included.retain(|old| today.iter().any(|new| is_wider(new, old)));
    today.append(&mut included);
    narrowing
}

fn assert_compatible(list: &str, mut today: Facts) {
    let narrowing = compare(&released(list), &mut today);
    assert_kept(list, &today);
    assert!(
        narrowing.is_empty(),
        "released fields have new constraints. Add such a line to tests/released/{list} only if \
         all valid objects stay valid and keep their meaning:\n{}",
        narrowing.join("\n")
    );
}

#[test]
fn released_resources_keep_their_names_types_defaults_and_rules() {
    let mut today = Facts::new();
    for name in ["kafkaclusters", "kafkatopics", "kafkausers", "kafkamirrors"] {
        let definition: Value = serde_yaml::from_str(&read(&format!("crds/{name}.yaml"))).unwrap();
        let spec = &definition["spec"];
        let kind = spec["names"]["kind"].as_str().unwrap();
        for key in ["group", "names", "scope"] {
            describe_values(&format!("{kind} {key}"), &spec[key], &mut today);
        }
        let versions = spec["versions"].as_array().unwrap();
        for version in versions.iter().filter(|it| it["served"] == true) {
            let path = format!("{}/{kind}", version["name"].as_str().unwrap());
            describe(&path, &version["schema"]["openAPIV3Schema"], &mut today);
            let subresources = &version["subresources"];
            describe_values(&format!("{path} subresources"), subresources, &mut today);
        }
    }
    for relaxed in released("relaxed-rules.txt") {
        let is_listable = relaxed.contains(" has rule ") || relaxed.contains(" has default ");
        assert!(is_listable, "no rule or default: {relaxed}");
        assert!(today.insert(relaxed.clone()), "still in force: {relaxed}");
    }
    assert_compatible("resources.txt", today);
}

#[test]
fn released_values_of_the_chart_keep_their_types_defaults_and_limits() {
    let file = |name| -> Value {
        serde_yaml::from_str(&read(&format!("charts/odradek-operator/{name}"))).unwrap()
    };
    let mut today = Facts::new();
    describe("values", &file("values.schema.json"), &mut today);
    describe_values("values", &file("values.yaml"), &mut today);
    assert_compatible("chart-values.txt", today);
}

#[test]
fn only_changes_that_keep_old_objects_valid_and_unchanged_are_compatible() {
    let facts = |schema: &Value| {
        let mut facts = Facts::new();
        describe("spec", schema, &mut facts);
        facts
    };
    let rules = "x-kubernetes-validations";
    let old = json!({"default": 3, "minimum": 1, "maximum": 9, rules: [{"rule": "a"}]});
    for (keyword, value, is_compatible) in [
        ("default", json!(4), false),
        ("maximum", json!(8), false),
        ("minimum", json!(2), false),
        ("pattern", json!("^a"), false),
        ("enum", json!([3]), false),
        ("required", json!(["new"]), false),
        (rules, json!([]), false),
        (rules, json!([{"rule": "a"}, {"rule": "b"}]), false),
        (rules, json!([{"rule": "a", "message": "new"}]), true),
        ("maximum", json!(10), true),
        ("minimum", json!(0), true),
        ("properties", json!({"new": {"default": 1}}), true),
    ] {
        let mut new = old.clone();
        new[keyword] = value;
        let released = facts(&old);
        let mut today = facts(&new);
        let is_kept = compare(&released, &mut today).is_empty() && released.is_subset(&today);
        assert_eq!(is_kept, is_compatible, "{new}");
    }
}
