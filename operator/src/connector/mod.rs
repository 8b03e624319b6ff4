//! Reconciles the KafkaConnectors of one KafkaConnect together, with one list from its workers.
//!
//! - `reconcile`: the steps, in their order
//! - [`config`]: the config that a KafkaConnector asks for, and its mistakes
//! - `copies`: the values of Secrets, as files in the workers' pods
//! - `plan`: how a connector differs from its KafkaConnector
//! - `changes`: sends the changes, and remembers their outcomes
//! - `missing_topics`: the source tasks that wait for a topic
//! - `status`: the status of a KafkaConnector
//!
//! Invariants:
//! - The operator changes and deletes only connectors whose config names this KafkaConnect.
//! - No value of a Secret is in a config, a status, an event or a log line.
//! - A connector whose config on the workers has a Secret that is not allowed is stopped.
//! - A connector that fails or hangs holds up no other one.

mod changes;
pub mod config;
mod copies;
mod missing_topics;
mod plan;
mod reconcile;
mod status;

pub use self::reconcile::{Memory, Pass, without_workers};
