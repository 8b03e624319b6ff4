//! Turns the features on and off, with the tools that an administrator has.

use odradek_harness::preload::Switch;
use std::collections::BTreeSet;

use anyhow::Context;

use super::{plan::Feature, rig::Rig};
use crate::{memory_limit::BROKERS, workspace};

/// The share of the requests to the store that get a fault.
const STORE_FAULTS_PERCENT: u32 = 5;

const ALL_BROKERS: &str = "--entity-type brokers --entity-default";

/// The features that are on.
#[derive(Debug)]
pub(super) struct Features(BTreeSet<Feature>);

impl Features {
    /// Sets each feature of the plan. Most of them begin turned on.
    pub(super) fn start(rig: &mut Rig<'_>) -> anyhow::Result<Self> {
        let mut on = BTreeSet::new();
        for &feature in &rig.plan.features {
            let is_on = !matches!(
                feature,
                Feature::WriteCaching | Feature::Relay | Feature::Quota
            );
            // That is the default, and the last release does not know the config.
            if feature != Feature::WriteCaching {
                set(rig, feature, is_on)?;
            }
            on.extend(is_on.then_some(feature));
        }
        Ok(Self(on))
    }

    pub(super) fn toggle(&mut self, rig: &mut Rig<'_>, feature: Feature) -> anyhow::Result<()> {
        self.turn(rig, feature, !self.0.contains(&feature))
    }

    pub(super) fn turn(
        &mut self,
        rig: &mut Rig<'_>,
        feature: Feature,
        is_on: bool,
    ) -> anyhow::Result<()> {
        let has_changed = if is_on {
            self.0.insert(feature)
        } else {
            self.0.remove(&feature)
        };
        if has_changed {
            let state = if is_on { "on" } else { "off" };
            rig.monitor.note(format!("{feature:?} is turned {state}"));
            set(rig, feature, is_on)?;
        }
        Ok(())
    }
}

fn set(rig: &mut Rig<'_>, feature: Feature, is_on: bool) -> anyhow::Result<()> {
    let choose = |on, off| if is_on { on } else { off };
    let topic = |name| format!("--entity-type topics --entity-name {name}");
    let alter = |entity: &str, key: &str, value: &str| {
        let words = format!("configs --alter {entity} --add-config {key}={value}");
        rig.run_tool(&words).map(drop)
    };
    match feature {
        Feature::WriteCaching if is_on => alter(ALL_BROKERS, "log.write.caching", "true"),
        Feature::WriteCaching => {
            let words = format!("configs --alter {ALL_BROKERS} --delete-config log.write.caching");
            rig.run_tool(&words).map(drop)
        }
        Feature::Compaction => {
            let lag = choose("0", "600000");
            alter(&topic("compacted"), "min.compaction.lag.ms", lag)
        }
        Feature::Retention => alter(&topic("short"), "retention.ms", choose("4000", "30000")),
        Feature::Tiering => alter(
            &topic("tiered"),
            "local.retention.ms",
            choose("1000", "30000"),
        ),
        Feature::Relay => ["plain", "short", "compacted"]
            .into_iter()
            .try_for_each(|name| {
                alter(&topic(name), "replication.path", choose("bucket", "direct"))
            }),
        Feature::Audit => {
            let events = choose("[login,change,denial,access]", "[login,change,denial]");
            alter(ALL_BROKERS, "audit.events", events)
        }
        Feature::Quota => {
            let client = "--entity-type clients --entity-name bulk";
            alter(client, "producer_byte_rate", choose("10000", "100000000"))
        }
        Feature::Scrub => alter(
            ALL_BROKERS,
            "log.scrub.interval.ms",
            choose("20000", "604800000"),
        ),
        Feature::Standby => {
            let standby = rig.standby.as_ref().context("there is no standby")?;
            let words = format!("mirror {} --mirror main", choose("resume", "pause"));
            workspace::output(&mut rig.tool(standby, &words)).map(drop)
        }
        Feature::Journal => {
            let bytes = choose("16777216", "0");
            let mut brokers = BROKERS.into_iter().filter(|_| is_on || rig.random.bool());
            brokers.try_for_each(|id| rig.cluster.set_override(id, "log.journal.bytes", bytes))
        }
        Feature::Jitter => {
            let mut brokers = BROKERS.to_vec();
            brokers.retain(|_| is_on || rig.random.bool());
            rig.machines.set(&brokers, Switch::Jitter, is_on)
        }
        Feature::StoreFaults => {
            let percent = if is_on { STORE_FAULTS_PERCENT } else { 0 };
            let seed = rig.random.u64(..);
            rig.store()?.proxy.inject_randomly(percent, seed);
            Ok(())
        }
    }
}
