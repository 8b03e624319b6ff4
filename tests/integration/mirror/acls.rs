//! ACLs and quotas through moves, switches and second attempts.

use std::time::Duration;

use odradek_client::admin::mirrors::MirrorState;
use odradek_harness::{broker::Broker, wait};

use super::{
    NAME, Pair, admin,
    fetch::problem,
    imitation::{Imitation, Kind},
    lived_in::{FREEZE, WAIT, is_frozen, standby, switched, with_acls},
    promotion::wait_for_reason,
    setup,
    sync::{access_of, grant, revoke},
    tool::{create, fails, says, tool},
};
use crate::{
    bucket::append,
    cli::said,
    librdkafka::client::{create_topic, delete_topic},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_its_owners_have_frozen_stays_so_in_both_clusters() {
    let pair = Pair::start_with(with_acls(), with_acls());
    for topic in ["frozen", "t"] {
        create_topic(&pair.source, topic, 1, &[]).await;
        tool(
            &pair.source,
            &format!("acls --add --allow-principal User:shop --operation All --topic {topic}"),
        );
    }
    tool(&pair.source, &format!("acls --add {FREEZE} frozen"));
    let kafka = Imitation::start(&pair.source.bootstrap(), Kind::Distant(Duration::ZERO));
    says(
        &pair.target,
        &format!("create --source {} --topics .* --acls", kafka.bootstrap()),
        "Created",
    );
    says(&pair.target, WAIT, "InSync");
    says(
        &pair.target,
        "promote --all-topics --fence-source --no-wait",
        "Promoting",
    );
    // A source that is never quiet keeps the promotion from its end.
    wait::until("the fence", || {
        append(&pair.source, "t", 0..1);
        is_frozen(&pair.source, "t").then_some(())
    });
    let cancelled = said(
        &pair.target,
        &format!("mirror cancel --all-topics --mirror {NAME}"),
        "",
    )
    .0 == 0;
    assert!(is_frozen(&pair.source, "frozen") && is_frozen(&pair.source, "t") != cancelled);
    says(
        &pair.target,
        "promote --all-topics --fence-source",
        "Promoted",
    );
    assert!(is_frozen(&pair.target, "frozen") && !is_frozen(&pair.target, "t"));

    delete_topic(&pair.target, "t").await;
    wait_for_reason(&pair, "t", "PromotedAndDeleted").await;
    says(
        &pair.target,
        "recopy --topics t --execute",
        "copies t again",
    );
    pair.wait_in_sync("t").await;
    assert!(is_frozen(&pair.source, "t") && !is_frozen(&pair.target, "t"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_is_revoked_after_a_switch_ends_in_the_cluster_that_made_it() {
    let pair = standby(with_acls, "--acls --quotas").await;
    for user in ["contractor", "shop"] {
        grant(&admin(&pair.source), user, "t", 1.0).await;
    }
    let pair = switched(pair);
    revoke(&admin(&pair.source), "contractor").await;
    tool(
        &pair.source,
        "acls --add --deny-principal User:shop --operation Read --topic t",
    );
    wait::until("the revocation", || {
        let acls = tool(&pair.target, "acls --list");
        (!acls.contains("contractor") && acls.contains("DENY")).then_some(())
    });
    let pair = switched(pair);
    for broker in [&pair.source, &pair.target] {
        assert_eq!(access_of(&admin(broker), "contractor").await, (false, None));
        assert_eq!(access_of(&admin(broker), "shop").await, (true, Some(1.0)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_that_bind_nobody_here_are_a_problem() {
    let open = with_acls().set("allow.everyone.if.no.acl.found", "true");
    for (target, text) in [
        (setup(), "has no authorizer"),
        (open, "closed in the source"),
    ] {
        let pair = Pair::start_with(with_acls(), target);
        create_topic(&pair.source, "t", 1, &[]).await;
        create(&pair.target, &pair.source, "t --acls");
        problem(&pair, text).await;
    }
}

fn wait_for_acls(broker: &Broker, what: &str, is_wanted: impl Fn(&str) -> bool) {
    wait::until(what, || {
        is_wanted(&tool(broker, "acls --list")).then_some(())
    });
}

/// Adds or removes an ACL for reading, such as `--allow-principal User:bob --topic t`.
fn change_acl(broker: &Broker, verb: &str, acl: &str) {
    tool(broker, &format!("acls --{verb} --operation Read {acl}"));
}

const PREFIX: &str = "--resource-pattern-type prefixed --topic";

#[tokio::test(flavor = "multi_thread")]
async fn the_active_cluster_keeps_its_rules_while_one_topic_has_diverged() {
    let pair = standby(with_acls, "--acls").await;
    create_topic(&pair.source, "u", 1, &[]).await;
    create_topic(&pair.target, "back", 1, &[]).await;
    append(&pair.target, "back", 0..1);
    pair.wait_in_sync("u").await;
    super::status_when(&pair.source, NAME, "a copy", |it| {
        it.topic("back")
            .is_some_and(|it| it.state == MirrorState::InSync)
    })
    .await;
    pair.force(&["u"]).await;
    says(&pair.target, "pause", "");
    change_acl(
        &pair.source,
        "add",
        &format!("--deny-principal User:bob {PREFIX} hr."),
    );
    for user in ["first", "second"] {
        change_acl(
            &pair.target,
            "add",
            &format!("--allow-principal User:{user} --topic back"),
        );
        wait_for_acls(&pair.source, "a round", |it| it.contains(user));
    }
    assert!(tool(&pair.source, "acls --list").contains("bob"));
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_follow_after_the_switch_of_one_topic_and_for_topics_that_do_not_exist() {
    let pair = standby(with_acls, "--acls").await;
    let group = "--allow-principal User:bob --group g";
    let report = "--allow-principal User:eve --topic report";
    for acl in [group, report, "--deny-principal User:mal --topic salaries"] {
        change_acl(&pair.source, "add", acl);
    }
    create_topic(&pair.source, "pilot", 1, &[]).await;
    pair.wait_in_sync("pilot").await;
    wait_for_acls(&pair.target, "the copies", |it| {
        ["bob", "eve", "mal"].iter().all(|user| it.contains(user))
    });
    says(
        &pair.target,
        "promote --topic pilot --fence-source",
        "Promoted",
    );
    for acl in [group, report] {
        change_acl(&pair.source, "remove --force", acl);
    }
    let is_right = |it: &str| it.contains("mal") && !it.contains("bob") && !it.contains("eve");
    wait_for_acls(&pair.target, "the revocations", is_right);
    let pair = switched(pair);
    change_acl(&pair.source, "add", "--allow-principal User:last --topic t");
    wait_for_acls(&pair.target, "a round", |it| it.contains("last"));
    assert!(is_right(&tool(&pair.target, "acls --list")));
}

#[tokio::test(flavor = "multi_thread")]
async fn during_a_move_a_revocation_is_copied_unless_a_promoted_topic_may_need_the_rule() {
    let pair = Pair::start_with(with_acls(), with_acls());
    let acls = [("bob", "hr."), ("eve", "pi")]
        .map(|(user, prefix)| format!("--allow-principal User:{user} {PREFIX} {prefix}"));
    for (topic, acl) in ["hr.pay", "pilot"].iter().zip(&acls) {
        create_topic(&pair.source, topic, 1, &[]).await;
        change_acl(&pair.source, "add", acl);
    }
    create(&pair.target, &pair.source, ".* --acls");
    pair.wait_in_sync("pilot").await;
    pair.promote(&["pilot"]).await;
    for acl in &acls {
        change_acl(&pair.source, "remove --force", acl);
    }
    pair.status_when("a note", |it| {
        it.notes
            .concat()
            .contains("1 ACL(s) or quota(s) are deleted")
    })
    .await;
    wait_for_acls(&pair.target, "the revocation", |it| {
        it.contains("eve") && !it.contains("bob")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_excluded_principal_does_not_leave_a_topic_open_unnoticed() {
    let open = || with_acls().set("allow.everyone.if.no.acl.found", "true");
    let pair = Pair::start_with(open(), open());
    create_topic(&pair.source, "t", 1, &[]).await;
    change_acl(&pair.source, "add", "--allow-principal User:ann --topic t");
    create(
        &pair.target,
        &pair.source,
        "t --acls --exclude-principal User:ann",
    );
    problem(&pair, "belong to excluded principals").await;
    change_acl(&pair.target, "add", "--allow-principal User:bea --topic t");
    pair.wait_in_sync("t").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_topic_that_the_mirror_may_not_see_blocks_the_end_of_the_move() {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let open = setup()
        .set("authorizer.class.name", class)
        .set("allow.everyone.if.no.acl.found", "true");
    let pair = Pair::start_with(open, setup());
    create_topic(&pair.source, "t", 1, &[]).await;
    pair.mirror(&[".*"]).await;
    pair.wait_in_sync("t").await;
    change_acl(
        &pair.source,
        "add",
        "--allow-principal User:bob --topic refunds",
    );
    change_acl(
        &pair.source,
        "add",
        &format!("--allow-principal User:bob {PREFIX} hr."),
    );
    for name in ["refunds", "hr.*"] {
        wait_for_reason(&pair, name, "TopicHidden").await;
    }
    fails(
        &pair.target,
        "promote --all-topics --producers-stopped",
        "is not copied",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_of_a_discarded_rehearsal_follow_the_next_mirror() {
    let pair = Pair::start_with(with_acls(), with_acls());
    let there = admin(&pair.source);
    let here = admin(&pair.target);
    create_topic(&pair.source, "t", 1, &[]).await;
    grant(&there, "bob", "t", 1.0).await;
    create(&pair.target, &pair.source, "t --acls --quotas");
    pair.wait_in_sync("t").await;
    says(&pair.target, "pause", "");
    delete_topic(&pair.target, "t").await;
    says(&pair.target, "delete", "");
    revoke(&there, "bob").await;
    create(&pair.target, &pair.source, "t --acls --quotas");
    pair.wait_in_sync("t").await;
    assert_eq!(access_of(&here, "bob").await, (false, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_that_were_tried_out_and_deleted_here_come_from_a_one_way_source() {
    let pair = Pair::start_with(with_acls(), with_acls());
    let there = admin(&pair.source);
    let here = admin(&pair.target);
    create(&pair.target, &pair.source, "t --acls --quotas");
    says(&pair.target, "pause", "");
    grant(&here, "bob", "t", 1.0).await;
    revoke(&here, "bob").await;
    create_topic(&pair.source, "t", 1, &[]).await;
    grant(&there, "bob", "t", 50.0).await;
    says(&pair.target, "resume", "");
    pair.wait_in_sync("t").await;
    assert_eq!(access_of(&here, "bob").await, (true, Some(50.0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_promotion_takes_the_rules_over_only_when_the_original_is_given_up() {
    let pair = standby(with_acls, "--acls").await;
    pair.force(&["t"]).await;
    says(&pair.target, "pause", "");
    change_acl(
        &pair.source,
        "add",
        &format!("--allow-principal User:bob {PREFIX} hr."),
    );
    create_topic(&pair.target, "drill", 1, &[]).await;
    append(&pair.target, "drill", 0..1);
    for user in ["first", "second"] {
        change_acl(
            &pair.target,
            "add",
            &format!("--allow-principal User:{user} --topic drill"),
        );
        wait_for_acls(&pair.source, "a round", |it| it.contains(user));
    }
    assert!(tool(&pair.source, "acls --list").contains("bob"));

    let recopy = "recopy --topics t --execute --discard-records";
    says(&pair.source, recopy, "Deleted t");
    wait_for_acls(&pair.source, "the takeover", |it| !it.contains("bob"));
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_gains_access_to_the_copy_of_a_deleted_topic() {
    let pair = standby(with_acls, "--acls").await;
    let deny = "--deny-principal User:mal --topic t";
    let revoked = "--allow-principal User:eve --topic t";
    for acl in [deny, revoked] {
        change_acl(&pair.source, "add", acl);
    }
    wait_for_acls(&pair.target, "the copies", |it| {
        it.contains("mal") && it.contains("eve")
    });
    delete_topic(&pair.source, "t").await;
    change_acl(&pair.source, "remove --force", deny);
    change_acl(&pair.source, "add", "--allow-principal User:new --topic t");
    change_acl(&pair.source, "remove --force", revoked);
    wait_for_acls(&pair.target, "the revocation", |it| !it.contains("eve"));
    let acls = tool(&pair.target, "acls --list");
    assert!(acls.contains("mal") && !acls.contains("User:new"), "{acls}");
}
