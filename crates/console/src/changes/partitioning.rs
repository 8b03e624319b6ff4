//! Chooses the partitions for a record with a key.
//!
//! Clients hash keys differently, and added partitions move keys. So the topic's records decide:
//! first those with the same key, then the partitioner that explains the newest keys.

use std::{collections::BTreeSet, rc::Rc};

use bytes::Bytes;
use odradek_client::producer::murmur2;
use odradek_protocol::acl::{Operation, ResourceType};

use crate::{
    kafka::topics::Topic,
    records::{
        lookup::{KeyPartitions, Lookup},
        pace::Searches,
    },
    show::text::list,
    visit::Visit,
    web::problem::Problem,
};

/// The default partitioners of the common clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Partitioner {
    Murmur2,
    Crc32,
    Fnv1a,
}

#[derive(Debug, Default)]
pub(super) struct Choice {
    pub(super) partitions: BTreeSet<i32>,
    /// Sentences for the preview.
    pub(super) reasons: Vec<String>,
}

impl Partitioner {
    const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    pub(super) fn partition(self, key: &[u8], partitions: usize) -> i32 {
        let hash = match self {
            Self::Murmur2 => return murmur2::partition_of(key, partitions) as i32,
            Self::Crc32 => crc_fast::crc32_iso_hdlc(key),
            Self::Fnv1a => {
                let mix =
                    |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
                key.iter()
                    .fold(0x811c_9dc5, mix)
                    .cast_signed()
                    .unsigned_abs()
            }
        };
        (hash as usize % partitions.max(1)) as i32
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2 (Java)",
            Self::Crc32 => "CRC32 (librdkafka)",
            Self::Fnv1a => "FNV-1a (Sarama)",
        }
    }
}

/// `home` is a partition that is known to have the key. A value goes there.
pub(super) async fn choose(
    visit: &Visit<'_>,
    searches: &Rc<Searches>,
    topic: &Topic,
    key: &Bytes,
    is_tombstone: bool,
    home: Option<i32>,
) -> Choice {
    if topic.partitions.len() == 1 && !is_tombstone {
        return Choice::default();
    }
    let lookup = Lookup {
        admin: &visit.admin,
        searches,
        topic: &topic.name,
    };
    let search = async {
        visit.require(Operation::Read, ResourceType::Topic, &topic.name)?;
        Ok::<_, Problem>((
            lookup.partitions_of(key).await?,
            lookup.newest_keys().await?,
        ))
    };
    let evidence = search.await;
    let failure = evidence.as_ref().err().map(Problem::to_string);
    let (mut of_key, sample) = evidence.unwrap_or_default();
    of_key.found.retain(|it| Some(*it) != home);
    of_key.found.splice(..0, home);
    let mut choice = decide(key, is_tombstone, topic.partitions.len(), of_key, &sample);
    choice.reasons.extend(failure);
    choice
}

/// A tombstone goes to each partition with its key, and a value to that of the newest value.
fn decide(
    key: &[u8],
    is_tombstone: bool,
    count: usize,
    KeyPartitions {
        mut found,
        is_complete,
    }: KeyPartitions,
    sample: &BTreeSet<(Vec<u8>, i32)>,
) -> Choice {
    let mut reasons = Vec::new();
    if !found.is_empty() {
        reasons.push(format!(
            "The key has records in partition {}.",
            list(&found)
        ));
    } else if is_complete {
        reasons.push("The topic has no value for this key.".to_owned());
    }
    if !is_complete && (is_tombstone || found.is_empty()) {
        reasons.push("Not all records were searched: other partitions may have the key.".into());
    }
    let fits = |it: &Partitioner| {
        !sample.is_empty()
            && sample
                .iter()
                .all(|(key, at)| it.partition(key, count) == *at)
    };
    let fitting: Vec<_> = Partitioner::ALL.into_iter().filter(fits).collect();
    let likely = fitting.first().copied().unwrap_or(Partitioner::Murmur2);
    let by_hash = likely.partition(key, count);
    if !is_tombstone {
        found.truncate(1);
    }
    if found.is_empty() && 1 < count {
        found.push(by_hash);
        reasons.push(guess(key, count, &fitting));
    } else if 1 < count
        && !found.contains(&by_hash)
        && !fitting
            .iter()
            .any(|it| found.contains(&it.partition(key, count)))
    {
        reasons.push(format!(
            "Warning: {} now puts this key into partition {by_hash}, as happens when partitions \
             were added. A consumer may get this record before or after newer ones of its key.",
            likely.name()
        ));
    }
    Choice {
        partitions: found.into_iter().collect(),
        reasons,
    }
}

/// Says how sure the partition of a new key is.
fn guess(key: &[u8], count: usize, fitting: &[Partitioner]) -> String {
    const ADVICE: &str = "If your producers use another one, enter the partition.";
    match fitting {
        [] => format!("The partitioner is not known, so this uses Java's murmur2. {ADVICE}"),
        [only] => format!("Only the partitioner {} fits the newest keys.", only.name()),
        several => {
            let each = several
                .iter()
                .map(|it| format!("{} gives partition {}", it.name(), it.partition(key, count)));
            let each = list(each);
            format!(
                "Several partitioners fit the newest keys: {each}. This uses the first. {ADVICE}"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Where librdkafka's three partitioners put `user-0` to `user-9`, in 7 partitions.
    const PLACED: [[i32; 10]; 3] = [
        [5, 3, 0, 0, 3, 1, 0, 2, 6, 6],
        [5, 5, 3, 2, 4, 6, 4, 5, 5, 3],
        [3, 1, 0, 5, 2, 0, 6, 4, 1, 6],
    ];

    #[test]
    fn a_key_beyond_the_search_follows_the_partitioner_of_the_other_keys() {
        for placed in PLACED {
            let keys = (0..).map(|it| format!("user-{it}").into_bytes());
            let sample: BTreeSet<_> = keys.zip(placed).collect();
            for (key, partition) in &sample {
                let choice = decide(key, true, 7, KeyPartitions::default(), &sample);
                assert_eq!(choice.partitions, [*partition].into());
                assert!(choice.reasons[0].starts_with("Not all records were searched"));
            }
        }
    }

    #[test]
    fn weak_evidence_names_each_partitioner_that_fits() {
        let sample = [(b"user-0".to_vec(), 5)].into();
        let choice = decide(b"user-1", false, 7, KeyPartitions::default(), &sample);
        let both = "murmur2 (Java) gives partition 3, CRC32 (librdkafka) gives partition 5";
        assert!(choice.reasons.concat().contains(both), "{choice:?}");
    }

    #[test]
    fn a_key_that_has_moved_gets_a_warning() {
        for (at, is_tombstone) in [(2, false), (2, true), (3, false), (3, true)] {
            let of_key = KeyPartitions {
                found: vec![at],
                is_complete: true,
            };
            let choice = decide(b"user-1", is_tombstone, 7, of_key, &BTreeSet::new());
            assert_eq!(choice.partitions, [at].into());
            assert_eq!(
                choice.reasons.concat().contains("into partition 3"),
                at != 3
            );
        }
    }
}
