#![allow(clippy::unwrap_used)]
use bytes::{BufMut, Bytes};
use odradek_coordinator::group::{Group, Now, Settings};
use odradek_metadata::{
    log_start::LogStart,
    loss::Loss,
    records::{PartitionRecord, TopicRecord},
};
use odradek_protocol::group_records::{GroupValue, MemberValue};
use tokio::time::Instant;
use uuid::Uuid;

use super::*;

const NOW_MS: i64 = 1_000_000;
const RETENTION_MS: i64 = 10_000;

fn settings() -> Arc<Settings> {
    Arc::new(Settings {
        session_timeout: Duration::from_secs(6)..=Duration::from_mins(30),
        members_max: 100,
        initial_rebalance_delay: Duration::ZERO,
    })
}

fn now() -> Now {
    Now {
        instant: Instant::now(),
        wall_ms: NOW_MS,
    }
}

/// A group of consumers with a member that is subscribed to these topics.
fn subscribed_to(topics: &[&str]) -> GroupValue {
    let mut subscription = Vec::new();
    subscription.put_i16(0);
    subscription.put_i32(topics.len() as i32);
    for topic in topics {
        subscription.put_i16(topic.len() as i16);
        subscription.put_slice(topic.as_bytes());
    }
    let member = MemberValue {
        member_id: "m".to_owned(),
        subscription: subscription.into(),
        ..MemberValue::default()
    };
    GroupValue {
        members: vec![member],
        ..empty_since(0)
    }
}

fn empty_since(current_state_timestamp_ms: i64) -> GroupValue {
    GroupValue {
        protocol_type: "consumer".to_owned(),
        generation: 3,
        protocol: Some("range".to_owned()),
        current_state_timestamp_ms,
        ..GroupValue::default()
    }
}

fn group(value: GroupValue) -> AnyGroup {
    AnyGroup::Classic(Group::restore("g".into(), value, &settings(), now()))
}

fn committed_at(commit_timestamp_ms: i64) -> CommittedOffset {
    CommittedOffset {
        offset: 5,
        leader_epoch: None,
        metadata: "".into(),
        commit_timestamp_ms,
        expire_timestamp_ms: None,
        topic_id: Uuid::nil(),
        origin: crate::coordinator::offsets::Origin::Client,
        loss_epoch: 0,
    }
}

fn is_overdue(group: &AnyGroup, committed: &CommittedOffset) -> bool {
    let expiry = Expiry::new(NOW_MS, Duration::from_millis(RETENTION_MS as u64));
    expiry.overdue_since(group, "t", committed).is_some()
}

#[test]
fn positions_of_an_empty_group_age_from_when_it_lost_its_last_member() {
    let old = committed_at(0);
    let oldest = NOW_MS - RETENTION_MS;
    assert!(is_overdue(&group(empty_since(oldest)), &old));
    assert!(!is_overdue(&group(empty_since(oldest + 1)), &old));
    let reset_by_a_tool = committed_at(oldest + 1);
    assert!(!is_overdue(&group(empty_since(oldest)), &reset_by_a_tool));
    // Old Kafka records do not say when the group became empty.
    assert!(is_overdue(&group(empty_since(-1)), &committed_at(oldest)));
    assert!(!is_overdue(
        &group(empty_since(-1)),
        &committed_at(oldest + 1)
    ));
}

#[test]
fn positions_of_a_consumer_that_assigns_itself_age_from_their_commit() {
    let simple = AnyGroup::Classic(Group::new("g".into(), &settings(), now()));
    let oldest = NOW_MS - RETENTION_MS;
    assert!(is_overdue(&simple, &committed_at(oldest)));
    assert!(!is_overdue(&simple, &committed_at(oldest + 1)));
    assert!(
        !is_overdue(&simple, &committed_at(NOW_MS + 1)),
        "from a clock ahead"
    );
}

#[test]
fn while_a_group_has_members_only_what_nobody_is_subscribed_to_ages() {
    let old = committed_at(0);
    assert!(!is_overdue(&group(subscribed_to(&["s", "t"])), &old));
    assert!(is_overdue(&group(subscribed_to(&["s"])), &old));
    // The subscribed topics are unknown for other protocol types and for unreadable subscriptions.
    let connect = GroupValue {
        protocol_type: "connect".to_owned(),
        ..subscribed_to(&["s"])
    };
    assert!(!is_overdue(&group(connect), &old));
    let mut unreadable = subscribed_to(&["s"]);
    unreadable.members[0].subscription = Bytes::from_static(b"?");
    assert!(!is_overdue(&group(unreadable), &old));
}

#[test]
fn a_time_that_the_client_set_counts_instead() {
    let until = |expire_ms| CommittedOffset {
        expire_timestamp_ms: Some(expire_ms),
        ..committed_at(0)
    };
    let simple = AnyGroup::Classic(Group::new("g".into(), &settings(), now()));
    assert!(is_overdue(&simple, &until(NOW_MS)));
    assert!(!is_overdue(&simple, &until(NOW_MS + 1)));
    assert!(!is_overdue(&group(subscribed_to(&["t"])), &until(NOW_MS)));
}

#[test]
fn the_progress_of_a_redrive_does_not_expire() {
    let simple = AnyGroup::Classic(Group::new("g".into(), &settings(), now()));
    let progress = CommittedOffset {
        metadata: "redrive jobs 0123456789abcdef".into(),
        ..committed_at(0)
    };
    assert!(!is_overdue(&simple, &progress));
}

/// The topic `t`, whose only partition has this committed log start and these losses.
fn image_with(start: i64, losses: Vec<Loss>) -> MetadataImage {
    let topic_id = Uuid::from_u128(1);
    let topic = TopicRecord {
        name: "t".to_owned(),
        topic_id,
    };
    let partition = PartitionRecord {
        topic_id,
        replicas: vec![1],
        isr: vec![1],
        // The verdict must not need an answer from a leader.
        leader: -1,
        leader_epoch: 9,
        log_start: LogStart {
            offset: start,
            leader_epoch: 3,
        },
        losses,
        ..PartitionRecord::default()
    };
    let mut image = MetadataImage::default();
    image.apply(topic.into(), 1).unwrap();
    image.apply(partition.into(), 2).unwrap();
    image
}

fn verdict(committed: &CommittedOffset, image: &MetadataImage) -> Verdict {
    let expiry = Expiry::new(NOW_MS, Duration::from_millis(RETENTION_MS as u64));
    expiry.judge(&group(empty_since(7)), ("t", 0, committed), image)
}

#[test]
fn an_overdue_offset_stays_until_the_metadata_shows_that_its_record_is_deleted() {
    const IDLE: Verdict = Verdict::Idle { since_ms: 7 };
    let old = committed_at(0);
    for start in 0..10 {
        let image = image_with(start, Vec::new());
        let expected = if start <= old.offset {
            IDLE
        } else {
            Verdict::Expired
        };
        assert_eq!(verdict(&old, &image), expected, "{start}");
        assert_eq!(verdict(&committed_at(NOW_MS), &image), Verdict::InUse);
    }
    let without_topic = MetadataImage::default();
    assert_eq!(verdict(&old, &without_topic), Verdict::Expired);
    let loss = Loss {
        leader_epoch: 4,
        first_offset: 2,
        ..Loss::default()
    };
    let reused = image_with(9, vec![loss]);
    assert_eq!(verdict(&old, &reused), IDLE, "new records have the offsets");
}

#[test]
fn the_groups_beyond_the_bound_are_those_that_were_idle_longest() {
    let excess = |groups_max| {
        let idle = [(30, "a"), (10, "b"), (20, "c")].map(|(ms, name)| (ms, name.into()));
        let excess = idle_longest(idle.to_vec(), groups_max);
        excess.iter().map(|it| &**it).collect::<String>()
    };
    assert_eq!([0, 1, 2, 3, 4].map(excess), ["abc", "bc", "b", "", ""]);
}
