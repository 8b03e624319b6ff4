//! Ends locks: by an acknowledgement, by their expiry, or because the member has left.

use std::ops::Range;

use odradek_protocol::messages::share_acknowledge::AcknowledgementBatch;

use super::{
    ALL, Attempt, Cause, Holder, Lock, Records, State,
    rules::{Now, Rules},
};

/// A member's verdict on records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The batch has no record at this offset.
    Gap,
    Accept,
    Release,
    Reject,
    /// The member needs more time.
    Renew,
}

/// Why acknowledgements are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeError {
    /// The request breaks this rule of the protocol.
    Malformed(&'static str),
    /// The member does not hold every record.
    NotHeld,
}

/// The ranges ascend, and do not overlap.
pub type AcknowledgedRanges = Vec<(Range<i64>, AcknowledgeType)>;

/// Checks the form of a request's acknowledgements for one partition.
pub fn verdicts(
    batches: &[AcknowledgementBatch],
    may_renew: bool,
) -> Result<AcknowledgedRanges, AcknowledgeError> {
    let mut verdicts = Vec::new();
    let mut next = 0;
    for batch in batches {
        let first = batch.first_offset;
        let last = batch.last_offset;
        let types = &batch.acknowledge_types;
        if first < next || last < first || last == i64::MAX {
            return Err(AcknowledgeError::Malformed(
                "the acknowledged offsets must ascend",
            ));
        }
        let offsets_per_type = match types.len() as i64 {
            1 => last - first + 1,
            count if count == last - first + 1 => 1,
            _ => {
                return Err(AcknowledgeError::Malformed(
                    "a batch needs one type, or one per offset",
                ));
            }
        };
        next = first;
        for run in types.chunk_by(i8::eq) {
            let verdict = match run.first() {
                Some(0) => AcknowledgeType::Gap,
                Some(1) => AcknowledgeType::Accept,
                Some(2) => AcknowledgeType::Release,
                Some(3) => AcknowledgeType::Reject,
                Some(4) if may_renew => AcknowledgeType::Renew,
                _ => {
                    return Err(AcknowledgeError::Malformed(
                        "the acknowledge type is not allowed",
                    ));
                }
            };
            let end = next + offsets_per_type * run.len() as i64;
            verdicts.push((next..end, verdict));
            next = end;
        }
    }
    Ok(verdicts)
}

impl Records {
    /// Applies all verdicts, or none if `holder` does not hold every record. As in Kafka, a range
    /// below the start offset is ignored, so that a repeated request succeeds.
    pub fn acknowledge(
        &mut self,
        holder: Holder,
        verdicts: &[(Range<i64>, AcknowledgeType)],
        rules: &Rules,
        now: Now,
    ) -> Result<(), AcknowledgeError> {
        if !verdicts
            .iter()
            .all(|(offsets, _)| offsets.end <= self.start_offset || self.is_held(holder, offsets))
        {
            return Err(AcknowledgeError::NotHeld);
        }
        for (offsets, verdict) in verdicts {
            for (offsets, lock) in self.locks(offsets, |_| true) {
                self.settle(offsets, lock, *verdict, rules, now);
            }
        }
        Ok(())
    }

    fn locks(
        &self,
        offsets: &Range<i64>,
        is_wanted: impl Fn(Lock) -> bool,
    ) -> Vec<(Range<i64>, Lock)> {
        let locks = self.within(offsets).filter_map(|(it, state)| match state {
            State::Acquired(lock) if is_wanted(lock) => Some((it, lock)),
            _ => None,
        });
        locks.collect()
    }

    /// Every lock ends here. An expiry and the end of a session count as a release.
    fn settle(
        &mut self,
        offsets: Range<i64>,
        lock: Lock,
        verdict: AcknowledgeType,
        rules: &Rules,
        now: Now,
    ) {
        let deliveries = lock.deliveries;
        let is_exhausted = lock.attempt == Attempt::Last && rules.deliveries_max <= deliveries;
        let mut give_up = |cause| {
            self.given_up.push((offsets.clone(), cause));
            if rules.has_dead_letters {
                State::Archiving { deliveries }
            } else {
                State::Finished
            }
        };
        let state = match verdict {
            AcknowledgeType::Gap | AcknowledgeType::Accept => State::Finished,
            AcknowledgeType::Reject => give_up(Cause::Rejected),
            AcknowledgeType::Release if is_exhausted => give_up(Cause::DeliveryLimit),
            AcknowledgeType::Release => State::returned(deliveries, now.wall_ms, rules),
            AcknowledgeType::Renew => State::Acquired(Lock {
                until_ms: rules.expiry_ms(deliveries, now),
                ..lock
            }),
        };
        self.set(offsets, state);
    }

    /// Whether `holder` has the lock of each of these offsets.
    pub fn is_held(&self, holder: Holder, offsets: &Range<i64>) -> bool {
        let mut ranges = self.within(offsets);
        self.start_offset <= offsets.start
            && ranges.all(|it| matches!(it.1, State::Acquired(lock) if lock.holder == holder))
    }

    /// `None` if `holder` has no lock.
    pub fn attempt_of(&self, holder: Holder) -> Option<Attempt> {
        [Attempt::Last, Attempt::Ordinary]
            .into_iter()
            .find(|it| self.held.contains_key(&(holder, *it)))
    }

    /// Releases the records of a member that has left.
    pub fn release_all(&mut self, holder: Holder, rules: &Rules, now: Now) {
        for (offsets, lock) in self.locks(&ALL, |it| it.holder == holder) {
            self.settle(offsets, lock, AcknowledgeType::Release, rules, now);
        }
    }

    /// Releases the records whose lock has expired, and finds the time of the next tick.
    pub fn tick(&mut self, rules: &Rules, now: Now) {
        // The clock was set back, or that of an earlier leader was ahead.
        if now.wall_ms < self.last_failure_ms {
            self.last_failure_ms = now.wall_ms;
            self.replace(&ALL, |state| match state {
                State::Returned {
                    deliveries,
                    failed_ms,
                    ..
                } if now.wall_ms < failed_ms => {
                    Some(State::returned(deliveries, now.wall_ms, rules))
                }
                _ => None,
            });
        }
        if 0 < self.idle_ms(now) {
            return;
        }
        for (offsets, lock) in self.locks(&ALL, |it| it.until_ms < now.monotonic_ms) {
            self.settle(offsets, lock, AcknowledgeType::Release, rules, now);
        }
        let expiries = self.states.iter().map(|(_, it)| it.expiry_ms());
        self.next_expiry_ms = expiries.fold(i64::MAX, i64::min);
        let waits = self.states.iter().filter_map(|(_, it)| it.due_ms());
        self.next_due_ms = waits
            .filter(|it| now.wall_ms < *it)
            .fold(i64::MAX, i64::min);
    }
}
