//! Runs the commands of two pages as printed. The script of each page plays the applications, calls
//! the page's blocks of commands, and checks their effects. A block that never ran is a failure.

use std::{
    fs::{self, File},
    os::unix::{fs::symlink, process::CommandExt},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, ensure};
use odradek_harness::proxy::Proxy;
use odradek_harness::{
    cluster::Cluster,
    process,
    server::{Program, more_listeners},
};

use super::source::{Kind, SETTINGS};
use crate::{credentials::Credentials, workspace};

const SCRIPT_LIMIT: Duration = Duration::from_mins(20);

/// The tests are super users on the plaintext listeners.
const AUTHORIZER: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// As between Europe and Australia.
const ROUND_TRIP: Duration = Duration::from_millis(250);

/// The default of Amazon MSK, and a retention that is at work within seconds.
const LIVED_IN: &[&str] = &[
    "allow.everyone.if.no.acl.found=true",
    "log.initial.task.delay.ms=1000",
    "log.retention.check.interval.ms=1000",
];

pub(super) fn migration(kind: Kind, folder: &Path, port: u16) -> anyhow::Result<()> {
    let mirrors = folder.join("mirrors");
    let security = secure_listener(kind, &Credentials::make(&mirrors)?, port)?;
    let link = Proxy::to(port + 2, ROUND_TRIP)?;
    let distant = link.port();
    let own = port + 2;
    let listener = |port| format!("SASL_SSL://127.0.0.1:{port}");
    let advertised = |line: &str| {
        let port = if line.starts_with("advertised.") {
            distant
        } else {
            own
        };
        line.replace(&listener(own), &listener(port))
    };
    let security = security
        .lines()
        .map(advertised)
        .collect::<Vec<_>>()
        .join("\n");
    let settings = [AUTHORIZER, LIVED_IN, &[security.as_str()]].concat();
    let source = kind.start(&folder.join("source"), port, 1, &settings)?;
    let config_dir = format!("mirror.config.dir={}", mirrors.display());
    let settings = [AUTHORIZER, &[LIVED_IN[0], config_dir.as_str()]].concat();
    let target = start_odradek(&folder.join("target"), port + 9, &settings)?;
    let variables = [
        ("KAFKA", format!("127.0.0.1:{distant}")),
        ("KAFKA_PLAINTEXT", source.servers()),
        ("ODRADEK", target.bootstrap_servers()),
        ("MIRRORS", mirrors.display().to_string()),
    ];
    play("docs/from-kafka.md", "migration.sh", folder, &variables)?;
    target.check_logs()
}

pub(super) fn standby(folder: &Path, port: u16) -> anyhow::Result<()> {
    let east = start_odradek(&folder.join("east"), port, &[])?;
    let west = start_odradek(&folder.join("west"), port + 9, &[])?;
    let pid = east.pids().next().context("the broker runs")?;
    let variables = [
        ("EAST", east.bootstrap_servers()),
        ("EAST_PID", pid.to_string()),
        ("WEST", west.bootstrap_servers()),
    ];
    play(
        "docs/operations/standby.md",
        "standby.sh",
        folder,
        &variables,
    )?;
    east.check_logs()?;
    west.check_logs()
}

fn start_odradek(folder: &Path, port: u16, settings: &[&str]) -> anyhow::Result<Cluster> {
    let program = Program::Odradek(workspace::build_debug("odradek-broker")?);
    Cluster::start(&program, folder, port, 1, &[SETTINGS, settings].concat())
}

/// Kafka's settings for TLS and SCRAM on `port + 2`.
fn secure_listener(kind: Kind, credentials: &Credentials, port: u16) -> anyhow::Result<String> {
    // Kafka 2.8 reads no PEM file whose key is unencrypted.
    let pem = credentials.path("broker.pem");
    let keystore = credentials.path("broker.p12");
    let mut openssl = Command::new("openssl");
    openssl.args(["pkcs12", "-export", "-passout", "pass:secret"]);
    workspace::output(openssl.args(["-in", &pem, "-out", &keystore]))?;
    let listeners = more_listeners(port, &["SASL_SSL"], kind == Kind::Kraft).join("\n");
    let authorizer = match kind {
        Kind::Kraft => "",
        Kind::Zookeeper => "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
    };
    Ok(format!(
        "{listeners}\n{authorizer}\nssl.keystore.type=PKCS12\nssl.keystore.location={keystore}\n\
         ssl.keystore.password=secret\nsasl.enabled.mechanisms=SCRAM-SHA-512\n\
         listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;"
    ))
}

fn play(
    page: &str,
    script: &str,
    folder: &Path,
    variables: &[(&str, String)],
) -> anyhow::Result<()> {
    let blocks = blocks(&workspace::read(page)?);
    let file = |number: usize| folder.join(format!("{number}.block"));
    for (number, block) in blocks.iter().enumerate() {
        fs::write(file(number), block)?;
    }
    symlink(workspace::root().join("bin"), folder.join("bin"))?;
    let tool = workspace::build_debug("odradek")?;
    let log = File::create(folder.join("commands.log"))?;
    let mut bash = Command::new("bash");
    bash.arg(workspace::root().join("xtask/rigs/src/mirror").join(script))
        .current_dir(folder)
        .envs(variables.iter().cloned())
        .env(
            "ODRADEK_BIN_DIR",
            tool.parent().context("find the programs")?,
        )
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0);
    let status = process::wait_at_most(bash.spawn()?, SCRIPT_LIMIT)?;
    ensure!(
        status.is_some_and(|it| it.success()),
        "{page} failed: see the end of commands.log"
    );
    for (number, block) in blocks.iter().enumerate() {
        let has_run = file(number).with_extension("ran").exists();
        ensure!(has_run, "{script} leaves out these commands:\n{block}");
    }
    Ok(())
}

/// The indented paragraphs of a page.
fn blocks(page: &str) -> Vec<String> {
    let block = |paragraph: &str| -> Option<String> {
        let lines = paragraph.split_inclusive('\n');
        lines.map(|line| line.strip_prefix("    ")).collect()
    };
    page.split("\n\n").filter_map(block).collect()
}
