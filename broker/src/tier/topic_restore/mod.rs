//! Restores one topic from the backup into the running cluster, as a new topic. The source is a
//! *restore point*: a metadata snapshot that the bucket keeps, with the records that it names.
//! docs/design/object-storage.md#restore-of-a-topic explains the design.
//!
//! - [`requests`]: answers admin clients' requests about the backup
//! - [`catalog`]: finds a topic in the restore points
//! - [`points`]: reads the restore point that a request selects
//! - [`sources`]: adds the last records of a deleted topic, or a time range
//! - [`sizes`]: estimates the disk space that the restore needs
//! - [`group_offsets`]: reads committed offsets from a restore point
//! - [`leaders`]: drives the restore on each partition's leader
//! - [`segments`], [`tails`]: copy the records of the source into objects of the new topic
//!
//! **Invariant:** all progress is in the metadata, so any leader can continue.

mod catalog;
mod group_offsets;
mod leaders;
mod points;
mod requests;
mod segments;
mod sizes;
mod sources;
mod tails;

use std::ops::Range;

use odradek_protocol::messages::alter_tier::RestoreReport;
use odradek_tier::plan::change::{Change, Proposal};

pub(super) use self::requests::Lookups;
pub(crate) use self::sources::Wanted;
use super::{Tier, led::Led, problems::TierError};

pub(super) async fn run(tier: &Tier) {
    // The simulation must be repeatable.
    tokio::join!(biased; Box::pin(requests::run(tier)), Box::pin(leaders::run(tier)));
}

fn change(led: &Led, report: RestoreReport) -> Proposal {
    led.propose(Change::Restore(report))
}

/// Commits the loss of `offsets`, if there are any. Call this before the copy passes them.
async fn report_loss(tier: &Tier, led: &Led, offsets: Range<i64>) -> Result<(), TierError> {
    if offsets.is_empty() {
        return Ok(());
    }
    let (first, last) = (offsets.start, offsets.end - 1);
    let loss = format!(
        "the offsets {first} to {last} are lost: the backup lacks them, or an object is missing \
         or corrupt"
    );
    tracing::warn!(partition = %led.partition.identity(), "restore: {loss}");
    let report = RestoreReport {
        loss,
        ..Default::default()
    };
    tier.commit_changes(&[change(led, report)]).await
}
