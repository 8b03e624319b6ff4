//! A person sees only the topics and the groups that their ACLs allow.

use odradek_harness::wait;
use odradek_protocol::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

use super::{AUTHORIZER, PASSWORD, fill, open, protected, tool, visitor::Visitor};
use crate::{cli::said, raw::wire::Wire};

const LISTS: [&str; 5] = [
    "/",
    "/topics",
    "/topics?figures=1",
    "/groups",
    "/groups?figures=1",
];

#[test]
fn no_page_names_a_topic_or_a_group_that_the_person_may_not_list() {
    let broker = protected()
        .set("group.initial.rebalance.delay.ms", "0")
        .start();
    fill(&broker, "orders", "secret-group");
    fill(&broker, "secret-topic", "billing");
    assert_eq!(
        said(&broker, "console-producer --topic secret-topic", "third\n").0,
        0
    );
    // The history of the group gets a member that has read the topic.
    tool(
        &broker,
        "console-consumer --topic secret-topic --group billing --max-messages 1",
    );
    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(
        &broker,
        &format!("{allow} --cluster --topic orders --group billing"),
    );
    let [mut admin, mut alice, mut nobody] =
        ["admin", "alice", "nobody"].map(|user| Visitor::logged_in(&broker, user));

    let details = [
        "/brokers",
        "/topic?topic=orders&tab=readers",
        "/group?group=billing",
    ];
    for page in &details[1..] {
        admin.get(page).shows("secret-");
    }
    for page in LISTS.iter().chain(&details) {
        // As in Kafka, Describe on the cluster lists the names of all groups.
        let hidden = if page.starts_with("/groups") {
            "secret-topic"
        } else {
            "secret-"
        };
        alice.get(page).expect(200).hides(hidden);
    }
    alice
        .get("/brokers")
        .shows("would pause, for lack of other replicas");
    admin
        .get("/")
        .shows("Busiest clients")
        .shows("console-producer");
    alice
        .get("/")
        .shows("Busiest topics")
        .hides("Busiest clients");
    alice.get("/topics").shows("orders");
    alice.get("/groups").shows("billing");
    for page in LISTS {
        nobody
            .get(page)
            .expect(200)
            .hides("secret-")
            .hides("orders")
            .hides("billing");
    }
    alice.get("/group?group=secret-group").expect(403);
    // The status does not tell whether a hidden topic exists.
    alice.get("/topic?topic=secret-topic").expect(403);
    alice.get("/topic?topic=missing").expect(403);
}

#[test]
fn the_brokers_check_the_rights_that_the_rule_of_a_route_does_not_name() {
    let broker = protected().start();
    fill(&broker, "orders", "billing");
    let allow = "acls --add --allow-principal User:alice --operation";
    tool(&broker, &format!("{allow} Read --group billing"));
    tool(&broker, &format!("{allow} Describe --topic orders"));
    let offsets = || tool(&broker, "consumer-groups --describe --group billing");
    let before = offsets();
    let mut alice = Visitor::logged_in(&broker, "alice");
    let reset = "group=billing&topic=orders&to=earliest&confirmed=yes";
    alice.post("/group/reset", reset).expect(403);
    assert_eq!(offsets(), before);

    tool(&broker, &format!("{allow} Read --topic orders"));
    alice.post("/group/reset", reset).expect(303);
    assert_ne!(offsets(), before);
}

#[test]
fn an_acl_with_a_host_refuses_the_login_and_stops_an_open_one() {
    let broker = protected().start();
    for rule in [
        "--allow-principal User:alice --allow-host 127.0.0.1",
        "--deny-principal User:* --deny-host 192.0.2.7",
    ] {
        let mut alice = Visitor::logged_in(&broker, "alice");
        let acl = format!("{rule} --operation Read --topic orders");
        tool(&broker, &format!("acls --add {acl}"));
        wait::until("the refusal", || {
            (alice.get("/topics").status != 200).then_some(())
        });
        Visitor::new(&broker)
            .log_in("alice", PASSWORD)
            .expect(403)
            .shows("host");
        tool(&broker, &format!("acls --remove --force {acl}"));
    }
}

#[test]
fn without_a_login_the_acls_of_the_anonymous_user_apply() {
    let broker = open()
        .set("authorizer.class.name", AUTHORIZER)
        .set("allow.everyone.if.no.acl.found", "true")
        .start();
    fill(&broker, "orders", "billing");
    let mut visitor = Visitor::new(&broker);
    visitor
        .get("/records?topic=orders")
        .expect(200)
        .shows("second");
    tool(
        &broker,
        "acls --add --deny-principal User:ANONYMOUS --operation Read --topic orders",
    );
    visitor.get("/records?topic=orders").expect(403);
}

#[test]
fn without_acls_the_token_of_the_admin_port_still_guards_a_drain() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "a secret that is long enough to be one").unwrap();
    let broker = super::open()
        .set("admin.token.file", token.path().to_str().unwrap())
        .start();
    let mut visitor = Visitor::new(&broker);
    visitor
        .get("/brokers/duty?broker=1&action=cordon")
        .expect(200);
    visitor
        .post("/brokers/duty", "broker=1&action=cordon&confirmed=yes")
        .shows("needs the token");
}

#[test]
fn the_members_of_a_consumer_group_need_its_topics_and_no_reason_has_a_pattern() {
    let broker = protected().start();
    fill(&broker, "orders", "billing");
    let mut beat = ConsumerGroupHeartbeatRequest {
        group_id: "billing".to_owned(),
        member_id: "till-7".to_owned(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some("orders|refunds|secret-topic".to_owned()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let mut wait_for_topics = |count| {
        wait::until("the assignment", || {
            let answer: ConsumerGroupHeartbeatResponse = Wire::connect(&broker).call(1, &beat);
            beat.member_epoch = answer.member_epoch;
            let owned = beat
                .topic_partitions
                .insert(answer.assignment?.topic_partitions);
            (owned.len() == count).then_some(())
        });
    };
    wait_for_topics(1);
    tool(&broker, "topics --create --topic refunds");
    wait_for_topics(2);

    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(&broker, &format!("{allow} --group billing --topic orders"));
    let mut alice = Visitor::logged_in(&broker, "alice");
    let mut page = || alice.get("/group?group=billing").expect(200);
    page().shows("Describe on each topic").hides("till-7");
    tool(&broker, &format!("{allow} --topic refunds"));
    page()
        .shows("Member till-7 joined")
        .hides("joined: joined")
        .shows("topics match the pattern")
        .hides("secret-");
}
