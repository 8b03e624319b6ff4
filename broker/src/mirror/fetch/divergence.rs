//! Finds the first offset at which a mirror partition differs from its source, as after an unclean
//! leader election in the source cluster. A mirror never truncates. It stores the offset, so that a
//! forced promotion (a failover to this cluster) can report which records differ.
//!
//! **Invariant:** the result may be too low, but not too high. An offset that cannot be compared
//! counts as different.

use odradek_protocol::{LeaderEpoch, messages::list_offsets::EARLIEST_TIMESTAMP};

use super::{
    attempt::Attempt,
    overlap::{Comparison, compare},
    problem::Problem,
    reader::Reader,
};

/// The offset below which both logs are equal. They are known to differ from `at_most` on.
pub(super) async fn find(
    attempt: &Attempt,
    reader: &Reader<'_>,
    at_most: i64,
) -> Result<i64, Problem> {
    let end = end_of_shared_epochs(attempt, reader, at_most).await?;
    let start = attempt.position.start;
    if end <= start || compare(attempt, reader, end - 1).await? != Comparison::Different {
        return Ok(end);
    }
    // The source has reused a leader epoch, so only a binary search of the batches finds it.
    let mut open = start.max(reader.offset(EARLIEST_TIMESTAMP).await?)..end - 1;
    while !open.is_empty() {
        let middle = open.start.midpoint(open.end - 1);
        match compare(attempt, reader, middle).await? {
            Comparison::Equal => open.start = middle + 1,
            Comparison::Different | Comparison::Unknown => open.end = middle,
        }
    }
    Ok(open.end)
}

/// Steps down to an epoch that both logs have, as a follower does (KIP-279).
async fn end_of_shared_epochs(
    attempt: &Attempt,
    reader: &Reader<'_>,
    mut end: i64,
) -> Result<i64, Problem> {
    let known = [attempt.requested.last_epoch, reader.epoch].into_iter();
    let mut next = known.filter(|it| 0 <= *it).min();
    while let Some(epoch) = next {
        let (their_epoch, their_end) = reader.end_of_epoch(epoch).await?;
        let view = attempt.copy.partition.view();
        let ours = view.end_offset_for_epoch(LeaderEpoch(epoch));
        let ends = ours.map(|it| it.end_offset).into_iter().chain([their_end]);
        end = ends.filter(|it| 0 <= *it).fold(end, i64::min);
        let older = ours.map_or(epoch, |it| it.epoch.0).min(their_epoch);
        next = (0..epoch).contains(&older).then_some(older);
    }
    Ok(end)
}
