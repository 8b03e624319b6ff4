//! Drills on a standby, and clients that do not move at the moment of a switch.

use std::time::Duration;

use odradek_harness::{broker::Broker, wait};

use super::{
    NAME, Pair, admin,
    groups::{commit, wait_for_offset},
    imitation::{Imitation, Kind},
    lived_in::{FREEZE, WAIT, standby, switched, with_acls},
    promotion::{turned, wait_for_reason},
    setup, status_when,
    sync::config,
    tool::{create, fails, says, tool},
};
use crate::{
    bucket::append,
    librdkafka::client::{create_topic, delete_topic},
};

const RECOPY: &str = "recopy --topics .* --execute --discard-records";
const SWITCH: &str = "promote --all-topics --fence-source";

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_was_quiet_during_a_drill_is_copied_again_before_the_real_switch() {
    let pair = standby(setup, "").await;
    pair.force(&["t"]).await;
    wait_for_reason(&pair, "t", "SourceNotFenced").await;
    fails(&pair.target, SWITCH, "t is no longer a copy");
    says(&pair.target, RECOPY, "Deleted t");
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
    says(&pair.target, SWITCH, "Promoted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fence_that_was_removed_from_kafka_is_not_taken_for_granted() {
    let pair = Pair::start_with(with_acls(), with_acls());
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    let allow = "acls --add --allow-principal User:shop --operation All --topic t";
    tool(&pair.source, allow);
    let kafka = Imitation::start(&pair.source.bootstrap(), Kind::Distant(Duration::ZERO));
    let create = format!("create --source {} --topics .*", kafka.bootstrap());
    says(&pair.target, &create, "Created");
    says(&pair.target, WAIT, "InSync");
    says(&pair.target, SWITCH, "Promoted");
    fails(&pair.target, RECOPY, "nothing is deleted");

    tool(&pair.source, &format!("acls --remove --force {FREEZE} t"));
    wait_for_reason(&pair, "t", "SourceNotFenced").await;
    fails(&pair.target, SWITCH, "fence has been removed");
    fails(&pair.target, RECOPY, "t is left out");
    says(&pair.target, &RECOPY.replace(".*", "t"), "Deleted t");
    pair.wait_in_sync("t").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_production_deletes_during_a_drill_stays_deleted() {
    let pair = standby(setup, "").await;
    pair.force(&["t"]).await;
    delete_topic(&pair.source, "t").await;
    let back = turned(pair);
    wait_for_reason(&back, "t", "PromotedAndDeleted").await;
    assert_eq!(tool(&back.target, "topics --list --topic t").trim(), "");
    says(&back.target, RECOPY, "copies t again");
    back.wait_in_sync("t").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn production_never_accepts_a_drill_unless_it_becomes_a_failover() {
    let pair = standby(setup, "").await;
    says(&pair.target, "promote --all-topics --drill", "Promoted");
    let back = turned(pair);
    wait_for_reason(&back, "t", "Drill").await;
    fails(&back.target, RECOPY, "for a drill");
    says(&back.source, "promote --all-topics --force", "Promoted");
    wait_for_reason(&back, "t", "Diverged").await;
    says(&back.target, RECOPY, "Deleted t");
    back.wait_in_sync("t").await;
    says(&back.target, "describe", "Owner:   the source");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_claim_is_accepted_while_one_topic_shows_that_the_clients_have_stayed() {
    let pair = standby(setup, "").await;
    create_topic(&pair.source, "quiet", 1, &[]).await;
    pair.wait_in_sync("quiet").await;
    pair.force(&["t", "quiet"]).await;
    append(&pair.source, "t", 3..4);
    let back = turned(pair);
    wait_for_reason(&back, "t", "Diverged").await;
    fails(&back.target, RECOPY, "t has got 1 offset(s) here");
    append(&back.target, "quiet", 0..1);
    append(&back.target, "t", 4..5);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_commits_and_revocations_of_the_old_owner_reach_the_new_one() {
    let pair = standby(with_acls, "--acls").await;
    let acls = ["--topic t", "--group *"].map(|it| format!("--allow-principal User:gone {it}"));
    for acl in &acls {
        tool(&pair.source, &format!("acls --add {acl}"));
    }
    commit(&pair.source, "late", 1);
    says(&pair.target, WAIT, "InSync");
    // The old owner does not reverse, and the new one reads nothing, until both have changed.
    says(&pair.source, "pause", "");
    says(&pair.target, SWITCH, "Promoted");
    says(&pair.target, "pause", "");
    commit(&pair.source, "late", 3);
    commit(&pair.source, "young", 2);
    for acl in &acls {
        tool(&pair.source, &format!("acls --remove --force {acl}"));
    }
    let back = turned(pair);
    says(&back.target, "resume", "");
    status_when(&back.target, NAME, "the hand-over", |status| {
        status.notes.iter().any(|it| it.contains("has yet to read"))
    })
    .await;
    says(&back.source, "resume", "");
    back.wait_in_sync("t").await;
    for broker in [&back.source, &back.target] {
        wait_for_offset(broker, "late", Some(3));
        wait_for_offset(broker, "young", Some(2));
        wait_for_acl(broker, "User:gone", false);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recopy_keeps_the_configs_that_mirrors_leave_alone() {
    let pair = standby(setup, "").await;
    let key = "unclean.leader.election.enable";
    let alter = format!("configs --alter --topic t --add-config {key}=true");
    tool(&pair.source, &alter);
    pair.force(&["t"]).await;
    let back = turned(pair);
    wait_for_reason(&back, "t", "Diverged").await;
    says(&back.target, RECOPY, "Deleted t");
    back.wait_in_sync("t").await;
    assert_eq!(config(&admin(&back.target), key).await, "true");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_of_the_standby_does_not_make_production_copy_empty_topics() {
    let back = turned(standby(setup, "").await);
    create_topic(&back.source, "canary", 1, &[]).await;
    append(&back.source, "canary", 0..1);
    back.wait_in_sync("canary").await;
    create_topic(&back.source, "refunds", 1, &[]).await;
    wait_for_reason(&back, "refunds", "TopicOnlyOnStandby").await;
    create_topic(&back.target, "refunds", 1, &[]).await;
    append(&back.target, "refunds", 0..1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_stays_on_the_old_cluster_is_followed_beyond_the_switch() {
    let pair = standby(setup, "").await;
    commit(&pair.source, "late", 2);
    let pair = switched(pair);
    append(&pair.source, "t", 3..9);
    pair.wait_in_sync("t").await;
    commit(&pair.target, "late", 8);
    wait_for_offset(&pair.source, "late", Some(8));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_application_keeps_its_acl_when_its_topic_is_created_again() {
    let pair = Pair::start_with(with_acls(), with_acls());
    for topic in ["shop.orders", "t"] {
        create_topic(&pair.source, topic, 1, &[]).await;
    }
    let acl = "--allow-principal User:shop --resource-pattern-type prefixed --topic shop.";
    tool(&pair.source, &format!("acls --add {acl}"));
    create(&pair.target, &pair.source, ".* --acls");
    says(&pair.target, WAIT, "InSync");
    pair.promote(&["shop.orders"]).await;
    delete_topic(&pair.target, "shop.orders").await;
    tool(&pair.source, &format!("acls --remove --force {acl}"));
    tool(
        &pair.source,
        "acls --add --allow-principal User:next --topic t",
    );
    let acls = wait::until("a later round", || {
        Some(tool(&pair.target, "acls --list")).filter(|it| it.contains("User:next"))
    });
    assert!(acls.contains("User:shop"), "{acls}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_no_longer_matches_the_patterns_is_named() {
    let pair = standby(setup, "").await;
    says(&pair.target, "alter --exclude-topics t", "except t");
    let is_named = |it: &String| it.contains("such as t, no longer match");
    status_when(&pair.target, NAME, "the note", |status| {
        status.notes.iter().any(is_named)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_a_drill_has_written_to_stops_the_real_switch() {
    let pair = standby(setup, "").await;
    pair.force(&["t"]).await;
    append(&pair.target, "t", 3..4);
    wait_for_reason(&pair, "t", "SourceNotFenced").await;
    fails(&pair.target, RECOPY, "t is left out");
    fails(&pair.target, WAIT, "still accepts writes");
    fails(&pair.target, SWITCH, "t is no longer a copy");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_drill_does_not_drop_a_group_of_the_standby() {
    let pair = standby(setup, "").await;
    commit(&pair.target, "analytics", 3);
    pair.force(&["t"]).await;
    wait_for_reason(&pair, "t", "SourceNotFenced").await;
    fails(&pair.target, RECOPY, "analytics");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_follows_revocations_after_a_drill_has_deleted_a_topic() {
    let pair = standby(with_acls, "--acls").await;
    create_topic(&pair.source, "other", 1, &[]).await;
    let acl = "--allow-principal User:guest --operation Read --topic *";
    tool(&pair.source, &format!("acls --add {acl}"));
    wait_for_acl(&pair.target, "User:guest", true);
    pair.wait_in_sync("other").await;
    pair.force(&["t"]).await;
    delete_topic(&pair.source, "t").await;
    delete_topic(&pair.target, "t").await;
    tool(&pair.source, &format!("acls --remove --force {acl}"));
    wait_for_acl(&pair.target, "User:guest", false);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_acls_of_a_drill_stay_out_of_production_after_its_end() {
    let pair = standby(with_acls, "--acls").await;
    pair.force(&["t"]).await;
    let allow = |user: &str, topic: &str| {
        let words = format!("acls --add --allow-principal User:{user} --topic {topic}");
        tool(&pair.target, &words);
    };
    allow("tester", "*");
    create_topic(&pair.target, "scratch", 1, &[]).await;
    append(&pair.target, "scratch", 0..1);
    allow("first", "scratch");
    wait_for_acl(&pair.source, "User:first", true);
    says(&pair.target, RECOPY, "Deleted t");
    pair.wait_in_sync("t").await;
    allow("second", "scratch");
    wait_for_acl(&pair.source, "User:second", true);
    assert!(!tool(&pair.source, "acls --list").contains("User:tester"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_returns_without_one_topic_keeps_its_acls() {
    let pair = standby(with_acls, "--acls").await;
    create_topic(&pair.source, "old", 1, &[]).await;
    tool(
        &pair.source,
        "acls --add --allow-principal User:shop --group *",
    );
    wait_for_acl(&pair.target, "User:shop", true);
    pair.wait_in_sync("old").await;
    pair.force(&["t", "old"]).await;
    let back = turned(pair);
    says(&back.target, "alter --exclude-topics old", "except old");
    wait_for_reason(&back, "t", "Diverged").await;
    says(&back.target, RECOPY, "Deleted t");
    back.wait_in_sync("t").await;
    tool(
        &back.source,
        "acls --add --allow-principal User:next --group *",
    );
    wait_for_acl(&back.target, "User:next", true);
    assert!(tool(&back.target, "acls --list").contains("User:shop"));
}

fn wait_for_acl(broker: &Broker, principal: &str, is_there: bool) {
    wait::until(principal, || {
        (tool(broker, "acls --list").contains(principal) == is_there).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_consumers_of_a_drill_do_not_move_the_groups_of_production() {
    let pair = standby(setup, "").await;
    commit(&pair.source, "nightly", 1);
    let pair = switched(pair);
    pair.wait_in_sync("t").await;
    pair.force(&["t"]).await;
    commit(&pair.target, "nightly", 3);
    // A topic is in sync only after a round that has read all groups.
    create_topic(&pair.target, "scratch", 1, &[]).await;
    append(&pair.target, "scratch", 0..1);
    let back = turned(pair);
    back.wait_in_sync("scratch").await;
    wait_for_offset(&back.target, "nightly", Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_without_any_of_its_topics_takes_no_acl_from_the_standby() {
    let pair = standby(with_acls, "--acls").await;
    let acl = "--allow-principal User:shop --group *";
    tool(&pair.source, &format!("acls --add {acl}"));
    wait_for_acl(&pair.target, "User:shop", true);
    delete_topic(&pair.source, "t").await;
    tool(&pair.source, &format!("acls --remove --force {acl}"));
    status_when(&pair.target, NAME, "the problem", |status| {
        status
            .problems
            .iter()
            .any(|it| it.reason == "SourceIsEmpty")
    })
    .await;
    assert!(tool(&pair.target, "acls --list").contains("User:shop"));
}
