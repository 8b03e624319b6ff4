//! Share consumers with retries and dead letters. `odradek-load queues` has them and their checks.

use std::collections::BTreeMap;

use anyhow::ensure;
use odradek_harness::cluster::Cluster;

use super::plan::Plan;
use crate::{dialogue::Dialogue, load::Load};

pub(super) const SETTINGS: &[&str] = &[
    "group.share.min.record.lock.duration.ms=1000",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.heartbeat.interval.ms=500",
    // The partitions of a vanished member wait for the end of its session.
    "group.share.min.session.timeout.ms=4000",
    "group.share.session.timeout.ms=4000",
];

/// Sound records whose last attempt was alone on its broker, in a worker that failed.
const RARE: &str = "bystanders";

pub(super) struct Queue(Dialogue);

impl Queue {
    pub(super) fn start(load: &Load, cluster: &Cluster, plan: &Plan) -> anyhow::Result<Self> {
        let takes_dead_letters = "errors.deadletterqueue.group.enable=true";
        load.create(cluster, "jobs", 3, &[])?;
        load.create(cluster, "dlq.jobs", 3, &[takes_dead_letters])?;
        let Plan { rate, seed, .. } = plan;
        let words = format!("queues --topic jobs --partitions 3 --rate {rate} --seed {seed}");
        Dialogue::start(&mut load.command(cluster, &words)).map(Self)
    }

    pub(super) fn await_progress(&mut self) -> anyhow::Result<()> {
        self.0.ask::<u64>().map(drop)
    }

    /// Waits until every record is accepted or a dead letter.
    pub(super) fn finish(self) -> anyhow::Result<()> {
        let counts: BTreeMap<String, u64> = self.0.finish()?;
        println!("no record of the queue is lost, returned or early: {counts:?}");
        let missing = counts
            .iter()
            .find(|(it, count)| **count == 0 && *it != RARE);
        ensure!(missing.is_none(), "the run proves too little: {missing:?}");
        Ok(())
    }
}
