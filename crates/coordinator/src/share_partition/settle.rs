//! Ends locks: by an acknowledgement, by their expiry, or because the member has left.

use std::ops::Range;

use odradek_protocol::messages::share_acknowledge::AcknowledgementBatch;

use super::{
    ALL, Holder, Records, State,
    rules::{AT_ONCE, Now, Rules},
};

/// A member's verdict on records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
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

/// Verdicts on ranges that ascend, and do not overlap.
pub type Verdicts = Vec<(Range<i64>, Verdict)>;

/// Checks the form of a request's acknowledgements for one partition.
pub fn verdicts(
    batches: &[AcknowledgementBatch],
    may_renew: bool,
) -> Result<Verdicts, AcknowledgeError> {
    let (mut verdicts, mut next) = (Vec::new(), 0);
    for batch in batches {
        let (first, last, types) = (
            batch.first_offset,
            batch.last_offset,
            &batch.acknowledge_types,
        );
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
                Some(0) => Verdict::Gap,
                Some(1) => Verdict::Accept,
                Some(2) => Verdict::Release,
                Some(3) => Verdict::Reject,
                Some(4) if may_renew => Verdict::Renew,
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
        verdicts: &[(Range<i64>, Verdict)],
        rules: &Rules,
        now: Now,
    ) -> Result<(), AcknowledgeError> {
        if !verdicts
            .iter()
            .all(|(offsets, _)| offsets.end <= self.start_offset || self.is_held(holder, offsets))
        {
            return Err(AcknowledgeError::NotHeld);
        }
        let until_ms = now.monotonic_ms + rules.lock_ms;
        for (offsets, verdict) in verdicts {
            self.replace(offsets, |state| {
                let deliveries = state.deliveries_to(holder)?;
                Some(match verdict {
                    Verdict::Gap | Verdict::Accept => State::Finished,
                    Verdict::Release => failed(deliveries, rules.retry_ms(deliveries, now), rules),
                    Verdict::Reject => given_up(deliveries, rules),
                    Verdict::Renew => State::Acquired {
                        deliveries,
                        holder,
                        until_ms,
                    },
                })
            });
        }
        Ok(())
    }

    /// Whether `holder` has the lock of each of these offsets.
    pub fn is_held(&self, holder: Holder, offsets: &Range<i64>) -> bool {
        let mut ranges = self.within(offsets);
        self.start_offset <= offsets.start && ranges.all(|it| it.1.deliveries_to(holder).is_some())
    }

    /// Whether `holder` has any lock.
    pub fn has_locks_of(&self, holder: Holder) -> bool {
        self.states
            .iter()
            .any(|(_, it)| it.deliveries_to(holder).is_some())
    }

    /// Releases the records of a member that has left. They get no back-off.
    pub fn release_all(&mut self, holder: Holder, rules: &Rules) {
        self.replace(&ALL, |it| {
            Some(failed(it.deliveries_to(holder)?, AT_ONCE, rules))
        });
    }

    /// Releases the records whose lock has expired, and finds the time of the next tick.
    pub fn tick(&mut self, rules: &Rules, now: Now) {
        if 0 < self.idle_ms(now) {
            return;
        }
        self.replace(&ALL, |state| match state {
            State::Acquired {
                deliveries,
                until_ms,
                ..
            } if until_ms < now.monotonic_ms => {
                Some(failed(deliveries, rules.retry_ms(deliveries, now), rules))
            }
            _ => None,
        });
        let expiries = self.states.iter().map(|(_, it)| it.expiry_ms());
        self.next_expiry_ms = expiries.fold(i64::MAX, i64::min);
        let waits = self.states.iter().filter_map(|(_, it)| it.due_ms());
        self.next_due_ms = waits
            .filter(|it| now.wall_ms < *it)
            .fold(i64::MAX, i64::min);
    }
}

impl State {
    /// The delivery count, if `asking` holds the records.
    fn deliveries_to(self, asking: Holder) -> Option<i16> {
        match self {
            Self::Acquired {
                deliveries, holder, ..
            } if holder == asking => Some(deliveries),
            _ => None,
        }
    }
}

const fn failed(deliveries: i16, due_ms: i64, rules: &Rules) -> State {
    if deliveries < rules.deliveries_max {
        State::Returned { deliveries, due_ms }
    } else {
        given_up(deliveries, rules)
    }
}

const fn given_up(deliveries: i16, rules: &Rules) -> State {
    if rules.has_dead_letters {
        State::Archiving { deliveries }
    } else {
        State::Finished
    }
}
