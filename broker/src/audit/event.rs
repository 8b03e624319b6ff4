//! One event of the audit log.
//!
//! **Invariant:** each text is cut when it enters an event, so a client cannot make events large.

use std::{net::SocketAddr, sync::Arc};

use odradek_protocol::{ChangeOutcome, ErrorCode, acl::Operation};
use serde_json::Value;

const TEXT_BYTES_MAX: usize = 255;
const LIST_ITEMS_MAX: usize = 1000;

/// The line with the count of repeats has no more bytes of groups than this.
const KEPT_GROUP_BYTES_MAX: usize = 256;

/// A text of at most 255 bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, serde::Serialize)]
pub(crate) struct Text(pub(super) String);

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self(text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned())
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

/// The words of `audit.events`, and the events of the log itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Login,
    Change,
    Denial,
    Access,
    Lifecycle,
}

impl Kind {
    pub(super) const ALL: [Self; 5] = [
        Self::Login,
        Self::Change,
        Self::Denial,
        Self::Access,
        Self::Lifecycle,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Change => "change",
            Self::Denial => "denial",
            Self::Access => "access",
            Self::Lifecycle => "lifecycle",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum EventOutcome {
    /// A change is about to be made.
    Attempt,
    Success,
    Failure,
    Denied,
    /// The change may have been made.
    Unknown,
}

impl EventOutcome {
    pub(crate) const fn of(code: ErrorCode) -> Self {
        use ErrorCode as Code;
        match (code, ChangeOutcome::of(code)) {
            (
                Code::TopicAuthorizationFailed
                | Code::GroupAuthorizationFailed
                | Code::ClusterAuthorizationFailed,
                _,
            ) => Self::Denied,
            (_, ChangeOutcome::Done) => Self::Success,
            (_, ChangeOutcome::NotDone) => Self::Failure,
            (_, ChangeOutcome::Unknown) => Self::Unknown,
        }
    }
}

/// A client, and the port that it uses.
#[derive(Debug, Clone)]
pub(crate) struct Actor {
    pub(crate) principal: Text,
    pub(crate) groups: Arc<[String]>,
    pub(crate) address: SocketAddr,
    pub(crate) listener: Text,
    pub(crate) client_id: Option<Text>,
}

impl Actor {
    /// An actor without groups and without a client id.
    pub(crate) fn new(principal: &str, address: SocketAddr, listener: &str) -> Self {
        Self {
            principal: principal.into(),
            groups: Arc::default(),
            address,
            listener: listener.into(),
            client_id: None,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub(crate) kind: Kind,
    pub(crate) outcome: EventOutcome,
    /// `None` for the events of the log itself.
    pub(crate) actor: Option<Actor>,
    /// The API, or the mechanism of a login.
    pub(crate) operation: &'static str,
    /// The operation in terms of ACLs.
    pub(crate) right: Option<Operation>,
    /// Type and name.
    pub(crate) resource: Option<(&'static str, Text)>,
    /// The deciding ACL, or the reason why none was needed.
    pub(crate) acl: Option<Text>,
    /// Kafka's error, or the status of HTTP.
    pub(crate) code: Option<Text>,
    pub(crate) detail: Option<Text>,
    /// The arguments of a change, as JSON.
    pub(super) data: String,
    /// Ties the outcome of a change to its attempt.
    pub(super) change: Option<u64>,
    pub(super) time_ms: i64,
    /// The number of merged repeats, and the time of the event that they repeat.
    pub(super) repeats: Option<(u64, i64)>,
}

impl Event {
    pub(crate) fn new(kind: Kind, actor: Actor, operation: &'static str) -> Self {
        let outcome = match kind {
            Kind::Change => EventOutcome::Attempt,
            Kind::Denial => EventOutcome::Denied,
            Kind::Login | Kind::Access | Kind::Lifecycle => EventOutcome::Success,
        };
        Self {
            kind,
            outcome,
            actor: Some(actor),
            ..Self::lifecycle(operation)
        }
    }

    pub(crate) fn login(actor: Actor, mechanism: &'static str, failure: Option<&str>) -> Self {
        Self {
            outcome: failure.map_or(EventOutcome::Success, |_| EventOutcome::Failure),
            detail: failure.map(Text::from),
            ..Self::new(Kind::Login, actor, mechanism)
        }
    }

    pub(super) fn lifecycle(operation: &'static str) -> Self {
        Self {
            kind: Kind::Lifecycle,
            outcome: EventOutcome::Success,
            actor: None,
            operation,
            right: None,
            resource: None,
            acl: None,
            code: None,
            detail: None,
            data: String::new(),
            change: None,
            time_ms: 0,
            repeats: None,
        }
    }

    pub(crate) fn on(self, right: Operation, resource_type: &'static str, name: &str) -> Self {
        Self {
            right: Some(right),
            resource: Some((resource_type, name.into())),
            ..self
        }
    }

    pub(crate) fn because(self, detail: &str) -> Self {
        Self {
            detail: Some(detail.into()),
            ..self
        }
    }

    /// The keys of `data` must not come from a client.
    pub(crate) fn set_data(&mut self, mut data: Value) {
        cut(&mut data);
        self.data = data.to_string();
    }

    /// A copy that waits for the end of the interval. Long lists of groups would fill its table.
    pub(super) fn to_keep(&self) -> Self {
        let mut copy = self.clone();
        if let Some(actor) = &mut copy.actor
            && KEPT_GROUP_BYTES_MAX < actor.groups.iter().map(String::len).sum()
        {
            actor.groups = Arc::default();
        }
        copy
    }

    pub(super) fn is_outcome_of_change(&self) -> bool {
        self.kind == Kind::Change && self.outcome != EventOutcome::Attempt
    }

    /// About its size in memory.
    pub(super) fn bytes(&self) -> usize {
        let of_actor = self.actor.as_ref().map_or(0, |it| {
            // The thousands of changes of one request share their groups.
            let own = it.groups.iter().filter(|_| self.kind != Kind::Change);
            let groups: usize = own.map(String::len).sum();
            groups + it.principal.0.len() + it.client_id.as_ref().map_or(0, |it| it.0.len())
        });
        let name = self.resource.as_ref().map(|it| &it.1);
        let texts = [name, self.acl.as_ref(), self.detail.as_ref()]
            .into_iter()
            .flatten();
        size_of::<Self>() + of_actor + self.data.len() + texts.map(|it| it.0.len()).sum::<usize>()
    }
}

fn cut(value: &mut Value) {
    match value {
        Value::String(text) => text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX)),
        Value::Array(items) => {
            if let more @ 1.. = items.len().saturating_sub(LIST_ITEMS_MAX) {
                items.truncate(LIST_ITEMS_MAX);
                items.push(format!("and {more} more").into());
            }
            items.iter_mut().for_each(cut);
        }
        Value::Object(fields) => fields.values_mut().for_each(cut),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
