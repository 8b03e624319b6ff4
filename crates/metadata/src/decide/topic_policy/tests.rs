//! Tests the rules of topic policies on a small cluster.
#![allow(clippy::unwrap_used)]

use uuid::Uuid;

use super::*;
use crate::{
    decide::{policy_rules::check_keys, sample_cluster::Cluster},
    image::config_record,
};

const FILE: &str = "topic.policy.name.pattern=a|team-\\w+ topic.policy.replication.factor.min=3 \
    topic.policy.min.insync.replicas.min=2 topic.policy.partitions.max=4 \
    topic.policy.retention.ms.max=100 \
    min.insync.replicas=2 log.retention.ms=100 log.cleanup.policy=delete";

fn map(text: &str) -> ConfigMap {
    let pairs = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    pairs
        .map(|(key, value)| (Arc::<str>::from(key), Arc::<str>::from(value)))
        .collect()
}

/// `key=value` sets a key, and `key` deletes it.
fn records(resource: &ConfigResource, text: &str) -> Vec<Record> {
    let each = text
        .split_whitespace()
        .map(|word| match word.split_once('=') {
            Some((key, value)) => config_record(resource, key, Some(value)),
            None => config_record(resource, word, None),
        });
    each.map(Record::from).collect()
}

fn broken(checked: Result<(), Violation>) -> Option<Rule> {
    let violation = checked.err()?;
    assert!(violation.message.contains(violation.rule.key()));
    Some(violation.rule)
}

fn topic(name: &str, partitions: i32, replication_factor: i16, configs: &str) -> CreatedTopic {
    CreatedTopic {
        name: name.to_owned(),
        id: Uuid::nil(),
        partitions,
        replication_factor,
        configs: map(configs),
        records: Vec::new(),
    }
}

#[test]
fn a_new_topic_must_keep_every_rule() {
    let cluster = Cluster::new(3, &[&[1]]);
    let file = map(FILE);
    let no_file = map("");
    let policy = TopicPolicy::new(&cluster.image, &file);
    let no_policy = TopicPolicy::new(&cluster.image, &no_file);
    let with = |configs: &str| topic("a", 4, 3, configs);
    for (new, rule) in [
        (topic("team-x", 4, 3, ""), None),
        (topic("ab", 4, 3, ""), Some(Rule::Name)),
        (topic("my-team-x", 4, 3, ""), Some(Rule::Name)),
        (topic("a", 5, 3, ""), Some(Rule::Partitions)),
        (topic("a", 4, 2, ""), Some(Rule::ReplicationFactor)),
        (with("min.insync.replicas=1"), Some(Rule::MinInSync)),
        (with("retention.ms=101"), Some(Rule::Retention)),
        (with("retention.ms=-1"), Some(Rule::Retention)),
        (with("cleanup.policy="), Some(Rule::Retention)),
        (with("retention.ms=-1 cleanup.policy=compact"), None),
        (
            with("retention.ms=-1 cleanup.policy=compact,delete"),
            Some(Rule::Retention),
        ),
        (topic("__consumer_offsets", 50, 1, ""), None),
        (topic("t", 1, 1, ""), None),
    ] {
        assert_eq!(broken(policy.check_creation(&new)), rule, "{new:?}");
        assert_eq!(no_policy.check_creation(&new), Ok(()));
    }
}

#[test]
fn dynamic_rules_override_the_file_and_one_replica_is_never_two_in_sync() {
    let mut cluster = Cluster::new(3, &[&[1]]);
    let file = map(FILE);
    let relaxed = "topic.policy.name.pattern= topic.policy.replication.factor.min=1";
    cluster.commit(records(&ConfigResource::all_brokers(), relaxed));
    let policy = TopicPolicy::new(&cluster.image, &file);
    let rules = [2, 1].map(|it| broken(policy.check_creation(&topic("x", 1, it, ""))));
    assert_eq!(rules, [None, Some(Rule::MinInSync)]);
}

#[test]
fn configs_and_defaults_may_change_unless_a_violation_grows() {
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    let file = map(FILE);
    let own = ConfigResource::topic("t");
    let all = ConfigResource::all_brokers();
    let one = ConfigResource::broker(BrokerId(2));
    cluster.commit(records(&own, "retention.ms=500"));
    let mut policy = TopicPolicy::new(&cluster.image, &file);
    for (resource, change, rule) in [
        (&own, "segment.ms=5", None),
        (&own, "retention.ms=501", Some(Rule::Retention)),
        (&own, "retention.ms=400", None),
        (&own, "retention.ms=500", Some(Rule::Retention)),
        (&all, "log.retention.ms=-1", None),
        (&own, "retention.ms", Some(Rule::Retention)),
        (&own, "retention.ms cleanup.policy=compact", None),
        (&own, "cleanup.policy", Some(Rule::Retention)),
        (&all, "log.retention.ms", None),
        (&own, "cleanup.policy", None),
        (&all, "log.cleanup.policy=", Some(Rule::Retention)),
        (&all, "min.insync.replicas=1", Some(Rule::MinInSync)),
        (&one, "min.insync.replicas=1", Some(Rule::MinInSync)),
        (&own, "min.insync.replicas=2", None),
        (&one, "min.insync.replicas=1", None),
        (&own, "min.insync.replicas", Some(Rule::MinInSync)),
        (
            &all,
            "log.retention.ms=200 topic.policy.retention.ms.max=200",
            None,
        ),
        (&all, "topic.policy.retention.ms.max=1", None),
    ] {
        let checked = policy.admit_configs(resource, &records(resource, change));
        assert_eq!(broken(checked), rule, "{resource:?}: {change}");
    }
}

#[test]
fn a_partition_may_move_and_return_but_not_shrink_below_the_limit() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3, 4], &[1, 2]]);
    let file = map(FILE);
    cluster.reassign(1, Some(&[1, 2, 3])).unwrap();
    let policy = TopicPolicy::new(&cluster.image, &file);
    for (partition, replicas, rule) in [
        (0, Some(vec![1, 2, 3]), None),
        (0, Some(vec![1, 2]), Some(Rule::ReplicationFactor)),
        (1, Some(vec![3, 4]), None),
        (1, Some(vec![3]), Some(Rule::ReplicationFactor)),
        (1, None, None),
        (9, Some(vec![1]), None),
    ] {
        let wanted = Reassignment {
            topic: "t".to_owned(),
            partition,
            replicas: replicas.as_deref().map(BrokerId::list_from_wire),
        };
        assert_eq!(
            broken(policy.check_reassignment(&wanted)),
            rule,
            "{wanted:?}"
        );
    }
}

#[test]
fn a_rule_that_another_controller_could_ignore_is_refused() {
    let cluster = Cluster::new(1, &[&[1]]);
    let rule = map("topic.policy.partitions.max=1");
    let all = ConfigResource::all_brokers();
    let one = ConfigResource::broker(BrokerId(1));
    assert!(check_keys(&cluster.image, &all, &rule).is_ok());
    assert!(check_keys(&cluster.image, &one, &rule).is_err());
}

#[test]
fn a_bad_pattern_is_explained_in_one_line() {
    let long = "a".repeat(5000);
    for text in ["(a", "a)|(b", "*", "(?!a)b", "(a{999}){999}", long.as_str()] {
        assert_eq!(NamePattern::new(text).unwrap_err().lines().count(), 1);
    }
    assert!(NamePattern::new(r"^[\w.-]{1,249}$").unwrap().matches("a.b"));
}
