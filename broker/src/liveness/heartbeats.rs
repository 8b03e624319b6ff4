//! Sends heartbeats to the active controller, until the logs of this broker are closed.
//!
//! Heartbeats use their own connection. When it breaks, the controller checks at once whether this
//! broker is still alive.

use std::{sync::Arc, time::Duration};

use odradek_config::Liveness;
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        broker_heartbeat::{BrokerDisk, BrokerHeartbeatRequest, BusyPartition},
        peer_hello,
    },
};
use odradek_storage::log_dir::DirHealth;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;

use super::{
    disks::{self, DiskNews},
    fitness::{Fencing, Fitness, Impairment},
    observer::{Heartbeat, Observer, Standing, Wish},
    reachability::{Reachability, Report},
    times,
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    metadata::MetadataHandle,
    peer::{active_controller::ActiveController, dial::Dialler, identity::PeerIdentity},
    replica::Replicas,
};

/// The maximum number of busy partitions in one heartbeat: about 10 KB.
const BUSY_PARTITIONS_MAX: usize = 500;

/// The broker lost its registration before it was unfenced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistrationLost {
    #[error("this broker was unregistered while it started. To use this broker, start it again")]
    Unregistered,
    #[error(
        "another process has registered with the node.id of this broker. Was a copy of a log \
         directory started?"
    )]
    Displaced,
}

/// Why the controller does not let this process serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejection {
    Fenced,
    /// Another process has registered with the same node id.
    Displaced,
}

/// Why a heartbeat has no result.
#[derive(Debug, thiserror::Error)]
enum BeatError {
    #[error("the broker has a newer registration")]
    Superseded,
    #[error("{0}")]
    Other(String),
}

impl BeatError {
    fn other(reason: &(impl ToString + ?Sized)) -> Self {
        Self::Other(reason.to_string())
    }
}

/// Sends the heartbeats of this broker.
#[derive(Debug)]
pub(crate) struct Heartbeats {
    me: PeerIdentity,
    metadata: MetadataHandle,
    /// The controller on another broker.
    controller: ActiveController,
    /// The controller in this process.
    observer: Arc<Observer>,
    replicas: Arc<Replicas>,
    pub(crate) reachability: Arc<Reachability>,
    /// The last response in which this broker was not fenced.
    accepted_at: Mutex<Option<Instant>>,
    /// Whether this broker's logs can still be written.
    health: Arc<DirHealth>,
    interval: Duration,
    wish: watch::Sender<Wish>,
    standing: watch::Sender<Standing>,
    /// The rejection in the controller's responses, once it has lasted for a session timeout. The
    /// metadata says the same sooner, but it may no longer reach this broker.
    rejection: watch::Sender<Option<Rejection>>,
    /// See [`DiskNews::relieved_at`].
    pub(super) relieved_at: watch::Sender<u64>,
    session_timeout: Duration,
}

impl Heartbeats {
    /// Sends heartbeats through `dialler`, with the dialler's identity.
    pub(crate) fn new(
        dialler: Dialler,
        metadata: MetadataHandle,
        observer: Arc<Observer>,
        replicas: Arc<Replicas>,
        health: Arc<DirHealth>,
        config: &Liveness,
    ) -> Self {
        let quorum = metadata.quorum().clone();
        Self {
            me: dialler.me.clone(),
            accepted_at: Mutex::default(),
            reachability: Arc::new(Reachability::new(metadata.clone(), Arc::clone(&replicas))),
            controller: ActiveController::new(
                dialler,
                quorum,
                peer_hello::LIFECYCLE,
                config.session_timeout,
            ),
            metadata,
            observer,
            replicas,
            health,
            interval: config.heartbeat_interval,
            wish: watch::Sender::new(Wish::Serve),
            standing: watch::Sender::new(Standing {
                is_fenced: true,
                may_stop: false,
            }),
            rejection: watch::Sender::new(None),
            relieved_at: watch::Sender::new(0),
            session_timeout: config.session_timeout,
        }
    }

    /// Waits until this broker is unfenced, and has applied its new roles.
    pub(crate) async fn may_serve(&self) -> Result<(), RegistrationLost> {
        let mut images = self.metadata.watch();
        let is_decided = |image: &Arc<MetadataImage>| {
            let me = image.brokers.get(&self.me.node_id);
            me.is_none_or(|me| me.incarnation_id == self.me.incarnation_id && !me.fenced)
        };
        let decided = tokio::select! {
            biased; // The simulation must be repeatable.
            decided = images.wait_for(is_decided) => decided.map(|image| Arc::clone(&image)),
            () = self.displaced() => return Err(RegistrationLost::Displaced),
        };
        if let Ok(image) = decided {
            image
                .brokers
                .get(&self.me.node_id)
                .ok_or(RegistrationLost::Unregistered)?;
            self.metadata.acted().reached(image.applied_index).await;
        }
        Ok(())
    }

    /// Resolves when another process has registered with the id of this broker. Call it after this
    /// process has registered. May be cancelled.
    pub(crate) async fn displaced(&self) {
        let mut images = self.metadata.watch();
        let mut rejection = self.rejection.subscribe();
        let has_other = |image: &Arc<MetadataImage>| {
            let known = image.brokers.get(&self.me.node_id);
            known.is_some_and(|it| it.incarnation_id != self.me.incarnation_id)
        };
        tokio::select! {
            biased; // The simulation must be repeatable.
            Ok(_) = images.wait_for(has_other) => {}
            _ = rejection.wait_for(|it| *it == Some(Rejection::Displaced)) => {}
        }
    }

    /// Why the cluster does not use this running broker. A missing controller is no such reason:
    /// the partitions still serve.
    pub(crate) fn exclusion(&self) -> Option<Impairment> {
        let image = self.metadata.image();
        let Some(known) = image.brokers.get(&self.me.node_id) else {
            return Some(Impairment::Unregistered);
        };
        let rejection = *self.rejection.borrow();
        if known.incarnation_id != self.me.incarnation_id || rejection == Some(Rejection::Displaced)
        {
            return Some(Impairment::Displaced);
        }
        (known.fenced || rejection.is_some()).then_some(Impairment::Fenced)
    }

    /// The impairments of this node's disk.
    pub(crate) fn fitness_of_disk(&self) -> Fitness {
        let of_logs = self.health.offline().map(|reason| Impairment::FailedLogs {
            reason: reason.to_owned(),
            has_only_copies: has_only_copies(&self.metadata.image(), self.me.node_id),
        });
        let of_metadata = self.metadata.health().failure();
        let voter = self.metadata.voter();
        let is_full = voter.is_some_and(|it| it.view().is_out_of_space());
        Fitness::default()
            .with(of_logs)
            .with(of_metadata.map(|it| Impairment::FailedMetadataLog(it.to_owned())))
            .with(is_full.then_some(Impairment::FullMetadataLog))
            .with(
                self.replicas
                    .hung_disk
                    .is_hung()
                    .then_some(Impairment::HungDisk),
            )
    }

    /// Asks the controller for permission to stop, and waits for it. Other brokers then lead the
    /// partitions of this broker. A process without a registration has no partitions, and does not
    /// wait.
    pub(crate) async fn leave_to_stop(&self) {
        self.wish.send_replace(Wish::Stop);
        let mut standing = self.standing.subscribe();
        let mut images = self.metadata.watch();
        tokio::select! {
            biased; // The simulation must be repeatable.
            _ = standing.wait_for(|standing| standing.may_stop) => {}
            Ok(_) = images.wait_for(|image| !image.brokers.contains_key(&self.me.node_id)) => {}
            () = self.displaced() => {}
        }
    }

    /// Whether the controller may have fenced this broker since it began to serve.
    pub(crate) fn has_session_expired(&self) -> bool {
        self.accepted_at
            .lock()
            .is_some_and(|at| self.session_timeout < at.elapsed())
    }

    /// Sends heartbeats until `stop`: at every interval, and at once when the applied index or the
    /// requested state changes.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut wish = self.wish.subscribe();
        let mut acted = self.metadata.acted().watch();
        let mut rejected: Option<(Rejection, Instant)> = None;
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
                // This broker, or another one, may wait to serve or to stop until the controller
                // knows this index.
                _ = acted.changed() => {}
                _ = wish.changed() => {}
            }
            let wants = *wish.borrow_and_update();
            let acted_index = *acted.borrow_and_update();
            let beat = tokio::select! {
                () = stop.cancelled() => return,
                // Without a majority of the controllers, there may never be a response.
                beat = self.beat(wants, acted_index) => beat,
            };
            let rejection = match beat {
                Ok(standing) => standing.is_fenced.then_some(Rejection::Fenced),
                Err(BeatError::Superseded) => Some(Rejection::Displaced),
                Err(BeatError::Other(_)) => None,
            };
            let before = rejected.filter(|(before, _)| Some(*before) == rejection);
            rejected = before.or_else(|| Some((rejection?, Instant::now())));
            let lasting = rejected.filter(|(_, since)| self.session_timeout <= since.elapsed());
            let lasting = lasting.map(|(it, _)| it);
            self.rejection
                .send_if_modified(|known| std::mem::replace(known, lasting) != lasting);
            match beat {
                Ok(standing) => {
                    if !standing.is_fenced {
                        *self.accepted_at.lock() = Some(Instant::now());
                    }
                    self.standing.send_replace(standing);
                }
                Err(error) => tracing::debug!(%error, "a heartbeat failed"),
            }
        }
    }

    async fn beat(&self, wants: Wish, acted_index: u64) -> Result<Standing, BeatError> {
        let fencing = self.fitness_of_disk().fencing();
        if fencing == Fencing::BySilence {
            return Err(BeatError::other("the metadata log cannot be written"));
        }
        let image = self.metadata.image();
        let me = image.brokers.get(&self.me.node_id);
        let me = me.filter(|me| me.incarnation_id == self.me.incarnation_id);
        let me = me.ok_or_else(|| BeatError::other("this process is not registered any more"))?;
        let clock = self.replicas.clock();
        times::note(clock, me.id, &image, &[]);
        let brokers = image.brokers.values();
        let others = brokers.filter(|it| it.id != me.id && it.is_active());
        let others: Vec<_> = others.map(|it| it.id).collect();
        let has_successor = !others.is_empty();
        let metadata_wait = self.metadata.health().disk_wait();
        let beat = Heartbeat {
            broker: me.id,
            broker_epoch: me.broker_epoch,
            acted_index,
            busy: self.replicas.busy(BUSY_PARTITIONS_MAX),
            reachability: self.reachability.report(),
            disk: self.replicas.disk_report(metadata_wait, &others),
            wants: match wants {
                Wish::Serve if fencing == Fencing::Requested && has_successor => Wish::BeFenced,
                wants => wants,
            },
        };
        if self.metadata.is_active_controller() {
            let answer = self.observer.heartbeat(beat).await;
            let (standing, news) = answer.map_err(|error| BeatError::other(&ErrorChain(&error)))?;
            self.note_disks(news);
            return Ok(standing);
        }
        let request = to_wire(beat, clock.reported_ms());
        let answer = self.controller.ask(&request).await;
        let answer = answer.map_err(|error| BeatError::other(&ErrorChain(&error)))?;
        times::note(clock, me.id, &self.metadata.image(), &answer.times);
        let reports = answer.disks.iter();
        let report = |it: &BrokerDisk| disks::from_wire(it.sync_ms, it.is_slow);
        self.note_disks(DiskNews {
            reports: reports
                .map(|it| (BrokerId(it.broker_id), report(it)))
                .collect(),
            relieved_at: u64::try_from(answer.relieved_at_offset).unwrap_or(0),
        });
        match answer.error_code {
            ErrorCode::None => Ok(Standing {
                is_fenced: answer.is_fenced,
                may_stop: answer.should_shut_down,
            }),
            ErrorCode::StaleBrokerEpoch => Err(BeatError::Superseded),
            code => Err(BeatError::other(&code)),
        }
    }

    fn note_disks(&self, news: DiskNews) {
        self.replicas.slow_disks.note(news.reports.into_iter());
        if self.metadata.image().applied_index < news.relieved_at {
            self.relieved_at.send_replace(news.relieved_at);
        }
    }
}

/// Whether `me` is the only in-sync replica of a partition, and keeps no healthy eligible replica
/// from becoming a leader.
fn has_only_copies(image: &MetadataImage, me: BrokerId) -> bool {
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let alone: Vec<_> = partitions.filter(|it| it.isr == [me]).collect();
    let mut eligible = alone.iter().flat_map(|it| &it.elr);
    let is_in_the_way = eligible.any(|id| {
        image
            .brokers
            .get(id)
            .is_some_and(|it| it.id != me && it.is_active())
    });
    !alone.is_empty() && !is_in_the_way
}

fn to_wire(beat: Heartbeat, time_ms: i64) -> BrokerHeartbeatRequest {
    let busy = |(topic_id, partition)| BusyPartition {
        topic_id,
        partition,
    };
    let disk = disks::to_wire((beat.broker, beat.disk));
    BrokerHeartbeatRequest {
        sync_ms: disk.sync_ms,
        has_slow_disk: disk.is_slow,
        busy_partitions: beat.busy.into_iter().map(busy).collect(),
        broker_id: beat.broker.0,
        broker_epoch: beat.broker_epoch.cast_signed(),
        current_metadata_offset: beat.acted_index.cast_signed(),
        want_fence: beat.wants == Wish::BeFenced,
        want_shut_down: beat.wants == Wish::Stop,
        time_ms,
        unreachable_brokers: BrokerId::list_to_wire(&beat.reachability.unreachable),
        is_responsive: beat.reachability.is_responsive,
        ..Default::default()
    }
}

/// Decodes the heartbeat of another broker.
pub(crate) fn from_wire(request: &BrokerHeartbeatRequest) -> Heartbeat {
    let busy = request.busy_partitions.iter().take(BUSY_PARTITIONS_MAX);
    Heartbeat {
        busy: busy.map(|it| (it.topic_id, it.partition)).collect(),
        broker: BrokerId(request.broker_id),
        disk: disks::from_wire(request.sync_ms, request.has_slow_disk),
        reachability: Report {
            unreachable: request
                .unreachable_brokers
                .iter()
                .copied()
                .map(BrokerId)
                .collect(),
            is_responsive: request.is_responsive,
        },
        broker_epoch: request.broker_epoch.max(0).cast_unsigned(),
        acted_index: request.current_metadata_offset.max(0).cast_unsigned(),
        wants: match (request.want_shut_down, request.want_fence) {
            (true, _) => Wish::Stop,
            (false, true) => Wish::BeFenced,
            (false, false) => Wish::Serve,
        },
    }
}
