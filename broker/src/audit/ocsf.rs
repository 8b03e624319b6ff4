//! An event as one line of JSON in the Open Cybersecurity Schema Framework (OCSF). Pure.

use odradek_protocol::{BrokerId, acl::Operation};
use serde_json::{Value, json};
use uuid::Uuid;

use super::event::{Actor, Event, EventOutcome, Kind, Text};

const SCHEMA_VERSION: &str = "1.3.0";

const AUTHENTICATION: u32 = 3002;
const APPLICATION_LIFECYCLE: u32 = 6002;
const API_ACTIVITY: u32 = 6003;
const OTHER: u32 = 99;

/// The writer of a series of events.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub(super) node_id: BrokerId,
    /// New at each start.
    pub(super) incarnation: Uuid,
    /// Counts the starts on this log directory.
    pub(super) start_number: u64,
}

/// The line, with its line break.
pub(super) fn line(event: &Event, origin: Origin, sequence: u64) -> String {
    let (class, activity, activity_name) = activity(event);
    let (status_id, status, severity_id) = match event.outcome {
        EventOutcome::Attempt => (OTHER, "Attempt", 1),
        EventOutcome::Success => (1, "Success", 1),
        EventOutcome::Failure if event.kind == Kind::Lifecycle => (2, "Failure", 4),
        EventOutcome::Failure | EventOutcome::Denied => (2, "Failure", 2),
        EventOutcome::Unknown => (0, "Unknown", 2),
    };
    let incarnation = origin.incarnation.simple().to_string();
    let product =
        json!({"name": "Odradek", "vendor_name": "Odradek", "version": env!("CARGO_PKG_VERSION")});
    let metadata = json!({
        "version": SCHEMA_VERSION,
        "product": product,
        "sequence": sequence,
        "correlation_uid": event.change.map(|it| format!("{incarnation}-{it}")),
    });
    let unmapped = json!({
        "kind": event.kind.name(),
        "outcome": event.outcome,
        "node_id": origin.node_id.0,
        "incarnation": incarnation,
        "start_number": origin.start_number,
        "acl_operation": event.right.map(Operation::name),
    });
    let mut json = json!({
        "category_uid": class / 1000,
        "class_uid": class,
        "activity_id": activity,
        "activity_name": activity_name,
        "type_uid": class * 100 + activity,
        "severity_id": severity_id,
        "time": event.time_ms,
        "count": event.repeats.map(|it| it.0),
        "start_time": event.repeats.map(|it| it.1),
        "status_id": status_id,
        "status": status,
        "status_code": event.code,
        "status_detail": event.detail,
        "metadata": metadata,
        "unmapped": unmapped,
    });
    let data: Value = serde_json::from_str(&event.data).unwrap_or_default();
    if let Some(actor) = &event.actor {
        add_actor(&mut json, event, actor, origin.node_id);
    } else {
        json["app"] = product;
        json["unmapped"]["data"] = data.clone();
    }
    if let Some((kind, name)) = &event.resource {
        json["resources"] = json!([{"type": kind, "name": name, "data": data}]);
    }
    remove_nulls(&mut json);
    one_line(&json)
}

/// Class, activity, and the activity's name.
fn activity(event: &Event) -> (u32, u32, &'static str) {
    use Operation::{Create, Delete, Describe, DescribeConfigs, Read};
    match (event.kind, event.operation, event.right) {
        (Kind::Login, ..) => (AUTHENTICATION, 1, "Logon"),
        (Kind::Lifecycle, "Start", _) => (APPLICATION_LIFECYCLE, 3, "Start"),
        (Kind::Lifecycle, "Stop", _) => (APPLICATION_LIFECYCLE, 4, "Stop"),
        (Kind::Lifecycle, name, _) => (APPLICATION_LIFECYCLE, OTHER, name),
        (_, "CreateAcls", _) | (.., Some(Create)) => (API_ACTIVITY, 1, "Create"),
        (_, "DeleteAcls", _) | (.., Some(Delete)) => (API_ACTIVITY, 4, "Delete"),
        // A change can fail for lack of the right to describe its resource.
        (Kind::Denial, api, _) if api.contains("Delete") => (API_ACTIVITY, 4, "Delete"),
        (Kind::Denial, api, _) if api.contains("Alter") || api == "CreatePartitions" => {
            (API_ACTIVITY, 3, "Update")
        }
        (Kind::Access | Kind::Denial, _, Some(Read | Describe | DescribeConfigs)) => {
            (API_ACTIVITY, 2, "Read")
        }
        _ => (API_ACTIVITY, 3, "Update"),
    }
}

fn add_actor(json: &mut Value, event: &Event, actor: &Actor, node_id: BrokerId) {
    let groups = actor
        .groups
        .iter()
        .map(|it| json!({"name": Text::from(it.as_str())}));
    let groups = (!actor.groups.is_empty()).then(|| groups.collect::<Value>());
    let user = json!({"name": actor.principal, "groups": groups});
    // Merged events come from many ports.
    let port = Some(actor.address.port()).filter(|it| *it != 0 && event.repeats.is_none());
    json["src_endpoint"] = json!({"ip": actor.address.ip().to_canonical(), "port": port});
    json["dst_endpoint"] = json!({"uid": node_id.to_string(), "svc_name": actor.listener});
    json["actor"] = json!({"user": user, "app_name": actor.client_id});
    if event.kind == Kind::Login {
        json["user"] = user;
        json["auth_protocol_id"] = OTHER.into();
        json["auth_protocol"] = event.operation.into();
    } else {
        json["api"] = json!({"operation": event.operation});
    }
    if let Some(acl) = &event.acl {
        let decision = if event.kind == Kind::Denial {
            "denied"
        } else {
            "allowed"
        };
        json["actor"]["authorizations"] = json!([{"decision": decision, "policy": {"name": acl}}]);
    }
}

/// The schema has no null.
fn remove_nulls(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            fields.retain(|_, it| !it.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// JSON allows some characters in a string that readers take for a line break or a terminal's code.
fn one_line(json: &Value) -> String {
    use std::fmt::Write as _;
    let mut line = String::new();
    for it in json.to_string().chars() {
        if it.is_control() || matches!(it, '\u{2028}'..='\u{202e}') {
            let _ = write!(line, "\\u{:04x}", u32::from(it));
        } else {
            line.push(it);
        }
    }
    line + "\n"
}
