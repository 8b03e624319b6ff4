//! The coordinator of a mirror: one broker, chosen from the metadata, does all but the fetching.
//!
//! Its decisions are in [`odradek_mirror::coordinator`].
//!
//! - [`service`]: runs the coordinators of this broker, and answers requests; [`metrics`].
//! - [`context`]: the state of one coordinator, and its way to other brokers.
//! - [`observe`]: asks the source and our leaders.
//! - [`sync`]: copies topics, configs and group offsets; [`access`]: ACLs and quotas.
//! - [`protections`]: the restrictions that cannot be copied; [`source_rules`]: reads the source's.
//! - [`blank`]: replaces a topic that has never had a record.
//! - [`promoter`]: carries out promotions; [`fence`]: the only code that changes the source.
//!
//! **Invariant:** two brokers may both think that they coordinate a mirror. The controller checks
//! the precondition of each change, so the stale one does no harm.

mod access;
mod blank;
mod context;
mod fence;
mod metrics;
mod observe;
mod promoter;
mod protections;
mod service;
mod source_rules;
mod sync;

use odradek_mirror::coordinator::{
    configs, discovery, findings, lag, observation, promotion, recopy, status,
};

pub(crate) use context::Parts;
pub(crate) use metrics::MirrorMetrics;
pub(crate) use service::Coordinators;
