//! Chooses the partition of each record.

use std::{collections::HashMap, fmt, sync::Arc};

use parking_lot::Mutex;

use super::{murmur2, record::ProducerRecord};

/// A partitioner's view of a topic.
#[derive(Clone, Copy)]
pub struct Partitions<'a> {
    count: usize,
    available: &'a dyn Fn() -> Vec<(i32, usize)>,
}

impl<'a> Partitions<'a> {
    /// A topic with `count` partitions. `available` is called only if the partitioner needs it.
    pub fn new(count: usize, available: &'a dyn Fn() -> Vec<(i32, usize)>) -> Self {
        Self { count, available }
    }

    /// How many partitions the topic has; at least one.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The partitions that have a leader, each with its number of queued batches. The list may be
    /// empty. This visits every partition, so avoid calling it for each record.
    pub fn available(&self) -> Vec<(i32, usize)> {
        (self.available)()
    }
}

impl fmt::Debug for Partitions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partitions")
            .field("count", &self.count)
            .finish_non_exhaustive()
    }
}

/// Chooses partitions. One instance serves all threads.
pub trait Partitioner: fmt::Debug + Send + Sync {
    /// Chooses the partition of a record, in `0..partitions.count()`.
    fn partition(&self, record: &ProducerRecord, partitions: Partitions<'_>) -> i32;

    /// Called when a batch of the topic is complete. A sticky partitioner may then switch
    /// partitions.
    fn batch_completed(&self, _topic: &str) {}
}

/// Kafka's default. For records with a key, the key decides (murmur2). Records without a key go to
/// one random partition until it has a batch's worth of bytes, and then to another one, so that all
/// partitions get the same number of bytes (KIP-794). With adaptive partitioning, slow partitions
/// are chosen less often.
#[derive(Debug)]
pub struct DefaultPartitioner {
    ignore_keys: bool,
    is_adaptive: bool,
    batch_bytes: usize,
    sticky: Mutex<HashMap<Arc<str>, Stay>>,
}

/// The current sticky partition of a topic.
#[derive(Debug)]
struct Stay {
    partition: i32,
    /// The bytes sent to this partition since it was chosen.
    bytes: usize,
}

impl DefaultPartitioner {
    /// With `partitioner.ignore.keys`, `partitioner.adaptive.partitioning.enable` and `batch.size`.
    pub fn new(ignore_keys: bool, is_adaptive: bool, batch_bytes: usize) -> Self {
        Self {
            ignore_keys,
            is_adaptive,
            batch_bytes: batch_bytes.max(1),
            sticky: Mutex::default(),
        }
    }
}

impl Partitioner for DefaultPartitioner {
    fn partition(&self, record: &ProducerRecord, partitions: Partitions<'_>) -> i32 {
        if let (Some(key), false) = (&record.key, self.ignore_keys) {
            return murmur2::partition_of(key, partitions.count()) as i32;
        }
        let bytes = record.bytes_max();
        let mut sticky = self.sticky.lock();
        if let Some(stay) = sticky.get_mut(&record.topic)
            // This limit is reached only if batches are sent before they are full.
            && stay.bytes < 2 * self.batch_bytes
            && (stay.partition as usize) < partitions.count()
        {
            stay.bytes += bytes;
            return stay.partition;
        }
        let partition = choose(partitions, self.is_adaptive, fastrand::f64());
        sticky.insert(Arc::clone(&record.topic), Stay { partition, bytes });
        partition
    }

    fn batch_completed(&self, topic: &str) {
        let mut sticky = self.sticky.lock();
        let is_served = |stay: &Stay| self.batch_bytes <= stay.bytes;
        if sticky.get(topic).is_some_and(is_served) {
            sticky.remove(topic);
        }
    }
}

/// Uses the partitions of each topic in turn, and ignores the key.
#[derive(Debug, Default)]
pub struct RoundRobinPartitioner {
    next: Mutex<HashMap<Arc<str>, usize>>,
}

impl RoundRobinPartitioner {
    fn next(&self, topic: &Arc<str>) -> usize {
        let mut next = self.next.lock();
        let next = next.entry(Arc::clone(topic)).or_default();
        let turn = *next;
        *next = turn.wrapping_add(1);
        turn
    }
}

impl Partitioner for RoundRobinPartitioner {
    fn partition(&self, record: &ProducerRecord, partitions: Partitions<'_>) -> i32 {
        let next = self.next(&record.topic);
        let available = partitions.available();
        let turn = next.checked_rem(available.len());
        match turn.and_then(|turn| available.get(turn)) {
            Some((partition, _)) => *partition,
            None => (next % partitions.count()) as i32,
        }
    }
}

/// Chooses a random partition. With `is_adaptive`, a partition's weight is the length of the
/// longest queue, plus 1, minus the length of its own queue.
fn choose(partitions: Partitions<'_>, is_adaptive: bool, chance: f64) -> i32 {
    let available = partitions.available();
    if available.is_empty() {
        return (chance * partitions.count() as f64) as i32;
    }
    let longest = available.iter().map(|(_, waiting)| *waiting).max();
    let shares = |waiting: usize| match longest {
        Some(longest) if is_adaptive => longest + 1 - waiting,
        _ => 1,
    };
    let all: usize = available.iter().map(|(_, waiting)| shares(*waiting)).sum();
    let mut left = (chance * all as f64) as usize;
    for (partition, waiting) in &available {
        let mine = shares(*waiting);
        if left < mine {
            return *partition;
        }
        left -= mine;
    }
    available.last().map_or(0, |(partition, _)| *partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls `ask` with a topic of four partitions, of which these are available.
    fn with<T>(available: &[(i32, usize)], ask: impl FnOnce(Partitions<'_>) -> T) -> T {
        ask(Partitions::new(4, &|| available.to_vec()))
    }

    #[test]
    fn records_without_a_key_stay_until_a_batchs_worth_has_gone() {
        let record = ProducerRecord::new("t", vec![0; 100]);
        let partitioner = DefaultPartitioner::new(false, true, 10 * record.bytes_max());
        let all = [(0, 0), (1, 0), (2, 0), (3, 0)];
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..100 {
            let chosen = with(&all, |it| partitioner.partition(&record, it));
            for _ in 1..10 {
                // A batch that is sent before it is full does not switch the partition.
                partitioner.batch_completed("t");
                assert_eq!(with(&all, |it| partitioner.partition(&record, it)), chosen);
            }
            partitioner.batch_completed("t");
            seen.insert(chosen);
        }
        assert_eq!(seen.len(), 4);
    }

    #[test]
    fn where_batches_never_fill_they_stay_for_twice_as_much() {
        let record = ProducerRecord::new("t", vec![0; 100]).key("ignored");
        let partitioner = DefaultPartitioner::new(true, true, 10 * record.bytes_max());
        let at = |only| with(&[(only, 0)], |it| partitioner.partition(&record, it));
        let chosen = [0; 20].map(|_| at(1));
        assert_eq!(chosen, [1; 20]);
        assert_eq!(at(3), 3);
    }

    #[test]
    fn a_key_leads_to_one_partition_whoever_is_available() {
        let partitioner = DefaultPartitioner::new(false, true, 100);
        let record = ProducerRecord::new("t", "value").key("key");
        let chosen = with(&[], |it| partitioner.partition(&record, it));
        let again = with(&[(3, 9)], |it| partitioner.partition(&record, it));
        assert_eq!(again, chosen);
    }

    #[test]
    fn partitions_that_lag_are_chosen_less_often() {
        let available = [(0, 3), (2, 0)];
        let of = |chance| with(&available, |it| choose(it, true, chance));
        // The weights are 1 and 4.
        assert_eq!([of(0.0), of(0.19), of(0.21), of(0.99)], [0, 0, 2, 2]);
        let evenly = |chance| with(&available, |it| choose(it, false, chance));
        assert_eq!([evenly(0.49), evenly(0.51)], [0, 2]);
    }

    #[test]
    fn round_robin_goes_over_those_that_are_available() {
        let partitioner = RoundRobinPartitioner::default();
        let record = ProducerRecord::new("t", "value").key("key");
        let available = [(1, 0), (3, 0)];
        let chosen = [0; 4].map(|_| with(&available, |it| partitioner.partition(&record, it)));
        assert_eq!(chosen, [1, 3, 1, 3]);
    }

    #[test]
    fn round_robin_counts_by_topic() {
        let partitioner = RoundRobinPartitioner::default();
        let all = [(0, 0), (1, 0)];
        let chosen = ["a", "b", "a", "b"].map(|topic| {
            let record = ProducerRecord::new(topic, "value");
            with(&all, |it| partitioner.partition(&record, it))
        });
        assert_eq!(chosen, [0, 0, 1, 1]);
    }
}
