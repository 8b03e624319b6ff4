//! Updates partitions when `min.insync.replicas`, `unclean.leader.election.enable` or the state of
//! a broker changes. The updates are in the same entry of the metadata log as the new value.
//!
//! With a lower minimum, a leader may commit records that its eligible leader replicas (ELR) lack.
//! So the ELR is cleared when the new minimum takes effect, unless too few replicas are still in
//! sync.
//!
//! Controllers may have different configuration files. So each controller begins with
//! [`review_all`].

use super::election::{Brokers, ElectionRules, Event, TopicElections, next_state};
use crate::{
    duty::{DRAINED, LEAVING},
    image::{MetadataImage, TopicImage, partition_record},
    records::Record,
};

/// The records for partitions whose state does not match `rules`, because the previous controller
/// had a different configuration file.
pub fn review_all(image: &MetadataImage, rules: ElectionRules) -> Vec<Record> {
    let brokers = Brokers::of(image);
    let topics = image.topics.iter();
    let records = topics.flat_map(|topic| {
        let rules = rules.of_topic(image, &topic.name);
        review(topic, &brokers, rules)
    });
    records.collect()
}

/// The records of changed partitions. They belong in the same entry as `changes`, which has the new
/// configs.
pub fn review_partitions(
    image: &MetadataImage,
    changes: &[Record],
    rules: ElectionRules,
) -> Vec<Record> {
    let matters = |change: &&Record| match change {
        Record::Config(config) => ElectionRules::depend_on(&config.key),
        _ => false,
    };
    let mut after = image.clone();
    let mut has_changed = false;
    for change in changes.iter().filter(matters) {
        after
            .apply(change.clone(), image.applied_index)
            .expect("decisions fit the image they were made on");
        has_changed = true;
    }
    let is_about_leaders = |change: &Record| match change {
        Record::Config(config) => [DRAINED, LEAVING].contains(&config.key.as_str()),
        _ => false,
    };
    let have_leaders_to_go = changes.iter().any(is_about_leaders);
    let brokers = Brokers::of(&after);
    let mut records = Vec::new();
    for topic in after.topics.iter().filter(|_| has_changed) {
        let rules_after = rules.of_topic(&after, &topic.name);
        if !have_leaders_to_go && rules_after == rules.of_topic(image, &topic.name) {
            continue;
        }
        records.extend(review(topic, &brokers, rules_after));
    }
    records
}

/// The records for the partitions of one topic whose state changes. `rules` are the topic's rules.
fn review(topic: &TopicImage, brokers: &Brokers<'_>, rules: TopicElections<'_>) -> Vec<Record> {
    let partitions = (0..).zip(&topic.partitions);
    let changed = partitions.filter_map(|(index, partition)| {
        let next = next_state(partition, Event::Review, brokers, rules)?;
        Some(partition_record(topic.id, index, &next).into())
    });
    changed.collect()
}

#[cfg(test)]
mod tests {
    use odradek_protocol::BrokerId;

    use super::*;
    use crate::{
        decide::sample_cluster::{Cluster, RULES},
        image::{ConfigResource, config_record},
    };

    fn configure(cluster: &mut Cluster, resource: &ConfigResource, key: &str, value: &str) {
        let mut records = vec![config_record(resource, key, Some(value)).into()];
        records.extend(review_partitions(&cluster.image, &records, RULES));
        cluster.commit(records);
    }

    #[test]
    fn eligible_replicas_are_forgotten_when_the_leader_may_commit_without_them() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[3, 2, 1]]);
        cluster.fence(1);
        cluster.fence(2);
        assert_eq!(cluster.state(0), (Some(3), vec![3], vec![2]));
        let topic = ConfigResource::topic("t");
        configure(&mut cluster, &topic, "retention.ms", "1");
        configure(&mut cluster, &topic, "min.insync.replicas", "3");
        assert_eq!(cluster.state(0), (Some(3), vec![3], vec![2]));
        configure(&mut cluster, &topic, "min.insync.replicas", "1");
        assert_eq!(cluster.state(0), (Some(3), vec![3], vec![]));
        assert_eq!(cluster.state(1), (Some(3), vec![3], vec![]));
    }

    #[test]
    fn a_lower_minimum_of_a_single_broker_counts_for_all() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.fence(2);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2]));
        let key = "min.insync.replicas";
        let broker = ConfigResource::broker(BrokerId(1));
        configure(&mut cluster, &ConfigResource::all_brokers(), key, "3");
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2]));
        configure(&mut cluster, &broker, key, "1");
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
    }

    #[test]
    fn a_controller_with_a_lower_minimum_in_its_file_forgets_eligible_replicas() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.fence(2);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![2]));
        assert_eq!(review_all(&cluster.image, RULES), []);
        let lower = ElectionRules {
            min_insync_replicas: crate::redundancy::MinInSync::Set(1),
            ..RULES
        };
        let records = review_all(&cluster.image, lower);
        cluster.commit(records);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
        assert_eq!(review_all(&cluster.image, RULES), []);
    }

    #[test]
    fn a_drained_broker_leads_only_what_nobody_else_can() {
        let mut cluster = Cluster::new(3, &[&[1, 2, 3], &[1]]);
        let broker = |id| ConfigResource::broker(BrokerId(id));
        configure(&mut cluster, &broker(1), "broker.drained", "true");
        assert_eq!(cluster.state(0), (Some(2), vec![1, 2, 3], vec![]));
        assert_eq!(cluster.state(1).0, Some(1));
        cluster.fence(2);
        assert_eq!(cluster.state(0).0, Some(3));
        configure(&mut cluster, &broker(3), "broker.drained", "true");
        assert_eq!(cluster.state(0).0, Some(3), "all in sync are drained");
        configure(&mut cluster, &broker(1), "broker.drained", "false");
        assert_eq!(cluster.state(0).0, Some(1));
    }

    #[test]
    fn unclean_elections_are_held_as_soon_as_they_are_allowed() {
        let mut cluster = Cluster::new(2, &[&[1, 2]]);
        cluster.report(0, &[1]);
        cluster.restart_without_page_cache(2);
        cluster.unfence(2);
        cluster.fence(1);
        assert_eq!(cluster.state(0), (None, vec![], vec![1]));
        let key = "unclean.leader.election.enable";
        configure(&mut cluster, &ConfigResource::all_brokers(), key, "true");
        cluster.report_log(0, 2, crate::decide::sample_cluster::log(&[], 0, 0));
        assert_eq!(cluster.state(0), (Some(2), vec![2], vec![]));
    }
}
