//! Mirrors real Apache Kafka, in its newest version and in the oldest that we support.
//!
//! - [`applications`]: a bank, Kafka Streams and two groups move while brokers are killed
//! - [`guides`]: the commands of the migration guide and of the standby page, as printed
//! - [`source`]: Kafka with KRaft or with ZooKeeper
//! - [`tool`]: `odradek mirror`
//!
//! Data and logs stay in `target/mirror`.

mod applications;
mod guides;
mod source;
pub(crate) mod tool;

use std::{fs, path::Path};

use anyhow::Context;

use self::source::Kind;
use crate::workspace;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Only these parts.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "standby,guide,managed,applications"
    )]
    only: Vec<Part>,
    /// Only these sources.
    #[arg(long, value_delimiter = ',', default_value = "kraft,zookeeper")]
    source: Vec<Kind>,
    /// How often a broker of each cluster is killed before the promotion, which has one more.
    #[arg(long, default_value_t = 3)]
    kills: usize,
    /// The first of 18 ports, below 32768.
    #[arg(long, default_value_t = 21492, value_parser = clap::value_parser!(u16).range(1..32750))]
    port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// docs/operations/standby.md, which needs no Java.
    Standby,
    /// docs/from-kafka.md, with TLS, SCRAM, old ACLs, retention at work, and a distant source.
    Guide,
    /// The imitations of Amazon MSK, Confluent Cloud and Redpanda, before the newest Kafka.
    Managed,
    /// The move under kills.
    Applications,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments {
        only, kills, port, ..
    } = arguments;
    if only.contains(&Part::Standby) {
        run_part("standby", |folder| guides::standby(folder, *port))?;
    }
    if only.contains(&Part::Managed) {
        run_part("managed", |folder| managed(folder, *port))?;
    }
    for &kind in &arguments.source {
        let name = |part| format!("{part}-{kind:?}").to_lowercase();
        if only.contains(&Part::Guide) {
            run_part(&name("guide"), |folder| {
                guides::migration(kind, folder, *port)
            })?;
        }
        if only.contains(&Part::Applications) {
            run_part(&name("applications"), |folder| {
                applications::run(kind, folder, *port, *kills)
            })?;
        }
    }
    Ok(())
}

fn managed(folder: &Path, port: u16) -> anyhow::Result<()> {
    let kafka = Kind::Kraft.start(folder, port, 1, &[])?;
    let mut cargo = workspace::cargo(workspace::root(), &workspace::target());
    cargo.args([
        "test",
        "--locked",
        "--workspace",
        "--test",
        "integration",
        "mirror::managed",
    ]);
    workspace::run(cargo.env("ODRADEK_TEST_KAFKA", kafka.servers()))
}

fn run_part(name: &str, part: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let folder = workspace::target_folder(&format!("mirror/{name}"))?;
    fs::remove_dir_all(&folder)?;
    fs::create_dir(&folder)?;
    println!("{name}: starting");
    part(&folder).with_context(|| format!("{name}, whose logs are in {}", folder.display()))?;
    println!("{name}: passed");
    Ok(())
}
