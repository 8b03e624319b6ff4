//! The rights to the records and the stored state of share groups.
//!
//! A share session reads topics that its requests omit. So its handlers check each partition that
//! they use, like Fetch.

use odradek_protocol::{
    ErrorCode, acl::Operation, messages::share_acknowledge::ShareAcknowledgeRequest,
};

use super::{AccessDecision, Guarded, Judge};
use crate::{
    api::context::RequestContext,
    coordinator::share_state::{SharePartitionId, wire::StateRequest},
    replica::PartitionError,
    share::error::ShareError,
};

/// The rights of a client that has Read on its share group.
pub(in crate::api) struct ShareRights(Option<(Judge, String)>);

impl ShareRights {
    pub(in crate::api) fn in_group(ctx: &RequestContext, group: &str) -> Result<Self, ShareError> {
        match Judge::new(ctx) {
            Some(judge) if !judge.may_to_group(Operation::Read, group) => {
                Err(ShareError::GroupDenied)
            }
            judge => Ok(Self(judge.map(|it| (it, group.to_owned())))),
        }
    }

    /// Fetches and acknowledgements need Read on the topic, by the current ACLs.
    pub(in crate::api) fn check(&self, id: SharePartitionId) -> Result<(), ShareError> {
        let Some((judge, group)) = &self.0 else {
            return Ok(());
        };
        if judge.image.applied_index != judge.ctx.services.metadata.image().applied_index {
            // Clients expect only the topic's error for a partition.
            let current = Self::in_group(&judge.ctx, group).map_err(|_| ShareError::TopicDenied)?;
            return current.check(id);
        }
        let topic = judge.image.topic_by_id(id.topic_id);
        let topic = topic.ok_or(PartitionError::UnknownTopicId)?;
        let may_read = judge.may_to_topic(Operation::Read, &topic.name);
        may_read.then_some(()).ok_or(ShareError::TopicDenied)
    }
}

/// The handler has the same path as ShareFetch, which needs [`ShareRights`].
impl Guarded for ShareAcknowledgeRequest {
    fn guard(&mut self, _: &Judge) -> AccessDecision<Self::Response> {
        AccessDecision::Serve
    }
}

/// Only brokers may use the stored state.
impl<R: StateRequest> Guarded for R {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<R::Response> {
        if judge.may_to_cluster(Operation::ClusterAction) {
            return AccessDecision::Serve;
        }
        let (_, asked) = self.take();
        let deny = |(id, _)| (id, Err(ErrorCode::ClusterAuthorizationFailed));
        AccessDecision::Refuse(R::respond(asked.into_iter().map(deny).collect()))
    }
}
