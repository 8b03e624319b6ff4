//! Proposals: payloads that are committed in the epoch in which they were decided, or not at all.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use openraft::{
    ReadPolicy,
    error::{ClientWriteError, ForwardToLeader},
    raft::WriteResult,
};
use thiserror::Error;

use crate::{
    entry::{FRAME_HEADER_LEN, LogId},
    error::LogError,
    health::QuorumHealth,
    log::ENTRY_BYTES_MAX,
    raft::{EntryOutcome, Payload, Raft, TypeConfig, convert::id_from_raft},
    room::{NoRoom, Room},
    state_file::ReplicaKey,
    view::QuorumView,
};

/// Why a proposal failed.
#[derive(Debug, Clone, Error)]
pub enum ProposeError {
    /// An entry is above [`ENTRY_BYTES_MAX`]. Nothing was written.
    #[error("an entry of {bytes} bytes is above the limit of {limit}")]
    TooLarge {
        /// Its payload's size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// This voter does not lead in that epoch. Nothing was written.
    #[error("this voter does not lead the metadata quorum in epoch {epoch}")]
    NotLeader {
        /// The epoch in which the proposal was decided.
        epoch: u64,
        /// The current leader, if known.
        leader: Option<ReplicaKey>,
    },
    /// The leader changed meanwhile. The payloads, or the first of them, may have been committed.
    #[error("the leader of the metadata quorum changed; it is unknown whether the change was made")]
    Unknown,
    /// The disk is full. Nothing was written.
    #[error("make room in the metadata log")]
    DiskFull(#[source] Arc<LogError>),
    /// This voter has failed. The payloads may have been committed.
    #[error("the metadata log has failed: {reason}")]
    Failed {
        /// See [`QuorumHealth::failure`].
        reason: String,
    },
    /// This voter has stopped. The payloads may have been committed.
    #[error("the metadata quorum has stopped")]
    Stopped,
}

/// Proposes entries. Clones belong to the same voter, and do not keep it running.
#[derive(Clone)]
pub struct Proposer {
    raft: Raft,
    room: Room,
    health: QuorumHealth,
    view: QuorumView,
}

impl std::fmt::Debug for Proposer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proposer").finish_non_exhaustive()
    }
}

impl Proposer {
    pub(crate) const fn new(
        raft: Raft,
        room: Room,
        health: QuorumHealth,
        view: QuorumView,
    ) -> Self {
        Self {
            raft,
            room,
            health,
            view,
        }
    }

    /// Commits and applies the payloads, one entry each, in their order and without other entries
    /// between them. Returns the id of the last one.
    ///
    /// `epoch` is the epoch in which the payloads were decided, see
    /// [`crate::QuorumStatus::active_epoch`]. If it is over, nothing is written. Waits as long as
    /// there is no majority.
    ///
    /// A cancelled call may still commit the payloads.
    pub async fn propose(&self, payloads: Vec<Bytes>, epoch: u64) -> Result<LogId, ProposeError> {
        let sizes = || payloads.iter().map(Bytes::len);
        if let Some(bytes) = sizes().find(|len| ENTRY_BYTES_MAX < *len) {
            return Err(ProposeError::TooLarge {
                bytes,
                limit: ENTRY_BYTES_MAX,
            });
        }
        if self.view.is_followed() == Some(false) {
            return Err(ProposeError::NotLeader {
                epoch,
                leader: None,
            });
        }
        self.make_room(sizes().map(|len| len + FRAME_HEADER_LEN + 7).sum())
            .await?;
        let payloads = payloads.into_iter().map(|bytes| Payload {
            bytes,
            decided_in: Some(epoch),
        });
        let written = self.raft.client_write_many(payloads).await;
        let mut outcomes = written.map_err(|_| self.stopped())?;
        let mut last = Err(ProposeError::NotLeader {
            epoch,
            leader: None,
        });
        while let Some(outcome) = outcomes.next().await {
            last = of_outcome(outcome.map_err(|_| self.stopped())?, epoch);
            if matches!(last, Err(ProposeError::Unknown)) {
                break;
            }
        }
        last
    }

    /// Asks the voters whether this one still leads in `epoch`, and writes nothing. After a success
    /// the state machine has every entry that was committed before this call. Cancellation safe.
    pub async fn confirm(&self, epoch: u64) -> Result<(), ProposeError> {
        let is_confirmed = tokio::select! {
            biased;
            read = self.raft.ensure_linearizable(ReadPolicy::ReadIndex) => {
                read.is_ok_and(|read| id_from_raft(read.log_id()).epoch == epoch)
            }
            _ = self.view.wait_for(|status| status.active_epoch != Some(epoch)) => false,
        };
        let leader = None;
        is_confirmed
            .then_some(())
            .ok_or(ProposeError::NotLeader { epoch, leader })
    }

    async fn make_room(&self, bytes: usize) -> Result<(), ProposeError> {
        let made = self.room.make(bytes).await;
        made.map_err(|none| match none {
            NoRoom::DiskFull(cause) => ProposeError::DiskFull(cause),
            NoRoom::Stopped => self.stopped(),
        })
    }

    fn stopped(&self) -> ProposeError {
        match self.health.failure() {
            Some(reason) => ProposeError::Failed {
                reason: reason.to_owned(),
            },
            None => ProposeError::Stopped,
        }
    }
}

/// The result of one entry.
fn of_outcome(outcome: WriteResult<TypeConfig>, epoch: u64) -> Result<LogId, ProposeError> {
    match outcome {
        Ok(written) if written.response == EntryOutcome::Applied => {
            Ok(id_from_raft(&written.log_id))
        }
        Ok(_) => Err(ProposeError::NotLeader {
            epoch,
            leader: None,
        }),
        Err(ClientWriteError::ForwardToLeader(ForwardToLeader { leader_id, .. })) => {
            Err(ProposeError::NotLeader {
                epoch,
                leader: leader_id,
            })
        }
        Err(_) => Err(ProposeError::Unknown),
    }
}
