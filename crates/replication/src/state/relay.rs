//! The methods of [`ReplicaState`] for the [relay](crate::relay), through which a leader replicates
//! to other racks by way of object storage.
//!
//! The fetch path calls [`ReplicaState::offer`], which decides whether a follower gets *chunks*
//! (references to uploaded batches) or the records themselves. The uploader *claims* the records
//! that wait for an upload, and later reports the result.
//!
//! **Invariant:** none of these methods moves the high watermark. Only the fetch offset of a
//! follower commits a record, so an uploaded object never counts as a replica.

use std::ops::Range;

use odradek_protocol::{BrokerId, LeaderEpoch};
use tokio::time::Instant;
use uuid::Uuid;

use super::{Effect, ReplicaState};
use crate::relay::{Bypass, Chunk, Deadlines, Offer, Path};

impl ReplicaState {
    /// Applies the topic's `replication.path`.
    pub fn set_path(&mut self, path: Path) {
        if self.path != path {
            self.path = path;
            self.relay = (path == Path::Bucket).then(Box::default);
            self.effects.push(Effect::WakeReaders);
        }
    }

    /// Answers a follower that has fetched from `offset` in `epoch`, and asks for chunks. `pause`
    /// is the reason why this broker uploads nothing at present.
    pub fn offer(
        &mut self,
        (follower, epoch, offset): (BrokerId, LeaderEpoch, i64),
        pause: Option<Bypass>,
        deadlines: Deadlines,
        now: Instant,
    ) -> Offer {
        let is_awaited = self.leading().is_some_and(|it| it.waits_for(follower));
        let Some(relay) = self.relay.as_mut().filter(|_| self.leader_epoch == epoch) else {
            return Offer::Direct(Bypass::HandOver);
        };
        if !relay.chunk_followers.contains(&follower) {
            relay.chunk_followers.push(follower);
        }
        let offer = if self.log_end <= offset {
            Offer::Nothing
        } else if !is_awaited || offset < self.high_watermark {
            Offer::Direct(Bypass::CatchingUp)
        } else {
            relay.offer(offset, pause, deadlines, now)
        };
        if !matches!(offer, Offer::Direct(_)) {
            self.held_back(follower);
        }
        offer
    }

    /// Whether the last fetch of some follower has asked for chunks.
    pub fn has_chunk_followers(&self) -> bool {
        let relay = self.relay.as_ref();
        relay.is_some_and(|it| !it.chunk_followers.is_empty())
    }

    /// Notes that a follower gets the records in its fetch responses, so it needs no upload.
    pub fn follower_fetches_directly(&mut self, follower: BrokerId) {
        if let Some(relay) = &mut self.relay {
            relay.chunk_followers.retain(|it| *it != follower);
        }
    }

    /// Assigns to `object` the waiting records that a follower in the ISR would download, and
    /// returns their offsets. Each claim needs a [result](Self::upload_ended).
    pub fn claim_upload(&mut self, object: Uuid) -> Option<Range<i64>> {
        let leader = self.leading()?;
        let chunk_followers = &self.relay.as_ref()?.chunk_followers;
        let awaited = chunk_followers.iter().filter(|it| leader.waits_for(**it));
        let needed = awaited.filter_map(|it| leader.log_end_of(*it)).min();
        let relay = self.relay.as_mut()?;
        relay.forget_below(self.high_watermark);
        relay.claim(object, needed.unwrap_or(i64::MAX))
    }

    /// The records from `offset` on do not fit into `object`. Call this before the next claim.
    pub fn upload_is_full(&mut self, object: Uuid, offset: i64) {
        if let Some(relay) = &mut self.relay {
            relay.put_back(object, offset);
            self.effects.push(Effect::Upload);
        }
    }

    /// The claimed records are stored, or must go directly. The caller wakes the readers, after
    /// it has told all partitions of the object.
    pub fn upload_ended(&mut self, object: Uuid, result: Result<Chunk, Bypass>) {
        if let Some(relay) = &mut self.relay {
            relay.finish_upload(object, result);
        }
    }
}
