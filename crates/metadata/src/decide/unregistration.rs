//! UnregisterBroker: removes a stopped or leaving broker and its configuration from the metadata.

use odradek_protocol::{BrokerId, ErrorCode};

use super::Refusal;
use crate::{
    duty::{CORDONED, Duty},
    image::{ConfigResource, MetadataImage, config_record},
    records::{Record, UnregisterBrokerRecord},
};

/// Decides the request of a client. A leaving broker that is not one of the `voters` may still run.
/// Its id stays cordoned, so a process that restarts and registers again gets no replicas.
pub fn unregister_on_request(
    image: &MetadataImage,
    broker: BrokerId,
    voters: &[BrokerId],
) -> Result<Vec<Record>, Refusal> {
    if image.duty(broker) != Duty::Leaving || voters.contains(&broker) {
        return unregister(image, broker);
    }
    let mut records = remove(image, broker)?;
    records.push(config_record(&ConfigResource::broker(broker), CORDONED, Some("*")).into());
    Ok(records)
}

/// Removes a broker, unless it runs or has replicas.
pub fn unregister(image: &MetadataImage, broker: BrokerId) -> Result<Vec<Record>, Refusal> {
    let is_alive = image.brokers.get(&broker).is_some_and(|it| !it.fenced);
    if is_alive {
        let message = format!("Broker {broker} is alive: stop it first.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    remove(image, broker)
}

fn remove(image: &MetadataImage, broker: BrokerId) -> Result<Vec<Record>, Refusal> {
    let refuse = |code, message| Err(Refusal::new(code, message));
    let Some(known) = image.brokers.get(&broker) else {
        let message = format!("Broker {broker} is not registered.");
        return refuse(ErrorCode::BrokerIdNotRegistered, message);
    };
    let counting_on_it = image.topics.iter().find_map(|topic| {
        let mut partitions = (0..).zip(&topic.partitions);
        let counts_on_it = partitions.find(|(_, partition)| {
            partition.replicas.contains(&broker) || partition.last_known_leader == Some(broker)
        });
        counts_on_it.map(|(index, _)| (&topic.name, index))
    });
    if let Some((topic, index)) = counting_on_it {
        let message = format!(
            "Partition {topic}-{index} has a replica on broker {broker}: move its replicas to \
             other brokers first (odradek broker remove {broker})."
        );
        return refuse(ErrorCode::InvalidRequest, message);
    }
    let gone = UnregisterBrokerRecord {
        broker_id: broker.0,
        broker_epoch: known.broker_epoch.cast_signed(),
    };
    // A later broker with the same id must not inherit the configuration.
    let resource = ConfigResource::broker(broker);
    let configs = image.configs.of(&resource);
    let removed = configs
        .keys()
        .map(|key| config_record(&resource, key, None).into());
    Ok([gone.into()].into_iter().chain(removed).collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{decide::sample_cluster::Cluster, duty::LEAVING};

    fn code(cluster: &Cluster, broker: i32) -> Result<Vec<Record>, ErrorCode> {
        unregister(&cluster.image, BrokerId(broker)).map_err(|refusal| refusal.code)
    }

    #[test]
    fn a_broker_that_is_gone_is_forgotten_with_its_configuration() {
        let mut cluster = Cluster::new(3, &[&[1, 2]]);
        assert_eq!(code(&cluster, 3), Err(ErrorCode::InvalidRequest));
        assert_eq!(code(&cluster, 4), Err(ErrorCode::BrokerIdNotRegistered));
        let resource = ConfigResource::broker(BrokerId(3));
        let configured = config_record(&resource, "log.retention.ms", Some("5"));
        cluster.commit(vec![configured.into()]);
        cluster.fence(3);
        cluster.commit(code(&cluster, 3).unwrap());
        assert!(!cluster.image.brokers.contains_key(&BrokerId(3)));
        assert!(cluster.image.configs.of(&resource).is_empty());
    }

    #[test]
    fn a_broker_with_replicas_is_not_forgotten_even_if_others_have_them_too() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.fence(2);
        let refusal = unregister(&cluster.image, BrokerId(2)).unwrap_err();
        assert!(refusal.message.contains("t-0"), "{}", refusal.message);
        cluster.reassign(0, Some(&[1])).unwrap_err();
        let rules = crate::decide::election::ElectionRules {
            min_insync_replicas: crate::redundancy::MinInSync::Set(1),
            ..cluster.rules
        };
        cluster.rules = rules;
        cluster.reassign(0, Some(&[1])).unwrap();
        assert!(code(&cluster, 2).is_ok());
    }

    #[test]
    fn a_running_broker_is_unregistered_only_if_it_leaves_and_has_no_replica_and_no_vote() {
        let mut cluster = Cluster::new(4, &[&[1]]);
        for id in 1..=3 {
            let resource = ConfigResource::broker(BrokerId(id));
            cluster.commit(vec![config_record(&resource, LEAVING, Some("true")).into()]);
        }
        let ask = |id| unregister_on_request(&cluster.image, BrokerId(id), &[BrokerId(2)]);
        for refused in [1, 2, 4] {
            assert_eq!(ask(refused).unwrap_err().code, ErrorCode::InvalidRequest);
        }
        let records = ask(3).unwrap();
        cluster.commit(records);
        assert!(!cluster.image.brokers.contains_key(&BrokerId(3)));
        assert_eq!(cluster.image.duty(BrokerId(3)), Duty::Cordoned);
    }
}
