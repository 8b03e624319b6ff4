//! Applies the metadata log on a broker that does not vote: takes the answers of controllers, and
//! publishes images and the state of the quorum. No I/O.
//!
//! **Invariant:** every entry is applied once and in the order of the log, even if the controller
//! changes.

use std::{cmp::Ordering, collections::BTreeSet, mem};

use bytes::{Bytes, BytesMut};
use odradek_protocol::messages::metadata_log::MetadataLogResponse;
use odradek_protocol::{ErrorCode, messages::metadata_log::MetadataLogRequest};
use odradek_quorum::{
    Entry, EntryKind, LogId, Member, Membership, MembershipError, QuorumStatus, SnapshotChunk,
    SnapshotMeta, StateMachine, StateMachineError, generation,
};
use tokio::sync::watch;

use super::publisher::Publisher;
use crate::peer::quorum_messages::{UnknownMessage, decode_chunk, decode_entries, encode_id};

/// The most bytes of entries, or of a snapshot, in one answer. A single entry may be larger.
const ANSWER_BYTES_MAX: i32 = 1 << 20;

/// More entries than a controller commits between two requests.
const FAR_AHEAD: u64 = 1 << 20;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct LogCopy {
    machine: Publisher,
    /// The index of the next entry.
    next: u64,
    /// The generation of the entries before it, if there are any.
    generation: Option<u64>,
    /// The parts of a snapshot that have arrived.
    incoming: Option<(SnapshotMeta, BytesMut)>,
    membership: Membership,
    status: watch::Sender<QuorumStatus>,
}

/// Why an answer cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    /// The other broker is not a controller, or has no leader.
    #[error("the controller refuses: {0}")]
    Refused(ErrorCode),
    /// The response does not continue at this broker's position in the log.
    #[error("the response does not continue at this broker's position in the log")]
    OutOfOrder,
    /// The quorum was recovered. Its metadata may lack topics that this broker has, and they must
    /// not count as deleted.
    #[error("the metadata quorum was recovered")]
    Superseded,
    /// A later version has written the metadata. All controllers have the same metadata, so no
    /// other one is tried.
    #[error("this program cannot read the metadata: {0}")]
    Unreadable(StateMachineError),
}

impl From<UnknownMessage> for CopyError {
    fn from(unknown: UnknownMessage) -> Self {
        Self::Unreadable(unknown.into())
    }
}

impl From<MembershipError> for CopyError {
    fn from(error: MembershipError) -> Self {
        Self::Unreadable(error.into())
    }
}

/// Fails if the controller that `call` asks lacks the entry `seen`, or has another one in its
/// place. That controller is asked for entries beyond its end, and so learns that it was restored.
pub(super) async fn check_history<E: From<CopyError>, F>(
    seen: LogId,
    call: impl Fn(MetadataLogRequest) -> F,
) -> Result<(), E>
where
    F: Future<Output = Result<MetadataLogResponse, E>>,
{
    let read_at = |index: u64| {
        call(MetadataLogRequest {
            start_index: index.cast_signed(),
            max_bytes: 1,
            ..MetadataLogRequest::default()
        })
    };
    let mut answer = read_at(seen.index).await?;
    let end = answer.high_watermark.cast_unsigned();
    let entries = decode_entries(mem::take(&mut answer.entries)).map_err(CopyError::from)?;
    match entries.first() {
        Some(entry) if entry.id == seen => Ok(()),
        Some(_) => {
            read_at(end + FAR_AHEAD).await?;
            Err(CopyError::OutOfOrder.into())
        }
        None => match read_at(seen.index + 1).await?.error_code {
            ErrorCode::None => Ok(()),
            code => Err(CopyError::Refused(code).into()),
        },
    }
}

impl LogCopy {
    /// An empty copy, and the state of the quorum as a watch channel.
    pub(super) fn new(machine: Publisher) -> (Self, watch::Receiver<QuorumStatus>) {
        let (status, told) = watch::channel(QuorumStatus {
            leader: None,
            epoch: 0,
            active_epoch: None,
            log_end: 0,
            high_watermark: 0,
            applied_end: 0,
            members: Vec::new(),
        });
        let copy = Self {
            machine,
            next: 0,
            generation: None,
            incoming: None,
            membership: Membership::default(),
            status,
        };
        (copy, told)
    }

    /// The known state of the quorum.
    pub(super) fn status(&self) -> QuorumStatus {
        self.status.borrow().clone()
    }

    /// Notes that the next request goes to another controller. The bytes of its snapshots may
    /// differ, so a partial snapshot is dropped.
    pub(super) fn begin_with_another(&mut self) {
        self.incoming = None;
    }

    /// The next request. If there is nothing new, the controller answers after `max_wait_ms`.
    pub(super) fn request(&self, max_wait_ms: i32) -> MetadataLogRequest {
        let (snapshot, position) = match &self.incoming {
            Some((meta, data)) => (Some(meta.last), data.len()),
            None => (None, 0),
        };
        MetadataLogRequest {
            start_index: self.next.cast_signed(),
            max_wait_ms,
            max_bytes: ANSWER_BYTES_MAX,
            snapshot: encode_id(snapshot),
            snapshot_position: i64::try_from(position).unwrap_or(i64::MAX),
            ..MetadataLogRequest::default()
        }
    }

    /// Applies an answer.
    pub(super) fn take(&mut self, answer: MetadataLogResponse) -> Result<(), CopyError> {
        match answer.error_code {
            ErrorCode::None => {}
            ErrorCode::SnapshotNotFound => {
                // The controller has a newer snapshot.
                self.incoming = None;
                return Ok(());
            }
            code => return Err(CopyError::Refused(code)),
        }
        if 0 <= answer.snapshot.last.index {
            let chunk = decode_chunk(answer.snapshot)?;
            self.check_generation(chunk.meta.last.epoch)?;
            self.collect(&chunk)?;
        }
        for entry in decode_entries(answer.entries)? {
            self.apply(&entry)?;
        }
        let high_watermark = u64::try_from(answer.high_watermark).unwrap_or(0);
        self.tell(
            answer.controller_id,
            answer.controller_epoch,
            high_watermark,
        );
        Ok(())
    }

    fn check_generation(&mut self, epoch: u64) -> Result<(), CopyError> {
        let offered = generation(epoch);
        let own = *self.generation.get_or_insert(offered);
        match own.cmp(&offered) {
            Ordering::Less => Err(CopyError::Superseded),
            Ordering::Equal => Ok(()),
            Ordering::Greater => Err(CopyError::OutOfOrder),
        }
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), CopyError> {
        self.check_generation(entry.id.epoch)?;
        if entry.id.index != self.next {
            return Err(CopyError::OutOfOrder);
        }
        match entry.kind {
            EntryKind::Blank => {}
            EntryKind::Membership => self.membership = Membership::decode(&entry.payload)?,
            EntryKind::Normal => {
                let applied = self.machine.apply(entry.id, &entry.payload);
                applied.map_err(CopyError::Unreadable)?;
            }
        }
        self.next = entry.id.index + 1;
        Ok(())
    }

    /// Adds a part of a snapshot. Applies the snapshot when all parts are there.
    fn collect(&mut self, chunk: &SnapshotChunk) -> Result<(), CopyError> {
        let is_last = chunk.is_last();
        let (meta, mut data) = match self.incoming.take() {
            None => (chunk.meta.clone(), BytesMut::new()),
            Some(so_far) => so_far,
        };
        let follows = meta == chunk.meta && data.len() as u64 == chunk.position;
        if !follows || meta.last.index < self.next {
            return Err(CopyError::OutOfOrder);
        }
        data.extend_from_slice(&chunk.data);
        if !is_last {
            self.incoming = Some((meta, data));
            return Ok(());
        }
        if let Some((_, membership)) = &meta.membership {
            self.membership = Membership::decode(membership)?;
        }
        let restored = self.machine.restore(meta.last, &data.freeze());
        restored.map_err(CopyError::Unreadable)?;
        self.next = meta.last.index + 1;
        Ok(())
    }

    /// Publishes the state of the quorum, unless the answer comes from a controller with an older
    /// epoch.
    fn tell(&self, controller: i32, epoch: i64, high_watermark: u64) {
        let voters: BTreeSet<_> = self.membership.configs.iter().flatten().copied().collect();
        let members = self.membership.nodes.iter().map(|(key, address)| Member {
            key: *key,
            address: Bytes::clone(address),
            is_voter: voters.contains(key),
            log_end: None,
            last_contact: None,
        });
        let members: Vec<_> = members.collect();
        let leader = voters.into_iter().find(|key| key.node_id == controller);
        self.status.send_if_modified(|status| {
            let before = status.clone();
            if let Ok(epoch) = u64::try_from(epoch)
                && status.epoch <= epoch
            {
                status.epoch = epoch;
                status.leader = leader;
            }
            status.log_end = self.next;
            status.applied_end = self.next;
            status.high_watermark = high_watermark.max(self.next);
            status.members = members;
            *status != before
        });
    }
}

#[cfg(test)]
#[path = "log_copy_tests.rs"]
mod tests;
