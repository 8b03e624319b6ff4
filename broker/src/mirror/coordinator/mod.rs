//! The coordinator of a mirror: one broker, chosen from the metadata, does all but the fetching.
//!
//! Pure:
//! - [`observation`]: the source, our leaders and the metadata at one time.
//! - [`discovery`]: the fate of each topic of the source; [`configs`]: the configs of a copy.
//! - [`promotion`]: the next step of a promotion, or its blockers.
//! - [`recopy`]: whether a topic may be deleted for a new copy.
//! - [`status`], with [`findings`] and [`lag`]: the description of a mirror.
//!
//! With I/O:
//! - [`service`]: runs the coordinators of this broker, and answers requests; [`metrics`].
//! - [`context`]: the state of one coordinator, and its way to other brokers.
//! - [`observe`]: asks the source and our leaders.
//! - [`sync`]: copies topics, configs and group offsets; [`access`]: ACLs and quotas.
//! - [`promoter`]: carries out promotions; [`fence`]: the only code that changes the source.
//!
//! **Invariant:** two brokers may both think that they coordinate a mirror. The controller checks
//! the precondition of each change, so the stale one does no harm.

mod access;
mod configs;
mod context;
mod discovery;
mod fence;
mod findings;
mod lag;
mod metrics;
mod observation;
mod observe;
mod promoter;
mod promotion;
mod recopy;
mod service;
mod status;
mod sync;
#[cfg(test)]
mod tests;

pub(crate) use context::Parts;
pub(crate) use metrics::MirrorMetrics;
pub(crate) use service::Coordinators;
