//! Uploads the records of the partitions that this broker leads, for tiered storage and the backup.
//!
//! - [`snapshot`]: gathers the facts from which one partition's upload is planned
//! - [`adoption`]: checks that backup objects can become remote segments when tiering is turned on
//! - [`queue`]: schedules the uploads, a few partitions at a time
//! - [`objects`]: one upload of segment objects, with its manifest and its commit
//! - [`repair`]: an upload that replaces lost objects
//! - [`tails`]: the newest records of all partitions, in one object for each interval
//! - [`endings`]: the last records of a deleted topic
//! - [`batches`]: reads and verifies local batches for all uploads
//! - [`freshness`]: the time up to which each partition's backup is complete
//! - [`progress`]: reports that time to the controller, and computes the age of the backup
//!
//! **Invariant:** an uploader never deletes an object, not even its own after a failure. The commit
//! may have succeeded, and only the controller's garbage collection (the *sweep*) can know that.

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
