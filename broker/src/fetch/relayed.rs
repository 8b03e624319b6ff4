//! Answers a follower in another rack with references to the bucket, in place of records.

use std::collections::BTreeMap;

use odradek_protocol::{
    BrokerId,
    messages::relay_fetch::{RelayChunk, RelayObject},
};
use odradek_replication::relay::Offer;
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
    let Some(epoch) = wanted.current_leader_epoch.filter(|_| room.takes_chunks) else {
        partition.update(|it| it.takes_records(follower));
        return false;
    };
    reading.offer = partition.offer(follower, epoch, wanted.fetch_offset);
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

/// The references for a response that has these partitions.
pub(crate) fn objects(looked: &[Looked]) -> Vec<RelayObject> {
    let mut objects = BTreeMap::<Uuid, Vec<RelayChunk>>::new();
    for (place, Looked { candidate, reading }) in (0..).zip(looked) {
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
    objects
        .into_iter()
        .map(|(id, chunks)| RelayObject { id, chunks })
        .collect()
}
