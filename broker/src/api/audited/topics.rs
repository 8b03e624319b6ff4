//! The changes of topics and their records, with restores and mirrors.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    acl::Operation,
    messages::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse},
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        delete_records::{DeleteRecordsRequest, DeleteRecordsResponse},
        delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        elect_leaders::{ElectLeadersRequest, ElectLeadersResponse},
        mirror::{MirrorChange, action},
        write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse},
    },
};
use odradek_storage::uuid_text;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    configs::Entries,
    target::{Audited, Each, Results, TOPIC, Target, word},
};

/// The keys of the extensions of CreateTopics.
const RESTORE: &str = "the restore";
const MIRROR: &str = "the mirror";

const MIRROR_ACTIONS: [&str; 10] = [
    "CREATE", "UPDATE", "PAUSE", "RESUME", "DELETE", "PROMOTE", "CANCEL", "RECOPY", "SEAL",
    "UNSEAL",
];

impl Audited for CreateTopicsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        if self.validate_only {
            return Vec::new();
        }
        let topics = self.topics.iter().map(|it| {
            let replicas: Value = it
                .assignments
                .iter()
                .map(|it| json!(it.broker_ids))
                .collect();
            let data = json!({
                "partitions": it.num_partitions,
                "replication_factor": it.replication_factor,
                "assignments": (!it.assignments.is_empty()).then_some(replicas),
            });
            let configs = it.configs.iter().map(|it| (&*it.name, it.value.as_deref()));
            Entries::of_new(configs).add_to(Target::new(Operation::Create, TOPIC, &it.name, data))
        });
        let restore = self.restore.iter().map(|it| {
            let data = json!({"restored_from": it.source.name, "time_ms": it.source.time_ms});
            let configs = it.configs.iter().map(|it| (&*it.name, Some(&*it.value)));
            Entries::of_new(configs).add_to(
                Target::new(Operation::Create, TOPIC, &it.name, data).keyed(RESTORE.to_owned()),
            )
        });
        topics
            .chain(restore)
            .chain(self.mirror.iter().flat_map(of_mirror))
            .collect()
    }
}

impl Results for CreateTopicsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.topics {
            each(Some(&it.name), &mut it.error_code, &mut it.error_message);
        }
        if let Some(it) = &mut self.restore {
            each(Some(RESTORE), &mut it.error_code, &mut it.error_message);
        }
        if let Some(it) = &mut self.mirror {
            each(Some(MIRROR), &mut it.error_code, &mut it.error_message);
        }
    }
}

impl Audited for CreatePartitionsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self
            .topics
            .iter()
            .filter(|_| !self.validate_only)
            .map(|it| {
                Target::new(
                    Operation::Alter,
                    TOPIC,
                    &it.name,
                    json!({"partitions": it.count}),
                )
            });
        targets.collect()
    }
}

impl Results for CreatePartitionsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.results {
            each(Some(&it.name), &mut it.error_code, &mut it.error_message);
        }
    }
}

impl Audited for DeleteTopicsRequest {
    fn targets(&self, image: &MetadataImage) -> Vec<Target> {
        let by_name = |name: &str| {
            let id = image.topic(name).map(|it| uuid_text::encode(it.id));
            Target::new(Operation::Delete, TOPIC, name, json!({"id": id}))
        };
        let states =
            self.topics
                .iter()
                .map(|it| match (&it.name, image.topic_by_id(it.topic_id)) {
                    (Some(name), _) => by_name(name),
                    (None, Some(topic)) => by_name(&topic.name).keyed(id_key(it.topic_id)),
                    (None, None) => by_name(&id_key(it.topic_id)),
                });
        self.topic_names
            .iter()
            .map(|it| by_name(it))
            .chain(states)
            .collect()
    }
}

impl Results for DeleteTopicsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for it in &mut self.responses {
            for key in it.name.iter().chain([&id_key(it.topic_id)]) {
                each(Some(key), &mut it.error_code, &mut it.error_message);
            }
        }
    }
}

impl Audited for DeleteRecordsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.topics.iter().map(|topic| {
            let ends: Value = topic
                .partitions
                .iter()
                .map(|it| json!({"partition": it.partition_index, "before": it.offset}))
                .collect();
            Target::new(
                Operation::Delete,
                TOPIC,
                &topic.name,
                json!({"offsets": ends}),
            )
        });
        targets.collect()
    }
}

impl Results for DeleteRecordsResponse {
    fn visit(&mut self, each: Each<'_>) {
        for topic in &mut self.topics {
            for it in &mut topic.partitions {
                each(Some(&topic.name), &mut it.error_code, &mut None);
            }
        }
    }
}

impl Audited for ElectLeadersRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let kind = word(&["PREFERRED", "UNCLEAN"], self.election_type);
        let Some(topics) = &self.topic_partitions else {
            return vec![Target::of_cluster(TOPIC, "*", json!({"election": kind}))];
        };
        let targets = topics.iter().map(|it| {
            let data = json!({"election": kind, "partitions": it.partitions});
            Target::of_cluster(TOPIC, &it.topic, data)
        });
        targets.collect()
    }
}

impl Results for ElectLeadersResponse {
    fn visit(&mut self, each: Each<'_>) {
        each(None, &mut self.error_code, &mut None);
        for topic in &mut self.replica_election_results {
            for it in &mut topic.partition_result {
                for key in [&*topic.topic, "*"] {
                    each(Some(key), &mut it.error_code, &mut it.error_message);
                }
            }
        }
    }
}

impl Audited for AlterPartitionReassignmentsRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.topics.iter().map(|topic| {
            let moves = topic.partitions.iter().map(|it| match &it.replicas {
                Some(replicas) => json!({"partition": it.partition_index, "replicas": replicas}),
                None => json!({"partition": it.partition_index, "cancel": true}),
            });
            Target::of_cluster(
                TOPIC,
                &topic.name,
                json!({"moves": moves.collect::<Value>()}),
            )
        });
        targets.collect()
    }
}

impl Results for AlterPartitionReassignmentsResponse {
    fn visit(&mut self, each: Each<'_>) {
        each(None, &mut self.error_code, &mut self.error_message);
        for topic in &mut self.responses {
            for it in &mut topic.partitions {
                each(Some(&topic.name), &mut it.error_code, &mut it.error_message);
            }
        }
    }
}

impl Audited for WriteTxnMarkersRequest {
    fn targets(&self, _: &MetadataImage) -> Vec<Target> {
        let targets = self.markers.iter().flat_map(|marker| {
            marker.topics.iter().map(|it| {
                let data = json!({
                    "producer_id": marker.producer_id,
                    "commit": marker.transaction_result,
                    "partitions": it.partition_indexes,
                });
                Target::of_cluster(TOPIC, &it.name, data)
                    .keyed(format!("{} {}", marker.producer_id, it.name))
            })
        });
        targets.collect()
    }
}

impl Results for WriteTxnMarkersResponse {
    fn visit(&mut self, each: Each<'_>) {
        for marker in &mut self.markers {
            for topic in &mut marker.topics {
                let key = format!("{} {}", marker.producer_id, topic.name);
                for it in &mut topic.partitions {
                    each(Some(&key), &mut it.error_code, &mut None);
                }
            }
        }
    }
}

/// No topic can have such a name.
fn id_key(id: Uuid) -> String {
    format!("id {}", uuid_text::encode(id))
}

/// The mirror, and each topic that the change names.
fn of_mirror(change: &MirrorChange) -> Vec<Target> {
    let spec = &change.spec;
    let action = word(&MIRROR_ACTIONS, change.action);
    let promotion = (change.action == action::PROMOTE)
        .then(|| word(&["NONE", "CONFIRMED", "FENCED", "FORCED"], change.promotion));
    let mut data = json!({"mirror": change.name, "action": action, "promotion": promotion});
    let topics = change.topics.iter().map(|it| match change.action {
        action::RECOPY => Target::new(Operation::Delete, TOPIC, &it.name, data.clone()),
        _ => Target::of_cluster(TOPIC, &it.name, data.clone()),
    });
    let mut targets: Vec<_> = topics.collect();
    if [action::CREATE, action::UPDATE].contains(&change.action) {
        data["spec"] = json!({
            "bootstrap_servers": spec.bootstrap_servers.rsplit('@').next(),
            "topics": spec.topics,
            "excluded_topics": spec.excluded_topics,
            "groups": spec.groups,
            "acls": spec.acls,
            "quotas": spec.quotas,
            "excluded_principals": spec.excluded_principals,
        });
    }
    targets.push(Target::of_cluster("MIRROR", &change.name, data));
    targets
        .into_iter()
        .map(|it| it.keyed(MIRROR.to_owned()))
        .collect()
}
