//! The log keys: log directory, retention, compaction and flushing.

use super::super::{Key, Kind};
use super::{COUNT, DURATION_MS, LONG, PERIOD_MS, POSITIVE, SEGMENT_BYTES, key};

pub(super) const KEYS: &[Key] = &[
    key(
        "log.dirs",
        Kind::List,
        None,
        "The log directory. Exactly one is supported. If unset, `log.dir` is used. If that is \
         unset too, the folder is `$XDG_DATA_HOME/odradek`, or `~/.local/share/odradek` without \
         that variable. This default does not depend on the working directory, and survives a \
         reboot. Kafka's default is `/tmp/kafka-logs`, which does not survive a reboot.",
    ),
    key(
        "log.dir",
        Kind::List,
        None,
        "The older name of `log.dirs`. It is used if `log.dirs` is unset.",
    ),
    key(
        "storage.min.free.bytes",
        Kind::Long(0, i64::MAX),
        None,
        "Odradek only: the reserve of free bytes on the disk of the log directory. With less free \
         space, the broker refuses produce requests with the retriable error \
         `NOT_ENOUGH_REPLICAS`. Fetches, deletes, retention and metadata changes continue. Writes \
         to internal topics, such as offset commits, continue until only a quarter of the reserve \
         is free. Produce requests are accepted again when the free space is an eighth above the \
         reserve. `0` means no reserve. If unset, the reserve is 268435456, but at most a tenth of \
         the disk.",
    ),
    key(
        "log.segment.bytes",
        SEGMENT_BYTES,
        Some("1073741824"),
        "The size in bytes at which a partition starts a new segment file. Topic key: \
         `segment.bytes`.",
    )
    .while_running(),
    key(
        "log.roll.ms",
        Kind::Long(1, i64::MAX),
        None,
        "The age in milliseconds at which a partition starts a new segment file. Overrides \
         `log.roll.hours`. Topic key: `segment.ms`.",
    )
    .while_running(),
    key(
        "log.roll.hours",
        POSITIVE,
        Some("168"),
        "Like `log.roll.ms`, but in hours. It is used if `log.roll.ms` is unset.",
    ),
    key(
        "log.roll.jitter.ms",
        DURATION_MS,
        None,
        "A random time of up to this many milliseconds is subtracted from the maximum age of a \
         segment, so that partitions do not all start a new one at once. Overrides \
         `log.roll.jitter.hours`. Topic key: `segment.jitter.ms`.",
    )
    .while_running(),
    key(
        "log.roll.jitter.hours",
        COUNT,
        Some("0"),
        "Like `log.roll.jitter.ms`, but in hours. It is used if `log.roll.jitter.ms` is unset.",
    ),
    key(
        "log.retention.ms",
        Kind::Long(-1, i64::MAX),
        None,
        "The minimum time that records are kept, in milliseconds. `-1` means forever. Overrides \
         `log.retention.minutes` and `log.retention.hours`. Topic key: `retention.ms`.",
    )
    .while_running(),
    key(
        "log.retention.timestamps.only",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether retention counts the age of a record from its timestamp alone, as \
         Kafka does. Then a record with an old timestamp can be deleted right after its produce. \
         Topic key: `retention.timestamps.only`.",
    )
    .while_running(),
    key(
        "log.retention.minutes",
        Kind::Int(-1, i32::MAX),
        None,
        "Like `log.retention.ms`, but in minutes. Overrides `log.retention.hours`.",
    ),
    key(
        "log.retention.hours",
        Kind::Int(-1, i32::MAX),
        Some("168"),
        "Like `log.retention.ms`, but in hours. It is used if `log.retention.ms` and \
         `log.retention.minutes` are unset.",
    ),
    key(
        "log.retention.bytes",
        LONG,
        Some("-1"),
        "The retention size of each partition in bytes. The oldest segments are deleted as long as \
         at least this many bytes remain. `-1` means no limit. Topic key: `retention.bytes`.",
    )
    .while_running(),
    key(
        "log.retention.check.interval.ms",
        PERIOD_MS,
        Some("300000"),
        "How often the broker looks for segments that are past their retention, in milliseconds.",
    ),
    key(
        "log.segment.delete.delay.ms",
        DURATION_MS,
        Some("60000"),
        "How long the files of a deleted segment stay on disk, in milliseconds, so that running \
         reads can finish. Topic key: `file.delete.delay.ms`.",
    )
    .while_running(),
    key(
        "log.cleanup.policy",
        Kind::ChoiceList(&["compact", "delete"]),
        Some("delete"),
        "The cleanup policy for old records. `delete` removes segments that are past their \
         retention. `compact` keeps the last record of each key. You can set both. Topic key: \
         `cleanup.policy`.",
    )
    .while_running(),
    key(
        "log.cleaner.enable",
        Kind::Boolean,
        Some("true"),
        "Whether compaction is enabled. Without compaction, `__consumer_offsets` grows without \
         limit.",
    ),
    key(
        "log.cleaner.threads",
        COUNT,
        Some("1"),
        "The number of threads that compact logs. Each thread compacts one log at a time. `0` \
         disables compaction.",
    ),
    key(
        "log.cleaner.backoff.ms",
        DURATION_MS,
        Some("15000"),
        "How often an idle cleaner looks for logs to compact, in milliseconds. If the compaction \
         of a log fails, the next attempt waits this long. The wait doubles after each failure, up \
         to 64 times this value.",
    )
    .while_running(),
    key(
        "log.cleaner.dedupe.buffer.size",
        Kind::Long(1024 * 1024, i64::MAX),
        None,
        "The memory for record keys during compaction, in bytes, for all threads together. Each \
         key needs 24 bytes, and the broker allocates only as much as the keys need. If the keys \
         of a log do not fit, it is compacted in several passes. By default 3/64 of \
         `memory.budget.bytes`, at most 128 MiB.",
    )
    .while_running(),
    key(
        "log.cleaner.io.buffer.load.factor",
        Kind::Double(0.0, 1.0),
        Some("0.9"),
        "How full the memory of `log.cleaner.dedupe.buffer.size` may get: at least 0.1 and at most \
         0.95. With a higher value more keys fit, but lookups are slower.",
    )
    .while_running(),
    key(
        "log.cleaner.io.max.bytes.per.second",
        Kind::Double(1.0, f64::MAX),
        Some("1.7976931348623157E308"),
        "The maximum bytes per second that compaction reads and writes, for all threads together.",
    )
    .while_running(),
    key(
        "log.cleaner.min.cleanable.ratio",
        Kind::Double(0.0, 1.0),
        Some("0.5"),
        "A log is compacted when its uncompacted part is larger than this fraction of the log. \
         Topic key: `min.cleanable.dirty.ratio`.",
    )
    .while_running(),
    key(
        "log.cleaner.min.compaction.lag.ms",
        DURATION_MS,
        Some("0"),
        "The minimum time before a record is compacted, in milliseconds. Topic key: \
         `min.compaction.lag.ms`.",
    )
    .while_running(),
    key(
        "log.cleaner.max.compaction.lag.ms",
        PERIOD_MS,
        Some("9223372036854775807"),
        "The maximum time before a record is compacted, in milliseconds, even if \
         `log.cleaner.min.cleanable.ratio` is not reached. It is also the maximum time before a \
         compacted topic starts a new segment. Topic key: `max.compaction.lag.ms`.",
    )
    .while_running(),
    key(
        "log.cleaner.delete.retention.ms",
        DURATION_MS,
        Some("86400000"),
        "How long a tombstone is kept after compaction first reaches it, in milliseconds. A \
         consumer must read to the end of the log within this time, or it may miss the tombstone. \
         Topic key: `delete.retention.ms`.",
    )
    .while_running(),
    key(
        "log.index.interval.bytes",
        COUNT,
        Some("4096"),
        "The bytes of records between two entries of an offset index. Topic key: \
         `index.interval.bytes`.",
    )
    .while_running(),
    key(
        "log.index.size.max.bytes",
        Kind::Int(4, i32::MAX),
        Some("10485760"),
        "The size in bytes of an index file at which a new segment starts. The files grow as \
         needed and are not preallocated. Topic key: `segment.index.bytes`.",
    )
    .while_running(),
    key(
        "log.message.timestamp.type",
        Kind::Choice(&["CreateTime", "LogAppendTime"]),
        Some("CreateTime"),
        "Whether records keep the producer's timestamp, or get the time at which the broker \
         appends them. Topic key: `message.timestamp.type`.",
    )
    .while_running(),
    key(
        "log.message.timestamp.before.max.ms",
        DURATION_MS,
        Some("9223372036854775807"),
        "A producer's timestamp may be at most this many milliseconds behind the broker's clock. \
         Topic key: `message.timestamp.before.max.ms`.",
    )
    .while_running(),
    key(
        "log.message.timestamp.after.max.ms",
        DURATION_MS,
        Some("3600000"),
        "A producer's timestamp may be at most this many milliseconds ahead of the broker's clock. \
         Topic key: `message.timestamp.after.max.ms`.",
    )
    .while_running(),
    key(
        "log.write.caching",
        Kind::Boolean,
        Some("false"),
        "Odradek only: whether the broker acknowledges records before they are on its disk, and \
         with `acks=1` before the followers have them. That is faster, but a power loss of all \
         replicas then loses acknowledged records, as does a failover with `acks=1`. Internal \
         topics and dead-letter topics always sync. Topic key: `write.caching`.",
    )
    .while_running(),
    key(
        "log.flush.interval.messages",
        Kind::Long(1, i64::MAX),
        Some("9223372036854775807"),
        "With `write.caching=true`: after this many records, the broker syncs a partition before \
         it acknowledges them, so `1` cancels write caching. Other topics sync every append, \
         whatever this value is. Topic key: `flush.messages`.",
    )
    .while_running(),
    key(
        "log.flush.interval.ms",
        Kind::Long(0, i64::MAX),
        None,
        "The longest time in milliseconds that a record stays unflushed. If unset, \
         `log.flush.scheduler.interval.ms` is used. Topic key: `flush.ms`.",
    )
    .while_running(),
    key(
        "log.flush.scheduler.interval.ms",
        Kind::Long(0, i64::MAX),
        Some("9223372036854775807"),
        "Used for `log.flush.interval.ms` when that is unset.",
    ),
    key(
        "log.read.verify.enable",
        Kind::Boolean,
        Some("true"),
        "Odradek only: whether the broker verifies the CRC of batches before a consumer gets them. \
         Consumers that keep up with the last seconds of a partition are not affected.",
    )
    .while_running(),
    key(
        "log.scrub.interval.ms",
        Kind::Long(100, i64::MAX),
        Some("604800000"),
        "Odradek only: how often the broker verifies all its records in the background, and \
         repairs corrupt ones from other replicas. The first scrub begins ten minutes after the \
         start, or after this time if that is shorter.",
    )
    .while_running(),
    key(
        "log.scrub.max.bytes.per.second",
        Kind::Long(0, i64::MAX),
        Some("8388608"),
        "Odradek only: the maximum bytes per second that the scrub reads from the disk. `0` \
         pauses the scrub. Repairs of known corruption have no limit.",
    )
    .while_running(),
    key(
        "log.recovery.flush.interval.ms",
        PERIOD_MS,
        Some("30000"),
        "Odradek only: under load, every partition is flushed in the background at least this \
         often, in milliseconds. A restart after a crash scans only the records written after the \
         last flush.",
    ),
    key(
        "log.recovery.flush.bytes",
        Kind::Long(1, i64::MAX),
        Some("1073741824"),
        "Odradek only: the background flush starts early when all partitions together have this \
         many unflushed bytes, or fewer if flushes are slow. Toward twice this number, producers \
         and followers slow down to the speed of the disk, those of the busiest topics first.",
    ),
    key(
        "log.journal.bytes",
        Kind::Long(0, 16 << 30),
        Some("268435456"),
        "Odradek only: the largest size of the journal, through which all partitions share one \
         fsync. With 0, each partition syncs its own file.",
    ),
    key(
        "log.flush.start.offset.checkpoint.interval.ms",
        POSITIVE,
        Some("60000"),
        "How often the log start offsets are written to their checkpoint file, in milliseconds.",
    ),
    key(
        "replica.high.watermark.checkpoint.interval.ms",
        PERIOD_MS,
        Some("5000"),
        "How often the high watermarks are written to their checkpoint file, in milliseconds.",
    ),
    key(
        "num.recovery.threads.per.data.dir",
        POSITIVE,
        None,
        "How many logs the broker opens and recovers at a time when it starts. If set, it also \
         limits how many logs are created, deleted or reconfigured at a time. By default one for \
         each core, from 2 to 32.",
    )
    .while_running(),
    key(
        "compression.type",
        Kind::Choice(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        Some("producer"),
        "The codec in which batches are stored and sent to consumers. `producer` keeps the codec \
         of each batch. With another value, the leader compresses each batch that arrives in \
         another codec again, and `message.max.bytes` also limits the result. Topic key: \
         `compression.type`.",
    )
    .while_running(),
    key(
        "compression.gzip.level",
        Kind::UnsetOrInt(1, 9),
        Some("-1"),
        "The level for `compression.type=gzip`. `-1` means 6. Topic key: `compression.gzip.level`.",
    )
    .while_running(),
    key(
        "compression.zstd.level",
        Kind::Int(-131_072, 22),
        Some("3"),
        "The level for `compression.type=zstd`. Topic key: `compression.zstd.level`.",
    )
    .while_running(),
];
