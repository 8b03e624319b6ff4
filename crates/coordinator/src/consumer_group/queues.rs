//! The partitions for which a share group has a state in `__share_group_state`.
//!
//! A partition is listed before its state is created, and until its state is deleted. So no state
//! is forgotten, wherever a coordinator dies. It is ready while the state certainly exists, and
//! members get only ready partitions.

use std::{collections::BTreeSet, sync::Arc};

use odradek_metadata::MetadataImage;
use uuid::Uuid;

use super::{ConsumerGroup, Context};
use crate::{assign::Partition, group::GroupError};

/// The purpose of a task that changes states.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Task {
    Initialization,
    /// No member may join meanwhile.
    Administration,
}

/// Partitions whose states one task may change. No other task starts until this is dropped.
#[derive(Debug)]
pub struct Claimed {
    pub partitions: Vec<Partition>,
    /// The topics that have other partitions which are ready.
    pub grown: BTreeSet<Uuid>,
    /// The epoch for new states.
    pub state_epoch: i32,
    _task: Arc<Task>,
}

impl ConsumerGroup {
    /// Lists the partitions of the subscribed topics, and forgets deleted topics.
    pub(super) fn update_queues(&mut self, image: &MetadataImage) {
        let mut queues = (*self.state.queues).clone();
        queues.retain(|id, _| image.topic_by_id(*id).is_some());
        for topic in self
            .index
            .topics
            .keys()
            .filter_map(|name| image.topic(name))
        {
            let queue = queues.entry(topic.id).or_default();
            queue.name = Arc::clone(&topic.name);
            for index in 0..topic.partitions.len() as i32 {
                queue.partitions.entry(index).or_default();
            }
        }
        if queues != *self.state.queues {
            self.edit().queues = Arc::new(queues);
        }
    }

    pub(super) fn is_ready(&self, topic_id: Uuid, index: i32) -> bool {
        self.state
            .queues
            .get(&topic_id)
            .is_some_and(|it| it.partitions.get(&index) == Some(&true))
    }

    /// All listed partitions.
    pub fn queues(&self) -> impl Iterator<Item = Partition> {
        let queues = self.state.queues.iter();
        queues.flat_map(|(id, it)| it.partitions.keys().map(|index| (*id, *index)))
    }

    /// The subscribed partitions that are not ready.
    fn unready(&self) -> impl Iterator<Item = Partition> {
        let queues = self
            .state
            .queues
            .iter()
            .filter(|(_, it)| self.is_subscribed_to(&it.name));
        queues.flat_map(|(id, it)| {
            let unready = it.partitions.iter().filter(|(_, is_ready)| !**is_ready);
            unready.map(|(index, _)| (*id, *index))
        })
    }

    pub(super) fn has_unready(&self) -> bool {
        self.unready().next().is_some()
    }

    pub(super) fn is_administered(&self) -> bool {
        self.task
            .upgrade()
            .is_some_and(|it| *it == Task::Administration)
    }

    /// The partitions whose states the caller must create.
    pub fn claim_unready(&mut self) -> Option<Claimed> {
        let is_due = self.task.strong_count() == 0 && self.has_unready();
        is_due.then(|| self.claim(Task::Initialization, self.unready().collect()))
    }

    /// The ready partitions of a loaded group, until [`Self::confirm_states`]. A restore can bring
    /// back a group without the states that it got just before the disaster.
    pub fn claim_unconfirmed(&mut self) -> Option<Claimed> {
        (self.may_lack_states && self.task.strong_count() == 0).then(|| {
            let ready = self.queues().filter(|it| self.is_ready(it.0, it.1));
            self.claim(Task::Initialization, ready.collect())
        })
    }

    /// Notes that each ready partition has a state.
    pub fn confirm_states(&mut self) {
        self.may_lack_states = false;
    }

    /// The other partitions of those topics in `named` that have no ready partition. A reset must
    /// create their states too. Otherwise they would seem added, and start at their beginning.
    pub fn unread_siblings(&self, named: &[Partition], image: &MetadataImage) -> Vec<Partition> {
        let topics: BTreeSet<_> = named.iter().map(|(id, _)| *id).collect();
        let mut siblings = BTreeSet::new();
        for topic in topics.into_iter().filter_map(|id| image.topic_by_id(id)) {
            match self.state.queues.get(&topic.id).map(|it| &it.partitions) {
                Some(listed) if listed.values().any(|is_ready| *is_ready) => {}
                Some(listed) => siblings.extend(listed.keys().map(|it| (topic.id, *it))),
                None => {
                    siblings.extend((0..topic.partitions.len() as i32).map(|it| (topic.id, it)));
                }
            }
        }
        for partition in named {
            siblings.remove(partition);
        }
        Vec::from_iter(siblings)
    }

    /// Lets the caller replace or delete the states of these partitions, if the group is empty.
    pub fn claim_to_change(
        &mut self,
        partitions: Vec<Partition>,
        cx: &mut Context<'_>,
    ) -> Result<Claimed, GroupError> {
        if !self.is_empty() {
            return Err(GroupError::NotEmpty);
        } else if 0 < self.task.strong_count() {
            return Err(GroupError::Busy);
        }
        self.mark(&partitions, false, cx);
        self.raise_epoch("an administrator changed the offsets".to_owned(), cx);
        self.update_target(cx);
        Ok(self.claim(Task::Administration, partitions))
    }

    fn claim(&mut self, task: Task, partitions: Vec<Partition>) -> Claimed {
        let task = Arc::new(task);
        self.task = Arc::downgrade(&task);
        let grown = self
            .state
            .queues
            .iter()
            .filter(|(_, it)| it.partitions.values().any(|is_ready| *is_ready));
        Claimed {
            grown: grown.map(|(id, _)| *id).collect(),
            partitions,
            state_epoch: self.state.group.epoch,
            _task: task,
        }
    }

    /// Lists these partitions.
    pub fn mark(&mut self, partitions: &[Partition], is_ready: bool, cx: &Context<'_>) {
        let queues = Arc::make_mut(&mut self.edit().queues);
        for (id, index) in partitions {
            if let Some(topic) = cx.image.topic_by_id(*id) {
                let queue = queues.entry(*id).or_default();
                queue.name = Arc::clone(&topic.name);
                queue.partitions.insert(*index, is_ready);
            }
        }
        // The members have waited for the states, and need not wait for the interval too.
        self.seen_index = None;
        self.assigned_at = None;
    }

    /// Forgets partitions whose states are deleted.
    pub fn unlist(&mut self, partitions: &[Partition]) {
        let queues = Arc::make_mut(&mut self.edit().queues);
        for (id, index) in partitions {
            if let Some(queue) = queues.get_mut(id) {
                queue.partitions.remove(index);
            }
        }
        queues.retain(|_, it| !it.partitions.is_empty());
    }
}
