//! Copies the records of the led partitions to the bucket.
//!
//! - [`snapshot`]: the facts from which the plan for one partition is made
//! - [`adoption`]: checks a backup copy before it becomes a history
//! - [`queue`]: runs these steps, a few partitions at a time
//! - [`objects`]: one upload of segment objects, with its manifest and its commit
//! - [`repair`]: an upload that replaces lost objects
//! - [`tails`]: the newest records of all partitions, in one object for each interval
//! - [`endings`]: the last records of a deleted topic
//! - [`batches`]: reads and verifies local batches for both
//! - [`freshness`]: up to when each partition is complete
//! - [`progress`]: reports that, and tells the age of the backup
//!
//! **Invariant:** an uploader never deletes an object, not even its own after a failure. The commit
//! may have succeeded, and only the sweeper can know that.

mod adoption;
mod batches;
mod endings;
pub(super) mod freshness;
pub(super) mod objects;

pub(super) mod progress;
mod queue;
pub(super) mod repair;
mod snapshot;
pub(super) mod tails;

use std::sync::Arc;

use super::Tier;

pub(super) async fn run(tier: &Arc<Tier>) {
    // The simulation must be repeatable.
    tokio::join!(
        biased;
        tails::run(tier),
        queue::run(tier),
        endings::run(tier),
        progress::watch(tier),
    );
}
