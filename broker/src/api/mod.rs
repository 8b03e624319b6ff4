//! Turns a request's bytes into its response. This module has the only match on the API key.
//!
//! - [`context`]: the services and the connection that a handler may use.
//! - [`request`]: a request whose header was read.
//! - [`api_versions`]: the supported APIs. This is every client's first request.
//! - [`authorize`]: checks the ACLs for every client request before its handler runs.
//! - [`audited`]: records changes in the audit log.
//! - [`throttle`]: charges a request to its client's quotas.
//! - [`error_code`]: maps internal errors to Kafka's error codes.
//! - [`forward`]: sends a client's request to the active controller.
//! - [`sasl`]: the login; [`topic_log`]: logs who changed a topic.
//!
//! Each API has a file with its handler, in [`records`], [`groups`], [`share`], [`transactions`],
//! [`topics`], [`configs`], [`users`], [`cluster`] or [`peers`]. Handlers know neither sockets nor
//! encodings. Their signature:
//!
//! ```text
//! pub(crate) async fn handle(ctx: &RequestContext, request: XRequest) -> XResponse
//! ```
//!
//! Three handlers differ. Fetch and ShareFetch also return file ranges for the response's gaps.
//! Produce puts its records into the partitions' queues before it returns a future. So several
//! Produce requests of one connection can be in flight, and still append in order.
//!
//! A handler is cancelled by dropping its future, when the client disconnects or the broker stops.
//! So a handler passes work that must finish to another owner before the first `.await`.

mod api_versions;
mod audited;
mod authorize;
mod cluster;
mod configs;
pub(crate) mod context;
pub(crate) mod error_code;
mod forward;
mod groups;
mod peers;
pub(crate) mod records;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod replication_tests;
mod request;
mod sasl;
mod share;
mod throttle;
mod topic_log;
mod topics;
pub(crate) mod transactions;
mod users;

use std::{future::ready, pin::Pin, sync::Arc};

use groups::topic_ids;
use odradek_coordinator::connection_order::OldConnection;
use odradek_protocol::{
    ApiKey, DecodeError, EncodeError, Message, Wire,
    frame::{self, EncodedFrame},
    header::HeaderError,
    messages::{
        fetch::{FetchRequest, FetchResponse},
        outages::OutagesRequest,
        produce::ProduceRequest,
        share_fetch::ShareFetchRequest,
    },
};
use odradek_storage::read::LogSlice;

use crate::{coordinator::share_state::wire, quota::Meter};
pub(crate) use api_versions::served;
use authorize::AccessDecision;
use context::{ConnectionInfo, RequestContext, Services};
pub(crate) use records::produce_head::{ProduceWait, produce_wait};
pub(crate) use request::{Kind, Request, request_bytes_max};
use transactions::write_txn_markers;

/// The future response to one request. It yields `None` if the request expects no response.
pub(crate) type Answer = Pin<Box<dyn Future<Output = Answered> + Send>>;

type Started = Result<Answer, CloseConnection>;
type Answered = Result<Option<EncodedResponse>, CloseConnection>;

/// A response as it goes to the socket.
#[derive(Debug)]
pub(crate) struct EncodedResponse {
    /// The frame with its gaps.
    pub(crate) frame: EncodedFrame,
    /// The file ranges that fill the gaps, in order. Several ranges may fill one gap.
    pub(crate) ranges: Vec<LogSlice>,
}

impl EncodedResponse {
    /// The memory that the response occupies until it is sent.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.frame.bytes.len() + size_of_val(&self.ranges[..])
    }
}

/// An error that no response can report. The broker closes the connection instead.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseConnection {
    /// The header cannot be read, or names an API that we do not know.
    #[error("{0}")]
    Header(#[from] HeaderError),
    /// An API or a version that is not advertised.
    #[error("{key} version {version} is not served (client id {client_id:?})")]
    VersionNotServed {
        key: ApiKey,
        version: i16,
        /// The client id, which helps to find the program that is too old.
        client_id: String,
    },
    /// The body cannot be read.
    #[error("read {key} version {version}: {source}")]
    Body {
        key: ApiKey,
        version: i16,
        source: DecodeError,
    },
    /// The client has not logged in yet, or sent a request at the wrong step of the login.
    #[error("{key} is not allowed now: the client has not started or not finished its login")]
    NotLoggedIn { key: ApiKey },
    /// The client should have logged in again.
    #[error("the login has expired")]
    LoginExpired,
    /// The peer has not introduced itself as a broker, or uses a listener for clients.
    #[error("{key} is allowed only for brokers of this cluster, on the controller listener")]
    NotABroker { key: ApiKey },
    /// The active controller did not respond. It may have executed the request.
    #[error("the controller did not answer {key}: {reason}")]
    NotForwarded { key: ApiKey, reason: String },
    /// The request has to go to another controller, and may be repeated there. No client sees this.
    #[error("this broker is no longer the controller")]
    Deposed,
    /// No error code makes a client ask another broker for metadata.
    #[error("this broker is fenced, and its metadata is stale")]
    StaleMetadata,
    /// The request of a transactional producer may be a delayed one. After an error code, a client
    /// that still waits would repeat it on the same connection.
    #[error(transparent)]
    OldConnection(#[from] OldConnection),
    /// A Produce request with acks=0 failed. It has no response that could carry the error.
    #[error("a produce with acks=0 failed: {reason}")]
    UnacknowledgedProduce { reason: String },
    /// The response cannot be encoded. This is a bug in the broker.
    #[error("encode the answer to {key}: {source}")]
    Encode { key: ApiKey, source: EncodeError },
}

/// Starts a request, and returns the future of its response. All steps that must run in request
/// order are done when this returns.
///
/// Requests that need the active controller are forwarded to it. Some requests take the forwarding
/// path even if this broker is the controller, because it may lose its leadership during the
/// request.
pub(crate) fn start(
    services: &Arc<Services>,
    connection: &Arc<ConnectionInfo>,
    request: &Request,
) -> Started {
    if let Some(sasl) = &connection.sasl {
        sasl.check(request.api())?;
        if sasl.expects_bare_message() {
            let ctx = context(services, connection, request);
            return Ok(Box::pin(sasl::authenticate_bare(
                ctx,
                request.frame.clone(),
            )));
        }
    }
    if services.config.is_controller_only() && !api_versions::is_of_controllers(request.api()) {
        return Err(request.version_not_served());
    }
    let is_broker = connection.broker.get().is_some();
    let key = request.api();
    if key.is_between_brokers()
        && !matches!(key, ApiKey::PeerHello | ApiKey::BrokerDocument)
        && !connection.is_privileged(&services.config)
    {
        return Err(CloseConnection::NotABroker { key });
    }
    if !is_broker && !request.is_handshake() && !services.staleness.is_serving() {
        return Err(CloseConnection::StaleMetadata);
    }
    if services.audit.is_on() {
        return audited::start(services, connection, request);
    }
    route(services, connection, request)
}

/// Starts a request here, or forwards it.
fn route(services: &Arc<Services>, connection: &Arc<ConnectionInfo>, request: &Request) -> Started {
    let is_broker = connection.broker.get().is_some();
    if let Some(answer) = configs::broker_loggers::start(services, connection, request)? {
        return Ok(answer);
    }
    // A broker's own request is never forwarded, even if this broker is not the controller.
    let key = request.api();
    if !is_broker
        && forward::is_for_controller(key)
        && !topics::alter_mirror::is_recopy(request)
        && (!services.metadata.is_active_controller() || forward::may_outlast_controller(key))
    {
        let ctx = context(services, connection, request);
        let asked = configs::own_listeners::alterations(&ctx, request)?;
        let denied = audited::has_denied_part(&ctx, request)?.then(|| request.clone());
        let request = request.clone();
        return Ok(Box::pin(async move {
            if let Some(mut denied) = denied
                && !forward::controller_checks_acls(&ctx).await
            {
                denied.check = context::Check::DenyAll;
                return start_here(&ctx.services, &ctx.connection, &denied)?.await;
            }
            for alteration in &asked {
                if configs::alter_configs::check_listeners(&ctx, alteration)
                    .await
                    .is_err()
                {
                    // The handler makes the same check, and answers with the refusal.
                    return start_here(&ctx.services, &ctx.connection, &request)?.await;
                }
            }
            forward::forward(&ctx, key, request.frame).await
        }));
    }
    let answer = start_here(services, connection, request)?;
    Ok(match connection.inbound.get().cloned() {
        Some(working) => Box::pin(async move {
            let outcome = answer.await;
            drop(working);
            outcome
        }),
        None => answer,
    })
}

fn context(
    services: &Arc<Services>,
    connection: &Arc<ConnectionInfo>,
    request: &Request,
) -> RequestContext {
    RequestContext {
        services: Arc::clone(services),
        connection: Arc::clone(connection),
        api: request.api(),
        check: request.check,
        api_version: request.header.api_version,
        client_id: request.header.client_id.clone(),
        topic_ids: request.topic_ids.clone(),
        meter: None,
    }
}

/// Like [`start`], but never forwards the request.
fn start_here(
    services: &Arc<Services>,
    connection: &Arc<ConnectionInfo>,
    request: &Request,
) -> Started {
    let key = request.header.api_key;
    let ctx = context(services, connection, request);
    tracing::debug!(
        connection = connection.id,
        principal = %connection.principal(),
        client_id = ctx.client_id,
        version = ctx.api_version,
        "{key} request"
    );
    throttle::metered(ctx, request, |ctx| {
        let reply = Reply {
            key,
            version: request.header.api_version,
            correlation_id: request.header.correlation_id,
            meter: ctx.meter.clone(),
        };
        answer(key, ctx, reply, request)
    })
}

fn asks_for_outages(request: &Request) -> bool {
    let is_asking = |it: OutagesRequest| it.with_outages;
    request.header.api_version == OutagesRequest::VERSIONS.max
        && request.decode_body().is_ok_and(is_asking)
}

/// The one match on the API key.
fn answer(key: ApiKey, ctx: RequestContext, reply: Reply, request: &Request) -> Started {
    macro_rules! answer {
        (may_close $handle:path) => {
            answer!(|ctx, body| $handle(&ctx, body).await)
        };
        ($handle:path) => {
            answer!(|ctx, body| Ok::<_, CloseConnection>($handle(&ctx, body).await))
        };
        (|$ctx:ident, $body:ident| $handled:expr) => {{
            let mut $body = request.decode_body()?;
            let verdict = authorize::guard(&ctx, &mut $body);
            let $ctx = ctx;
            Box::pin(async move {
                let amend = match verdict {
                    AccessDecision::Refuse(response) => return reply.with(response),
                    AccessDecision::Amend(amend) => Some(amend),
                    AccessDecision::Serve => None,
                };
                let mut response = $handled?;
                if let Some(amend) = amend {
                    amend(&mut response);
                }
                reply.with(response)
            })
        }};
    }
    // For requests between brokers, and for handlers that call the guard themselves.
    macro_rules! unguarded {
        ($handle:path) => {{
            let body = request.decode_body()?;
            Box::pin(async move { reply.with($handle(&ctx, body).await) })
        }};
    }
    Ok(match key {
        ApiKey::ApiVersions if !key.supported().contains(reply.version) => {
            let versions = api_versions::unsupported_version();
            Box::pin(ready(reply.in_version_0().with(versions)))
        }
        ApiKey::ApiVersions => answer!(api_versions::handle),
        ApiKey::Produce => start_produce(ctx, reply, request.decode_body()?),
        ApiKey::ListOffsets => answer!(records::list_offsets::handle),
        ApiKey::OffsetForLeaderEpoch => answer!(records::offset_for_leader_epoch::handle),
        ApiKey::InitProducerId => answer!(transactions::init_producer_id::handle),
        ApiKey::Fetch => start_fetch(ctx, reply, request.decode_body()?),
        ApiKey::ShareFetch => start_share_fetch(ctx, reply, request.decode_body()?),
        ApiKey::ShareAcknowledge => answer!(share::share_acknowledge::handle),
        ApiKey::Metadata if asks_for_outages(request) => {
            Box::pin(ready(reply.with(topics::metadata::outages(&ctx))))
        }
        ApiKey::Metadata => answer!(topics::metadata::handle),
        ApiKey::OffsetCommit if topic_ids::FROM <= reply.version => unguarded!(topic_ids::commit),
        ApiKey::OffsetFetch if topic_ids::FROM <= reply.version => unguarded!(topic_ids::fetch),
        ApiKey::OffsetCommit => answer!(groups::offset_commit::handle),
        ApiKey::OffsetDelete => answer!(groups::offset_delete::handle),
        ApiKey::OffsetFetch => answer!(groups::offset_fetch::handle),
        ApiKey::CreatePartitions => answer!(topics::create_partitions::handle),
        ApiKey::CreateTopics => answer!(may_close topics::create_topics::handle),
        ApiKey::DeleteRecords => answer!(records::delete_records::handle),
        ApiKey::DeleteTopics => answer!(topics::delete_topics::handle),
        ApiKey::DescribeCluster => answer!(cluster::describe_cluster::handle),
        ApiKey::DescribeAcls => answer!(users::acls::describe),
        ApiKey::CreateAcls => answer!(users::acls::create),
        ApiKey::DeleteAcls => answer!(users::acls::delete),
        ApiKey::DescribeClientQuotas => answer!(users::client_quotas::describe),
        ApiKey::AlterClientQuotas => answer!(users::client_quotas::alter),
        ApiKey::DescribeUserScramCredentials => answer!(users::user_scram_credentials::describe),
        ApiKey::AlterUserScramCredentials => answer!(users::user_scram_credentials::alter),
        ApiKey::SaslHandshake => answer!(sasl::handshake),
        ApiKey::SaslAuthenticate => answer!(sasl::authenticate),
        ApiKey::ListTransactions => answer!(transactions::list_transactions::handle),
        ApiKey::DescribeTransactions => answer!(transactions::describe_transactions::handle),
        ApiKey::AddPartitionsToTxn => {
            answer!(may_close transactions::add_partitions_to_txn::handle)
        }
        ApiKey::AddOffsetsToTxn => answer!(may_close transactions::add_offsets_to_txn::handle),
        ApiKey::EndTxn => answer!(may_close transactions::end_txn::handle),
        ApiKey::WriteTxnMarkers => begun(answer!(may_close write_txn_markers::handle)),
        ApiKey::TxnOffsetCommit => answer!(may_close transactions::txn_offset_commit::handle),
        ApiKey::InitializeShareGroupState => {
            answer!(share::share_group_state::handle::<wire::Initialize>)
        }
        ApiKey::ReadShareGroupState => answer!(share::share_group_state::handle::<wire::Read>),
        ApiKey::WriteShareGroupState => answer!(share::share_group_state::handle::<wire::Write>),
        ApiKey::DeleteShareGroupState => answer!(share::share_group_state::handle::<wire::Delete>),
        ApiKey::ReadShareGroupStateSummary => {
            answer!(share::share_group_state::handle::<wire::Summarize>)
        }
        ApiKey::DescribeConfigs => answer!(configs::describe_configs::handle),
        ApiKey::AlterConfigs => answer!(configs::alter_configs::handle),
        ApiKey::IncrementalAlterConfigs => answer!(configs::broker_loggers::alter),
        ApiKey::AlterReplicaLogDirs => answer!(cluster::alter_replica_log_dirs::handle),
        ApiKey::DescribeLogDirs => answer!(cluster::describe_log_dirs::handle),
        ApiKey::DescribeProducers => answer!(records::describe_producers::handle),
        ApiKey::DescribeQuorum => answer!(cluster::describe_quorum::handle),
        ApiKey::AddRaftVoter => answer!(may_close cluster::raft_voters::add),
        ApiKey::RemoveRaftVoter => answer!(may_close cluster::raft_voters::remove),
        ApiKey::ElectLeaders => answer!(topics::elect_leaders::handle),
        ApiKey::UpdateFeatures => answer!(cluster::update_features::handle),
        ApiKey::UnregisterController => answer!(cluster::unregister_controller::handle),
        ApiKey::UnregisterBroker => answer!(cluster::unregister_broker::handle),
        ApiKey::AlterPartitionReassignments => {
            answer!(topics::alter_partition_reassignments::handle)
        }
        ApiKey::ListPartitionReassignments => answer!(topics::list_partition_reassignments::handle),
        ApiKey::ListConfigResources => answer!(configs::list_config_resources::handle),
        ApiKey::DescribeTopicPartitions => answer!(topics::describe_topic_partitions::handle),
        ApiKey::FindCoordinator => answer!(groups::find_coordinator::handle),
        ApiKey::JoinGroup => answer!(groups::join_group::handle),
        ApiKey::SyncGroup => answer!(groups::sync_group::handle),
        ApiKey::Heartbeat => answer!(groups::heartbeat::handle),
        ApiKey::LeaveGroup => answer!(groups::leave_group::handle),
        ApiKey::ConsumerGroupHeartbeat => answer!(groups::group_heartbeat::of_consumer),
        ApiKey::ConsumerGroupDescribe => answer!(groups::group_describe::consumer_groups),
        ApiKey::ShareGroupHeartbeat => answer!(groups::group_heartbeat::of_share_consumer),
        ApiKey::ShareGroupDescribe => answer!(groups::group_describe::share_groups),
        ApiKey::DescribeShareGroupOffsets => answer!(share::share_group_offsets::describe),
        ApiKey::AlterShareGroupOffsets => answer!(share::share_group_offsets::alter),
        ApiKey::DeleteShareGroupOffsets => answer!(share::share_group_offsets::delete),
        ApiKey::DescribeGroups => answer!(groups::describe_groups::handle),
        ApiKey::ListGroups => answer!(groups::list_groups::handle),
        ApiKey::DeleteGroups => answer!(groups::delete_groups::handle),
        ApiKey::PeerHello => unguarded!(peers::peer_hello::handle),
        ApiKey::QuorumMessage => unguarded!(peers::quorum_message::handle),
        ApiKey::MetadataLog => unguarded!(peers::metadata_log::handle),
        ApiKey::BrokerDocument => unguarded!(peers::broker_document::handle),
        ApiKey::AlterPartition => unguarded!(peers::alter_partition::handle),
        ApiKey::AlterTier => unguarded!(peers::alter_tier::handle),
        ApiKey::BrokerHeartbeat => unguarded!(peers::broker_heartbeat::handle),
        ApiKey::BrokerRegistration => unguarded!(peers::broker_registration::handle),
        ApiKey::AllocateProducerIds => unguarded!(peers::allocate_producer_ids::handle),
        ApiKey::Envelope => unguarded!(peers::envelope::handle),
    })
}

/// Runs a request up to its first wait, so that it overlaps with the earlier ones.
fn begun(mut answer: Answer) -> Answer {
    match futures_util::FutureExt::now_or_never(&mut answer) {
        Some(done) => Box::pin(ready(done)),
        None => answer,
    }
}

/// Enqueues the authorized writes, see [`records::produce::start`]. With `acks=0` there is no
/// response, so a denial closes the connection.
fn start_produce(ctx: RequestContext, reply: Reply, mut body: ProduceRequest) -> Answer {
    let verdict = authorize::guard(&ctx, &mut body);
    let wants_answer = body.acks != 0;
    let denied = || CloseConnection::UnacknowledgedProduce {
        reason: "the client is not authorized to write".to_owned(),
    };
    if let AccessDecision::Refuse(response) = verdict {
        let answer = if wants_answer {
            reply.with(response)
        } else {
            Err(denied())
        };
        return Box::pin(ready(answer));
    }
    let answer = records::produce::start(ctx, body);
    Box::pin(async move {
        let response = answer.await?;
        match (response, verdict) {
            (Some(mut response), AccessDecision::Amend(amend)) => {
                amend(&mut response);
                reply.with(response)
            }
            (Some(response), _) => reply.with(response),
            (None, AccessDecision::Amend(_)) => Err(denied()),
            (None, _) => Ok(None),
        }
    })
}

/// Starts a fetch, limited by the client's ACLs and quota.
fn start_fetch(ctx: RequestContext, reply: Reply, mut body: FetchRequest) -> Answer {
    Box::pin(async move {
        if !throttle::may_fetch(&ctx, &mut body.max_bytes) {
            // Without a session id in the response, the client begins a new session.
            return reply.with(FetchResponse::default());
        }
        let may_read = authorize::readable_topics(&ctx, &body);
        let has_rack = !body.rack_id.is_empty();
        let (response, ranges, relayed) = records::fetch::handle(&ctx, body, &may_read).await;
        throttle::after_fetch(&ctx, &ranges);
        match relayed.filter(|_| has_rack) {
            Some(fields) => reply.with_ranges(fields.around(response), ranges),
            None => reply.with_ranges(response, ranges),
        }
    })
}

/// Starts a share fetch. Its handler checks the ACLs and the quota.
fn start_share_fetch(ctx: RequestContext, reply: Reply, body: ShareFetchRequest) -> Answer {
    Box::pin(async move {
        let (response, ranges) = share::share_fetch::handle(&ctx, body).await;
        reply.with_ranges(response, ranges)
    })
}

/// The data needed to encode the response to one request.
#[derive(Debug)]
struct Reply {
    key: ApiKey,
    version: i16,
    correlation_id: i32,
    /// Knows the throttle time, if the client has a quota.
    meter: Option<Arc<Meter>>,
}

impl Reply {
    /// Switches the response to version 0, which every client can read.
    fn in_version_0(self) -> Self {
        Self { version: 0, ..self }
    }

    fn with<R: Wire>(self, response: R) -> Answered {
        self.with_ranges(response, Vec::new())
    }

    fn with_ranges<R: Wire>(self, mut response: R, ranges: Vec<LogSlice>) -> Answered {
        if let (Some(meter), Some(field)) = (&self.meter, response.throttle_time_ms_mut()) {
            *field = meter.throttle_time_ms();
        }
        let frame =
            frame::encode_response_of(self.key, self.correlation_id, self.version, &response)
                .map_err(|source| CloseConnection::Encode {
                    key: self.key,
                    source,
                })?;
        Ok(Some(EncodedResponse { frame, ranges }))
    }
}
