//! The decisions of a mirror's coordinator.
//!
//! - [`observation`]: the source, our leaders and the metadata at one time.
//! - [`discovery`]: the fate of each topic of the source; [`configs`]: the configs of a copy.
//! - [`promotion`]: the next step of a promotion, or its blockers; [`fence`]: its ACL.
//! - [`recopy`]: whether a topic may be deleted for a new copy.
//! - [`status`], with [`findings`] and [`lag`]: the description of a mirror.

pub mod configs;
pub mod discovery;
pub mod fence;
pub mod findings;
pub mod lag;
pub mod observation;
pub mod promotion;
pub mod recopy;
pub mod status;
#[cfg(test)]
mod tests;
