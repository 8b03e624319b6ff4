//! The right to fetch.
//!
//! A fetch session (KIP-227) remembers topics, outlives changes of the ACLs, and serves anybody who
//! knows its id. So a check of the topics in the request is not enough: the fetch checks each topic
//! that it is about to read.

use odradek_protocol::{ErrorCode, acl::Operation, messages::fetch::FetchRequest};
use uuid::Uuid;

use super::Judge;
use crate::{api::context::RequestContext, fetch::subscription::TopicKey};

/// Returns the check for the topics of one fetch. A consumer needs Read on each topic, and a
/// broker needs ClusterAction.
pub(in crate::api) fn readable_topics(
    ctx: &RequestContext,
    request: &FetchRequest,
) -> impl Fn(&TopicKey) -> Result<(), ErrorCode> + use<> {
    let is_broker =
        0 <= request.replica_id.max(request.replica_state.replica_id) || ctx.is_scrub(request);
    let may_read_all = |judge: &Judge| is_broker && judge.may_to_cluster(Operation::ClusterAction);
    let judge = Judge::new(ctx).filter(|judge| !may_read_all(judge));
    move |topic: &TopicKey| match (&judge, topic) {
        (None, _) => Ok(()),
        (Some(_), _) if is_broker => Err(ErrorCode::TopicAuthorizationFailed),
        (Some(judge), TopicKey::Id(id)) => judge.check_topic(Operation::Read, "", *id),
        (Some(judge), TopicKey::Name(name)) => {
            judge.check_topic(Operation::Read, name, Uuid::nil())
        }
    }
}
