//! Leaders commit the [starts](crate::log_start) of their logs.
//!
//! **Invariant:** only the present leader moves a start, so each later leader knows it when it is
//! elected.

use super::partition_edits::PartitionEdits;
use crate::{image::MetadataImage, log_start::LogStartChange, records::Record};

/// Applies the changes, except those of earlier leaders and of deleted partitions.
pub fn raise_log_starts(image: &MetadataImage, changes: &[LogStartChange]) -> Vec<Record> {
    let mut edits = PartitionEdits::of(image);
    for change in changes {
        edits.edit(change.topic_id, change.partition, |partition| {
            let is_of_leader = partition.leader_epoch.0 == change.start.leader_epoch;
            if is_of_leader && !partition.log_start.covers(&change.start) {
                partition.log_start = change.start.clone();
            }
        });
    }
    edits.records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::sample_cluster::{Cluster, TOPIC},
        log_start::LogStart,
    };

    /// Returns the committed start afterwards.
    fn raise(cluster: &mut Cluster, offset: i64, leader_epoch: i32) -> (i64, i32) {
        let change = LogStartChange {
            topic_id: TOPIC,
            partition: 0,
            start: LogStart {
                offset,
                leader_epoch,
            },
        };
        cluster.commit(raise_log_starts(&cluster.image, &[change]));
        let start = &cluster.partition(0).log_start;
        (start.offset, start.leader_epoch)
    }

    #[test]
    fn only_the_leader_raises_the_start_and_an_election_keeps_it() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        assert_eq!(raise(&mut cluster, 60, 0), (60, 0));
        assert_eq!(raise(&mut cluster, 50, 0), (60, 0));
        cluster.fence(1);
        assert_eq!(raise(&mut cluster, 70, 0), (60, 0));
        assert_eq!(raise(&mut cluster, 45, 1), (45, 1));
    }
}
