//! Runs on the active controller: unfences and fences brokers, according to their heartbeats.
//!
//! A new broker is fenced. It is unfenced when it has applied its own registration. It is fenced
//! again when its process is dead, or when it has sent no heartbeat for
//! `broker.session.timeout.ms`. It may stop when other brokers lead its partitions and every living
//! broker has applied this change.
//!
//! A new active controller has received no heartbeats yet. Each unfenced broker gets a full
//! session, and is probed at once. New registrations wait until the state of every broker is known,
//! so that brokers that died together are fenced together.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
    time::Duration,
};

use odradek_config::Liveness;
use odradek_connection::Address;
use odradek_metadata::{
    BrokerImage,
    decide::{
        controlled_shutdown,
        fencing::AppliedIndex,
        registration::{Predecessor, Registration},
    },
};
use odradek_protocol::{BrokerId, messages::peer_hello};
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    disks::{DiskNews, Disks},
    isolation::Isolation,
    leaders::Leaders,
    life_lines::{LifeLine, LifeLines},
    predecessor::{self, LastProcess},
    probe::{ProbeResult, probe},
    reachability::Report,
    sessions::{Lost, Sessions},
};
use crate::{
    metadata::{ChangeError, MetadataHandle, request::LifeChange},
    peer::{dial::Dialler, directory, identity::PeerIdentity},
    replica::slow_disk::DiskReport,
};

/// The time between two checks for silent brokers.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// A broker that has missed this many heartbeats, and does not answer, may be replaced by a process
/// with the same disk and address before its session ends.
const MISSED_HEARTBEATS_MAX: u32 = 4;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Observer {
    dialler: Dialler,
    /// The listener that brokers use between themselves; empty if this node cannot use it.
    listener: String,
    metadata: MetadataHandle,
    config: Liveness,
    sessions: Mutex<Sessions>,
    /// The busy partitions in the last heartbeat of each broker.
    busy: Mutex<BTreeMap<BrokerId, Vec<(Uuid, i32)>>>,
    /// The connection of each broker's last registration, and when that came.
    registered_on: Mutex<BTreeMap<BrokerId, (u64, Instant)>>,
    life_lines: Arc<LifeLines>,
    isolation: Isolation,
    leaders: Leaders,
    disks: Arc<Disks>,
}

/// Tells the active controller that a broker is alive, and which state it requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    pub(crate) broker: BrokerId,
    /// The epoch of its registration.
    pub(crate) broker_epoch: u64,
    /// The last entry of the metadata log that the broker has applied to its partitions.
    pub(crate) acted_index: u64,
    pub(crate) wants: Wish,
    /// Partitions that recently received records on that broker, by topic id and index.
    pub(crate) busy: Vec<(Uuid, i32)>,
    pub(crate) reachability: Report,
    pub(crate) disk: DiskReport,
}

/// The state that a broker asks for in its heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wish {
    /// To lead partitions and to be in sync.
    Serve,
    /// To lead no partition, and to be in no in-sync set.
    BeFenced,
    /// To stop, when other brokers lead its partitions.
    Stop,
}

/// Why a heartbeat was ignored, or its requested change failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HeartbeatError {
    /// Another broker is the active controller.
    #[error("this broker is not the active controller")]
    NotController,
    /// The heartbeat belongs to an earlier registration of the broker.
    #[error("the broker has a newer registration")]
    Superseded,
    /// The broker was unregistered.
    #[error("the broker is not registered")]
    Unregistered,
    /// The change that the broker asks for was not committed.
    #[error("record the change that the broker requests")]
    Change(#[source] ChangeError),
}

/// The response to a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Standing {
    pub(crate) is_fenced: bool,
    /// Whether the broker may stop: no partition needs it any more.
    pub(crate) may_stop: bool,
}

/// How far a broker has applied the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Heard {
    pub(crate) broker: BrokerId,
    /// The last entry of the metadata log that the broker had applied at its last heartbeat.
    pub(crate) acted_index: u64,
    /// The time since this heartbeat.
    pub(crate) ago: Duration,
}

impl Observer {
    pub(crate) fn new(
        dialler: Dialler,
        listener: String,
        metadata: MetadataHandle,
        config: Liveness,
    ) -> Self {
        let now = Instant::now();
        let disks = Arc::new(Disks::new(metadata.clone(), config.session_timeout));
        Self {
            dialler,
            isolation: Isolation::new(metadata.clone(), &config, !listener.is_empty()),
            listener,
            leaders: Leaders::new(metadata.clone(), config.clone(), Arc::clone(&disks)),
            disks,
            metadata,
            sessions: Mutex::new(Sessions::new(config.session_timeout, LOOK_INTERVAL, 0, now)),
            config,
            busy: Mutex::default(),
            registered_on: Mutex::default(),
            life_lines: Arc::default(),
        }
    }

    /// Registers a connection on which `broker` sends its heartbeats.
    pub(crate) fn life_line(&self, broker: PeerIdentity) -> LifeLine {
        self.life_lines.open(broker)
    }

    /// Notes a heartbeat and makes the change that it asks for, if this broker is the active
    /// controller.
    pub(crate) async fn heartbeat(
        &self,
        beat: Heartbeat,
    ) -> Result<(Standing, DiskNews), HeartbeatError> {
        let Heartbeat {
            broker: id,
            broker_epoch: epoch,
            ..
        } = beat;
        if !self.metadata.is_active_controller() {
            return Err(HeartbeatError::NotController);
        }
        let image = self.metadata.image();
        let broker = image.brokers.get(&id).ok_or(HeartbeatError::Unregistered)?;
        if broker.broker_epoch != epoch {
            return Err(HeartbeatError::Superseded);
        }
        let news = self.disks.exchange(id, beat.disk);
        // A voter answers Raft only after its sync. Its slow disk has cost it its leaders already.
        let is_reached = self.is_reached(id) || beat.disk.is_slow && !broker.fenced;
        if is_reached {
            // Noted before any decision, which may take long.
            self.sessions
                .lock()
                .heard(id, epoch, AppliedIndex(beat.acted_index));
            self.busy.lock().insert(id, beat.busy);
            self.leaders.note(id, beat.reachability);
        }
        let may_serve = is_reached && epoch <= beat.acted_index;
        let change = match beat.wants {
            Wish::Serve if broker.fenced && may_serve => Some(LifeChange::Serve {
                acted_index: beat.acted_index,
            }),
            Wish::BeFenced if !broker.fenced => Some(LifeChange::BeFenced),
            Wish::Stop if !broker.in_controlled_shutdown => Some(LifeChange::HandOver),
            _ => None,
        };
        if let Some(change) = change {
            // The broker sends its next heartbeat only after this response, so do not wait for a
            // slow disk. A later response shows that the change was made.
            let changing = self.metadata.change_life(id, epoch, change);
            if let Ok(changed) = timeout(self.config.heartbeat_interval, changing).await {
                changed.map_err(HeartbeatError::Change)?;
            }
        }
        let image = self.metadata.image();
        let broker = image.brokers.get(&id).ok_or(HeartbeatError::Unregistered)?;
        let standing = Standing {
            is_fenced: broker.fenced,
            may_stop: beat.wants == Wish::Stop && self.may_stop(id),
        };
        Ok((standing, news))
    }

    /// Whether a broker still receives the metadata from this controller. If the network works only
    /// from the broker to the controller, the broker would never learn that it leads a partition.
    ///
    /// Only voters are checked. A former voter is still listed as a member, but with
    /// `process.roles=broker` it fetches the metadata itself.
    fn is_reached(&self, broker: BrokerId) -> bool {
        let members = self.metadata.quorum().status().members.into_iter();
        let mut contacts = members
            .filter(|member| member.is_voter && member.key.node_id == broker.0)
            .map(|member| member.last_contact)
            .peekable();
        let recent =
            |contact: Option<_>| contact.is_some_and(|it| it < self.config.session_timeout);
        contacts.peek().is_none() || contacts.any(recent)
    }

    /// How far each broker has applied the metadata. Only brokers that have sent a heartbeat since
    /// this broker became the active controller.
    pub(crate) fn heard(&self) -> Vec<Heard> {
        let sessions = self.sessions.lock();
        let heard = sessions.heard_so_far();
        let heard = heard.map(|(broker, session, ago)| Heard {
            broker,
            acted_index: session.acted_index,
            ago,
        });
        heard.collect()
    }

    /// Whether every living broker knows the new leaders of the partitions that `broker` led.
    fn may_stop(&self, broker: BrokerId) -> bool {
        let image = self.metadata.image();
        let mut sessions = self.sessions.lock();
        // The entry that gave the partitions to other brokers, or a later one if another controller
        // wrote it.
        let moved_index = sessions.hands_over(broker, image.applied_index);
        let applied_index = |id| sessions.of(id).map(|session| session.acted_index);
        controlled_shutdown::may_stop(&image, broker, moved_index, applied_index)
    }

    /// The ports of living brokers may refuse such a node, for example behind a firewall. So it
    /// believes a refusal only if the connection for heartbeats has ended too.
    fn is_controller_only(&self) -> bool {
        self.metadata
            .image()
            .controllers
            .contains_key(&self.dialler.me.node_id)
    }

    /// Whether the process that last registered with the id of `newcomer` may be alive.
    async fn may_predecessor_live(&self, newcomer: &Registration) -> bool {
        let image = self.metadata.image();
        let id = BrokerId(newcomer.broker.broker_id);
        let Some(registered) = image.brokers.get(&id) else {
            return false;
        };
        let is_connected = self.life_lines.holds(registered.incarnation_id);
        let Some(address) = directory::address_of(registered, &self.listener) else {
            return predecessor::may_live_unasked(registered, newcomer, is_connected);
        };
        let mut endpoints = newcomer.broker.endpoints.iter();
        let has_moved = !endpoints.any(|it| Address::new(&*it.host, it.port) == address);
        let is_same_start = registered.incarnation_id == newcomer.broker.incarnation_id;
        if !has_moved && is_same_start {
            // The process itself asks again, for example because its listeners have changed.
            return false;
        }
        let lately = self.config.heartbeat_interval * MISSED_HEARTBEATS_MAX;
        let was_just_heard = self.sessions.lock().was_heard_within(id, lately);
        if is_connected && was_just_heard && self.is_controller_only() {
            return true;
        }
        let mut voters = self.metadata.quorum().status().members;
        voters.retain(|member| member.is_voter);
        // The copy of an only voter is a cluster of its own, and replaces nobody.
        if id == self.dialler.me.node_id && (!has_moved || voters.len() <= 1) {
            return false;
        }
        // A process that ended during its start leaves its incarnation id to the next one. If that
        // one has moved, it would answer for its predecessor at the new address of the voter.
        let voter = voters.iter().find(|member| member.key.node_id == id.0);
        let voter = voter.filter(|_| !is_same_start);
        let last = LastProcess {
            registered,
            address,
            voter_address: voter.and_then(directory::address_of_member),
            is_connected,
            was_just_heard,
        };
        if has_moved {
            last.may_live_at_old_address(&self.dialler).await
        } else {
            last.may_live_at_same_address(&self.dialler).await
        }
    }

    /// Like [`register`](Self::register), for a request on `connection`. A dead process's
    /// request may arrive after its successor's, and then has the older connection. If its sender
    /// lives, it asks again.
    pub(crate) async fn register_from(
        &self,
        connection: u64,
        mut registration: Registration,
    ) -> Result<(), ChangeError> {
        let id = BrokerId(registration.broker.broker_id);
        let last = self.registered_on.lock().get(&id).copied();
        if last.is_some_and(|(newer, at)| {
            connection < newer && at.elapsed() < self.config.session_timeout
        }) {
            registration.predecessor = Predecessor::Alive;
            return self.metadata.register(registration).await;
        }
        self.register(registration).await?;
        self.registered_on
            .lock()
            .insert(id, (connection, Instant::now()));
        Ok(())
    }

    /// Commits the registration of a broker, if this broker is the active controller. Its fields
    /// `examined` and `predecessor` are replaced with the findings of this controller.
    pub(crate) async fn register(&self, mut registration: Registration) -> Result<(), ChangeError> {
        let id = BrokerId(registration.broker.broker_id);
        let image = self.metadata.image();
        registration.examined = image.brokers.get(&id).map(|it| it.incarnation_id);
        if self.may_predecessor_live(&registration).await {
            registration.predecessor = Predecessor::Alive;
            return self.metadata.register(registration).await;
        }
        let others = async {
            while !self.knows_all_but(&registration) {
                sleep(Duration::from_millis(1)).await;
            }
        };
        // After this time a broker without a heartbeat counts as silent.
        let _ = timeout(self.config.session_timeout * 2, others).await;
        self.fence_lost(Some(id)).await;
        // The last process may have been fenced meanwhile.
        registration.predecessor = match self.metadata.image().brokers.get(&id) {
            Some(known) if !known.fenced => Predecessor::Disconnected,
            _ => Predecessor::Gone,
        };
        self.metadata.register(registration).await
    }

    /// Whether the state of every other unfenced broker is known, or this broker is no longer the
    /// active controller. Call it only if the predecessor of `newcomer` shows no sign of life.
    fn knows_all_but(&self, newcomer: &Registration) -> bool {
        let Some(reign) = self.metadata.quorum().active_epoch() else {
            return true;
        };
        let image = self.metadata.image();
        let mut sessions = self.sessions.lock();
        if sessions.reign() != reign {
            return false;
        }
        if let Some(predecessor) = image.brokers.get(&BrokerId(newcomer.broker.broker_id))
            && !predecessor.fenced
            && newcomer.is_restart_of(predecessor)
        {
            sessions.gone(predecessor.id, predecessor.broker_epoch);
        }
        !sessions.is_anyone_awaited()
    }

    /// Runs until `stop`, and works while this broker is the active controller.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.observe() => {}
            () = self.leaders.count_failures() => {}
        }
    }

    async fn observe(self: &Arc<Self>) {
        let quorum = self.metadata.quorum();
        loop {
            let reign = quorum
                .wait_for(|status| status.active_epoch.is_some())
                .await;
            let Some(reign) = reign else { return };
            let over = quorum.deposed(reign.epoch);
            tokio::select! {
                ended = over => if ended.is_none() { return },
                () = self.reign(reign.epoch) => {}
            }
        }
    }

    /// Does the active controller's work for one epoch. May be dropped at any time: the next active
    /// controller starts again.
    async fn reign(self: &Arc<Self>, epoch: u64) {
        let mut probes = self.ask_everybody(epoch);
        let metadata = self.metadata.clone();
        probes.spawn(async move {
            if let Err(error) = metadata.review_partitions().await {
                tracing::debug!(%error, "could not review the partitions");
            }
        });
        let is_applied = |index| self.heard().iter().all(|it| index <= it.acted_index);
        tokio::join!(
            self.fence_the_dead(probes),
            self.isolation
                .probe_overdue(&self.sessions, &self.dialler, &self.listener),
            self.isolation.resign_if_disk_hangs(&self.disks),
            self.disks.relieve_slow(),
            self.leaders.replace_unreachable(),
            self.leaders.restore_preferred(is_applied),
        );
    }

    async fn fence_the_dead(self: &Arc<Self>, mut probes: JoinSet<()>) {
        let mut looks = interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                now = looks.tick() => self.look(now),
                () = self.life_lines.any_lost.notified() => {
                    let lost = mem::take(&mut *self.life_lines.lost.lock());
                    let image = self.metadata.image();
                    for broker in lost {
                        let known = image.brokers.get(&broker.node_id);
                        let same = known.filter(|it| it.incarnation_id == broker.incarnation_id);
                        if let Some(known) = same.filter(|it| !it.fenced) {
                            probes.spawn(Arc::clone(self).look_after(Arc::clone(known), true));
                        }
                    }
                }
                Some(_) = probes.join_next() => {}
            }
            self.fence_lost(None).await;
        }
    }

    /// Starts the sessions for `epoch`, and probes every unfenced broker.
    fn ask_everybody(self: &Arc<Self>, epoch: u64) -> JoinSet<()> {
        let mut probes = JoinSet::new();
        mem::take(&mut *self.life_lines.lost.lock());
        let image = self.metadata.image();
        let timeout = self.config.session_timeout;
        let now = Instant::now();
        let mut sessions = Sessions::new(timeout, LOOK_INTERVAL, epoch, now);
        for broker in image.brokers.values().filter(|broker| !broker.fenced) {
            sessions.expect(broker.id, broker.broker_epoch);
            probes.spawn(Arc::clone(self).look_after(Arc::clone(broker), false));
        }
        *self.sessions.lock() = sessions;
        probes
    }

    /// Finds brokers that have been silent for too long.
    fn look(&self, now: Instant) {
        let mut sessions = self.sessions.lock();
        if !self.metadata.is_active_controller() {
            // Without a connection to the majority this broker refuses heartbeats, although it
            // still leads.
            sessions.was_deaf(now);
            return;
        }
        let image = self.metadata.image();
        // A broker may have been unfenced by the previous controller.
        for broker in image.brokers.values().filter(|broker| !broker.fenced) {
            sessions.expect(broker.id, broker.broker_epoch);
        }
        sessions.look(now);
    }

    /// Probes a broker. If the probe has no result, the session timeout decides.
    async fn look_after(self: Arc<Self>, broker: Arc<BrokerImage>, has_disconnected: bool) {
        let verdict = if broker.id == self.dialler.me.node_id {
            // An earlier process of this broker needs no probe: this process is registering, and
            // replaces it.
            let is_this_process = broker.incarnation_id == self.dialler.me.incarnation_id;
            is_this_process.then_some(ProbeResult::Lives)
        } else if let Some(address) = directory::address_of(&broker, &self.listener) {
            let asked = probe(&self.dialler, &address, peer_hello::PROBE, &broker);
            let verdict = timeout(self.config.session_timeout, asked).await.ok();
            verdict.filter(|it| {
                *it == ProbeResult::Lives || has_disconnected || !self.is_controller_only()
            })
        } else {
            None
        };
        let mut sessions = self.sessions.lock();
        match verdict {
            Some(ProbeResult::Lives) => sessions.lives(broker.id, broker.broker_epoch),
            Some(ProbeResult::Gone) => sessions.gone(broker.id, broker.broker_epoch),
            None => {}
        }
    }

    /// Fences the dead brokers. If only the last process of `newcomer` is dead, the registration of
    /// `newcomer` fences it.
    async fn fence_lost(&self, newcomer: Option<BrokerId>) {
        let mut lost = self.sessions.lock().lost();
        let overdue = self.sessions.lock().overdue(self.isolation.overdue_after);
        if lost.iter().any(|it| overdue.contains(&it.broker)) {
            let excused = self.isolation.excuse(&overdue).await;
            lost.retain(|it| !excused.contains(&it.broker));
        }
        if lost.iter().all(|it| Some(it.broker) == newcomer) {
            return;
        }
        let image = self.metadata.image();
        let brokers = lost.iter().map(|it| (it.broker, it.broker_epoch));
        // A new controller has no heartbeat from the dead broker, but the other replicas report its
        // busy partitions too.
        let busy: BTreeSet<_> = self.busy.lock().values().flatten().copied().collect();
        if let Err(error) = self.metadata.fence(brokers.collect(), busy).await {
            // The next check tries again.
            tracing::debug!(%error, "could not fence brokers");
            return;
        }
        let mut sessions = self.sessions.lock();
        for Lost {
            broker,
            broker_epoch,
            reason,
        } in lost
        {
            // Several checks can fence a broker at the same time. The first one logs it.
            let is_first = sessions.forget(broker, broker_epoch);
            self.busy.lock().remove(&broker);
            // Nobody has to act if the dead process is an earlier start of this broker.
            let me = &self.dialler.me;
            let is_replaced =
                |it: &BrokerImage| it.id == me.node_id && it.incarnation_id != me.incarnation_id;
            let known = image.brokers.get(&broker);
            if is_first && known.is_some_and(|it| !it.fenced && !is_replaced(it)) {
                tracing::warn!(%broker, "fenced a broker: {reason}");
            }
        }
    }
}

#[cfg(test)]
#[path = "observer_tests.rs"]
mod tests;
