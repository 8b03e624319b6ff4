//! One group of three different clients. With every assignor, every record must be read, and no
//! partition may have two readers.
//!
//! Java, librdkafka and this project's client share the partitions of one topic while a producer
//! writes into it. They join and leave one after the other. Each program has a mode for this test:
//! it prints its assignment and the records that it reads, and leaves when its standard input ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    fs::File,
    io::{BufRead, BufReader, BufWriter, Write},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use odradek_harness::process::wait_at_most;

use super::{
    client::{GROUP_PROTOCOL, Program},
    execution::CaseOutcome,
};
use crate::workspace;

/// The folders of the clients that are in the group; the last one also writes.
pub(super) const CLIENTS: [&str; 3] = ["java", "librdkafka", "odradek"];

/// The assignors, by the names that all three clients know.
const ASSIGNORS: [&str; 3] = ["range", "roundrobin", "cooperative-sticky"];

/// The cases that change the protocol of the group, each with the assignor of its classic members.
pub(super) const CONVERSIONS: [(&str, &str); 2] = [
    ("range and the new protocol", "range"),
    (
        "cooperative-sticky and the new protocol",
        "cooperative-sticky",
    ),
];

/// The names of all cases, in the order of their outcomes.
pub(super) fn cases() -> Vec<&'static str> {
    ASSIGNORS
        .into_iter()
        .chain(CONVERSIONS.map(|(name, _)| name))
        .collect()
}

const PARTITIONS: usize = 6;

/// The time limit for a change of the group, for the remaining records, and for a member to end.
const PATIENCE: Duration = Duration::from_mins(1);

/// The group is stable after this time without a change. It covers several heartbeats.
const STABLE_AFTER: Duration = Duration::from_secs(2);

/// A partition may seem to have two readers for this time, because we read the outputs of the
/// programs one after the other. A longer overlap is real.
const OVERLAP_MAX: Duration = Duration::from_secs(1);

/// A member joins or leaves. Its name is that of its client, after `new-` for the new protocol.
#[derive(Debug, Clone, Copy)]
pub(super) enum Change {
    Joins(&'static str),
    Leaves(&'static str),
    /// The member does not tell the group, so its session must expire.
    Dies(&'static str),
}

const CHANGES: [Change; 9] = [
    Change::Joins("java"),
    Change::Joins("librdkafka"),
    Change::Joins("odradek"),
    Change::Leaves("java"),
    Change::Leaves("librdkafka"),
    Change::Joins("java"),
    Change::Leaves("odradek"),
    Change::Joins("odradek"),
    Change::Dies("java"),
];

/// Runs all changes once for each assignor, in parallel.
pub(super) fn run(
    programs: &BTreeMap<&'static str, Program>,
    bootstrap: &str,
    logs: &Path,
) -> Vec<CaseOutcome> {
    thread::scope(|scope| {
        let runs = ASSIGNORS.map(|assignor| {
            scope.spawn(move || Group::new(programs, bootstrap, logs, assignor)?.play())
        });
        let outcomes = runs.into_iter().map(|run| match run.join() {
            Ok(Ok(())) => CaseOutcome::Passed,
            Ok(Err(error)) => CaseOutcome::Failed(format!("{error:#}")),
            Err(_) => CaseOutcome::Failed("it panicked".to_owned()),
        });
        outcomes.collect()
    })
}

/// A partition and an offset.
type RecordPosition = (u32, u64);

/// One line of a program's output.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    /// `= 0 1 2`: the partitions that the program reads from now on.
    Assigned(BTreeSet<u32>),
    /// `2:17`: a record that the program has read or written.
    Record(RecordPosition),
}

/// A program's name with one of its lines, or with `None` at the end of its output.
type Event = (&'static str, Option<Line>);

pub(super) struct Group<'a> {
    programs: &'a BTreeMap<&'static str, Program>,
    bootstrap: &'a str,
    logs: &'a Path,
    assignor: &'static str,
    events: Receiver<Event>,
    sender: Sender<Event>,
    running: BTreeMap<&'static str, Child>,
    /// The output of all programs with their names. It helps to find a lost record.
    log: BufWriter<File>,
    seen: Seen,
}

/// The state that the programs have reported so far.
#[derive(Debug, Default)]
struct Seen {
    assigned: BTreeMap<&'static str, BTreeSet<u32>>,
    /// The time of the last change of an assignment.
    unchanged_since: Option<Instant>,
    /// The time since which some partition has two readers.
    overlapping_since: Option<Instant>,
    written: BTreeSet<RecordPosition>,
    read: BTreeSet<RecordPosition>,
}

/// The name of the program that writes. It differs from the names of the members.
const WRITER: &str = "writer";

impl<'a> Group<'a> {
    pub(super) fn new(
        programs: &'a BTreeMap<&'static str, Program>,
        bootstrap: &'a str,
        logs: &'a Path,
        assignor: &'static str,
    ) -> anyhow::Result<Self> {
        let (sender, events) = mpsc::channel();
        let log = File::create(logs.join(format!("{assignor}.events")))?;
        Ok(Self {
            programs,
            bootstrap,
            logs,
            assignor,
            events,
            sender,
            running: BTreeMap::new(),
            log: BufWriter::new(log),
            seen: Seen::default(),
        })
    }

    fn play(mut self) -> anyhow::Result<()> {
        self.start_writer()?;
        for change in CHANGES {
            self.change(change)?;
        }
        self.finish()
    }

    pub(super) fn start_writer(&mut self) -> anyhow::Result<()> {
        self.start(WRITER, "odradek", "mixed-writer")
    }

    /// Makes the change, and waits until the group is stable.
    pub(super) fn change(&mut self, change: Change) -> anyhow::Result<()> {
        match change {
            Change::Joins(name) => self.start(name, name, &format!("mixed-{}", self.assignor))?,
            Change::Leaves(name) => self.leave(name)?,
            Change::Dies(name) => self.kill(name)?,
        }
        self.settle().with_context(|| format!("when {change}"))
    }

    /// The type of the group and the id of its coordinator. Waits until there is a coordinator.
    pub(super) fn describe(&self) -> anyhow::Result<(String, i32)> {
        let line = workspace::output(&mut self.command("java", "mixed-describe")?)?;
        let (group_type, id) = line.split_once(' ').context("describe the group")?;
        Ok((group_type.to_owned(), id.trim().parse()?))
    }

    /// Checks that every record is read, and ends the programs.
    pub(super) fn finish(mut self) -> anyhow::Result<()> {
        self.leave(WRITER)?;
        self.read_everything()?;
        for client in CLIENTS {
            if self.running.contains_key(client) {
                self.leave(client)?;
            }
        }
        Ok(())
    }

    fn command(&self, member: &str, mode: &str) -> anyhow::Result<Command> {
        let (client, protocol) = match member.strip_prefix("new-") {
            Some(client) => (client, "consumer"),
            None => (member, "classic"),
        };
        let mut command = self.programs.get(client).context("it was built")?.command();
        command.env(GROUP_PROTOCOL, protocol);
        command.args([self.bootstrap, &format!("mixed-{}", self.assignor), mode]);
        Ok(command)
    }

    fn start(&mut self, name: &'static str, member: &str, mode: &str) -> anyhow::Result<()> {
        let mut command = self.command(member, mode)?;
        let log = self.logs.join(format!("{}-{name}.err", self.assignor));
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(log)?)
            .process_group(0)
            .spawn()
            .with_context(|| format!("start {command:?}"))?;
        let output = child.stdout.take().context("it is piped")?;
        let sender = self.sender.clone();
        thread::spawn(move || forward(name, output, &sender));
        self.running.insert(name, child);
        if name != WRITER {
            self.seen.assigned.insert(name, BTreeSet::new());
        }
        self.seen.unchanged_since = Some(Instant::now());
        Ok(())
    }

    /// Closes a program's input and waits until it exits successfully.
    fn leave(&mut self, name: &'static str) -> anyhow::Result<()> {
        let mut child = self.running.remove(name).context("it runs")?;
        drop(child.stdin.take());
        self.drain(name)?;
        let status = wait_at_most(child, PATIENCE)?;
        ensure!(
            status.is_some_and(|status| status.success()),
            "{name} did not exit cleanly: {status:?}"
        );
        self.forget(name);
        Ok(())
    }

    fn kill(&mut self, name: &'static str) -> anyhow::Result<()> {
        let mut child = self.running.remove(name).context("it runs")?;
        child.kill()?;
        child.wait()?;
        self.drain(name)?;
        self.forget(name);
        Ok(())
    }

    fn forget(&mut self, name: &str) {
        self.seen.assigned.remove(name);
        self.seen.unchanged_since = Some(Instant::now());
        self.seen.look_for_overlap(Instant::now());
    }

    /// Reads output until the output of that program ends.
    fn drain(&mut self, name: &str) -> anyhow::Result<()> {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            match self.events.recv_timeout(STABLE_AFTER) {
                Ok((from, None)) if from == name => return Ok(()),
                Ok((from, None)) => bail!("{from} ended early"),
                Ok((from, Some(line))) => self.take(from, line)?,
                Err(_) => {}
            }
        }
        bail!("{name} does not exit")
    }

    /// Waits until all partitions are assigned evenly and the group is stable.
    pub(super) fn settle(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            self.listen()?;
            let now = Instant::now();
            if self.seen.is_stable(now) && self.seen.is_shared() {
                return Ok(());
            }
            ensure!(
                now < deadline,
                "the group does not become stable: {:?}",
                self.seen.assigned
            );
        }
    }

    fn read_everything(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let missing = self.seen.written.difference(&self.seen.read);
            let count = missing.clone().count();
            let first = missing.min();
            if count == 0 {
                ensure!(!self.seen.written.is_empty(), "nothing was written");
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "{count} of {} records were not read, the first is {first:?}",
                self.seen.written.len()
            );
            self.listen()?;
        }
    }

    fn take(&mut self, from: &'static str, line: Line) -> anyhow::Result<()> {
        writeln!(self.log, "{from}: {line:?}")?;
        self.seen.take(from, line, Instant::now());
        Ok(())
    }

    /// Reads the next line of output, if one arrives soon.
    fn listen(&mut self) -> anyhow::Result<()> {
        match self.events.recv_timeout(Duration::from_millis(100)) {
            Ok((from, None)) => bail!("{from} ended early"),
            Ok((from, Some(line))) => self.take(from, line)?,
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {}
        }
        self.seen.check_overlap(Instant::now())
    }
}

impl Drop for Group<'_> {
    fn drop(&mut self) {
        for child in self.running.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Seen {
    fn take(&mut self, from: &'static str, line: Line, now: Instant) {
        match line {
            Line::Record(place) if from == WRITER => {
                self.written.insert(place);
            }
            Line::Record(place) => {
                self.read.insert(place);
            }
            Line::Assigned(partitions) => {
                self.assigned.insert(from, partitions);
                self.unchanged_since = Some(now);
                self.look_for_overlap(now);
            }
        }
    }

    fn look_for_overlap(&mut self, now: Instant) {
        self.overlapping_since = match self.overlapping_since {
            _ if !self.overlaps() => None,
            None => Some(now),
            since => since,
        };
    }

    /// The number of assigned partitions. A partition with two readers counts twice.
    fn assigned_count(&self) -> usize {
        self.assigned.values().map(BTreeSet::len).sum()
    }

    fn overlaps(&self) -> bool {
        let different: BTreeSet<_> = self.assigned.values().flatten().collect();
        different.len() < self.assigned_count()
    }

    fn check_overlap(&self, now: Instant) -> anyhow::Result<()> {
        let lasts = |since| OVERLAP_MAX < now.duration_since(since);
        ensure!(
            !self.overlapping_since.is_some_and(lasts),
            "a partition has two readers: {:?}",
            self.assigned
        );
        Ok(())
    }

    fn is_stable(&self, now: Instant) -> bool {
        let lasts = |since| STABLE_AFTER <= now.duration_since(since);
        self.unchanged_since.is_some_and(lasts)
    }

    /// Whether every partition has one reader, and every member has an equal share.
    fn is_shared(&self) -> bool {
        let fair = PARTITIONS.checked_div(self.assigned.len());
        !self.overlaps()
            && self.assigned_count() == PARTITIONS
            && self.assigned.values().all(|it| Some(it.len()) == fair)
    }
}

/// Forwards a program's lines until it ends.
fn forward(name: &'static str, output: ChildStdout, sender: &Sender<Event>) {
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    for line in lines.filter_map(|line| parse(&line)) {
        if sender.send((name, Some(line))).is_err() {
            return;
        }
    }
    // The receiver is gone if the run has failed.
    let _ = sender.send((name, None));
}

/// Returns `None` for all other output of a program.
fn parse(line: &str) -> Option<Line> {
    if let Some(partitions) = line.strip_prefix('=') {
        let partitions = partitions.split_whitespace().map(str::parse);
        return Some(Line::Assigned(partitions.collect::<Result<_, _>>().ok()?));
    }
    let (partition, offset) = line.split_once(':')?;
    Some(Line::Record((
        partition.parse().ok()?,
        offset.parse().ok()?,
    )))
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joins(client) => write!(f, "{client} joins"),
            Self::Leaves(client) => write!(f, "{client} leaves"),
            Self::Dies(client) => write!(f, "{client} dies"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned(seen: &mut Seen, from: &'static str, line: &str, at: Instant) {
        seen.take(from, parse(line).expect("a line of a program's"), at);
    }

    #[test]
    fn lines_are_assignments_or_records() {
        assert_eq!(parse("= 3 1"), Some(Line::Assigned([1, 3].into())));
        assert_eq!(parse("="), Some(Line::Assigned([].into())));
        assert_eq!(parse("2:17"), Some(Line::Record((2, 17))));
        assert_eq!(parse("WARNING: something"), None);
    }

    #[test]
    fn partitions_are_shared_when_each_has_one_reader_and_everybody_some() {
        let mut seen = Seen::default();
        let now = Instant::now();
        assigned(&mut seen, "java", "= 0 1 2 3 4 5", now);
        assert!(seen.is_shared());
        assigned(&mut seen, "odradek", "=", now);
        assert!(!seen.is_shared());
        assigned(&mut seen, "odradek", "= 3 4 5", now);
        assert!(!seen.is_shared());
        assigned(&mut seen, "java", "= 0 1 2", now);
        assert!(seen.is_shared() && !seen.is_stable(now));
        assert!(seen.is_stable(now + STABLE_AFTER));
    }

    #[test]
    fn two_readers_are_a_failure_as_soon_as_it_lasts() {
        let mut seen = Seen::default();
        let now = Instant::now();
        assigned(&mut seen, "java", "= 0 1", now);
        assigned(&mut seen, "odradek", "= 1", now);
        assert!(seen.check_overlap(now).is_ok());
        let later = now + OVERLAP_MAX + Duration::from_millis(1);
        assert!(seen.check_overlap(later).is_err());
        assigned(&mut seen, "java", "= 0", later);
        assert!(seen.check_overlap(later).is_ok());
    }

    #[test]
    fn the_groups_part_evenly_after_every_change() {
        let mut members = 0_usize;
        for change in CHANGES {
            match change {
                Change::Joins(_) => members += 1,
                Change::Leaves(_) | Change::Dies(_) => members -= 1,
            }
            assert_eq!(PARTITIONS % members, 0, "{change}");
        }
    }
}
