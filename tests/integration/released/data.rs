//! The data folders and buckets that released commits wrote still open: `tests/golden/*.tar.gz`.
//! `tests/golden/write` fills and packs them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use odradek_tests::broker::{Broker, Setup};
use tempfile::TempDir;

use crate::{
    bucket::{cluster_id, files_in, wait_for_backup, wait_until_tiered},
    cli::said,
};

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
fn the_buckets_of_released_commits_are_read_continued_and_restored() {
    for archive in &archives("bucket-") {
        for has_disk in [true, false] {
            println!("{}, with its disk: {has_disk}", archive.display());
            let folder = TempDir::new().unwrap();
            unpack(archive, folder.path(), true);
            let old = folder.path().join("data");
            let setup = || {
                setup()
                    .set(
                        "tier.url",
                        &format!("file://{}/bucket", folder.path().display()),
                    )
                    .set("tier.backup.interval.ms", "100")
                    .set("tier.backup.fold.ms", "100")
            };
            let mut broker = if has_disk {
                setup().start_on(|data| fs::rename(&old, data).unwrap())
            } else {
                let meta = fs::read_to_string(old.join("meta.properties")).unwrap();
                let id = meta.lines().find_map(|it| it.strip_prefix("cluster.id="));
                setup().set("tier.restore.cluster.id", id.unwrap()).start()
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

fn unpack(archive: &Path, data: &Path, clean: bool) {
    fs::create_dir_all(data).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(archive).arg("-C").arg(data);
    assert!(tar.status().unwrap().success());
    if !clean {
        fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    }
}

fn run(broker: &Broker, command: &str, input: &str) -> String {
    let (code, out, error) = said(broker, command, input);
    assert_eq!(code, 0, "{command}: {out}{error}");
    out
}

fn check(broker: &Broker, archive: &Path) {
    let output = |command: &str| run(broker, command, "");
    let read = "console-consumer --partition 0 --offset 0 --topic";
    let plain = output(&format!("{read} plain --max-messages 5"));
    assert_eq!(plain, "none\ngzip\nsnappy\nlz4\nzstd\n");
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
    let group = output("consumer-groups --describe --group readers");
    let cells = group.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(cells.contains("readers plain 0 3 5 2"), "{group}");
    // The first release has no users.
    if !archive.ends_with("commit-b6a6bc2.tar.gz") {
        let user = output("configs --describe --entity-type users --entity-name alice");
        for fact in ["producer_byte_rate=1024", "SCRAM-SHA-256=iterations=4096"] {
            assert!(user.contains(fact), "{user}");
        }
    }
}
