//! The log directories and buckets that released commits wrote still open: `tests/golden/*.tar.gz`.
//! `tests/golden/write` fills and packs them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use odradek_harness::{
    broker::{Broker, Setup},
    http, port, wait,
};
use odradek_protocol::{
    ErrorCode,
    messages::{
        init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
    },
};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    bucket::{cluster_id, files_in, wait_for_backup, wait_until_tiered},
    cli::said,
    raw::wire::Wire,
};

/// The records of the topic `plain`.
const CODECS: &str = "none\ngzip\nsnappy\nlz4\nzstd\n";

/// The tests turn this check off, so that a transaction stays open however old its archive is.
const TIMEOUT_CHECK_MS: &str = "transaction.abort.timed.out.transaction.cleanup.interval.ms";

fn archives(prefix: &str) -> Vec<PathBuf> {
    let golden = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/golden")).unwrap();
    let files = golden.map(Result::unwrap);
    let files = files.filter(|it| it.file_name().to_string_lossy().starts_with(prefix));
    let archives: Vec<_> = files.map(|it| it.path()).collect();
    assert!(!archives.is_empty());
    archives
}

fn setup() -> Setup {
    Setup::default()
        .set("offsets.topic.num.partitions", "2")
        .set("offsets.retention.minutes", "2147483647")
}

fn with_bucket_in(folder: &Path) -> Setup {
    setup()
        .set("tier.url", &format!("file://{}/bucket", folder.display()))
        .set("tier.backup.interval.ms", "100")
        .set("tier.backup.fold.ms", "100")
}

fn id_in(data: &Path) -> String {
    let meta = fs::read_to_string(data.join("meta.properties")).unwrap();
    let id = meta.lines().find_map(|it| it.strip_prefix("cluster.id="));
    id.unwrap().to_owned()
}

#[test]
fn the_folders_of_released_commits_open_with_records_offsets_and_settings() {
    for archive in &archives("commit-") {
        // After a clean stop, and as after a power failure.
        for clean in [true, false] {
            println!("{}, clean: {clean}", archive.display());
            let mut broker = setup().start_on(|data| unpack(archive, data, clean));
            let topics = run(&broker, "topics --list", "");
            assert_eq!(topics, "__consumer_offsets\nkeyed\nplain\n");
            check(&broker, archive);
            run(&broker, "console-producer --topic plain", "new\n");
            broker.kill();
            broker.start_again();
            let read = "console-consumer --topic plain --partition 0 --offset 4 --max-messages 2";
            assert_eq!(run(&broker, read, ""), "zstd\nnew\n");
        }
    }
}

#[test]
fn the_journals_of_released_commits_give_back_their_records() {
    for archive in &archives("journal-") {
        let broker = setup().start_on(|data| unpack(archive, data, true));
        run(&broker, "console-producer --topic synced", "new\n");
        assert_eq!(records(&broker, "synced", 4), "0\n1\n2\nnew\n");
    }
}

#[test]
fn the_buckets_of_released_commits_are_read_continued_and_restored() {
    for archive in &archives("bucket-") {
        for has_disk in [true, false] {
            println!("{}, with its disk: {has_disk}", archive.display());
            let folder = TempDir::new().unwrap();
            unpack(archive, folder.path(), true);
            let old = folder.path().join("data");
            let setup = || with_bucket_in(folder.path());
            let mut broker = if has_disk {
                setup().start_on(|data| fs::rename(&old, data).unwrap())
            } else {
                setup().set("tier.restore.cluster.id", &id_in(&old)).start()
            };
            check(&broker, archive);
            run(&broker, "console-producer --topic tiered", "5\n");
            let read = "console-consumer --topic tiered --partition 0 --offset 0 --max-messages 6";
            assert_eq!(run(&broker, read, ""), "0\n1\n2\n3\n4\n5\n");
            let member = "console-consumer --topic tiered --group members --max-messages 1 \
                          --command-property group.protocol=consumer";
            assert_eq!(run(&broker, member, ""), "2\n");
            let worker = "console-share-consumer --topic tiered --group workers --max-messages 1";
            assert_eq!(run(&broker, worker, ""), "5\n");
            run(
                &broker,
                "configs --alter --topic tiered --add-config local.retention.bytes=0",
                "",
            );
            wait_until_tiered(&broker, "tiered", 6);
            wait_for_backup(&broker);
            let id = cluster_id(&broker);
            broker.kill();

            // Old and new objects restore together, also without their manifests.
            let objects = files_in(&folder.path().join("bucket")).into_iter();
            for object in
                objects.filter(|it| has_disk && it.extension() == Some("manifest".as_ref()))
            {
                fs::remove_file(object).unwrap();
            }
            let restored = setup().set("tier.restore.cluster.id", &id).start();
            check(&restored, archive);
            assert_eq!(run(&restored, read, ""), "0\n1\n2\n3\n4\n5\n");
        }
    }
}

#[test]
fn the_clusters_of_released_commits_go_on_with_their_controller_and_bucket() {
    for archive in &archives("cluster-") {
        let folder = TempDir::new().unwrap();
        unpack(archive, folder.path(), true);
        let address = format!("127.0.0.1:{}", port::unused());
        let start = |name: &str, setup: Setup| {
            let setup = setup.set("controller.quorum.bootstrap.servers", &address);
            setup.start_on(|data| fs::rename(folder.path().join(name), data).unwrap())
        };
        let node = |role, id| {
            with_bucket_in(folder.path())
                .set("process.roles", role)
                .set("node.id", id)
                .set(TIMEOUT_CHECK_MS, "2147483647")
        };
        let listener = format!("CONTROLLER://{address}");
        let controller = node("controller", "100").set("listeners", &listener);
        let controller = start("controller", controller);
        // The broker is still registered with the levels of its older build.
        if !archive.ends_with("cluster-c5e893f.tar.gz") {
            controller.wait_for_line("broker 1 supports only levels");
        }
        let broker = start("data", node("broker", "1"));
        let (_, cluster) = http::get(broker.admin_port(), "/v1/cluster").unwrap();
        let cluster: Value = serde_json::from_str(&cluster).unwrap();
        assert_eq!(cluster["controllers"][0]["id"], 100, "{cluster}");
        abort_open_transaction(&broker);
        check_cluster(&broker, archive);
        wait_for_backup(&broker);
        let id = cluster_id(&broker);
        drop((broker, controller));

        // Old and new objects restore together.
        let setup = with_bucket_in(folder.path()).set("tier.restore.cluster.id", &id);
        let restored = setup.start();
        assert_eq!(records(&restored, "payments", 2), "committed\nnew\n");
        assert_eq!(records(&restored, "plain", 6), format!("{CODECS}new\n"));
        assert_eq!(records(&restored, "undone", 3), "0\n1\n2\n");
    }
}

#[test]
fn the_buckets_of_released_clusters_restore_their_newest_and_an_earlier_point() {
    for archive in &archives("cluster-") {
        let folder = TempDir::new().unwrap();
        unpack(archive, folder.path(), true);
        let id = id_in(&folder.path().join("data"));
        let restoring = || with_bucket_in(folder.path()).set("tier.restore.cluster.id", &id);
        let point = fs::read_to_string(folder.path().join("checkpoint-before-deletion")).unwrap();
        let earlier = restoring()
            .set("tier.restore.rehearsal", "true")
            .set("tier.restore.checkpoint", point.trim())
            .start();
        assert_eq!(
            run(&earlier, "topics --list", ""),
            "__consumer_offsets\nundone\n"
        );
        assert_eq!(records(&earlier, "undone", 3), "0\n1\n2\n");
        assert_offsets(&earlier, "auditors", "undone 0 2 3 1");
        drop(earlier);
        check_cluster(&restoring().start(), archive);
    }
}

/// The coordinator must know the transaction, and the partition that needs its marker.
fn abort_open_transaction(broker: &Broker) {
    let mut wire = Wire::connect(broker);
    let open = wait::until("the transactions are loaded", || {
        let mut list: ListTransactionsResponse = wire.call(0, &ListTransactionsRequest::default());
        list.transaction_states.pop()
    });
    assert_eq!(open.transaction_state, "Ongoing");
    let request = InitProducerIdRequest {
        transactional_id: Some(open.transactional_id),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    wait::until("a new producer has the transactional id", || {
        let response: InitProducerIdResponse = wire.call(4, &request);
        (response.error_code == ErrorCode::None).then_some(())
    });
}

/// Checks and continues the transactions, the restore points and the mirror.
fn check_cluster(broker: &Broker, archive: &Path) {
    let output = |command: &str| run(broker, command, "");
    run(broker, "console-producer --topic payments", "new\n");
    assert_eq!(records(broker, "payments", 2), "committed\nnew\n");
    let all = output("console-consumer --topic payments --partition 0 --offset 0 --max-messages 4");
    assert_eq!(all, "aborted\ncommitted\nopen\nnew\n");

    output("backup restore-topic --topic undone --all-groups");
    assert_offsets(broker, "auditors", "undone 0 2 3 1");
    for topic in ["undone", "restored"] {
        assert_eq!(records(broker, topic, 3), "0\n1\n2\n");
    }

    assert_eq!(records(broker, "plain", 5), CODECS);
    assert_offsets(broker, "readers", "plain 0 3 5 2");
    run(
        broker,
        "console-producer --topic keyed --property parse.key=true",
        "c\t3\n",
    );
    assert_eq!(records(broker, "keyed", 2), "1\n2\n");
    let name = archive.file_name().unwrap().to_string_lossy();
    let source = archive.with_file_name(name.replace("cluster-", "commit-"));
    let source = setup().start_on(|data| unpack(&source, data, true));
    output(&format!(
        "mirror alter --mirror old --source {}",
        source.bootstrap()
    ));
    let mirror = cells(&output("mirror describe --mirror old"));
    for fact in [
        "State: Paused",
        "topics plain,keyed; groups .*; at most 1.0 MB/s",
        "keyed Promoted 2",
        "plain Paused 1",
    ] {
        assert!(mirror.contains(fact), "{mirror}");
    }
    output("mirror resume --mirror old");
    run(&source, "console-producer --topic plain", "new\n");
    assert_eq!(records(broker, "plain", 6), format!("{CODECS}new\n"));
}

/// The first committed records of partition 0.
fn records(broker: &Broker, topic: &str, count: usize) -> String {
    let read = "console-consumer --partition 0 --offset 0 --isolation-level read_committed";
    let limits = format!(
        "--max-messages {count} --timeout-ms {}",
        wait::PATIENCE.as_millis()
    );
    run(broker, &format!("{read} --topic {topic} {limits}"), "")
}

fn cells(table: &str) -> String {
    table.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// `row` has the topic, the partition, the committed offset, the log end and the lag.
fn assert_offsets(broker: &Broker, group: &str, row: &str) {
    let table = run(
        broker,
        &format!("consumer-groups --describe --group {group}"),
        "",
    );
    assert!(cells(&table).contains(&format!("{group} {row}")), "{table}");
}

fn unpack(archive: &Path, data: &Path, clean: bool) {
    fs::create_dir_all(data).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(archive).arg("-C").arg(data);
    assert!(tar.status().unwrap().success());
    if !clean {
        fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    }
}

pub(crate) fn run(broker: &Broker, command: &str, input: &str) -> String {
    let (code, out, error) = said(broker, command, input);
    assert_eq!(code, 0, "{command}: {out}{error}");
    out
}

fn check(broker: &Broker, archive: &Path) {
    let output = |command: &str| run(broker, command, "");
    let read = "console-consumer --partition 0 --offset 0 --topic";
    assert_eq!(records(broker, "plain", 5), CODECS);
    let keyed = output(&format!(
        "{read} keyed --max-messages 2 --property print.key=true"
    ));
    assert_eq!(keyed, "a\t1\nb\t2\n");
    let topic = output("topics --describe --topic keyed");
    for fact in [
        "PartitionCount: 2",
        "cleanup.policy=compact",
        "max.message.bytes=2000000",
    ] {
        assert!(topic.contains(fact), "{topic}");
    }
    assert_offsets(broker, "readers", "plain 0 3 5 2");
    // The first release has no users.
    if !archive.ends_with("commit-b6a6bc2.tar.gz") {
        let user = output("configs --describe --entity-type users --entity-name alice");
        for fact in ["producer_byte_rate=1024", "SCRAM-SHA-256=iterations=4096"] {
            assert!(user.contains(fact), "{user}");
        }
    }
}
