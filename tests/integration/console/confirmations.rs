//! A confirmation says what will happen, and only that happens.

use super::{fill, open, tool, visitor::Visitor};
use crate::{cli::said, queues::redrive::write_letters};

/// Asks for a change, and returns the fields that its button "Confirm" sends.
pub(crate) fn preview(visitor: &mut Visitor, path: &str, fields: &str) -> String {
    visitor.get(&format!("{path}?{fields:.200}"));
    let page = visitor.post(path, fields).expect(200);
    let carried = page.attribute(r#"name="carried""#, "value").unwrap();
    let carried = carried.replace('%', "%25").replace('&', "%26");
    format!("confirmed=yes&carried={}", carried.replace('+', "%2B"))
}

#[test]
fn a_reset_writes_the_offsets_of_its_preview_in_each_kind_of_group() {
    let broker = open().start();
    let mut visitor = Visitor::new(&broker);
    for kind in ["consumer", "share"] {
        fill(&broker, kind, "other");
        let groups = |rest| tool(&broker, &format!("{kind}-groups --group {kind} {rest}"));
        groups(format!(
            "--reset-offsets --to-earliest --execute --topic {kind}"
        ));
        let fields = format!("group={kind}&to=latest");
        let confirmed = preview(&mut visitor, "/group/reset", &fields);
        let produce = format!("console-producer --topic {kind}");
        assert_eq!(said(&broker, &produce, "third\n").0, 0);
        visitor.post("/group/reset", &confirmed).expect(303);
        let table = groups("--describe".to_owned());
        let row = table.lines().find(|it| it.starts_with(kind)).unwrap();
        assert_eq!(row.split_whitespace().nth(3), Some("2"), "{table}");

        let confirmed = preview(&mut visitor, "/group/delete", &format!("group={kind}"));
        visitor.post("/group/delete", &confirmed).expect(303);
        visitor.get(&format!("/group?group={kind}")).expect(404);
    }
}

#[test]
fn a_confirmation_does_not_reach_a_new_topic_with_the_same_name() {
    let broker = open().start();
    fill(&broker, "orders", "billing");
    let mut visitor = Visitor::new(&broker);
    let changes = [
        ("/group/reset", "group=billing&to=earliest"),
        ("/topic/delete", "topic=orders"),
        ("/topic/purge", "topic=orders"),
        ("/topic/config", "topic=orders&key=retention.ms&value=1"),
        ("/topic/partitions", "topic=orders&total=2"),
        ("/group/offsets/delete", "group=billing&topic=orders"),
        ("/records/produce", "topic=orders&value=a"),
        ("/records/resend", "topic=orders&partition=0&offset=1"),
    ];
    let changes = changes.map(|(path, fields)| (path, preview(&mut visitor, path, fields)));
    tool(&broker, "topics --delete --topic orders");
    fill(&broker, "orders", "billing");
    for (path, confirmed) in changes {
        visitor
            .post(path, &confirmed)
            .expect(409)
            .shows("Nothing was");
    }
}

#[test]
fn a_key_that_can_cost_records_has_a_warning() {
    let broker = open().start();
    tool(&broker, "topics --create --topic orders");
    let mut visitor = Visitor::new(&broker);
    visitor.get("/topic/config?topic=orders");
    for (key, value, warning) in [
        ("unclean.leader.election.enable", "true", "records are lost"),
        ("min.insync.replicas", "1", "can lose records"),
        ("retention.ms", "1", "delete the records"),
        ("delete.retention.ms", "1", "delete the records"),
        ("min.compaction.lag.ms", "1", "delete the records"),
    ] {
        let fields = format!("topic=orders&key={key}&value={value}");
        visitor
            .post("/topic/config", &fields)
            .expect(200)
            .shows(warning);
    }
}

#[test]
fn a_share_group_shows_its_given_up_records_until_a_reset() {
    let broker = open()
        .set("group.share.min.heartbeat.interval.ms", "100")
        .set("group.share.heartbeat.interval.ms", "100")
        .start();
    fill(&broker, "jobs", "other");
    tool(
        &broker,
        "share-groups --group q --reset-offsets --to-earliest --execute --topic jobs",
    );
    tool(
        &broker,
        "console-share-consumer --group q --topic jobs --max-messages 2 --reject",
    );
    let mut visitor = Visitor::new(&broker);
    visitor
        .get("/group?group=q")
        .expect(200)
        .shows("has given up 2 records");
    let confirmed = preview(&mut visitor, "/group/reset", "group=q&to=latest");
    visitor.post("/group/reset", &confirmed).expect(303);
    visitor
        .get("/group?group=q")
        .expect(200)
        .hides("has given up");
}

#[test]
fn a_redrive_sends_the_letters_of_its_preview_once() {
    let broker = open().start();
    let enabled = "--config errors.deadletterqueue.group.enable=true";
    tool(
        &broker,
        &format!("topics --create --topic dlq.jobs {enabled}"),
    );
    tool(&broker, "topics --create --topic jobs");
    write_letters(&broker, &[("jobs", 0, Some("seen")), ("jobs", 1, None)]);
    let path = "/topic/redrive";
    let fields = "topic=dlq.jobs&source=jobs";
    let mut visitor = Visitor::new(&broker);
    visitor.get("/topic?topic=dlq.jobs").shows(path);
    visitor.get("/topic?topic=jobs").hides(path);
    let confirmed = preview(&mut visitor, path, fields);
    visitor
        .post(path, fields)
        .shows("1 letter to send, 1 to skip")
        .shows("no copy");
    write_letters(&broker, &[("jobs", 2, Some("unseen"))]);
    std::thread::scope(|clicks| {
        for _ in 0..2 {
            clicks.spawn(|| visitor.clone().post(path, &confirmed).expect(303));
        }
    });
    assert_eq!(tool(&broker, "get-offsets --topic jobs"), "jobs:0:1\n");

    let confirmed = preview(&mut visitor, path, fields);
    tool(&broker, "topics --delete --topic jobs");
    tool(&broker, "topics --create --topic jobs");
    visitor.post(path, &confirmed).expect(409).shows("Sent 0");
}

#[test]
fn a_confirmation_that_is_sent_again_is_carried_out_once() {
    let broker = open().start();
    tool(&broker, "topics --create --topic t");
    let mut visitor = Visitor::anonymous(&broker);
    let path = "/records/produce";
    for end in ["t:0:1\n", "t:0:2\n"] {
        let confirmed = preview(&mut visitor, path, "topic=t&value=a");
        std::thread::scope(|clicks| {
            for _ in 0..3 {
                clicks.spawn(|| visitor.clone().post(path, &confirmed).expect(303));
            }
        });
        visitor.get("/topics").shows("was made already");
        assert_eq!(tool(&broker, "get-offsets --topic t"), end);
    }
}

#[test]
fn a_record_that_passes_its_preview_is_accepted() {
    let broker = open().start();
    tool(&broker, "topics --create --topic t");
    tool(
        &broker,
        "topics --create --topic small --config max.message.bytes=100",
    );
    tool(
        &broker,
        "topics --create --topic table --config cleanup.policy=compact",
    );
    let mut visitor = Visitor::anonymous(&broker);
    let path = "/records/produce";
    let letters: String = ('a'..='z').chain('A'..='Z').chain('0'..='9').collect();
    for (topic, value, refusal) in [
        ("t", "%22+".repeat(250_000), None),
        (
            "t",
            "%22".repeat(400_000),
            Some("too large for the console"),
        ),
        ("small", "a".repeat(32), None),
        ("small", letters, Some("max.message.bytes is 100")),
        ("table", "a".to_owned(), Some("needs a key")),
    ] {
        let fields = format!("topic={topic}&value={value}");
        if let Some(refusal) = refusal {
            visitor
                .post(path, &fields)
                .shows(refusal)
                .shows("<textarea");
        } else {
            let confirmed = preview(&mut visitor, path, &fields);
            visitor
                .post(path, &format!("{confirmed}&back=yes"))
                .shows("<textarea");
            visitor.post(path, &confirmed).expect(303);
        }
    }
    assert_eq!(tool(&broker, "get-offsets --topic t"), "t:0:1\n");
}
