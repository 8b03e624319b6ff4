//! Admin operations on groups: list, describe and delete.

use std::sync::Arc;

use odradek_coordinator::{
    consumer_group::{ConsumerGroupView, Kind},
    group::{GroupError, GroupView},
    kind::AnyGroup,
};

use super::{
    Coordinator,
    shard::{Entry, Shard, group_record},
    state_log::{Appending, StateLogError},
};

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedGroup {
    pub(crate) id: Arc<str>,
    /// Empty if it never had members.
    pub(crate) protocol_type: String,
    pub(crate) state: &'static str,
    pub(crate) kind: &'static str,
}

impl Coordinator {
    /// Lists all groups. Fails while some are still loading.
    pub(crate) fn list_groups(&self) -> Result<Vec<ListedGroup>, GroupError> {
        let mut groups = Vec::new();
        for shard in self.shards() {
            let state = match shard.active() {
                Ok(state) => state,
                // Another broker coordinates and lists these groups.
                Err(GroupError::NotCoordinator) => continue,
                Err(error) => return Err(error),
            };
            groups.extend(state.groups.values().map(|entry| ListedGroup {
                id: Arc::clone(entry.group.id()),
                protocol_type: entry.group.protocol_type().unwrap_or_default().to_owned(),
                state: entry.group.state_name(),
                kind: entry.group.kind_name(),
            }));
        }
        Ok(groups)
    }

    /// A snapshot of a classic group.
    pub(crate) fn describe_group(&self, group: &str) -> Result<GroupView, GroupError> {
        let shard = self.shard_of(group)?;
        let state = shard.active()?;
        let entry = state.groups.get(group).ok_or(GroupError::NotFound)?;
        match &entry.group {
            AnyGroup::Classic(group) => Ok(group.view()),
            group @ AnyGroup::Consumer(_) => Err(group.other_kind()),
        }
    }

    /// A snapshot of a consumer group or a share group.
    pub(crate) fn describe_consumer_group(
        &self,
        group: &str,
        kind: Kind,
    ) -> Result<ConsumerGroupView, GroupError> {
        let shard = self.shard_of(group)?;
        let mut state = shard.active()?;
        state.of_kind(group, kind)?;
        shard.with_consumer_group(&mut state, group, |group, cx| group.view(cx))
    }

    /// Deletes a group that has no members, with its offsets. Returns when the deletion is stored
    /// in the log.
    pub(crate) async fn delete_group(&self, group: &str) -> Result<(), GroupError> {
        let shard = self.shard_of(group)?;
        let barrier = shard.barrier(&mut *shard.active()?, group);
        barrier.passed().await?;
        let deleted = delete(&shard, group)?;
        Ok(deleted.done().await?)
    }
}

fn delete(shard: &Arc<Shard>, id: &str) -> Result<Appending, GroupError> {
    let mut state = shard.active()?;
    let Entry { group, offsets } = state.groups.get(id).ok_or(GroupError::NotFound)?;
    match group.consumer_group() {
        _ if !group.is_empty() => return Err(GroupError::NotEmpty),
        // The states of a share group's partitions must be deleted first.
        Some(group) if group.queues().next().is_some() => return Err(GroupError::Busy),
        Some(_) => return shard.delete_consumer_group(&mut state, id),
        None => {}
    }
    let mut records = offsets.tombstones(id).map_err(StateLogError::from)?;
    records.push(group_record(id, None).map_err(StateLogError::from)?);
    let doomed: Vec<_> = offsets.known().collect();
    let deleting = Arc::clone(shard);
    let id = Arc::clone(group.id());
    Ok(shard.log().append_then(records, move |appended| {
        if appended.is_ok() {
            deleting.forget(&id, &doomed);
        }
    }))
}
