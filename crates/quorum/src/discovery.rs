//! Finds members that have moved, and writes their new addresses to the membership.
//!
//! A member that has moved and a started copy of its log directory have the same identity. Two
//! rules tell them apart:
//!
//! 1. The process that answers at the stored address is the member.
//! 2. If none answers there, only the bootstrap servers lead to the member, or a voter that follows
//!    it. A message from a new address is never enough.
//!
//! So copies that name only each other as bootstrap servers never join the original quorum, even
//! while its voters are down. A voter that hears a leader, and refuses nobody, sends nothing here.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, error, info, warn};

use crate::{
    addresses::{Addresses, Route},
    config::QuorumConfig,
    entry::LogId,
    generation::{first_epoch, generation},
    health::QuorumHealth,
    lost_entries::LostEntries,
    membership_change::{Change, Changes, lead_alone},
    memory_log::MemoryLog,
    message::Location,
    raft::{
        Raft,
        network::{Network, Occupant},
    },
    state_file::ReplicaKey,
    view::{IN_TOUCH_WITHIN, Member, QuorumView},
};

/// The shortest pause between two checks whether there is work.
const TICK: Duration = Duration::from_millis(100);

/// The additional pause after a search, which opens a connection to each address.
const SEARCH_PAUSE: Duration = Duration::from_millis(400);

/// A member keeps its address for this time after its last answer. It may only be slow.
const SILENCE_MIN: Duration = Duration::from_secs(3);

/// The time limit for the commit of a new address.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(5);

/// A move is complete within this time. If an address is still not accepted, a person must act.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// The only voter of its log waits this long for its bootstrap servers, before it leads alone.
const ANSWERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// While such a voter leads alone, it asks its bootstrap servers this often.
const ALONE_PAUSE: Duration = Duration::from_secs(2);

/// See the module's documentation.
pub(crate) struct Discovery {
    pub(crate) raft: Raft,
    pub(crate) view: QuorumView,
    pub(crate) network: Network,
    pub(crate) addresses: Addresses,
    pub(crate) changes: Changes,
    pub(crate) lost: LostEntries,
    pub(crate) memory: Arc<MemoryLog>,
    pub(crate) config: QuorumConfig,
    pub(crate) health: QuorumHealth,
}

/// For each member, the last address that was not accepted, and when to warn of it.
#[derive(Default)]
struct Warnings(BTreeMap<ReplicaKey, (Bytes, Option<Instant>)>);

impl Warnings {
    /// True once for an address that is still not accepted after [`WARN_AFTER`].
    fn is_due(&mut self, member: ReplicaKey, address: &Bytes) -> bool {
        match self.0.get_mut(&member) {
            Some((known, due)) if known == address => {
                due.take_if(|due| *due <= Instant::now()).is_some()
            }
            _ => {
                let due = Some(Instant::now() + WARN_AFTER);
                self.0.insert(member, (address.clone(), due));
                false
            }
        }
    }
}

impl Discovery {
    /// Runs until the library has stopped.
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        tokio::select! {
            biased;
            () = async { while metrics.changed().await.is_ok() {} } => {}
            epoch = self.addresses.superseded() => self.give_way(epoch).await,
            _ = self.work() => {}
        }
    }

    /// Leaves a quorum that was [recovered](crate::recovery) without this voter. The next start
    /// finds the note, and sets the log aside.
    async fn give_way(&self, epoch: u64) {
        if self.lost.note(LogId { epoch, index: 0 }).await.is_ok() {
            self.health.supersede();
        }
    }

    async fn work(&self) -> Option<()> {
        let last_at_start = self.memory.last();
        if self.addresses.is_in_doubt() {
            self.lead_unless_grown().await?;
        }
        let me = self.view.me();
        let own = &self.config.address;
        let status = self.view.wait_for(|it| !it.members.is_empty()).await?;
        if status.members.iter().all(|member| member.key == me) {
            self.view
                .wait_for(|it| it.active_epoch.is_some() || 1 < it.members.len())
                .await?;
            self.relocate(me, own.clone()).await;
            self.fail_if_grown(last_at_start).await?;
        }
        let started = Instant::now();
        let mut warnings = Warnings::default();
        loop {
            // A voter without other members does not wake up.
            let members = self
                .view
                .wait_for(|it| it.members.iter().any(|it| it.key != me));
            let members = members.await?.members;
            let pending = self.addresses.take_pending();
            let has_moved = self.other_stored_address(&members).is_some();
            if self.view.is_in_touch(IN_TOUCH_WITHIN) {
                self.addresses.set_in_doubt(false);
                let refused = members
                    .iter()
                    .filter(|it| pending.refused.contains_key(&it.key));
                join_all(refused.map(|member| self.visit(member))).await;
                self.store_moves(&members, pending.moved).await;
            } else if !self.addresses.is_in_doubt()
                && (has_moved || !pending.refused.is_empty() || IN_TOUCH_WITHIN < started.elapsed())
            {
                self.search(&members).await;
                self.warn_of_own_address(&members, &mut warnings);
                sleep(SEARCH_PAUSE).await;
            }
            warn_of_refused(&pending.refused, &mut warnings);
            let next_check = Instant::now() + TICK;
            if self.view.is_in_touch(IN_TOUCH_WITHIN) && !self.addresses.is_in_doubt() {
                let _ = timeout(IN_TOUCH_WITHIN, self.addresses.has_pending()).await;
            }
            sleep_until(next_check).await;
        }
    }

    /// Makes the only voter of its log the leader, unless a bootstrap server is a voter with a
    /// longer log. Then the quorum has grown, and this log directory is from the time before.
    async fn lead_unless_grown(&self) -> Option<()> {
        let own = self.memory.last();
        let deadline = Instant::now() + ANSWERS_WAIT_MAX;
        let servers = loop {
            let servers = self.ask_bootstrap_servers().await;
            let has_answer = servers.len() == self.other_bootstrap_servers().count()
                || servers.iter().any(|(_, it)| own < it.last);
            if has_answer || deadline <= Instant::now() || self.view.is_in_touch(IN_TOUCH_WITHIN) {
                break servers;
            }
            sleep(SEARCH_PAUSE).await;
        };
        let others = servers.iter().filter(|(_, it)| it.key != self.view.me());
        let longest = others.filter_map(|(address, it)| Some((it.last?, address)));
        if let Some((last, address)) = longest.max()
            && own < Some(last)
        {
            if is_just_recovered(own) && own.is_some_and(|it| is_same_generation(it, last)) {
                return self.fail(recovered_twice(address));
            }
            self.lost.note(last).await.ok()?;
        }
        if !self.lost.are_missing() && !self.view.is_in_touch(IN_TOUCH_WITHIN) {
            lead_alone(&self.raft, &self.view, &self.config, false).await?;
        }
        self.addresses.set_in_doubt(false);
        Some(())
    }

    /// Runs while this voter is the only one. If a bootstrap server follows another leader, or is
    /// a voter with a longer log than this one had at its start, this log directory is from before
    /// the growth of the quorum. This voter has then begun a second history, and fails.
    async fn fail_if_grown(&self, last_at_start: Option<LogId>) -> Option<()> {
        let me = self.view.me();
        let own_generation = last_at_start.map_or(0, |it| generation(it.epoch));
        let is_alone = || self.view.status().members.iter().all(|it| it.key == me);
        while self.other_bootstrap_servers().next().is_some() && is_alone() {
            let servers = self.ask_bootstrap_servers().await;
            let knows_more = |it: &Location| {
                let leader = it.leader.as_ref().map(|(leader, _)| *leader);
                let is_superseded = it
                    .last
                    .is_some_and(|it| generation(it.epoch) < own_generation);
                it.key != me
                    && !is_superseded
                    && leader.map_or(last_at_start < it.last, |leader| leader != me)
            };
            if let Some((address, _)) = servers.iter().find(|(_, it)| knows_more(it))
                && is_alone()
                && self.view.active_epoch().is_some()
            {
                if is_just_recovered(last_at_start) {
                    return self.fail(recovered_twice(address));
                }
                return self.fail(format!(
                    "this node is the only voter in its metadata log, but {} knows a larger \
                     quorum: this log directory is older than the growth of the quorum; empty the \
                     folder, and replace this controller",
                    text(address)
                ));
            }
            let has_grown = self.view.wait_for(|it| 1 < it.members.len());
            if let Ok(status) = timeout(ALONE_PAUSE, has_grown).await {
                status?;
            }
        }
        Some(())
    }

    /// Always `None`, which ends the work.
    fn fail(&self, reason: String) -> Option<()> {
        error!("{reason}");
        self.health.fail(reason);
        None
    }

    /// The stored address of this voter, if it is not the configured one.
    fn other_stored_address(&self, members: &[Member]) -> Option<Bytes> {
        let own = members.iter().find(|it| it.key == self.view.me())?;
        (own.address != self.config.address).then(|| own.address.clone())
    }

    /// Asks who answers at the stored address of `member`, and notes it if the member does.
    async fn visit(&self, member: &Member) -> Occupant {
        let occupant = self.network.locate(&member.address, None).await;
        if let Some(location) = occupant.as_member(member.key) {
            self.set_route(member, member.address.clone(), location);
        }
        occupant
    }

    fn set_route(&self, member: &Member, reached: Bytes, location: &Location) {
        let route = Route {
            stored: member.address.clone(),
            reached,
            configured: location.address.clone(),
        };
        self.addresses.set_route(member.key, route);
    }

    fn other_bootstrap_servers(&self) -> impl Iterator<Item = &Bytes> {
        let servers = self.config.bootstrap_servers.iter();
        servers.filter(|address| **address != self.config.address)
    }

    /// The bootstrap servers that answer, each with its answer.
    async fn ask_bootstrap_servers(&self) -> Vec<(Bytes, Location)> {
        let answers = self.other_bootstrap_servers().map(|address| async move {
            let occupant = self.network.locate(address, None).await;
            Some((address.clone(), occupant.location()?.clone()))
        });
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// Looks for the other members, and tells the leader where this voter is.
    async fn search(&self, members: &[Member]) {
        let me = self.view.me();
        let own = &self.config.address;
        let visits = join_all(members.iter().map(|member| self.visit(member)));
        let (occupants, servers) = join(visits, self.ask_bootstrap_servers()).await;
        let visited = || members.iter().zip(&occupants);
        if let Some((member, occupant)) = visited().find(|(member, _)| member.key == me)
            && occupant.may_be(me)
            && occupant.as_member(me).is_none_or(|it| it.address != *own)
        {
            warn!(
                stored = %text(&member.address),
                configured = %text(own),
                "another process runs as this voter at the stored address, so this log directory \
                 is a copy; this process stays out of the metadata quorum"
            );
            self.addresses.set_in_doubt(true);
            return;
        }
        let mut hints = BTreeMap::new();
        let answers = occupants.iter().filter_map(Occupant::location);
        let answers = answers.chain(servers.iter().map(|(_, it)| it));
        hints.extend(answers.filter_map(|it| it.leader.clone()));
        hints.extend(servers.iter().map(|(_, it)| (it.key, it.address.clone())));
        let missing = visited().filter(|(member, it)| member.key != me && !it.may_be(member.key));
        let hinted = missing.filter_map(|(member, _)| Some((member, hints.get(&member.key)?)));
        join_all(hinted.map(|(member, address)| async move {
            let occupant = self.network.locate(address, None).await;
            if let Some(location) = occupant.as_member(member.key) {
                self.set_route(member, address.clone(), location);
            }
        }))
        .await;
        if let Some((_, leader)) = servers.iter().find_map(|(_, it)| it.leader.as_ref()) {
            self.network.locate(leader, Some((me, own.clone()))).await;
        }
    }

    /// The leader stores the new addresses that it has found or was told. A follower reports only
    /// the new address of the leader, which cannot know where the others reach it.
    async fn store_moves(&self, members: &[Member], mut moved: BTreeMap<ReplicaKey, Bytes>) {
        let found = members.iter().filter_map(|member| {
            let reached = self.addresses.of(member.key, &member.address);
            (reached != member.address).then_some((member.key, reached))
        });
        let found: BTreeMap<_, _> = found.collect();
        if self.view.active_epoch().is_some() {
            moved.extend(found);
            for (member, address) in moved {
                self.relocate(member, address).await;
            }
        } else if let Some(leader) = self.view.status().leader
            && let Some(address) = found.get(&leader)
        {
            self.network
                .locate(address, Some((leader, address.clone())))
                .await;
        }
    }

    /// Stores `address` for `key`, if the member answers there and not at its stored address.
    async fn relocate(&self, key: ReplicaKey, address: Bytes) {
        let members = self.view.status().members;
        let Some(member) = members
            .iter()
            .find(|it| it.key == key && it.address != address)
        else {
            return;
        };
        let is_heard_at_stored = key != self.view.me()
            && self.addresses.of(key, &member.address) == member.address
            && member.last_contact.is_some_and(|it| it < SILENCE_MIN);
        if is_heard_at_stored {
            return;
        }
        let (old, new) = join(self.visit(member), self.network.locate(&address, None)).await;
        if old.may_be(key) || new.as_member(key).is_none() {
            return;
        }
        let Ok(change) = Change::begin(self.raft.clone(), self.view.clone(), &self.changes) else {
            return;
        };
        match timeout(COMMIT_TIME_MAX, change.relocate(key, address.clone())).await {
            Ok(Ok(())) => {
                let (from, to) = (text(&member.address), text(&address));
                info!(%from, %to, "voter {key} has moved to another address");
            }
            failed => debug!(?failed, "the new address of voter {key} is not stored yet"),
        }
    }

    fn warn_of_own_address(&self, members: &[Member], warnings: &mut Warnings) {
        if let Some(stored) = self.other_stored_address(members)
            && warnings.is_due(self.view.me(), &stored)
        {
            warn!(
                stored = %text(&stored),
                configured = %text(&self.config.address),
                "this voter has another address than the metadata quorum has stored, and hears no \
                 leader: the voters must reach each other at their configured addresses, and \
                 controller.quorum.bootstrap.servers of each voter must list them"
            );
        }
    }
}

/// Whether a log ends with the snapshot that a recovery of the quorum has written.
fn is_just_recovered(last: Option<LogId>) -> bool {
    last.is_some_and(|it| 0 < generation(it.epoch) && it.epoch == first_epoch(generation(it.epoch)))
}

const fn is_same_generation(one: LogId, other: LogId) -> bool {
    generation(one.epoch) == generation(other.epoch)
}

fn recovered_twice(address: &Bytes) -> String {
    format!(
        "the quorum was recovered here, but {} belongs to another recovery: stop all controllers, \
         and run `odradek-broker recover-quorum` once more, on only one of them",
        text(address)
    )
}

fn warn_of_refused(refused: &BTreeMap<ReplicaKey, Bytes>, warnings: &mut Warnings) {
    for (member, address) in refused {
        if warnings.is_due(*member, address) {
            warn!(
                address = %text(address),
                "refused a process that runs as voter {member} at another address than the \
                 stored one: stop it if its log directory is a copy; if the voter has moved, \
                 list the address in controller.quorum.bootstrap.servers"
            );
        }
    }
}

fn text(address: &Bytes) -> Cow<'_, str> {
    String::from_utf8_lossy(address)
}
