//! Makes the survivor of a lost quorum its only voter.
//!
//! Raft cannot do that: the lost voters may have committed entries that the survivor lacks. So the
//! survivor begins a new *generation* of the log, with epochs and indexes far above the old ones.
//! Each message has an epoch, so every node sees which generation another one belongs to.
//!
//! **Invariants:**
//! - A node with entries of an older generation is *superseded* as soon as it hears of a newer one.
//!   It never votes with these entries again, and never mixes them with new ones.
//! - A log is replaced by renames, and the old one is kept.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use futures_util::future::join_all;
use odradek_disk::{Disk, EntryKind as FileKind, exists, read_file, remove_dir_all, replace_file};
use tokio::time::timeout;

use crate::{
    entry::{Entry, EntryKind, LogId},
    error::{IoContext as _, LogError},
    generation::{EPOCHS_PER_GENERATION, INDEXES_SKIPPED, first_epoch, first_index, generation},
    log::{QuorumLog, SEGMENT_BYTES},
    membership::Membership,
    message::{Location, PeerMessage, PeerRequest, PeerResponse},
    raft::network::{ANYBODY, LOCATE_TIME_MAX},
    snapshot::{Snapshot, SnapshotMeta},
    start::{StartError, last_membership},
    state_file::{ReplicaKey, Vote},
    state_machine::{StateMachine, StateMachineError},
    transport::{Lane, Transport, TransportError},
};

/// The metadata log of a voter, as it was when it was read.
#[derive(Debug)]
pub struct Survivor {
    me: ReplicaKey,
    snapshot: Option<Snapshot>,
    /// Also those that are not known to be committed, because the lost voters may have had them.
    entries: Vec<Entry>,
    membership: Membership,
    last: Option<LogId>,
    /// The highest epoch that the voter has heard of.
    epoch: u64,
    /// When the log was last written, in ms since the Unix epoch.
    pub modified_ms: i64,
}

/// Why a node must not become the only voter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Objection {
    /// The only voter works, or no other node can have seen newer metadata.
    #[error("this node is the only voter already, and needs no recovery")]
    Alone,
    /// The node has never been part of a quorum, or has a new disk.
    #[error("this node has no metadata: recover the quorum on a controller that has kept its disk")]
    NoMetadata,
    /// The quorum works.
    #[error("the quorum has a leader, node {0}: replace the lost controllers instead")]
    HasLeader(i32),
    /// The quorum works as soon as this node runs.
    #[error("this node and the running controllers {0:?} are a majority: start this node instead")]
    HasMajority(Vec<i32>),
    /// A controller runs, but nothing is known about it.
    #[error(
        "a node runs at {0}, and refuses this one: check the cluster id, certificates and \
         passwords, or stop that node"
    )]
    Refuses(String),
    /// Another survivor has lost less.
    #[error("controller {0} has newer metadata: recover the quorum there")]
    Outdated(i32),
}

impl Survivor {
    /// Reads the log in `directory` from a copy, so the voter may be running.
    pub fn read(
        disk: &Arc<dyn Disk>,
        directory: &Path,
        me: ReplicaKey,
    ) -> Result<Self, StartError> {
        finish_replacement(&**disk, directory)?;
        let copy = directory.with_extension("copy");
        let survivor = copy_log(&**disk, directory, &copy)
            .map_err(StartError::from)
            .and_then(|modified_ms| Self::open(disk, &copy, me, modified_ms));
        remove(&**disk, &copy)?;
        survivor
    }

    fn open(
        disk: &Arc<dyn Disk>,
        directory: &Path,
        me: ReplicaKey,
        modified_ms: i64,
    ) -> Result<Self, StartError> {
        let log = QuorumLog::open(Arc::clone(disk), directory, SEGMENT_BYTES)?;
        let snapshot = log.read_snapshot()?;
        let mut entries = log.read(log.first_index()..log.next_index())?;
        let in_snapshot = snapshot.as_ref().map(|it| it.meta.last);
        entries.retain(|entry| in_snapshot.is_none_or(|last| last.index < entry.id.index));
        let last = log.last().max(in_snapshot);
        let heard_of = log.state().lost.max(last).map_or(0, |it| it.epoch);
        Ok(Self {
            me,
            membership: last_membership(snapshot.as_ref(), &entries)?.unwrap_or_default(),
            snapshot,
            entries,
            last,
            epoch: log.state().vote.epoch.max(heard_of),
            modified_ms,
        })
    }

    /// The last entry.
    pub const fn last(&self) -> Option<LogId> {
        self.last
    }

    /// The voters that will lose their votes.
    pub fn other_voters(&self) -> Vec<ReplicaKey> {
        let nodes = self.membership.nodes.keys().copied();
        let is_voter = |key: &ReplicaKey| self.membership.configs.iter().any(|it| it.contains(key));
        nodes.filter(|it| *it != self.me && is_voter(it)).collect()
    }

    /// Applies the whole log to `machine`.
    pub fn replay(&self, machine: &mut impl StateMachine) -> Result<(), StateMachineError> {
        if let Some(snapshot) = &self.snapshot {
            machine.restore(snapshot.meta.last, &snapshot.data)?;
        }
        let mut normal = self
            .entries
            .iter()
            .filter(|it| it.kind == EntryKind::Normal);
        normal.try_for_each(|entry| machine.apply(entry.id, &entry.payload))
    }

    /// Asks the other members and `servers` whether the quorum can do without a recovery.
    pub async fn check(
        &self,
        transport: &impl Transport,
        servers: &[Bytes],
    ) -> Result<(), Objection> {
        let addresses = self.membership.nodes.values().chain(servers);
        let asking = addresses.map(|address| async move {
            let request = PeerRequest {
                from: self.me,
                from_address: Bytes::new(),
                to: ANYBODY,
                message: PeerMessage::Locate { moved: None },
            };
            let answer = transport.send(address, Lane::Discovery, request);
            match timeout(LOCATE_TIME_MAX, answer).await {
                Ok(Ok(PeerResponse::Located(location))) => Ok(Some(location)),
                Ok(Err(TransportError::Unreachable { source, .. }))
                    if source.kind() == io::ErrorKind::PermissionDenied =>
                {
                    Err(Objection::Refuses(String::from_utf8_lossy(address).into()))
                }
                _ => Ok(None),
            }
        });
        let answers = join_all(asking).await.into_iter();
        let answers = answers.filter_map(Result::transpose);
        self.judge(&answers.collect::<Result<Vec<_>, _>>()?)
    }

    fn judge(&self, answers: &[Location]) -> Result<(), Objection> {
        if self.last.is_none() {
            return Err(Objection::NoMetadata);
        }
        // A single voter that was restored from a snapshot is its own survivor.
        let is_alone = self.membership.configs == Membership::single(self.me).configs;
        let works = |it: &Location| it.key == self.me && it.leader.is_some();
        if is_alone && answers.iter().any(works) {
            return Err(Objection::Alone);
        }
        let others = || answers.iter().filter(|it| it.key != self.me);
        if let Some((leader, _)) = others().find_map(|it| it.leader.as_ref()) {
            return Err(Objection::HasLeader(leader.node_id));
        }
        let has_log = |key: &ReplicaKey| others().any(|it| it.key == *key && it.last.is_some());
        let has_majority = self.membership.configs.iter().all(|voters| {
            let present = voters.iter().filter(|it| **it == self.me || has_log(it));
            voters.len() < 2 * present.count()
        });
        if has_majority && !is_alone {
            let running = self.other_voters().into_iter().filter(has_log);
            return Err(Objection::HasMajority(
                running.map(|it| it.node_id).collect(),
            ));
        }
        match others()
            .filter(|it| self.last < it.last)
            .max_by_key(|it| it.last)
        {
            Some(newer) => Err(Objection::Outdated(newer.key.node_id)),
            None => Ok(()),
        }
    }

    /// Replaces the log in `directory` by a new generation that begins with the snapshot `data`.
    /// The voter must be stopped. Returns the folder of the old log.
    pub fn take_over(
        &self,
        disk: &Arc<dyn Disk>,
        directory: &Path,
        data: Bytes,
        now_ms: i64,
    ) -> Result<PathBuf, LogError> {
        let generation = generation(self.epoch) + 1;
        let lowest = self.last.map_or(0, |it| it.index) + INDEXES_SKIPPED;
        let last = LogId {
            epoch: first_epoch(generation),
            index: first_index(generation, now_ms).max(lowest),
        };
        let mut membership = Membership::single(self.me);
        let own = self.membership.nodes.get_key_value(&self.me);
        membership
            .nodes
            .extend(own.map(|(key, address)| (*key, address.clone())));
        let snapshot = Snapshot {
            meta: SnapshotMeta {
                last,
                membership: Some((last, membership.encode().into())),
            },
            data,
        };
        replace(disk, directory, |log| {
            log.save_vote(own_vote(self.me, last.epoch))?;
            log.save_snapshot(&snapshot)?;
            log.note_committed(last);
            log.purge(last)?;
            log.write_committed()
        })
    }
}

/// Replaces the log of a [superseded](StartError::Superseded) node by an empty one, with which it
/// can join the new generation, and votes for nobody of the old one. Returns the folder of the old
/// log.
pub fn start_anew(
    disk: &Arc<dyn Disk>,
    directory: &Path,
    me: ReplicaKey,
    generation: u64,
) -> Result<PathBuf, LogError> {
    let vote = own_vote(me, generation * EPOCHS_PER_GENERATION);
    replace(disk, directory, |log| log.save_vote(vote))
}

/// Completes the replacement of a log that a crash has interrupted.
pub fn finish_replacement(disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
    let next = directory.with_extension("next");
    let has = |path: &Path| exists(disk, path).context("look for", path);
    if !has(directory)? && has(&next)? {
        rename(disk, &next, directory)?;
    }
    Ok(())
}

const fn own_vote(me: ReplicaKey, epoch: u64) -> Vote {
    Vote {
        epoch,
        voted_for: Some(me),
        committed: false,
    }
}

/// The new log is complete before the old one loses its name.
fn replace(
    disk: &Arc<dyn Disk>,
    directory: &Path,
    fill: impl FnOnce(&mut QuorumLog) -> Result<(), LogError>,
) -> Result<PathBuf, LogError> {
    let next = directory.with_extension("next");
    remove(&**disk, &next)?;
    fill(&mut QuorumLog::open(
        Arc::clone(disk),
        &next,
        SEGMENT_BYTES,
    )?)?;
    let mut names = (1..).map(|number| directory.with_extension(format!("old{number}")));
    let kept = names.find(|it| !exists(&**disk, it).unwrap_or(false));
    let kept = kept.expect("the numbers do not end");
    rename(&**disk, directory, &kept)?;
    rename(&**disk, &next, directory)?;
    Ok(kept)
}

fn rename(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), LogError> {
    disk.rename(from, to).context("rename", from)?;
    let parent = to.parent().unwrap_or_else(|| Path::new("."));
    disk.sync_dir(parent).context("sync directory", parent)
}

fn remove(disk: &dyn Disk, directory: &Path) -> Result<(), LogError> {
    match remove_dir_all(disk, directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.context("remove", directory),
    }
}

/// Returns when a segment was last written, in ms since the Unix epoch.
fn copy_log(disk: &dyn Disk, from: &Path, to: &Path) -> Result<i64, LogError> {
    remove(disk, to)?;
    disk.create_dir(to).context("create directory", to)?;
    let mut modified_ms = 0;
    let entries = disk.list(from).context("list", from)?;
    for entry in entries.iter().filter(|it| it.kind == FileKind::File) {
        let source = from.join(&entry.name);
        let target = to.join(&entry.name);
        let bytes = read_file(disk, &source).context("read", &source)?;
        replace_file(disk, &target, &bytes).context("write", &target)?;
        if source.extension().is_some_and(|it| it == "log") {
            let stat = disk.stat(&source).context("look at", &source)?;
            modified_ms = modified_ms.max(stat.modified_ms);
        }
    }
    Ok(modified_ms)
}

#[cfg(test)]
#[path = "recovery_tests.rs"]
mod tests;
