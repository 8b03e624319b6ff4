//! Admin operations on groups: list, describe and delete.

use std::sync::Arc;

use odradek_protocol::TopicPartition;

use super::{
    Coordinator,
    group::{GroupError, GroupState, GroupView},
    shard::{Entry, group_record},
    state_log::StateLogError,
};

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedGroup {
    pub(crate) id: Arc<str>,
    /// Empty if it never had members.
    pub(crate) protocol_type: String,
    pub(crate) state: GroupState,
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
                state: entry.group.state(),
            }));
        }
        Ok(groups)
    }

    /// A snapshot of the group's current state.
    pub(crate) fn describe_group(&self, group: &str) -> Result<GroupView, GroupError> {
        let shard = self.shard_of(group)?;
        let state = shard.active()?;
        let entry = state.groups.get(group).ok_or(GroupError::NotFound)?;
        Ok(entry.group.view())
    }

    /// Deletes a group that has no members, with its offsets. Returns when the deletion is stored
    /// in the log.
    pub(crate) async fn delete_group(&self, group: &str) -> Result<(), GroupError> {
        let shard = self.shard_of(group)?;
        let deleted = {
            let state = shard.active()?;
            let Entry {
                group: found,
                offsets,
            } = state.groups.get(group).ok_or(GroupError::NotFound)?;
            if found.state() != GroupState::Empty {
                return Err(GroupError::NotEmpty);
            }
            let mut records = offsets.tombstones(group).map_err(StateLogError::from)?;
            records.push(group_record(group, None).map_err(StateLogError::from)?);
            let doomed: Vec<_> = offsets
                .iter()
                .map(|(topic, partition, _)| TopicPartition::new(Arc::clone(topic), partition))
                .collect();
            let (deleting, id) = (Arc::clone(&shard), Arc::clone(found.id()));
            shard.log().append_then(records, move |appended| {
                if appended.is_ok() {
                    deleting.forget(&id, &doomed);
                }
            })
        };
        Ok(deleted.done().await?)
    }
}
