//! The configuration of topics, groups, brokers and loggers.
//!
//! Beside the handlers:
//! - [`config_resource`]: the thing that a request names; [`effective_config`]: its values.
//! - [`dead_letters`]: checks a group's dead-letter topic, and records who has set it.
//! - [`own_listeners`]: finds the changes that this broker must check before it forwards them.

pub(super) mod alter_configs;
pub(super) mod broker_loggers;
pub(super) mod config_resource;
mod dead_letters;
pub(super) mod describe_configs;
pub(super) mod effective_config;
pub(super) mod incremental_alter_configs;
pub(super) mod list_config_resources;
pub(super) mod own_listeners;
