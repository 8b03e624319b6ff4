//! Reads from a partition's log which transaction of its producer is the open one.
//!
//! The marker before that transaction has the time of its decision, with which the coordinator
//! [finds](odradek_coordinator::outcome_search) the next one.

use std::ops::Range;

use odradek_coordinator::outcome_search::Position;
use odradek_metadata::loss::Loss;
use odradek_protocol::records::{BatchRecords, RecordBatch};
use odradek_storage::{producer_state::ProducerSummary, read::LogView};
use odradek_tier::cut::participants::Participants;

use crate::{coordinator::internal_topic::OFFSETS_TOPIC, replica::Partition};

/// The search for a marker reads at most this much.
const READ_BYTES_MAX: usize = 256 << 20;
const CHUNK_BYTES: usize = 1 << 20;

/// The search goes back by this many offsets first, and then by twice as many each time.
const FIRST_STEP: i64 = 64;

/// The position of the open transaction of `producer`. `losses` are those of the partition. Blocks.
pub(super) fn of(partition: &Partition, producer: &ProducerSummary, losses: &[Loss]) -> Position {
    find(partition, producer, losses).unwrap_or(Position::Unknown)
}

fn find(partition: &Partition, producer: &ProducerSummary, losses: &[Loss]) -> Option<Position> {
    let view = partition.view();
    let start = producer.transaction_start?;
    // An earlier loss may have taken whole transactions, with their markers.
    let has_loss_since = |offset: i64| {
        let mut ends = losses.iter().filter(|it| it.reuses_offsets());
        ends.any(|it| (offset..=start).contains(&it.epoch_start))
    };
    let chunk = view.read_verified(&(start..start + 1), 1).ok()?;
    let first = *chunk.batches.first()?.header();
    // Staged offsets have no sequence numbers that would show such a loss.
    let begins_epoch =
        first.base_sequence == 0 && !(&**partition.topic() == OFFSETS_TOPIC && has_loss_since(0));
    if producer.coordinator_epoch < 0 {
        return begins_epoch.then_some(Position::First);
    }
    // Compaction may have removed a later marker than the one that is found below the purge point.
    let from = partition.local_start().0.max(view.purge_point().offset);
    let marker = last_marker(view, producer.producer_id, from..start)?;
    if marker.header().producer_epoch < producer.epoch {
        return begins_epoch.then_some(Position::First);
    }
    if has_loss_since(marker.header().next_offset()) {
        return None;
    }
    let records = BatchRecords::read(&marker).ok()?;
    let record = records.iter().next()?.ok()?;
    Participants::decided_ms_of(&record).map(Position::After)
}

/// The last marker of a producer among `offsets`. `None` also if the search is given up.
fn last_marker(view: &LogView, producer_id: i64, offsets: Range<i64>) -> Option<RecordBatch> {
    let mut end = offsets.end;
    let mut step = FIRST_STEP;
    let mut bytes_left = READ_BYTES_MAX;
    while offsets.start < end {
        let start = offsets.start.max(end - step);
        let mut rest = start..end;
        let mut found = None;
        while !rest.is_empty() {
            let chunk = view.read_verified(&rest, CHUNK_BYTES).ok();
            let chunk = chunk.filter(|it| it.damaged.is_none())?;
            for batch in chunk.batches {
                let header = batch.header();
                bytes_left = bytes_left.checked_sub(header.total_len())?;
                let is_marker = header.attributes.is_control() && header.producer_id == producer_id;
                if is_marker && header.base_offset < end {
                    found = Some(batch);
                }
            }
            rest.start = chunk.next_offset;
        }
        if found.is_some() {
            return found;
        }
        end = start;
        step = step.saturating_mul(2);
    }
    None
}
