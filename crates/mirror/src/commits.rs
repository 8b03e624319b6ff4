//! Detects new offset commits in a mirror's source cluster. OffsetFetch has no timestamps, so each
//! sync round compares a group's committed offsets with the previous round's.
//!
//! This matters after a topic's promotion, which ends the mirroring. A group with offsets in the
//! source and none in this cluster is either new in the source, or was deleted here. Only a new
//! group may get the source's offsets.
//!
//! **Invariant:** a commit counts as new only if an earlier round saw other offsets for the group,
//! or saw that it had none. So nothing is new in the first round after a restart.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use uuid::Uuid;

/// A committed offset in the source: the topic's id in this cluster, the partition and the offset.
pub type Commit = (Uuid, i32, i64);

/// The source's committed offsets at the last round, for the groups that this broker coordinates.
#[derive(Debug, Default)]
pub struct Commits {
    /// The partitions of `__consumer_offsets` whose groups were all read in the last complete
    /// round.
    shards: BTreeSet<i32>,
    /// By group and topic: a digest of the offsets, or `None` once the group has committed here.
    seen: BTreeMap<String, BTreeMap<Uuid, Option<u64>>>,
}

impl Commits {
    /// The topics in which the group has committed in the source since the last round. `shard` is
    /// its partition of `__consumer_offsets`, and `now` has its current offsets in the source.
    pub fn changed_topics(&self, shard: i32, group: &str, now: &[Commit]) -> BTreeSet<Uuid> {
        let is_new =
            |(topic, digest): &(Uuid, u64)| match self.seen.get(group).and_then(|it| it.get(topic))
            {
                Some(last) => last.is_some_and(|it| it != *digest),
                None => self.shards.contains(&shard),
            };
        digests(now).filter(is_new).map(|it| it.0).collect()
    }

    /// The topics in which an earlier round has seen the same offsets, or a commit in this cluster.
    pub fn known_topics(&self, group: &str, now: &[Commit]) -> BTreeSet<Uuid> {
        let is_known = |(topic, digest): &(Uuid, u64)| {
            let last = self.seen.get(group).and_then(|it| it.get(topic));
            last.is_some_and(|last| last.is_none_or(|it| it == *digest))
        };
        digests(now).filter(is_known).map(|it| it.0).collect()
    }

    /// Remembers the group's current offsets in the source. `own` has the topics in which it has
    /// committed in this cluster; these never count as changed again.
    pub fn note(&mut self, group: &str, now: &[Commit], own: &BTreeSet<Uuid>) {
        let seen = self.seen.entry(group.to_owned()).or_default();
        for (topic, digest) in digests(now) {
            let last = seen.entry(topic).or_insert(Some(digest));
            *last = last.and(Some(digest)).filter(|_| !own.contains(&topic));
        }
    }

    /// Ends a round that has read all groups of these `shards`, and forgets the other groups.
    pub fn complete(&mut self, shards: &BTreeSet<i32>, groups: &BTreeSet<&str>) {
        self.shards.clone_from(shards);
        self.seen.retain(|it, _| groups.contains(it.as_str()));
    }
}

fn digests(commits: &[Commit]) -> impl Iterator<Item = (Uuid, u64)> {
    let mut digests = BTreeMap::new();
    for commit in commits {
        let mut hasher = DefaultHasher::new();
        commit.hash(&mut hasher);
        *digests.entry(commit.0).or_insert(0) ^= hasher.finish();
    }
    digests.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_new_only_if_it_differs_from_an_earlier_round() {
        let topic = Uuid::max();
        let none = BTreeSet::new();
        let mut commits = Commits::default();
        let is_new = |commits: &Commits, group, offset| {
            !commits
                .changed_topics(0, group, &[(topic, 0, offset)])
                .is_empty()
        };
        assert!(!is_new(&commits, "old", 4));
        commits.note("old", &[(topic, 0, 4)], &none);
        commits.complete(&[0].into(), &["old"].into());
        assert!(
            !is_new(&commits, "old", 4)
                && is_new(&commits, "old", 5)
                && is_new(&commits, "young", 4)
        );
        commits.note("old", &[(topic, 0, 5)], &[topic].into());
        commits.note("old", &[(topic, 0, 5)], &none);
        assert!(!is_new(&commits, "old", 6));
    }
}
