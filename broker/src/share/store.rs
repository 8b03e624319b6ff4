//! Loads the state of a share partition from its coordinator, and stores its changes there.
//!
//! One write is in flight, and the changes of all members meanwhile share the next one. A write is
//! repeated until it succeeds or the share partition is fenced.

use std::{convert::Infallible, time::Duration};

use odradek_config::group::OffsetReset;
use odradek_coordinator::{share_partition::Records, share_progress::Progress};
use odradek_protocol::{ErrorCode, LeaderEpoch};
use odradek_replication::Purpose;
use odradek_storage::timestamps::TimestampQuery;
use tokio::time::sleep;

use super::{error::ShareError, parts::millis, queue::Queue, scan::readable_end};
use crate::coordinator::{
    internal_topic::SHARE_STATE_TOPIC,
    share_state::operation::{Operation, State},
};

/// The most ranges in one request.
const BATCHES_MAX: usize = 10_000;

/// The pause after a failure. Clients repeat a failed fetch at once, so this is their pause too.
const PAUSE: Duration = Duration::from_millis(100);

/// The time limit for a search in the bucket.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(30);

/// Runs until the share partition must end.
pub(super) async fn run(queue: &Queue) -> Result<Infallible, ShareError> {
    let (state_epoch, mut given_up) = load(queue).await?;
    let leader_epoch = queue.epoch.0;
    loop {
        queue.has_changes.notified().await;
        let (number, (start_offset, mut batches), newly_given_up) = {
            let mut inner = queue.inner.lock();
            inner.writes_begun = inner.writes_needed;
            (
                inner.writes_begun,
                inner.records.take_changes(),
                inner.records.take_given_up(),
            )
        };
        for (offsets, _) in &newly_given_up {
            given_up += offsets.end - offsets.start;
        }
        let sent_ms = queue.parts.now().monotonic_ms;
        loop {
            let state_batches = batches.split_off(batches.len().saturating_sub(BATCHES_MAX));
            let change = State {
                state_epoch,
                leader_epoch,
                start_offset,
                given_up,
                state_batches,
                ..State::default()
            };
            call(queue, Operation::Write, &change).await?;
            if batches.is_empty() {
                break;
            }
        }
        queue.given_up.lock().add(newly_given_up);
        queue
            .status
            .send_modify(|it| (it.written, it.written_ms) = (number, sent_ms));
        if std::mem::take(&mut queue.inner.lock().has_blocked_fetch) {
            queue.waiters.wake_all();
        }
    }
}

/// Returns the state epoch, and the number of records that were given up.
async fn load(queue: &Queue) -> Result<(i32, i64), ShareError> {
    let partition = &queue.partition;
    if queue
        .parts
        .metadata
        .image()
        .topic(SHARE_STATE_TOPIC)
        .is_none()
    {
        sleep(PAUSE).await;
        return Err(ShareError::NoState);
    }
    // Until then the log may lack records that another replica has.
    while partition.serves(Purpose::ShareGroup).is_err() {
        sleep(PAUSE / 10).await;
    }
    let before = call(queue, Operation::Summarize, &State::default()).await?;
    // The last leader cannot have delivered a record of a later epoch.
    let view = partition.view();
    let last_epoch = LeaderEpoch::from_wire(before.leader_epoch);
    let end = last_epoch.and_then(|it| view.end_offset_for_epoch(it));
    let asked = State {
        leader_epoch: queue.epoch.0,
        last_leader_epoch: before.leader_epoch,
        end_offset: end.map_or_else(|| view.log_end_offset(), |it| it.end_offset),
        ..State::default()
    };
    let mut state = call(queue, Operation::Read, &asked).await?;
    if state.start_offset < 0 {
        state.start_offset = first_offset(queue).await?;
    } else if state.start_offset < before.start_offset {
        let group = &*queue.key.group;
        let partition = partition.identity();
        let to = state.start_offset;
        tracing::warn!(group, %partition, to, "a share group goes back: the log lacks its offsets");
    }
    let progress = Progress::new(state.start_offset, &state.state_batches);
    queue.change(|inner, _| inner.records = Records::new(&progress, &inner.rules));
    Ok((state.state_epoch, state.given_up.max(0)))
}

/// Where a group begins, by `share.auto.offset.reset`.
async fn first_offset(queue: &Queue) -> Result<i64, ShareError> {
    let parts = &queue.parts;
    let partition = &queue.partition;
    let settings = parts.settings(&queue.key.group);
    let end = async {
        loop {
            match partition.latest_offset() {
                // With `read_committed`, the group must not begin inside an open transaction.
                Some(_) => return readable_end(partition, settings.read_committed),
                None => sleep(PAUSE / 10).await,
            }
        }
    };
    match settings.offset_reset {
        OffsetReset::Earliest => Ok(partition.log_start()),
        OffsetReset::Latest => Ok(end.await),
        OffsetReset::ByDuration(age) => {
            let end = end.await;
            let query = TimestampQuery::AtOrAfter((parts.now().wall_ms - millis(age)).max(0));
            let view = partition.view().clone();
            let local = parts.disk.run(move || view.offset_for_timestamp(query));
            let Ok(Ok(local)) = local.await else {
                return Err(ShareError::Unreadable);
            };
            let found = parts
                .tier
                .search_history(partition, query, local, SEARCH_TIME_MAX);
            let found = found.await.map_err(|_| ShareError::Unreadable)?;
            Ok(found.map_or(end, |it| it.offset.min(end)))
        }
    }
}

async fn call(queue: &Queue, operation: Operation, asked: &State) -> Result<State, ShareError> {
    loop {
        let code = match queue.parts.states.call(&queue.key, operation, asked).await {
            Ok(state) => return Ok(state),
            Err(ErrorCode::FencedStateEpoch) => return Err(ShareError::Fenced),
            Err(code) => code,
        };
        sleep(PAUSE).await;
        match code {
            ErrorCode::FencedLeaderEpoch => return Err(ShareError::Fenced),
            ErrorCode::InvalidRequest => return Err(ShareError::NoState),
            _ => {}
        }
        // Without a coordinator many groups fail together, so they share one limit.
        if let Some(left_out) = queue.parts.warnings.permit(()) {
            let group = format!("{:.255}", queue.key.group);
            let partition = queue.partition.identity();
            tracing::warn!(group, %partition, %code, "a share group waits for its state{left_out}");
        }
    }
}
