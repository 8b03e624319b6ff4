//! The gauges of this broker's partitions and of their disk.

use odradek_replication::leader::ReplicaCounts;

use super::replicas::Replicas;
use crate::diagnostics::gauge::Gauge;

/// Reads all gauges now.
pub(crate) fn gauges(replicas: &Replicas) -> impl Iterator<Item = Gauge> {
    let of_disk = of_compaction(replicas).into_iter().chain(of_disk(replicas));
    of_replication(replicas).into_iter().chain(of_disk)
}

fn of_replication(replicas: &Replicas) -> [Gauge; 6] {
    let online = replicas.online();
    let offline = replicas.offline().len();
    let led: Vec<_> = online.iter().filter_map(|it| it.replica_counts()).collect();
    let count = |is_so: fn(&&ReplicaCounts) -> bool| led.iter().filter(is_so).count() as u64;
    let lag_max = online.iter().map(|it| it.replica_lag()).max();
    [
        Gauge {
            name: "kafka_server_replicamanager_partitioncount",
            help: "Partitions with a replica on this broker",
            value: (online.len() + offline) as u64,
        },
        Gauge {
            name: "kafka_server_replicamanager_offlinereplicacount",
            help: "Replicas on this broker that cannot serve",
            value: offline as u64,
        },
        Gauge {
            name: "kafka_server_replicamanager_leadercount",
            help: "Partitions that this broker leads",
            value: led.len() as u64,
        },
        Gauge {
            name: "kafka_server_replicamanager_underreplicatedpartitions",
            help: "Partitions led by this broker with a replica that is not in sync",
            value: count(|led| led.in_sync < led.due),
        },
        Gauge {
            name: "kafka_server_replicamanager_underminisrpartitioncount",
            help: "Partitions led here with fewer in-sync replicas than min.insync.replicas",
            value: count(|led| led.is_under_min),
        },
        Gauge {
            name: "kafka_server_replicafetchermanager_maxlag",
            help: "Committed records that are missing in the slowest follower on this broker",
            value: lag_max.unwrap_or(0).unsigned_abs(),
        },
    ]
}

fn of_compaction(replicas: &Replicas) -> [Gauge; 6] {
    let compaction = replicas.compaction_debt();
    let uncleanable = replicas.uncleanable().len() as u64;
    [
        Gauge {
            name: "odradek_log_cleaner_dirty_bytes",
            help: "Bytes of log that can be compacted now",
            value: compaction.dirty_bytes,
        },
        Gauge {
            name: "kafka_log_logcleanermanager_max_dirty_percent",
            help: "The largest percentage of one log that can be compacted now",
            value: compaction.dirty_percent_max,
        },
        Gauge {
            name: "odradek_log_cleaner_idle_seconds",
            help: "Time since a thread last looked for logs to compact",
            value: compaction.since_last_look_ms / 1000,
        },
        Gauge {
            name: "kafka_log_logcleanermanager_time_since_last_run_ms",
            help: "Time since a thread last looked for logs to compact, in milliseconds",
            value: compaction.since_last_look_ms,
        },
        Gauge {
            name: "odradek_log_cleaner_uncleanable_partitions",
            help: "Partitions whose last compaction failed",
            value: uncleanable,
        },
        Gauge {
            name: "kafka_log_logcleanermanager_uncleanable_partitions_count",
            help: "Partitions whose last compaction failed, under Kafka's name",
            value: uncleanable,
        },
    ]
}

fn of_disk(replicas: &Replicas) -> [Gauge; 9] {
    let space = replicas.space().report();
    let speed = replicas.disk_speed();
    [
        Gauge {
            name: "odradek_log_corrupt_replicas",
            help: "Replicas on this broker with corrupt or lost records that are not repaired yet",
            value: replicas
                .online()
                .iter()
                .filter(|it| it.scrub().is_corrupt())
                .count() as u64
                + replicas
                    .offline()
                    .iter()
                    .filter(|it| it.1.is_damaged)
                    .count() as u64,
        },
        Gauge {
            name: "odradek_storage_free_bytes",
            help: "Free bytes on the disk of the log directory",
            value: space.free_bytes,
        },
        Gauge {
            name: "odradek_storage_produces_refused",
            help: "1 while produce requests are refused because the disk is nearly full",
            value: u64::from(space.produces_refused),
        },
        Gauge {
            name: "odradek_storage_unflushed_bytes",
            help: "Bytes of records that are not flushed to the disk yet",
            value: replicas.unflushed_bytes(),
        },
        Gauge {
            name: "odradek_storage_writeback_backlog_bytes",
            help: "Bytes of records that wait for the disk. It grows while the disk is too slow",
            value: replicas.services.flow.backlog_bytes(),
        },
        Gauge {
            name: "odradek_storage_disk_slow",
            help: "1 while producers keep waiting for this broker's disk, or it is much slower \
                   than those of the other brokers",
            value: u64::from(speed.slow_for_ms.is_some()),
        },
        Gauge {
            name: "odradek_storage_disk_bytes_per_second",
            help: "The rate at which the disk last wrote records while it had work; 0 if unknown",
            value: speed.bytes_per_second.unwrap_or(0),
        },
        Gauge {
            name: "odradek_storage_journal_bytes",
            help: "Bytes of the journal whose partitions are not flushed yet",
            value: replicas.logs.context.journal.used_bytes(),
        },
        Gauge {
            name: "kafka_log_logmanager_offlinelogdirectorycount",
            help: "Log directories that have failed",
            value: u64::from(replicas.log_dir().health().offline().is_some()),
        },
    ]
}
