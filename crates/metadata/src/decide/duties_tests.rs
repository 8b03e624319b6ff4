#![allow(clippy::unwrap_used)]

use super::*;
use crate::{
    decide::{
        election_configs::review_partitions,
        removal,
        sample_cluster::{Cluster, RULES},
    },
    duty::{CORDONED, DRAINED, LEAVING},
    image::{ConfigResource, config_record},
};

const VOTERS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

/// Sets a config key of a broker, with the same checks as for a request.
fn set(cluster: &mut Cluster, broker: i32, key: &str, value: Option<&str>) -> Result<(), String> {
    let resource = ConfigResource::broker(BrokerId(broker));
    let decided = vec![Ok(vec![config_record(&resource, key, value).into()])];
    let mut decided = review_duties(&cluster.image, decided, &VOTERS);
    let mut records = decided.remove(0).map_err(|refusal| refusal.message)?;
    records.extend(review_partitions(&cluster.image, &records, RULES));
    records.extend(call_off_removals(&cluster.image, &records, RULES));
    cluster.commit(records);
    Ok(())
}

#[track_caller]
fn refused(cluster: &mut Cluster, broker: i32, key: &str, part: &str) {
    let before = cluster.image.clone();
    let message = set(cluster, broker, key, Some("true")).unwrap_err();
    assert!(message.contains(part), "{message}");
    assert_eq!(cluster.image, before);
}

#[test]
fn each_duty_includes_what_the_lesser_ones_have_lost() {
    let mut cluster = Cluster::new(4, &[]);
    for (key, value, duty) in [
        (CORDONED, Some("*"), Duty::Cordoned),
        (DRAINED, Some("true"), Duty::Drained),
        (LEAVING, Some("true"), Duty::Leaving),
        (DRAINED, None, Duty::Leaving),
        (LEAVING, None, Duty::Cordoned),
        (CORDONED, None, Duty::Full),
    ] {
        set(&mut cluster, 4, key, value).unwrap();
        assert_eq!(cluster.image.duty(BrokerId(4)), duty, "{key} {value:?}");
    }
}

#[test]
fn somebody_is_left_to_lead() {
    refused(&mut Cluster::new(1, &[&[1]]), 1, DRAINED, "the only broker");
    let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
    set(&mut cluster, 1, DRAINED, Some("true")).unwrap();
    set(&mut cluster, 2, DRAINED, Some("true")).unwrap();
    refused(&mut cluster, 3, DRAINED, "All brokers except 3 are drained");
    // It is drained already.
    set(&mut cluster, 2, CORDONED, Some("*")).unwrap();
}

#[test]
fn one_request_cannot_drain_all_brokers_either() {
    let cluster = Cluster::new(2, &[]);
    let drained = |broker| {
        let resource = ConfigResource::broker(BrokerId(broker));
        Ok(vec![config_record(&resource, DRAINED, Some("true")).into()])
    };
    let decided = review_duties(&cluster.image, vec![drained(1), drained(2)], &VOTERS);
    assert!(decided[0].is_ok() && decided[1].is_err());
}

#[test]
fn a_broker_stays_whose_replicas_nobody_can_take_over() {
    let mut cluster = Cluster::new(4, &[&[1, 2, 3], &[2, 3]]);
    cluster.fence(4);
    refused(&mut cluster, 1, LEAVING, "replica of partition t-0");
    cluster.unfence(4);
    set(&mut cluster, 1, LEAVING, Some("true")).unwrap();
    refused(&mut cluster, 2, LEAVING, "replica of partition t-0");
}

#[test]
fn a_broker_stays_that_may_have_the_only_copy() {
    let mut cluster = Cluster::new(4, &[&[4]]);
    cluster.fence(4);
    refused(&mut cluster, 4, LEAVING, "t-0 waits for broker 4");
}

#[test]
fn most_voters_stay_and_are_there() {
    let mut cluster = Cluster::new(4, &[]);
    cluster.fence(3);
    refused(&mut cluster, 1, LEAVING, "start broker 3 first");
    // The inactive voter may leave.
    set(&mut cluster, 3, LEAVING, Some("true")).unwrap();
    set(&mut cluster, 1, LEAVING, Some("true")).unwrap();
    refused(&mut cluster, 2, LEAVING, "the last voter");
}

#[test]
fn a_broker_that_stays_after_all_keeps_what_was_on_its_way() {
    let mut cluster = Cluster::new(3, &[&[1, 2], &[2, 3]]);
    set(&mut cluster, 1, LEAVING, Some("true")).unwrap();
    assert_eq!(cluster.state(0).0, Some(2), "it leads nothing any more");
    cluster.commit(removal::carry_on(&cluster.image, &VOTERS, None, RULES));
    assert!(cluster.partition(0).moving.is_some());
    // A reassignment to the leaving broker is refused.
    cluster.reassign(1, Some(&[2, 1])).unwrap_err();
    set(&mut cluster, 1, LEAVING, None).unwrap();
    assert_eq!(cluster.partition(0).moving, None);
    let replicas = BrokerId::list_to_wire(&cluster.partition(0).replicas);
    assert_eq!(replicas, [1, 2]);
}
