//! The order of the measurements on three brokers.
//!
//! For the loads, each subject keeps one cluster through all rounds, so that Java warms up only
//! once. The clusters take turns in each row, and the others are idle meanwhile. The loads that
//! fill the disk, and each failover, get a new cluster, which runs alone.
//!
//! **Invariant:** a measurement that fails is noted, and the run goes on. Each result is stored
//! before the next measurement begins.

use std::{
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

use odradek_harness::preload::Preload;
use odradek_harness::server::Program;

use super::{
    Bench, bystander, cold_reader, commits,
    limit::{self, LIMIT, TLS_LIMIT},
    loads::{self, CPU_PER_GB, MEGABYTES_PER_SECOND, Measured, under},
    report::{BASELINE, MACHINE, OTHER_COMMIT, Table},
    results::Results,
    rows::{Row, warm_bytes},
    slow_disks, sustained, synced,
    testbed::{Setup, Testbed},
};
use crate::{credentials::Credentials, loop_disk::LoopDisk, memory_limit::MemoryLimit, peer::Peer};

/// Rows that share a cluster, each with its title and its share of the warm-up. Java compiles code
/// after many calls, so small requests get most of the time.
type Stage = [(Row, &'static str, f64)];

const PLAINTEXT: &Stage = &[
    (Row::LargeBatches, loads::LARGE_BATCHES, 0.15),
    (Row::Lz4, "batches with lz4", 0.05),
    (Row::SmallBatches, "batches of 16 KiB", 0.3),
    (Row::SingleRecords, loads::SINGLE_RECORDS, 0.5),
    (Row::ColdReader, "beside a cold reader", 0.0),
    (Row::PacedReader, "beside a paced cold reader", 0.0),
    (Row::Idle, loads::IDLE, 0.0),
    (Row::Commits, commits::TITLE, 0.1),
];
const TLS: &Stage = &[
    (Row::TlsBatches, loads::TLS_BATCHES, 0.15),
    (Row::WideBatches, loads::WIDE_BATCHES, 0.3),
    (Row::WideRecords, loads::WIDE_RECORDS, 0.55),
];
const FAILOVERS: [(Row, &str); 4] = [
    (Row::LeaderKill, loads::LEADER_KILL),
    (Row::ControllerKill, loads::CONTROLLER_KILL),
    (Row::Freeze, loads::FREEZE),
    (Row::ManyPartitions, "10 000 idle partitions"),
];
const BYSTANDERS: [(Row, &str); 2] = [
    (Row::Bystander, bystander::TITLE),
    (Row::WideBystander, bystander::WIDE_TITLE),
];
const BASELINE_ROWS: &[Row] = &[
    Row::LargeBatches,
    Row::SmallBatches,
    Row::SingleRecords,
    Row::Commits,
    Row::Sustained,
    Row::Throttled,
    Row::Bystander,
    Row::WideBystander,
    Row::CloudVolumes,
    Row::Synced,
    Row::TlsBatches,
    Row::WideBatches,
    Row::WideRecords,
];

pub(super) struct Rounds<'a> {
    pub(super) bench: &'a Bench,
    pub(super) client: &'a Path,
    pub(super) rows: &'a [Row],
    pub(super) count: u32,
    pub(super) results: &'a mut Results,
    pub(super) store: &'a dyn Fn(&Results) -> anyhow::Result<()>,
    pub(super) begin: Instant,
}

impl Rounds<'_> {
    pub(super) fn run(&mut self) -> anyhow::Result<()> {
        self.run_stage(
            PLAINTEXT,
            &Setup {
                name: "plaintext",
                settings: vec![cold_reader::SETTING.to_owned()],
                ..Setup::default()
            },
        );
        if TLS.iter().any(|(row, ..)| self.rows.contains(row)) {
            let folder = self.bench.empty_folder("tls")?;
            if let Some(credentials) = self.attempt("certificates", || Credentials::make(&folder)) {
                self.run_stage(
                    TLS,
                    &Setup {
                        name: "tls",
                        credentials: Some(&credentials),
                        ..Setup::default()
                    },
                );
            }
        }
        if self.rows.contains(&Row::Synced) {
            let folder = &self.bench.folder;
            let build = || Preload::build(folder, synced::SYNC_MS, None);
            if let Some(slow_calls) = self.attempt("slow syncs", build) {
                self.run_stage(
                    &[(Row::Synced, synced::TITLE, 0.5)],
                    &synced::setup(&slow_calls),
                );
            }
        }
        self.run_sustained();
        self.run_bystanders();
        self.run_slow_disks(&slow_disks::ONE_SLOW);
        self.run_slow_disks(&slow_disks::CLOUD_VOLUMES);
        for round in 1..=self.count {
            for (row, title) in FAILOVERS {
                self.run_failover(row, title);
            }
            self.results.rounds = round;
        }
        (self.store)(self.results)
    }

    fn run_stage(&mut self, stage: &Stage, setup: &Setup<'_>) {
        let bench = self.bench;
        let client = self.client;
        let seconds = self.results.seconds;
        let mut testbeds = Vec::new();
        for (place, (subject, program)) in (0..).zip(self.subjects()) {
            let rows = stage.iter().filter(|(row, ..)| self.has(subject, *row));
            let rows: Vec<_> = rows.copied().collect();
            if rows.is_empty() {
                continue;
            }
            let start = || Testbed::start(bench, client, subject, &program, place, setup);
            let title = format!("{subject}, start with {}", setup.name);
            if let Some(mut testbed) = self.attempt(&title, start) {
                self.warm_up(subject, &mut testbed, &rows);
                testbeds.push((subject, testbed));
            }
        }
        for round in 1..=self.count {
            for &(row, title, _) in stage {
                let limit = self.measure_limit(row);
                for (subject, testbed) in &mut testbeds {
                    if !self.has(subject, row) {
                        continue;
                    }
                    self.record(subject, title, || {
                        let mut measured = testbed.run(|it| measure(it, row, title, seconds))?;
                        add_ratio(&mut measured, limit);
                        if row == Row::SingleRecords && round == 1 {
                            measured.extend(testbed.run(|it| loads::system_calls(it))?);
                        }
                        Ok(measured)
                    });
                }
            }
        }
    }

    fn warm_up(&mut self, subject: &str, testbed: &mut Testbed, rows: &Stage) {
        let divisor = if subject == "kafka" { 1.0 } else { 10.0 };
        let seconds = f64::from(self.results.warm_up_seconds) / divisor;
        let history_mb = 3 * megabytes(self.results.seconds);
        if rows
            .iter()
            .any(|(row, ..)| matches!(row, Row::ColdReader | Row::PacedReader))
        {
            let fill = || testbed.run(|it| cold_reader::write_history(it, history_mb));
            self.attempt(&format!("{subject}, history"), fill);
        }
        for &(row, title, share) in rows {
            self.attempt(&format!("{subject}, warm-up of {title}"), || {
                testbed.create_topic(row)?;
                if 0.0 < seconds * share {
                    testbed.run(|it| match row {
                        Row::Commits => commits::run(it, seconds * share),
                        _ => loads::run(it, row, title, seconds * share),
                    })?;
                }
                Ok(())
            });
        }
        self.attempt(&format!("{subject}, sync"), || testbed.settle());
    }

    /// The limit that belongs to a row, if there is one.
    fn measure_limit(&mut self, row: Row) -> Option<f64> {
        let title = match row {
            _ if !self.rows.contains(&row) => return None,
            Row::LargeBatches => LIMIT,
            Row::TlsBatches => TLS_LIMIT,
            _ => return None,
        };
        let folder = &self.bench.folder;
        let seconds = self.results.seconds;
        let limit = self.attempt(title, || {
            warm_memory(seconds)?;
            let plain = limit::measure(folder, megabytes(seconds))?;
            Ok(plain
                + if title == TLS_LIMIT {
                    limit::cipher()?
                } else {
                    0.0
                })
        })?;
        let figures = &mut self.results.figures;
        figures.add(Table::Conditions, title, CPU_PER_GB, MACHINE, limit);
        Some(limit)
    }

    /// These rows take minutes, so they have one round.
    fn run_sustained(&mut self) {
        let bench = self.bench;
        let has = |row| self.rows.contains(&row);
        let has_fast = has(Row::Sustained);
        let has_throttled = has(Row::Throttled);
        if !has_fast && !has_throttled {
            return;
        }
        let megabytes = self.results.sustained_mb;
        let limit = || MemoryLimit::enforced(sustained::MEMORY_MIB, bench.port);
        if let Err(error) = limit() {
            return println!("without the sustained load, which needs cgroups: {error:#}");
        }
        if has_fast {
            self.record(MACHINE, sustained::DD, || {
                sustained::dd(&bench.folder, &limit()?, megabytes)
            });
            self.sustain(Row::Sustained, sustained::TITLE, megabytes, None);
        }
        if has_throttled {
            let folder = bench.folder.join("slow-disk");
            let rate = sustained::THROTTLED_BYTES_PER_SECOND;
            match LoopDisk::throttled(&folder, megabytes + 2000, rate) {
                Ok(disk) => {
                    let folder = Some(&*disk.folder);
                    self.sustain(Row::Throttled, sustained::THROTTLED, megabytes / 2, folder);
                }
                Err(error) => println!("without a throttled disk: {error:#}"),
            }
        }
    }

    fn sustain(&mut self, row: Row, title: &'static str, megabytes: u64, disk: Option<&Path>) {
        let bench = self.bench;
        let client = self.client;
        for (subject, program) in self.subjects_of(row) {
            self.record(subject, title, || {
                let limit = MemoryLimit::enforced(sustained::MEMORY_MIB, bench.port)?;
                let setup = Setup {
                    disk,
                    ..sustained::setup(&limit, megabytes)
                };
                let measured = Testbed::start(bench, client, subject, &program, 0, &setup)
                    .and_then(|mut it| it.run(|it| sustained::run(it, title, megabytes)));
                limit.check_oom_kills().and(measured)
            });
        }
    }

    /// These rows have one round too.
    fn run_bystanders(&mut self) {
        let bench = self.bench;
        let client = self.client;
        // Long enough for the flush interval, and for the kernel's own writeback.
        let seconds = 11.0 * f64::from(self.results.seconds);
        for (row, title) in BYSTANDERS {
            if !self.rows.contains(&row) {
                continue;
            }
            let Some(pace) =
                self.attempt("the disk's bandwidth", || bystander::pace(&bench.folder))
            else {
                continue;
            };
            for (subject, program) in self.subjects_of(row) {
                self.record(subject, title, || {
                    warm_bytes((pace * seconds) as u64)?;
                    let setup = bystander::setup();
                    let mut testbed = Testbed::start(bench, client, subject, &program, 0, &setup)?;
                    testbed.run(|it| bystander::run(it, (row, title), pace, seconds))
                });
            }
        }
    }

    /// One round, on new disks for each subject.
    fn run_slow_disks(&mut self, disks: &slow_disks::Disks) {
        let bench = self.bench;
        let client = self.client;
        let seconds = disks.length * f64::from(self.results.seconds);
        let megabytes = disks.bytes_per_second / 1_000_000 * seconds as u64 + 2000;
        let make = |id: &i32| {
            let folder = bench.folder.join(format!("slow-disk-{id}"));
            let disk = LoopDisk::throttled(&folder, megabytes, disks.bytes_per_second)?;
            disk.limit_iops(disks.writes_per_second)?;
            anyhow::Ok((*id, disk))
        };
        for (subject, program) in self.subjects_of(disks.row) {
            let prepare = || {
                let limit = MemoryLimit::enforced(sustained::MEMORY_MIB, bench.port)?;
                let made: anyhow::Result<Vec<_>> = disks.brokers.iter().map(make).collect();
                let slow_calls = Preload::build(&bench.folder, disks.sync_ms, None)?;
                anyhow::Ok((limit, made?, slow_calls))
            };
            let (limit, made, slow_calls) = match prepare() {
                Ok(prepared) => prepared,
                Err(error) => return println!("without slow disks: {error:#}"),
            };
            self.record(subject, disks.title, || {
                let setup = Setup {
                    limit: Some(&limit),
                    own_disks: made.iter().map(|(id, it)| (*id, &*it.folder)).collect(),
                    wrapper: slow_calls.wrapper(),
                    ..bystander::setup()
                };
                let measured = Testbed::start(bench, client, subject, &program, 0, &setup)
                    .and_then(|mut it| it.run(|it| slow_disks::run(it, disks, seconds)));
                limit.check_oom_kills().and(measured)
            });
        }
    }

    fn run_failover(&mut self, row: Row, title: &'static str) {
        let bench = self.bench;
        let client = self.client;
        let setup = Setup {
            name: "failover",
            ..Setup::default()
        };
        for (subject, program) in self.subjects_of(row) {
            self.record(subject, title, || {
                let mut testbed = Testbed::start(bench, client, subject, &program, 0, &setup)?;
                testbed.create_topic(row)?;
                let mut measured = Vec::new();
                if row == Row::LeaderKill {
                    sleep(Duration::from_secs(2));
                    let start_ms = testbed.cluster.start_duration().as_secs_f64() * 1000.0;
                    let figures = [
                        (loads::START, start_ms),
                        (loads::MEMORY, testbed.memory_mb()?),
                    ];
                    measured = under(loads::NEW_CLUSTER, figures);
                } else if row == Row::ManyPartitions {
                    measured = testbed.run(|it| loads::create_idle(it, title))?;
                }
                measured.extend(testbed.run(|it| loads::failover(it, row, title))?);
                Ok(measured)
            });
        }
    }

    fn subjects(&self) -> Vec<(&'static str, Program)> {
        let bench = self.bench;
        let all = [
            ("odradek", Some(Program::Odradek(bench.odradek.clone()))),
            (
                OTHER_COMMIT,
                bench.other_broker.clone().map(Program::Odradek),
            ),
            (BASELINE, bench.baseline.clone().map(Program::Odradek)),
            ("kafka", bench.peer.as_ref().map(Peer::program)),
        ];
        all.into_iter()
            .filter_map(|(id, program)| Some((id, program?)))
            .collect()
    }

    fn subjects_of(&self, row: Row) -> Vec<(&'static str, Program)> {
        let mut subjects = self.subjects();
        subjects.retain(|(subject, _)| self.has(subject, row));
        subjects
    }

    fn has(&self, subject: &str, row: Row) -> bool {
        self.rows.contains(&row)
            && match subject {
                BASELINE => BASELINE_ROWS.contains(&row),
                // Kafka refuses a request that needs more than 10 000 metadata records.
                "kafka" => row != Row::ManyPartitions,
                _ => true,
            }
    }

    fn record(
        &mut self,
        subject: &'static str,
        title: &str,
        measure: impl FnOnce() -> anyhow::Result<Measured>,
    ) {
        let measured = self.attempt(&format!("{subject}, {title}"), measure);
        for (row, name, value) in measured.unwrap_or_default() {
            self.results
                .figures
                .add(Table::of(name, subject), row, name, subject, value);
        }
    }

    fn attempt<T>(&mut self, title: &str, work: impl FnOnce() -> anyhow::Result<T>) -> Option<T> {
        if let Err(error) = (self.store)(self.results) {
            println!("cannot store the results: {error:#}");
        }
        println!("{} s: {title}", self.begin.elapsed().as_secs());
        self.results.figures.note_failure(title, work())
    }
}

fn measure(
    testbed: &Testbed,
    row: Row,
    title: &'static str,
    seconds: u32,
) -> anyhow::Result<Measured> {
    let once = f64::from(seconds);
    let measured = match row {
        Row::ColdReader | Row::PacedReader => cold_reader::run(testbed, row, title, 2.0 * once),
        Row::SingleRecords | Row::WideRecords => loads::run(testbed, row, title, 2.0 * once),
        Row::Synced => synced::run(testbed, once),
        Row::Idle => loads::run(testbed, row, title, once),
        Row::Commits => commits::run(testbed, once),
        _ => warm_memory(seconds).and_then(|()| loads::run(testbed, row, title, once)),
    };
    testbed.settle().and(measured)
}

/// Relates the first cost of a row to the machine's limit.
fn add_ratio(measured: &mut Measured, limit: Option<f64>) {
    let place = measured.iter().position(|(_, name, _)| *name == CPU_PER_GB);
    if let Some((place, limit)) = place.zip(limit) {
        let (row, _, cost) = measured[place];
        measured.insert(place + 1, (row, "÷ the machine's limit", cost / limit));
    }
}

fn megabytes(seconds: u32) -> u64 {
    u64::from(seconds * MEGABYTES_PER_SECOND)
}

/// Warms twice the memory that three replicas need.
fn warm_memory(seconds: u32) -> anyhow::Result<()> {
    warm_bytes(6 * megabytes(seconds) * 1_000_000)
}
