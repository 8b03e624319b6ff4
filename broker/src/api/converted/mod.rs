//! Serves the versions whose new fields the released message types cannot hold.
//!
//! **Invariant:** each request becomes a request of the released type, and passes the same guard
//! and the same handler as the older versions. [`topic_ids`] has the conversions for offsets.

mod topic_ids;

use bytes::Bytes;
use odradek_metadata::Duty;
use odradek_protocol::{
    Api, ApiKey, ErrorCode, RequestHeader, frame,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterRequestV1},
        delete_groups::{DeletableGroupResultV3, DeleteGroupsRequest, DeleteGroupsResponseV3},
        describe_log_dirs::{
            DescribeLogDirsRequest, DescribeLogDirsResponseV5, DescribeLogDirsResultV5,
        },
    },
};

use super::{
    CloseConnection, Reply, Request, Started, answer,
    authorize::{self, AccessDecision},
    cluster,
    context::RequestContext,
    groups,
};

/// Starts a request whose version is above [`ApiKey::supported`].
pub(super) fn start(key: ApiKey, ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    match key {
        ApiKey::OffsetCommit => commit_offsets(ctx, reply, request),
        ApiKey::OffsetFetch => fetch_offsets(ctx, reply, request),
        ApiKey::DeleteGroups => delete_groups(ctx, reply, request),
        ApiKey::DescribeLogDirs => describe_log_dirs(ctx, reply, request),
        ApiKey::AddRaftVoter => answer(key, ctx, reply.in_version_0(), &for_controller(request)?),
        // Fetch needs no other types, and ApiVersions gets a response in every version.
        _ => answer(key, ctx, reply, request),
    }
}

/// OffsetCommit from version 10 on.
fn commit_offsets(ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    let image = ctx.services.metadata.image();
    let (mut body, unknown) = topic_ids::commit_request(&image, request.decode_body()?);
    let verdict = authorize::guard(&ctx, &mut body);
    // The right to the group is checked before the topics.
    let code = match verdict {
        AccessDecision::Refuse(_) => ErrorCode::GroupAuthorizationFailed,
        AccessDecision::Serve | AccessDecision::Amend(_) => ErrorCode::UnknownTopicId,
    };
    Ok(Box::pin(async move {
        let handled = groups::offset_commit::handle_resolved(&ctx, body, Some(&*image));
        let response = obey(verdict, handled).await;
        reply.with(topic_ids::commit_response(&image, response, unknown, code))
    }))
}

/// OffsetFetch from version 10 on.
fn fetch_offsets(ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    let image = ctx.services.metadata.image();
    let (mut body, unknown) = topic_ids::fetch_request(&image, request.decode_body()?);
    let verdict = authorize::guard(&ctx, &mut body);
    Ok(Box::pin(async move {
        let response = obey(verdict, groups::offset_fetch::handle(&ctx, body)).await;
        let now = ctx.services.metadata.image();
        reply.with(topic_ids::fetch_response(&image, &now, response, unknown))
    }))
}

/// DeleteGroups from version 3 on.
fn delete_groups(ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    let mut body: DeleteGroupsRequest = request.decode_body()?;
    let verdict = authorize::guard(&ctx, &mut body);
    Ok(Box::pin(async move {
        let response = obey(verdict, groups::delete_groups::handle(&ctx, body)).await;
        let message = |code: ErrorCode| code.is_error().then(|| code.text().to_owned());
        let results = response
            .results
            .into_iter()
            .map(|it| DeletableGroupResultV3 {
                group_id: it.group_id,
                error_code: it.error_code,
                error_message: message(it.error_code),
            });
        reply.with(DeleteGroupsResponseV3 {
            results: results.collect(),
            ..Default::default()
        })
    }))
}

/// DescribeLogDirs from version 5 on.
fn describe_log_dirs(ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    let mut body: DescribeLogDirsRequest = request.decode_body()?;
    let verdict = authorize::guard(&ctx, &mut body);
    Ok(Box::pin(async move {
        let response = obey(verdict, cluster::describe_log_dirs::handle(&ctx, body)).await;
        let services = &ctx.services;
        let duty = services.metadata.image().duty(services.identity.node_id);
        let results = response
            .results
            .into_iter()
            .map(|it| DescribeLogDirsResultV5 {
                error_code: it.error_code,
                log_dir: it.log_dir,
                topics: it.topics,
                total_bytes: it.total_bytes,
                usable_bytes: it.usable_bytes,
                is_cordoned: Duty::Cordoned <= duty,
                reserved_bytes: it.reserved_bytes,
            });
        reply.with(DescribeLogDirsResponseV5 {
            error_code: response.error_code,
            results: results.collect(),
            ..Default::default()
        })
    }))
}

/// Rewrites AddRaftVoter in version 0, which a controller of an older release serves too, and whose
/// response has the same bytes. So the response always waits for the commit. Other requests stay.
pub(super) fn for_controller(request: &Request) -> Result<Request, CloseConnection> {
    let key = request.api();
    if key != Api::Key(ApiKey::AddRaftVoter) || request.header.api_version == 0 {
        return Ok(request.clone());
    }
    let body: AddRaftVoterRequestV1 = request.decode_body()?;
    let body = AddRaftVoterRequest {
        cluster_id: body.cluster_id,
        timeout_ms: body.timeout_ms,
        voter_id: body.voter_id,
        voter_directory_id: body.voter_directory_id,
        listeners: body.listeners,
    };
    let header = RequestHeader {
        api_key: ApiKey::AddRaftVoter,
        api_version: 0,
        correlation_id: request.header.correlation_id,
        client_id: request.header.client_id.clone(),
    };
    // Only the client can cause a failure: a string that is not UTF-8 grows when it is read.
    let encoded = frame::encode_request(&header, &body).map_err(|error| {
        let reason = error.to_string();
        CloseConnection::NotForwarded { key, reason }
    })?;
    Request::parse(&Bytes::from(encoded.bytes).slice(frame::LENGTH_PREFIX_LEN..))
}

/// Runs a handler unless the guard has refused the request.
async fn obey<R>(verdict: AccessDecision<R>, handled: impl Future<Output = R>) -> R {
    match verdict {
        AccessDecision::Refuse(response) => response,
        AccessDecision::Serve => handled.await,
        AccessDecision::Amend(amend) => {
            let mut response = handled.await;
            amend(&mut response);
            response
        }
    }
}
