//! Reads a compacted topic with every client, in small fetches. All must get the same table.
//!
//! Compaction leaves gaps, and batches without records. Each client has its own way to trip there.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, port::first_free, process::wait_at_most, server};

use super::{
    client::{self, Build, Program},
    execution::{CANNOT, CASE_LIMIT},
};
use crate::{layout::Layout, workspace};

/// A reader ends after this many keys that begin with `end-`. They reach every partition.
const MARKS: usize = 64;

const TOPIC: &str = "prices";
const LARGE_BYTES: usize = 300_000;

/// The size of the last value of each key that has one.
type Table = BTreeMap<String, i64>;

/// The programs of the clients that can run on this machine.
#[derive(Debug)]
pub(crate) struct Readers {
    programs: Vec<(String, Program)>,
    odradek: PathBuf,
    folder: PathBuf,
}

impl Readers {
    /// Builds the clients with these ids, or all. It may need the network.
    pub(crate) fn build(ids: &[String]) -> anyhow::Result<Self> {
        let folder = workspace::target_folder("compat/tables")?;
        let mut programs = Vec::new();
        for client in client::find_readers(ids)? {
            match client.build(&folder)? {
                Build::Ready(program) => programs.push((client.id, program)),
                Build::Skipped(reason) => println!("skipped: {}: {reason}", client.id),
            }
        }
        Ok(Self {
            programs,
            odradek: workspace::build_debug("odradek")?,
            folder,
        })
    }

    /// Marks the end of the topic, and returns the table on which all clients agree.
    pub(crate) fn read(&self, cluster: &Cluster, topic: &str) -> anyhow::Result<Table> {
        let marks = (0..MARKS).map(|it| (format!("end-{it}"), 1));
        self.write(cluster, topic, &marks.collect(), "enable.idempotence=true")?;
        let mut agreed: Option<(&str, Table)> = None;
        for (id, program) in &self.programs {
            let log = self.folder.join(id);
            let read = read(program, cluster, topic, &log);
            let Some(table) = read.with_context(|| format!("{id}: see {}.err", log.display()))?
            else {
                continue;
            };
            println!("{id} has read {} keys of {topic}", table.len());
            let (first, expected) = agreed.get_or_insert_with(|| (id, table.clone()));
            ensure!(table == *expected, "{id} and {first} have different tables");
        }
        Ok(agreed.context("no client can run")?.1)
    }

    /// Writes values of these sizes. Size 0 is a tombstone.
    fn write(
        &self,
        cluster: &Cluster,
        topic: &str,
        records: &Table,
        setting: &str,
    ) -> anyhow::Result<()> {
        let mut lines = String::new();
        for (key, size) in records {
            let value = if *size == 0 {
                "null".to_owned()
            } else {
                "x".repeat(*size as usize)
            };
            writeln!(lines, "{key}\t{value}")?;
        }
        let input = self.folder.join("input");
        fs::write(&input, lines)?;
        let words = format!(
            "console-producer --topic {topic} --command-property {setting} \
             --reader-property parse.key=true --reader-property null.marker=null"
        );
        workspace::output(self.tool(cluster, &words).stdin(fs::File::open(input)?)).map(drop)
    }

    fn tool(&self, cluster: &Cluster, words: &str) -> Command {
        let mut command = Command::new(&self.odradek);
        command.args(words.split_whitespace());
        command.args(["--bootstrap-server", &cluster.bootstrap_servers()]);
        command
    }
}

/// `None` if the client has no such reader.
fn read(
    program: &Program,
    cluster: &Cluster,
    topic: &str,
    log: &Path,
) -> anyhow::Result<Option<Table>> {
    let output = log.with_extension("out");
    let mut command = program.command();
    command
        .args([&cluster.bootstrap_servers(), topic, "table"])
        .stdout(fs::File::create(&output)?)
        .stderr(fs::File::create(log.with_extension("err"))?)
        .process_group(0);
    let status = wait_at_most(command.spawn()?, CASE_LIMIT)?.context("the reader has stalled")?;
    if status.code() == Some(CANNOT) {
        return Ok(None);
    }
    ensure!(status.success(), "the reader has ended with {status}");
    let printed = fs::read_to_string(output)?;
    let records = printed.lines().filter_map(|line| {
        let (key, size) = line.rsplit_once(' ')?;
        Some((key.to_owned(), size.parse().ok()?))
    });
    let mut table = Table::new();
    table.extend(records);
    table.retain(|key, size| 0 < *size && !key.starts_with("end-"));
    Ok(Some(table))
}

/// Compacts a topic with large records, tombstones and both kinds of producers, while each broker
/// restarts.
pub(super) fn run(ids: &[String], port: u16) -> anyhow::Result<()> {
    let _lock = workspace::lock("compat/tables")?;
    let readers = Readers::build(ids)?;
    let load = workspace::build_debug("odradek-load")?;
    let program = server::Program::Odradek(workspace::build_debug("odradek-broker")?);
    let folder = readers.folder.join("cluster");
    let settings = [
        "log.cleaner.backoff.ms=200",
        "group.initial.rebalance.delay.ms=0",
    ];
    let mut cluster = Cluster::start(&program, &folder, first_free(port, 9)?, 3, &settings)?;
    let create = format!(
        "topics --create --topic {TOPIC} --partitions 3 --replication-factor 3 --config \
         cleanup.policy=compact --config segment.ms=200 --config min.cleanable.dirty.ratio=0.01"
    );
    workspace::output(&mut readers.tool(&cluster, &create))?;
    let mut expected = Table::new();
    for round in 0..12 {
        let sizes = [1 + round, LARGE_BYTES + round, 0, 2000];
        let records = (0..12).map(|key| (format!("key-{key}"), sizes[(key + round) % 4] as i64));
        let mut records: Table = records.collect();
        records.extend((round % 5 == 0).then(|| (format!("once-{round}"), 10)));
        let setting = format!("enable.idempotence={}", round % 2 == 0);
        readers.write(&cluster, TOPIC, &records, &setting)?;
        expected.extend(records);
        if let Some(id) = [2, 5, 8].iter().position(|it| *it == round) {
            let id = cluster.ids()[id];
            cluster.terminate(id)?;
            cluster.spawn(id)?;
            cluster.wait_until_ready(id)?;
            Layout::heal(&load, &mut cluster)?;
        }
        thread::sleep(Duration::from_millis(400));
    }
    expected.retain(|_, size| 0 < *size);
    let table = readers.read(&cluster, TOPIC)?;
    ensure!(
        table == expected,
        "the clients have {table:?} for {expected:?}"
    );
    let (id, _) = readers.programs.last().context("a client has read it")?;
    let printed = fs::read_to_string(readers.folder.join(id).with_extension("out"))?;
    ensure!(
        printed.lines().count() < MARKS + 100,
        "the topic was not compacted"
    );
    cluster.check_logs()?;
    cluster.delete_data()
}
