//! The topic configs that `spec.replicationPath` and `spec.leaderRacks` stand for. Pure. They reach
//! the brokers like the keys of `spec.config`.

use std::collections::BTreeSet;

use odradek_client::cluster::image::Topic;

use crate::{
    brokers::{dynamic_configs, topics::Existing},
    crd::{
        topic::{KafkaTopicSpec, ReplicationPath},
        warnings::Warning,
    },
};

const REPLICATION_PATH: &str = "replication.path";
const LEADER_RACKS: &str = "leader.racks";

/// The name, the config key and the value of each field that is set.
pub(super) fn settings(spec: &KafkaTopicSpec) -> Vec<(&'static str, &'static str, String)> {
    let mut settings = Vec::new();
    if let Some(path) = spec.replication_path {
        let value = match path {
            ReplicationPath::Direct => "direct",
            ReplicationPath::Bucket => "bucket",
        };
        settings.push(("replicationPath", REPLICATION_PATH, value.to_owned()));
    }
    if !spec.leader_racks.is_empty() {
        let value = racks(&spec.leader_racks.join(",")).join(",");
        settings.push(("leaderRacks", LEADER_RACKS, value));
    }
    settings
}

/// The mistake of a key in `spec.config` that contradicts its field.
pub(super) fn contradiction(spec: &KafkaTopicSpec) -> Option<String> {
    settings(spec).into_iter().find_map(|(field, key, value)| {
        let other = spec.config.get(key)?.to_string();
        (!is_same(key, &value, &other)).then(|| {
            format!(
                "spec.config sets {key} to \"{other:.128}\", but spec.{field} is \"{value:.128}\": \
                 remove one of them"
            )
        })
    })
}

/// Warns of a rack for leaders that no broker has. The rack of a stopped broker is unknown, so a
/// topic with a replica on one gets no warning.
pub(super) fn missing_rack(topic: &Topic, existing: &Existing) -> Option<Warning> {
    let wanted = existing.configs.get(&*topic.name)?.get(LEADER_RACKS)?;
    let present = existing.brokers.values().flatten();
    let present: BTreeSet<&str> = present.map(String::as_str).collect();
    let rack = racks(wanted).into_iter().find(|it| !present.contains(it))?;
    let mut replicas = topic.partitions.values().flat_map(|it| &it.replicas);
    let are_running = replicas.all(|id| existing.brokers.contains_key(id));
    are_running.then(|| {
        let message = format!(
            "no running broker is in the rack {rack:.64}, so no leader can be there: name zones \
             from status.zones of the KafkaCluster in spec.leaderRacks"
        );
        Warning::new("LeaderRackMissing", message)
    })
}

/// Warns of a topic whose records go through the bucket of the backup.
pub(super) fn backup_bucket(topic: &Topic, existing: &Existing) -> Option<Warning> {
    let path = existing.configs.get(&*topic.name)?.get(REPLICATION_PATH)?;
    let message = "the relay writes to the backup's bucket. With versioning or soft delete, that \
        bucket keeps and bills each relayed byte for days: set spec.relayBucket in the \
        KafkaCluster";
    (path == "bucket" && existing.relays_through_backup)
        .then(|| Warning::new("RelayInBackupBucket", message))
}

/// Whether two values of a topic config are equal for the brokers. Only racks have an order.
pub(super) fn is_same(key: &str, one: &str, other: &str) -> bool {
    if key == LEADER_RACKS {
        racks(one) == racks(other)
    } else {
        dynamic_configs::means_the_same(one, other)
    }
}

/// The racks in a value of `leader.racks`, without repetitions.
fn racks(value: &str) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    let all = value.split(',').map(str::trim);
    all.filter(|it| !it.is_empty() && seen.insert(*it))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn racks_are_texts_in_an_order() {
        assert!(is_same(LEADER_RACKS, " a, b,a,", "a,b"));
        assert!(!is_same(LEADER_RACKS, "b,a", "a,b"));
        assert!(!is_same(LEADER_RACKS, "01", "1"));
        assert!(is_same(
            "cleanup.policy",
            "delete,compact",
            "compact,delete"
        ));
    }
}
