//! ACLs against a hostile client, and Kafka's authorization rules that are easy to get wrong.

use std::net::TcpStream;

use odradek_harness::{broker::Broker, port, wait};
use odradek_protocol::{
    ErrorCode::{
        self, ClusterAuthorizationFailed, GroupAuthorizationFailed, TopicAuthorizationFailed,
        TransactionalIdAuthorizationFailed,
    },
    Uuid,
    messages::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData},
        broker_document::BrokerDocumentRequest,
        create_acls::{AclCreation, CreateAclsRequest},
        describe_log_dirs::DescribeLogDirsRequest,
        describe_topic_partitions::DescribeTopicPartitionsRequest,
        envelope::EnvelopeRequest,
        fetch::{FetchRequest, FetchResponse},
        find_coordinator::FindCoordinatorRequest,
        init_producer_id::InitProducerIdRequest,
        list_groups::ListGroupsRequest,
        list_transactions::ListTransactionsRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
        metadata_log::MetadataLogRequest,
        peer_hello::{self, PeerHelloRequest},
        sasl_authenticate::SaslAuthenticateRequest,
        sasl_handshake::SaslHandshakeRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
            TxnOffsetCommitResponse,
        },
    },
    records::BatchBuilder,
    request::Request,
};

use crate::{
    broker::{later_versions as later, quotas::create},
    cli::said,
    librdkafka::client::topic_id,
    raw::{
        self,
        fetch::{asked, batches, only_partition},
        produce::{batch_of, now_ms, produce},
        wire::Wire,
    },
};

/// A broker with an authorizer, and the topic `secret` with one record.
struct Scene {
    broker: Broker,
    sasl_port: u16,
    /// The connection of a super user.
    admin: Wire,
    secret: Uuid,
}

impl Scene {
    fn new() -> Self {
        let sasl_port = port::unused();
        let broker = super::acls::broker(sasl_port);
        let mut admin = Wire::connect(&broker);
        create(&mut admin, 7, &[("secret", 1)]);
        let secret = topic_id(&mut admin, "secret");
        produce(&mut admin, secret, 0, batch_of(1, 1)).unwrap();
        Self {
            broker,
            sasl_port,
            admin,
            secret,
        }
    }

    fn alice(&self) -> Wire {
        let mut wire = Wire::over(TcpStream::connect(("127.0.0.1", self.sasl_port)).unwrap());
        let mechanism = "PLAIN".to_owned();
        call(&mut wire, &SaslHandshakeRequest { mechanism });
        let auth_bytes = "\0alice\0a".into();
        let login = call(&mut wire, &SaslAuthenticateRequest { auth_bytes });
        assert_eq!(login.error_code, ErrorCode::None);
        wire
    }

    fn tool(&self, arguments: &str) {
        let (code, out, error) = said(&self.broker, arguments, "");
        assert_eq!(code, 0, "{arguments}: {out}{error}");
    }

    fn allow(&self, right: &str) {
        self.tool(&format!(
            "acls --add --allow-principal User:alice --operation {right}"
        ));
    }

    fn revoke(&self, resource: &str) {
        self.tool(&format!("acls --remove --force {resource}"));
    }

    fn new_session(&self) -> FetchRequest {
        FetchRequest {
            session_epoch: 0,
            ..raw::fetch::request(self.secret, vec![asked(0, 0)])
        }
    }

    fn pose_as_broker(&self, wire: &mut Wire) -> ErrorCode {
        let file = self.broker.log_dir().join("meta.properties");
        let identity = std::fs::read_to_string(file).unwrap();
        let cluster_id = identity
            .lines()
            .find_map(|it| it.strip_prefix("cluster.id="));
        let hello = PeerHelloRequest {
            cluster_id: cluster_id.unwrap().to_owned(),
            node_id: 9,
            purpose: peer_hello::CONTROLLER,
            ..Default::default()
        };
        call(wire, &hello).error_code
    }
}

/// Sends a request in its newest version.
fn call<R: Request>(wire: &mut Wire, request: &R) -> R::Response {
    wire.call(R::SENT.max, request)
}

/// Continues a fetch session without naming a topic.
fn fetch_on(wire: &mut Wire, session_id: i32, session_epoch: i32) -> FetchResponse {
    call(
        wire,
        &FetchRequest {
            session_id,
            session_epoch,
            ..Default::default()
        },
    )
}

fn assert_denied(response: &FetchResponse) {
    let partition = only_partition(response);
    assert_eq!(partition.error_code, TopicAuthorizationFailed);
    assert_eq!(
        (batches(partition).len(), partition.high_watermark),
        (0, -1)
    );
}

#[test]
fn a_fetch_session_follows_the_acls() {
    let scene = Scene::new();
    let mut alice = scene.alice();
    let first = call(&mut alice, &scene.new_session());
    assert_denied(&first);
    scene.allow("Read --topic secret");
    let allowed = fetch_on(&mut alice, first.session_id, 1);
    assert_eq!(batches(only_partition(&allowed)).len(), 1);
    scene.revoke("--topic secret");
    for epoch in [2, 3] {
        assert_denied(&fetch_on(&mut alice, first.session_id, epoch));
    }
}

#[test]
fn later_versions_need_the_same_rights() {
    let mut scene = Scene::new();
    let alice = &mut scene.alice();
    let id = scene.secret;
    later::await_coordinator(&mut scene.admin);
    assert_eq!(later::commit(&mut scene.admin, &[id]), [ErrorCode::None]);
    let of_cluster = [
        later::unregister(alice, 99),
        later::add_voter_of_another_cluster(alice),
        later::log_dirs(alice).error_code,
    ];
    assert_eq!(of_cluster, [ClusterAuthorizationFailed; 3]);
    assert_eq!(later::delete_group(alice), GroupAuthorizationFailed);
    assert_eq!(
        later::commit(alice, &[id, Uuid::nil()]),
        [GroupAuthorizationFailed; 2]
    );
    assert!(later::fetch(alice, Some(id)).is_empty());

    scene.allow("Read --group g");
    assert_eq!(later::commit(alice, &[id]), [TopicAuthorizationFailed]);
    assert_eq!(
        later::fetch(alice, Some(id)),
        [(id, -1, TopicAuthorizationFailed)]
    );
    assert!(later::fetch(alice, None).is_empty());
    scene.allow("Read --topic secret");
    assert_eq!(later::commit(alice, &[id]), [ErrorCode::None]);
    assert_eq!(later::fetch(alice, None), [(id, 1, ErrorCode::None)]);
}

#[test]
fn the_fetch_session_of_another_user_gives_no_records() {
    let mut scene = Scene::new();
    let request = scene.new_session();
    let session_id = call(&mut scene.admin, &request).session_id;
    let mut alice = scene.alice();
    call(&mut alice, &FetchRequest::default());
    assert_denied(&fetch_on(&mut alice, session_id, 1));
}

#[test]
fn cluster_action_on_a_client_listener_does_not_make_a_super_user() {
    let scene = Scene::new();
    let mut alice = scene.alice();
    assert_eq!(scene.pose_as_broker(&mut alice), ClusterAuthorizationFailed);
    scene.allow("ClusterAction --cluster");
    assert_eq!(scene.pose_as_broker(&mut alice), ErrorCode::None);
    let creations = vec![AclCreation::default()];
    let created = call(&mut alice, &CreateAclsRequest { creations });
    assert_eq!(created.results[0].error_code, ClusterAuthorizationFailed);
    let quotas = AlterClientQuotasRequest {
        entries: vec![EntryData::default()],
        validate_only: false,
    };
    assert_eq!(
        call(&mut alice, &quotas).entries[0].error_code,
        ClusterAuthorizationFailed
    );
    alice.send(0, &EnvelopeRequest::default());
    assert!(alice.is_closed(), "an envelope names any principal");

    let mut alice = scene.alice();
    scene.pose_as_broker(&mut alice);
    alice.send(0, &MetadataLogRequest::default());
    assert!(alice.is_closed(), "the metadata log has the SCRAM keys");
}

#[test]
fn only_a_broker_gets_the_documents_for_its_console() {
    let scene = Scene::new();
    let mut alice = scene.alice();
    let status = BrokerDocumentRequest::default();
    assert_eq!(scene.pose_as_broker(&mut alice), ClusterAuthorizationFailed);
    let refused = call(&mut alice, &status);
    assert!(refused.error_code == ClusterAuthorizationFailed && refused.json.is_empty());

    scene.allow("ClusterAction --cluster");
    assert_eq!(scene.pose_as_broker(&mut alice), ErrorCode::None);
    let document: serde_json::Value =
        serde_json::from_slice(&call(&mut alice, &status).json).unwrap();
    assert_eq!(document["stage"], "ready");
    let unknown = BrokerDocumentRequest { kind: 99, ..status };
    assert_eq!(
        call(&mut alice, &unknown).error_code,
        ErrorCode::InvalidRequest
    );
}

#[test]
fn a_follower_needs_cluster_action_for_each_fetch() {
    let scene = Scene::new();
    scene.allow("Read --topic secret");
    scene.allow("ClusterAction --cluster");
    let mut alice = scene.alice();
    scene.pose_as_broker(&mut alice);
    let mut request = scene.new_session();
    request.replica_state.replica_id = 9;
    let code = only_partition(&call(&mut alice, &request)).error_code;
    assert_ne!(code, TopicAuthorizationFailed);
    scene.revoke("--cluster");
    assert_denied(&call(&mut alice, &request));
}

#[test]
fn a_transactional_batch_needs_a_transactional_id_before_the_topic_counts() {
    let scene = Scene::new();
    let batch = BatchBuilder::new().producer(0, 0, 0).transactional();
    let batch = batch.record(now_ms(), None, None).build().to_bytes();
    for right in ["Describe --topic secret", "Write --topic secret"] {
        scene.allow(right);
        let refused = produce(&mut scene.alice(), scene.secret, 0, batch.clone());
        assert_eq!(
            refused.unwrap_err().error_code,
            TransactionalIdAuthorizationFailed
        );
    }
}

#[test]
fn a_refused_transaction_is_one_warning_for_each_transactional_id() {
    let mut scene = Scene::new();
    let mut alice = scene.alice();
    let init = |wire: &mut Wire, id: &str| {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: i32::MAX,
            ..Default::default()
        };
        call(wire, &request).error_code
    };
    for id in ["denied-1", "denied-1", "denied-2"] {
        assert_eq!(init(&mut alice, id), TransactionalIdAuthorizationFailed);
    }
    for id in ["endless-1", "endless-1", "endless-2"] {
        assert_eq!(
            init(&mut scene.admin, id),
            ErrorCode::InvalidTransactionTimeout
        );
    }
    let printed = wait::until("the last line is written", || {
        Some(scene.broker.printed()).filter(|it| it.contains("endless-2"))
    });
    for id in ["denied-1", "denied-2", "endless-1", "endless-2"] {
        let lines: Vec<_> = printed.lines().filter(|it| it.contains(id)).collect();
        assert_eq!(lines.len(), 1, "{id}: {printed}");
        for part in ["WARN", "client_id=\"wire\""] {
            assert!(lines[0].contains(part), "{part}: {printed}");
        }
    }
}

#[test]
fn no_answer_reveals_a_hidden_topic() {
    let mut scene = Scene::new();
    create(&mut scene.admin, 7, &[("a", 1), ("z", 1)]);
    scene.allow("Describe --topic a --topic z");
    let mut alice = scene.alice();
    let mut request = DescribeTopicPartitionsRequest {
        response_partition_limit: 1,
        ..Default::default()
    };
    let mut cursor = call(&mut alice, &request).next_cursor.unwrap();
    assert_eq!(cursor.topic_name, "z");
    "secret".clone_into(&mut cursor.topic_name);
    request.cursor = Some(cursor);
    let page = call(&mut alice, &request);
    assert_eq!(page.topics[0].name.as_deref(), Some("z"));

    let mut metadata = |topics| {
        call(
            &mut alice,
            &MetadataRequest {
                topics,
                ..Default::default()
            },
        )
    };
    assert_eq!(metadata(None).topics.len(), 2);
    for name in ["secret", "missing"] {
        let name = Some(name.to_owned());
        let answer = metadata(Some(vec![MetadataRequestTopic {
            name,
            ..Default::default()
        }]));
        assert_eq!(answer.topics[0].error_code, TopicAuthorizationFailed);
        assert!(answer.topics[0].topic_id.is_nil());
    }
}

#[test]
fn either_of_two_rights_gives_a_producer_id_or_a_new_topic() {
    let scene = Scene::new();
    let mut alice = scene.alice();
    for (topic, resource, operation) in [
        ("a", "--cluster", "IdempotentWrite"),
        ("b", "--topic b", "Write"),
    ] {
        let mut codes = || {
            let id = call(&mut alice, &InitProducerIdRequest::default());
            [id.error_code, create(&mut alice, 7, &[(topic, 1)]).0[0]]
        };
        assert_eq!(
            codes(),
            [ClusterAuthorizationFailed, TopicAuthorizationFailed]
        );
        scene.allow(&format!("{operation} --operation Create {resource}"));
        assert_eq!(codes(), [ErrorCode::None; 2]);
        scene.revoke(resource);
    }
}

#[test]
fn the_transactional_id_is_checked_first_then_the_group_then_the_topic() {
    let scene = Scene::new();
    let mut request = TxnOffsetCommitRequest {
        transactional_id: "x".to_owned(),
        group_id: "g".to_owned(),
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "secret".to_owned(),
            topic_id: scene.secret,
            partitions: vec![TxnOffsetCommitRequestPartition::default()],
        }],
        ..Default::default()
    };
    let codes = |request: &TxnOffsetCommitRequest| {
        let by_name: TxnOffsetCommitResponse = scene.alice().call(5, request);
        let by_id = call(&mut scene.alice(), request);
        assert_eq!(by_id.topics[0].topic_id, request.topics[0].topic_id);
        [by_name, by_id].map(|it| it.topics[0].partitions[0].error_code)
    };
    assert_eq!(codes(&request), [TransactionalIdAuthorizationFailed; 2]);
    scene.allow("Write --transactional-id x");
    assert_eq!(codes(&request), [GroupAuthorizationFailed; 2]);
    scene.allow("Read --group g");
    assert_eq!(codes(&request), [TopicAuthorizationFailed; 2]);
    scene.allow("Read --topic secret");
    // The request reaches the handler, and no group has a coordinator yet.
    assert_eq!(codes(&request), [ErrorCode::NotCoordinator; 2]);
    request.topics[0].topic_id = Uuid::from_u128(77);
    assert_eq!(codes(&request)[1], ErrorCode::UnknownTopicId);
}

#[test]
fn lists_have_only_what_the_user_may_describe() {
    let mut scene = Scene::new();
    for group in ["g", "h"] {
        let reset = "--reset-offsets --topic secret --to-earliest --execute";
        scene.tool(&format!("consumer-groups --group {group} {reset}"));
    }
    let producer = InitProducerIdRequest {
        transactional_id: Some("x".to_owned()),
        transaction_timeout_ms: 1000,
        ..Default::default()
    };
    wait::until("the transactional id exists", || {
        call(
            &mut scene.admin,
            &FindCoordinatorRequest {
                key_type: 1,
                ..Default::default()
            },
        );
        (call(&mut scene.admin, &producer).error_code == ErrorCode::None).then_some(())
    });
    let mut alice = scene.alice();
    let mut listed = || {
        [
            call(&mut alice, &ListGroupsRequest::default()).groups.len(),
            call(&mut alice, &ListTransactionsRequest::default())
                .transaction_states
                .len(),
            call(&mut alice, &DescribeLogDirsRequest::default())
                .results
                .len(),
        ]
    };
    assert_eq!(listed(), [0, 0, 0]);
    scene.allow("Describe --group g --transactional-id x");
    assert_eq!(listed(), [1, 1, 0]);
    scene.allow("Describe --cluster");
    assert_eq!(listed(), [2, 1, 1]);
}

#[test]
fn a_deny_with_a_mistyped_range_is_refused() {
    let scene = Scene::new();
    let deny = "acls --add --deny-principal User:alice --topic secret --deny-host";
    scene.tool(&format!("{deny} 10.0.0.0/8"));
    for host in ["10.0.0.0/33", "10.0.0/8", "::ffff:10.0.0.0/104"] {
        let (code, out, error) = said(&scene.broker, &format!("{deny} {host}"), "");
        assert!(
            code == 1 && (out + &error).contains("Invalid CIDR range"),
            "{host}"
        );
    }
}
