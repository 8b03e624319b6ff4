//! Kafka's admin APIs on one broker. `config` has the APIs for configuration.

mod features;
mod log_dir_moves;
mod partitions;
pub(crate) mod topics;
mod unconfigured;
mod views;
