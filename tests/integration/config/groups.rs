//! The configuration of a group: its sources, its checks, and its life.

use odradek_harness::broker::Broker;
use odradek_protocol::{
    ErrorCode,
    messages::list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse},
};

use crate::raw::{
    config::{DEFAULT, FROM_FILE, GROUP, SET, SET_FOR_GROUP, alter, changes, delete, set, value},
    wire::Wire,
};

const LIMIT: &str = "share.delivery.count.limit";
const RESET: &str = "share.auto.offset.reset";

fn listed(broker: &Broker) -> Vec<String> {
    let request = ListConfigResourcesRequest {
        resource_types: vec![GROUP],
    };
    let response: ListConfigResourcesResponse = Wire::connect(broker).call(1, &request);
    let resources = response.config_resources.into_iter();
    resources.map(|it| it.resource_name).collect()
}

#[test]
fn a_value_of_a_group_overrides_the_brokers_and_survives_a_crash() {
    let mut broker = Broker::start_with(&[("group.share.delivery.count.limit", "7")]);
    set(&broker, GROUP, "g", LIMIT, " 3");
    broker.kill();
    broker.start_again();
    assert_eq!(
        value(&broker, GROUP, "g", LIMIT),
        ("3".into(), SET_FOR_GROUP)
    );
    assert_eq!(
        value(&broker, GROUP, "g", RESET),
        ("latest".into(), DEFAULT)
    );
    assert_eq!(listed(&broker), ["g"]);

    delete(&broker, GROUP, "g", LIMIT);
    assert_eq!(value(&broker, GROUP, "g", LIMIT), ("7".into(), FROM_FILE));
    assert_eq!(listed(&broker), [""; 0]);
}

#[test]
fn one_bad_value_refuses_the_whole_change_and_names_the_rule() {
    let broker = Broker::start_with(&[("group.share.min.session.timeout.ms", "1000")]);
    let good = ("share.delivery.delay.ms", SET, Some("5"));
    for (key, value, rule) in [
        ("group.share.delivery.count.limit", "3", "Did you mean"),
        (LIMIT, "1", "2 (group.share.min.delivery.count.limit)"),
        (LIMIT, "11", "10 (group.share.max.delivery.count.limit)"),
        (LIMIT, "few", "a whole number"),
        (RESET, "none", "by_duration"),
        (RESET, "by_duration:-PT1H", "by_duration"),
        (RESET, "by_duration:P1M", "by_duration"),
        ("share.session.timeout.ms", "5000", "must be greater"),
        ("share.isolation.level", "serializable", "read_committed"),
        ("share.retry.backoff.ms", "-1", "0 or more"),
        ("errors.deadletterqueue.topic.name", "__dlq", "a topic name"),
        ("errors.deadletterqueue.topic.name", "a b", "a topic name"),
    ] {
        let change = changes(GROUP, "g", &[good, (key, SET, Some(value))]);
        let (code, message) = alter(&broker, vec![change], false).remove(0);
        assert_eq!(code, ErrorCode::InvalidConfig, "{key}={value}");
        assert!(message.contains(rule), "{message}");
    }
    let unnamed = alter(&broker, vec![changes(GROUP, "", &[good])], false);
    assert_eq!(unnamed[0].0, ErrorCode::InvalidRequest);
    assert_eq!(listed(&broker), [""; 0]);
}
