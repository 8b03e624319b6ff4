//! The CPU time of single records with the audit of reads and writes, and without an audit log.
//!
//! The difference is smaller than the drift of a shared machine. So two clusters take short turns,
//! and the figure is the median of the ratios.

use anyhow::Context;
use odradek_harness::server::Program;

use super::{
    Bench, loads,
    rows::Row,
    testbed::{self, Setup, Testbed},
};
use crate::workspace;

const PORT: u16 = 19692;
const PAIRS: usize = 21;
const SECONDS: f64 = 2.0;

pub(super) fn run() -> anyhow::Result<()> {
    let broker = workspace::build_release("odradek-broker")?;
    let client = workspace::build_go("franz-go")?;
    let program = Program::Odradek(broker.clone());
    let bench = Bench::alone(broker, "bench/audit", PORT)?;
    let start = |place, name, settings: &[&str]| {
        let settings = settings.iter().map(ToString::to_string).collect();
        let setup = Setup {
            name,
            settings,
            ..Setup::default()
        };
        let mut testbed = Testbed::start(&bench, &client, "odradek", &program, place, &setup)?;
        testbed.create_topic(Row::SingleRecords)?;
        anyhow::Ok(testbed)
    };
    let audited = [
        "audit.output=stdout",
        "audit.events=login,change,denial,access",
    ];
    let mut testbeds = [start(0, "plain", &[])?, start(1, "audited", &audited)?];
    let mut ratios = Vec::new();
    for pair in 0..PAIRS {
        let mut cpu = [0.0; 2];
        for place in [pair % 2, 1 - pair % 2] {
            let measured =
                testbeds[place].run(|it| loads::run(it, Row::SingleRecords, "", SECONDS))?;
            let found = measured.iter().find(|it| it.1.starts_with("CPU time"));
            cpu[place] = found.context("find the CPU time")?.2;
        }
        ratios.push(cpu[1] / cpu[0]);
    }
    let accesses = testbeds[1].cluster.count_in_logs(r#""kind":"access""#)?;
    anyhow::ensure!(0 < accesses, "no access was audited");
    ratios.sort_by(f64::total_cmp);
    let [low, median, high] = [1, 2, 3].map(|quarter| ratios[PAIRS * quarter / 4]);
    println!("CPU time, audited ÷ plain: {median:.3} (quartiles {low:.3} and {high:.3})");
    drop(testbeds);
    testbed::delete_data(&bench);
    Ok(())
}
