//! Small types with which every module reports to [`telemetry`](crate::telemetry).
//!
//! - [`error_chain`]: an error and its causes in one line.
//! - [`gauge`]: a metric that is read for each scrape.

pub(crate) mod error_chain;
pub(crate) mod gauge;
