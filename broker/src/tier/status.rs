//! The status and the metrics of tiered storage and the backup, for `/v1/broker` and `/metrics`:
//! the state, the current problem, the age of the backup, sizes and the upload lag.

use odradek_admin_api::bucket::DeletionStatus;
use odradek_admin_api::bucket::RestoreReport;
use odradek_admin_api::bucket::TierProblem;
use odradek_admin_api::bucket::TierState;
use odradek_admin_api::bucket::TierStatus;
use odradek_metadata::Phase;
use odradek_tier::plan::Uploads;
use prometheus_client::{metrics::counter::Counter, registry::Registry};

use super::{
    Tier,
    problems::{Reason, TierError, Work},
};
use crate::diagnostics::gauge::Gauge;

/// The counters of the work on the bucket.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) uploaded_bytes: Counter,
    pub(super) downloaded_bytes: Counter,
    pub(super) deleted_objects: Counter,
    failures: Counter,
}

impl Counters {
    /// A broker without a bucket has no `registry` for them.
    pub(super) fn new(registry: Option<&mut Registry>) -> Self {
        let counters = Self::default();
        let Some(registry) = registry else {
            return counters;
        };
        registry.register(
            "odradek_tier_uploaded_bytes",
            "Bytes of segment objects and tails that were written to the bucket",
            counters.uploaded_bytes.clone(),
        );
        registry.register(
            "odradek_tier_downloaded_bytes",
            "Bytes of records that were read from the bucket",
            counters.downloaded_bytes.clone(),
        );
        registry.register(
            "odradek_tier_deleted_objects",
            "Unused objects that this broker deleted as the controller",
            counters.deleted_objects.clone(),
        );
        registry.register(
            "odradek_tier_failures",
            "Uploads, downloads and other work on the bucket that failed, and is repeated",
            counters.failures.clone(),
        );
        counters
    }
}

impl Tier {
    /// Records the result of a background task, for the status, the metrics and the log.
    pub(super) fn note<T>(&self, work: Work, result: &Result<T, TierError>) {
        if self.problems.note(work, result) {
            self.counters.failures.inc();
        }
    }

    /// Fails if the restore of a topic is stuck, or if the cluster's restore has not followed this
    /// broker's config.
    pub(super) fn check_restores(&self) -> Result<(), TierError> {
        let image = self.metadata.image();
        // Both matter only during the hold, the time after a restore in which retention is
        // suspended.
        let Some(claim) = image.tier.bucket().filter(|it| !it.holds.is_empty()) else {
            return Ok(());
        };
        if let (Some(wanted), Some(done)) = (&self.config.tier.restore, &claim.restore)
            && (wanted.time_ms.is_some_and(|it| it < done.created_ms)
                || wanted.checkpoint.is_some_and(|it| it != done.checkpoint)
                || wanted.is_rehearsal != done.is_rehearsal)
        {
            let message = format!(
                "the controller has restored checkpoint {}, but this broker has other \
                 tier.restore.* keys. Set the same on all brokers, and restore onto empty disks",
                done.checkpoint
            );
            return Err(TierError::Refused(Reason::RestoreMismatch, message));
        }
        let copying = image.tier.pointers().filter(|it| it.is_copying());
        let stuck = copying
            .filter_map(|it| it.origin.as_ref())
            .find(|it| !it.problem.is_empty());
        stuck.map_or(Ok(()), |it| {
            let message = format!(
                "the restore of the topic {} waits: run restore-topic to see why",
                it.name
            );
            Err(TierError::Refused(Reason::FirstBackup, message))
        })
    }

    /// `None` if this broker has no bucket, and no partition needs one. Does not block.
    pub(crate) fn status(&self) -> Option<TierStatus> {
        let image = self.metadata.image();
        let config = &self.config.tier;
        let claim = image.tier.bucket();
        if self.bucket.is_none() && !image.tier.is_in_use() {
            return None;
        }
        let shown = |text: &str| self.config.settings.mask().apply(text).into_owned();
        // A backup that was never complete has no age.
        let has_backup = claim.is_some_and(|it| {
            0 <= it.checkpoint_revision && 0 < it.complete_ms && self.knows_time(it)
        });
        let is_backed_up = self.is_backed_up();
        let restore = claim
            .filter(|it| it.phase() != Phase::Restoring)
            .and_then(|it| it.restore.as_ref());
        let mut status = TierStatus {
            url: config
                .store
                .as_ref()
                .map_or_else(String::new, |it| shown(&it.url)),
            state: match image.tier.phase() {
                _ if self.is_restoring() => TierState::Restoring,
                None | Some(Phase::Claiming | Phase::Restoring) => TierState::Claiming,
                Some(Phase::Owner) => TierState::Active,
                Some(Phase::Rehearsal) => TierState::Rehearsal,
                Some(Phase::Superseded | Phase::Twin) => TierState::Fenced,
            },
            problem: self.problems.first().map(|it| TierProblem {
                message: shown(&it.message),
                ..it
            }),
            backup_enabled: is_backed_up,
            backup_age_ms: (is_backed_up && has_backup)
                .then(|| self.backup_age().as_millis() as u64),
            backup_interval_ms: config.interval.as_millis() as u64,
            checkpoint: claim.map_or(0, |it| it.checkpoint),
            restore: restore.map(|it| RestoreReport {
                cluster_id: it.cluster_id.clone(),
                checkpoint: it.checkpoint,
                created_ms: it.created_ms,
                complete_ms: Some(it.complete_ms).filter(|it| 0 < *it),
                topics: it.topics,
                partitions: it.partitions,
                notes: it.notes.clone(),
            }),
            deletion: self.deletion_status(),
            ..TierStatus::default()
        };
        self.add_sizes(&mut status);
        Some(status)
    }

    /// Whether this broker is meant to back its partitions up.
    fn is_backed_up(&self) -> bool {
        let is_rehearsal = self.metadata.image().tier.phase() == Some(Phase::Rehearsal);
        self.bucket.is_some() && self.config.tier.is_backup_enabled && !is_rehearsal
    }

    fn add_sizes(&self, status: &mut TierStatus) {
        for led in self.all_led() {
            let view = led.partition.view();
            let pointer = &led.pointer;
            let in_bucket = pointer.bytes as u64;
            let local_start = view.local_start().0;
            status.partitions_restoring += usize::from(led.is_catching_up);
            status.local_bytes += view.size_bytes();
            status.bucket_bytes += in_bucket;
            if view.log_start_offset() < local_start {
                let in_both = view.estimate_bytes(local_start, pointer.end);
                status.tiered_bytes += in_bucket.saturating_sub(in_both);
            }
            let lag = led.partition.config().tiering.copy_lag;
            let is_prompt = lag.ms == Some(0) || lag.bytes == Some(0);
            let wanted_end = match led.uploads {
                Uploads::All if status.backup_enabled => led.partition.high_watermark(),
                // A segment that `remote.copy.lag.*` delays is not behind.
                Uploads::OnlyTiered if led.wants_tiering && is_prompt => view.closed_end(),
                _ => 0,
            };
            status.upload_lag_bytes += view.estimate_bytes(pointer.backup_end(), wanted_end);
        }
    }

    /// The values for `/metrics`; none without a bucket.
    pub(crate) fn gauges(&self) -> Vec<Gauge> {
        let Some(status) = self.status() else {
            return Vec::new();
        };
        let mut gauges = vec![
            Gauge {
                name: "odradek_tier_problem",
                help: "1 if work on the bucket fails; /v1/broker has the reason",
                value: u64::from(status.problem.is_some()),
            },
            Gauge {
                name: "odradek_tier_local_bytes",
                help: "Bytes of the led partitions on this broker's disk",
                value: status.local_bytes,
            },
            Gauge {
                name: "odradek_tier_remote_bytes",
                help: "Bytes of the led partitions that are only in the bucket; an estimate",
                value: status.tiered_bytes,
            },
            Gauge {
                name: "odradek_tier_bucket_bytes",
                help: "Bytes of the led partitions in segment objects, tiered or as a backup",
                value: status.bucket_bytes,
            },
            Gauge {
                name: "odradek_tier_upload_lag_bytes",
                help: "Bytes of the led partitions that wait for their upload; an estimate",
                value: status.upload_lag_bytes,
            },
            Gauge {
                name: "odradek_tier_restoring_partitions",
                help: "Partitions that do not serve until they have their records from the bucket",
                value: status.partitions_restoring as u64,
            },
            Gauge {
                name: "odradek_tier_cache_bytes",
                help: "Memory with records that were read from the bucket",
                value: self.replicas.cold().used_bytes(),
            },
        ];
        gauges.extend(deletion_gauges(&status.deletion));

        if status.backup_enabled {
            gauges.push(Gauge {
                name: "odradek_backup_age_seconds",
                help: "A disaster would lose this many seconds of records, offsets and metadata",
                value: self.backup_age().as_secs(),
            });
            gauges.push(Gauge {
                name: "odradek_backup_interval_seconds",
                help: "The value of tier.backup.interval.ms, rounded up to seconds",
                value: status.backup_interval_ms.div_ceil(1000),
            });
        }
        gauges
    }
}

fn deletion_gauges(deletion: &DeletionStatus) -> [Gauge; 2] {
    [
        Gauge {
            name: "odradek_tier_deletion_paused",
            help: "1 while deletion in the bucket is paused",
            value: u64::from(deletion.paused),
        },
        Gauge {
            name: "odradek_tier_restore_holds",
            help: "Recent restores whose records are exempt from retention",
            value: deletion.holds.len() as u64,
        },
    ]
}
