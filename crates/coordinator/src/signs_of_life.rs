//! Tells a write of an aborted transaction from one of the next, by asking the client to repeat it.
//!
//! Before KIP-890 both have the same epoch, and the delayed write can arrive before the producer
//! uses a new connection. But only a client that still waits on a connection sees a retriable error
//! there, and sends its write again. The connection keeps its requests in order, so all later ones
//! were sent after that error too.
//!
//! **Invariant:** a write is admitted only if its client has sent it after the given time, which is
//! that of the producer's last abort. Another write is no proof: it may have been in flight behind
//! the refused one.

use std::collections::BTreeMap;

use tokio::time::Instant;

/// When a connection remembers this many refused writes, it forgets them.
const REFUSALS_MAX: usize = 16_384;

/// The write may be a delayed one. A client that waits for it must get a retriable error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the connection has shown no sign of life since the producer's last abort")]
pub struct NoSignOfLife;

/// The evidence that the client of one connection still uses it. Its methods must be called in the
/// order of the requests. They name a write by a [`digest`](crate::latest::digest) that a retry
/// keeps.
#[derive(Debug)]
pub struct SignsOfLife {
    /// The client has sent all further requests after this time.
    alive_at: Instant,
    /// The times of the refusals after `alive_at`.
    refused: BTreeMap<u64, Instant>,
}

impl SignsOfLife {
    /// A client shakes hands before it sends a write, so a new connection is a sign of life.
    pub const fn new(opened_at: Instant) -> Self {
        Self {
            alive_at: opened_at,
            refused: BTreeMap::new(),
        }
    }

    /// Notes that a write has arrived. Call it for all writes of a request before the first
    /// [`admit`](Self::admit).
    pub fn note(&mut self, write: u64) {
        if let Some(refused_at) = self.refused.remove(&write) {
            self.alive_at = self.alive_at.max(refused_at);
            self.refused.retain(|_, it| refused_at < *it);
        }
    }

    /// Checks that the write was sent after `since`.
    pub fn admit(
        &mut self,
        write: u64,
        since: Option<Instant>,
        now: Instant,
    ) -> Result<(), NoSignOfLife> {
        if since < Some(self.alive_at) {
            return Ok(());
        }
        if REFUSALS_MAX <= self.refused.len() {
            self.refused.clear();
        }
        self.refused.insert(write, now);
        Err(NoSignOfLife)
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, time::Duration};

    use super::*;

    /// A write in flight.
    #[derive(Debug, Clone, Copy)]
    struct Write {
        sequence: u64,
        transaction: u32,
        /// How often it was refused.
        refusals: u32,
    }

    /// A producer with up to five writes in flight. At any time it may abandon its connection and
    /// abort, and then it uses the sequence numbers again. The network delays each connection.
    #[test]
    fn no_write_joins_a_later_transaction_and_none_is_refused_twice() {
        let (mut late, mut repeated) = (0, 0);
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut now = Instant::now();
            // The producer uses the last one.
            let mut connections = vec![(SignsOfLife::new(now), VecDeque::new())];
            let (mut transaction, mut sequence, mut aborted_at) = (0, 0, None);
            for _ in 0..300 {
                now += Duration::from_millis(1);
                let current = connections.len() - 1;
                let in_flight = &mut connections[current].1;
                match random.u32(..10) {
                    0 => {
                        if let Some(Write { sequence: lost, .. }) = in_flight.front() {
                            sequence = *lost;
                            connections.push((SignsOfLife::new(now), VecDeque::new()));
                        }
                        transaction += 1;
                        aborted_at = Some(now);
                    }
                    1..5 if in_flight.len() < 5 => {
                        sequence += 1;
                        if in_flight.iter().all(|it| it.sequence != sequence) {
                            in_flight.push_back(Write {
                                sequence,
                                transaction,
                                refusals: 0,
                            });
                        }
                    }
                    _ => {
                        let any = random.usize(..=current);
                        let index = if random.bool() { any } else { current };
                        let (signs, queue) = &mut connections[index];
                        let Some(mut write) = queue.pop_front() else {
                            continue;
                        };
                        signs.note(write.sequence);
                        if signs.admit(write.sequence, aborted_at, now).is_ok() {
                            assert_eq!(write.transaction, transaction, "seed {seed}");
                        } else if index == current {
                            assert_eq!(write.refusals, 0, "seed {seed}");
                            write.refusals += 1;
                            queue.push_back(write);
                            repeated += 1;
                        } else {
                            late += 1;
                        }
                    }
                }
            }
        }
        assert!(100 < late && 100 < repeated, "{late} and {repeated}");
    }

    #[test]
    fn a_repetition_proves_nothing_about_the_time_after_its_refusal() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut signs = SignsOfLife::new(at(0));
        assert_eq!(signs.admit(7, Some(at(1)), at(2)), Err(NoSignOfLife));
        signs.note(7);
        assert_eq!(signs.admit(7, Some(at(3)), at(4)), Err(NoSignOfLife));
        signs.note(7);
        assert_eq!(signs.admit(7, Some(at(3)), at(5)), Ok(()));
    }
}
