//! The changes that a leader asks the controller to make to its partition's *pointer*: the metadata
//! record with the partition's log start offset and its objects in the bucket.
//!
//! A broker can commit only a [`Proposal`], and only a [`Change`] makes one. Each change that
//! removes records takes a *permit*, a value that only the responsible check can construct. So a
//! forgotten check does not compile:
//!
//! ```compile_fail
//! let permit = odradek_tier::plan::change::StartPermit(7);
//! ```

use odradek_protocol::messages::alter_tier::{self as wire, PointerChange, RestoreReport, Upload};
use odradek_replication::state::permits::LogStartPermit;

use super::{Leadership, draft::Verified};

/// Allows the bucket to drop the records below an offset. It comes from [retention](super::expiry),
/// or from a replica's permit for its own log start.
#[derive(Debug, PartialEq, Eq)]
pub struct StartPermit(pub(super) i64);

impl From<LogStartPermit> for StartPermit {
    fn from(permit: LogStartPermit) -> Self {
        Self(permit.offset())
    }
}

/// Allows the bucket to drop a partition's backup: a config has ended it, or a new copy follows.
#[derive(Debug, PartialEq, Eq)]
pub struct ForgetPermit(pub(super) ());

/// See the module's documentation.
#[derive(Debug, PartialEq)]
pub enum Change {
    /// Raises the log start offset. Has the bytes of the remaining objects, if they were counted.
    RaiseStart(StartPermit, Option<i64>),
    /// Turns tiering on: replicas may delete uploaded segments.
    Enable(StartPermit),
    /// Turns tiering off: replicas keep their segments.
    Disable(StartPermit),
    /// The partition is no longer backed up, but its tiered records stay.
    ForgetTails(ForgetPermit),
    /// The partition no longer has anything in the bucket.
    Forget(ForgetPermit),
    /// Commits an upload, whose manifest replaces the last one.
    Upload(Verified, Upload),
    /// The backup lacks records below `end`, which were committed at `since_ms` or later.
    Late {
        /// The high watermark.
        end: i64,
        /// In milliseconds since 1970.
        since_ms: i64,
    },
    /// The progress of a restored topic.
    Restore(RestoreReport),
}

/// A change in the form that the controller takes.
#[derive(Debug, Clone)]
pub struct Proposal(PointerChange);

impl From<Proposal> for PointerChange {
    fn from(proposal: Proposal) -> Self {
        proposal.0
    }
}

impl Leadership {
    /// The change of this partition, based on this pointer.
    pub fn propose(&self, change: Change) -> Proposal {
        let of = |kind, offset| PointerChange {
            topic_id: self.pointer.topic_id,
            partition: self.pointer.partition,
            leader_epoch: self.epoch.0,
            sequence: self.pointer.sequence,
            kind,
            offset,
            ..PointerChange::default()
        };
        Proposal(match change {
            Change::RaiseStart(start, bytes) => PointerChange {
                bytes: bytes.unwrap_or(-1),
                ..of(wire::RAISE_START, start.0)
            },
            Change::Enable(start) => of(wire::ENABLE, start.0),
            Change::Disable(start) => of(wire::DISABLE, start.0),
            Change::ForgetTails(_) => of(wire::FORGET_TAILS, 0),
            Change::Forget(_) => of(wire::FORGET, 0),
            Change::Upload(verified, upload) => PointerChange {
                bytes: verified.bytes(),
                upload: Some(upload),
                ..of(wire::UPLOAD, verified.end())
            },
            Change::Late { end, since_ms } => PointerChange {
                since_ms,
                ..of(wire::LATE, end)
            },
            Change::Restore(report) => PointerChange {
                restore: Some(report),
                ..of(wire::RESTORE, 0)
            },
        })
    }
}
