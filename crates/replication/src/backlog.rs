//! Notices a producer that cannot keep up with the latency of the relay, before its records expire.
//!
//! A producer has few requests in flight, so slow acknowledgements limit its throughput. Its queue
//! then grows, and the timestamps of its batches advance more slowly than the time. Only that
//! growth counts, so neither a wrong clock nor old event times look like a backlog.

use std::time::Duration;

use tokio::time::Instant;

/// With more producers on one partition, each of them has little to send.
const PRODUCERS_MAX: usize = 32;

/// The times of the rule.
#[derive(Debug, Clone, Copy)]
pub struct BacklogLimits {
    /// `replication.bucket.backlog.ms`.
    pub growth: Duration,
    /// A producer that is silent for longer has no queue: it has had its acknowledgement.
    pub silence: Duration,
    /// How long records then go directly.
    pub pause: Duration,
}

/// The producers of one partition. Producers without idempotence count as one.
#[derive(Debug, Clone, Default, Hash)]
pub(crate) struct Backlog {
    producers: Vec<Producer>,
    direct_until: Option<Instant>,
}

#[derive(Debug, Clone, Copy, Hash)]
struct Producer {
    id: i64,
    appended_at: Instant,
    newest_ms: i64,
    /// The growth of the queue since it was shortest.
    behind: Duration,
}

impl Backlog {
    /// Notes a batch of a producer, with its highest timestamp.
    pub(crate) fn note(
        &mut self,
        (id, timestamp_ms): (i64, i64),
        limits: BacklogLimits,
        now: Instant,
    ) {
        self.direct_until.take_if(|it| *it <= now);
        if self.is_too_long() {
            return;
        }
        self.producers
            .retain(|it| now <= it.appended_at + limits.silence);
        let Some(known) = self.producers.iter_mut().find(|it| it.id == id) else {
            if self.producers.len() < PRODUCERS_MAX {
                self.producers.push(Producer {
                    id,
                    appended_at: now,
                    newest_ms: timestamp_ms,
                    behind: Duration::ZERO,
                });
            }
            return;
        };
        known.behind += now - std::mem::replace(&mut known.appended_at, now);
        // Timestamps that stand still say nothing about a queue.
        if known.newest_ms < timestamp_ms {
            let advance = Duration::from_millis(timestamp_ms.abs_diff(known.newest_ms));
            (known.newest_ms, known.behind) = (timestamp_ms, known.behind.saturating_sub(advance));
            if limits.growth < known.behind {
                self.producers.clear();
                self.direct_until = Some(now + limits.pause);
            }
        }
    }

    /// Whether the last batch should go directly.
    pub(crate) const fn is_too_long(&self) -> bool {
        self.direct_until.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: BacklogLimits = BacklogLimits {
        growth: Duration::from_secs(10),
        silence: Duration::from_secs(3),
        pause: Duration::from_secs(30),
    };

    /// The seconds of one minute in which records go directly. Another producer keeps up.
    fn direct_seconds(timestamp_at: impl Fn(i64) -> Option<i64>) -> Vec<i64> {
        let (mut backlog, began) = (Backlog::default(), Instant::now());
        let is_direct = |second: &i64| {
            let now = began + Duration::from_secs(*second as u64);
            backlog.note((1, second * 1000), LIMITS, now);
            if let Some(timestamp_ms) = timestamp_at(*second) {
                backlog.note((2, timestamp_ms), LIMITS, now);
            }
            backlog.is_too_long()
        };
        (0..60).filter(is_direct).collect()
    }

    #[test]
    fn a_producer_that_gets_half_of_its_records_through_has_a_pause() {
        assert_eq!(
            direct_seconds(|it| Some(it * 500)),
            (21..51).collect::<Vec<_>>()
        );
    }

    #[test]
    fn wrong_clocks_replays_coarse_timestamps_and_pauses_are_no_backlog() {
        let cases: [fn(i64) -> Option<i64>; 5] = [
            |it| Some(it * 1000 - 3_600_000),
            |it| Some(it * 60_000),
            |_| Some(-1),
            |it| Some(it / 20 * 20_000),
            |it| (it % 20 < 2).then_some(it),
        ];
        for case in cases {
            assert!(direct_seconds(case).is_empty());
        }
    }
}
