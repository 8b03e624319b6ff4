//! Tells a new commit in the source from an old one, because OffsetFetch has no timestamps.
//!
//! After a promotion, a group without offsets here has either committed for the first time in the
//! source, or it was deleted here. Only the first may get the source's offsets.
//!
//! **Invariant:** a commit is new only if an earlier look has shown something else.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use uuid::Uuid;

/// An offset in the source: our topic's id, the partition and the offset.
pub type Commit = (Uuid, i32, i64);

/// The last look at the groups of one coordinator.
#[derive(Debug, Default)]
pub struct Commits {
    /// The partitions of `__consumer_offsets` of which all groups were seen.
    shards: BTreeSet<i32>,
    /// By group and topic: a digest of the offsets, or `None` once the group has committed here.
    seen: BTreeMap<String, BTreeMap<Uuid, Option<u64>>>,
}

impl Commits {
    /// The topics in which a group of this `shard` has committed in the source since the last look.
    pub fn news(&self, shard: i32, group: &str, now: &[Commit]) -> BTreeSet<Uuid> {
        let is_new =
            |(topic, digest): &(Uuid, u64)| match self.seen.get(group).and_then(|it| it.get(topic))
            {
                Some(last) => last.is_some_and(|it| it != *digest),
                None => self.shards.contains(&shard),
            };
        digests(now).filter(is_new).map(|it| it.0).collect()
    }

    /// Notes a look at a group that has committed here in the topics `own`.
    pub fn note(&mut self, group: &str, now: &[Commit], own: &BTreeSet<Uuid>) {
        let seen = self.seen.entry(group.to_owned()).or_default();
        for (topic, digest) in digests(now) {
            let last = seen.entry(topic).or_insert(Some(digest));
            *last = last.and(Some(digest)).filter(|_| !own.contains(&topic));
        }
    }

    /// Notes that the source has only these groups in these shards.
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
    fn a_commit_is_new_only_after_a_look_that_showed_something_else() {
        let topic = Uuid::max();
        let none = BTreeSet::new();
        let mut commits = Commits::default();
        let is_new = |commits: &Commits, group, offset| {
            !commits.news(0, group, &[(topic, 0, offset)]).is_empty()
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
