//! Runs one scenario on two brokers: one of the usual size, and one of ten times that size.
//!
//! The brokers take turns in short rounds, so that other work on the machine affects both alike.

use std::{path::Path, thread::sleep, time::Duration};

use super::{
    page::Row,
    scenarios::{Probe, ROUNDS, Scenario},
    subject::Subject,
};

const FACTOR: i64 = 10;
/// A broker checks the folders of its partitions once in this time.
const IDLE: Duration = Duration::from_secs(10);

/// A broker that has reached its size.
struct Grown {
    broker: Subject,
    probes: Vec<Probe>,
    /// The costs of the build-up, each divided by the size.
    processor_us: f64,
    memory_bytes: f64,
}

pub(super) fn run(scenario: &Scenario, program: &Path, port: u16) -> anyhow::Result<Vec<Row>> {
    let usual = scenario.usual_size;
    let large = scenario.usual_size * FACTOR;
    let mut both = [
        Grown::build_up(scenario, Subject::start(program, port)?, usual)?,
        Grown::build_up(scenario, Subject::start(program, port + 2)?, large)?,
    ];
    let of_both = |figure: fn(&Grown) -> f64| both.each_ref().map(figure);
    let mut rows = vec![
        Row::new("add one: µs", of_both(|it| it.processor_us)),
        Row::new("memory of one: bytes", of_both(|it| it.memory_bytes)),
        Row::new("an idle second: µs", idle_us(&both)?),
    ];
    rows[0].heading = format!("{usual} and {large} {}", scenario.name);
    for probe in 0..both[0].probes.len() {
        let mut means_us = [0.0; 2];
        for round in 0..ROUNDS {
            for side in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
                means_us[side] += both[side].call_us(probe, round)? / ROUNDS as f64;
            }
        }
        let name = both[0].probes[probe].name;
        rows.push(Row::new(&format!("{name}: µs"), means_us));
    }
    both.iter().try_for_each(|it| it.broker.check_log())?;
    Ok(rows)
}

/// The processor time of both brokers for each second without requests.
fn idle_us([usual, large]: &[Grown; 2]) -> anyhow::Result<[f64; 2]> {
    let before = [usual.broker.thread_times()?, large.broker.thread_times()?];
    sleep(IDLE);
    let usual_us = usual.broker.processor_us_since(&before[0])?;
    let large_us = large.broker.processor_us_since(&before[1])?;
    Ok([usual_us, large_us].map(|us| us / IDLE.as_secs_f64()))
}

impl Grown {
    fn build_up(scenario: &Scenario, broker: Subject, size: i64) -> anyhow::Result<Self> {
        if let Some(coordinator) = scenario.coordinator {
            broker.connect()?.find_coordinator(coordinator)?;
        }
        let before = broker.thread_times()?;
        let before_mb = broker.memory_mb()?;
        let probes = (scenario.build_up)(&broker, size)?;
        let size = size as f64;
        Ok(Self {
            processor_us: broker.processor_us_since(&before)? / size,
            memory_bytes: (broker.memory_mb()? - before_mb) * 1e6 / size,
            broker,
            probes,
        })
    }

    /// Runs one round of a probe, and returns the broker's processor time for one call.
    fn call_us(&mut self, probe: usize, round: i64) -> anyhow::Result<f64> {
        let probe = &mut self.probes[probe];
        let mut client = self.broker.connect()?;
        let calls = probe.calls_per_round;
        let before = self.broker.thread_times()?;
        for number in round * calls..(round + 1) * calls {
            (probe.call)(&mut client, number)?;
        }
        Ok(self.broker.processor_us_since(&before)? / calls as f64)
    }
}
