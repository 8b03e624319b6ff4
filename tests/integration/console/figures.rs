//! A page has the same figures as the tool.

use odradek_client::{
    Admin, TopicPartition, admin::group_offsets::CommittedOffset, producer::record::ProducerRecord,
};
use odradek_harness::wait;
use odradek_protocol::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

use super::{PASSWORD, fill, open, protected, tool, visitor::Visitor};
use crate::{
    client::transactions::{cluster, producer},
    raw::wire::Wire,
};

#[tokio::test]
async fn a_group_shows_a_negative_lag_and_a_partition_without_a_commit() {
    let broker = open().start();
    for topic in ["a", "b", "c"] {
        fill(&broker, topic, "other");
    }
    let offsets = [("a", 1), ("b", 9)].map(|(topic, offset)| {
        (
            TopicPartition::new(topic, 0),
            CommittedOffset {
                offset,
                leader_epoch: None,
                metadata: String::new(),
            },
        )
    });
    Admin::new(cluster(&broker))
        .alter_group_offsets("g", &offsets.into())
        .await
        .unwrap();
    let mut beat = ConsumerGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: "till".to_owned(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["a".to_owned(), "c".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    wait::until("the assignment", || {
        let answer: ConsumerGroupHeartbeatResponse = Wire::connect(&broker).call(1, &beat);
        beat.member_epoch = answer.member_epoch;
        answer
            .assignment
            .filter(|it| it.topic_partitions.len() == 2)
    });
    let table = tool(&broker, "consumer-groups --describe --group g");
    let mut rows: Vec<_> = table.lines().filter(|it| it.starts_with("g ")).collect();
    rows.sort_unstable();
    let mut visitor = Visitor::anonymous(&broker);
    let page = visitor.get("/group?group=g");
    assert_eq!(page.column("Lag"), ["1", "-7", "–"]);
    for (header, index) in [
        "Topic",
        "Partition",
        "Committed offset",
        "End offset",
        "Lag",
    ]
    .into_iter()
    .zip(1..)
    {
        let cells = rows
            .iter()
            .filter_map(|it| it.split_whitespace().nth(index));
        assert_eq!(
            page.column(header).join(" ").replace('–', "-"),
            cells.collect::<Vec<_>>().join(" ")
        );
    }
    assert_eq!(visitor.get("/groups?q=g&figures=1").column("Lag"), ["1"]);
    // The member subscribes to only the first of these topics.
    for (topic, status) in [("a", 409), ("b", 303)] {
        visitor
            .confirm("/group/offsets/delete", &format!("group=g&topic={topic}"))
            .expect(status);
    }
}

#[test]
fn a_topic_has_the_offsets_the_size_and_the_id_of_the_tools() {
    let broker = open().start();
    fill(&broker, "t", "g");
    let page = Visitor::new(&broker).get("/topic?topic=t");
    for (header, time) in [("Start offset", "earliest"), ("End offset", "latest")] {
        let line = format!("t:0:{}\n", page.column(header)[0]);
        assert_eq!(
            tool(&broker, &format!("get-offsets --topic t --time {time}")),
            line
        );
    }
    let size = format!("\"size\":{}", page.column("Size")[0].replace(" B", ","));
    assert!(
        tool(&broker, "log-dirs --describe --topic-list t").contains(&size),
        "{size}"
    );
    let described = tool(&broker, "topics --describe --topic t");
    page.shows(described.split_whitespace().nth(3).unwrap());
}

#[test]
fn a_broker_shows_each_config_of_the_tool_and_no_secret() {
    let broker = protected().start();
    let mut admin = Visitor::logged_in(&broker, "admin");
    let listed = tool(&broker, "configs --describe --all --broker 1");
    let total = listed.matches(" sensitive=").count();
    let mut shown = 0;
    for number in 1..=total.div_ceil(100) {
        let page = admin
            .get(&format!("/brokers/configs?broker=1&page={number}"))
            .hides(PASSWORD);
        for (key, value) in page.column("Key").into_iter().zip(page.column("Value")) {
            let line = match value {
                "sensitive" => format!(" {key}=null sensitive=true"),
                _ => format!(" {key}={} sensitive=false", value.replace('–', "null")),
            };
            assert!(listed.contains(&line), "{line}");
            shown += 1;
        }
    }
    assert_eq!(shown, total);
    assert_eq!(
        admin
            .get("/brokers/configs?broker=1&q=super.users")
            .column("Source"),
        ["static broker"]
    );
    admin.get("/brokers/configs?broker=2").expect(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_open_transaction_is_pending() {
    let broker = open()
        .set("transaction.state.log.num.partitions", "1")
        .start();
    tool(&broker, "topics --create --topic t");
    let mut slow = producer(&broker, "slow").await;
    let mut quick = producer(&broker, "quick").await;
    let mut first = slow.begin().await.unwrap();
    first
        .send(ProducerRecord::new("t", ""))
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();
    // After a large record, the marker is in a later fetch.
    for (size, commits) in [(1, true), (1, false), (200_000, true), (200_000, false)] {
        let mut transaction = quick.begin().await.unwrap();
        for _ in 0..2 {
            let record = ProducerRecord::new("t", vec![b'.'; size]);
            transaction
                .send(record)
                .await
                .unwrap()
                .wait()
                .await
                .unwrap();
        }
        if commits {
            transaction.commit().await.unwrap();
        } else {
            transaction.abort().await.unwrap();
        }
    }
    // This record follows the last marker.
    let last = quick.begin().await.unwrap();
    last.send(ProducerRecord::new("t", ""))
        .await
        .unwrap()
        .wait()
        .await
        .unwrap();
    let mut visitor = Visitor::anonymous(&broker);
    let page = visitor.get("/records?topic=t");
    assert_eq!(
        ["transaction pending", "transaction aborted"].map(|it| page.body.matches(it).count()),
        [2, 4]
    );
    visitor
        .post("/records/resend", "topic=t&partition=0&offset=4")
        .shows("transaction aborted");
    let mut marks = || {
        let all = visitor.get("/records/export?topic=t").records();
        all.iter()
            .map(|it| &it["transaction"].as_str().unwrap_or("-")[..1])
            .collect::<String>()
    };
    assert_eq!(marks(), "p--aa--aap");
    first.commit().await.unwrap();
    wait::until("the commit", || (marks() == "---aa--aap").then_some(()));
}
