//! Replication between racks through the bucket (ADR 66). The decisions are in
//! [`odradek_replication::relay`] and [`odradek_tier::relay`], and this module carries them out.
//!
//! All transfers run on the thread `relay`, with connections of their own, so cold reads and the
//! backup cannot delay them. Their memory is part of the replica fetchers' budget.
//!
//! - [`object`]: reads the waiting records of the led partitions; [`upload`]: stores them
//! - [`download`]: fills in the records of a follower's fetch response
//! - [`cleanup`]: deletes the objects
//! - [`report`]: metrics, warnings and the status
//!
//! **Invariant:** no fetch depends on this thread for longer than a deadline. Each failure only
//! makes records go directly.

mod cleanup;
mod download;
mod object;
mod report;
mod upload;

use std::{sync::Arc, time::Duration};

use odradek_admin_api::RelayStatus;
use odradek_config::Config;
use odradek_connection::budget::ResponseBudget;
use odradek_metadata::relay::disagreement;
use odradek_replication::relay::Bypass;
use odradek_tier::{relay::garbage::Garbage, store::Store};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use self::{download::Downloader, report::Report};
use crate::{
    disk::DiskPool,
    machine::{Machine, tasks::Tasks},
    metadata::{MetadataHandle, hand_over::NOTICE_TIME_MAX},
    replica::{RelayEndpoint, Replicas},
};

/// In units of `replication.bucket.wait.ms`: the life of an object, and the time between two
/// listings.
const LIFE_WAITS: u32 = 10;
const SWEEP_WAITS: u32 = 30;

/// The time from the end of a notice until the leader knows its successor.
const ELECTION_TIME: Duration = Duration::from_secs(1);

/// How often a leader that hands over looks whether its followers have caught up.
const DRAIN_INTERVAL: Duration = Duration::from_millis(10);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Relay {
    config: Arc<Config>,
    machine: Machine,
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    disk: Arc<DiskPool>,
    pub(crate) report: Report,
}

/// The state of the thread.
struct Transfers {
    relay: Arc<Relay>,
    store: Arc<dyn Store>,
    budget: Arc<ResponseBudget>,
    garbage: Mutex<Garbage>,
}

impl Relay {
    pub(crate) fn new(
        config: &Arc<Config>,
        machine: &Machine,
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        registry: &mut Registry,
    ) -> Arc<Self> {
        Arc::new(Self {
            config: Arc::clone(config),
            machine: machine.clone(),
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            disk: Arc::clone(disk),
            report: Report::new(Arc::clone(config), registry),
        })
    }

    /// The store, or the reason why this broker cannot use the relay.
    fn store(&self) -> Result<&Arc<dyn Store>, Bypass> {
        let store = self
            .config
            .relay
            .store
            .as_ref()
            .and(self.machine.relay_store.as_ref());
        let store = store.ok_or(Bypass::NoBucket)?;
        self.config
            .rack
            .as_ref()
            .map(|_| store)
            .ok_or(Bypass::NoRack)
    }

    /// Starts the thread, if this broker has a store and a rack.
    pub(crate) fn start(
        self: &Arc<Self>,
        budget: &Arc<ResponseBudget>,
        tasks: &Tasks,
    ) -> Arc<dyn RelayEndpoint> {
        let (jobs, queue) = mpsc::channel(download::QUEUE_MAX);
        let downloader = Arc::new(Downloader::new(Arc::clone(self), jobs));
        let Ok(store) = self
            .store()
            .inspect_err(|it| self.replicas.outbox().close(*it))
        else {
            return downloader;
        };
        let transfers = Transfers {
            relay: Arc::clone(self),
            store: Arc::clone(store),
            budget: Arc::clone(budget),
            garbage: Mutex::default(),
        };
        let relay = Arc::clone(self);
        let stop = tasks.stop.clone();
        let life = async move {
            tokio::select! {
                biased; // The simulation must be repeatable.
                () = stop.cancelled() => {}
                () = upload::run(&transfers) => {}
                () = download::run(&transfers, queue) => {}
                () = cleanup::delete_own(&transfers) => {}
                () = cleanup::sweep(&transfers) => {}
            }
            cleanup::delete_at_stop(&transfers).await;
        };
        tasks.tracker.spawn(async move {
            if let Err(error) = relay.machine.threads.run("relay", Box::pin(life)).await {
                tracing::error!(%error, "cannot start the thread of the relay");
            }
            relay.replicas.outbox().close(Bypass::Upload);
        });
        downloader
    }

    /// Sends all records directly from now on.
    pub(crate) async fn prepare_to_stop(&self) {
        self.replicas.outbox().close(Bypass::HandOver);
        self.drain().await;
    }

    /// Sends all records directly, until the controller has elected or has given up.
    pub(crate) async fn prepare_for_election(&self) {
        self.replicas
            .outbox()
            .hand_over_until(Instant::now() + NOTICE_TIME_MAX + ELECTION_TIME);
        self.drain().await;
    }

    /// Waits briefly until the followers have the records that were on their way.
    async fn drain(&self) {
        let relayed = self
            .replicas
            .online()
            .into_iter()
            .filter(|it| it.relay().is_relayed());
        let mut open: Vec<_> = relayed.map(|it| (it.view().log_end_offset(), it)).collect();
        for (_, partition) in &open {
            partition.relay().wake_followers();
        }
        let until = Instant::now() + NOTICE_TIME_MAX;
        while !open.is_empty() && Instant::now() < until {
            sleep(DRAIN_INTERVAL).await;
            open.retain(|(end, partition)| {
                partition.state(|it| it.leading().is_some_and(|it| !it.in_sync_have(*end)))
            });
        }
    }

    /// The totals since the start, and the present problems.
    pub(crate) fn status(&self) -> RelayStatus {
        self.report.status(disagreement(&self.metadata.image()))
    }
}
