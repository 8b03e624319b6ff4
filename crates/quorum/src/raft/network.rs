//! Implements the library's network trait: converts its messages, and sets a time limit for each
//! call.
//!
//! The library has long time limits for votes and heartbeats, and none for other calls.
//! Without our own limit, one lost answer would stop the replication to a follower for ever,
//! without an error.

use std::{
    future::Future,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    alias::{SnapshotOf, VoteOf},
    async_runtime::{AsyncRuntime as _, watch::WatchReceiver as _},
    error::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, RaftNetworkFactory, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::{
    Metrics, Runtime, TypeConfig,
    convert::{
        entry_from_raft, id_from_raft, id_to_raft, meta_from_raft, vote_from_raft, vote_to_raft,
    },
};
use crate::{
    addresses::Addresses,
    config::QuorumConfig,
    entry::LogId,
    message::{Candidacy, Location, PeerMessage, PeerRequest, PeerResponse, SnapshotChunk},
    patience::{ALLOWANCE_MAX, Patience},
    state_file::ReplicaKey,
    transport::{DynTransport, Lane, TransportError},
};

/// The time limit of a call, in addition to the time for its bytes. Includes a sync of the
/// receiver's disk.
const CALL_TIME_MAX: Duration = Duration::from_millis(500);

/// The time of a larger message depends on the bandwidth.
const SMALL_BYTES_MAX: usize = 16 << 10;

/// The slowest accepted connection of a transport that cannot detect silence, in bytes per
/// millisecond.
const BYTES_PER_MS_MIN: usize = 5_000;

/// The size of one part of a snapshot, in bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// The time limit for the question who answers at an address, including a new connection.
pub(crate) const LOCATE_TIME_MAX: Duration = Duration::from_secs(3);

/// The receiver of a question to whichever voter answers. No voter has this identity.
pub(crate) const ANYBODY: ReplicaKey = ReplicaKey {
    node_id: 0,
    directory_id: Uuid::nil(),
};

/// Creates a [`Peer`] for each member. Clones share their state.
#[derive(Clone)]
pub(crate) struct Network(Arc<Shared>);

struct Shared {
    transport: Box<dyn DynTransport>,
    me: ReplicaKey,
    /// The configured address of this voter.
    address: Bytes,
    patience: Patience,
    addresses: Addresses,
    /// Empty until the library has started.
    metrics: OnceLock<Metrics>,
}

/// Sends to one member.
pub(crate) struct Peer {
    shared: Arc<Shared>,
    to: ReplicaKey,
    /// The stored address when this value was created. The library keeps a peer after a move.
    first_address: Bytes,
    replication: Lane,
}

/// The process that answers at an address.
pub(crate) enum Occupant {
    Nobody,
    Voter(Location),
    /// A node that answers, but does not say who it is.
    Unnamed,
    /// Another process with the node id of this voter.
    Duplicate {
        node_id: i32,
    },
}

/// A failed call. The library waits a little and tries again.
type Failed = Unreachable<TypeConfig>;

impl Occupant {
    pub(crate) const fn location(&self) -> Option<&Location> {
        match self {
            Self::Voter(location) => Some(location),
            _ => None,
        }
    }

    /// The answer, if it surely comes from `member`.
    pub(crate) fn as_member(&self, member: ReplicaKey) -> Option<&Location> {
        self.location().filter(|location| location.key == member)
    }

    /// False if `member` surely does not answer at the address.
    pub(crate) fn may_be(&self, member: ReplicaKey) -> bool {
        match self {
            Self::Nobody => false,
            Self::Voter(location) => location.key == member,
            Self::Unnamed => true,
            Self::Duplicate { node_id } => *node_id == member.node_id,
        }
    }
}

impl Shared {
    fn request(&self, to: ReplicaKey, message: PeerMessage) -> PeerRequest {
        PeerRequest {
            from: self.me,
            from_address: self.address.clone(),
            to,
            message,
        }
    }
}

impl Network {
    pub(crate) fn new(
        transport: Box<dyn DynTransport>,
        config: &QuorumConfig,
        patience: Patience,
        addresses: Addresses,
    ) -> Self {
        Self(Arc::new(Shared {
            transport,
            me: config.key,
            address: config.address.clone(),
            patience,
            addresses,
            metrics: OnceLock::new(),
        }))
    }

    /// From now on, stored addresses and acknowledged entries are read from `metrics`.
    pub(crate) fn watch(&self, metrics: Metrics) {
        self.0.metrics.get_or_init(|| metrics);
    }

    /// Asks who answers at `address`. See [`PeerMessage::Locate`] for `moved`.
    pub(crate) async fn locate(
        &self,
        address: &Bytes,
        moved: Option<(ReplicaKey, Bytes)>,
    ) -> Occupant {
        let request = self.0.request(ANYBODY, PeerMessage::Locate { moved });
        let answer = self
            .0
            .transport
            .send_boxed(address, Lane::Discovery, request);
        let node_id = self.0.me.node_id;
        match timeout(LOCATE_TIME_MAX, answer).await {
            Ok(Ok(PeerResponse::Located(location))) => {
                let epoch = location.last.map_or(0, |it| it.epoch);
                self.0.addresses.notes_newer_generation(epoch);
                Occupant::Voter(location)
            }
            Ok(Ok(_)) => Occupant::Unnamed,
            Ok(Err(TransportError::Duplicate)) => Occupant::Duplicate { node_id },
            Ok(Err(TransportError::Unreachable { .. })) | Err(_) => Occupant::Nobody,
        }
    }

    pub(crate) fn heartbeat_peer(&self, to: ReplicaKey, address: &Bytes) -> Peer {
        self.peer(to, address, Lane::Heartbeat)
    }

    fn peer(&self, to: ReplicaKey, address: &Bytes, replication: Lane) -> Peer {
        Peer {
            shared: Arc::clone(&self.0),
            to,
            first_address: address.clone(),
            replication,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, to: ReplicaKey, address: &Bytes) -> Peer {
        self.peer(to, address, Lane::Replication)
    }

    async fn new_heartbeat_client(&mut self, to: ReplicaKey, address: &Bytes) -> Peer {
        self.heartbeat_peer(to, address)
    }
}

impl Peer {
    /// The address at which the member is now.
    fn address(&self) -> Bytes {
        let stored = self.shared.metrics.get().and_then(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.get_node(&self.to).cloned()
        });
        let stored = stored.as_ref().unwrap_or(&self.first_address);
        self.shared.addresses.of(self.to, stored)
    }

    /// The last entry that the member has acknowledged to this leader in `epoch`.
    fn acknowledged(&self, epoch: u64) -> Option<LogId> {
        let metrics = self.shared.metrics.get()?.borrow_watched();
        let matched = metrics.replication.as_ref()?.get(&self.to)?.as_ref()?;
        (metrics.current_term == epoch).then(|| id_from_raft(matched))
    }

    /// Sends `message`. The timeout is `time_max` plus the allowance.
    async fn call(
        &self,
        lane: Lane,
        message: PeerMessage,
        time_max: Duration,
    ) -> Result<PeerResponse, Failed> {
        let request = self.shared.request(self.to, message);
        let shared = Arc::clone(&self.shared);
        let address = self.address();
        let sent = Instant::now();
        let mut answer = Box::pin(async move {
            let answer = shared.transport.send_boxed(&address, lane, request).await;
            answer.inspect(|_| shared.patience.note_delay(sent.elapsed()))
        });
        match timeout(time_max + self.shared.patience.allowance(), &mut answer).await {
            Ok(Ok(PeerResponse::Refused(refusal))) => Err(Failed::new(&refusal)),
            Ok(Ok(answer)) => self.unless_superseded(answer),
            Ok(Err(error)) => Err(Failed::new(&error)),
            Err(elapsed) => {
                // Only a late answer can show that the limit is too short. It is measured, and
                // then dropped.
                Runtime::spawn(timeout(ALLOWANCE_MAX, answer));
                Err(Failed::new(&elapsed))
            }
        }
    }

    /// Hides a vote of a newer generation from the library, which would adopt its epoch.
    fn unless_superseded(&self, answer: PeerResponse) -> Result<PeerResponse, Failed> {
        if let PeerResponse::HigherVote(vote) | PeerResponse::Voted { vote, .. } = &answer
            && self.shared.addresses.notes_newer_generation(vote.epoch)
        {
            return Err(Failed::from_string(
                "the quorum was recovered without this voter",
            ));
        }
        Ok(answer)
    }

    /// Sends entries or a part of a snapshot. The receiver must process `bytes`.
    async fn transfer(
        &self,
        lane: Lane,
        message: PeerMessage,
        bytes: usize,
    ) -> Result<PeerResponse, Failed> {
        if !self.shared.transport.detects_silence() || bytes <= SMALL_BYTES_MAX {
            return self.call(lane, message, time_for(bytes)).await;
        }
        let epoch = || {
            self.shared
                .metrics
                .get()
                .map(|it| it.borrow_watched().current_term)
        };
        let address = self.address();
        let began_in = epoch();
        let request = self.shared.request(self.to, message);
        let mut answer = pin!(self.shared.transport.send_boxed(&address, lane, request));
        loop {
            match timeout(CALL_TIME_MAX, &mut answer).await {
                Ok(Ok(PeerResponse::Refused(refusal))) => return Err(Failed::new(&refusal)),
                Ok(Ok(answer)) => return self.unless_superseded(answer),
                Ok(Err(error)) => return Err(Failed::new(&error)),
                Err(_) if address == self.address() && began_in == epoch() => {}
                Err(elapsed) => return Err(Failed::new(&elapsed)),
            }
        }
    }

    /// `None` if the voter is gone, silent or not ready.
    pub(crate) async fn ask_for_pre_vote(&self, candidacy: Candidacy) -> Option<PeerResponse> {
        let message = PeerMessage::RequestPreVote(candidacy);
        let time_max = self.shared.patience.timing.election_min;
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
            let bytes = chunk.data.len() + work;
            let message = PeerMessage::InstallSnapshot {
                vote: vote_from_raft(&vote),
                chunk,
            };
            match self.transfer(Lane::Snapshot, message, bytes).await? {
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

impl RaftNetworkV2<TypeConfig> for Peer {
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
            acknowledged: self.acknowledged(rpc.vote.leader_id.term),
        };
        let response = if self.replication == Lane::Heartbeat {
            let time_max = self.shared.patience.timing.heartbeat;
            self.call(Lane::Heartbeat, message, time_max).await?
        } else {
            self.transfer(self.replication, message, bytes).await?
        };
        match response {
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
