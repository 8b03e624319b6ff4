//! The partitions of one fetch session (or one sessionless fetch), and the state of each.
//!
//! **Invariants:** every partition that was found is watched from when it is added until it is
//! forgotten or the subscription is dropped. A token identifies one entry. A token freed by
//! `forget` may be reused, so a late mark only causes one needless read.
//!
//! This module reads no records.

use std::sync::Arc;

use hashbrown::HashMap;
use odradek_protocol::{ErrorCode, LeaderEpoch};
use slab::Slab;
use uuid::Uuid;

use super::interest::Interest;
use crate::replica::{FollowerLog, Partition, WatcherKey};

/// How a request names a topic: by name up to Fetch 12, by id from 13 (KIP-516).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum TopicKey {
    /// The topic's name.
    Name(Arc<str>),
    /// The topic's id, which is never reused.
    Id(Uuid),
}

/// A partition as the request names it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct PartitionKey {
    pub(crate) topic: TopicKey,
    /// The partition's index in its topic.
    pub(crate) index: i32,
}

/// A client's fetch parameters for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wanted {
    /// The first offset that the client does not have.
    pub(crate) fetch_offset: i64,
    /// A follower's log start offset; -1 from a consumer.
    pub(crate) log_start: i64,
    /// The maximum record bytes for this partition. Only a first batch may exceed it (KIP-74).
    pub(crate) max_bytes: u32,
    /// The leader epoch that the client knows, if it sent one (KIP-320).
    pub(crate) current_leader_epoch: Option<LeaderEpoch>,
    /// The epoch of the client's last record, if it sent one (KIP-595).
    pub(crate) last_fetched_epoch: Option<LeaderEpoch>,
}

impl Wanted {
    /// The start and end of the sender's log, if the sender is a follower.
    pub(crate) const fn follower_log(&self) -> FollowerLog {
        FollowerLog {
            start: self.log_start,
            end: self.fetch_offset,
        }
    }
}

/// The offsets in the session's last response for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Told {
    pub(crate) high_watermark: i64,
    pub(crate) log_start: i64,
}

/// One partition to read: a copy of its entry, so that reading holds no lock.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) token: usize,
    pub(crate) key: PartitionKey,
    /// The partition, or why there is none.
    pub(crate) partition: Result<Arc<Partition>, ErrorCode>,
    pub(crate) wanted: Wanted,
    /// `None` until a response has included the partition.
    pub(crate) told: Option<Told>,
}

/// Finds partitions by the name or id in a request.
pub(crate) type Resolve<'a> =
    &'a (dyn Fn(&PartitionKey) -> Result<Arc<Partition>, ErrorCode> + Sync);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Subscription {
    interest: Arc<Interest>,
    entries: Slab<Entry>,
    tokens: HashMap<PartitionKey, usize>,
}

#[derive(Debug)]
struct Entry {
    key: PartitionKey,
    wanted: Wanted,
    told: Option<Told>,
    watched: Option<Watched>,
}

/// A watcher registration on a partition. Dropping it unregisters the watcher.
#[derive(Debug)]
struct Watched {
    partition: Arc<Partition>,
    key: WatcherKey,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.partition.unwatch(self.key);
    }
}

impl Subscription {
    /// An empty subscription that marks changed partitions in `interest`.
    pub(crate) fn new(interest: Arc<Interest>) -> Self {
        Self {
            interest,
            entries: Slab::new(),
            tokens: HashMap::new(),
        }
    }

    /// Adds a partition or updates its fetch parameters, and marks it to be read.
    pub(crate) fn want(&mut self, key: PartitionKey, wanted: Wanted) {
        let token = if let Some(&token) = self.tokens.get(&key) {
            if let Some(entry) = self.entries.get_mut(token) {
                if entry.wanted.current_leader_epoch != wanted.current_leader_epoch {
                    // A follower discards a response from before a new leader epoch, so the offsets
                    // must be sent again.
                    entry.told = None;
                }
                entry.wanted = wanted;
            }
            token
        } else {
            let token = self.entries.insert(Entry {
                key: key.clone(),
                wanted,
                told: None,
                watched: None,
            });
            self.tokens.insert(key, token);
            token
        };
        self.interest.put_back([token]);
    }

    /// Removes a partition. An unknown partition is ignored.
    pub(crate) fn forget(&mut self, key: &PartitionKey) {
        if let Some(token) = self.tokens.remove(key) {
            self.entries.try_remove(token);
        }
    }

    /// The number of partitions followed.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The partition to read for a token; `None` if it was forgotten. A partition that was not
    /// found before, or was deleted since, is looked up again.
    pub(crate) fn candidate(&mut self, token: usize, resolve: Resolve) -> Option<Candidate> {
        let entry = self.entries.get_mut(token)?;
        entry.watched.take_if(|it| it.partition.is_deleted());
        let partition = match &entry.watched {
            Some(watched) => Ok(Arc::clone(&watched.partition)),
            None => resolve(&entry.key).inspect(|partition| {
                let key = partition.watch(Arc::clone(&self.interest) as _, token);
                entry.watched = Some(Watched {
                    partition: Arc::clone(partition),
                    key,
                });
            }),
        };
        Some(Candidate {
            token,
            key: entry.key.clone(),
            partition,
            wanted: entry.wanted,
            told: entry.told,
        })
    }

    /// Stores the offsets that a response reported for a partition. `None` after an error, so that
    /// the next response reports them again.
    pub(crate) fn note_told(&mut self, token: usize, told: Option<Told>) {
        if let Some(entry) = self.entries.get_mut(token) {
            entry.told = told;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(epoch: i32) -> Wanted {
        Wanted {
            fetch_offset: 0,
            log_start: 0,
            max_bytes: 1,
            current_leader_epoch: Some(LeaderEpoch(epoch)),
            last_fetched_epoch: None,
        }
    }

    /// A follower kept an old high watermark until the next record came.
    #[test]
    fn offsets_are_told_again_in_another_leader_epoch() {
        let mut subscription = Subscription::new(Arc::default());
        let topic = TopicKey::Id(Uuid::nil());
        let index = 0;
        let key = PartitionKey { topic, index };
        let told = Some(Told {
            high_watermark: 5,
            log_start: 0,
        });
        subscription.want(key.clone(), wanted(1));
        subscription.note_told(0, told);
        let unknown: Resolve<'_> = &|_| Err(ErrorCode::UnknownTopicId);
        for (epoch, expected) in [(1, told), (2, None)] {
            subscription.want(key.clone(), wanted(epoch));
            let candidate = subscription.candidate(0, unknown);
            assert_eq!(candidate.map(|it| it.told), Some(expected));
        }
    }
}
