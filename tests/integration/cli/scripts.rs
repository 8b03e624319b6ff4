//! The scripts of `bin/`, which have the names of Kafka's scripts, as a tutorial calls them.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use odradek_harness::{broker, port, program};
use tempfile::TempDir;

/// A folder to work in, with the programs where `ODRADEK_BIN_DIR` says.
struct Desk {
    directory: TempDir,
    address: String,
}

impl Desk {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let programs = directory.path().join("programs");
        fs::create_dir(&programs).unwrap();
        symlink(program::cli(), programs.join("odradek")).unwrap();
        symlink(broker::binary(), programs.join("odradek-broker")).unwrap();
        let address = format!("127.0.0.1:{}", port::unused());
        let config = format!(
            "node.id=1\nlisteners=PLAINTEXT://{address}\nadmin.listener=\nlog.dirs={}\n",
            directory.path().join("data").display()
        );
        fs::write(directory.path().join("server.properties"), config).unwrap();
        Self { directory, address }
    }

    /// Runs a script from the folder to its end. Its output goes to files: a pipe would be held
    /// open by a broker that it leaves behind.
    fn run(&self, script: &Path, arguments: &[&str]) -> (i32, String, String) {
        let path = |name: &str| self.directory.path().join(name);
        let out = path("out");
        let error = path("error");
        let status = self
            .command(script)
            .args(arguments)
            .stdout(fs::File::create(&out).unwrap())
            .stderr(fs::File::create(&error).unwrap())
            .status();
        let text = |path| fs::read_to_string(path).unwrap();
        (status.unwrap().code().unwrap(), text(out), text(error))
    }

    fn command(&self, script: &Path) -> Command {
        let mut command = Command::new(script);
        command
            .current_dir(self.directory.path())
            .env("ODRADEK_BIN_DIR", self.directory.path().join("programs"))
            .env("LOG_DIR", self.directory.path().join("logs"))
            .stdin(Stdio::null());
        command
    }

    fn topics(&self) -> (i32, String, String) {
        let arguments = ["--bootstrap-server", &self.address, "--list"];
        self.run(&script("kafka-topics.sh"), &arguments)
    }
}

impl Drop for Desk {
    /// A failed test leaves no broker behind.
    fn drop(&mut self) {
        let _: std::io::Result<Output> = self.command(&script("kafka-server-stop.sh")).output();
    }
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../bin")
        .join(name)
}

#[test]
fn a_daemon_is_ready_when_its_script_ends_and_gone_when_it_was_stopped() {
    let desk = Desk::new();
    let start = script("kafka-server-start.sh");
    let arguments = [
        "-daemon",
        "server.properties",
        "--override",
        "console.listener=127.0.0.1:0",
        "--override",
        "num.partitions=3",
    ];
    let (code, out, error) = desk.run(&start, &arguments);
    assert_eq!(code, 0, "{out}{error}");
    let log = desk.directory.path().join("logs/broker.log");
    assert!(out.contains(log.to_str().unwrap()), "{out}");
    assert!(out.contains("is ready"), "{out}");
    assert!(out.contains("\nconsole at http://127.0.0.1:"), "{out}");
    let (code, out, error) = desk.topics();
    assert_eq!((code, out.as_str()), (0, "\n"), "{error}");

    let (code, _, error) = desk.run(&start, &arguments);
    assert_eq!(code, 1);
    assert!(error.contains("did not start"), "{error}");
    assert!(error.contains("in use by another"), "{error}");

    let stop = script("kafka-server-stop.sh");
    let (code, out, error) = desk.run(&stop, &[]);
    assert_eq!(code, 0, "{error}");
    assert!(out.contains("has stopped"), "{out}");
    assert!(fs::read_to_string(log).unwrap().contains("stopped in"));
    let (code, out, _) = desk.run(&stop, &[]);
    assert_eq!((code, out.as_str()), (1, "No kafka server to stop\n"));
}

#[test]
fn the_start_script_and_the_log_say_which_build_runs() {
    let desk = Desk::new();
    let folder = desk.directory.path();
    // In place of a build, this `cargo` links the programs into the folder of its --profile.
    let cargo = r#"[ "$1" != build ] || ln -sfn programs "$CARGO_TARGET_DIR/$4""#;
    fs::write(folder.join("cargo.sh"), format!("#!/bin/sh\n{cargo}\n")).unwrap();
    program::install(&folder.join("cargo.sh"), &folder.join("cargo"));
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let config = fs::read_to_string(folder.join("server.properties")).unwrap();
    for (flag, profile, expected) in [
        (None, "quick", "UNOPTIMIZED"),
        (Some("--release"), "release", "a release build"),
    ] {
        let mut start = desk.command(&script("../scripts/start"));
        start
            .env_remove("ODRADEK_BIN_DIR")
            .env("CARGO_TARGET_DIR", folder)
            .env("PATH", &path);
        start.args(config.lines().flat_map(|line| ["--override", line]));
        let output = start.args(flag).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains(expected), "{output:?}");
        assert!(folder.join(profile).exists());
        assert_eq!(desk.run(&script("kafka-server-stop.sh"), &[]).0, 0);
    }
    let log = fs::read_to_string(folder.join("logs/broker.log")).unwrap();
    assert_eq!(log.contains(", unoptimized build"), cfg!(debug_assertions));
}

#[test]
fn a_start_that_fails_says_why() {
    let desk = Desk::new();
    let arguments = [
        "-daemon",
        "server.properties",
        "--override",
        "num.partitions=many",
    ];
    let (code, _, error) = desk.run(&script("kafka-server-start.sh"), &arguments);
    assert_eq!(code, 1);
    assert!(error.contains("num.partitions"), "{error}");
}

#[test]
fn scripts_work_through_links_and_say_where_they_looked_for_their_program() {
    let desk = Desk::new();
    let link = desk.directory.path().join("topics");
    symlink(script("kafka-topics.sh"), &link).unwrap();
    let (code, out, _) = desk.run(&link, &["--help"]);
    assert_eq!(code, 0);
    assert!(out.contains("Usage: kafka-topics"), "{out}");

    fs::remove_file(desk.directory.path().join("programs/odradek")).unwrap();
    let (code, out, error) = desk.run(&link, &["--help"]);
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(error.contains("ODRADEK_BIN_DIR"), "{error}");
}

#[test]
fn there_is_a_script_for_every_tool() {
    let desk = Desk::new();
    let (_, help, _) = desk.run(program::cli(), &["--help"]);
    let tools = super::tools_in(&help);
    let own = [
        "audit",
        "backup",
        "broker",
        "completions",
        "leaderless",
        "lost-records",
        "mirror",
        "rebalance",
        "redrive",
    ];
    for tool in tools.filter(|tool| !own.contains(tool)) {
        let path = script(&format!("kafka-{tool}.sh"));
        let (code, out, error) = desk.run(&path, &["--version"]);
        assert_eq!(code, 0, "{}: {error}", path.display());
        assert!(out.starts_with(env!("CARGO_PKG_VERSION")), "{out}");
    }
}

#[test]
fn old_tutorials_are_told_what_they_need_no_more() {
    let desk = Desk::new();
    let (code, out, _) = desk.run(
        &script("zookeeper-server-start.sh"),
        &["zookeeper.properties"],
    );
    assert_eq!((code, out.lines().count()), (0, 1));
    assert!(out.contains("no ZooKeeper to start"), "{out}");
    let (code, out, _) = desk.run(&script("kafka-storage.sh"), &["random-uuid"]);
    assert_eq!((code, out.trim().len()), (0, 22));
}

#[test]
fn a_folder_is_formatted_once_with_the_cluster_id_that_was_chosen() {
    let desk = Desk::new();
    let storage = script("kafka-storage.sh");
    let info = ["info", "-c", "server.properties"];
    let (code, out, _) = desk.run(&storage, &info);
    assert!(code == 1 && out.contains("does not exist"), "{out}");
    let id = "-written-by-hand";
    let format = [
        "format",
        "--standalone",
        "--release-version=3.9",
        "-t",
        id,
        "-c",
        "server.properties",
    ];
    let (code, out, error) = desk.run(&storage, &format);
    assert_eq!(code, 0, "{error}");
    assert!(out.starts_with("Formatted"), "{out}");
    assert!(out.contains("no effect"), "{out}");
    let (code, out, _) = desk.run(&storage, &info);
    let found = format!("Found metadata: {{cluster.id={id}, directory.id=");
    assert!(code == 0 && out.contains(&found), "{out}");
    let (code, _, error) = desk.run(&storage, &format);
    assert_eq!(code, 1);
    assert!(error.contains("is formatted already"), "{error}");
    let again: Vec<_> = format.into_iter().chain(["--ignore-formatted"]).collect();
    assert_eq!(desk.run(&storage, &again).0, 0);
    let other = again.iter().map(|it| if *it == id { "other" } else { it });
    let (code, _, error) = desk.run(&storage, &other.collect::<Vec<_>>());
    assert!(code == 1 && error.contains("another cluster"), "{error}");

    let start = script("kafka-server-start.sh");
    let (code, _, error) = desk.run(&start, &["-daemon", "server.properties"]);
    assert_eq!(code, 0, "{error}");
    let ask = ["cluster-id", "--bootstrap-server", &desk.address];
    let (_, out, error) = desk.run(&script("kafka-cluster.sh"), &ask);
    assert!(out.contains(id), "{out}{error}");
}

#[test]
fn several_nodes_are_not_formatted_before_somebody_says_who_begins() {
    let desk = Desk::new();
    let file = desk.directory.path().join("server.properties");
    let one = fs::read_to_string(&file).unwrap();
    let three = one.replace("\nadmin", ",CONTROLLER://127.0.0.1:19093\nadmin")
        + "controller.quorum.bootstrap.servers=127.0.0.1:19093,127.0.0.1:19096\n";
    fs::write(file, three).unwrap();
    let storage = script("kafka-storage.sh");
    let id = "MkU3OEVBNTcwNTJENDM2QA";
    let format = ["format", "-t", id, "-c", "server.properties"];
    let (code, _, error) = desk.run(&storage, &format);
    assert_eq!(code, 1);
    assert!(error.contains("--initial-controllers"), "{error}");

    for (voters, expected) in [("2", 1), ("1", 0)] {
        let voters = format!("{voters}@127.0.0.1:19093:{id}");
        let begin = ["--initial-controllers", &voters];
        let with_voters: Vec<_> = format.into_iter().chain(begin).collect();
        let (code, _, error) = desk.run(&storage, &with_voters);
        assert_eq!(code, expected, "{error}");
    }
}
