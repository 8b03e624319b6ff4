//! A classic group converts to the new protocol member by member, and back, on three brokers.
//!
//! The checks are those of [`mixed`](super::mixed). In addition, the group must have the right type
//! after each change. Its coordinator is killed while it has members of both protocols, and again
//! when it is classic once more.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context, ensure};
use odradek_harness::cluster::Cluster;

use super::{
    client::Program,
    execution::CaseOutcome,
    mixed::{
        CONVERSIONS,
        Change::{self, Joins, Leaves},
        Group,
    },
};

/// Each change, and the type of the group after it. The coordinator is killed between the stages.
const STAGES: [&[(Change, &str)]; 3] = [
    &[
        (Joins("java"), "Classic"),
        (Joins("librdkafka"), "Classic"),
        (Joins("new-java"), "Consumer"),
    ],
    &[
        (Leaves("java"), "Consumer"),
        (Joins("new-librdkafka"), "Consumer"),
        (Leaves("librdkafka"), "Consumer"),
        (Joins("odradek"), "Consumer"),
        (Leaves("new-java"), "Consumer"),
        (Joins("java"), "Consumer"),
        (Leaves("new-librdkafka"), "Classic"),
    ],
    &[(Joins("librdkafka"), "Classic")],
];

/// Returns the outcome of each of [`CONVERSIONS`].
pub(super) fn run(
    programs: &BTreeMap<&'static str, Program>,
    mut cluster: Cluster,
    logs: &Path,
) -> anyhow::Result<Vec<CaseOutcome>> {
    let bootstrap = cluster.bootstrap_servers();
    let mut outcomes = Vec::new();
    for (_, assignor) in CONVERSIONS {
        let group = Group::new(programs, &bootstrap, logs, assignor)?;
        outcomes.push(match play(group, &mut cluster) {
            Ok(()) => CaseOutcome::Passed,
            Err(error) => CaseOutcome::Failed(format!("{error:#}")),
        });
    }
    cluster.check_logs()?;
    Ok(outcomes)
}

fn play(mut group: Group<'_>, cluster: &mut Cluster) -> anyhow::Result<()> {
    group.start_writer()?;
    for (number, stage) in STAGES.into_iter().enumerate() {
        if 0 < number {
            kill_coordinator(&mut group, cluster).with_context(|| format!("at kill {number}"))?;
        }
        for &(change, expected) in stage {
            group.change(change)?;
            let (found, _) = group.describe()?;
            ensure!(found == expected, "the type is {found} after {change}");
        }
    }
    group.finish()
}

/// The victim starts again only when another broker has loaded the group.
fn kill_coordinator(group: &mut Group<'_>, cluster: &mut Cluster) -> anyhow::Result<()> {
    let (before, victim) = group.describe()?;
    cluster.kill(victim)?;
    let described = group.describe();
    cluster.spawn(victim)?;
    cluster.wait_until_ready(victim)?;
    let (after, _) = described?;
    ensure!(before == after, "the type {before} became {after}");
    group.settle()
}
