//! The decisions of a mirror's coordinator, without I/O. The coordinator is the one broker that
//! creates the mirror's topics, runs its promotions and reports its status. A promotion ends the
//! copying of a topic, and makes it writable.
//!
//! - [`observation`]: the input, a snapshot of the source cluster, our leaders and our metadata.
//! - [`discovery`]: which source topics get a copy; [`configs`]: the config changes of a copy.
//! - [`ownership`]: which of two clusters that mirror each other owns a topic or a rule.
//! - [`promotion`]: the next step of a promotion, or its blockers.
//! - [`fence`]: the ACL that stops the source's producers during a promotion.
//! - [`recopy`]: whether a topic may be deleted and copied again.
//! - [`status`], with [`findings`] and [`lag`]: the status that a user sees.

pub mod configs;
pub mod discovery;
pub mod fence;
pub mod findings;
pub mod lag;
pub mod observation;
pub mod ownership;
pub mod promotion;
pub mod recopy;
pub mod status;
#[cfg(test)]
mod tests;
