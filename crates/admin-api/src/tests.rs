#![allow(clippy::unwrap_used)]

use serde_json::{from_value, json, to_value};

use crate::{
    broker::BrokerStatus,
    bucket::{TierState, TierStatus, late_after_ms},
    cluster::{BrokerState, ClusterStatus, Trouble},
    duty::{BrokerDuty, DutyName},
};

#[test]
fn an_older_broker_does_not_claim_to_have_no_stalls() {
    let status: BrokerStatus = from_value(json!({ "version": "0.1.0", "node_id": 1 })).unwrap();
    assert!(status.stalls.is_none() && status.tier.is_none());
}

#[test]
fn a_cluster_without_controllers_elections_and_losses_parses() {
    let troubled = json!({ "topic": "t", "partition": 0, "trouble": "under-min-isr", "leader": 1 });
    let cluster: ClusterStatus = from_value(json!({
        "brokers": [{ "id": 1, "state": "serving" }],
        "partitions": { "total": 1, "under_min_isr": 1 },
        "troubled_partitions": [troubled],
    }))
    .unwrap();
    assert_eq!(cluster.troubled_partitions[0].trouble, Trouble::UnderMinIsr);
    assert_eq!(cluster.brokers[0].state, BrokerState::Serving);
}

#[test]
fn another_document_is_not_a_healthy_cluster() {
    assert!(from_value::<ClusterStatus>(json!({})).is_err());
}

#[test]
fn the_words_and_fields_of_a_newer_broker_parse() {
    let tier: TierStatus = from_value(json!({ "state": "hibernating", "more": 1 })).unwrap();
    assert_eq!(tier.state, TierState::Unknown);
    let duty: BrokerDuty = from_value(json!({ "state": "asleep", "duty": "drained" })).unwrap();
    assert_eq!(
        (duty.state, duty.duty),
        (BrokerState::Unknown, DutyName::Drained)
    );
}

#[test]
fn a_word_displays_as_in_json() {
    assert_eq!(to_value(Trouble::UnderMinIsr).unwrap(), "under-min-isr");
    assert_eq!(Trouble::UnderMinIsr.to_string(), "under-min-isr");
}

#[test]
fn a_backup_may_be_six_intervals_old_but_at_least_half_a_minute() {
    assert_eq!(
        [1000, 10_000, 60_000].map(late_after_ms),
        [30_000, 60_000, 360_000]
    );
    let aged = |backup_age_ms| TierStatus {
        backup_age_ms,
        backup_interval_ms: 10_000,
        ..TierStatus::default()
    };
    let ages = [None, Some(60_000), Some(60_001)];
    assert_eq!(
        ages.map(|it| aged(it).is_backup_late()),
        [false, false, true]
    );
}
