//! Handles messages of other voters: checks them, passes them to the library, and returns the
//! answer.

use bytes::{Bytes, BytesMut};
use openraft::{
    alias::SnapshotOf,
    async_runtime::watch::WatchReceiver as _,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest,
        VoteResponse,
    },
};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::time::{Instant, timeout};

use super::{
    Raft, TypeConfig,
    convert::{
        RaftVoteOf, entry_to_raft, id_from_raft, id_to_raft, meta_to_raft, vote_from_raft,
        vote_to_raft,
    },
    repeats::{Heartbeat, Repeats},
};
use crate::{
    entry::{Entry, LogId},
    log::ENTRY_BYTES_MAX,
    lost_entries::LostEntries,
    memory_log::MemoryLog,
    message::{Candidacy, PeerMessage, PeerRefusal, PeerResponse, SnapshotChunk},
    patience::Patience,
    room::{NoRoom, Room},
    snapshot::SnapshotMeta,
    state_file::{ReplicaKey, Vote},
};

/// Answers other voters.
pub(crate) struct Receiver {
    raft: Raft,
    me: ReplicaKey,
    lost: LostEntries,
    memory: Arc<MemoryLog>,
    room: Room,
    patience: Patience,
    /// This voter does not vote before this time, because it may have made a promise to a leader
    /// before its restart.
    votes_from: Instant,
    incoming: Mutex<Option<IncomingSnapshot>>,
    repeats: Mutex<Repeats>,
}

/// The parts of a snapshot that have arrived.
struct IncomingSnapshot {
    vote: Vote,
    meta: SnapshotMeta,
    data: BytesMut,
}

type Answer = Result<PeerResponse, PeerRefusal>;

impl Receiver {
    pub(crate) fn new(
        raft: Raft,
        me: ReplicaKey,
        memory: Arc<MemoryLog>,
        room: Room,
        patience: Patience,
        lost: LostEntries,
    ) -> Self {
        Self {
            raft,
            me,
            lost,
            memory,
            room,
            votes_from: Instant::now() + patience.timing.election_max,
            patience,
            incoming: Mutex::default(),
            repeats: Mutex::default(),
        }
    }

    /// Handles a message and returns the response. `leads` is true if most voters follow this one.
    pub(crate) async fn handle(&self, message: PeerMessage, leads: bool) -> PeerResponse {
        let heartbeat = Heartbeat::of(&message);
        if heartbeat.is_some_and(|it| self.is_repeat(it)) {
            self.patience.note_leader();
            return PeerResponse::Appended;
        }
        let number = self.repeats.lock().begin();
        let answer = match message {
            PeerMessage::AppendEntries {
                vote,
                previous,
                entries,
                committed,
                acknowledged,
            } => match self.append(vote, previous, entries, committed).await {
                Ok(PeerResponse::Conflict) if previous <= acknowledged => {
                    self.note_loss(vote, acknowledged.max(committed)).await
                }
                answer => answer.inspect(|_| self.lost.report()),
            },
            PeerMessage::RequestVote(candidacy) => self.vote(candidacy, leads).await,
            PeerMessage::RequestPreVote(candidacy) => self.pre_vote(candidacy, leads),
            PeerMessage::InstallSnapshot { vote, chunk } => self.install(vote, chunk).await,
            PeerMessage::TransferLeader { vote, last } => self.take_over(vote, last).await,
            // This question is not for the library: `admission` answers it.
            PeerMessage::Locate { .. } => Err(PeerRefusal::Malformed),
        };
        if let (Some(heartbeat), Ok(PeerResponse::Appended)) = (heartbeat, &answer) {
            self.repeats
                .lock()
                .accept(number, heartbeat, Instant::now());
        }
        answer.unwrap_or_else(PeerResponse::Refused)
    }

    /// Whether the library would accept this heartbeat again. After a silence of the leader, this
    /// voter may have begun an election of its own.
    fn is_repeat(&self, heartbeat: Heartbeat) -> bool {
        let is_same = self.repeats.lock().contains(heartbeat, Instant::now());
        is_same
            && self
                .patience
                .has_heard_leader(self.patience.timing.election_max)
            && self.memory.vote() == heartbeat.vote
            && self.raft.metrics().borrow_watched().running_state.is_ok()
    }

    /// Notes that this log lacks entries that it has acknowledged to the leader with `vote`.
    async fn note_loss(&self, vote: Vote, up_to: Option<LogId>) -> Answer {
        // This voter may have acknowledged more to earlier leaders. All of that which counts comes
        // before the first entry of this leader.
        let up_to = LogId {
            epoch: vote.epoch,
            index: up_to.map_or(0, |id| id.index),
        };
        let noted = self.lost.note(up_to).await;
        noted.map_err(|_| PeerRefusal::Stopped)?;
        Ok(PeerResponse::Conflict)
    }

    async fn append(
        &self,
        vote: Vote,
        previous: Option<LogId>,
        entries: Vec<Entry>,
        committed: Option<LogId>,
    ) -> Answer {
        let next = previous.map_or(0, |previous| previous.index + 1);
        let is_consistent = entries.iter().zip(next..).all(|(entry, index)| {
            entry.id.index == index && entry.payload.len() <= ENTRY_BYTES_MAX
        });
        if !is_consistent {
            return Err(PeerRefusal::Malformed);
        }
        let made = self.room.make(entries.iter().map(Entry::padded_len).sum());
        made.await.map_err(|none| match none {
            NoRoom::DiskFull(_) => {
                self.patience.note_refused(next);
                PeerRefusal::DiskFull
            }
            NoRoom::Stopped => PeerRefusal::Stopped,
        })?;
        let entries = entries.into_iter().map(entry_to_raft);
        let rpc = AppendEntriesRequest {
            vote: known(vote)?,
            prev_log_id: previous.map(id_to_raft),
            entries: entries
                .collect::<Result<_, _>>()
                .map_err(|_| PeerRefusal::Malformed)?,
            leader_commit: committed.map(id_to_raft),
        };
        let _writing = self.patience.writing();
        let response = self.raft.append_entries(rpc).await;
        let response = response.map_err(|_| PeerRefusal::Stopped)?;
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.patience.note_leader();
        }
        Ok(match response {
            AppendEntriesResponse::Success => PeerResponse::Appended,
            AppendEntriesResponse::PartialSuccess(last) => {
                PeerResponse::AppendedUpTo(last.as_ref().map(id_from_raft))
            }
            AppendEntriesResponse::Conflict => PeerResponse::Conflict,
            AppendEntriesResponse::HigherVote(vote) => {
                PeerResponse::HigherVote(vote_from_raft(&vote))
            }
        })
    }

    async fn vote(&self, candidacy: Candidacy, leads: bool) -> Answer {
        let mut rpc = self.vote_request(candidacy)?;
        // The only effect of this flag is that the library ignores its own, much longer lease.
        let lease = self.patience.timing.election_max;
        rpc.leadership_transfer |= !leads && !self.patience.has_heard_leader(lease);
        let response = self.raft.vote(rpc).await;
        response
            .as_ref()
            .map(voted)
            .map_err(|_| PeerRefusal::Stopped)
    }

    /// Epochs are not compared: a candidate learns of a later one from the real votes.
    fn pre_vote(&self, candidacy: Candidacy, leads: bool) -> Answer {
        self.vote_request(candidacy)?;
        if self.raft.metrics().borrow_watched().running_state.is_err() {
            return Err(PeerRefusal::Stopped);
        }
        let objects = leads || self.patience.opposes_election();
        let last = self.memory.last();
        Ok(PeerResponse::Voted {
            vote: self.memory.vote(),
            is_granted: !objects && last <= candidacy.last,
            last: last.filter(|_| !objects),
        })
    }

    fn vote_request(&self, candidacy: Candidacy) -> Result<VoteRequest<TypeConfig>, PeerRefusal> {
        if !candidacy.is_transfer && Instant::now() < self.votes_from {
            return Err(PeerRefusal::JustStarted);
        }
        // An empty disk may stand in for one that has acknowledged entries. So it helps only to
        // elect the first leader, whose log has nothing but the founding entry.
        let may_have_forgotten =
            self.memory.is_blank() && candidacy.last.is_some_and(|it| 0 < it.index);
        if may_have_forgotten || !self.lost.allow_vote_for(candidacy.last) {
            return Err(PeerRefusal::CatchingUp);
        }
        Ok(VoteRequest {
            vote: known(candidacy.vote)?,
            last_log_id: candidacy.last.map(id_to_raft),
            leadership_transfer: candidacy.is_transfer,
        })
    }

    async fn take_over(&self, vote: Vote, last: Option<LogId>) -> Answer {
        if self.lost.are_missing() {
            return Err(PeerRefusal::CatchingUp);
        }
        let rpc = TransferLeaderRequest::new(known(vote)?, self.me, last.map(id_to_raft));
        let standing = self.raft.handle_transfer_leader(rpc);
        let response = timeout(self.patience.election_time(), standing).await;
        let response = response.map_err(|_| PeerRefusal::NotReady)?;
        match response.map_err(|_| PeerRefusal::Stopped)? {
            Ok(()) => Ok(PeerResponse::Standing),
            Err(_) => Err(PeerRefusal::NotReady),
        }
    }

    async fn install(&self, vote: Vote, chunk: SnapshotChunk) -> Answer {
        let last = chunk.meta.last;
        if self.has(last) {
            // The log has every entry of the snapshot, and restoring the snapshot would remove
            // later entries. It is enough to mark these entries as committed.
            return match self
                .append(vote, Some(last), Vec::new(), Some(last))
                .await?
            {
                PeerResponse::Appended | PeerResponse::AppendedUpTo(_) => {
                    Ok(PeerResponse::Installed)
                }
                other => Ok(other),
            };
        }
        let Some((meta, data)) = self.collect(vote, &chunk)? else {
            return Ok(PeerResponse::Received);
        };
        let snapshot = SnapshotOf::<TypeConfig, Bytes> {
            meta: meta_to_raft(&meta).map_err(|_| PeerRefusal::Malformed)?,
            snapshot: data,
        };
        let leader = known(vote)?;
        let response = self.raft.install_full_snapshot(leader, snapshot).await;
        let response = response.map_err(|_| PeerRefusal::Stopped)?;
        if response.vote == leader {
            Ok(PeerResponse::Installed)
        } else {
            Ok(PeerResponse::HigherVote(vote_from_raft(&response.vote)))
        }
    }

    fn has(&self, id: LogId) -> bool {
        self.memory.committed() >= Some(id) || self.memory.contains(id)
    }

    /// Adds a part of a snapshot. Returns the whole snapshot when it is complete.
    fn collect(
        &self,
        vote: Vote,
        chunk: &SnapshotChunk,
    ) -> Result<Option<(SnapshotMeta, Bytes)>, PeerRefusal> {
        let mut incoming = self.incoming.lock();
        if chunk.position == 0 {
            *incoming = Some(IncomingSnapshot {
                vote,
                meta: chunk.meta.clone(),
                data: BytesMut::new(),
            });
        }
        let follows = |so_far: &&mut IncomingSnapshot| {
            so_far.vote == vote
                && so_far.meta == chunk.meta
                && so_far.data.len() as u64 == chunk.position
        };
        let so_far = incoming.as_mut().filter(follows);
        let so_far = so_far.ok_or(PeerRefusal::OutOfOrder)?;
        so_far.data.extend_from_slice(&chunk.data);
        if !chunk.is_last() {
            return Ok(None);
        }
        let whole = incoming.take().expect("just added to");
        Ok(Some((whole.meta, whole.data.freeze())))
    }
}

/// Converts a vote. A vote in a message must name a candidate.
fn known(vote: Vote) -> Result<RaftVoteOf, PeerRefusal> {
    vote_to_raft(vote).ok_or(PeerRefusal::Malformed)
}

fn voted(response: &VoteResponse<TypeConfig>) -> PeerResponse {
    PeerResponse::Voted {
        vote: vote_from_raft(&response.vote),
        is_granted: response.vote_granted,
        last: response.last_log_id.as_ref().map(id_from_raft),
    }
}
