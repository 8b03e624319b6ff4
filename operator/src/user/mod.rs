//! Reconciles the KafkaUsers of one cluster together.
//!
//! - `reconcile`: the steps, in their order
//! - `names`: the name of a user on the brokers
//! - `tenant`: the names and ACLs that a user of another namespace may have
//! - `budget`: the quotas and denials that follow from the budget of a namespace
//! - `ledger`: which KafkaUser owns which account of the brokers
//! - `departures`, `retention`: the accounts and passwords that outlive their KafkaUsers
//! - `password`: the password in a Secret of the user's own
//! - `credentials`: the entries of the Secret that the operator writes
//! - `secret`: the metadata and the ownership of that Secret
//! - `store`: reads and writes both Secrets
//! - `plan`: how an account differs from its KafkaUser
//! - `inputs`: notices changes of objects that the operator does not watch
//! - `status`, `error`: the conditions of a user
//!
//! Invariant: an account and its owner are in the ledger before credentials for it are in a Secret,
//! and a password is in its Secret before the brokers learn of it. So the operator may be killed
//! after any write.

mod budget;
mod credentials;
mod departures;
mod error;
mod inputs;
mod ledger;
mod names;
mod password;
mod plan;
mod reconcile;
mod retention;
mod secret;
mod status;
mod store;
mod tenant;

use std::time::Duration;

pub(crate) use self::{
    credentials::PROPERTIES, ledger::principals, names::prefix, tenant::CONNECT_LEADER,
};
pub use self::{
    departures::Departures,
    error::UserError,
    inputs::Inputs,
    reconcile::{Reconciled, Users, reconcile},
    retention::USERS_DESCRIBED,
    status::{after_patience, is_ready, tell, tell_failure, waiting_for},
};

/// The longest time until the operator notices that somebody has changed an account.
pub const REFRESH: Duration = Duration::from_mins(10);
/// The most requests to the API server that run at the same time.
const CONCURRENCY: usize = 8;
