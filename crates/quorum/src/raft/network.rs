//! Implements the library's network trait: converts its messages, and sets a time limit for each
//! call.
//!
//! The library has long time limits for votes and heartbeats, and none for other calls.
//! Without our own limit, one lost answer would stop the replication to a follower for ever,
//! without an error.

use std::{future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use openraft::{
    alias::{SnapshotOf, VoteOf},
    async_runtime::AsyncRuntime as _,
    error::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, RaftNetworkFactory, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tokio::time::{Instant, timeout};

use super::{
    Runtime, TypeConfig,
    convert::{
        entry_from_raft, id_from_raft, id_to_raft, meta_from_raft, vote_from_raft, vote_to_raft,
    },
};
use crate::{
    message::{Candidacy, PeerMessage, PeerRequest, PeerResponse, SnapshotChunk},
    patience::{ALLOWANCE_MAX, Patience},
    state_file::ReplicaKey,
    transport::{Lane, Transport},
};

/// The time limit of a call, in addition to the time for its bytes. Includes a sync of the
/// receiver's disk.
const CALL_TIME_MAX: Duration = Duration::from_millis(500);

/// The slowest accepted connection, in bytes per millisecond.
const BYTES_PER_MS_MIN: usize = 5_000;

/// The size of one part of a snapshot, in bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// Creates a [`Peer`] for each member.
pub(crate) struct Network<T> {
    transport: Arc<T>,
    me: ReplicaKey,
    patience: Patience,
}

/// Sends to one member.
pub(crate) struct Peer<T> {
    transport: Arc<T>,
    me: ReplicaKey,
    patience: Patience,
    to: ReplicaKey,
    address: Bytes,
    replication: Lane,
}

/// A failed call. The library waits a little and tries again.
type Failed = Unreachable<TypeConfig>;

impl<T: Transport> Network<T> {
    pub(crate) const fn new(transport: Arc<T>, me: ReplicaKey, patience: Patience) -> Self {
        Self {
            transport,
            me,
            patience,
        }
    }

    pub(crate) fn heartbeat_peer(&self, to: ReplicaKey, address: &Bytes) -> Peer<T> {
        self.peer(to, address, Lane::Heartbeat)
    }

    fn peer(&self, to: ReplicaKey, address: &Bytes, replication: Lane) -> Peer<T> {
        Peer {
            transport: Arc::clone(&self.transport),
            me: self.me,
            patience: self.patience.clone(),
            to,
            address: address.clone(),
            replication,
        }
    }
}

impl<T: Transport> RaftNetworkFactory<TypeConfig> for Network<T> {
    type Network = Peer<T>;

    async fn new_client(&mut self, to: ReplicaKey, address: &Bytes) -> Peer<T> {
        self.peer(to, address, Lane::Replication)
    }

    async fn new_heartbeat_client(&mut self, to: ReplicaKey, address: &Bytes) -> Peer<T> {
        self.heartbeat_peer(to, address)
    }
}

impl<T: Transport> Peer<T> {
    /// Sends `message`. The timeout is `time_max` plus the allowance.
    async fn call(
        &self,
        lane: Lane,
        message: PeerMessage,
        time_max: Duration,
    ) -> Result<PeerResponse, Failed> {
        let request = PeerRequest {
            from: self.me,
            to: self.to,
            message,
        };
        let (transport, address) = (Arc::clone(&self.transport), self.address.clone());
        let (patience, sent) = (self.patience.clone(), Instant::now());
        let mut answer = Box::pin(async move {
            let answer = transport.send(&address, lane, request).await;
            answer.inspect(|_| patience.note_delay(sent.elapsed()))
        });
        match timeout(time_max + self.patience.allowance(), &mut answer).await {
            Ok(Ok(PeerResponse::Refused(refusal))) => Err(Failed::new(&refusal)),
            Ok(answer) => answer.map_err(|error| Failed::new(&error)),
            Err(elapsed) => {
                // Only a late answer can show that the limit is too short. It is measured, and
                // then dropped.
                Runtime::spawn(timeout(ALLOWANCE_MAX, answer));
                Err(Failed::new(&elapsed))
            }
        }
    }

    /// `None` if the voter is gone, silent or not ready.
    pub(crate) async fn ask_for_pre_vote(&self, candidacy: Candidacy) -> Option<PeerResponse> {
        let message = PeerMessage::RequestPreVote(candidacy);
        let time_max = self.patience.timing.election_min;
        self.call(Lane::Heartbeat, message, time_max).await.ok()
    }

    async fn ask_for_vote(
        &self,
        rpc: VoteRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let candidacy = Candidacy {
            vote: vote_from_raft(&rpc.vote),
            last: rpc.last_log_id.as_ref().map(id_from_raft),
            is_transfer: rpc.leadership_transfer,
        };
        let time_max = option.soft_ttl();
        match self
            .call(
                Lane::Heartbeat,
                PeerMessage::RequestVote(candidacy),
                time_max,
            )
            .await?
        {
            PeerResponse::Voted {
                vote,
                is_granted,
                last,
            } => {
                let vote = vote_to_raft(vote).ok_or_else(unexpected)?;
                Ok(VoteResponse::new(vote, last.map(id_to_raft), is_granted))
            }
            _ => Err(unexpected().into()),
        }
    }

    async fn send_snapshot(
        &self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Bytes>,
    ) -> Result<SnapshotResponse<TypeConfig>, Failed> {
        let meta = meta_from_raft(&snapshot.meta).ok_or_else(unexpected)?;
        let mut rest = snapshot.snapshot;
        let data_len = rest.len() as u64;
        loop {
            let chunk = SnapshotChunk {
                meta: meta.clone(),
                data_len,
                position: data_len - rest.len() as u64,
                data: rest.split_to(CHUNK_BYTES.min(rest.len())),
            };
            // The last part is answered after the state machine has restored the whole snapshot.
            let work = if chunk.is_last() {
                data_len as usize
            } else {
                0
            };
            let time_max = time_for(chunk.data.len() + work);
            let message = PeerMessage::InstallSnapshot {
                vote: vote_from_raft(&vote),
                chunk,
            };
            match self.call(Lane::Snapshot, message, time_max).await? {
                PeerResponse::Received => {}
                PeerResponse::Installed => return Ok(SnapshotResponse::new(vote)),
                PeerResponse::HigherVote(vote) => {
                    let vote = vote_to_raft(vote).ok_or_else(unexpected)?;
                    return Ok(SnapshotResponse::new(vote));
                }
                _ => return Err(unexpected()),
            }
        }
    }
}

fn time_for(bytes: usize) -> Duration {
    CALL_TIME_MAX + Duration::from_millis((bytes / BYTES_PER_MS_MIN) as u64)
}

fn unexpected() -> Failed {
    Failed::from_string("the answer does not belong to the request")
}

impl<T: Transport> RaftNetworkV2<TypeConfig> for Peer<T> {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let entries: Vec<_> = rpc.entries.into_iter().map(entry_from_raft).collect();
        let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
        let message = PeerMessage::AppendEntries {
            vote: vote_from_raft(&rpc.vote),
            previous: rpc.prev_log_id.as_ref().map(id_from_raft),
            entries,
            committed: rpc.leader_commit.as_ref().map(id_from_raft),
        };
        let time_max = if self.replication == Lane::Heartbeat {
            self.patience.timing.heartbeat
        } else {
            time_for(bytes)
        };
        match self.call(self.replication, message, time_max).await? {
            PeerResponse::Appended => Ok(AppendEntriesResponse::Success),
            PeerResponse::AppendedUpTo(last) => {
                Ok(AppendEntriesResponse::PartialSuccess(last.map(id_to_raft)))
            }
            PeerResponse::Conflict => Ok(AppendEntriesResponse::Conflict),
            PeerResponse::HigherVote(vote) => {
                let vote = vote_to_raft(vote).ok_or_else(unexpected)?;
                Ok(AppendEntriesResponse::HigherVote(vote))
            }
            _ => Err(unexpected().into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_for_vote(rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(vote, snapshot) => Ok(sent?),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        if *rpc.to_node_id() != self.to {
            // The library informs every voter, so that they accept a new leader before the lease of
            // the old one ends. Our voters do not need this: the candidate's request says that the
            // leader has asked it.
            return Ok(Ok(()));
        }
        let message = PeerMessage::TransferLeader {
            vote: vote_from_raft(rpc.from_leader()),
            last: rpc.last_log_id().map(id_from_raft),
        };
        match self
            .call(Lane::Heartbeat, message, option.soft_ttl())
            .await?
        {
            PeerResponse::Standing => Ok(Ok(())),
            _ => Err(unexpected().into()),
        }
    }
}
