//! Measures what a bucket changes, with few and many remote segments in a real S3 server. The
//! method is in docs/internals/measuring.md.
//!
//! - [`subject`]: one cluster with its remote segments, and each measurement on it
//! - [`report`]: the figures, and their ratios beside the targets
//!
//! The clusters of a stage run for the whole stage and take turns. Only one is under load.

mod report;
mod subject;

use std::{fs, path::Path};

use anyhow::ensure;
use odradek_harness::server::Program;

use self::{
    report::{Figure, Report, Size},
    subject::{Background, Setup, Subject},
};
use super::{
    remove_from_page_cache,
    rows::{GB, warm_bytes},
};
use crate::{
    load::Load,
    s3::{self, Server},
    workspace,
};

const MB: u64 = 1_000_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The small size of the remote segments.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    small_mb: u64,
    /// The large size of the remote segments. The run needs about 3.3 times both sizes on the disk.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    large_mb: u64,
    /// The records that are on the disks of every cluster, besides its remote segments.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    recent_mb: u64,
    /// The number of rounds of each stage.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The duration of each measurement of the producer's latency.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=120))]
    seconds: u32,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the client");
    let broker = workspace::build_release("odradek-broker")?;
    remove_from_page_cache(&broker)?;
    let load = Load(workspace::build_load()?);
    let weed = s3::weed()?;
    let folder = workspace::target_folder("bench")?.join("bucket");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir(&folder)?;
    check_space(&folder, arguments)?;
    let setup = Setup {
        program: Program::Odradek(broker),
        load,
        server: Server::start(&weed, &folder.join("store"))?,
        folder,
        recent_bytes: arguments.recent_mb * MB,
    };
    let mut report = Report::new(arguments.small_mb, arguments.large_mb);
    let measured = measure(&setup, arguments, &mut report);
    println!("\n{}", report.tables());
    measured
}

/// Two replicas without tiering, and one copy in the store, of both histories.
fn check_space(folder: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let disk = rustix::fs::statvfs(folder)?;
    let free_mb = disk.f_bavail * disk.f_frsize / MB;
    let needed_mb = (arguments.small_mb + arguments.large_mb) * 33 / 10 + 12 * arguments.recent_mb;
    let has_room = needed_mb < free_mb;
    ensure!(
        has_room,
        "the run needs {needed_mb} MB, and {free_mb} MB are free"
    );
    Ok(())
}

fn measure(setup: &Setup, arguments: &Arguments, report: &mut Report) -> anyhow::Result<()> {
    let sizes = [
        (Size::Small, arguments.small_mb * MB),
        (Size::Large, arguments.large_mb * MB),
    ];
    let fill = |is_tiered| -> anyhow::Result<Vec<_>> {
        let fill = |(size, bytes)| Ok((size, Subject::fill(setup, size, bytes, is_tiered)?));
        sizes.into_iter().map(fill).collect()
    };
    let mut tiered = fill(true)?;
    let mut plain = fill(false)?;
    for (size, subject) in &tiered {
        report.add(Figure::WriteMemory, *size, subject.memory_mb()?);
    }
    for round in 1..=arguments.runs {
        println!("new brokers, round {round}");
        for ((size, tiered), (_, plain)) in tiered.iter_mut().zip(&mut plain) {
            report.add(Figure::Sync, *size, settled(|| tiered.replace_broker())?);
            let seconds = settled(|| plain.replace_broker())?;
            report.add(Figure::SyncWithoutTiering, *size, seconds);
        }
    }
    for round in 1..=arguments.runs {
        println!("reads, round {round}");
        for ((size, tiered), (_, plain)) in tiered.iter().zip(&plain) {
            report.add(Figure::Download, *size, settled(|| tiered.download())?);
            report.add(Figure::ColdRead, *size, settled(|| tiered.read())?);
            report.add(Figure::ReadMemory, *size, tiered.memory_mb()?);
            report.add(Figure::LocalRead, *size, settled(|| plain.read())?);
        }
    }
    plain.into_iter().try_for_each(|(_, it)| it.delete())?;
    for round in 1..=arguments.runs {
        println!("the producer's latency, round {round}");
        for (figure, background) in [
            (Figure::Latency, Background::None),
            (Figure::LatencyWithColdRead, Background::ColdRead),
            (Figure::LatencyWithDownload, Background::Download),
        ] {
            let (size, large) = &mut tiered[1];
            let p99_ms = settled(|| large.latency(background, arguments.seconds))?;
            report.add(figure, *size, p99_ms);
        }
    }
    for round in 1..=arguments.runs {
        println!("restores, round {round}");
        for (size, mut subject) in std::mem::take(&mut tiered) {
            report.add(Figure::Rehearsal, size, settled(|| subject.rehearse())?);
            let (restored, seconds) = settled(|| subject.restore())?;
            report.add(Figure::Restore, size, seconds);
            report.add(Figure::RestoreMemory, size, restored.memory_mb()?);
            restored.check_records()?;
            tiered.push((size, restored));
        }
    }
    tiered.into_iter().try_for_each(|(_, it)| it.delete())
}

/// Measures after the writes of earlier work have reached the disk, and with warm memory.
fn settled<T>(measure: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    rustix::fs::sync();
    warm_bytes(GB)?;
    measure()
}
