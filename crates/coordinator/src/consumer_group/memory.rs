//! Estimates the memory of a group, and the memory that a heartbeat adds to it.

use super::{ConsumerGroup, Heartbeat, JOIN};
use crate::group::MEMBER_BYTES;

/// The memory of a topic's name or of a partition, besides the letters.
const ENTRY_BYTES: usize = 64;

fn of_names<'a>(names: impl IntoIterator<Item = &'a (impl AsRef<str> + 'a)>) -> usize {
    names
        .into_iter()
        .map(|it| ENTRY_BYTES + it.as_ref().len())
        .sum()
}

impl ConsumerGroup {
    /// An estimate of the memory that the members take.
    pub fn memory_bytes(&self) -> usize {
        let members = self.state.members.values().map(|it| {
            let metadata = &it.metadata;
            let protocols = metadata.classic.iter().flat_map(|it| &it.protocols);
            MEMBER_BYTES
                + metadata.client_id.len()
                + of_names(metadata.topics.iter().chain(&metadata.pattern))
                + protocols.map(|it| it.metadata.len()).sum::<usize>()
                + ENTRY_BYTES * (it.target.len() + it.current.assigned.len())
        });
        let patterns = self.state.patterns.values().map(|it| of_names(&**it));
        let hidden = self.presences.values().map(|it| of_names(&it.hidden));
        members.chain(patterns).chain(hidden).sum::<usize>() + of_names(self.index.topics.keys())
    }
}

impl Heartbeat {
    /// An estimate of the memory that this request adds to its group. 0 for most heartbeats.
    pub fn memory_bytes(&self) -> usize {
        let member = usize::from(self.epoch == JOIN) * (MEMBER_BYTES + self.client_id.len());
        let matches = self.matches.iter().filter(|_| self.pattern.is_some());
        let matches = matches.map(|it| of_names(it.visible.iter().chain(&it.hidden)));
        // The index has each new name a second time.
        let names = of_names(self.topics.iter().flatten().chain(&self.pattern));
        member + 2 * names + matches.sum::<usize>()
    }
}
