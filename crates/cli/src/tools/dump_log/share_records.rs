//! The records of `__share_group_state`, with Kafka's names. Only `dueTimestamp`,
//! `failureTimestamp` and `givenUpCount` are our own fields.

use bytes::Bytes;
use odradek_protocol::{
    primitives::DecodeError,
    share_records::{SNAPSHOT, ShareKey, ShareSnapshot, ShareUpdate, StateBatch, UPDATE},
};

use super::json::{self, Object};

/// A record as text. Only a corrupt key is an error.
pub(super) fn contents(
    offset: i64,
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<String, DecodeError> {
    let value = match json::version(key) {
        SNAPSHOT => value.map(snapshot),
        UPDATE => value.map(update),
        other => return Ok(json::unknown(offset, other)),
    };
    let key = ShareKey::decode(key)?;
    let named = Object::of("groupId", key.group_id)
        .with_topic_id(key.topic_id)
        .with("partition", key.partition);
    Ok(json::record(offset, key.kind, &named, value.transpose()))
}

fn snapshot(value: &Bytes) -> Result<Object, DecodeError> {
    let it = ShareSnapshot::decode(value)?;
    let complete = it.delivery_complete_count;
    Ok(Object::of("snapshotEpoch", it.snapshot_epoch)
        .with("stateEpoch", it.state_epoch)
        .with("leaderEpoch", it.leader_epoch)
        .with("startOffset", it.start_offset)
        .with_if(complete != -1, "deliveryCompleteCount", complete)
        .with_if(0 < it.given_up, "givenUpCount", it.given_up)
        .with("createTimestamp", it.create_timestamp_ms)
        .with("writeTimestamp", it.write_timestamp_ms)
        .with_list("stateBatches", &it.state_batches, batch))
}

fn update(value: &Bytes) -> Result<Object, DecodeError> {
    let it = ShareUpdate::decode(value)?;
    let complete = it.delivery_complete_count;
    Ok(Object::of("snapshotEpoch", it.snapshot_epoch)
        .with("leaderEpoch", it.leader_epoch)
        .with("startOffset", it.start_offset)
        .with_if(complete != -1, "deliveryCompleteCount", complete)
        .with_if(0 < it.given_up, "givenUpCount", it.given_up)
        .with_list("stateBatches", &it.state_batches, batch))
}

fn batch(it: &StateBatch) -> Object {
    Object::of("firstOffset", it.first_offset)
        .with("lastOffset", it.last_offset)
        .with("deliveryState", it.delivery_state)
        .with("deliveryCount", it.delivery_count)
        .with_if(it.due_ms != -1, "dueTimestamp", it.due_ms)
        .with_if(it.failed_ms != -1, "failureTimestamp", it.failed_ms)
}
