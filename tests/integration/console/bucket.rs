//! The console of a broker with a bucket: its figures, its problems, and tiered records.

use odradek_harness::{
    broker::Broker,
    wait::{self, PATIENCE},
};
use rdkafka::producer::Producer as _;
use serde_json::Value;

use super::{
    fill, open, protected, tool,
    visitor::{Response, Visitor},
};
use crate::{
    bucket::{
        Bucket, TIERED, append, cluster_id, numbers, tier_when, wait_for_backup, wait_until_tiered,
    },
    librdkafka::client::{create_topic, producer, send_all, values},
};

/// Only the bucket has the ten records of the topic `t`.
async fn tiered(bucket: &Bucket) -> Broker {
    let broker = bucket.add_to(open()).start();
    create_topic(&broker, "t", 1, TIERED).await;
    append(&broker, "t", 0..10);
    wait_until_tiered(&broker, "t", 10);
    broker
}

/// The words of a page, with one blank in place of the markup between them.
fn text(page: &Response) -> String {
    let parts = page.body.split('<').filter_map(|it| it.split_once('>'));
    let words = parts.flat_map(|(_, text)| text.split_whitespace());
    words.collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn wait_for_text(visitor: &mut Visitor, target: &str, wanted: &str) -> String {
    wait::until(wanted, || {
        Some(text(&visitor.get(target).expect(200))).filter(|it| it.contains(wanted))
    })
}

fn export(visitor: &mut Visitor, query: &str) -> Vec<Value> {
    let file = visitor.get(&format!("/records/export?{query}")).expect(200);
    let lines = file.body.lines();
    lines.map(|it| serde_json::from_str(it).unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_show_where_the_records_are() {
    let bucket = Bucket::new();
    let broker = tiered(&bucket).await;
    create_topic(&broker, "plain", 1, &[]).await;
    let kept = "configs --alter --topic t --add-config local.retention.ms=-1";
    tool(&broker, kept);
    append(&broker, "t", 10..13);
    wait_for_backup(&broker);
    let mut visitor = Visitor::new(&broker);
    let page = text(&visitor.get("/topic?topic=t").expect(200));
    assert!(page.contains("Remote-only records 10 "), "{page}");
    let row = "Start offset Local start End offset Local size 0 In sync Broker 1 1 1 0 10 13 ";
    assert!(page.contains(row), "{page}");
    visitor.get("/topic?topic=plain").hides("Local start");

    let tier = tier_when(&broker, "sizes", |it| it["tiered_bytes"] != 0);
    let local = &tier["local_bytes"];
    let only_there = &tier["tiered_bytes"];
    let facts =
        format!("On local disks {local} B Remote only {only_there} B Waiting for upload 0 B");
    let page = wait_for_text(&mut visitor, "/bucket", &facts);
    assert!(page.contains(&format!("Broker 1 Active {}", bucket.url())));
    let overview = visitor.get("/").shows("href=\"/bucket\"");
    overview.shows("Backup age").hides("No backup");
    let change = "topic=t&key=remote.log.copy.disable&value=true";
    visitor.get("/topic/config?topic=t");
    let preview = visitor.post("/topic/config", change).expect(200);
    preview.shows("no longer backed up");
}

#[test]
fn without_a_bucket_no_page_leads_to_one() {
    let broker = open().start();
    let mut visitor = Visitor::new(&broker);
    visitor.get("/").hides("/bucket").hides("Backup age");
    visitor.get("/bucket").shows("The cluster has no bucket");
    visitor.get("/topics").hides("/topics/deleted");
    visitor
        .get("/topics/deleted")
        .expect(200)
        .shows("cannot be listed")
        .hides("/topics/restore");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_query_finds_tiered_records_that_no_cache_has() {
    let bucket = Bucket::new();
    let mut broker = tiered(&bucket).await;
    let writer = producer(&broker, &[("transactional.id", "w")]);
    writer.init_transactions(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    send_all(&writer, "t", Some(0), &values("regret", 1)).await;
    writer.abort_transaction(PATIENCE).unwrap();
    drop(writer);
    wait_until_tiered(&broker, "t", 12);
    let mut cold_visitor = || {
        assert!(broker.stop().success());
        broker.start_again();
        wait_until_tiered(&broker, "t", 12);
        Visitor::new(&broker)
    };
    for query in ["", "&from=oldest", "&from=time&at=2001-01-01", "&q=regret"] {
        let page = cold_visitor().get(&format!("/records?topic=t{query}"));
        let page = page.expect(200).shows("regret-0").shows("aborted");
        assert!(text(&page).contains(" 12 of 12 offsets"), "{query}");
    }
    let records = export(&mut cold_visitor(), "topic=t");
    let found: Vec<_> = records.iter().map(|it| it["value"].clone()).collect();
    assert_eq!(
        found,
        [numbers(0..10), vec!["regret-0".to_owned()]].concat()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_fails_is_a_finding_and_never_an_empty_topic() {
    let bucket = Bucket::new();
    let broker = tiered(&bucket).await;
    let mut visitor = Visitor::new(&broker);
    bucket.fail();
    append(&broker, "t", 10..12);
    for page in ["/", "/bucket"] {
        let title = "The bucket has a problem on broker 1: Unreachable";
        assert!(wait_for_text(&mut visitor, page, title).contains("the store fails"));
    }
    let lag = &tier_when(&broker, "a lag", |it| it["upload_lag_bytes"] != 0)["upload_lag_bytes"];
    wait_for_text(&mut visitor, "/bucket", &format!("for upload {lag} B"));
    let page = visitor.get("/records?topic=t&from=oldest").expect(503);
    page.shows("Only the bucket has offset 0 of partition 0");

    bucket.repair();
    assert_eq!(export(&mut visitor, "topic=t").len(), 12);
    wait_for_text(&mut visitor, "/", "The cluster is healthy");
}

#[test]
fn the_report_of_a_restore_names_only_what_the_person_may_describe() {
    let bucket = Bucket::new();
    let broker = bucket.add_to(protected()).start();
    for (topic, group) in [
        ("orders", "billing"),
        ("payments", "secret-group"),
        ("secret-topic", "shipping"),
    ] {
        fill(&broker, topic, group);
        let keys = "--add-config remote.log.copy.disable=true";
        tool(&broker, &format!("configs --alter --topic {topic} {keys}"));
    }
    let rights = "--cluster --topic orders --topic payments --group billing --group shipping";
    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(&broker, &format!("{allow} {rights}"));
    wait_for_backup(&broker);
    let id = cluster_id(&broker);
    drop(broker);

    let setup = bucket.add_to(protected());
    let broker = setup.set("tier.restore.cluster.id", &id).start();
    tier_when(&broker, "the notes about the groups", |it| {
        it["restore"]["notes"]
            .to_string()
            .matches("goes back")
            .count()
            == 3
    });
    let [mut admin, mut alice, mut nobody] =
        ["admin", "alice", "nobody"].map(|user| Visitor::logged_in(&broker, user));
    let page = admin.get("/bucket").shows(&id).hides("Not shown");
    page.shows("The topic secret-topic").shows("secret-group");
    let page = alice.get("/bucket").shows(&id).hides("secret-");
    let page = page.shows("The topic orders").shows("billing");
    page.shows("about topics or groups that you may not describe");
    nobody.get("/bucket").expect(403);
    nobody.get("/").expect(200).hides("Backup age");
}

#[test]
fn a_deleted_topic_is_offered_and_restored_with_the_rights_of_the_person() {
    let bucket = Bucket::new();
    let broker = bucket.add_to(protected()).start();
    fill(&broker, "orders", "billing");
    tool(&broker, "topics --create --topic secret-topic");
    let allow = "acls --add --allow-principal User:alice --operation";
    tool(
        &broker,
        &format!("{allow} Describe --cluster --topic orders"),
    );
    wait_for_backup(&broker);
    tool(&broker, "topics --delete --topic orders|secret-topic");
    let [mut admin, mut alice] = ["admin", "alice"].map(|user| Visitor::logged_in(&broker, user));
    let list = "/topics/deleted";
    let form = "/topics/restore";
    admin.get("/topics").shows(list);
    wait_for_text(&mut admin, list, "2 deleted topics");
    admin.get(list).shows("/topics/restore?id=");
    alice.get(list).shows("orders").hides("secret-").hides(form);
    for wrong in ["id=x", "at=noon", "at=2001-01-01"] {
        admin
            .post(form, &format!("topic=orders&{wrong}"))
            .expect(400);
    }

    let preview = admin.post(form, "topic=orders").expect(200);
    preview
        .shows("at most 2 records")
        .shows("backup restore-topic");
    admin
        .post(form, "topic=orders&offsets=yes&confirmed=yes")
        .expect(303);
    admin.get(list).shows("Restored the offsets of 1 group.");
    let page = wait_for_text(&mut admin, list, "orders Restored orders");
    assert!(page.contains(" 2 of 2 1 of 1 "), "{page}");
    assert_eq!(export(&mut admin, "topic=orders").len(), 2);
    admin.post(form, "topic=orders&confirmed=yes").expect(409);

    // Alter on the cluster does not allow commits for a group.
    let on_copy = "Write --operation Create --topic copy";
    for right in ["Alter --cluster", "Read --topic orders", on_copy] {
        alice.post(form, "topic=orders&name=copy").expect(403);
        tool(&broker, &format!("{allow} {right}"));
    }
    alice
        .post(form, "topic=orders&name=copy&offsets=yes&confirmed=yes")
        .expect(303);
    alice.get(list).shows("Restored the offsets of 0 groups.");
    tool(&broker, "acls --remove --force --topic copy");
    tool(&broker, "backup pause-deletion");
    let page = wait_for_text(&mut alice, "/bucket", "Deletion in the bucket is paused");
    assert!(
        page.contains("“orders”: ") && !page.contains("“copy”"),
        "{page}"
    );
}
