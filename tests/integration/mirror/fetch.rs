//! The connection to a source, and the accidents that can happen there.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use odradek_client::admin::{
    mirrors::{MirrorSpec, MirrorState, MirrorStatus},
    records::DeleteBefore,
    topics::NewTopic,
};
use odradek_harness::{broker::Broker, certificates::Authority, cluster::Plan, port, wait};
use odradek_protocol::{ErrorCode, TopicPartition, records::BatchBuilder};

use super::{
    NAME, Pair, admin,
    disguise::Disguise,
    imitation::{Imitation, Kind},
    log, setup,
    tool::says,
};
use crate::{
    bucket::append,
    cli::said,
    librdkafka::client::{create_topic, delete_topic, topic_id, watermarks},
    raw::{
        produce::{batch_of, now_ms, produce},
        wire::Wire,
    },
};

const COMPACTED: (&str, &str) = ("cleanup.policy", "compact");

pub(super) async fn mirror_from(pair: &Pair, source: String) {
    let spec = MirrorSpec::new(source, [".*"]);
    Box::pin(admin(&pair.target).create_mirror(NAME, &spec))
        .await
        .unwrap();
}

/// Waits for a problem of the mirror or of a topic whose message has `text`.
pub(super) async fn problem(pair: &Pair, text: &str) -> MirrorStatus {
    let has_it = |status: &MirrorStatus| {
        let of_topics = status.topics.iter().flat_map(|it| &it.problems);
        of_topics
            .chain(&status.problems)
            .any(|it| it.message.contains(text))
    };
    let status = pair.status_when(text, has_it).await;
    assert_ne!(status.state, MirrorState::InSync);
    status
}

/// Writes one batch for each word: `k` is a value of the key k, and `-k` its tombstone.
pub(super) fn write_keys(broker: &Broker, topic: &str, words: &str) {
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, topic);
    for word in words.split(' ') {
        let key = word.trim_start_matches('-');
        let value = (key == word).then_some(b"v".as_slice());
        let batch = BatchBuilder::new().record(now_ms(), Some(key.as_bytes()), value);
        produce(&mut wire, id, 0, batch.build().to_bytes()).unwrap();
    }
}

pub(crate) async fn delete_records(broker: &Broker, topic: &str, below: i64) {
    let below = [(TopicPartition::new(topic, 0), DeleteBefore::Offset(below))].into();
    let deleted = Box::pin(admin(broker).delete_records(&below)).await;
    assert!(deleted.values().all(Result::is_ok));
}

/// The offsets of the copy's batches that have records.
fn copied(pair: &Pair, topic: &str) -> Vec<i64> {
    let headers = log(&pair.target, topic, 0)
        .into_iter()
        .map(|it| *it.header());
    headers
        .filter(|it| 0 < it.record_count)
        .map(|it| it.base_offset)
        .collect()
}

#[tokio::test]
async fn a_mirror_says_what_its_login_lacks_and_needs_no_restart_for_a_new_file() {
    const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let authority = Authority::new();
    let port = port::unused();
    let dir = tempfile::tempdir().unwrap();
    let source = setup()
        .listener("SASL_SSL", port)
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("ssl.truststore.location", &authority.trusted())
        .set("listener.name.sasl_ssl.ssl.client.auth", "required")
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set(
            "listener.name.sasl_ssl.plain.sasl.jaas.config",
            &format!("{MODULE} user_alice=\"hunter2\";"),
        );
    let pair = Pair::start_with(
        source,
        setup().set("mirror.config.dir", dir.path().to_str().unwrap()),
    );
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..3);
    mirror_from(&pair, format!("127.0.0.1:{port}")).await;
    problem(&pair, "security.protocol").await;

    let file = dir.path().join(format!("{NAME}.properties"));
    let right = format!(
        "bootstrap.servers=127.0.0.1:{port}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n\
         ssl.truststore.location={}\nssl.keystore.location={}\n\
         sasl.jaas.config={MODULE} username=\"alice\" password=\"hunter2\";\n",
        authority.trusted(),
        authority.issue("mirror"),
    );
    for (text, mistake, remedy) in [
        ("127.0.0.1", "localhost", "does not list"),
        ("ssl.keystore", "#", "the keystore"),
        ("hunter2", "hunter3", "the credentials"),
    ] {
        fs::write(&file, right.replace(text, mistake)).unwrap();
        assert!(!format!("{:?}", problem(&pair, remedy).await).contains("hunter"));
    }
    fs::write(&file, right).unwrap();
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
    assert!(!pair.target.printed().contains("hunter"));
}

#[tokio::test]
async fn a_mirror_leaves_a_wrong_broker_that_has_answered_at_the_leaders_address() {
    let plan = Plan::new();
    let mut brokers = [
        plan.launch(1),
        plan.launch(2),
        plan.launch(3),
        setup().launch_on(|_| {}),
    ];
    for broker in &mut brokers {
        broker.wait_until_ready();
    }
    let [source, wrong, _third, target] = brokers;
    let topic = NewTopic {
        assignments: vec![vec![1]],
        ..NewTopic::new("t").config("min.insync.replicas", "1")
    };
    for (_, created) in admin(&source).create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    let proxy = Disguise::start(&wrong, 12);
    let pair = Pair { source, target };
    mirror_from(&pair, proxy.bootstrap()).await;
    problem(&pair, &ErrorCode::NotLeaderOrFollower.to_string()).await;

    // The connections stay open, because the wrong broker goes on running.
    *proxy.broker.lock().unwrap() = pair.source.bootstrap();
    append(&pair.source, "t", 0..3);
    pair.wait_in_sync("t").await;
    pair.assert_same_log("t", 0);
}

#[tokio::test]
async fn the_empty_list_of_a_wrong_broker_does_not_pass_for_no_groups() {
    let plan = Plan::new();
    let mut brokers = [1, 2, 3].map(|id| plan.launch(id));
    let target = setup().launch_on(|_| {});
    brokers.iter_mut().for_each(Broker::wait_until_ready);
    let [source, _second, _third] = brokers;
    let mut pair = Pair { source, target };
    pair.target.wait_until_ready();
    crate::raw::offsets::find_coordinator(&mut Wire::connect(&pair.source), "g");
    let topic = NewTopic {
        assignments: vec![vec![1]],
        ..NewTopic::new("t").config("min.insync.replicas", "1")
    };
    for (_, created) in admin(&pair.source)
        .create_topics(vec![topic])
        .await
        .unwrap()
    {
        created.unwrap();
    }
    // The proxy leads the addresses of all brokers to the first.
    let proxy = Disguise::start(&pair.source, 12);
    mirror_from(&pair, proxy.bootstrap()).await;
    problem(&pair, "disagree about a group's coordinator").await;
}

#[tokio::test]
async fn a_mirror_waits_for_its_source_and_takes_nothing_from_another_cluster() {
    let mut pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    pair.source.kill();
    problem(&pair, "check that the source runs").await;
    pair.source.start_again();
    append(&pair.source, "t", 0..2);
    pair.wait_in_sync("t").await;

    pair.source.kill();
    fs::remove_dir_all(pair.source.log_dir()).unwrap();
    pair.source.start_again();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..5);
    problem(&pair, "belongs to the cluster").await;
    assert_eq!(copied(&pair, "t"), [0, 1]);
}

#[tokio::test]
async fn a_recreated_topic_does_not_continue_its_copy_when_fetches_have_only_names() {
    let mut pair = Pair::start();
    for topic in ["t", "other"] {
        create_topic(&pair.source, topic, 1, &[]).await;
    }
    append(&pair.source, "t", 0..2);
    mirror_from(&pair, Disguise::start(&pair.source, 12).bootstrap()).await;
    pair.wait_in_sync("t").await;
    pair.target.signal(rustix::process::Signal::STOP);
    // This record ends the waiting fetch, so that it does not see the deletion.
    append(&pair.source, "other", 0..1);
    delete_topic(&pair.source, "t").await;
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..5);
    pair.target.signal(rustix::process::Signal::CONT);
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    pair.wait_in_sync("other").await;
    pair.target.kill();
    pair.target.start_again();
    problem(&pair, "recopy").await;
    assert_eq!(copied(&pair, "t"), [0, 1]);
}

#[tokio::test]
async fn an_empty_copy_without_a_topic_id_does_not_continue_with_another_topic() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..5);
    mirror_from(
        &pair,
        Imitation::start(&pair.source.bootstrap(), Kind::Redpanda).bootstrap(),
    )
    .await;
    pair.wait_in_sync("t").await;
    delete_records(&pair.source, "t", 5).await;
    pair.status_when("an empty copy", |_| {
        watermarks(&pair.target, "t", 0) == (5, 5)
    })
    .await;
    says(&pair.target, "pause", "");
    delete_topic(&pair.source, "t").await;
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..9);
    for _ in 0..2 {
        says(&pair.target, "resume", "");
        problem(&pair, "re-created").await;
    }
    assert_eq!(watermarks(&pair.target, "t", 0), (5, 5));
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

#[tokio::test]
async fn a_source_from_a_disk_snapshot_has_diverged_although_its_epochs_agree() {
    let mut pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let live = pair.source.log_dir();
    let snapshot = dir.path().join("data");
    create_topic(&pair.source, "t", 1, &[]).await;
    write_keys(&pair.source, "t", "a b c");
    pair.source.stop();
    copy(&live, &snapshot);
    pair.source.start_again();
    write_keys(&pair.source, "t", "d e f g");
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    pair.target.stop();
    pair.source.stop();
    fs::remove_dir_all(&live).unwrap();
    copy(&snapshot, &live);
    pair.source.start_again();
    write_keys(&pair.source, "t", "u v w x y");
    pair.target.start_again();
    problem(&pair, "diverged from this copy at offset 3").await;
    // A promotion knows the divergence only when the metadata has the failure.
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    assert_eq!(copied(&pair, "t"), [0, 1, 2, 3, 4, 5, 6]);
    let force = format!("mirror promote --mirror {NAME} --all-topics --force");
    let (_, out, error) = said(&pair.target, &force, "");
    assert!(out.contains("the source's offsets 3 to 7"), "{out}{error}");
    assert_exports(&pair, 5);
}

#[track_caller]
fn assert_exports(pair: &Pair, count: usize) {
    let source = pair.source.bootstrap();
    let dir = tempfile::tempdir().unwrap();
    let export = format!(
        "mirror export --mirror {NAME} --source {source} --output {}",
        dir.path().join("lost").display()
    );
    let (_, out, error) = said(&pair.target, &export, "");
    assert!(
        out.contains(&format!("Exported {count} record(s)")),
        "{out}{error}"
    );
}

/// Lets the source lose its last records and write others, as an unclean election does.
async fn diverge(fetch_version: i16) {
    let mut pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let live = pair.source.log_dir().join("t-0");
    let old = dir.path().join("t-0");
    // The journal would bring the lost records back.
    create_topic(&pair.source, "t", 1, &[("write.caching", "true")]).await;
    append(&pair.source, "t", 0..2);
    copy(&live, &old);
    append(&pair.source, "t", 2..4);
    mirror_from(
        &pair,
        Disguise::start(&pair.source, fetch_version).bootstrap(),
    )
    .await;
    pair.wait_in_sync("t").await;
    pair.target.stop();
    pair.source.kill();
    fs::remove_dir_all(&live).unwrap();
    copy(&old, &live);
    pair.source.allow_error("t-0");
    pair.source.start_again();
    append(&pair.source, "t", 10..15);
    pair.target.start_again();
    problem(&pair, "diverged from this copy at offset 2").await;
    // A resume and a promotion know the divergence only when the metadata has the failure.
    pair.wait_for_state(&["t"], MirrorState::Failed).await;
    assert_eq!(copied(&pair, "t"), [0, 1, 2, 3]);

    // The losses begin at the divergence, also if a resume has cleared the failure.
    pair.source.kill();
    Box::pin(admin(&pair.target).resume_mirror(NAME))
        .await
        .unwrap();
    let losses = pair.force(&["t"]).await.topics[0].losses();
    assert!(losses[0].contains("offsets 2 to 6"), "{losses:?}");
    assert!(
        losses[1].contains("keeps records at the offsets 2 to 3"),
        "{losses:?}"
    );
    pair.source.start_again();
    assert_exports(&pair, 5);
}

#[tokio::test]
async fn a_source_that_has_lost_records_fails_the_copy_and_truncates_nothing() {
    diverge(17).await;
}

#[tokio::test]
async fn a_divergence_is_found_although_the_fetches_do_not_report_it() {
    diverge(11).await;
}

#[tokio::test]
async fn a_copy_behind_retention_fails_but_a_repartition_topic_follows_its_deletions() {
    let mut pair = Pair::start();
    let topics = ["t", "repartition"];
    for (topic, retention) in topics.into_iter().zip(["3600000", "-1"]) {
        create_topic(&pair.source, topic, 1, &[("retention.ms", retention)]).await;
        append(&pair.source, topic, 0..2);
    }
    pair.mirror(&topics).await;
    pair.wait_for_state(&topics, MirrorState::InSync).await;
    pair.target.stop();
    for topic in topics {
        append(&pair.source, topic, 2..6);
        delete_records(&pair.source, topic, 6).await;
    }
    pair.target.start_again();
    problem(&pair, "deleted the offsets 2 to 5").await;
    assert_eq!(copied(&pair, "t"), [0, 1]);
    pair.wait_in_sync("repartition").await;
    assert_eq!(watermarks(&pair.target, "repartition", 0), (6, 6));
    pair.target.wait_for_line("first_offset=2 last_offset=5");
    let note = "repartition-0 never had the offsets 2 to 5";
    pair.status_when(note, |it| it.notes.concat().contains(note))
        .await;

    let status = pair.wait_for_state(&["t"], MirrorState::Failed).await;
    let id = status.topic("t").unwrap().id;
    Box::pin(admin(&pair.target).recopy_mirror_topic(NAME, "t", id))
        .await
        .unwrap();
    append(&pair.source, "t", 6..7);
    pair.wait_in_sync("t").await;
    assert_eq!(copied(&pair, "t"), [6]);
}

#[tokio::test]
async fn a_copy_that_was_complete_without_records_can_fall_behind_too() {
    let mut pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    pair.target.stop();
    append(&pair.source, "t", 0..6);
    delete_records(&pair.source, "t", 4).await;
    pair.target.start_again();
    problem(&pair, "deleted the offsets 0 to 3").await;
}

#[tokio::test]
async fn a_copy_whose_records_have_all_expired_does_not_pass_for_a_first_copy() {
    let target = setup().set("log.retention.check.interval.ms", "100");
    let mut pair = Pair::start_with(setup(), target);
    create_topic(&pair.source, "t", 1, &[]).await;
    append(&pair.source, "t", 0..2);
    pair.mirror(&["t"]).await;
    pair.wait_in_sync("t").await;
    delete_records(&pair.source, "t", 2).await;
    let first = pair.target.log_dir().join("t-0/00000000000000000000.log");
    wait::until("the deletion", || (!first.exists()).then_some(()));
    pair.target.stop();
    append(&pair.source, "t", 2..6);
    delete_records(&pair.source, "t", 4).await;
    pair.target.start_again();
    problem(&pair, "deleted the offsets 2 to 3").await;
}

#[tokio::test]
async fn gaps_are_copied_and_a_second_read_finds_a_missed_tombstone() {
    let pair = Pair::start();
    let disguise = Disguise::start(&pair.source, 17);
    disguise.removed.lock().unwrap().always.extend([1, 3, 6]);
    disguise.removed.lock().unwrap().later.insert(0);
    for (topic, words) in [("sound", "a b a b b c -d"), ("stale", "a -a b c c d -e")] {
        create_topic(&pair.source, topic, 1, &[COMPACTED]).await;
        write_keys(&pair.source, topic, words);
    }
    create_topic(&pair.source, "lone", 1, &[COMPACTED]).await;
    write_keys(&pair.source, "lone", "a a a -b");
    mirror_from(&pair, disguise.bootstrap()).await;
    problem(&pair, "second read differs from this copy at offset 0").await;
    pair.wait_for_state(&["stale"], MirrorState::Failed).await;
    pair.promote(&["sound", "lone"]).await;
    assert_eq!(copied(&pair, "sound"), [0, 2, 4, 5]);
    assert_eq!(copied(&pair, "lone"), [0, 2]);
    assert_eq!(watermarks(&pair.target, "sound", 0), (0, 7));
}

#[tokio::test]
async fn a_gap_fails_a_copy_that_was_away_for_half_of_the_delete_retention() {
    let pair = Pair::start();
    let disguise = Disguise::start(&pair.source, 17);
    disguise.removed.lock().unwrap().always.insert(1);
    for (topic, retention) in [("short", "1"), ("long", "3600000")] {
        create_topic(
            &pair.source,
            topic,
            1,
            &[COMPACTED, ("delete.retention.ms", retention)],
        )
        .await;
        write_keys(&pair.source, topic, "a");
    }
    mirror_from(&pair, disguise.bootstrap()).await;
    pair.wait_for_state(&["short", "long"], MirrorState::InSync)
        .await;
    let admin = admin(&pair.target);
    Box::pin(admin.pause_mirror(NAME)).await.unwrap();
    write_keys(&pair.source, "short", "-a b");
    write_keys(&pair.source, "long", "b b");
    Box::pin(admin.resume_mirror(NAME)).await.unwrap();
    problem(&pair, "may have removed tombstones").await;
    pair.wait_in_sync("long").await;
    assert_eq!(
        (copied(&pair, "short"), copied(&pair, "long")),
        (vec![0], vec![0, 2])
    );
}

#[tokio::test]
async fn a_rate_limit_slows_the_copy_until_it_is_lifted() {
    let pair = Pair::start();
    create_topic(&pair.source, "t", 1, &[]).await;
    let mut wire = Wire::connect(&pair.source);
    let id = topic_id(&mut wire, "t");
    for _ in 0..400 {
        produce(&mut wire, id, 0, batch_of(1, 10_000)).unwrap();
    }
    let admin = admin(&pair.target);
    let began = Instant::now();
    let mut spec = MirrorSpec::new(pair.source.bootstrap(), ["t"]);
    spec.bytes_per_second = 20_000;
    Box::pin(admin.create_mirror(NAME, &spec)).await.unwrap();
    pair.wait_for_state(&["t"], MirrorState::Copying).await;
    let batches = wait::until("three batches", || {
        Some(watermarks(&pair.target, "t", 0).1).filter(|it| 3 <= *it)
    });
    assert!(Duration::from_millis(500) * (batches as u32 - 1) <= began.elapsed());
    spec.bytes_per_second = 0;
    Box::pin(admin.update_mirror(NAME, &spec)).await.unwrap();
    pair.wait_in_sync("t").await;
}
