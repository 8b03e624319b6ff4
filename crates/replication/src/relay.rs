//! The leader's state for the *relay*, which replicates a partition to followers in other racks
//! through object storage (`replication.path=bucket`). No I/O.
//!
//! The records above the high watermark are divided into *spans*: offset ranges that share a stage
//! of the upload. The stage decides the [`Offer`] for a follower's fetch: a reference to the stored
//! batches (a [`Chunk`]), a wait for the upload, or the records themselves. In the last case they
//! *bypass* the relay, and go *directly* in the fetch response, as in Kafka.
//!
//! ```text
//!   append --> Waiting --claim--> Uploading --> Stored
//!                 |                   |
//!                 +-------------------+-------> Direct
//! ```
//!
//! **Invariants:**
//! - The spans belong to one leader epoch, in which an offset never gets another record.
//! - Records without a span go directly, so forgetting a span is always safe.
//! - A follower waits for an upload only within [`Deadlines::upload`].

use std::{collections::VecDeque, ops::Range, time::Duration};

use odradek_protocol::BrokerId;
use smallvec::SmallVec;
use tokio::time::Instant;
use uuid::Uuid;

/// Bounds the memory of a partition whose high watermark is stuck, as below `min.insync.replicas`.
const SPANS_MAX: usize = 256;

/// The `replication.path` of a partition: how its records reach other racks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Path {
    /// In fetch responses.
    Direct,
    /// Through the bucket.
    Bucket,
}

/// Why records of a relayed topic go directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bypass {
    /// The requests to the store would cost more than the cross-zone traffic.
    LowTraffic,
    /// The records are below the high watermark, or no follower in the ISR needs their upload.
    CatchingUp,
    /// The leader is about to be replaced, and the next one should have all records.
    HandOver,
    /// Uploads fail, or are late.
    Upload,
    /// Downloads fail, or are late.
    Download,
    /// A producer is [saturated](crate::saturation).
    Saturation,
    /// Too many objects wait for their deletion.
    Deletion,
    /// This broker has no object store configured.
    NoBucket,
    /// The leader or the follower has no `broker.rack`.
    NoRack,
}

/// The timeouts after which records go directly, measured from their append.
#[derive(Debug, Clone, Copy)]
pub struct Deadlines {
    /// Until they are uploaded.
    pub upload: Duration,
    /// Until a follower asks for them. It may have to finish another download first.
    pub offer: Duration,
}

/// The byte range of an uploaded object that holds consecutive batches of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Chunk {
    /// The object's id. The ids of one broker process increase.
    pub object: Uuid,
    /// The base offset of the first batch.
    pub first_offset: i64,
    /// The first byte in the object.
    pub position: u32,
    /// The number of bytes.
    pub len: u32,
    /// The CRC-32C of these bytes.
    pub crc: i32,
}

/// The leader's answer for one partition, to a follower that asks for chunks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Offer {
    /// The follower has all records.
    Nothing,
    /// The next records are not uploaded yet, so the fetch waits.
    Awaited,
    /// Chunks without a gap. The first one contains the fetch offset.
    Chunks(Vec<Chunk>),
    /// The response carries the records.
    Direct(Bypass),
}

/// See the module's documentation.
#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Relay {
    /// In the order of their offsets. Only the last one can be waiting.
    spans: VecDeque<Span>,
    /// The followers whose last fetch asked for chunks.
    pub(crate) chunk_followers: SmallVec<BrokerId, 2>,
}

#[derive(Debug, Clone, Hash)]
struct Span {
    offsets: Range<i64>,
    /// No record of the span was appended before this time.
    since: Instant,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    Waiting,
    Uploading(Uuid),
    Stored(Chunk),
    Direct(Bypass),
}

impl Relay {
    /// Adds records that wait for an upload. Returns whether none were waiting before.
    pub(crate) fn appended(&mut self, offsets: Range<i64>, now: Instant) -> bool {
        if let Some(waiting) = self.waiting() {
            waiting.offsets.end = offsets.end;
            return false;
        }
        self.spans.push_back(Span {
            offsets,
            since: now,
            stage: Stage::Waiting,
        });
        true
    }

    pub(crate) fn forget_below(&mut self, high_watermark: i64) {
        let committed = self
            .spans
            .partition_point(|it| it.offsets.end <= high_watermark);
        self.spans
            .drain(..committed.max(self.spans.len().saturating_sub(SPANS_MAX)));
    }

    /// Assigns the waiting records from the offset `needed` on to `object`, and returns their
    /// offsets.
    pub(crate) fn claim(&mut self, object: Uuid, needed: i64) -> Option<Range<i64>> {
        let span = self.waiting()?;
        if span.offsets.end <= needed {
            span.stage = Stage::Direct(Bypass::CatchingUp);
            return None;
        }
        span.offsets.start = span.offsets.start.max(needed);
        span.stage = Stage::Uploading(object);
        Some(span.offsets.clone())
    }

    /// Returns the records from `offset` on to the waiting stage, because `object` is full.
    pub(crate) fn put_back(&mut self, object: Uuid, offset: i64) {
        let Some(span) = self.uploading(object) else {
            return;
        };
        let since = span.since;
        let end = std::mem::replace(&mut span.offsets.end, offset);
        self.spans.retain(|it| !it.offsets.is_empty());
        if let Some(later) = self.waiting() {
            later.offsets.start = offset;
            later.since = since;
        } else if self.spans.back().is_none_or(|it| it.offsets.end <= offset) {
            self.appended(offset..end, since);
        }
    }

    pub(crate) fn finish_upload(&mut self, object: Uuid, result: Result<Chunk, Bypass>) {
        if let Some(span) = self.uploading(object) {
            span.stage = result.map_or_else(Stage::Direct, Stage::Stored);
        }
    }

    /// The answer for the uncommitted record at `offset`. `pause` is the reason why this broker
    /// uploads nothing at present.
    pub(crate) fn offer(
        &self,
        offset: i64,
        pause: Option<Bypass>,
        deadlines: Deadlines,
        now: Instant,
    ) -> Offer {
        let Some((index, first)) = self.find(offset) else {
            return Offer::Direct(Bypass::CatchingUp);
        };
        let age = now.saturating_duration_since(first.since);
        match (first.stage, pause) {
            (Stage::Direct(reason), _)
            | (Stage::Waiting, Some(reason))
            | (_, Some(reason @ Bypass::HandOver)) => Offer::Direct(reason),
            (Stage::Stored(_), _) if deadlines.offer < age => Offer::Direct(Bypass::Download),
            (Stage::Stored(_), _) => {
                let mut next = first.offsets.start;
                let chunks = self
                    .spans
                    .range(index..)
                    .map_while(|span| match span.stage {
                        Stage::Stored(chunk) if span.offsets.start == next => {
                            next = span.offsets.end;
                            Some(chunk)
                        }
                        _ => None,
                    });
                Offer::Chunks(chunks.collect())
            }
            _ if deadlines.upload < age => Offer::Direct(Bypass::Upload),
            _ => Offer::Awaited,
        }
    }

    /// A time at which a follower with this log end offset had all of the leader's records. Under
    /// load, a relayed follower never reaches the leader's log end, so this time keeps it in the
    /// ISR.
    pub(crate) fn complete_at(&self, log_end: i64) -> Option<Instant> {
        self.find(log_end).map(|(_, span)| span.since)
    }

    fn find(&self, offset: i64) -> Option<(usize, &Span)> {
        let index = self.spans.partition_point(|it| it.offsets.end <= offset);
        let span = self.spans.get(index)?;
        span.offsets.contains(&offset).then_some((index, span))
    }

    fn waiting(&mut self) -> Option<&mut Span> {
        self.spans
            .back_mut()
            .filter(|it| it.stage == Stage::Waiting)
    }

    fn uploading(&mut self, object: Uuid) -> Option<&mut Span> {
        self.spans
            .iter_mut()
            .rfind(|it| it.stage == Stage::Uploading(object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const DEADLINES: Deadlines = Deadlines {
        upload: SECOND,
        offer: Duration::from_secs(2),
    };

    fn chunk(number: u128, first_offset: i64) -> Chunk {
        Chunk {
            object: Uuid::from_u128(number),
            first_offset,
            position: 0,
            len: 1,
            crc: 0,
        }
    }

    #[test]
    fn chunks_are_offered_in_order_even_if_their_uploads_overtake_each_other() {
        let mut relay = Relay::default();
        let now = Instant::now();
        let chunks = [chunk(1, 0), chunk(2, 10), chunk(3, 20)];
        for it in chunks {
            assert!(relay.appended(it.first_offset..it.first_offset + 10, now));
            assert!(relay.claim(it.object, 0).is_some());
        }
        let offer = |relay: &Relay, offset| relay.offer(offset, None, DEADLINES, now);
        relay.finish_upload(chunks[1].object, Ok(chunks[1]));
        assert_eq!(offer(&relay, 0), Offer::Awaited);
        relay.finish_upload(chunks[0].object, Ok(chunks[0]));
        relay.finish_upload(chunks[2].object, Err(Bypass::Upload));
        assert_eq!(offer(&relay, 5), Offer::Chunks(chunks[..2].to_vec()));
        assert_eq!(offer(&relay, 20), Offer::Direct(Bypass::Upload));
    }

    #[test]
    fn late_records_go_directly_even_if_their_upload_never_ends() {
        let mut relay = Relay::default();
        let now = Instant::now();
        let stored = chunk(1, 0);
        let after =
            |relay: &Relay, seconds| relay.offer(0, None, DEADLINES, now + SECOND * seconds);
        relay.appended(0..1, now);
        assert_eq!(after(&relay, 1), Offer::Awaited);
        assert_eq!(after(&relay, 2), Offer::Direct(Bypass::Upload));
        relay.claim(stored.object, 0);
        assert_eq!(after(&relay, 2), Offer::Direct(Bypass::Upload));
        relay.finish_upload(stored.object, Ok(stored));
        assert_eq!(after(&relay, 2), Offer::Chunks(vec![stored]));
        assert_eq!(after(&relay, 3), Offer::Direct(Bypass::Download));
    }

    #[test]
    fn records_that_do_not_fit_into_an_object_keep_their_place_and_their_age() {
        let mut relay = Relay::default();
        let now = Instant::now();
        let [first, second, third] = [1, 2, 3].map(Uuid::from_u128);
        relay.appended(0..10, now);
        assert_eq!(relay.claim(first, 2), Some(2..10));
        relay.appended(10..20, now + SECOND);
        relay.put_back(first, 6);
        assert_eq!(relay.claim(second, 2), Some(6..20));
        relay.put_back(second, 6);
        assert_eq!(relay.claim(third, 2), Some(6..20));
        assert_eq!(relay.complete_at(6), Some(now));
    }

    #[test]
    fn a_partition_that_commits_nothing_keeps_few_spans() {
        let mut relay = Relay::default();
        let now = Instant::now();
        for offset in 0..1000 {
            relay.appended(offset..offset + 1, now);
            relay.forget_below(0);
            relay.claim(Uuid::from_u128(offset as u128), 0);
        }
        assert_eq!(relay.spans.len(), SPANS_MAX);
        assert_eq!(
            relay.offer(0, None, DEADLINES, now),
            Offer::Direct(Bypass::CatchingUp)
        );
    }
}
