//! A share group never gets a record again after a confirmed accept or reject, and a confirmed
//! release counts as a delivery. In the end, each record that was acknowledged to its producer is
//! accepted, rejected, or at the delivery limit.

use std::collections::BTreeMap;

use crate::history::History;

/// The index in the history of the topic that the group reads.
pub(crate) const TOPIC: usize = 0;

/// `group.share.delivery.count.limit`.
pub(crate) const DELIVERIES_MAX: i16 = 5;

/// The share group as its members see it.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The partitions of each member. Empty in a seed without the group.
    pub(crate) assignments: Vec<Vec<i32>>,
    /// By partition and offset.
    records: BTreeMap<(i32, i64), RecordHistory>,
    /// The partition of each fetch whose response was lost, and the time of the loss.
    lost_fetches: Vec<(i32, u64)>,
}

/// The acknowledge types of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AcknowledgeType {
    Accept = 1,
    Release = 2,
    Reject = 3,
}

/// One delivery of one record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivery {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) count: i16,
}

#[derive(Debug, Default)]
struct RecordHistory {
    /// The highest delivery count, and the send time of the first fetch that got it.
    deliveries: (i16, u64),
    /// Whether an accept or a reject was sent. It may take effect without an acknowledgement from
    /// the broker.
    may_be_finished: bool,
    /// The time, the verdict and the delivery count of each confirmed acknowledgement.
    confirmed: Vec<(u64, AcknowledgeType, i16)>,
}

impl Queue {
    pub(crate) fn expect(&mut self, members: usize) {
        self.assignments = vec![Vec::new(); members];
    }

    fn fate(&mut self, delivery: Delivery) -> &mut RecordHistory {
        let key = (delivery.partition, delivery.offset);
        self.records.entry(key).or_default()
    }

    /// The fetch went to the leader of the newest epoch at `sent_ms`.
    pub(crate) fn check(&mut self, delivery: Delivery, sent_ms: u64) -> Result<(), String> {
        if !(1..=DELIVERIES_MAX).contains(&delivery.count) {
            return Err(format!("{delivery:?} is outside of the delivery limit"));
        }
        let fate = self.fate(delivery);
        for &(at_ms, verdict, count) in &fate.confirmed {
            if at_ms < sent_ms && (verdict != AcknowledgeType::Release || delivery.count <= count) {
                return Err(format!(
                    "the share group gets {delivery:?}, although the {verdict:?} of delivery \
                     {count} was confirmed at {at_ms} ms"
                ));
            }
        }
        if fate.deliveries.0 < delivery.count {
            fate.deliveries = (delivery.count, sent_ms);
        }
        Ok(())
    }

    pub(crate) fn note_sent(&mut self, delivery: Delivery, verdict: AcknowledgeType) {
        self.fate(delivery).may_be_finished |= verdict != AcknowledgeType::Release;
    }

    pub(crate) fn note_confirmed(
        &mut self,
        delivery: Delivery,
        verdict: AcknowledgeType,
        now_ms: u64,
    ) {
        let fate = self.fate(delivery);
        fate.confirmed.push((now_ms, verdict, delivery.count));
    }

    /// The fetch may have used up a delivery of some records.
    pub(crate) fn note_lost_fetch(&mut self, partition: i32, now_ms: u64) {
        self.lost_fetches.push((partition, now_ms));
    }

    /// This must succeed some time after the producers have stopped.
    pub(crate) fn check_end(&self, history: &History) -> Result<(), String> {
        if self.assignments.is_empty() {
            return Ok(());
        }
        for (partition, log) in (0..).zip(&history.topics[TOPIC].logs) {
            let is_done = |fate: &RecordHistory| {
                let (seen, since_ms) = fate.deliveries;
                let lost = self.lost_fetches.iter();
                let unseen = lost.filter(|it| it.0 == partition && since_ms <= it.1);
                fate.may_be_finished || DELIVERIES_MAX <= seen + unseen.count() as i16
            };
            for &offset in log.records.keys().rev() {
                let fate = self.records.get(&(partition, offset));
                if !fate.is_some_and(is_done) {
                    return Err(format!(
                        "the share group does not finish offset {offset} of partition \
                         {partition}: {fate:?}; assignments: {:?}",
                        self.assignments
                    ));
                }
            }
        }
        Ok(())
    }
}
