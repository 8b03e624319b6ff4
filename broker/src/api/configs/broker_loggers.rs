//! The config resource `BROKER_LOGGER`: describes and changes this broker's log levels (KIP-412).
//!
//! The levels are not in the metadata. A change needs no controller, and lasts until a restart.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use odradek_metadata::decide::{Refusal, alter_configs::Operation};
use odradek_protocol::{
    ApiKey, BrokerId, Decoder, ErrorCode, Message, ResponseHeader,
    frame::{self, EncodedFrame, LENGTH_PREFIX_LEN},
    header::RequestHeader,
    messages::incremental_alter_configs::{
        AlterConfigsResource, AlterConfigsResourceResponse, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
    },
};
use tracing::level_filters::LevelFilter;

use super::{
    config_resource::BROKER_LOGGER, effective_config::EffectiveConfig, incremental_alter_configs,
};
use crate::{
    api::{
        Answer, CloseConnection, Reply, Request,
        context::{ConnectionInfo, RequestContext, Services},
    },
    telemetry::log_levels::{self, LEVEL_CHANGE, ROOT},
};

const KEY: ApiKey = ApiKey::IncrementalAlterConfigs;

/// Kafka's number for the config source `DYNAMIC_BROKER_LOGGER_CONFIG`.
const SOURCE: i8 = 6;

/// Kafka's levels. Only a panic is fatal, and no level hides a panic.
const LEVELS: [(&str, LevelFilter); 6] = [
    ("DEBUG", LevelFilter::DEBUG),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::OFF),
    ("INFO", LevelFilter::INFO),
    ("TRACE", LevelFilter::TRACE),
    ("WARN", LevelFilter::WARN),
];

/// The loggers of the broker `name`, which must be `me`.
pub(in crate::api) fn describe(me: BrokerId, name: &str) -> Result<Vec<EffectiveConfig>, Refusal> {
    check_broker(me, name)?;
    let loggers = log_levels::current().loggers().into_iter();
    let configs = loggers.map(|(logger, level)| EffectiveConfig {
        name: logger.into(),
        value: name_of(level).map(str::to_owned),
        source: SOURCE,
        is_sensitive: false,
        is_read_only: false,
        config_type: 0,
        documentation: "",
        synonyms: Vec::new(),
    });
    Ok(configs.collect())
}

/// Starts a request that changes loggers; `None` for any other request. Its other resources go to
/// the controller as a request of their own.
pub(in crate::api) fn start(
    services: &Arc<Services>,
    connection: &Arc<ConnectionInfo>,
    request: &Request,
) -> Result<Option<Answer>, CloseConnection> {
    if request.api() != KEY {
        return Ok(None);
    }
    let body: IncrementalAlterConfigsRequest = request.decode_body()?;
    let (loggers, others): (Vec<_>, Vec<_>) = body.resources.into_iter().partition(is_logger);
    if loggers.is_empty() {
        return Ok(None);
    }
    if others.is_empty() {
        return crate::api::start_here(services, connection, request).map(Some);
    }
    let header = RequestHeader {
        api_key: KEY,
        api_version: request.header.api_version,
        correlation_id: request.header.correlation_id,
        client_id: request.header.client_id.clone(),
    };
    let key = request.api();
    let part = |resources| {
        let body = IncrementalAlterConfigsRequest {
            resources,
            validate_only: body.validate_only,
        };
        let frame = frame::encode_request(&header, &body);
        let frame = frame.map_err(|source| CloseConnection::Encode { key, source })?;
        crate::api::route(services, connection, &Request::parse(&payload(frame))?)
    };
    let reply = Reply {
        key,
        version: request.header.api_version,
        correlation_id: request.header.correlation_id,
        meter: None,
    };
    let parts = [part(loggers)?, part(others)?];
    Ok(Some(Box::pin(async move {
        let response = merge(parts, reply.version).await?;
        reply.with(response)
    })))
}

async fn merge(
    parts: [Answer; 2],
    version: i16,
) -> Result<IncrementalAlterConfigsResponse, CloseConnection> {
    let mut merged = IncrementalAlterConfigsResponse::default();
    for part in parts {
        let bytes = part.await?.map_or_default(|it| payload(it.frame));
        let mut decoder = Decoder::new(&bytes);
        let response: IncrementalAlterConfigsResponse =
            ResponseHeader::decode(&mut decoder, KEY, version)
                .and_then(|_| Message::decode(&mut decoder, version))
                .map_err(|error| CloseConnection::NotForwarded {
                    key: KEY,
                    reason: error.to_string(),
                })?;
        merged.throttle_time_ms = merged.throttle_time_ms.max(response.throttle_time_ms);
        merged.responses.extend(response.responses);
    }
    Ok(merged)
}

fn payload(frame: EncodedFrame) -> Bytes {
    Bytes::from(frame.bytes).slice(LENGTH_PREFIX_LEN..)
}

const fn is_logger(resource: &AlterConfigsResource) -> bool {
    resource.resource_type == BROKER_LOGGER
}

/// Handles IncrementalAlterConfigs, after [`start`] has separated loggers from other resources.
pub(in crate::api) async fn alter(
    ctx: &RequestContext,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    if !request.resources.iter().all(is_logger) {
        return incremental_alter_configs::handle(ctx, request).await;
    }
    let me = ctx.services.config.node_id;
    let resources = request.resources.iter();
    let own = resources.filter(|it| check_broker(me, &it.resource_name).is_ok());
    let is_repeated = 1 < own.count();
    let responses = request.resources.into_iter().map(|resource| {
        let resource_name = resource.resource_name.clone();
        let outcome = check_broker(me, &resource_name).and_then(|()| {
            if is_repeated {
                return Err(invalid("The request names these loggers more than once."));
            }
            changes(resource)
        });
        if let (Ok(changes), false) = (&outcome, request.validate_only) {
            apply(ctx, changes);
        }
        let refusal = outcome.err();
        AlterConfigsResourceResponse {
            error_code: refusal.as_ref().map_or(ErrorCode::None, |it| it.code),
            error_message: refusal.map(|it| it.message),
            resource_type: BROKER_LOGGER,
            resource_name,
        }
    });
    IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

/// The new levels by logger. `None` removes a level.
type Changes = BTreeMap<String, Option<LevelFilter>>;

fn changes(resource: AlterConfigsResource) -> Result<Changes, Refusal> {
    let known = log_levels::current().loggers();
    let mut changes = Changes::new();
    for config in resource.configs {
        let (logger, operation) = incremental_alter_configs::operation(config)?;
        let level = match operation {
            Operation::Set(Some(level)) => Some(parse_level(&level)?),
            Operation::Set(None) => return Err(invalid("A log level cannot be null.")),
            Operation::Delete if logger == ROOT => {
                return Err(invalid("The level of the root logger cannot be deleted."));
            }
            Operation::Delete => None,
            Operation::Append(_) | Operation::Subtract(_) => {
                return Err(invalid("A log level can only be set or deleted."));
            }
        };
        if !known.contains_key(&logger) {
            let message = format!("Logger {logger:.255} does not exist. --describe lists them.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        if changes.insert(logger, level).is_some() {
            return Err(invalid("The request names a logger more than once."));
        }
    }
    Ok(changes)
}

fn apply(ctx: &RequestContext, changes: &Changes) {
    log_levels::update(|levels| {
        for (logger, level) in changes {
            levels.set(logger, *level);
        }
    });
    let principal = ctx.connection.principal();
    for (logger, level) in changes {
        let level = level.and_then(name_of).unwrap_or("unset");
        tracing::info!(target: LEVEL_CHANGE, %principal, "the level of {logger} is now {level}");
    }
}

fn parse_level(name: &str) -> Result<LevelFilter, Refusal> {
    let found = LEVELS.iter().find(|it| it.0 == name);
    found.map(|it| it.1).ok_or_else(|| {
        let valid = LEVELS.map(|it| it.0).join(", ");
        let message = format!("{name:.255} is not a log level. Use one of {valid}.");
        Refusal::new(ErrorCode::InvalidConfig, message)
    })
}

fn name_of(level: LevelFilter) -> Option<&'static str> {
    LEVELS.iter().find(|it| it.1 == level).map(|it| it.0)
}

fn check_broker(me: BrokerId, name: &str) -> Result<(), Refusal> {
    if name.parse() == Ok(me.0) {
        return Ok(());
    }
    Err(invalid(&format!(
        "Broker {me} has only its own loggers, but the request names the broker '{name:.255}'."
    )))
}

fn invalid(message: &str) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
