//! Brokers settle and report the [losses](crate::loss) of partitions, and people dismiss them.
//!
//! **Invariant:** a repeated change does nothing.

use super::partition_edits::PartitionEdits;
use crate::{
    image::MetadataImage,
    loss::{self, Loss, LossChange, LossStep},
    records::Record,
};

/// Applies the changes, except for deleted partitions.
pub fn change_losses(image: &MetadataImage, changes: &[LossChange]) -> Vec<Record> {
    let mut edits = PartitionEdits::of(image);
    for change in changes {
        edits.edit(change.topic_id, change.partition, |partition| {
            apply(&mut partition.losses, change.step, &change.loss);
            loss::keep_few(&mut partition.losses);
        });
    }
    edits.records
}

fn apply(losses: &mut Vec<Loss>, step: LossStep, told: &Loss) {
    let is_pending = |it: &Loss| !it.is_settled() && it.leader_epoch == told.leader_epoch;
    match step {
        LossStep::Withdraw => losses.retain(|it| !is_pending(it)),
        LossStep::Settle => {
            if let Some(at) = losses.iter().position(is_pending) {
                let mut settled = told.clone();
                settled.absorb(&losses[at]);
                // A partition without new records needs only one report for all its power losses.
                let before = at.checked_sub(1).map(|it| &losses[it]);
                let same = before
                    .filter(|it| (it.cause, it.first_offset) == (told.cause, told.first_offset));
                if let Some(same) = same.filter(|it| !it.is_dismissed) {
                    settled.absorb(same);
                }
                losses.splice(at - usize::from(same.is_some())..=at, [settled]);
            }
        }
        LossStep::Found => found(losses, told),
        LossStep::Dismiss => {
            for seen in losses
                .iter_mut()
                .filter(|it| *it == told && it.is_settled())
            {
                seen.is_dismissed = true;
            }
        }
    }
}

/// Several replicas find the same loss. A dismissed report returns only if it grows.
fn found(losses: &mut Vec<Loss>, told: &Loss) {
    let is_same = |it: &&mut Loss| {
        it.cause == told.cause
            && match (told.reuses_offsets(), told.epoch_start) {
                // A follower has dropped records because of the last such election.
                (true, ..0) => true,
                (true, _) => it.leader_epoch == told.leader_epoch,
                (false, _) => {
                    it.first_offset <= told.committed_end && told.first_offset <= it.committed_end
                }
            }
    };
    match losses.iter_mut().rfind(is_same) {
        Some(known) if known.is_settled() => {
            let before = known.clone();
            known.absorb(told);
            known.is_dismissed &= *known == before;
        }
        Some(pending) => pending.committed_end = pending.committed_end.max(told.committed_end),
        None if told.reuses_offsets() && told.epoch_start < 0 => {}
        None => losses.push(told.clone()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::{
        decide::{
            log_comparison::LogComparison,
            sample_cluster::{Cluster, TOPIC, log},
        },
        loss::Cause,
    };

    fn change(cluster: &mut Cluster, step: LossStep, loss: Loss) -> usize {
        let change = LossChange {
            topic_id: TOPIC,
            partition: 0,
            step,
            loss,
        };
        let records = change_losses(&cluster.image, &[change]);
        let count = records.len();
        cluster.commit(records);
        count
    }

    /// These brokers return with 100 records, and report this high watermark.
    fn power_loss(cluster: &mut Cluster, brokers: &[i32], high_watermark: i64, is_synced: bool) {
        cluster.fence_all(&[1, 2, 3]);
        for broker in brokers {
            cluster.restart_without_page_cache(*broker);
        }
        for broker in brokers {
            cluster.unfence(*broker);
            let log = log(&[(0, 0)], 100, high_watermark);
            cluster.report_synced_log(0, *broker, log, is_synced);
        }
    }

    fn settle(cluster: &mut Cluster, first_offset: i64) -> usize {
        let pending = cluster.partition(0).losses.last().unwrap().clone();
        let loss = Loss {
            epoch_start: first_offset,
            first_offset,
            ..pending
        };
        change(cluster, LossStep::Settle, loss)
    }

    #[test]
    fn a_high_watermark_above_every_log_is_reported_until_a_person_has_seen_it() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        power_loss(&mut cluster, &[1, 2, 3], 1100, false);
        let pending = cluster.partition(0).losses[0].clone();
        assert_eq!(pending.leader_epoch, cluster.partition(0).leader_epoch.0);
        assert_eq!(
            [settle(&mut cluster, 100), settle(&mut cluster, 100)],
            [1, 0]
        );
        cluster.report(0, &[1, 2, 3]);
        let report = cluster.partition(0).losses[0].clone();
        assert_eq!(report.records(), 1000);
        assert!(
            report
                .to_string()
                .starts_with("offsets 100 to 1099 are lost")
        );
        assert_eq!(change(&mut cluster, LossStep::Dismiss, pending), 0);
        assert_eq!(change(&mut cluster, LossStep::Dismiss, report), 1);
        assert!(cluster.partition(0).losses[0].is_dismissed);
    }

    #[test]
    fn many_power_losses_leave_few_reports_that_cover_all() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        for round in 0..60 {
            power_loss(&mut cluster, &[1, 2, 3], 0, false);
            settle(&mut cluster, 100 + round / 2);
            cluster.report(0, &[1, 2, 3]);
        }
        let losses = &cluster.partition(0).losses;
        assert!(losses.len() <= 16 && losses.iter().all(|it| it.records() == 0));
        assert_eq!(
            [losses[0].first_offset, losses.last().unwrap().first_offset],
            [100, 129]
        );
    }

    #[test]
    fn later_losses_neither_drop_nor_move_a_dismissed_one() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        let mut first = None;
        for first_offset in [100].into_iter().chain(1600..1640) {
            power_loss(&mut cluster, &[1, 2, 3], 0, false);
            settle(&mut cluster, first_offset);
            cluster.report(0, &[1, 2, 3]);
            let report = cluster.partition(0).losses.last().unwrap().clone();
            change(&mut cluster, LossStep::Dismiss, report);
            let oldest = cluster.partition(0).losses[0].clone();
            assert_eq!(first.get_or_insert_with(|| oldest.clone()), &oldest);
        }
    }

    #[test]
    fn enough_synced_replicas_lead_without_the_third_and_lose_nothing() {
        for (brokers, is_synced, leads) in [
            (&[1, 2][..], true, true),
            (&[1], true, false),
            (&[1, 2], false, false),
        ] {
            let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
            cluster.fence(3);
            power_loss(&mut cluster, brokers, 100, is_synced);
            let partition = cluster.partition(0);
            assert_eq!(
                partition.leader.is_some(),
                leads,
                "{brokers:?}, {is_synced}"
            );
            assert_eq!(partition.recovery().unverified.len(), usize::from(leads));
            assert_eq!(partition.losses, []);
        }
    }

    #[test]
    fn any_two_synced_replicas_lead_after_power_losses_one_after_the_other() {
        for (returned, leader) in [([1, 2], 2), ([1, 3], 3), ([2, 3], 3)] {
            let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
            for broker in [1, 2, 3] {
                cluster.fence(broker);
            }
            for broker in returned {
                cluster.restart_without_page_cache(broker);
            }
            for broker in returned {
                cluster.unfence(broker);
                let end = if broker == 1 { 50 } else { 100 };
                cluster.report_synced_log(0, broker, log(&[(0, 0)], end, 50), true);
            }
            assert_eq!(cluster.state(0).0, Some(leader), "{returned:?}");
            assert_eq!(cluster.partition(0).losses, []);
        }
    }

    #[test]
    fn a_synced_replica_that_lacks_committed_records_proves_nothing() {
        for (last_end, losses) in [(120, 0), (50, 1)] {
            let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
            cluster.fence(1);
            cluster.fence_all(&[2, 3]);
            for (broker, end) in [(1, 100), (2, 50), (3, last_end)] {
                assert_eq!(cluster.partition(0).leader, None, "before broker {broker}");
                cluster.restart_without_page_cache(broker);
                cluster.unfence(broker);
                cluster.report_synced_log(0, broker, log(&[(0, 0)], end, end), true);
            }
            assert!(cluster.partition(0).leader.is_some());
            assert_eq!(cluster.partition(0).losses.len(), losses);
        }
    }

    #[test]
    fn a_new_disk_or_folder_confirms_no_synced_replica() {
        for is_new_folder in [false, true] {
            let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
            cluster.fence_all(&[1, 2, 3]);
            if is_new_folder {
                cluster.restart_without_page_cache(1);
            } else {
                cluster.restart_without_disk(1);
            }
            cluster.restart_without_page_cache(2);
            for (broker, log) in [(1, log(&[], 0, 0)), (2, log(&[(0, 0)], 100, 0))] {
                cluster.unfence(broker);
                cluster.report_synced_log(0, broker, log, broker == 2 || is_new_folder);
            }
            assert_eq!(cluster.partition(0).leader, None);
        }
    }

    #[test]
    fn one_synced_replica_may_be_a_snapshot_although_a_commit_needs_no_more() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        power_loss(&mut cluster, &[1], 100, true);
        let comparison = LogComparison::of(&cluster.image, cluster.partition(0));
        assert_eq!(comparison.synced_choice(1), None);
    }

    #[test]
    fn each_replica_may_report_the_same_hole() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3]]);
        let hole = |first_offset, committed_end| Loss {
            cause: Cause::Corruption,
            first_offset,
            committed_end,
            ..Loss::default()
        };
        let counts = [hole(5, 9), hole(5, 9), hole(9, 12), hole(50, 51)];
        assert_eq!(
            counts.map(|it| change(&mut cluster, LossStep::Found, it)),
            [1, 0, 1, 1]
        );
        assert_eq!(cluster.partition(0).losses, [hole(5, 12), hole(50, 51)]);
    }
}
