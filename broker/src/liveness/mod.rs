//! Finds out which brokers are alive, and fences the others.
//!
//! - [`heartbeats`]: on every broker: sends heartbeats to the active controller.
//! - [`fitness`]: on every node: its impairments, and the table of their effects.
//! - [`observer`]: on the active controller: unfences live brokers, and fences dead ones.
//! - [`sessions`]: each broker's last heartbeat, and the session timeouts.
//! - [`life_lines`]: the connections on which heartbeats arrive.
//! - [`probe`]: checks whether a broker is still alive after its connection broke.
//! - [`isolation`]: finds out whether brokers are silent because they cannot reach the controller.
//! - [`reachability`]: on every broker: finds the leaders that this broker cannot reach.
//! - [`staleness`]: on every broker: notices that it was fenced while it got no metadata.
//! - [`leaders`]: on the active controller: replaces such leaders, and restores preferred ones.
//! - [`disks`]: on the active controller: passes on reports about disks, and relieves slow ones.
//! - [`probation`]: how long a broker must serve before its leaders return.
//! - [`predecessor`]: keeps the copy of a log directory from replacing a living broker.
//! - [`times`]: lets the brokers compare their clocks.
//! - [`removals`]: on the active controller: removes brokers permanently.
//! - [`controllers`]: registers controller-only nodes, and fences the silent ones.
//!
//! **Invariant:** a heartbeat counts from the moment it arrives, before the controller makes any
//! decision. So a slow controller never fences a broker that sent its heartbeats in time.
//!
//! If a living broker is fenced by mistake, partitions may be unavailable for a moment, but no
//! record is lost: other brokers refuse its requests because of the new leader epochs.

pub(crate) mod controllers;
pub(crate) mod disks;
pub(crate) mod fitness;
pub(crate) mod heartbeats;
mod isolation;
mod leaders;
pub(crate) mod life_lines;
pub(crate) mod observer;
mod predecessor;
mod probation;
mod probe;
mod reachability;
pub(crate) mod removals;
mod sessions;
pub(crate) mod staleness;
pub(crate) mod times;
