//! Controlled shutdown: before a broker stops, other brokers take over its partitions, so that
//! clients find the new leaders in time.

use odradek_protocol::BrokerId;

use super::{
    Refusal,
    broker_change::{change_broker, registered},
    election::{ElectionRules, Event},
};
use crate::{
    image::{MetadataImage, registration_record},
    records::{Record, RegisterBrokerRecord},
};

/// Elects other leaders for the partitions of a broker that wants to stop, and takes it out of the
/// in-sync sets. Returns no records if this was done before.
///
/// A partition without another in-sync replica has no leader until the broker comes back. The
/// broker stays out of the in-sync sets until it registers again.
pub fn begin_shutdown(
    image: &MetadataImage,
    broker: BrokerId,
    broker_epoch: u64,
    rules: ElectionRules,
) -> Result<Vec<Record>, Refusal> {
    let known = registered(image, broker, broker_epoch)?;
    if known.in_controlled_shutdown {
        return Ok(Vec::new());
    }
    let record = RegisterBrokerRecord {
        in_controlled_shutdown: true,
        ..registration_record(known)
    };
    Ok(change_broker(image, record, Event::Review, rules))
}

/// Whether a broker may stop: every active broker knows the new leaders.
///
/// `moved_index` is the index of the entry with the records of [`begin_shutdown`], or of a later
/// entry if another controller wrote them. `applied_index` returns how far a broker had applied the
/// metadata log at its last heartbeat.
pub fn may_stop(
    image: &MetadataImage,
    broker: BrokerId,
    moved_index: u64,
    applied_index: impl Fn(BrokerId) -> Option<u64>,
) -> bool {
    let is_moved = !image.is_active(broker);
    let mut others = image.brokers.values().filter(|other| other.is_active());
    is_moved && others.all(|other| Some(moved_index) <= applied_index(other.id))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::decide::sample_cluster::{Cluster, RULES};

    #[test]
    fn leaders_move_away_and_the_broker_leaves_the_in_sync_sets() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[2, 1, 3], &[1]]);
        cluster.begin_shutdown(1);
        assert_eq!(cluster.state(0), (Some(2), vec![2, 3], vec![]));
        assert_eq!(cluster.state(1), (Some(2), vec![2, 3], vec![]));
        assert_eq!(cluster.state(2), (None, vec![], vec![1]));
        let again = begin_shutdown(&cluster.image, BrokerId(1), cluster.epoch(1), RULES);
        assert_eq!(again, Ok(Vec::new()));
    }

    #[test]
    fn a_broker_in_shutdown_comes_back_only_by_another_registration() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.begin_shutdown(1);
        cluster.fence(1);
        cluster.unfence(1);
        assert!(!cluster.image.is_active(BrokerId(1)));
        cluster.restart(1);
        cluster.unfence(1);
        assert!(cluster.image.is_active(BrokerId(1)));
    }

    #[test]
    fn a_broker_may_stop_when_every_active_broker_knows_the_new_leaders() {
        let mut cluster = Cluster::new(4, &[&[1, 2]]);
        let moved = 50;
        let applied = |index: u64| move |id| (id != BrokerId(4)).then_some(index);
        assert!(!may_stop(&cluster.image, BrokerId(1), moved, applied(50)));
        cluster.begin_shutdown(1);
        assert!(!may_stop(&cluster.image, BrokerId(1), moved, applied(50)));
        // The shutdown does not wait for a fenced broker.
        cluster.fence(4);
        assert!(!may_stop(&cluster.image, BrokerId(1), moved, applied(49)));
        assert!(may_stop(&cluster.image, BrokerId(1), moved, applied(50)));
    }
}
