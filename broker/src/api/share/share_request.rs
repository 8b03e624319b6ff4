//! The checks and the parts of a response that ShareFetch and ShareAcknowledge have in common.

use std::collections::BTreeMap;

use odradek_config::group::QueueConfig;
use odradek_coordinator::share_partition::settle::{AcknowledgeType, verdicts};
use odradek_protocol::{
    ErrorCode,
    messages::{leader_hint::LeaderIdAndEpoch, share_acknowledge::AcknowledgementBatch},
};

use crate::{
    api::{
        authorize::ShareRights, context::RequestContext, error_code,
        records::leader_hint::LeaderHints,
    },
    coordinator::share_state::SharePartitionId,
    share::{
        error::ShareError,
        requests::Results,
        session::{Member, Session},
    },
};

/// Clients use a UUID. A session keeps the id in memory.
const MEMBER_ID_BYTES_MAX: usize = 255;

/// The acknowledgements of a request, by partition.
pub(in crate::api) type Acknowledgements = BTreeMap<SharePartitionId, Vec<AcknowledgementBatch>>;

/// A client that may read as a member of its group.
pub(in crate::api) struct Caller<'a> {
    ctx: &'a RequestContext,
    pub(in crate::api) member: Member,
    pub(in crate::api) rights: ShareRights,
    settings: QueueConfig,
}

impl<'a> Caller<'a> {
    pub(in crate::api) fn admit(
        ctx: &'a RequestContext,
        group: Option<String>,
        member: Option<String>,
    ) -> Result<Self, ShareError> {
        if !ctx.services.metadata.image().has_share_groups() {
            return Err(ShareError::Disabled);
        }
        let group = group.filter(|it| !it.is_empty());
        let group = group.ok_or(ShareError::Malformed("the group id is missing"))?;
        let rights = ShareRights::in_group(ctx, &group)?;
        let id = member.filter(|it| (1..=MEMBER_ID_BYTES_MAX).contains(&it.len()));
        let id = id.ok_or(ShareError::Malformed(
            "the member id is missing, or too long",
        ))?;
        let settings = ctx.services.queues.settings(&group);
        Ok(Self {
            ctx,
            member: Member {
                group: group.into(),
                user: ctx.connection.principal().name().to_owned(),
                id,
            },
            rights,
            settings,
        })
    }

    /// Has a result for every partition, also for those without batches.
    pub(in crate::api) async fn acknowledge(
        &self,
        session: &Session,
        asked: Acknowledgements,
        is_renewal: bool,
    ) -> Results<()> {
        let mut results: Results<()> = asked.keys().map(|id| (*id, Ok(()))).collect();
        let check = |id, batches: &[_]| {
            self.rights.check(id)?;
            let verdicts = verdicts(batches, is_renewal)?;
            if !self.settings.may_renew && verdicts.iter().any(|it| it.1 == AcknowledgeType::Renew)
            {
                return Err(ShareError::RenewalDisabled);
            }
            Ok(verdicts)
        };
        let asked = asked.into_iter().filter(|(_, batches)| !batches.is_empty());
        let checked = asked
            .map(|(id, batches)| (id, check(id, &batches)))
            .collect();
        let queues = &self.ctx.services.queues;
        results.extend(queues.acknowledge(session, checked).await);
        results
    }

    pub(in crate::api) const fn lock_ms(&self) -> i32 {
        self.settings.lock_duration.as_millis() as i32
    }
}

/// The error code and the message of a response.
pub(in crate::api) fn describe(error: Option<ShareError>) -> (ErrorCode, Option<String>) {
    (
        error.map_or(ErrorCode::None, error_code::of_share),
        error.map(|it| it.to_string()),
    )
}

/// The current leader, if one of the codes sends the client to another broker.
pub(in crate::api) fn leader(
    hints: &mut LeaderHints<'_>,
    id: SharePartitionId,
    codes: &[ErrorCode],
) -> LeaderIdAndEpoch {
    if codes.contains(&ErrorCode::NotLeaderOrFollower) {
        hints.leader_by_id(id.topic_id, id.partition)
    } else {
        LeaderIdAndEpoch::default()
    }
}
