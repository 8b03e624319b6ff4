//! The election among several operators.

use std::time::Duration;

use http::StatusCode;
use kube::{Api, Client};
use odradek_operator::kubernetes::lease::{Election, LeadershipError};
use serde_json::json;
use tokio::time::timeout;

use crate::api_server::ApiServer;

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases/operator";

/// Any change of the Lease causes a conflict, also a new label.
#[tokio::test(start_paused = true)]
async fn only_another_holder_or_the_deadline_ends_the_leadership() {
    let server = ApiServer::default();
    let api = Api::default_namespaced(Client::new(server.service(), "default"));
    let election = Election::new(api, "operator", "me".to_owned());
    election.win().await;

    server.refuse(&format!("PUT {LEASE}"), StatusCode::CONFLICT);
    let mut kept = Box::pin(election.keep());
    assert!(timeout(Duration::from_secs(6), &mut kept).await.is_err());
    server.refuse_nothing();
    assert!(timeout(Duration::from_mins(1), &mut kept).await.is_err());

    server.patch(LEASE, json!({ "spec": { "holderIdentity": "you" } }));
    assert!(matches!(kept.await, LeadershipError::Taken));

    election.win().await;
    server.refuse(&format!("PUT {LEASE}"), StatusCode::CONFLICT);
    assert!(matches!(election.keep().await, LeadershipError::Unrenewed));
}
