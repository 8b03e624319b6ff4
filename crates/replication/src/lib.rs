//! One replica of a partition as a state machine. Events go in, and effects come out. There is no
//! I/O, no lock and no clock here, so `tests/model` can try every order of events.
//!
//! - [`state`]: [`ReplicaState`], with its role, its gate and its permits.
//! - [`assignment`], [`trust`], [`bucket`], [`access`]: the replica in the metadata.
//! - [`leader`], [`follower`]: a leader's rules, and its view of each follower.
//! - [`health`]: records that the disk may have changed or lost.
//! - [`log`]: the facts that the rules read from a log; [`confirmed`]: those of fetched batches.
//! - [`mirrored`]: the batches of a mirror's source; [`batches`]: those that a leader adds.
//! - [`relay`]: the records that reach other racks through the bucket; [`saturation`]: the
//!   producers for which that is too slow.
//! - [`resignation`]: the request with which a replica leaves the ISR.

pub mod access;
pub mod assignment;
pub mod batches;
pub mod bucket;
pub mod confirmed;
pub mod follower;
pub mod health;
pub mod leader;
pub mod log;
pub mod mirrored;
pub mod relay;
pub mod resignation;
pub mod saturation;
pub mod state;
pub mod trust;

pub use state::{
    Effect, LogFailure, ReplicaState,
    gate::{Purpose, Unserved},
};
