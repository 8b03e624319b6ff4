//! Registers a broker when it starts.

use odradek_protocol::{BrokerId, ErrorCode};
use uuid::Uuid;

use super::{
    Refusal,
    broker_change::change_broker,
    controllers,
    election::{ElectionRules, Event},
    founding::found_cluster,
};
use crate::{
    image::{BrokerImage, MetadataImage, registration_record},
    records::{Record, RegisterBrokerRecord},
};

/// A request of a broker to join the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registration {
    /// The cluster id in the broker's log directory.
    pub cluster_id: String,
    /// The record to write. The broker is always fenced at first.
    pub broker: RegisterBrokerRecord,
    /// The epoch of the last registration for which the broker's logs still have all records;
    /// `None` if the last records may be lost, as after a power failure.
    pub previous_broker_epoch: Option<u64>,
    /// The incarnation id of the process that was registered with this id when the controller
    /// looked for signs of life. Another registration may be committed while it looks.
    pub examined: Option<Uuid>,
    /// The state of that process. Any other process counts as alive.
    pub predecessor: Predecessor,
}

impl Registration {
    /// Whether this is a new process with the disk of the last one, or with a copy of that disk.
    pub fn is_restart_of(&self, predecessor: &BrokerImage) -> bool {
        self.broker.incarnation_id != predecessor.incarnation_id && self.has_disk_of(predecessor)
    }

    fn has_disk_of(&self, predecessor: &BrokerImage) -> bool {
        let mut disks = predecessor.directories.iter();
        disks.all(|id| self.broker.directories.contains(id))
    }
}

/// The state of the process that last registered with the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Predecessor {
    /// The process is dead, has been silent for the session timeout, or never existed.
    Gone,
    /// The process shows no sign of life, but its session has not ended.
    Disconnected,
    /// The process answers, or there is another sign that it is alive.
    Alive,
}

/// Registers a broker. It is fenced until [`unfence`](super::fencing::unfence).
///
/// Each partition that the last process led gets another leader, or none, and so a new leader
/// epoch. A replica that may have lost records is neither in sync nor eligible (ELR). If no
/// replica is eligible, the controller compares the logs ([`leaderless`](super::leaderless)).
///
/// Returns no records if this start is registered already.
pub fn register(
    image: &MetadataImage,
    registration: Registration,
    rules: ElectionRules,
) -> Result<Vec<Record>, Refusal> {
    let Registration {
        cluster_id, broker, ..
    } = &registration;
    let node = format!("broker {}", broker.broker_id);
    let mut records = found_cluster(image, cluster_id, &node, &broker.features)?;
    records.extend(controllers::make_way_for(image, broker)?);
    let known = image.brokers.get(&BrokerId(registration.broker.broker_id));
    let has_same_disk = known.is_some_and(|known| registration.has_disk_of(known));
    let broker = RegisterBrokerRecord {
        fenced: true,
        in_controlled_shutdown: false,
        broker_epoch: -1,
        ..registration.broker
    };
    let mut event = Event::Review;
    if let Some(known) = known {
        // The copy of a folder has the same incarnation id if it was made during a start.
        let is_alive = registration.predecessor == Predecessor::Alive;
        if known.incarnation_id == broker.incarnation_id && !is_alive {
            return Ok(register_again(image, known, broker, rules));
        }
        let predecessor = if registration.examined == Some(known.incarnation_id) {
            registration.predecessor
        } else {
            Predecessor::Alive
        };
        check_predecessor(known, predecessor, has_same_disk)?;
        if !has_same_disk || registration.previous_broker_epoch != Some(known.broker_epoch) {
            event = Event::Lost {
                broker: known.id,
                everything: !has_same_disk,
            };
        }
    }
    records.extend(change_broker(image, broker, event, rules));
    Ok(records)
}

/// Handles a repeated registration with the same incarnation id. The first process may have ended
/// before it opened its logs, and this one may have other listeners.
fn register_again(
    image: &MetadataImage,
    known: &BrokerImage,
    broker: RegisterBrokerRecord,
    rules: ElectionRules,
) -> Vec<Record> {
    let present = registration_record(known);
    let broker = RegisterBrokerRecord {
        fenced: present.fenced,
        in_controlled_shutdown: present.in_controlled_shutdown,
        broker_epoch: present.broker_epoch,
        ..broker
    };
    if broker == present {
        return Vec::new();
    }
    change_broker(image, broker, Event::Review, rules)
}

/// Refuses a second broker with the same id. A process with the disk of the last one replaces it,
/// unless the last one shows a sign of life: then the disk is a copy.
fn check_predecessor(
    known: &BrokerImage,
    predecessor: Predecessor,
    has_same_disk: bool,
) -> Result<(), Refusal> {
    let is_free = match predecessor {
        Predecessor::Gone => true,
        Predecessor::Disconnected => has_same_disk,
        Predecessor::Alive => false,
    };
    if is_free {
        return Ok(());
    }
    let message = format!(
        "Another broker with the id {} is registered and may be alive.",
        known.id
    );
    Err(Refusal::new(
        ErrorCode::DuplicateBrokerRegistration,
        message,
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        decide::sample_cluster::{Cluster, RULES, log},
        features::{METADATA_VERSION, METADATA_VERSIONS, TRANSACTION_VERSION},
    };

    #[test]
    fn the_first_broker_founds_the_cluster_and_others_join_it() {
        let mut cluster = Cluster::new(0, &[]);
        cluster.restart(1);
        let image = &cluster.image;
        assert_eq!(image.cluster_id.as_deref(), Some("cluster"));
        assert_eq!(image.metadata_version(), *METADATA_VERSIONS.end());
        assert_eq!(image.level_of(TRANSACTION_VERSION), 2);
        assert!(image.has_consumer_groups() && image.has_dead_letters());
        let second = register(image, cluster.registration(2), RULES).unwrap();
        assert!(matches!(&second[..], [Record::RegisterBroker(_)]));
    }

    #[test]
    fn a_broker_of_another_cluster_or_an_older_version_is_refused() {
        let mut cluster = Cluster::new(1, &[]);
        let refused = |cluster: &Cluster, cluster_id: &str| {
            let registration = Registration {
                cluster_id: cluster_id.to_owned(),
                ..cluster.registration(2)
            };
            register(&cluster.image, registration, RULES).map_err(|refusal| refusal.code)
        };
        let other_cluster = Err(ErrorCode::InconsistentClusterId);
        assert_eq!(refused(&cluster, "another"), other_cluster);
        let mut earlier = cluster.registration(2);
        earlier.broker.features.pop();
        let unaware = register(&cluster.image, earlier, RULES).unwrap_err();
        assert!(unaware.message.contains("share.version"), "{unaware}");
        let later = METADATA_VERSIONS.end() + 1;
        cluster
            .image
            .features
            .insert(METADATA_VERSION.into(), later);
        let too_old = Err(ErrorCode::UnsupportedVersion);
        assert_eq!(refused(&cluster, "cluster"), too_old);
    }

    #[test]
    fn a_start_is_fenced_and_never_continues_a_leader_epoch() {
        let mut cluster = Cluster::new(2, &[&[1], &[1, 2], &[2, 1]]);
        cluster.restart(1);
        assert!(!cluster.image.is_active(BrokerId(1)));
        assert_eq!(cluster.epoch(1), cluster.image.applied_index);
        cluster.unfence(1);
        let leader = |index| {
            let partition = cluster.partition(index);
            (partition.leader.unwrap().0, partition.leader_epoch.0)
        };
        assert_eq!([0, 1, 2].map(leader), [(1, 2), (2, 1), (2, 0)]);
    }

    #[test]
    fn only_a_broker_with_the_same_disk_takes_over_before_its_predecessor_is_dead() {
        let cluster = Cluster::new(1, &[]);
        let same = cluster.registration(1);
        let mut other = same.clone();
        other.broker.directories = vec![Uuid::from_u128(0xdd)];
        for (registration, predecessor, is_accepted) in [
            (&same, Predecessor::Gone, true),
            (&same, Predecessor::Disconnected, true),
            (&same, Predecessor::Alive, false),
            (&other, Predecessor::Gone, true),
            (&other, Predecessor::Disconnected, false),
            (&other, Predecessor::Alive, false),
        ] {
            let registration = Registration {
                predecessor,
                ..registration.clone()
            };
            let code = register(&cluster.image, registration, RULES).map_err(|error| error.code);
            let refused = Err(ErrorCode::DuplicateBrokerRegistration);
            assert_eq!(code.is_ok(), is_accepted, "{predecessor:?}");
            assert!(is_accepted || code == refused);
        }
    }

    #[test]
    fn a_finding_about_one_process_does_not_displace_another() {
        let mut cluster = Cluster::new(1, &[]);
        let mut late = cluster.registration(1);
        late.broker.incarnation_id = Uuid::from_u128(0xdead);
        cluster.restart(1);
        let refusal = register(&cluster.image, late, RULES).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::DuplicateBrokerRegistration);
    }

    #[test]
    fn a_start_that_asks_again_is_registered_once() {
        let mut cluster = Cluster::new(1, &[]);
        let registration = Registration {
            predecessor: Predecessor::Disconnected,
            ..cluster.registration(1)
        };
        cluster.restart(1);
        let copy = Registration {
            predecessor: Predecessor::Alive,
            ..registration.clone()
        };
        let refusal = register(&cluster.image, copy, RULES).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::DuplicateBrokerRegistration);
        assert_eq!(
            register(&cluster.image, registration, RULES),
            Ok(Vec::new())
        );
    }

    /// The previous process ended without opening its logs.
    #[test]
    fn a_start_that_goes_on_elsewhere_keeps_its_epoch() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.restart(1);
        let epoch = cluster.epoch(1);
        let state = cluster.state(0);
        let mut again = cluster.registration(1);
        let known = &cluster.image.brokers[&BrokerId(1)];
        again.broker.incarnation_id = known.incarnation_id;
        again.broker.rack = Some("elsewhere".to_owned());
        cluster.register(again);
        let known = &cluster.image.brokers[&BrokerId(1)];
        assert_eq!(known.rack.as_deref(), Some("elsewhere"));
        assert_eq!((cluster.epoch(1), cluster.state(0)), (epoch, state));
        assert!(known.fenced);
    }

    #[test]
    fn a_replica_that_may_have_lost_records_is_not_eligible() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.fence(2);
        cluster.fence(1);
        assert_eq!(cluster.state(0), (None, vec![], vec![1, 2]));
        cluster.restart_without_page_cache(2);
        cluster.unfence(2);
        assert_eq!(cluster.state(0), (None, vec![], vec![1]));
        cluster.restart(1);
        cluster.unfence(1);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
        assert!(!cluster.partition(0).is_recovering);
    }

    #[test]
    fn if_all_may_have_lost_records_the_last_known_leader_wins_a_tie() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.fence(2);
        cluster.fence(1);
        for broker in [2, 1] {
            cluster.restart_without_page_cache(broker);
            assert_eq!(cluster.state(0).0, None);
            cluster.unfence(broker);
            cluster.report_log(0, broker, log(&[(0, 0)], 10, 10));
        }
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
        assert!(cluster.partition(0).is_recovering);
    }

    #[test]
    fn an_empty_disk_leads_nothing_that_was_written_before() {
        let mut cluster = Cluster::new(2, &[&[1, 2], &[1]]);
        cluster.fence(2);
        cluster.restart_without_disk(1);
        cluster.unfence(1);
        assert_eq!(cluster.state(0), (None, vec![], vec![2]));
        assert_eq!(cluster.state(1), (None, vec![], vec![]));
        cluster.unfence(2);
        assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
    }
}
