//! Tests of creating, deleting and filtering ACLs.
#![allow(clippy::unwrap_used)]

use super::*;

const TOPIC: i8 = 2;

fn binding(pattern_type: i8, name: &str, principal: &str) -> Binding {
    let pattern = ResourcePattern {
        resource_type: TOPIC,
        pattern_type,
        name: name.into(),
    };
    let rule = AccessRule {
        principal: principal.into(),
        host: "*".into(),
        operation: 3,
        permission: ALLOW,
    };
    (pattern, rule)
}

fn filter(pattern_type: i8, name: Option<&str>) -> RuleFilter {
    RuleFilter {
        resource_type: TOPIC,
        name: name.map(str::to_owned),
        pattern_type,
        principal: None,
        host: None,
        operation: ANY,
        permission: ANY,
    }
}

fn image() -> MetadataImage {
    let mut image = MetadataImage::default();
    let rules = [
        binding(LITERAL, "foobar", "User:a"),
        binding(LITERAL, "*", "User:a"),
        binding(PREFIXED, "foo", "User:a"),
        binding(PREFIXED, "bar", "User:b"),
    ];
    for created in create_rules(&image.clone(), &rules) {
        for record in created.unwrap() {
            image.apply(record, 1).unwrap();
        }
    }
    image
}

#[test]
fn filters_mean_rules_as_in_kafka() {
    let image = image();
    let names = |filter: &RuleFilter| -> Vec<String> {
        let all = image.acls.iter();
        let matching = all.filter(|(pattern, rule)| filter.matches(pattern, rule));
        matching
            .map(|(pattern, _)| pattern.name.to_string())
            .collect()
    };
    for (pattern_type, name, expected) in [
        (LITERAL, Some("foobar"), &["foobar"][..]),
        (PREFIXED, Some("foo"), &["foo"]),
        (PREFIXED, Some("foobar"), &[]),
        (ANY, Some("foo"), &["foo"]),
        (ANY, None, &["*", "foobar", "bar", "foo"]),
        (MATCH, Some("foobar"), &["*", "foobar", "foo"]),
        (MATCH, Some("x"), &["*"]),
    ] {
        assert_eq!(
            names(&filter(pattern_type, name)),
            expected,
            "{pattern_type} {name:?}"
        );
    }
    let of_b = RuleFilter {
        principal: Some("User:b".to_owned()),
        ..filter(ANY, None)
    };
    assert_eq!(names(&of_b), ["bar"]);
}

#[test]
fn each_filter_says_what_it_has_removed() {
    let mut image = image();
    let filters = [
        filter(MATCH, Some("foobar")),
        filter(ANY, None),
        filter(9, None),
    ];
    let (records, outcome) = delete_rules(&image, &filters);
    let removed: Vec<_> = outcome
        .iter()
        .map(|it| it.as_ref().map(Vec::len).ok())
        .collect();
    assert_eq!(removed, [Some(3), Some(1), None]);
    for record in records {
        image.apply(record, 1).unwrap();
    }
    assert_eq!(image.acls.iter().count(), 0);
    assert_eq!(image.acls, crate::image::AclsImage::default());
}

#[test]
fn a_rule_that_is_there_is_no_mistake_and_one_that_means_nothing_is() {
    let image = image();
    let same = create_rules(&image, &[binding(PREFIXED, "foo", "User:a")]);
    assert_eq!(same, [Ok(Vec::new())]);
    let mut cluster = binding(LITERAL, "mine", "User:a");
    cluster.0.resource_type = 4;
    let mut operation = binding(LITERAL, "x", "User:a");
    operation.1.operation = 99;
    for (wrong, expected) in [
        (binding(LITERAL, "", "User:a"), "should not be empty"),
        (binding(MATCH, "x", "User:a"), "Invalid pattern type 2"),
        (
            binding(LITERAL, "x", "alice"),
            "principalType:principalName",
        ),
        (cluster, "kafka-cluster"),
        (operation, "Invalid operation 99"),
    ] {
        let [refused] = &create_rules(&image, &[wrong])[..] else {
            panic!("one outcome")
        };
        let refusal = refused.as_ref().unwrap_err();
        assert!(refusal.message.contains(expected), "{refusal}");
    }
}
