//! The loads that train [profile-guided optimization](crate::pgo).
//!
//! The compiler takes code that they do not reach for cold, and optimizes it for size.

use std::path::PathBuf;

use odradek_harness::server::Program;

use super::{
    Bench, loads,
    rows::Row,
    testbed::{self, Setup, Testbed},
};
use crate::{credentials::Credentials, workspace};

const PORT: u16 = 19592;

/// Each row with its seconds. Small requests gain the most.
const PLAINTEXT: &[(Row, f64)] = &[
    (Row::SingleRecords, 15.0),
    (Row::SmallBatches, 2.0),
    (Row::LargeBatches, 2.0),
    (Row::Lz4, 2.0),
];
const TLS: &[(Row, f64)] = &[
    (Row::SingleRecords, 5.0),
    (Row::WideRecords, 10.0),
    (Row::WideBatches, 2.0),
];
const SYNCED: &[(Row, f64)] = &[(Row::SmallBatches, 1.0), (Row::SingleRecords, 8.0)];

/// Runs the loads on clusters of this broker. Each process writes its counts at a clean stop.
pub(crate) fn train(broker: PathBuf) -> anyhow::Result<()> {
    let client = workspace::build_go("franz-go")?;
    let program = Program::Odradek(broker.clone());
    let bench = Bench::alone(broker, "pgo/training", PORT)?;
    let credentials = Credentials::make(&bench.empty_folder("tls")?)?;
    // Each record has its own key, so compaction runs and removes none.
    let synced = [
        "log.cleanup.policy=compact",
        "log.cleaner.backoff.ms=500",
        "log.segment.bytes=1048576",
    ];
    for (name, credentials, settings, rows) in [
        ("plaintext", None, &[][..], PLAINTEXT),
        ("tls", Some(&credentials), &[], TLS),
        ("synced", None, &synced, SYNCED),
    ] {
        let settings = settings.iter().map(ToString::to_string).collect();
        let setup = Setup {
            name,
            credentials,
            settings,
            ..Setup::default()
        };
        let mut testbed = Testbed::start(&bench, &client, "odradek", &program, 0, &setup)?;
        for &(row, seconds) in rows {
            println!("training: {name}, {row:?}");
            testbed.create_topic(row)?;
            testbed.run(|it| loads::run(it, row, name, seconds))?;
        }
        for id in testbed.cluster.ids() {
            testbed.cluster.terminate(id)?;
        }
    }
    testbed::delete_data(&bench);
    Ok(())
}
