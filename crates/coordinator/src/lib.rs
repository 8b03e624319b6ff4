//! The rules of groups, queues and transactions, as pure state machines. Events and the time go in;
//! answers and records come out. The broker owns the logs, the locks and the timers.
//!
//! - [`kind`]: one group of any kind; [`history`]: why it rebalanced.
//! - [`group`]: a classic group.
//! - [`consumer_group`]: a consumer group or a share group. It uses [`assign`] and [`pattern`].
//! - [`share_partition`]: the records that a share group has in flight in one partition.
//! - [`share_progress`]: the stored part of that state.
//! - [`transaction`]: one transactional id; [`outcome_search`]: how one of its transactions ended.
//! - [`connection_order`]: whether a request of a transactional producer is a delayed one.
//! - [`signs_of_life`]: the same for writes after an abort; [`latest`]: the times of the aborts.

#![expect(
    missing_docs,
    reason = "many fields have the name and meaning of one in Kafka's protocol"
)]

pub mod assign;
pub mod connection_order;
pub mod consumer_group;
pub mod group;
pub mod history;
pub mod kind;
pub mod latest;
pub mod outcome_search;
pub mod pattern;
pub mod share_partition;
pub mod share_progress;
pub mod signs_of_life;
pub mod transaction;
