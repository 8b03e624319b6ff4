//! The coordinator of a mirror: the one broker, chosen from the metadata, that creates the mirror's
//! topics, syncs their configs and ACLs from the source cluster, and reports the status. It also
//! runs *promotions*, which end the copying of topics and make them writable. It fetches no
//! records.
//!
//! Its decisions are in [`odradek_mirror::coordinator`].
//!
//! - [`service`]: runs this broker's coordinators, and answers status requests; [`metrics`].
//! - [`context`]: the state that one coordinator's tasks share.
//! - [`observe`]: reads the current offsets from the source and from our leaders.
//! - [`sync`]: copies topics, configs and committed offsets; [`access`]: ACLs and quotas.
//! - [`protections`]: warns if the source is stricter; [`source_rules`]: reads its ACLs and
//!   configs.
//! - [`blank`]: replaces an existing topic that has never had a record.
//! - [`hand_over`]: ends a planned switch, and guards the recopy after a forced one.
//! - [`promoter`]: runs promotions; [`fence`]: stops the source's producers, and is the only code
//!   that changes the source.
//!
//! **Invariant:** two brokers may both think that they coordinate a mirror. The controller checks
//! the precondition of each change, so the stale one does no harm.

mod access;
mod blank;
mod context;
mod fence;
mod hand_over;
mod metrics;
mod observe;
mod promoter;
mod protections;
mod service;
mod source_rules;
mod sync;

use odradek_mirror::coordinator::{
    configs, discovery, findings, lag, observation, ownership, promotion, recopy, status,
};

pub(crate) use context::Parts;
pub(crate) use metrics::MirrorMetrics;
pub(crate) use service::Coordinators;
