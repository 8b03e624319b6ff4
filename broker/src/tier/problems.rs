//! The errors of tiered storage and the backup, and the last failure of each background task, which
//! the broker's status shows as a *problem*.
//!
//! Every task retries until it succeeds. So a failure is a state that operators must see, and is
//! logged only when its reason changes.

use std::{collections::BTreeMap, error::Error, sync::Arc};

use odradek_admin_api::bucket::TierProblem;
use odradek_metadata::completeness::Cause;
use odradek_storage::error::{IoError, LogError, ReadError};
use odradek_tier::{plan::draft::Gap, store::StoreError};
use parking_lot::Mutex;

use crate::{
    diagnostics::error_chain::ErrorChain, disk::pool::JobLost, metadata::ChangeError,
    replica::FollowError, telemetry::log_limiter::LogLimiter,
};

/// Why a step was not done.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum TierError {
    /// A leader, a controller or a log has changed meanwhile. The next attempt sees the new state.
    #[error("the state of the cluster has changed")]
    Outdated,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the cluster has a bucket, but this broker has no tier.url. Set it. To let a waiting \
         partition go on without its backup, set remote.log.copy.disable=true on its topic"
    )]
    NoUrl,
    /// The local log cannot be read or written.
    #[error("{}", ErrorChain(&**.0))]
    Log(Arc<dyn Error + Send + Sync>),
    /// A partition, and the offset of its first corrupt record.
    #[error("{0} is corrupt at offset {1}, so the bucket keeps what it has")]
    Damaged(String, i64),
    #[error("cannot write the checkpoint files")]
    Checkpoints,
    #[error(transparent)]
    Gap(#[from] Gap),
    /// With a message that has the remedy.
    #[error("{1}")]
    Refused(Reason, String),
}

/// Why the broker refuses to go on. The status shows the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    BadCredentials,
    Behind(Cause),
    ConfigMismatch,

    FirstBackup,
    NoBackup,
    NoCreateOnly,
    NotConfigured,
    NotOurs,
    ObjectLost,
    OtherCluster,
    OwnerActive,
    PrefixInUse,
    RestoreMismatch,
    Superseded,
    Twin,
    WaitingForBrokers,
}

impl Reason {
    const fn name(self) -> &'static str {
        match self {
            Self::BadCredentials => "BadCredentials",
            Self::Behind(cause) => cause.reason(),
            Self::ConfigMismatch => "ConfigMismatch",
            Self::FirstBackup => "FirstBackup",
            Self::NoBackup => "NoBackup",
            Self::NoCreateOnly => "NoCreateOnly",
            Self::NotConfigured => "NotConfigured",
            Self::NotOurs => "NotOurs",
            Self::ObjectLost => "ObjectLost",
            Self::OtherCluster => "OtherCluster",
            Self::OwnerActive => "OwnerActive",
            Self::PrefixInUse => "PrefixInUse",
            Self::RestoreMismatch => "RestoreMismatch",
            Self::Superseded => "Superseded",
            Self::Twin => "Twin",
            Self::WaitingForBrokers => "WaitingForBrokers",
        }
    }
}

impl TierError {
    /// Whether other partitions would fail in the same way now.
    pub(super) const fn stops_all(&self) -> bool {
        matches!(
            self,
            Self::NoUrl
                | Self::Store(
                    StoreError::Denied(_)
                        | StoreError::Unsupported(_)
                        | StoreError::Misconfigured(_)
                        | StoreError::Failed(_)
                )
        )
    }

    const fn reason(&self) -> Option<&'static str> {
        Some(match self {
            Self::Outdated => return None,
            Self::Store(StoreError::Denied(_)) => "AccessDenied",
            Self::Store(StoreError::Failed(_) | StoreError::Exists(_)) => "Unreachable",
            Self::Store(StoreError::Missing(_) | StoreError::Damaged(_)) => "ObjectLost",
            Self::Store(StoreError::TooNew(_)) => "TooNew",
            Self::Store(StoreError::Archived(_)) => "ObjectArchived",
            Self::Store(StoreError::Unsupported(_)) => "NotSupported",
            Self::Store(StoreError::Misconfigured(_)) => "Misconfigured",
            Self::NoUrl => "NotConfigured",
            Self::Log(_) | Self::Damaged(..) | Self::Checkpoints | Self::Gap(_) => "LogFailed",
            Self::Refused(reason, _) => reason.name(),
        })
    }
}

impl From<ChangeError> for TierError {
    /// The metadata reports its own failures.
    fn from(error: ChangeError) -> Self {
        tracing::debug!(error = %ErrorChain(&error), "cannot change the metadata of the bucket");
        Self::Outdated
    }
}

impl From<JobLost> for TierError {
    fn from(_: JobLost) -> Self {
        Self::Outdated
    }
}

impl From<ReadError> for TierError {
    fn from(error: ReadError) -> Self {
        Self::Log(Arc::new(error))
    }
}

impl From<LogError> for TierError {
    fn from(error: LogError) -> Self {
        Self::Log(Arc::new(error))
    }
}

impl From<IoError> for TierError {
    fn from(error: IoError) -> Self {
        Self::Log(Arc::new(error))
    }
}

impl From<FollowError> for TierError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::EpochOver | FollowError::Closed => Self::Outdated,
            error => Self::Log(Arc::new(error)),
        }
    }
}

/// The background tasks, most fundamental first. The status shows the first one that fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Control,
    Access,
    CatchUp,
    Repair,
    Adoption,
    Uploads,
    Tails,
    Reads,
    Audit,
    Eviction,
    Expiry,
    Sweep,
    Credentials,
    Backup,
    Config,
}

impl Work {
    const fn consequence(self) -> &'static str {
        match self {
            Self::Control | Self::Access => "The cluster cannot use its bucket",
            Self::CatchUp => "Partitions wait for their records from the bucket",
            Self::Repair => "A corrupt log waits for its records from the bucket",
            Self::Config => "The nodes disagree about the bucket",
            Self::Adoption => "A topic cannot be tiered yet",
            Self::Uploads => "Segments are not uploaded",
            Self::Tails => "The newest records are not backed up",
            Self::Reads => "Tiered records cannot be read",
            Self::Audit => "The backup may be incomplete",
            Self::Eviction => "Uploaded segments stay on the disk",
            Self::Expiry => "Tiered records do not expire",
            Self::Credentials => {
                "The broker keeps its old credentials, and its next start would fail"
            }
            Self::Backup => "The backup is behind",
            Self::Sweep => "Unused objects are not deleted",
        }
    }
}

/// The last failure of each kind of work that has not succeeded since.
#[derive(Debug, Default)]
pub(super) struct Problems {
    failures: Mutex<BTreeMap<Work, TierProblem>>,
    lines: LogLimiter,
}

impl Problems {
    /// Records a result. Returns whether it is a failure that operators should see.
    pub(super) fn note<T>(&self, work: Work, result: &Result<T, TierError>) -> bool {
        let Err(error) = result else {
            self.clear(work);
            return false;
        };
        let Some(reason) = error.reason() else {
            return false;
        };
        let message = format!("{}: {error}", work.consequence());
        let problem = TierProblem {
            reason: reason.to_owned(),
            message,
        };
        let before = self.failures.lock().insert(work, problem.clone());
        if before.is_none_or(|before| before.reason != reason)
            && let Some(left_out) = self.lines.permit()
        {
            tracing::warn!(reason, "{}{left_out}", problem.message);
        }
        true
    }

    /// Forgets the failure of work that has succeeded, or is no longer needed.
    pub(super) fn clear(&self, work: Work) {
        let mut failures = self.failures.lock();
        if failures.remove(&work).is_some() && failures.is_empty() && self.lines.permit().is_some()
        {
            tracing::info!("the bucket has no problem any more");
        }
    }

    /// Whether any work fails for this reason.
    pub(super) fn has(&self, reason: Reason) -> bool {
        self.failures
            .lock()
            .values()
            .any(|it| it.reason == reason.name())
    }

    /// The failure of the most fundamental task.
    pub(super) fn first(&self) -> Option<TierProblem> {
        self.failures.lock().values().next().cloned()
    }
}
