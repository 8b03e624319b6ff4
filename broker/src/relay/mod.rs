//! The relay: replication between racks through object storage (`replication.path=bucket`,
//! docs/design/object-storage.md#replication-through-the-bucket), which avoids the cost of
//! cross-zone traffic.
//!
//! A leader uploads the new records of all its partitions as one temporary object. A follower in
//! another rack gets references to *chunks* in its fetch response, and downloads them. A chunk is
//! the byte range of an object that belongs to one partition. Records that *bypass* the relay go
//! *directly*: in the fetch response, as in Kafka. The rules for the ISR and the high watermark do
//! not change. The decisions are in [`odradek_replication::relay`] and [`odradek_tier::relay`], and
//! this module does the I/O.
//!
//! All transfers run on the thread `relay`, with connections of their own, so reads of tiered
//! storage and the backup cannot delay them. Their memory is part of the replica fetchers' budget.
//!
//! - [`object`]: builds an object from the leader's logs; [`upload`]: stores it
//! - [`download`]: fills in the records of a follower's fetch response
//! - [`cleanup`]: deletes the objects
//! - [`report`]: metrics, warnings and the status
//!
//! **Invariant:** no fetch depends on this thread for longer than a deadline. Any failure only
//! makes records go directly.

mod cleanup;
mod download;
mod object;
mod report;
mod upload;

use std::sync::Arc;

use odradek_admin_api::RelayStatus;
use odradek_config::Config;
use odradek_connection::budget::ResponseBudget;
use odradek_metadata::relay::disagreement;
use odradek_replication::relay::Bypass;
use odradek_tier::{relay::garbage::Garbage, store::Store};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::sync::mpsc;

use self::{download::Downloader, report::Report};
use crate::{
    disk::DiskPool,
    machine::{Machine, tasks::Tasks},
    metadata::MetadataHandle,
    replica::{RelayEndpoint, Replicas},
};

/// In multiples of `replication.bucket.wait.ms`: the time until an object is deleted, and the time
/// between two listings that look for orphaned objects.
const OBJECT_LIFETIME_WAITS: u32 = 10;
const SWEEP_INTERVAL_WAITS: u32 = 30;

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

/// The state of the relay thread.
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
        match (&self.config.relay.store, &self.machine.relay_store) {
            (None, _) | (_, None) => Err(Bypass::NoBucket),
            _ if self.config.rack.is_none() => Err(Bypass::NoRack),
            (_, Some(store)) => Ok(store),
        }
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
        let work = async move {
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
            if let Err(error) = relay.machine.threads.run("relay", Box::pin(work)).await {
                tracing::error!(%error, "cannot start the thread of the relay");
            }
            relay.replicas.outbox().close(Bypass::Upload);
        });
        downloader
    }

    /// The totals since the start, and the present problems.
    pub(crate) fn status(&self) -> RelayStatus {
        self.report.status(disagreement(&self.metadata.image()))
    }
}
