//! Fills the sections of [`Config`](crate::Config) from settings that are already checked.

use std::{path::PathBuf, time::Duration};

use odradek_protocol::records::Compression;

use crate::{
    Cleaner, Fetch, Groups, Liveness, Network, Offsets, QuotaWindows, Replication, Storage, Topics,
    Transactions, settings::Settings,
};

impl Network {
    pub(super) fn new(settings: &Settings) -> Self {
        let idle_ms: i64 = settings.number("connections.max.idle.ms");
        let buffer = |key| {
            u32::try_from(settings.number::<i32>(key))
                .ok()
                .filter(|n| *n > 0)
        };
        Self {
            worker_threads: settings.number("num.network.threads"),
            disk_threads: settings.number("num.io.threads"),
            request_bytes_max: settings.number("socket.request.max.bytes"),
            newcomer_request_bytes_max: settings.number("sasl.server.max.receive.size"),
            failed_login_delay: settings.milliseconds("connection.failed.authentication.delay.ms"),
            changed_password_grace: settings.milliseconds("sasl.changed.password.grace.ms"),
            request_bytes_budget: settings.text("queued.max.request.bytes").and_then(|text| {
                // "-1" is the only legal value that does not parse as `usize`. It means no limit.
                text.parse().ok()
            }),
            send_buffer_bytes: buffer("socket.send.buffer.bytes"),
            receive_buffer_bytes: buffer("socket.receive.buffer.bytes"),
            listen_backlog: settings.number("socket.listen.backlog.size"),
            connections_max: settings.number("max.connections"),
            connections_per_ip_max: settings.number("max.connections.per.ip"),
            connections_per_second_max: Some(settings.number("max.connection.creation.rate"))
                .filter(|rate| *rate < i32::MAX),
            idle_timeout: u64::try_from(idle_ms).ok().map(Duration::from_millis),
            stall_timeout: settings.milliseconds("socket.stall.timeout.ms"),
        }
    }
}

impl Topics {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            auto_create: settings.boolean("auto.create.topics.enable"),
            delete: settings.boolean("delete.topic.enable"),
            described_partitions_max: settings.number("max.request.partition.size.limit"),
            partitions: settings.number("num.partitions"),
            replication_factor: settings.optional_number("default.replication.factor"),
        }
    }
}

impl Storage {
    pub(super) fn new(settings: &Settings, directory: PathBuf) -> Self {
        Self {
            directory,
            min_free_bytes: settings
                .text("storage.min.free.bytes")
                .and_then(|text| text.parse().ok()),
            recovery_threads: settings.number("num.recovery.threads.per.data.dir"),
            retention_check_interval: settings.milliseconds("log.retention.check.interval.ms"),
            flush_interval: settings.milliseconds("log.recovery.flush.interval.ms"),
            creation_threads: settings
                .is_written("num.recovery.threads.per.data.dir")
                .then(|| settings.number("num.recovery.threads.per.data.dir")),
            verifies_reads: settings.boolean("log.read.verify.enable"),
            scrub_interval: settings.milliseconds("log.scrub.interval.ms"),
            scrub_bytes_per_second_max: settings.number("log.scrub.max.bytes.per.second"),
            flush_bytes: settings.number("log.recovery.flush.bytes"),
            journal_bytes: settings.number("log.journal.bytes"),
            log_start_checkpoint_interval: settings
                .milliseconds("log.flush.start.offset.checkpoint.interval.ms"),
            high_watermark_checkpoint_interval: settings
                .milliseconds("replica.high.watermark.checkpoint.interval.ms"),
            producer_expiration: settings.milliseconds("producer.id.expiration.ms"),
            cleaner: Cleaner::new(settings),
        }
    }
}

impl Cleaner {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            threads: if settings.boolean("log.cleaner.enable") {
                settings.number("log.cleaner.threads")
            } else {
                0
            },
            backoff: settings.milliseconds("log.cleaner.backoff.ms"),
            map_bytes: settings.number("log.cleaner.dedupe.buffer.size"),
            map_load_factor: settings.number("log.cleaner.io.buffer.load.factor"),
            bytes_per_second_max: settings.number("log.cleaner.io.max.bytes.per.second"),
        }
    }
}

impl Liveness {
    pub(super) fn new(settings: &Settings) -> Self {
        let seconds = settings.number("leader.imbalance.check.interval.seconds");
        let interval = Duration::from_secs(seconds);
        Self {
            heartbeat_interval: settings.milliseconds("broker.heartbeat.interval.ms"),
            session_timeout: settings.milliseconds("broker.session.timeout.ms"),
            preferred_leaders_interval: settings
                .boolean("auto.leader.rebalance.enable")
                .then_some(interval),
            pinned_leaders_interval: interval,
        }
    }
}

impl Fetch {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            response_bytes_max: settings.number("fetch.max.bytes"),
            sessions_max: settings.number("max.incremental.fetch.session.cache.slots"),
        }
    }
}

impl Replication {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            lag_time_max: settings.milliseconds("replica.lag.time.max.ms"),
            fetch_wait_max: settings.milliseconds("replica.fetch.wait.max.ms"),
            fetch_bytes_min: settings.number("replica.fetch.min.bytes"),
            fetch_partition_bytes_max: settings.number("replica.fetch.max.bytes"),
            fetch_response_bytes_max: settings.number("replica.fetch.response.max.bytes"),
            fetch_pause_max: settings.milliseconds("replica.fetch.backoff.ms"),
            fetchers: settings
                .number::<i32>("num.replica.fetchers")
                .max(1)
                .unsigned_abs(),
            connection_setup_timeout: {
                let time_ms: i64 = settings.number("socket.connection.setup.timeout.ms");
                Duration::from_millis(time_ms.clamp(100, i32::MAX.into()).unsigned_abs())
            },
            is_rack_aware: settings.text("replica.selector.class").is_some(),
            sent_bytes_per_second_max: settings.number("leader.replication.throttled.rate"),
            received_bytes_per_second_max: settings.number("follower.replication.throttled.rate"),
        }
    }
}

impl Groups {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            session_timeout_min: settings.milliseconds("group.min.session.timeout.ms"),
            session_timeout_max: settings.milliseconds("group.max.session.timeout.ms"),
            initial_rebalance_delay: settings.milliseconds("group.initial.rebalance.delay.ms"),
            members_max: settings.number("group.max.size"),
        }
    }
}

impl Offsets {
    pub(super) fn new(settings: &Settings) -> Self {
        let minutes: u32 = settings.number("offsets.retention.minutes");
        Self {
            topic_partitions: settings.number("offsets.topic.num.partitions"),
            topic_replication_factor: settings.number("offsets.topic.replication.factor"),
            topic_segment_bytes: settings.number("offsets.topic.segment.bytes"),
            compression: Compression::from_code(settings.number("offsets.topic.compression.codec"))
                .unwrap_or(Compression::None),
            metadata_len_max: settings.number("offset.metadata.max.bytes"),
            commit_timeout: settings.milliseconds("offsets.commit.timeout.ms"),
            load_bytes: settings.number("offsets.load.buffer.size"),
            retention: Duration::from_secs(60 * u64::from(minutes)),
            idle_groups_max: settings.number("offsets.retention.groups.max"),
            retention_check_interval: settings.milliseconds("offsets.retention.check.interval.ms"),
        }
    }
}

impl QuotaWindows {
    pub(super) fn new(settings: &Settings) -> Self {
        let seconds = |key| Duration::from_secs(settings.number(key));
        let window = seconds("quota.window.size.seconds");
        let mutation_window = seconds("controller.quota.window.size.seconds");
        Self {
            window,
            burst: window * settings.number::<u32>("quota.window.num"),
            mutation_burst: mutation_window * settings.number::<u32>("controller.quota.window.num"),
        }
    }
}

impl Transactions {
    pub(super) fn new(settings: &Settings) -> Self {
        let timed_out = "transaction.abort.timed.out.transaction.cleanup.interval.ms";
        let expired = "transaction.remove.expired.transaction.cleanup.interval.ms";
        Self {
            timeout_max: settings.milliseconds("transaction.max.timeout.ms"),
            timeout_check_interval: settings.milliseconds(timed_out),
            expiration: settings.milliseconds("transactional.id.expiration.ms"),
            expiration_check_interval: settings.milliseconds(expired),
            topic_partitions: settings.number("transaction.state.log.num.partitions"),
            topic_replication_factor: settings.number("transaction.state.log.replication.factor"),
            topic_min_in_sync: settings.number("transaction.state.log.min.isr"),
            topic_segment_bytes: settings.number("transaction.state.log.segment.bytes"),
            load_bytes: settings.number("transaction.state.log.load.buffer.size"),
        }
    }
}
