//! One request of each API that changes something, for the tests of the audit log.

#![allow(
    clippy::needless_update,
    clippy::useless_conversion,
    reason = "in `with!`"
)]

use odradek_protocol::{
    Encoder, ErrorCode,
    messages::{
        add_raft_voter as voter, alter_client_quotas as quotas, alter_configs as configs,
        alter_partition_reassignments as moves, alter_share_group_offsets as starts,
        alter_user_scram_credentials as scram, create_acls, create_partitions, create_topics,
        delete_acls, delete_groups, delete_records, delete_share_group_offsets as ends,
        delete_topics, describe_client_quotas::EntityData, elect_leaders,
        incremental_alter_configs as increments, mirror, offset_delete, remove_raft_voter,
        topic_restore, unregister_broker, unregister_controller as controller, update_features,
        write_txn_markers as markers,
    },
    request::Request,
};

use crate::raw::wire::Wire;

/// Requests that were sent: API, resource, and the errors of the response.
pub(super) type Sent = Vec<(&'static str, &'static str, Vec<ErrorCode>)>;

macro_rules! with {
    ($($part:ident)::+ { $($field:ident: $value:expr),* $(,)? }) => {
        $($part)::+ { $($field: $value.into(),)* ..Default::default() }
    };
}

struct Sender<'a>(&'a mut Wire, Sent);

impl Sender<'_> {
    fn send<Q: Request>(&mut self, resource: &'static str, request: &Q) {
        let version = Q::SENT.max;
        let response: Q::Response = self.0.call(version, request);
        let mut encoder = Encoder::new();
        odradek_protocol::Message::encode(&response, &mut encoder, version).unwrap();
        let errors = encoder.take_errors().into_iter().collect();
        self.1.push((Q::KEY.name(), resource, errors));
    }

    /// An encoder does not collect the errors in tagged fields.
    fn send_extension(
        &mut self,
        resource: &'static str,
        request: &create_topics::CreateTopicsRequest,
    ) {
        let response: create_topics::CreateTopicsResponse = self.0.call(7, request);
        let codes = [
            response.restore.map(|it| it.error_code),
            response.mirror.map(|it| it.error_code),
        ];
        self.1.push((
            "CreateTopics",
            resource,
            codes.into_iter().flatten().collect(),
        ));
    }
}

pub(super) fn send_all(wire: &mut Wire) -> Sent {
    let mut to = Sender(wire, Vec::new());
    let topic = with!(create_topics::CreatableTopic {
        name: "t",
        num_partitions: 1,
        replication_factor: 1_i16
    });
    to.send(
        "t",
        &with!(create_topics::CreateTopicsRequest { topics: [topic] }),
    );
    let topic = with!(create_partitions::CreatePartitionsTopic {
        name: "t",
        count: 2
    });
    to.send(
        "t",
        &with!(create_partitions::CreatePartitionsRequest { topics: [topic] }),
    );
    let resource = with!(configs::AlterConfigsResource {
        resource_type: 2_i8,
        resource_name: "t"
    });
    to.send(
        "t",
        &with!(configs::AlterConfigsRequest {
            resources: [resource]
        }),
    );
    let resource = with!(increments::AlterConfigsResource {
        resource_type: 2_i8,
        resource_name: "t"
    });
    to.send(
        "t",
        &with!(increments::IncrementalAlterConfigsRequest {
            resources: [resource]
        }),
    );
    of_partitions(&mut to);
    of_users(&mut to);
    of_groups_and_nodes(&mut to);
    to.1
}

fn of_partitions(to: &mut Sender<'_>) {
    let topic = with!(delete_records::DeleteRecordsTopic {
        name: "t",
        partitions: one()
    });
    to.send(
        "t",
        &with!(delete_records::DeleteRecordsRequest { topics: [topic] }),
    );
    let topic = with!(elect_leaders::TopicPartitions {
        topic: "t",
        partitions: [0]
    });
    to.send(
        "t",
        &with!(elect_leaders::ElectLeadersRequest {
            topic_partitions: vec![topic]
        }),
    );
    let topic = with!(moves::ReassignableTopic {
        name: "t",
        partitions: one()
    });
    to.send(
        "t",
        &with!(moves::AlterPartitionReassignmentsRequest { topics: [topic] }),
    );
    let topic = with!(markers::WritableTxnMarkerTopic {
        name: "t",
        partition_indexes: [9]
    });
    let marker = with!(markers::WritableTxnMarker { topics: [topic] });
    to.send(
        "t",
        &with!(markers::WriteTxnMarkersRequest { markers: [marker] }),
    );
    let topic = with!(delete_topics::DeleteTopicState {
        name: "t".to_owned()
    });
    to.send(
        "t",
        &with!(delete_topics::DeleteTopicsRequest { topics: [topic] }),
    );
    let wanted = with!(topic_restore::NewRestore { name: "r" });
    to.send_extension(
        "r",
        &with!(create_topics::CreateTopicsRequest { restore: wanted }),
    );
    let change = with!(mirror::MirrorChange {
        name: "m",
        action: mirror::action::PAUSE
    });
    to.send_extension(
        "m",
        &with!(create_topics::CreateTopicsRequest { mirror: change }),
    );
}

fn of_users(to: &mut Sender<'_>) {
    let acl = with!(create_acls::AclCreation {
        resource_type: 2_i8,
        resource_name: "a",
        principal: "User:x",
        host: "*",
        operation: 3_i8,
        permission_type: 3_i8
    });
    to.send(
        "a",
        &with!(create_acls::CreateAclsRequest { creations: [acl] }),
    );
    let filter = with!(delete_acls::DeleteAclsFilter {
        resource_type_filter: 2_i8,
        resource_name_filter: "a".to_owned(),
        operation: 1_i8,
        permission_type: 1_i8
    });
    to.send(
        "a",
        &with!(delete_acls::DeleteAclsRequest { filters: [filter] }),
    );
    let user = with!(scram::ScramCredentialDeletion {
        name: "u",
        mechanism: 1_i8
    });
    to.send(
        "u",
        &with!(scram::AlterUserScramCredentialsRequest { deletions: [user] }),
    );
    let entity = with!(EntityData {
        entity_type: "user"
    });
    let entry = with!(quotas::EntryData { entity: [entity] });
    to.send(
        "user=<default>",
        &with!(quotas::AlterClientQuotasRequest { entries: [entry] }),
    );
}

fn of_groups_and_nodes(to: &mut Sender<'_>) {
    let request = with!(delete_groups::DeleteGroupsRequest {
        groups_names: ["g".to_owned()]
    });
    to.send("g", &request);
    to.send(
        "g",
        &with!(offset_delete::OffsetDeleteRequest {
            group_id: "g",
            topics: one()
        }),
    );
    to.send(
        "g",
        &with!(starts::AlterShareGroupOffsetsRequest {
            group_id: "g",
            topics: one()
        }),
    );
    to.send(
        "g",
        &with!(ends::DeleteShareGroupOffsetsRequest {
            group_id: "g",
            topics: one()
        }),
    );
    let update = with!(update_features::FeatureUpdateKey {
        feature: "f",
        max_version_level: 1_i16
    });
    to.send(
        "f",
        &with!(update_features::UpdateFeaturesRequest {
            feature_updates: [update]
        }),
    );
    to.send(
        "9",
        &with!(unregister_broker::UnregisterBrokerRequest { broker_id: 9 }),
    );
    to.send(
        "9",
        &with!(remove_raft_voter::RemoveRaftVoterRequest { voter_id: 9 }),
    );
    to.send("9", &with!(voter::AddRaftVoterRequest { voter_id: 9 }));
    to.send(
        "9",
        &with!(controller::UnregisterControllerRequest { controller_id: 9 }),
    );
}

fn one<T: Default>() -> Vec<T> {
    vec![T::default()]
}
