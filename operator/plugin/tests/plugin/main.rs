//! Runs the plugin with a fake `kubectl`. The scenario `plugin` of `tests/e2e` has a real cluster.

#![allow(clippy::unwrap_used)]

mod convert;
mod fake;
mod options;
mod pools;
mod rebalance;
mod recover_quorum;
mod restart;
mod status;
