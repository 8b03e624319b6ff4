//! Gives events to the [`ReplicaState`], and carries out their effects. Nothing here blocks.

use std::sync::Arc;

use odradek_replication::{Effect, ReplicaState};
use tokio::time::Instant;

use super::{Partition, writer::Class};

impl Partition {
    /// Applies an event. `event` runs under the lock of the state, so it must not use `self`.
    pub(crate) fn update<T>(&self, event: impl FnOnce(&mut ReplicaState) -> T) -> T {
        let (result, effects) = self.state.update(event);
        if !effects.is_empty()
            && let Some(partition) = self.this.upgrade()
        {
            for effect in effects {
                partition.carry_out(effect);
            }
        }
        result
    }

    fn carry_out(self: &Arc<Self>, effect: Effect) {
        let partition = &self.identity;
        let services = &self.services;
        match effect {
            Effect::BeginEpoch(epoch) => {
                self.queue.refuse_before(epoch);
                self.priority_queue.refuse_before(epoch);
                self.send_decided_answers();
                // A drain notes the beginning of the epoch in the log, even without an append.
                if self.priority_queue.call() {
                    self.schedule_drain(Class::Priority);
                }
                self.meter.note_role(self.is_leader(), Instant::now());
            }
            Effect::Follow => self.follow(),
            Effect::Upload => self.relay().upload_later(),
            Effect::CheckIsr => self.look_at_isr(),
            Effect::Resign => services.resign(partition),
            Effect::Dispute(offset) => self.dispute(offset),
            Effect::Examine(offset) => self.scrub().examine(offset),
            Effect::Repair(offset) => self.scrub().repair_later(offset),
            Effect::WarnOfDamage(offset) if self.is_alone_in_sync() => tracing::error!(
                %partition,
                offset,
                "records are damaged, and no other replica in sync has them: start the other \
                 replicas' brokers, or give the records up with DeleteRecords"
            ),
            Effect::WarnOfDamage(offset) => tracing::warn!(
                %partition,
                offset,
                "records are damaged: another replica takes over, and this broker copies the \
                 records from it"
            ),
            Effect::WarnOfWait(broker) => tracing::warn!(
                %partition,
                %broker,
                "the reassignment waits for a broker that may have more records than this leader: \
                 start that broker, or give it up with `odradek broker remove`"
            ),
            Effect::WakeReaders => self.watchers.notify(),
        }
    }

    fn dispute(&self, offset: i64) {
        let partition = &self.identity;
        let high_watermark = self.high_watermark();
        let log_end = self.view.log_end_offset();
        if offset < high_watermark {
            tracing::warn!(
                %partition,
                offset,
                high_watermark,
                log_end,
                "the leader may lack committed records of this replica: the controller compares \
                 the logs, and elects again"
            );
        } else {
            tracing::info!(
                %partition,
                offset,
                log_end,
                "this replica has more records than its leader: the controller compares the logs, \
                 and elects again"
            );
        }
        let topic_id = partition.topic_id;
        let index = partition.index;
        let disputes = &self.services.disputes;
        disputes.add(topic_id, index, &partition.clone().into());
    }
}
