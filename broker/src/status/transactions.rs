//! Transaction data for the admin port: how many are open, for how long, and which of them block
//! `read_committed` consumers.

use odradek_admin_api::broker::HeldBackPartition;
use odradek_protocol::transaction_records::TransactionStatus;

use super::Observed;
use crate::diagnostics::gauge::Gauge;

/// The maximum number of partitions shown. The longest blocked ones come first.
const SHOWN_MAX: usize = 100;

/// A transaction counts as hanging when it has been idle for `transaction.max.timeout.ms` plus this
/// time. Its coordinator should have ended it by then.
const GRACE_MS: i64 = 5 * 60 * 1000;

/// The values for `/metrics`.
pub(super) fn gauges(broker: &Observed) -> [Gauge; 4] {
    let started = started(broker);
    let now_ms = broker.services.clock.now_ms();
    let oldest_ms = started.iter().min().map_or(0, |at| (now_ms - at).max(0));
    [
        Gauge {
            name: "odradek_transactions_open",
            help: "Transactions coordinated here that are open",
            value: started.len() as u64,
        },
        Gauge {
            name: "odradek_transactions_oldest_seconds",
            help: "How long the oldest transaction coordinated here has been open",
            value: oldest_ms as u64 / 1000,
        },
        Gauge {
            name: "odradek_transactions_ending",
            help: "Decided transactions coordinated here whose markers are not all written",
            value: broker.services.transactions.unmarked() as u64,
        },
        Gauge {
            name: "kafka_server_replicamanager_partitionswithlatetransactionscount",
            help: "Partitions led here with a transaction that should have ended long ago",
            value: partitions_with_hanging(broker),
        },
    ]
}

/// When the open transactions began, in ms since the Unix epoch.
fn started(broker: &Observed) -> Vec<i64> {
    let transactions = &broker.services.transactions;
    transactions.list_loaded(|_, it| {
        it.started_ms
            .filter(|_| it.status == TransactionStatus::Ongoing)
    })
}

/// Partitions led here with a transaction that its coordinator should have ended long ago.
fn partitions_with_hanging(broker: &Observed) -> u64 {
    let timeout_max = broker.services.config.transactions.timeout_max;
    let late_ms = i64::try_from(timeout_max.as_millis()).unwrap_or(i64::MAX);
    let late_ms = late_ms.saturating_add(GRACE_MS) as u64;
    let held_back = all_held_back(broker).into_iter();
    held_back.filter(|it| late_ms < it.idle_ms).count() as u64
}

/// Partitions led here in which an open transaction blocks `read_committed` consumers.
pub(super) fn held_back(broker: &Observed) -> Vec<HeldBackPartition> {
    let mut held_back = all_held_back(broker);
    held_back.sort_by_key(|it| std::cmp::Reverse(it.idle_ms));
    held_back.truncate(SHOWN_MAX);
    held_back
}

fn all_held_back(broker: &Observed) -> Vec<HeldBackPartition> {
    let now_ms = broker.services.clock.now_ms();
    let partitions = broker.services.replicas.online().into_iter();
    let held_back = partitions.filter_map(|partition| {
        let bounds = partition.read_bounds();
        if !partition.is_leader() || bounds.last_stable == bounds.high_watermark {
            return None;
        }
        let producers = partition.view().producers().into_iter();
        let open = producers.filter(|producer| producer.transaction_start.is_some());
        let first = open.min_by_key(|producer| producer.transaction_start)?;
        Some(HeldBackPartition {
            topic: partition.topic().to_string(),
            partition: partition.index(),
            last_stable_offset: bounds.last_stable,
            high_watermark: bounds.high_watermark,
            producer_id: first.producer_id,
            producer_epoch: first.epoch,
            transactional_id: None,
            state: None,
            age_ms: None,
            idle_ms: now_ms.saturating_sub(first.last_timestamp).max(0) as u64,
        })
    });
    held_back.collect()
}
