//! Sources with a past, and steps that are taken a second time.

use std::{fs, time::Duration};

use odradek_client::admin::mirrors::{MirrorSpec, MirrorState};
use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    port, wait,
};
use odradek_protocol::ErrorCode;
use rdkafka::producer::{FutureRecord, Producer as _};
use tempfile::TempDir;

use super::{
    NAME, Pair, admin,
    disguise::Disguise,
    fetch::{delete_records, mirror_from, problem, write_keys},
    groups::{commit, copied, started, wait_for_offset},
    imitation::{Imitation, Kind},
    promotion::{turned, wait_for_reason},
    setup,
    sync::{access_of, config, grant, revoke},
    tool::{create, fails, says, tool},
};
use crate::{
    bucket::append,
    cli::said,
    librdkafka::client::{create_topic, delete_topic, producer, topic_id, watermarks},
    raw::{fetch::fetch, produce::now_ms, wire::Wire},
};

const WAIT: &str = "describe --wait --timeout 30";
const FREEZE: &str = "--deny-principal User:* --operation Write --topic";

fn with_acls() -> Setup {
    let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    setup()
        .set("authorizer.class.name", class)
        .set("super.users", "User:ANONYMOUS")
}

fn is_frozen(broker: &Broker, topic: &str) -> bool {
    tool(broker, &format!("acls --list --topic {topic}")).contains("DENY")
}

/// Two clusters that mirror each other. The source has `t`.
async fn standby(setup: fn() -> Setup, options: &str) -> Pair {
    let pair = Pair::start_with(setup(), setup());
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    create(&pair.target, &pair.source, &format!(".* {options}"));
    create(&pair.source, &pair.target, &format!(".* {options}"));
    says(&pair.target, WAIT, "InSync");
    pair
}

fn switched(pair: Pair) -> Pair {
    says(
        &pair.target,
        "promote --all-topics --fence-source",
        "Promoted",
    );
    says(&pair.source, WAIT, "Mirror:");
    turned(pair)
}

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

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_was_promoted_and_deleted_is_copied_when_it_is_used_again() {
    let pair = standby(setup, "").await;
    create_topic(&pair.source, "counts", 1, &[]).await;
    pair.wait_in_sync("counts").await;
    let pair = switched(pair);
    delete_topic(&pair.source, "counts").await;
    delete_topic(&pair.target, "counts").await;
    let pair = switched(pair);
    create_topic(&pair.source, "counts", 1, &[]).await;
    append(&pair.source, "counts", 0..5);
    pair.wait_in_sync("counts").await;
    pair.assert_same_log("counts", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_can_be_taken_back_and_made_again() {
    let pair = copied(Pair::start()).await;
    pair.promote(&["t"]).await;
    append(&pair.source, "t", 10..12);
    wait_for_reason(&pair, "t", "LateWrites").await;
    says(
        &pair.target,
        "recopy --topics t --execute --discard-records",
        "Deleted t",
    );
    pair.wait_in_sync("t").await;
    pair.promote(&["t"]).await;

    append(&pair.source, "t", 12..13);
    append(&pair.target, "t", 100..101);
    wait_for_reason(&pair, "t", "LateWrites").await;
    fails(
        &pair.target,
        "recopy --topics t --execute --discard-records",
        "nothing is deleted",
    );
    delete_topic(&pair.target, "t").await;
    wait_for_reason(&pair, "t", "PromotedAndDeleted").await;
    says(
        &pair.target,
        "recopy --topics t --execute",
        "copies t again",
    );
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_replaces_a_topic_that_never_had_a_record() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    let ours = [
        ("unclean.leader.election.enable", "true"),
        ("segment.ms", "70000"),
    ];
    create_topic(&pair.target, "t", 3, &ours).await;
    let check = format!("mirror check --source {}", pair.source.bootstrap());
    assert!(tool(&pair.target, &check).contains("never had a record"));
    pair.mirror(&[".*"]).await;
    assert_eq!(pair.wait_in_sync("t").await.topics[0].partitions.len(), 1);
    pair.assert_same_log("t", 0);
    assert_eq!(config(&admin(&pair.target), ours[0].0).await, "true");
    assert_eq!(config(&admin(&pair.target), ours[1].0).await, "604800000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_that_is_purged_during_a_break_fails_the_copy_whatever_the_configs_say() {
    for policy in ["compact", "delete"] {
        let pair = Pair::start();
        let kafka = Disguise::start(&pair.source, 17);
        create_topic(&pair.source, "t", 1, &[("cleanup.policy", policy)]).await;
        write_keys(&pair.source, "t", "a b");
        mirror_from(&pair, kafka.bootstrap()).await;
        pair.wait_in_sync("t").await;
        kafka.removed.lock().unwrap().always.extend([0, 2]);
        write_keys(&pair.source, "t", "-a b b");
        problem(&pair, "second read differs from this copy at offset 0").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_copy_follows_the_retention_of_its_source() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..40);
    let mut spec = MirrorSpec::new(pair.source.bootstrap(), ["t"]);
    spec.bytes_per_second = 20;
    Box::pin(admin(&pair.target).create_mirror(NAME, &spec))
        .await
        .unwrap();
    pair.status_when("the first batch", |it| it.lag.is_some_and(|it| it < 40))
        .await;
    delete_records(&pair.source, "t", 35).await;
    says(&pair.target, "alter --rate-limit 0", "selects");
    pair.wait_in_sync("t").await;
    assert_eq!(watermarks(&pair.target, "t", 0), (35, 40));
}

#[tokio::test(flavor = "multi_thread")]
async fn recopy_keeps_a_topic_whose_group_has_read_further_here() {
    let pair = copied(Pair::start()).await;
    commit(&pair.target, "g", 9);
    says(&pair.target, "pause", "Paused");
    append(&pair.source, "t", 10..13);
    delete_records(&pair.source, "t", 12).await;
    says(&pair.target, "resume", "Resumed");
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    let recopy = "recopy --topics t --execute --discard-records";
    fails(&pair.target, recopy, "nothing is deleted: g.");
    commit(&pair.source, "g", 9);
    says(&pair.target, recopy, "Deleted t");
    pair.wait_in_sync("t").await;
    wait_for_offset(&pair.target, "g", Some(9));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_without_membership_resumes_where_it_stopped_after_the_promotion() {
    let hourly = setup().set("mirror.sync.interval.ms", "3600000");
    for target in [setup(), hourly] {
        let pair = copied(Pair::start_with(setup(), target)).await;
        pair.promote(&["t"]).await;
        commit(&pair.source, "g", 8);
        assert_eq!(started(&pair.target, "g"), 8);
    }
    let pair = copied(Pair::start()).await;
    pair.promote(&["t"]).await;
    commit(&pair.target, "g", 5);
    commit(&pair.source, "g", 8);
    pair.status_when("a note", |it| {
        it.notes
            .concat()
            .contains("the group g has read a promoted topic further")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_beyond_the_end_of_the_source_reaches_its_client_unchanged() {
    let pair = copied(Pair::start()).await;
    commit(&pair.source, "g", 5000);
    assert_eq!(started(&pair.target, "g"), 5000);
    let mut wire = Wire::connect(&pair.target);
    let id = topic_id(&mut wire, "t");
    wait::until("the reset", || {
        (fetch(&mut wire, id, 0, 5000).error_code == ErrorCode::OffsetOutOfRange).then_some(())
    });
    pair.promote(&["t"]).await;
    assert_eq!(started(&pair.target, "g"), 5000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_moves_from_a_source_whose_check_takes_longer_than_a_request() {
    let pair = Pair::start_with(setup(), setup().set("mirror.sync.interval.ms", "5000"));
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..10);
    commit(&pair.source, "g", 4);
    let distant = Imitation::start(
        &pair.source.bootstrap(),
        Kind::Distant(Duration::from_millis(350)),
    );
    mirror_from(&pair, distant.bootstrap()).await;
    pair.wait_in_sync("t").await;
    commit(&pair.source, "g", 6);
    assert_eq!(started(&pair.target, "g"), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_names_a_hanging_transaction_and_the_configs_that_will_differ() {
    let pair = Pair::start();
    create_topic(
        &pair.source,
        "t",
        1,
        &[("unclean.leader.election.enable", "true")],
    )
    .await;
    let client = producer(&pair.source, &[("transactional.id", "a")]);
    client.init_transactions(wait::PATIENCE).unwrap();
    client.begin_transaction().unwrap();
    let record = FutureRecord::to("t")
        .key("k")
        .payload("v")
        .timestamp(now_ms() - 3_000_000);
    client
        .send(record, wait::PATIENCE)
        .await
        .map_err(|it| it.0)
        .unwrap();
    let (code, out, _) = said(
        &pair.target,
        &format!("mirror check --source {}", pair.source.bootstrap()),
        "",
    );
    assert!(
        code == 1
            && out.contains("A hanging transaction")
            && out.contains("will be false instead of true"),
        "{out}"
    );
}

#[test]
fn a_check_names_the_mistake_in_the_security_protocol() {
    let (authority, folder) = (Authority::new(), TempDir::new().unwrap());
    let (tls, sasl) = (port::unused(), port::unused());
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"a\";";
    let broker = setup()
        .listener("SSL", tls)
        .listener("SASL_PLAINTEXT", sasl)
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", login)
        .start();
    let (file, trusted) = (folder.path().join("file"), authority.trusted());
    let [tls, sasl] = [tls, sasl].map(|it| format!("127.0.0.1:{it}"));
    for (server, protocol, expected) in [
        (tls, "PLAINTEXT", "this listener speaks TLS"),
        (sasl, "PLAINTEXT", "if it needs a login"),
        (broker.bootstrap(), "SSL", "security.protocol"),
    ] {
        let text = format!(
            "bootstrap.servers={server}\nsecurity.protocol={protocol}\nssl.truststore.location={trusted}"
        );
        fs::write(&file, text).unwrap();
        let (code, _, error) = said(
            &broker,
            &format!("mirror check --source-config {}", file.display()),
            "",
        );
        assert!(code == 1 && error.contains(expected), "{error}");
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
    let (group, report) = (
        "--allow-principal User:bob --group g",
        "--allow-principal User:eve --topic report",
    );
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
    for (from, to, user, topic) in [
        (&pair.target, &pair.source, "back", "pilot"),
        (&pair.source, &pair.target, "forth", "t"),
    ] {
        let acl = format!("--allow-principal User:{user} --topic {topic}");
        change_acl(from, "add", &acl);
        wait_for_acls(to, "a round in each direction", |it| it.contains(user));
    }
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
async fn the_active_cluster_keeps_an_empty_topic() {
    let pair = standby(setup, "").await;
    says(&pair.target, "pause", "");
    create_topic(&pair.source, "new", 6, &[]).await;
    create_topic(&pair.target, "new", 1, &[]).await;
    append(&pair.target, "new", 0..1);
    for topic in ["first", "second"] {
        create_topic(&pair.target, topic, 1, &[]).await;
        super::status_when(&pair.source, NAME, "a round", |it| {
            it.topic(topic)
                .is_some_and(|it| it.state == MirrorState::InSync)
        })
        .await;
    }
    assert!(tool(&pair.source, "topics --describe --topic new").contains("PartitionCount: 6"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_commit_and_a_rewind_after_the_promotion_are_followed_but_no_deletion_is_undone() {
    let pair = copied(Pair::start()).await;
    commit(&pair.source, "deleted", 3);
    pair.promote(&["t"]).await;
    tool(&pair.target, "consumer-groups --delete --group deleted");
    for (group, offset) in [("young", 6), ("g", 2), ("g", 1)] {
        commit(&pair.source, group, offset);
        wait_for_offset(&pair.target, group, Some(offset));
    }
    wait_for_offset(&pair.target, "deleted", None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_deleted_after_a_switch_ends_in_its_first_cluster() {
    let pair = standby(setup, "").await;
    commit(&pair.source, "g", 2);
    says(&pair.source, "pause", "");
    says(
        &pair.target,
        "promote --all-topics --fence-source",
        "Promoted",
    );
    tool(&pair.target, "consumer-groups --delete --group g");
    says(&pair.source, "resume", "");
    wait_for_offset(&pair.source, "g", None);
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
    let (there, here) = (admin(&pair.source), admin(&pair.target));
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
