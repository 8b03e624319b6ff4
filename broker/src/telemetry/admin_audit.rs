//! Records the requests to the admin port in the audit log. Each method but GET and HEAD is a
//! change, so a new route needs no code here.

use std::net::SocketAddr;

use axum::{
    http::{Request, StatusCode},
    response::{IntoResponse, Response},
};
use hyper::body::Incoming;
use odradek_protocol::acl::Operation;
use serde_json::json;

use super::permission::Permission;
use crate::audit::{
    AuditLog,
    event::{Actor, Event, EventOutcome, Kind},
};

/// The event of a request. `is_refused` says that it will not reach its route.
pub(super) fn event(
    request: &Request<Incoming>,
    peer: SocketAddr,
    permission: &Permission,
    is_refused: bool,
) -> Event {
    let is_permitted = permission.check(request.headers()).is_ok();
    let principal = match permission {
        Permission::Token(_) if is_permitted => "Token:admin",
        _ => "User:ANONYMOUS",
    };
    let (kind, right) = match request.method().as_str() {
        "GET" | "HEAD" => (Kind::Access, Operation::Describe),
        _ if is_permitted => (Kind::Change, Operation::Alter),
        _ => (Kind::Denial, Operation::Alter),
    };
    let kind = if is_refused { Kind::Denial } else { kind };
    let mut event = Event::new(kind, Actor::new(principal, peer, "ADMIN"), "AdminPort");
    if let (Kind::Change, Some(query)) = (kind, request.uri().query()) {
        event.set_data(json!({"query": query}));
    }
    event.on(right, "PATH", request.uri().path())
}

/// Runs `answer` between the events of its request.
pub(super) async fn around(
    log: &AuditLog,
    mut event: Event,
    answer: impl Future<Output = Response>,
) -> Response {
    if event.kind != Kind::Change {
        let response = answer.await;
        // A tool learns from 426 that the port has TLS.
        if ![StatusCode::NOT_FOUND, StatusCode::UPGRADE_REQUIRED].contains(&response.status()) {
            event.code = Some(response.status().as_str().into());
            log.record(event);
        }
        return response;
    }
    let mut change = log.change(event);
    if let Err(error) = log.attempt(vec![&mut change]).await {
        return (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response();
    }
    let response = answer.await;
    change.event.code = Some(response.status().as_str().into());
    if response.status().is_success() {
        change.end(EventOutcome::Success, None);
    } else if response.status().is_client_error() {
        change.end(EventOutcome::Failure, None);
    }
    response
}
