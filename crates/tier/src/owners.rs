//! Fences writers: the *owner objects* in `owners/` decide which cluster may write to a prefix, for
//! example after a restore while the original cluster still runs.
//!
//! A cluster creates the owner object with the next number, by a conditional (create-only) put.
//! That number is its *generation*. The cluster with the highest generation owns the prefix.

use std::time::Duration;

use futures_util::future::join_all;
use odradek_protocol::message;
use uuid::Uuid;

use crate::{
    formats::{seal, unseal},
    names::{self, OWNERS},
    store::{Store, StoreError},
};

/// The test of conditional puts runs several small races at once. SeaweedFS answers the losers of
/// one race in turn, and makes each wait for seconds.
const RACES: u128 = 6;
const RACERS: usize = 2;

message! {
    /// The content of an owner object.
    pub struct Owner {
        /// The id of the *claim*: the record of this ownership, which the cluster has committed to
        /// its metadata before.
        pub claim: Uuid;
        /// The cluster.
        pub cluster_id: String;
    }
}

/// The relation of a cluster to a prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// The cluster has the highest generation.
    Owner,
    /// The cluster with this id has a higher generation.
    Superseded(String),
    /// The prefix lacks the cluster's owner object. It is another prefix, or it was emptied.
    Stranger,
}

/// The highest generation with its owner; `None` if the prefix has no owner. A corrupt object
/// gives an owner with the nil claim, which is no cluster's.
pub async fn newest(store: &dyn Store) -> Result<Option<(i32, Owner)>, StoreError> {
    let listed = store.list(OWNERS).await?.objects;
    match listed
        .iter()
        .filter_map(|it| names::parse_owner(&it.name))
        .max()
    {
        Some(generation) => match read(store, generation).await {
            Err(StoreError::Damaged(_)) => Ok(Some((generation, Owner::default()))),
            owner => Ok(Some((generation, owner?))),
        },
        None => Ok(None),
    }
}

/// The owner object of a generation.
pub async fn read(store: &dyn Store, generation: i32) -> Result<Owner, StoreError> {
    let key = names::owner(generation);
    unseal(&store.read(&key, None).await?, &key)
}

/// The standing of the cluster that has `generation` by the claim with this id.
pub async fn standing(
    store: &dyn Store,
    generation: i32,
    claim: Uuid,
) -> Result<Standing, StoreError> {
    let Some((highest, newest)) = newest(store).await? else {
        return Ok(Standing::Stranger);
    };
    if highest <= generation {
        let is_own = (highest, newest.claim) == (generation, claim);
        return Ok(if is_own {
            Standing::Owner
        } else {
            Standing::Stranger
        });
    }
    match read(store, generation).await {
        Ok(own) if own.claim == claim => Ok(Standing::Superseded(newest.cluster_id)),
        Ok(_) | Err(StoreError::Missing(_) | StoreError::Damaged(_)) => Ok(Standing::Stranger),
        Err(error) => Err(error),
    }
}

/// How long a prefix must be without a new checkpoint before its owner counts as stopped.
/// `written_ms` has the times of its checkpoints, oldest first. An idle owner writes every three
/// intervals, and its interval may be longer than ours.
pub fn silence_needed(written_ms: &[i64], own_interval: Duration) -> Duration {
    let gaps = written_ms
        .windows(2)
        .rev()
        .take(10)
        .map(|it| it[1].abs_diff(it[0]));
    let shortest = Duration::from_millis(gaps.min().unwrap_or(0));
    (6 * own_interval).max(shortest.saturating_mul(7) / 2)
}

/// Creates the owner object of `generation`. Returns whether that object is ours.
pub async fn create(store: &dyn Store, generation: i32, owner: &Owner) -> Result<bool, StoreError> {
    match store.create(&names::owner(generation), seal(owner)).await {
        Ok(()) => Ok(true),
        // An earlier attempt may have succeeded, and its response was lost.
        Err(StoreError::Exists(_)) => Ok(read(store, generation).await?.claim == owner.claim),
        Err(error) => Err(error),
    }
}

/// Whether the store lets at most one of several writers create the same key. Some stores ignore
/// the condition, or check it without a lock. `unique` names the objects of the test.
pub async fn has_create_only(store: &dyn Store, unique: Uuid) -> Result<bool, StoreError> {
    let names = (0..RACES).map(|number| Uuid::from_u128(unique.as_u128() ^ number));
    let results = join_all(names.map(|name| has_one_winner(store, name))).await;
    if results.contains(&Ok(false)) {
        return Ok(false);
    }
    if results
        .iter()
        .any(|it| matches!(it, Err(StoreError::Unsupported(_))))
    {
        // A write without the condition shows whether the store lacks another feature.
        let key = format!("{OWNERS}/{}", test_name(unique));
        store.upload(key.clone()).finish().await?;
        return store.delete(&key).await.map(|()| false);
    }
    results
        .into_iter()
        .reduce(Result::or)
        .expect("there is a race")
}

async fn has_one_winner(store: &dyn Store, unique: Uuid) -> Result<bool, StoreError> {
    let key = format!("{OWNERS}/{}", test_name(unique));
    let create = |racer: usize| store.create(&key, racer.to_string().into());
    let mut results = join_all((0..RACERS).map(create)).await;
    results.push(create(RACERS).await);
    let deleted = store.delete(&key).await;
    let winners = results.iter().filter(|it| it.is_ok()).count();
    let mut errors = results.into_iter().filter_map(Result::err);
    match errors
        .clone()
        .find(|it| matches!(it, StoreError::Exists(_)))
    {
        _ if 1 < winners => Ok(false),
        Some(_) => deleted.map(|()| true),
        None => Err(errors.next().expect("at most one of several has won")),
    }
}

fn test_name(unique: Uuid) -> String {
    format!("test-{}", unique.simple())
}

/// Whether [`has_create_only`] writes objects with this name. A failure may leave one behind.
pub(crate) fn is_test_name(name: &str) -> bool {
    let unique = name.strip_prefix("test-").and_then(|it| it.parse().ok());
    unique.is_some_and(|unique| test_name(unique) == name)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use bytes::Bytes;

    use super::*;
    use crate::{
        memory::MemoryStore,
        store::{Call, Listing, Upload},
    };

    /// A store that checks the condition of a write without a lock.
    #[derive(Debug, Default)]
    struct Unlocked(MemoryStore);

    impl Store for Unlocked {
        fn create<'a>(&'a self, key: &'a str, bytes: Bytes) -> Call<'a, ()> {
            Box::pin(async move {
                if self.read(key, None).await.is_ok() {
                    return Err(StoreError::Exists(key.to_owned()));
                }
                tokio::task::yield_now().await;
                self.0.put(key.to_owned(), bytes);
                Ok(())
            })
        }

        fn upload(&self, key: String) -> Box<dyn Upload> {
            self.0.upload(key)
        }

        fn read<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Call<'a, Bytes> {
            self.0.read(key, range)
        }

        fn list<'a>(&'a self, folder: &'a str) -> Call<'a, Listing> {
            self.0.list(folder)
        }

        fn delete<'a>(&'a self, key: &'a str) -> Call<'a, ()> {
            self.0.delete(key)
        }
    }

    #[test]
    fn the_needed_silence_covers_the_longer_interval_but_no_outage() {
        let seconds = |times: &[i64]| silence_needed(times, Duration::from_secs(10)).as_secs();
        assert_eq!(seconds(&[]), 60);
        assert_eq!(seconds(&[0, 10_000, 9_000_000]), 60);
        assert_eq!(seconds(&[0, 100_000, 200_000]), 350);
    }

    #[tokio::test]
    async fn a_store_without_a_lock_fails_the_test_and_keeps_no_object() {
        let store = Unlocked::default();
        assert_eq!(has_create_only(&store, Uuid::max()).await, Ok(false));
        assert_eq!(has_create_only(&store.0, Uuid::max()).await, Ok(true));
        assert!(store.0.keys().is_empty());
    }
}
