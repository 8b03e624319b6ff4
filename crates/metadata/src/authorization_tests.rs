//! The special cases of Kafka's authorizer, each as a line of a table.
#![allow(clippy::unwrap_used)]

use std::net::Ipv4Addr;

use proptest::prelude::*;

use super::*;

/// Reads rules, one on each line: `allow|deny principal host operation type pattern name`.
fn rules(text: &str) -> AclsImage {
    let mut image = crate::MetadataImage::default();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let words: Vec<_> = line.split(' ').collect();
        let [
            permission,
            principal,
            host,
            operation,
            resource_type,
            pattern,
            name,
        ] = words[..]
        else {
            panic!("{line}")
        };
        let record = crate::records::AccessRuleRecord {
            permission: if permission == "deny" { DENY } else { ALLOW },
            principal: if principal.starts_with(GROUP_PREFIX) {
                principal.to_owned()
            } else {
                format!("User:{principal}")
            },
            host: host.to_owned(),
            operation: operation_named(operation).map_or(EVERY_OPERATION, Operation::number),
            resource_type: type_named(resource_type).number(),
            pattern_type: if pattern == "prefix" {
                PREFIXED
            } else {
                LITERAL
            },
            resource_name: name.to_owned(),
            is_removed: false,
        };
        image.apply(record.into(), 1).unwrap();
    }
    image.acls
}

fn operation_named(name: &str) -> Option<Operation> {
    let mut all = Operation::ALL.iter().copied();
    let found = all.find(|it| it.name().eq_ignore_ascii_case(name));
    assert!(found.is_some() || name == "all", "{name}");
    found
}

fn type_named(name: &str) -> ResourceType {
    let mut all = ResourceType::ALL.iter().copied();
    all.find(|it| it.name().eq_ignore_ascii_case(name)).unwrap()
}

const ALICE: Asker<'_> = Asker {
    principal: "User:alice",
    groups: &[],
    host: IpAddr::V4(Ipv4Addr::new(10, 1, 2, 3)),
};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Answer {
    Yes,
    No,
    /// `allow.everyone.if.no.acl.found` decides.
    Configured,
}

/// Checks the decision when alice, from 10.1.2.3, requests `operation` on `topic`.
fn check(text: &str, operation: &str, topic: &str, expected: Answer) {
    let operation = operation_named(operation).unwrap();
    let decision = rules(text).decide(ALICE, operation, ResourceType::Topic, topic);
    let answer = match (decision.is_yes(false), decision.is_yes(true)) {
        (false, true) => Answer::Configured,
        (answer, _) => {
            if answer {
                Answer::Yes
            } else {
                Answer::No
            }
        }
    };
    assert_eq!(
        answer, expected,
        "{operation:?} {topic} with {text}: {decision:?}"
    );
}

/// Each case has the expected decision for alice, the operation, the topic and the rules.
/// `configured` means that `allow.everyone.if.no.acl.found` decides.
const TRAPS: &str = "
configured read foo:
yes        read foo: allow alice * read topic literal foo
no         write foo: allow alice * read topic literal foo
configured read foobar: allow alice * read topic literal foo
# Somebody else's rule makes the resource one with rules.
no         read foo: allow bob * read topic literal foo
no         read foo: allow bob * read topic literal *
no         read foo: allow bob * read topic prefix f
configured read foo: allow bob * read group literal foo
# Patterns.
yes        read foo: allow alice * read topic literal *
yes        read foo: allow alice * read topic prefix fo
yes        read foo: allow alice * read topic prefix foo
configured read foo: allow alice * read topic prefix food
configured read foo: allow alice * read topic prefix *
yes        read *foo: allow alice * read topic prefix *
# Everybody, and every operation.
yes        read foo: allow * * read topic literal foo
yes        delete foo: allow alice * all topic literal foo
no         describe foo: deny * * all topic literal foo; allow alice * read topic literal foo
# To deny wins, wherever it stands.
no         read foo: allow alice * read topic literal foo; deny alice * read topic literal *
no         read foo: allow alice * read topic literal *; deny * * read topic prefix f
yes        read foo: allow alice * read topic literal foo; deny bob * read topic literal foo
# Implied rights, and none for rules that deny.
yes        describe foo: allow alice * read topic literal foo
yes        describe foo: allow alice * write topic literal foo
yes        describe foo: allow alice * delete topic literal foo
yes        describe foo: allow alice * alter topic literal foo
no         describe foo: allow alice * create topic literal foo
no         read foo: allow alice * describe topic literal foo
yes        describe_configs foo: allow alice * alter_configs topic literal foo
no         describe foo: allow alice * alter_configs topic literal foo
yes        describe foo: deny alice * read topic literal foo; allow alice * write topic literal foo
# Hosts.
yes        read foo: allow alice 10.1.2.3 read topic literal foo
yes        read foo: allow alice ::ffff:10.1.2.3 read topic literal foo
no         read foo: allow alice 10.1.2.4 read topic literal foo
yes        read foo: allow alice 10.0.0.0/8 read topic literal foo
yes        read foo: allow alice 10.1.2.0/30 read topic literal foo
no         read foo: allow alice 10.2.0.0/16 read topic literal foo
yes        read foo: allow alice 0.0.0.0/0 read topic literal foo
no         read foo: allow alice ::/0 read topic literal foo
no         read foo: allow alice 10.0.0.0/x read topic literal foo
no         read foo: deny * 10.0.0.0/8 read topic literal foo; allow * * all topic literal foo
";

#[test]
fn every_trap_of_the_standard_authorizer() {
    for line in TRAPS
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (question, rules) = line.split_once(':').unwrap();
        let words: Vec<_> = question.split_whitespace().collect();
        let expected = match words[0] {
            "yes" => Answer::Yes,
            "no" => Answer::No,
            _ => Answer::Configured,
        };
        check(&rules.replace(';', "\n"), words[1], words[2], expected);
    }
}

#[test]
fn a_right_on_any_topic_is_found_unless_it_is_denied_there() {
    for (text, expected) in [
        ("", false),
        ("allow alice * write topic literal foo", true),
        ("allow alice * read topic literal foo", false),
        ("allow alice * all topic prefix foo", true),
        ("allow bob * write topic literal foo", false),
        ("allow alice * write group literal foo", false),
        (
            "allow * * write topic literal *\n deny alice * write topic literal foo",
            true,
        ),
        (
            "allow * * write topic literal foo\n deny alice * write topic literal *",
            false,
        ),
        (
            "allow * * write topic literal foo\n deny alice * write topic literal foo",
            false,
        ),
        (
            "allow * * write topic literal foo\n deny alice * write topic prefix fo",
            false,
        ),
        (
            "allow * * write topic prefix foo\n deny alice * write topic prefix fo",
            false,
        ),
        (
            "allow * * write topic prefix foo\n deny alice * write topic literal foo",
            true,
        ),
        (
            "allow * * write topic prefix foo\n deny alice * write topic prefix food",
            true,
        ),
    ] {
        let found = rules(text).allows_somewhere(ALICE, Operation::Write, ResourceType::Topic);
        assert_eq!(found, expected, "{text}");
    }
}

proptest! {
    /// The prefix search finds the same rules as a scan of all rules.
    #[test]
    fn no_rule_is_overlooked(
        names in prop::collection::vec("[abé*]{1,4}", 0..12),
        literal in prop::collection::vec(any::<bool>(), 12),
        topic in "[abé]{0,5}",
    ) {
        let lines = names.iter().zip(&literal).map(|(name, is_literal)| {
            let pattern = if *is_literal { "literal" } else { "prefix" };
            format!("allow bob * read topic {pattern} {name}")
        });
        let image = rules(&lines.collect::<Vec<_>>().join("\n"));
        let found: BTreeSet<_> = image
            .matching(ResourceType::Topic, &topic)
            .map(|(pattern, _)| pattern.clone())
            .collect();
        let all = image.iter().map(|(pattern, _)| pattern);
        let expected: BTreeSet<_> = all
            .filter(|pattern| match pattern.pattern_type {
                LITERAL => &*pattern.name == EVERY_NAME || *pattern.name == *topic,
                _ => topic.starts_with(&*pattern.name),
            })
            .cloned()
            .collect();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn groups_match_literally_and_any_denial_wins() {
    let groups = ["Group:dev", "Group:ops"].map(str::to_owned);
    let asker = Asker {
        groups: &groups,
        ..ALICE
    };
    for (allowed, denied, expected) in [
        ("Group:ops", "Group:sales", true),
        ("Group:ops", "Group:dev", false),
        ("Group:ops", "alice", false),
        ("alice", "Group:ops", false),
        ("Group:Ops", "bob", false),
        ("Group:*", "bob", false),
        ("Group:alice", "bob", false),
        ("ops", "bob", false),
    ] {
        let right = "* write topic literal foo";
        let text = format!("allow {allowed} {right}\ndeny {denied} {right}");
        let acls = rules(&text);
        let write = Operation::Write;
        let topic = ResourceType::Topic;
        let decision = acls.decide(asker, write, topic, "foo");
        assert_eq!(decision.is_yes(true), expected, "{text}");
        assert_eq!(
            acls.allows_somewhere(asker, write, topic),
            expected,
            "{text}"
        );
    }
}
