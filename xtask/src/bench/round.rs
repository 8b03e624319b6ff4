//! One round on three brokers: the machine's limit, and then a new cluster of each subject in turn.
//!
//! Two clusters never exist at the same time, because even idle brokers disturb a measurement.
//! A row that fails is noted, and the round goes on.

use std::{path::Path, thread::sleep, time::Duration};

use super::{
    Bench, limit,
    loads::{self, CPU_PER_GB, Loads, MEGABYTES_PER_SECOND, Measured},
    report::{COMPILER, Figures, OTHER_COMMIT, OTHERS, Table},
    rows::{Row, warm_bytes},
};
use crate::cluster::{Cluster, Program};

pub(super) const LIMIT: &str = "the machine's limit";

/// The rows in the order of their measurement. The kill is last, because it leaves two brokers.
pub(super) const ROWS: [(Row, &str); 6] = [
    (Row::SingleRecords, loads::SINGLE_RECORDS),
    (Row::SmallBatches, loads::SMALL_BATCHES),
    (Row::LargeBatches, loads::LARGE_BATCHES),
    (Row::Lz4, loads::LZ4),
    (Row::Idle, loads::IDLE),
    (Row::LeaderKill, loads::LEADER_KILL),
];

/// The share of each load in the warm-up. Java compiles code after many calls, so small requests
/// get most of the time. They come last, so that the disk can meanwhile write the large ones.
const WARM_UP: [(Row, f64); 4] = [
    (Row::LargeBatches, 0.2),
    (Row::Lz4, 0.05),
    (Row::SmallBatches, 0.3),
    (Row::SingleRecords, 0.45),
];

pub(super) struct Round<'a> {
    pub(super) bench: &'a Bench,
    pub(super) client: &'a Path,
    pub(super) rows: &'a [Row],
    pub(super) seconds: u32,
    pub(super) warm_up_seconds: u32,
}

impl Round<'_> {
    pub(super) fn run(&self, figures: &mut Figures) {
        let mut limit = None;
        if self.rows.contains(&Row::LargeBatches) {
            println!("{LIMIT}");
            limit = figures.note_failure(LIMIT, self.measure_limit());
        }
        if let Some(limit) = limit {
            figures.add(Table::Conditions, LIMIT, CPU_PER_GB, "machine", limit);
        }
        let bench = self.bench;
        let subjects = [
            ("odradek", Some(Program::Odradek(bench.odradek.clone()))),
            ("kafka", bench.peer.clone().map(Program::Kafka)),
            (
                OTHER_COMMIT,
                bench.other_broker.clone().map(Program::Odradek),
            ),
        ];
        for (subject, program) in subjects {
            let Some(program) = program else { continue };
            let folder = bench.folder.join(format!("cluster-{subject}"));
            let result = self.run_cluster(subject, &program, &folder, limit, figures);
            figures.note_failure(&format!("{subject}, all rows"), result);
            // The logs of the brokers stay. Their data would fill the page cache.
            for id in 1..=3 {
                let _ = std::fs::remove_dir_all(folder.join(format!("node-{id}/data")));
            }
        }
    }

    fn measure_limit(&self) -> anyhow::Result<f64> {
        rustix::fs::sync();
        self.warm_memory()?;
        limit::measure(&self.bench.folder, self.megabytes())
    }

    fn run_cluster(
        &self,
        subject: &'static str,
        program: &Program,
        folder: &Path,
        limit: Option<f64>,
        figures: &mut Figures,
    ) -> anyhow::Result<()> {
        println!("{subject}: {}", loads::NEW_CLUSTER);
        rustix::fs::sync();
        let mut loads = Loads {
            cluster: Cluster::start(program, folder, self.bench.port, 3, &[])?,
            client: self.client,
            errors: &folder.join("client.log"),
        };
        loads.create_topics()?;
        sleep(Duration::from_secs(2));
        let start_ms = loads.cluster.start_duration().as_secs_f64() * 1000.0;
        for (name, value) in [
            (loads::START, start_ms),
            (loads::MEMORY, loads.memory_mb()?),
        ] {
            figures.add(Table::Products, loads::NEW_CLUSTER, name, subject, value);
        }
        println!("{subject}: warm-up");
        let mut failed = self.warm_up(program, &mut loads);
        for (row, title) in ROWS.into_iter().filter(|(row, _)| self.rows.contains(row)) {
            println!("{subject}: {title}");
            let result = match failed.iter().position(|(it, _)| *it == row) {
                Some(place) => Err(failed.remove(place).1.context("warm up")),
                None => self.measure(row, &mut loads, limit),
            };
            let measured = figures.note_failure(&format!("{subject}, {title}"), result);
            for (name, value) in measured.unwrap_or_default() {
                let table = match name {
                    OTHERS | COMPILER => Table::Conditions,
                    _ => Table::Products,
                };
                figures.add(table, title, name, subject, value);
            }
        }
        Ok(())
    }

    /// Returns the rows whose load failed.
    fn warm_up(&self, program: &Program, loads: &mut Loads<'_>) -> Vec<(Row, anyhow::Error)> {
        let seconds = match program {
            Program::Kafka(_) => f64::from(self.warm_up_seconds),
            Program::Odradek(_) => f64::from(self.warm_up_seconds) / 10.0,
        };
        WARM_UP
            .into_iter()
            .filter(|(row, _)| self.rows.contains(row) && 0.0 < seconds)
            .filter_map(|(row, share)| Some((row, loads.run(row, seconds * share).err()?)))
            .collect()
    }

    fn measure(
        &self,
        row: Row,
        loads: &mut Loads<'_>,
        limit: Option<f64>,
    ) -> anyhow::Result<Measured> {
        // The disk must not still write the previous load.
        rustix::fs::sync();
        let mut seconds = f64::from(self.seconds);
        match row {
            Row::SingleRecords | Row::Idle => seconds *= 2.0,
            Row::LeaderKill => {}
            _ => self.warm_memory()?,
        }
        let mut measured = loads.run(row, seconds)?;
        let cost = measured.iter().position(|(name, _)| *name == CPU_PER_GB);
        if let (Row::LargeBatches, Some(place), Some(limit)) = (row, cost, limit) {
            let ratio = measured[place].1 / limit;
            measured.insert(place + 1, ("CPU time ÷ the machine's limit", ratio));
        }
        if row == Row::SingleRecords {
            let calls = loads.system_calls_per_record()?;
            measured.extend(calls.map(|calls| ("system calls for a record", calls)));
        }
        Ok(measured)
    }

    fn megabytes(&self) -> u64 {
        u64::from(self.seconds) * u64::from(MEGABYTES_PER_SECOND)
    }

    /// Warms twice the memory that three replicas need.
    fn warm_memory(&self) -> anyhow::Result<()> {
        warm_bytes(6 * self.megabytes() * 1_000_000)
    }
}
