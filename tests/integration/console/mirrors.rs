//! The page of the mirrors, and their problems in the overview.

use super::{fill, open, protected, tool, visitor::Visitor};
use crate::{
    bucket::append,
    mirror::{self, NAME, Pair},
};

#[tokio::test(flavor = "multi_thread")]
async fn the_page_follows_a_mirror_to_a_forced_promotion() {
    let target = open().set("mirror.sync.interval.ms", "100");
    let mut pair = Pair::start_with(mirror::setup(), target);
    let mut visitor = Visitor::new(&pair.target);
    visitor.get("/").hides("/mirrors");
    visitor.get("/mirrors").shows("The cluster has no mirrors");

    fill(&pair.source, "orders", "billing");
    pair.mirror(&["orders"]).await;
    pair.wait_in_sync("orders").await;
    visitor.get("/").shows("href=\"/mirrors\"");
    visitor
        .get("/mirrors")
        .shows("In sync")
        .shows("/topic?topic=orders");
    visitor.get("/mirrors?q=other").hides("/topic?topic=orders");

    tool(&pair.target, &format!("mirror pause --mirror {NAME}"));
    visitor.get("/mirrors").shows("is paused").hides("In sync");
    tool(&pair.target, &format!("mirror resume --mirror {NAME}"));
    append(&pair.source, "orders", 0..3);
    pair.wait_in_sync("orders").await;

    pair.source.kill();
    let problem = "The mirror “move” has 1 problem";
    visitor.get("/").shows(problem);
    visitor.get("/mirrors").shows(problem).hides("In sync");
    pair.force(&["orders"]).await;
    visitor
        .get("/mirrors")
        .shows("Forced")
        .shows("offsets from 5 on");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_sees_only_the_mirror_topics_that_they_may_describe() {
    let target = protected().set("mirror.sync.interval.ms", "100");
    let pair = Pair::start_with(mirror::setup(), target);
    fill(&pair.source, "orders", "billing");
    for broker in [&pair.source, &pair.target] {
        tool(broker, "topics --create --topic secret-plans");
    }
    crate::bucket::append(&pair.target, "secret-plans", 0..1);
    let allow = "acls --add --allow-principal User:alice --operation Describe";
    tool(&pair.target, &format!("{allow} --cluster --topic orders"));
    pair.mirror(&[".*"]).await;
    pair.wait_in_sync("orders").await;
    pair.status_when("the clash", |it| it.topics.len() == 2)
        .await;

    let mut admin = Visitor::logged_in(&pair.target, "admin");
    admin
        .get("/mirrors")
        .shows("Skipped")
        .shows("“secret-plans”");
    let mut alice = Visitor::logged_in(&pair.target, "alice");
    alice.get("/mirrors").shows("orders").hides("secret-");
    alice.get("/").hides("secret-");
}
