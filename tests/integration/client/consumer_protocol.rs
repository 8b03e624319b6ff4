//! This project's own consumer with `group.protocol=consumer` (KIP-848).

use odradek_client::{Admin, Consumer, ErrorCode, Properties};
use odradek_harness::{broker::Broker, wait::PATIENCE};

use super::{
    group_members::{
        Diary, broker_with_quick_heartbeats, is_shared, poll_until, reader, share, times_read,
    },
    groups::fill,
    transactions::{cluster, producer},
};
use crate::{cli::said, librdkafka::client::create_topic};

/// A member of the group `readers` that subscribes to the topic `t`.
fn member(broker: &Broker, settings: &[(&str, &str)]) -> Consumer {
    let properties = settings
        .iter()
        .copied()
        .collect::<Properties>()
        .with("bootstrap.servers", broker.bootstrap())
        .with("group.id", "readers")
        .with("group.protocol", "consumer")
        .with("auto.offset.reset", "earliest");
    let member = Consumer::from_properties(properties).unwrap();
    member.subscribe(&["t".to_owned()]).unwrap();
    member
}

async fn refusal(member: &mut Consumer) -> Option<ErrorCode> {
    member.poll(PATIENCE).await.unwrap_err().code()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_both_protocols_read_each_record_once() {
    let broker = broker_with_quick_heartbeats();
    create_topic(&broker, "t", 6, &[]).await;
    let mut members = Vec::new();
    let mut records = Vec::new();
    for step in 0..5 {
        match step {
            0 => members.push(reader(&broker, "t", &[])),
            1 | 2 => members.push(member(&broker, &[("client.rack", "a")])),
            _ => members.pop().unwrap().close().await.unwrap(),
        }
        fill(&broker, "t", &format!("step{step}"), 60).await;
        let read = poll_until("all share and read", &mut members, |members, records| {
            is_shared(members, "t", 6) && 60 <= records.len()
        });
        records.extend(read.await);
        if step == 2 {
            let describe = "consumer-groups --describe --group readers --members --verbose";
            let (_, table, _) = said(&broker, describe, "");
            let ending = |word| table.lines().filter(|it| it.ends_with(word)).count();
            assert_eq!(
                ["UPGRADED", "true", "false"].map(ending),
                [1, 2, 1],
                "{table}"
            );
        }
    }
    assert_eq!((records.len(), times_read(&records).len()), (300, 300));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_gets_its_partition_back_and_the_other_member_notices_nothing() {
    let broker = broker_with_quick_heartbeats();
    create_topic(&broker, "t", 2, &[]).await;
    let mut members = vec![member(&broker, &[])];
    let diary = Diary::default();
    let shared = |members: &[Consumer], _: &[_]| is_shared(members, "t", 2);
    poll_until("one has all", &mut members, shared).await;
    members[0].set_rebalance_listener(Box::new(diary.clone()));
    let fixed = [("group.instance.id", "fixed")];
    members.push(member(&broker, &fixed));
    poll_until("two share", &mut members, shared).await;
    let moved = share(&members[1], "t").pop_first().unwrap();
    assert_eq!(
        diary.take().await,
        [&format!("revoked {moved}"), "assigned "]
    );

    let twin = refusal(&mut member(&broker, &fixed)).await;
    assert_eq!(twin, Some(ErrorCode::UnreleasedInstanceId));
    members.pop().unwrap().close().await.unwrap();
    members.push(member(&broker, &fixed));
    poll_until("two share again", &mut members, shared).await;
    assert_eq!(diary.take().await, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_coordinator_matches_patterns_and_refuses_bad_settings() {
    let broker = broker_with_quick_heartbeats();
    for topic in ["t", "u1", "u1x"] {
        create_topic(&broker, topic, 1, &[]).await;
    }
    let odd = refusal(&mut member(&broker, &[("group.remote.assignor", "odd")])).await;
    assert_eq!(odd, Some(ErrorCode::UnsupportedAssignor));
    let mut bad = member(&broker, &[]);
    bad.subscribe_remote_pattern("(").unwrap();
    assert_eq!(
        refusal(&mut bad).await,
        Some(ErrorCode::InvalidRegularExpression)
    );

    let mut members = [member(&broker, &[("group.remote.assignor", "range")])];
    let reads_only = |it: &Consumer, topic| it.assignment().iter().map(|at| &*at.topic).eq([topic]);
    members[0].subscribe_remote_pattern(r"u\d").unwrap();
    poll_until("u1 is read", &mut members, |all, _| {
        reads_only(&all[0], "u1")
    })
    .await;
    members[0].subscribe_pattern("t|v").unwrap();
    poll_until("t is read", &mut members, |all, _| reads_only(&all[0], "t")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_commits_in_a_transaction_after_its_coordinator_has_restarted() {
    let mut broker = broker_with_quick_heartbeats();
    create_topic(&broker, "t", 1, &[]).await;
    let mut members = [member(&broker, &[("enable.auto.commit", "false")])];
    poll_until("it joins", &mut members, |all, _| is_shared(all, "t", 1)).await;
    broker.kill();
    broker.start_again();
    fill(&broker, "t", "v", 3).await;
    let records = poll_until("it reads", &mut members, |_, read| read.len() == 3).await;
    let offsets = [records[2].position_after()].into();
    let mut producer = producer(&broker, "copier").await;
    let mut transaction = producer.begin().await.unwrap();
    let membership = members[0].group_membership().unwrap();
    transaction
        .commit_offsets(&membership, &offsets)
        .await
        .unwrap();
    transaction.commit().await.unwrap();
    let admin = Admin::new(cluster(&broker));
    let visible = async { while admin.group_offsets("readers").await.unwrap() != offsets {} };
    tokio::time::timeout(PATIENCE, visible).await.unwrap();
}
