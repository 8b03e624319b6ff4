//! Answers a follower in another rack with references to the bucket, in place of records.

use std::collections::BTreeMap;

use odradek_protocol::{
    BrokerId,
    messages::relay_fetch::{DirectPartition, RelayChunk, RelayFetchResponse, RelayObject},
};
use odradek_replication::relay::{Bypass, Offer};
use uuid::Uuid;

use super::{
    reading::{Reading, Room},
    scratch::Looked,
    subscription::Wanted,
};
use crate::replica::Partition;

/// Sets the offer for an admitted follower of a relayed partition. Returns whether the follower
/// needs no records besides.
pub(super) fn offer(
    partition: &Partition,
    follower: BrokerId,
    wanted: &Wanted,
    room: Room,
    reading: &mut Reading,
) -> bool {
    let is_direct = partition.relay().direct_for().is_some();
    if is_direct {
        reading.offer = Offer::Direct(Bypass::Saturation);
    }
    let epoch = wanted.current_leader_epoch;
    let Some(epoch) = epoch.filter(|_| room.takes_chunks && !is_direct) else {
        partition.update(|it| it.takes_records(follower));
        return false;
    };
    reading.offer = partition
        .relay()
        .offer(follower, epoch, wanted.fetch_offset);
    if let Offer::Chunks(chunks) = &mut reading.offer {
        // The limit of a partition does not apply: it would allow one MiB for each download.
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

/// The relay's fields for a response that has these partitions, if it needs any.
pub(crate) fn fields(looked: &[Looked]) -> Option<RelayFetchResponse> {
    let mut objects = BTreeMap::<Uuid, Vec<RelayChunk>>::new();
    let mut direct = Vec::new();
    for (place, Looked { candidate, reading }) in (0..).zip(looked) {
        if reading.offer == Offer::Direct(Bypass::Saturation)
            && let Ok(Some(left)) = candidate
                .partition
                .as_ref()
                .map(|it| it.relay().direct_for())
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
