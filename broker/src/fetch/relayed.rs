//! Builds the leader's fetch response for a follower in another rack, if the topic is *relayed*:
//! replicated through object storage (`replication.path=bucket`).
//!
//! In place of records, the response has references to *chunks*: byte ranges of objects that the
//! leader has uploaded. The [`Offer`] of each partition says whether the follower gets chunks,
//! waits for an upload, or gets the records *directly* in the response, as in Kafka.

use std::collections::BTreeMap;

use odradek_protocol::{
    BrokerId,
    messages::relay_fetch::{DirectPartition, RelayChunk, RelayFetchResponse, RelayObject},
};
use odradek_replication::relay::{Bypass, Offer};
use uuid::Uuid;

use super::{
    reading::{Reading, Room},
    scratch::PartitionRead,
    subscription::Wanted,
};
use crate::replica::Partition;

/// Sets `reading.offer` for a follower whose fetch has passed validation, with as many chunks as
/// fit into the response. Returns `false` if the caller must read the records from the log.
pub(super) fn offer(
    partition: &Partition,
    follower: BrokerId,
    wanted: &Wanted,
    room: Room,
    reading: &mut Reading,
) -> bool {
    let relay = partition.relay();
    let is_direct = relay.direct_for().is_some();
    if is_direct {
        reading.offer = Offer::Direct(Bypass::Saturation);
    }
    let epoch = wanted.current_leader_epoch;
    let Some(epoch) = epoch.filter(|_| room.takes_chunks && !is_direct) else {
        partition.update(|it| it.follower_fetches_directly(follower));
        return false;
    };
    reading.offer = relay.offer(follower, epoch, wanted.fetch_offset);
    if let Offer::Chunks(chunks) = &mut reading.offer {
        // The fetch limit per partition does not apply: it would cap each download at 1 MiB.
        let mut bytes = 0;
        let fitting = chunks.iter().take_while(|chunk| {
            bytes += u64::from(chunk.len);
            bytes <= room.bytes.into()
        });
        let count = fitting.count().max(room.empty_answer.into());
        chunks.truncate(count);
        reading.starved = count == 0;
        reading.first_batch_epoch = partition.view().epoch_at(wanted.fetch_offset);
    }
    !matches!(reading.offer, Offer::Direct(_))
}

/// The extra fields of a response with these partitions: the chunks by object, and the partitions
/// that leave the relay because a producer is saturated. `None` if there are neither.
pub(crate) fn fields(results: &[PartitionRead]) -> Option<RelayFetchResponse> {
    let mut objects = BTreeMap::<Uuid, Vec<RelayChunk>>::new();
    let mut direct = Vec::new();
    for (place, PartitionRead { candidate, reading }) in (0..).zip(results) {
        if reading.offer == Offer::Direct(Bypass::Saturation)
            && let Ok(partition) = &candidate.partition
            && let Some(left) = partition.relay().direct_for()
        {
            let duration_ms = left.as_millis() as i32;
            direct.push(DirectPartition { place, duration_ms });
        }
        let offset = candidate.wanted.fetch_offset;
        for chunk in reading.chunks() {
            objects.entry(chunk.object).or_default().push(RelayChunk {
                place,
                position: chunk.position.cast_signed(),
                len: chunk.len.cast_signed(),
                crc: chunk.crc,
                skip_below: if chunk.first_offset < offset {
                    offset
                } else {
                    0
                },
            });
        }
    }
    let objects = objects.into_iter();
    let objects: Vec<_> = objects
        .map(|(id, chunks)| RelayObject { id, chunks })
        .collect();
    (!objects.is_empty() || !direct.is_empty()).then(|| RelayFetchResponse {
        objects,
        direct,
        ..RelayFetchResponse::default()
    })
}
