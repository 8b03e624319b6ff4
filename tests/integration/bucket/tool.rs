//! `odradek backup`, on the buckets of real brokers.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
};

use odradek_harness::{broker::Broker, program, wait};
use rustix::fs::{CWD, Mode, OFlags};
use tempfile::TempDir;

use super::{Bucket, TIERED, append, cluster_id, tool, wait_for_backup, wait_until_tiered};
use crate::librdkafka::client::{create_topic, delete_topic};

/// The tool gets no variable of the machine.
fn command(arguments: &str) -> Command {
    let mut command = Command::new(program::cli());
    command.env_clear().arg("backup");
    command.args(arguments.split_whitespace());
    command
}

/// Standard output, and then standard error.
#[track_caller]
fn said(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[track_caller]
fn backup(bucket: &Bucket, arguments: &str, code: i32) -> String {
    said(command(arguments).args(["--url", &bucket.url()]), code)
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

/// The topic `t` has ten tiered records, and the topic `plain` has three records in tails.
async fn filled(bucket: &Bucket) -> Broker {
    let broker = bucket.setup().start();
    create_topic(&broker, "t", 1, TIERED).await;
    create_topic(&broker, "plain", 2, &[]).await;
    append(&broker, "t", 0..10);
    append(&broker, "plain", 0..3);
    wait_until_tiered(&broker, "t", 10);
    wait_for_backup(&broker);
    broker
}

/// Oldest first. A killed broker may leave a file of an unfinished write.
fn checkpoints(bucket: &Bucket) -> Vec<PathBuf> {
    let mut all = bucket.objects("");
    all.retain(|it| it.parent().unwrap().ends_with("checkpoints"));
    all.retain(|it| !it.to_string_lossy().contains('#'));
    all
}

fn number(checkpoint: &Path) -> i64 {
    let name = checkpoint.to_str().unwrap();
    name.rsplit('-').next().unwrap().parse().unwrap()
}

/// The cells of the rows of the checkpoints.
fn rows(list: &str) -> Vec<Vec<&str>> {
    let lines = list.lines().skip_while(|it| !it.starts_with("CHECKPOINT"));
    let rows = lines
        .skip(1)
        .take_while(|it| it.starts_with(char::is_numeric));
    rows.map(|it| it.split_whitespace().collect()).collect()
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// Changes a sealed object, and gives it the right checksum.
fn reseal(path: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    change(path, |bytes| {
        bytes.truncate(bytes.len() - 4);
        edit(bytes);
        bytes.extend(crc32c::crc32c(bytes).to_be_bytes());
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_is_short_and_names_the_id_with_which_a_restore_works() {
    let bucket = Bucket::new();
    let broker = filled(&bucket).await;
    wait::until("there are many checkpoints", || {
        (12 <= checkpoints(&bucket).len()).then_some(())
    });
    let first = cluster_id(&broker);
    drop(broker);
    let all = checkpoints(&bucket);
    let before = bucket.objects("");
    let list = backup(&bucket, "list", 0);
    let shown = rows(&list);
    let newest = number(all.last().unwrap()).to_string();
    assert_eq!(shown.len(), 10, "{list}");
    assert_eq!(shown[0][..3], [newest.as_str(), "1", &first]);
    assert_eq!(shown[0][5..], ["2", "3", "complete"]);
    has(&list, &format!("... and {} older", all.len() - 10));
    assert_eq!(rows(&backup(&bucket, "list --all", 0)).len(), all.len());
    backup(&bucket, "verify --records", 0);
    assert_eq!(bucket.objects(""), before);

    let (key, id) = list.lines().last().unwrap().split_once('=').unwrap();
    let restored = bucket.setup().set(key, id).start();
    wait_for_backup(&restored);
    let second = cluster_id(&restored);
    let list = backup(&bucket, "list", 0);
    let owners = list.lines().skip(1).take(2);
    let owners: Vec<_> = owners
        .flat_map(|it| it.split_whitespace().take(2))
        .collect();
    assert_eq!(owners, ["2", &second, "1", &first]);
    assert!(list.ends_with(&format!("{key}={second}\n")), "{list}");

    // The successor has died before its first checkpoint.
    drop(restored);
    for later in checkpoints(&bucket).iter().filter(|it| !all.contains(it)) {
        fs::remove_file(later).unwrap();
    }
    let list = backup(&bucket, "list", 0);
    has(&list, "Generation 2 owns the prefix, but has no backup");
    assert!(list.ends_with(&format!("{key}={first}\n")), "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_finds_changed_and_missing_objects() {
    let bucket = Bucket::new();
    drop(filled(&bucket).await);
    has(&backup(&bucket, "verify", 0), "lacks nothing");
    for segment in bucket.objects(".segment") {
        change(&segment, |bytes| bytes[30] ^= 1);
    }
    has(&backup(&bucket, "verify", 0), "--records reads every byte");
    let text = backup(&bucket, "verify --records", 1);
    has(&text, ".segment is corrupt");
    has(&text, "t-0: the backup lacks the offsets 0 to 9");

    for tail in bucket.objects(".tail") {
        fs::remove_file(tail).unwrap();
    }
    let text = backup(&bucket, "verify", 1);
    has(&text, "plain-0: the backup lacks the offsets 0 to 2");
    has(&text, "cannot be restored completely");
    let text = backup(&bucket, "verify --checkpoint 99999", 1);
    has(&text, "there is no checkpoint 99999; the oldest is 1");
}

/// Runs a check that waits at the pipe `brake` until `sweep` has run.
fn verify_during(mut command: Command, brake: &Path, sweep: impl FnOnce()) -> (bool, String) {
    // A program that another test starts can inherit the writer, so each check gets a new pipe.
    fs::remove_file(brake).unwrap();
    rustix::fs::mkfifoat(CWD, brake, Mode::RWXU).unwrap();
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut out = BufReader::new(child.stdout.take().unwrap());
    let mut text = String::new();
    out.read_line(&mut text).unwrap();
    has(&text, "Checking checkpoint");
    sweep();
    let _writer = wait::until("the tool opens the pipe", || {
        rustix::fs::open(brake, OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()).ok()
    });
    out.read_to_string(&mut text).unwrap();
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    (output.status.success(), text + &error)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sweep_during_the_check_is_no_damage() {
    let bucket = Bucket::new();
    let aside = TempDir::new().unwrap();
    let broker = filled(&bucket).await;
    let old = checkpoints(&bucket).pop().unwrap();
    delete_topic(&broker, "t").await;
    wait_for_backup(&broker);
    drop(broker);
    let new = checkpoints(&bucket).pop().unwrap();
    let kept = |path: &Path| aside.path().join(path.file_name().unwrap());
    for checkpoint in checkpoints(&bucket) {
        fs::rename(&checkpoint, kept(&checkpoint)).unwrap();
    }
    // Only the old checkpoint needs this object. A reader waits at the pipe, and finds no bytes.
    let brake = bucket.objects(".segment").remove(0);

    let verify = |arguments: &str| {
        let _ = fs::remove_file(&new);
        fs::copy(kept(&old), &old).unwrap();
        let command = command(&format!("verify --url {} {arguments}", bucket.url()));
        verify_during(command, &brake, || {
            fs::copy(kept(&new), &new).unwrap();
            fs::remove_file(&old).unwrap();
        })
    };
    let (is_good, text) = verify("");
    assert!(is_good && !text.contains("damaged"), "{text}");
    has(&text, "has replaced this checkpoint");
    has(&text, &format!("Checkpoint {} lacks nothing", number(&new)));
    let (is_good, text) = verify(&format!("--checkpoint {}", number(&old)));
    assert!(!is_good && !text.contains("lacks"), "{text}");
    has(&text, "during the check, which is harmless");
}

#[tokio::test(flavor = "multi_thread")]
async fn strange_checkpoints_are_named_and_their_text_stays_text() {
    let bucket = Bucket::new();
    let id = cluster_id(&filled(&bucket).await);
    let all = checkpoints(&bucket);
    let [.., older, newest] = &all[..] else {
        panic!("{all:?}");
    };
    for object in [newest, &bucket.path().join("owners/000001")] {
        reseal(object, |bytes| {
            let at = bytes.windows(id.len()).position(|it| it == id.as_bytes());
            bytes[at.unwrap()..][..5].copy_from_slice(b"\x1b[2J\r");
        });
    }
    for arguments in ["list", "verify"] {
        let text = backup(&bucket, arguments, 0);
        has(&text, r"\u{1b}[2J\r");
        assert!(!text.contains(['\x1b', '\r']), "{text:?}");
    }

    reseal(newest, |bytes| bytes[4] = 2);
    for arguments in ["list", "verify"] {
        let text = backup(&bucket, arguments, 1);
        has(&text, "written by a later version");
        assert!(!text.contains("tier.restore.cluster.id"), "{text}");
    }

    change(newest, |bytes| bytes[9] ^= 1);
    let list = backup(&bucket, "list --limit 1", 0);
    assert_eq!(rows(&list)[0][7], "damaged");
    has(&list, &format!("To restore checkpoint {}", number(older)));
    has(
        &backup(&bucket, "verify", 1),
        "would use an older checkpoint",
    );
}

#[test]
fn a_brokers_file_works_as_people_save_it() {
    let bucket = Bucket::new();
    let folder = TempDir::new().unwrap();
    let _broker = bucket.setup().set("tier.backup.enable", "false").start();
    wait::until("a checkpoint", || checkpoints(&bucket).pop());
    let text = "\u{feff}tier.url = ${env:PLACE} \r\nssl.key.password=${env:ELSEWHERE}\r\n\
                config.providers=env\r\nconfig.providers.env.class=\\\r\n  \
                org.apache.kafka.common.config.provider.EnvVarConfigProvider\r\n";
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let file = folder.path().join("server.properties");
    let list = || command(&format!("list --config {}", file.display()));
    for bytes in [text.as_bytes().to_vec(), utf16] {
        fs::write(&file, bytes).unwrap();
        let text = said(list().env("PLACE", bucket.url()), 0);
        assert_eq!(rows(&text)[0][7], "tiered-only");
        has(&text, "tier.backup.enable=false");
    }
    let text = said(&mut list(), 1);
    has(&text, "server.properties:1: tier.url: the variable PLACE");
    let text = said(list().env("PLACE", bucket.url() + "-secret"), 1);
    assert!(
        text.starts_with("${env:PLACE}: there is no backup"),
        "{text}"
    );
    said(command("verify").env("KAFKA_TIER_URL", bucket.url()), 0);
}

#[test]
fn an_empty_prefix_and_incomplete_options_are_explained() {
    let bucket = Bucket::new();
    for arguments in ["list", "verify"] {
        let text = backup(&bucket, arguments, 1);
        has(&text, &format!("{}: there is no backup here", bucket.url()));
    }
    assert!(!bucket.path().exists());
    for (arguments, expected) in [
        ("list", "tier.url is not set"),
        ("list --url /a/folder", "--url: tier.url: the kind of the"),
        ("list --config /no/file", "/no/file: No such file"),
        ("list --override tier.uri=x", "did you mean tier.url?"),
    ] {
        has(&said(&mut command(arguments), 1), expected);
    }
}

#[test]
fn wrong_keys_are_named_and_never_shown() {
    let folder = TempDir::new().unwrap();
    let keys = folder.path().join("keys");
    fs::create_dir(&keys).unwrap();
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        fs::write(keys.join(name), "wrong-key").unwrap();
    }
    let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let endpoint = server.local_addr().unwrap();
    let answering = thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|it| !it.is_empty()).collect();
        let body = "<Error><Code>InvalidAccessKeyId</Code></Error>";
        let length = body.len();
        let answer = format!("HTTP/1.1 403 Forbidden\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(answer.as_bytes()).unwrap();
        head
    });
    let arguments = format!(
        "list --url s3://backups/demo --override tier.endpoint=http://{endpoint} \
         --override tier.credentials=file --override tier.credentials.path={}",
        keys.display()
    );
    let text = said(&mut command(&arguments), 1);
    has(
        &text,
        "s3://backups/demo: the store refuses the credentials",
    );
    has(&text, "InvalidAccessKeyId");
    assert!(!text.contains("wrong-key"), "{text}");
    assert!(answering.join().unwrap()[0].starts_with("GET /backups"));
}

#[tokio::test(flavor = "multi_thread")]
async fn get_offsets_shows_the_first_offset_that_waits_for_its_upload() {
    let bucket = Bucket::new();
    let broker = filled(&bucket).await;
    for time in ["-6", "earliest-pending-upload"] {
        let arguments = format!("get-offsets --topic t,plain --time {time}");
        assert_eq!(tool(&broker, &arguments), "t:0:10\n");
    }
}
