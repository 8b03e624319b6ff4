//! The registrations of controller-only nodes (KIP-919). They tell every node which of these
//! controllers run, and which feature levels they support. Votes and addresses are in the quorum.
//!
//! **Invariant:** a node id belongs to a broker or to a controller-only node, never to both.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{Refusal, founding::found_cluster, unregistration, update_features::FeatureUpdate};
use crate::{
    features,
    image::MetadataImage,
    records::{ControllerRecord, Record, RegisterBrokerRecord},
};

/// Registers a controller. A record that fences or removes one has an effect only on the same
/// process, so a late request is harmless. A stopped broker without replicas gives up its id.
pub fn register(
    image: &MetadataImage,
    cluster_id: &str,
    controller: ControllerRecord,
) -> Result<Vec<Record>, Refusal> {
    let id = BrokerId(controller.node_id);
    let known = image.controllers.get(&id);
    if known.is_some_and(|known| **known == controller) {
        return Ok(Vec::new());
    }
    if controller.fenced || controller.is_removed {
        let is_same = known.is_some_and(|it| it.incarnation_id == controller.incarnation_id);
        return Ok(is_same.then(|| controller.into()).into_iter().collect());
    }
    let node = format!("controller {id}");
    let mut records = found_cluster(image, cluster_id, &node, &controller.features)?;
    if image.brokers.contains_key(&id) {
        records.extend(unregistration::unregister(image, id)?);
    }
    records.push(controller.into());
    Ok(records)
}

/// Decides UnregisterController, and returns the removal for [`register`]. `is_voter` is `None` for
/// a node outside the quorum. An observer that is also a broker has no registration to remove.
pub fn unregister(
    image: &MetadataImage,
    id: BrokerId,
    is_voter: Option<bool>,
) -> Result<Option<ControllerRecord>, Refusal> {
    if is_voter == Some(true) {
        let message = format!(
            "Controller {id} is a voter: remove its vote first (kafka-metadata-quorum.sh \
             remove-controller)."
        );
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    match image.controllers.get(&id) {
        Some(known) => Ok(Some(ControllerRecord {
            is_removed: true,
            ..ControllerRecord::clone(known)
        })),
        None if is_voter.is_some() && image.brokers.contains_key(&id) => Ok(None),
        None => {
            let message = format!("Controller {id} is not registered.");
            Err(Refusal::new(ErrorCode::UnknownControllerId, message))
        }
    }
}

/// Removes the registration of a controller that has restarted as this broker.
pub(super) fn make_way_for(
    image: &MetadataImage,
    broker: &RegisterBrokerRecord,
) -> Result<Option<Record>, Refusal> {
    let Some(known) = image.controllers.get(&BrokerId(broker.broker_id)) else {
        return Ok(None);
    };
    if !broker.directories.contains(&known.directory_id) {
        let message = format!("A controller has the node id {}.", known.node_id);
        return Err(Refusal::new(
            ErrorCode::DuplicateBrokerRegistration,
            message,
        ));
    }
    let removed = ControllerRecord {
        is_removed: true,
        ..ControllerRecord::clone(known)
    };
    Ok(Some(removed.into()))
}

/// Refuses levels that a controller may not support. A stopped observer does not count.
pub fn check_updates(
    image: &MetadataImage,
    updates: &[FeatureUpdate],
    voters: &[BrokerId],
) -> Result<(), Refusal> {
    for FeatureUpdate { feature, level, .. } in updates {
        let refuse = |why: String| {
            let message = format!("{feature} cannot be set to level {level}: {why}.");
            Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message))
        };
        for (id, controller) in &image.controllers {
            if let Some(known) = features::supported(&controller.features, feature)
                && !known.contains(level)
                && (!controller.fenced || voters.contains(id))
            {
                let (lowest, highest) = known.into_inner();
                return refuse(format!(
                    "controller {id} supports only levels {lowest} to {highest}"
                ));
            }
        }
        if !image.controllers.is_empty()
            && image.level_of(feature) < *level
            && let Some(id) = voters.iter().find(|id| !image.is_registered(**id))
        {
            return refuse(format!("controller {id} has not registered yet"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use uuid::Uuid;

    use super::*;
    use crate::{
        EntryId,
        decide::{sample_cluster::Cluster, update_features::Direction},
    };

    fn controller(node_id: i32) -> ControllerRecord {
        ControllerRecord {
            node_id,
            incarnation_id: Uuid::from_u128(70),
            directory_id: Uuid::from_u128(71),
            features: features::of_this_program(),
            ..Default::default()
        }
    }

    fn after(image: &MetadataImage, record: ControllerRecord) -> Result<MetadataImage, Refusal> {
        let records = register(image, image.cluster_id.as_deref().unwrap_or("c"), record)?;
        Ok(image.after_entry(EntryId::default(), records).unwrap())
    }

    #[test]
    fn the_first_controller_creates_the_cluster_and_is_in_its_snapshots() {
        let empty = MetadataImage::default();
        let image = after(&empty, controller(9)).unwrap();
        assert_eq!(image.metadata_version(), *features::METADATA_VERSIONS.end());
        let copy = empty.after_entry(EntryId::default(), image.to_records());
        assert!(copy.unwrap().is_running(BrokerId(9)));
        assert_eq!(register(&image, "c", controller(9)), Ok(Vec::new()));
    }

    #[test]
    fn only_a_registered_controller_without_a_vote_is_unregistered() {
        let image = after(&Cluster::new(1, &[]).image, controller(9)).unwrap();
        let ask = |id, is_voter| unregister(&image, BrokerId(id), is_voter).map_err(|it| it.code);
        assert_eq!(ask(9, Some(true)), Err(ErrorCode::InvalidRequest));
        assert_eq!(ask(1, None), Err(ErrorCode::UnknownControllerId));
        assert_eq!(ask(1, Some(false)), Ok(None));
        let removal = ask(9, Some(false)).unwrap().unwrap();
        assert!(after(&image, removal).unwrap().controllers.is_empty());
    }

    #[test]
    fn only_the_registered_process_is_fenced() {
        let image = after(&MetadataImage::default(), controller(9)).unwrap();
        let mut stopped = ControllerRecord {
            fenced: true,
            ..controller(9)
        };
        assert!(
            !after(&image, stopped.clone())
                .unwrap()
                .is_running(BrokerId(9))
        );
        stopped.incarnation_id = Uuid::nil();
        assert!(after(&image, stopped).unwrap().is_running(BrokerId(9)));
    }

    #[test]
    fn a_controller_needs_the_level_and_an_id_that_no_broker_needs() {
        let mut cluster = Cluster::new(3, &[&[1, 2]]);
        let refusal =
            |cluster: &Cluster, id| after(&cluster.image, controller(id)).unwrap_err().message;
        assert!(refusal(&cluster, 3).contains("is alive"));
        cluster.fence_all(&[2, 3]);
        assert!(refusal(&cluster, 2).contains("has a replica"));
        let image = after(&cluster.image, controller(3)).unwrap();
        assert!(!image.brokers.contains_key(&BrokerId(3)));

        let mut broker = cluster.registration(3).broker;
        assert!(make_way_for(&image, &broker).is_err());
        broker.directories = vec![controller(3).directory_id];
        assert!(make_way_for(&image, &broker).unwrap().is_some());
    }

    #[test]
    fn a_level_waits_for_every_voter_and_every_running_observer() {
        let feature = features::SHARE_VERSION.to_owned();
        let mut old = controller(9);
        old.features.retain(|it| it.name != feature);
        let running = after(&MetadataImage::default(), old.clone()).unwrap();
        let stopped = after(
            &running,
            ControllerRecord {
                fenced: true,
                ..old
            },
        )
        .unwrap();
        let update = [FeatureUpdate {
            feature,
            level: 1,
            direction: Direction::Upgrade,
        }];
        assert!(check_updates(&running, &update, &[]).is_err());
        assert!(check_updates(&stopped, &update, &[BrokerId(9)]).is_err());
        assert!(check_updates(&stopped, &update, &[BrokerId(8)]).is_err());
        assert_eq!(check_updates(&stopped, &update, &[]), Ok(()));
    }
}
