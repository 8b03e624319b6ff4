//! Groups during an upgrade: their offsets must stay, and all protocols must work afterwards.
//!
//! One classic group reads all the time. Its next commit would hide a lost offset. So each stage
//! also leaves a group without members, whose offsets must never change.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::process::Running;

use crate::{witness::TOPIC, workspace};

const RUNNING: &str = "running";

/// The number of records that a short-lived consumer reads.
const FEW: usize = 100;

/// How long a consumer may need for its first record or its next commit.
const PROGRESS_LIMIT: Duration = Duration::from_mins(2);

/// An offset for each partition.
type Offsets = BTreeMap<i32, i64>;

#[derive(Debug, Clone, Copy)]
enum Protocol {
    Classic,
    Consumer,
    Share,
}

/// The groups that read the topic of the witness.
pub(super) struct Groups {
    clients: Clients,
    member: Running,
    /// The file with the position of each record that `member` has read.
    read: PathBuf,
    /// The offsets of the running group at the last check.
    committed: Offsets,
    resting: BTreeMap<String, Offsets>,
}

impl Groups {
    /// Starts the running group, and waits for its first commit. `tools` is the program `odradek`.
    pub(super) fn begin(tools: &Path, servers: String, folder: &Path) -> anyhow::Result<Self> {
        let clients = Clients {
            tools: tools.to_owned(),
            servers,
        };
        let read = folder.join("group-records.txt");
        let mut member = clients.consumer(RUNNING, Protocol::Classic);
        member.args(["--command-property", "auto.commit.interval.ms=200"]);
        member
            .stdout(File::create(&read)?)
            .stderr(File::create(folder.join("group-errors.txt"))?);
        let mut groups = Self {
            clients,
            member: Running::start("the member of the running group", &mut member)?,
            read,
            committed: Offsets::new(),
            resting: BTreeMap::new(),
        };
        groups.check()?;
        Ok(groups)
    }

    /// Checks all offsets, and leaves one more group without members.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        for (group, before) in &self.resting {
            let now = self.clients.offsets(group)?;
            ensure!(now == *before, "{group} had {before:?}, and has {now:?}");
        }
        let group = format!("resting-{}", self.resting.len());
        self.clients.read(&group, Protocol::Classic)?;
        let offsets = self.clients.offsets(&group)?;
        ensure!(count(&offsets) == FEW, "{group} has committed {offsets:?}");
        self.resting.insert(group, offsets);
        self.wait_for_commit()
    }

    fn wait_for_commit(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + PROGRESS_LIMIT;
        let mut first = None;
        loop {
            self.member.check_alive()?;
            let before = &self.committed;
            let now = self.clients.offsets(RUNNING)?;
            let is_kept = before.iter().all(|(at, old)| Some(old) <= now.get(at));
            ensure!(is_kept, "{RUNNING} went back from {before:?} to {now:?}");
            let records = count(&now);
            self.committed = now;
            if *first.get_or_insert(records) < records {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "{RUNNING} commits nothing");
            sleep(Duration::from_millis(200));
        }
    }

    /// Checks the records of the running group, and that the new protocols work.
    pub(super) fn conclude(&mut self) -> anyhow::Result<()> {
        self.member.kill_now()?;
        let printed = fs::read_to_string(&self.read)?;
        // The last line may be incomplete.
        let (lines, _) = printed.rsplit_once('\n').context("no record was read")?;
        let mut next = Offsets::new();
        for (partition, offset) in positions(lines)? {
            // A member that has lost its session repeats the records since its last commit.
            let expected = next.insert(partition, offset + 1).unwrap_or(0);
            let follows = (expected.min(1)..=expected).contains(&offset);
            ensure!(
                follows,
                "{RUNNING} read {TOPIC}-{partition} at {offset}, not at {expected}"
            );
        }
        // The old program has written the offsets of this group.
        let (group, mut offsets) = self.resting.pop_first().context("no group rests")?;
        for (partition, offset) in self.clients.read(&group, Protocol::Consumer)? {
            let expected = offsets.insert(partition, offset + 1).unwrap_or(0);
            ensure!(
                offset == expected,
                "{group} read {TOPIC}-{partition} at {offset}, not at {expected}"
            );
        }
        let committed = self.clients.offsets(&group)?;
        ensure!(
            count(&committed) == 2 * FEW,
            "{group} has committed {committed:?}"
        );
        self.clients.read("queue", Protocol::Share)?;
        println!(
            "a classic group read {} records; no offset was lost; the new protocols work",
            count(&next)
        );
        Ok(())
    }
}

/// Our command-line tools, for one cluster.
struct Clients {
    tools: PathBuf,
    servers: String,
}

impl Clients {
    fn tool(&self, name: &str, group: &str) -> Command {
        let mut tool = Command::new(&self.tools);
        tool.args([name, "--bootstrap-server", &self.servers, "--group", group]);
        tool
    }

    /// A consumer that prints the position of each record.
    fn consumer(&self, group: &str, protocol: Protocol) -> Command {
        let (name, flags): (_, &[_]) = match protocol {
            Protocol::Classic => ("console-consumer", &["--from-beginning"]),
            Protocol::Consumer => (
                "console-consumer",
                &[
                    "--from-beginning",
                    "--command-property=group.protocol=consumer",
                ],
            ),
            Protocol::Share => ("console-share-consumer", &[]),
        };
        let mut tool = self.tool(name, group);
        tool.args(["--topic", TOPIC]).args(flags);
        for property in ["partition=true", "offset=true", "value=false"] {
            tool.args(["--formatter-property", &format!("print.{property}")]);
        }
        tool
    }

    fn brief_consumer(&self, group: &str, protocol: Protocol) -> Command {
        let mut tool = self.consumer(group, protocol);
        tool.args(["--max-messages", &FEW.to_string()]);
        tool.args(["--timeout-ms", &PROGRESS_LIMIT.as_millis().to_string()]);
        tool
    }

    /// Joins the group, reads [`FEW`] records, commits and leaves.
    fn read(&self, group: &str, protocol: Protocol) -> anyhow::Result<Vec<(i32, i64)>> {
        let output = self.brief_consumer(group, protocol).output()?;
        let read = positions(&String::from_utf8_lossy(&output.stdout))?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(read.len() == FEW, "{group} read too little: {error}");
        Ok(read)
    }

    fn offsets(&self, group: &str) -> anyhow::Result<Offsets> {
        let table = workspace::output(self.tool("consumer-groups", group).arg("--describe"))?;
        // The columns begin with GROUP, TOPIC, PARTITION and CURRENT-OFFSET.
        let rows = table.lines().filter_map(|line| {
            let mut cells = line.split_whitespace().skip(2);
            Some((cells.next()?.parse().ok()?, cells.next()?.parse().ok()?))
        });
        Ok(rows.collect())
    }
}

/// The number of records below these offsets.
fn count(offsets: &Offsets) -> usize {
    offsets.values().sum::<i64>().try_into().unwrap_or(0)
}

/// The partition and the offset in each line of a consumer.
fn positions(printed: &str) -> anyhow::Result<Vec<(i32, i64)>> {
    let position = |line: &str| {
        let (partition, offset) = line.strip_prefix("Partition:")?.split_once("\tOffset:")?;
        Some((partition.parse().ok()?, offset.trim().parse().ok()?))
    };
    printed
        .lines()
        .map(|line| position(line).with_context(|| format!("understand {line:?}")))
        .collect()
}
