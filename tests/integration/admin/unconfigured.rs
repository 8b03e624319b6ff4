//! Responses about features that are not configured: ACLs, quotas, SCRAM and transactions. Connect,
//! MirrorMaker and web consoles send these requests all the time. Apache Kafka 4.3 gives the same
//! responses in the same state.

use odradek_harness::broker::Broker;
use odradek_protocol::{
    ErrorCode,
    messages::{
        create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse},
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
        describe_user_scram_credentials::{
            DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, UserName,
        },
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
    },
};

use crate::raw::wire::Wire;

#[test]
fn without_an_authorizer_every_request_about_acls_is_told_so() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let described: DescribeAclsResponse = wire.call(3, &DescribeAclsRequest::default());
    assert_eq!(described.error_code, ErrorCode::SecurityDisabled);
    assert_eq!(
        described.error_message.as_deref(),
        Some("No Authorizer is configured on the broker")
    );

    let message = Some("No Authorizer is configured.");
    let creations = vec![AclCreation::default(); 2];
    let created: CreateAclsResponse = wire.call(3, &CreateAclsRequest { creations });
    assert_eq!(created.results.len(), 2);
    for result in created.results {
        assert_eq!(result.error_code, ErrorCode::SecurityDisabled);
        assert_eq!(result.error_message.as_deref(), message);
    }

    let filters = vec![DeleteAclsFilter::default(); 2];
    let deleted: DeleteAclsResponse = wire.call(3, &DeleteAclsRequest { filters });
    assert_eq!(deleted.filter_results.len(), 2);
    for result in deleted.filter_results {
        assert_eq!(result.error_code, ErrorCode::SecurityDisabled);
        assert_eq!(result.error_message.as_deref(), message);
    }
}

#[test]
fn there_are_no_quotas_and_a_new_broker_has_no_transactions() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let quotas: DescribeClientQuotasResponse =
        wire.call(1, &DescribeClientQuotasRequest::default());
    assert_eq!(quotas.error_code, ErrorCode::None);
    assert_eq!(quotas.entries, Some(Vec::new()));

    let request = ListTransactionsRequest {
        state_filters: ["Ongoing", "Nonsense", "ongoing"].map(str::to_owned).into(),
        ..Default::default()
    };
    let listed: ListTransactionsResponse = wire.call(1, &request);
    assert_eq!(listed.error_code, ErrorCode::None);
    assert!(listed.transaction_states.is_empty());
    assert_eq!(listed.unknown_state_filters, ["Nonsense", "ongoing"]);
}

#[test]
fn no_user_has_scram_credentials() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let all = DescribeUserScramCredentialsRequest { users: None };
    let described: DescribeUserScramCredentialsResponse = wire.call(0, &all);
    assert_eq!(described.error_code, ErrorCode::None);
    assert!(described.results.is_empty());

    let users = ["ada", "grace", "ada"].map(|name| UserName {
        name: name.to_owned(),
    });
    let named = DescribeUserScramCredentialsRequest {
        users: Some(users.into()),
    };
    let described: DescribeUserScramCredentialsResponse = wire.call(0, &named);
    let found: Vec<_> = described
        .results
        .iter()
        .map(|result| (result.user.as_str(), result.error_code))
        .collect();
    let expected = [
        ("ada", ErrorCode::DuplicateResource),
        ("grace", ErrorCode::ResourceNotFound),
    ];
    assert_eq!(found, expected);
}
