//! Serves fetch requests: tracks the partitions of each session, and finds the records to send.
//!
//! In the order a request passes through:
//! - [`session`]: incremental fetch sessions (KIP-227)
//! - [`subscription`]: the partitions a session follows
//! - [`interest`]: the partitions that changed; long polls wait here
//! - [`reading`]: the result for one partition; [`checks`]: whether the reader gets records
//! - [`lookup`]: finds them; [`verification`]: checks their batches
//! - [`relayed`]: sends a follower to the bucket for new records
//! - [`moved`]: sends a follower past the tiered records
//! - [`nearest`]: whether a consumer should read elsewhere (KIP-392)
//! - [`pass`]: the results of one fetch, and whether they are enough
//! - [`scratch`], [`timer`]: the lists and the timer that the fetches of a session reuse
//!
//! **Invariant:** the cost of a fetch depends on the number of changed partitions, not on the size
//! of the session. A response refers to file ranges, and holds no records.

pub(crate) mod checks;
pub(crate) mod interest;
mod lookup;
mod moved;
pub(crate) mod nearest;
pub(crate) mod pass;
pub(crate) mod reading;
pub(crate) mod relayed;
pub(crate) mod scratch;
pub(crate) mod session;
pub(crate) mod subscription;
mod timer;
mod verification;

pub(crate) use session::{SessionCache, SessionId};
