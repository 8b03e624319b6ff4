//! Plans the reassignments that balance disk use and traffic
//! (docs/design/replication.md#balance-by-load).
//!
//! - `cluster`: the input, and each broker before and after a plan
//! - `figures`: decides whether enough was measured
//! - `layout`: the load of each broker, while a plan is being made
//! - `search`: chooses the reassignments
//!
//! A broker's *share* of the data follows the size of its disk, and its share of the traffic
//! follows its weight.
//!
//! **Invariants:**
//! - Only open brokers give and take. No partition's spread over racks gets worse.
//! - No replica and no leadership enters or leaves a rack of its topic's `leader.racks`.
//! - The reassignments fit the disks in any order ([`space`](crate::space)).
//! - A plan is empty unless it clearly relieves a broker that is above the tolerance.
//! - After a plan is carried out, the next plan is empty, unless it needs the freed disk space.

mod cluster;
mod figures;
mod layout;
mod search;

pub use cluster::{Broker, Change, Cluster, Partition, Traffic, Usage};
pub use figures::Unmeasured;

use crate::moves::Move;

/// The figures to balance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum By {
    /// Disk use and traffic.
    #[default]
    Load,
    /// Only disk use.
    Disk,
    /// Only the bytes per second that brokers receive and send.
    Traffic,
}

/// The goal and the limits of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The figures to balance.
    pub by: By,
    /// Whether nothing may be copied.
    pub leaders_only: bool,
    /// How far a broker may be above its share. 0 counts as 1.
    pub tolerance_percent: u32,
    /// No reassignment fills a disk further than this, or than
    /// [`PERCENT_MAX`](crate::space::PERCENT_MAX).
    pub disk_percent_max: u32,
    /// The smallest share of data. So nothing moves in a cluster that is nearly empty.
    pub bytes_min: u64,
    /// The smallest share of traffic, in bytes per second.
    pub traffic_min: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            by: By::Load,
            leaders_only: false,
            tolerance_percent: 10,
            disk_percent_max: 80,
            bytes_min: 1_000_000,
            traffic_min: 10_000,
        }
    }
}

/// Returns the reassignments, sorted by topic and partition. The order of the input does not
/// matter.
pub fn plan(cluster: &Cluster, options: Options) -> Result<Vec<Move<'_>>, Unmeasured> {
    let mut layout = layout::Layout::new(cluster, options)?;
    search::balance(&mut layout, options);
    Ok(layout.into_moves())
}

/// The open brokers that are still above the tolerance after `moves`.
pub fn overloaded(
    cluster: &Cluster,
    moves: &[Move<'_>],
    options: Options,
) -> Result<Vec<i32>, Unmeasured> {
    let after = cluster.after(moves);
    let layout = layout::Layout::new(&after, options)?;
    let limit = 1.0 + options.tolerance();
    let above = layout.hosts.iter().filter(|it| limit < it.peak());
    Ok(above.map(|it| it.id).collect())
}

impl Options {
    fn tolerance(self) -> f64 {
        f64::from(self.tolerance_percent.max(1)) / 100.0
    }
}
