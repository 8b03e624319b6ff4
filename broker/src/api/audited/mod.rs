//! Records the changes of clients in the [audit log](crate::audit), around their handlers.
//!
//! - [`apis`]: which APIs change something; [`plan`], [`target`]: what one request changes.
//! - [`topics`], [`configs`], [`users`], [`groups`], [`cluster`]: the messages.
//!
//! **Invariant:** the broker with the client's connection records a request once, however often it
//! forwards it. The outcome is read from the response that the client gets.

mod apis;
mod cluster;
mod configs;
mod groups;
mod plan;
mod target;
mod topics;
mod users;

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::{ApiKey, ErrorCode};

use super::{
    CloseConnection, EncodedResponse, Request, Started, authorize, context,
    context::{Check, ConnectionInfo, RequestContext, Services},
    forward, route, start_here,
};
use crate::audit::{
    change::{Change, NotAudited},
    event::{Event, EventOutcome, Kind},
};
use plan::{Decode, Plan};
use target::{Results, Target};

type PartResult = (ErrorCode, Option<String>);

/// Like [`route`], with the events of the request's changes.
pub(super) fn start(
    services: &Arc<Services>,
    connection: &Arc<ConnectionInfo>,
    request: &Request,
) -> Started {
    let is_coordinator =
        connection.broker.get().is_some() && request.api() == ApiKey::WriteTxnMarkers;
    let planner = apis::planner(request.api())
        .filter(|_| !is_coordinator && !connection.is_privileged(&services.config));
    let Some(planner) = planner else {
        return route(services, connection, request);
    };
    let ctx = RequestContext {
        check: Check::Preview,
        ..context(services, connection, request)
    };
    let Plan {
        targets,
        allowed,
        decode,
    } = planner(&ctx, request)?;
    let mut request = request.clone();
    // The controller may allow what this broker denies. That needs an attempt, or must not happen.
    let is_strict = services.audit.is_strict() && forward::is_for_controller(request.api());
    if is_strict && allowed.is_empty() && !targets.is_empty() {
        request.check = Check::DenyAll;
        return start_here(services, connection, &request);
    }
    Ok(Box::pin(async move {
        let mut changes: Vec<_> = targets.into_iter().map(|it| begin(&ctx, it)).collect();
        let mut attempted = Vec::new();
        for (target, change) in &mut changes {
            if is_strict || allowed.contains(&target.key) {
                attempted.push(change);
            } else {
                change.event.outcome = EventOutcome::Denied;
            }
        }
        if ctx.services.audit.attempt(attempted).await.is_err() {
            for (_, change) in &mut changes {
                change.event.outcome = EventOutcome::Failure;
            }
            return refuse(&ctx, request, decode).await;
        }
        let outcome = route(&ctx.services, &ctx.connection, &request)?.await;
        if let Ok(Some(response)) = &outcome
            && let Some(mut results) = decode(&request, &response.frame)
        {
            finish(changes, &mut *results);
        }
        outcome
    }))
}

/// Whether this broker's ACLs deny any of the request's changes.
pub(super) fn has_denied_part(
    ctx: &RequestContext,
    request: &Request,
) -> Result<bool, CloseConnection> {
    let planner = apis::planner(request.api());
    let Some(planner) = planner.filter(|_| ctx.services.authorizer.is_some()) else {
        return Ok(false);
    };
    let ctx = RequestContext {
        check: Check::Preview,
        ..ctx.clone()
    };
    let plan = planner(&ctx, request)?;
    Ok(!plan.targets.iter().all(|it| plan.allowed.contains(&it.key)))
}

fn begin(ctx: &RequestContext, mut target: Target) -> (Target, Change) {
    let mut event = Event::new(Kind::Change, ctx.actor(), ctx.api.name()).on(
        target.right,
        target.kind,
        &target.name,
    );
    let resource = (!target.is_of_cluster).then_some((target.kind, &*target.name));
    event.acl = authorize::explain_grant(ctx, target.right, resource).map(Into::into);
    event.set_data(target.data.take());
    (target, ctx.services.audit.change(event))
}

fn finish(changes: Vec<(Target, Change)>, response: &mut dyn Results) {
    let mut results = BTreeMap::<Option<String>, Vec<PartResult>>::new();
    response.visit(&mut |key, code, message| {
        results
            .entry(key.map(str::to_owned))
            .or_default()
            .push((*code, message.clone()));
    });
    let of_all = results.remove(&None).unwrap_or_default();
    let has_failed = of_all.iter().any(|it| it.0.is_error());
    for (target, mut change) in changes {
        let matches = response.matches(&target.key);
        let own = results.get(&Some(target.key)).filter(|_| !has_failed);
        end(&mut change, own.unwrap_or(&of_all));
        change.event.detail.take_if(|_| target.has_secret);
        for (place, matched) in matches.into_iter().enumerate() {
            if 0 < place {
                change.write();
            }
            change.event.resource = Some((matched.kind, matched.name.into()));
            change.event.set_data(matched.data);
        }
    }
}

/// A change has succeeded if any part of it was made.
fn end(change: &mut Change, parts: &[PartResult]) {
    let has = |outcome: &EventOutcome| parts.iter().any(|it| EventOutcome::of(it.0) == *outcome);
    let ranked = [
        EventOutcome::Success,
        EventOutcome::Unknown,
        EventOutcome::Denied,
        EventOutcome::Failure,
    ];
    let outcome = ranked
        .into_iter()
        .find(has)
        .unwrap_or(EventOutcome::Unknown);
    // A change that this broker's ACLs deny stays denied, unless the controller says otherwise.
    if outcome == EventOutcome::Unknown && change.event.outcome == EventOutcome::Denied {
        return;
    }
    let failed: Vec<_> = parts.iter().filter(|it| it.0.is_error()).collect();
    let detail = failed.first().map(|(code, message)| {
        change.event.code = Some(format!("{code:?}").into());
        let reason = message.as_deref().unwrap_or_else(|| code.text());
        match parts.len() {
            1 => reason.to_owned(),
            count => format!("{} of {count} parts failed: {reason}", failed.len()),
        }
    });
    change.end(outcome, detail.as_deref());
}

/// The guards know how to refuse each request. So it runs without any right, and then gets the
/// true reason.
async fn refuse(ctx: &RequestContext, mut request: Request, decode: Decode) -> super::Answered {
    request.check = Check::DenyAll;
    let denial = start_here(&ctx.services, &ctx.connection, &request)?.await?;
    let Some(mut response) = denial.as_ref().and_then(|it| decode(&request, &it.frame)) else {
        return Ok(denial);
    };
    response.visit(&mut |_, code, message| {
        if code.is_error() {
            *code = NotAudited::CODE;
            *message = Some(NotAudited.to_string());
        }
    });
    let key = request.api();
    let header = &request.header;
    let frame = response.framed(key, header.correlation_id, header.api_version);
    let frame = frame.map_err(|source| CloseConnection::Encode { key, source })?;
    Ok(Some(EncodedResponse {
        frame,
        ranges: Vec::new(),
    }))
}
