//! A target is never laxer than its source in silence, and no command calls a stale copy a success.

use odradek_client::TopicPartition;
use odradek_harness::{
    broker::{Broker, Setup},
    port, wait,
};
use odradek_protocol::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};

use super::{
    Pair, admin,
    fetch::problem,
    lived_in::{WAIT, with_acls},
    setup,
    tool::{create, fails, says, tool},
};
use crate::{bucket::append, librdkafka::client::create_topic, raw::wire::Wire};

fn owner_of_letters(broker: &Broker) -> Option<String> {
    let resources = vec![DescribeConfigsResource {
        resource_type: 32,
        resource_name: "payers".to_owned(),
        configuration_keys: Some(vec!["errors.deadletterqueue.owner".to_owned()]),
    }];
    let request = DescribeConfigsRequest {
        resources,
        ..Default::default()
    };
    let mut response: DescribeConfigsResponse = Wire::connect(broker).call(4, &request);
    response.results.pop()?.configs.pop()?.value
}

const SET_DLQ: &str =
    "configs --alter --group payers --add-config errors.deadletterqueue.topic.name=dlq.shop";

/// The target has an authorizer, and the source a share group with a DLQ.
async fn pair_with_a_dlq(source: Setup) -> Pair {
    let small = |it: Setup| it.set("share.coordinator.state.topic.num.partitions", "1");
    let pair = Pair::start_with(small(source), small(with_acls()));
    let enabled = [("errors.deadletterqueue.group.enable", "true")];
    create_topic(&pair.source, "dlq.shop", 1, &enabled).await;
    create_topic(&pair.source, "t", 1, &[]).await;
    let offsets = [(TopicPartition::new("t", 0), 0)].into();
    let admin = admin(&pair.source);
    let altered = Box::pin(admin.alter_share_group_offsets("payers", &offsets));
    altered.await.unwrap();
    tool(&pair.source, SET_DLQ);
    pair
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dlq_without_an_owner_is_reported_and_keeps_the_one_that_it_gets_here() {
    let pair = pair_with_a_dlq(setup()).await;
    create(&pair.target, &pair.source, ".*");
    let note = "names no owner of its DLQ";
    pair.status_when(note, |it| it.notes.concat().contains(note))
        .await;
    tool(&pair.target, SET_DLQ);
    let limit = "share.delivery.count.limit=3";
    tool(
        &pair.source,
        &format!("configs --alter --group payers --add-config {limit}"),
    );
    wait::until("another round of the mirror", || {
        let configs = tool(&pair.target, "configs --describe --group payers");
        configs.contains(limit).then_some(())
    });
    assert!(owner_of_letters(&pair.target).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_keep_their_owner() {
    let pair = pair_with_a_dlq(with_acls()).await;
    create(&pair.target, &pair.source, ".* --acls");
    let owner = wait::until("the owner", || owner_of_letters(&pair.target));
    assert_eq!(owner, "127.0.0.1 User:ANONYMOUS");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deny_for_a_group_and_the_policy_of_the_source_are_reported() {
    let source = with_acls().set("topic.policy.partitions.max", "5");
    let pair = Pair::start_with(source, with_acls());
    create_topic(&pair.source, "t", 1, &[]).await;
    let deny = "acls --add --deny-principal Group:contractors --operation Read --topic t";
    tool(&pair.source, deny);
    create(&pair.target, &pair.source, "t --acls");
    let status = problem(&pair, "the DENY for Group:contractors binds nobody").await;
    let notes = status.notes.concat();
    assert!(notes.contains("topic.policy.partitions.max"), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_attempt_with_a_stale_copy_fails() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    create(&pair.target, &pair.source, "t");
    let promote = "promote --topics t --producers-stopped";
    says(&pair.target, WAIT, "InSync");
    says(&pair.target, promote, "Promoted");
    says(&pair.target, promote, "Promoted");
    append(&pair.source, "t", 0..5);
    problem(&pair, "only in the source").await;
    fails(&pair.target, WAIT, "only in the source");
    fails(&pair.target, promote, "mirror recopy");
}

#[test]
fn a_client_config_that_does_not_exist_is_named() {
    let folder = tempfile::TempDir::new().unwrap();
    let folder = folder.path().display().to_string();
    let broker = setup().set("mirror.config.dir", &folder).start();
    let create = format!("create --source 127.0.0.1:{}", port::unused());
    fails(&broker, &create, "move.properties, which does not exist");
}
