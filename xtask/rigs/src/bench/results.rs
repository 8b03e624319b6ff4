//! The results of one command as JSON, and the parts of the documents that are made from them.
//!
//! **Invariant:** the figures in the README, in docs/benchmarks.md and in the charts all come from
//! docs/benchmarks.json. A missing figure is shown as missing, and is no error.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::{
    charts, commits,
    limit::{LIMIT, TLS_LIMIT},
    loads::{
        CPU_PER_GB, CPU_SHARE, FREEZE, LARGE_BATCHES, LATENCY, LEADER_KILL, MEGABYTES_PER_SECOND,
        MEMORY, NEW_CLUSTER, PAUSE, SINGLE_RECORDS, TAIL_LATENCY, WIDE_BATCHES,
    },
    report::{
        COMPILER, Figures, MACHINE, OTHERS, SHORT_OF_CPU_PERCENT, THROUGHPUT, Table, short, spread,
    },
    slow_disks::{HEAVY_RATE, ONE_SLOW},
    sustained, synced,
};
use crate::{markdown, peer, statistics::median, workspace};

const RESULTS: &str = "docs/benchmarks.json";
const BEGIN: &str = "<!-- Written by `cargo xtask docs` from docs/benchmarks.json, from here -->";

/// The lines of the README: title, row, figure and unit. They are the figures by which people
/// choose a broker, and each one in which Kafka is better.
#[rustfmt::skip]
const HEADLINES: [(&str, &str, &str, &str); 10] = [
    ("produce throughput, a burst that fits into the page cache, batches of 1 MB", LARGE_BATCHES, THROUGHPUT, "MB/s"),
    ("sustained writes of all replicas under a memory limit, one run", sustained::TITLE, sustained::RATE, "MB/s"),
    ("produce throughput, TLS, 600 partitions, batches of 16 KiB", WIDE_BATCHES, THROUGHPUT, "MB/s"),
    ("produce latency of single records, p50", SINGLE_RECORDS, LATENCY, "ms"),
    ("latency beside a topic that overloads a disk, p50 of one run", ONE_SLOW.title, LATENCY, "ms"),
    ("latency beside a topic that overloads a disk, p99.9 of one run", ONE_SLOW.title, sustained::TAIL, "ms"),
    ("pause of writes after a partition's leader is killed", LEADER_KILL, PAUSE, "ms"),
    ("pause of writes after the controller's machine freezes", FREEZE, PAUSE, "ms"),
    ("memory of an idle broker", NEW_CLUSTER, MEMORY, "MB"),
    ("CPU if Kafka syncs each write too, 600 partitions", synced::TITLE, CPU_SHARE, "% of a core"),
];

/// The figures of one command, and how they were measured.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Results {
    command: String,
    commit: String,
    epoch_seconds: u64,
    machine: String,
    kafka_version: String,
    pub(super) seconds: u32,
    pub(super) warm_up_seconds: u32,
    #[serde(default)]
    pub(super) sustained_mb: u64,
    /// The commit of `--baseline`, or the setting of `--baseline-setting`.
    pub(super) baseline: Option<String>,
    /// The rounds that all rows have ended so far.
    pub(super) rounds: u32,
    #[serde(flatten)]
    pub(super) figures: Figures,
}

/// The path and the right content of each file that shows the stored results.
pub(crate) fn files() -> anyhow::Result<Vec<(&'static str, String)>> {
    let results: Results = serde_json::from_str(&workspace::read(RESULTS)?).context(RESULTS)?;
    let mut files = charts::draw(&results.figures);
    for (path, part) in [
        ("docs/benchmarks.md", results.page()),
        ("README.md", results.headlines()),
    ] {
        let text = markdown::with_part(&workspace::read(path)?, BEGIN, &part);
        files.push((path, text.with_context(|| format!("find marks in {path}"))?));
    }
    Ok(files)
}

impl Results {
    pub(super) fn begin(seconds: u32, warm_up_seconds: u32) -> anyhow::Result<Self> {
        let arguments: Vec<_> = std::env::args().skip(1).collect();
        let mut git = Command::new("git");
        git.current_dir(workspace::root());
        let commit = workspace::output(git.args(["describe", "--always", "--dirty"]));
        Ok(Self {
            command: format!("cargo xtask {}", arguments.join(" ")),
            commit: commit.as_deref().map_or("unknown", str::trim).to_owned(),
            epoch_seconds: SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs(),
            machine: machine()?,
            kafka_version: peer::version()?,
            seconds,
            warm_up_seconds,
            ..Self::default()
        })
    }

    pub(super) fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        fs::write(path, text).with_context(|| format!("write {}", path.display()))
    }

    /// Replaces the stored results, and the documents that show them.
    pub(super) fn publish(&self) -> anyhow::Result<()> {
        self.write(&workspace::root().join(RESULTS))?;
        for (path, text) in files()? {
            fs::write(workspace::root().join(path), text)?;
        }
        Ok(())
    }

    /// Empty without a baseline.
    pub(super) fn baseline_table(&self) -> String {
        let table = |commit| {
            let mut names = vec![
                THROUGHPUT,
                CPU_PER_GB,
                CPU_SHARE,
                TAIL_LATENCY,
                sustained::RATE,
                sustained::TAIL,
                synced::MOST,
                HEAVY_RATE,
            ];
            names.extend(commits::LOADS.map(|(_, name)| name));
            self.figures.baseline_table(commit, &names) + "\n"
        };
        self.baseline.as_deref().map_or_default(table)
    }

    fn page(&self) -> String {
        let Self {
            command,
            commit,
            machine,
            kafka_version,
            seconds,
            warm_up_seconds,
            rounds,
            figures,
            ..
        } = self;
        let tables = figures.table(Table::Products).unwrap_or_default();
        let megabytes = seconds * MEGABYTES_PER_SECOND;
        let twice = 2 * seconds;
        let [limit, tls_limit] =
            [LIMIT, TLS_LIMIT].map(|row| spread(figures.values(row, CPU_PER_GB, MACHINE)));
        let dd = spread(figures.values(sustained::DD, sustained::RATE, MACHINE));
        let gb = self.sustained_mb as f64 / 1000.0;
        let mib = sustained::MEMORY_MIB;
        let baseline = self.baseline_table();
        let others = spread(&figures.in_all_rows(OTHERS, &["odradek", "kafka"]));
        let compiler = spread(&figures.in_all_rows(COMPILER, &["kafka"]));
        let mut page = format!(
            "    {command}\n\n{}{tables}\n{baseline}\
             - † Short of CPU: the cores were at least {SHORT_OF_CPU_PERCENT} % busy.\n\
             - Machine: {machine}.\n\
             - Versions: Odradek {commit}, Apache Kafka {kafka_version}.\n\
             - Rounds: {rounds}. Kafka's warm-up: up to {warm_up_seconds} s.\n\
             - Batches: {seconds} s, or {megabytes} MB if that comes first. \
             Single records: {twice} s.\n\
             - Sustained: one run of {gb} GB, counting all three replicas, with {mib} MiB for each \
             broker. `dd`, MB/s: {dd}.\n\
             - The machine's limit, s/GB: {limit}. With TLS: {tls_limit}.\n\
             - Cores busy with other work during a row: {others}. \
             With Java's compiler: {compiler}.\n",
            self.warning()
        );
        let failures = figures.failures().iter();
        page.extend(failures.map(|it| format!("- **Failed in one round:** {it}.\n")));
        if charts::timeline(figures).is_some() {
            page += "\n![Latency over time, beside a heavy producer](images/timeline.svg)\n";
        }
        page
    }

    /// The command, the table of the products and the conditions, for a section of its own.
    pub(super) fn summary(&self) -> String {
        let figures = &self.figures;
        format!(
            "{}- Cores busy with other work during a row: {}. With Java's compiler: {}.\n",
            self.section(&figures.table(Table::Products).unwrap_or_default()),
            spread(&figures.in_all_rows(OTHERS, &["odradek", "kafka"])),
            spread(&figures.in_all_rows(COMPILER, &["kafka"])),
        )
    }

    /// Any table, between the command and the conditions.
    pub(super) fn section(&self, table: &str) -> String {
        format!(
            "    {}\n\n{}{table}\n- Machine: {}.\n- Versions: Odradek {}, Apache Kafka {}.\n\
             - Rounds: {}.\n",
            self.command,
            self.warning(),
            self.machine,
            self.commit,
            self.kafka_version,
            self.rounds,
        )
    }

    fn headlines(&self) -> String {
        let kafka = format!("Apache Kafka {}", self.kafka_version);
        let mut text = self.warning().to_owned() + &markdown::head(&["Median", "Odradek", &kafka]);
        for (title, row, name, unit) in HEADLINES {
            let [ours, theirs] = ["odradek", "kafka"].map(|subject| {
                match median(self.figures.values(row, name, subject)) {
                    Some(value) => format!("{} {unit}", short(value)),
                    None => "no figure".to_owned(),
                }
            });
            let tie = if self.figures.is_tie(row, name) {
                " (a tie)"
            } else {
                ""
            };
            text += &markdown::row(&[format!("{title}{tie}"), ours, theirs]);
        }
        text
    }

    fn warning(&self) -> &'static str {
        if self.rounds < 3 {
            "**These figures are from a trial of fewer than three rounds.**\n\n"
        } else {
            ""
        }
    }
}

/// Processor, memory and kernel in one line.
fn machine() -> anyhow::Result<String> {
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = std::thread::available_parallelism()?;
    let memory = fs::read_to_string("/proc/meminfo")?;
    let kib = memory
        .lines()
        .next()
        .and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    let gib: f64 = kib.unwrap_or(0.0) / f64::from(1 << 20);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let model = model.map_or("an unknown processor", |(_, model)| model.trim());
    Ok(format!(
        "{cores} cores of {model}, {gib:.0} GiB, Linux {}",
        kernel.trim()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_row_is_named_and_the_other_figures_stay() {
        let mut results = Results::default();
        let figures = &mut results.figures;
        figures.add(Table::Products, LEADER_KILL, PAUSE, "kafka", 9000.0);
        figures.note_failure::<()>("odradek, kill", Err(anyhow::anyhow!("a record is lost")));
        let page = results.page();
        assert!(page.contains("| no figure | 9000 |"), "{page}");
        assert!(page.contains("odradek, kill: a record is lost"), "{page}");
        assert!(results.headlines().contains("| no figure | 9000 ms |"));
    }

    #[test]
    fn the_readme_names_a_tie() {
        let mut results = Results::default();
        for (subject, value) in [
            ("odradek", 1.0),
            ("odradek", 3.0),
            ("kafka", 2.0),
            ("kafka", 4.0),
        ] {
            results
                .figures
                .add(Table::Products, NEW_CLUSTER, MEMORY, subject, value);
        }
        assert!(
            results
                .headlines()
                .contains("broker (a tie) | 2.00 MB | 3.00 MB |")
        );
    }
}
