//! Sends changes to the workers in the background, and remembers their outcomes.
//!
//! A validation may wait for a database for a minute and a half. So no reconciliation waits for a
//! change. Invariant: each connector has at most one request under way.

use std::{collections::BTreeMap, time::Duration};

use futures_util::FutureExt;
use http::Method;
use serde_json::{Value, json};
use tokio::{task::JoinHandle, time::Instant};

use super::{config::Config, plan::Change};
use crate::{
    connect::rest::{Rest, RestError},
    crd::connector::TargetState,
};

/// Each new connector causes a rebalance, during which the leader refuses other changes.
const AT_ONCE: usize = 8;
/// A request that takes longer leaves its place to another one.
const PROMPT: Duration = Duration::from_secs(2);
/// The time in which all workers read a change from the config topic, and act on it.
const SPREAD: Duration = Duration::from_secs(5);
/// Each validation may be a failed login at a database.
const REFUSED_PAUSE: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_mins(2);

/// The last attempt of one kind of change.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) change: Change,
    pub(super) ended: Instant,
    pub(super) failure: Option<RestError>,
    /// How often this change has failed in a row.
    pub(super) failures: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Config,
    State,
    Restart,
}

#[derive(Debug)]
struct Request {
    change: Change,
    began: Instant,
    task: JoinHandle<Result<Value, RestError>>,
}

/// The requests for the connectors of one KafkaConnect.
#[derive(Debug, Default)]
pub(super) struct Changes {
    under_way: BTreeMap<String, Request>,
    attempts: BTreeMap<(String, Subject), Attempt>,
}

impl Change {
    fn subject(&self) -> Subject {
        match self {
            Self::Create(..) | Self::Configure(_) | Self::Delete => Subject::Config,
            Self::Switch(_) | Self::Assert(_) => Subject::State,
            Self::Restart => Subject::Restart,
        }
    }

    pub(super) fn config(&self) -> Option<&Config> {
        match self {
            Self::Create(config, _) | Self::Configure(config) => Some(config),
            _ => None,
        }
    }

    fn target(&self) -> Option<TargetState> {
        match self {
            Self::Create(_, target) | Self::Switch(target) | Self::Assert(target) => Some(*target),
            _ => None,
        }
    }

    /// The name of a resource needs no escapes in a path.
    fn request(&self, name: &str) -> (Method, String, Value) {
        let path = |end: &str| format!("/connectors/{name}{end}");
        let words = |target| match target {
            TargetState::Running => ("RUNNING", "/resume"),
            TargetState::Paused => ("PAUSED", "/pause"),
            TargetState::Stopped => ("STOPPED", "/stop"),
        };
        match self {
            Self::Create(config, target) => {
                let state = words(*target).0;
                let body = json!({ "name": name, "config": config, "initial_state": state });
                (Method::POST, "/connectors".to_owned(), body)
            }
            Self::Configure(config) => (Method::PUT, path("/config"), json!(config)),
            Self::Delete => (Method::DELETE, path(""), Value::Null),
            Self::Switch(target) | Self::Assert(target) => {
                (Method::PUT, path(words(*target).1), Value::Null)
            }
            Self::Restart => {
                let path = path("/restart?includeTasks=true&onlyFailed=true");
                (Method::POST, path, Value::Null)
            }
        }
    }
}

impl Attempt {
    /// Whether the workers have found a mistake in the request.
    pub(super) fn is_invalid(&self) -> bool {
        (self.failure.as_ref()).is_some_and(|it| it.status == Some(400))
    }

    /// Whether it is too early to send `change`.
    fn holds_back(&self, change: &Change) -> bool {
        let pause = match (&self.failure, change) {
            (None, Change::Assert(target)) => return self.change.target() == Some(*target),
            _ if self.change != *change => return false,
            (None, _) => SPREAD,
            (Some(_), _) => {
                let first = if self.is_invalid() {
                    REFUSED_PAUSE
                } else {
                    PROMPT / 4
                };
                PAUSE_MAX.min(first * (1 << self.failures.saturating_sub(1).min(10)))
            }
        };
        self.ended.elapsed() < pause
    }
}

impl Changes {
    /// Notes the requests that have ended. Returns the connectors that have got a new config.
    pub(super) fn collect(&mut self) -> Vec<String> {
        let mut configured = Vec::new();
        let ended = self.under_way.extract_if(.., |_, it| it.task.is_finished());
        for (name, Request { change, task, .. }) in Vec::from_iter(ended) {
            let result = tokio::task::unconstrained(task).now_or_never();
            let failure = result.and_then(Result::ok).and_then(Result::err);
            let key = (name.clone(), change.subject());
            let earlier = self.attempts.get(&key).filter(|it| it.change == change);
            let failures = match &failure {
                None => 0,
                // The group is rebalancing, or the worker has not read the last change yet.
                Some(error) if error.status == Some(409) => earlier.map_or(0, |it| it.failures),
                Some(_) => earlier.map_or(0, |it| it.failures) + 1,
            };
            let attempt = |change, failure| Attempt {
                change,
                ended: Instant::now(),
                failure,
                failures,
            };
            if failure.is_none() && change.config().is_some() {
                let state = change.target().map(|it| attempt(Change::Switch(it), None));
                (self.attempts).extend(state.map(|it| ((name.clone(), Subject::State), it)));
                configured.push(name);
            }
            self.attempts.insert(key, attempt(change, failure));
        }
        configured
    }

    /// Begins the first of these changes that is not held back. Returns it.
    pub(super) fn begin(&mut self, name: &str, due: Vec<Change>, rest: &Rest) -> Option<&Change> {
        let prompt = self.under_way.values();
        if self.under_way.contains_key(name)
            || AT_ONCE <= prompt.filter(|it| it.began.elapsed() < PROMPT).count()
        {
            return None;
        }
        let change = due.into_iter().find(|change| {
            let last = self.attempts.get(&(name.to_owned(), change.subject()));
            last.is_none_or(|it| !it.holds_back(change))
        })?;
        let (method, path, body) = change.request(name);
        tracing::info!(connector = name, "{method} {path}");
        let rest = rest.clone();
        let request = Request {
            change,
            began: Instant::now(),
            task: tokio::spawn(async move { rest.send(method, &path, body).await }),
        };
        let request = self.under_way.entry(name.to_owned()).or_insert(request);
        Some(&request.change)
    }

    /// The last attempt of exactly this change, if it has failed.
    pub(super) fn failed(&self, name: &str, change: &Change) -> Option<&Attempt> {
        let last = self.attempts.get(&(name.to_owned(), change.subject()));
        last.filter(|it| it.change == *change && it.failure.is_some())
    }

    /// Whether the states that the workers list may still be those of an earlier config.
    pub(super) fn is_fresh(&self, name: &str) -> bool {
        let last = self.attempts.get(&(name.to_owned(), Subject::Config));
        last.is_some_and(|it| it.failure.is_none() && it.ended.elapsed() < PROMPT / 2)
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Ends the pauses after failures. A new worker may have the plugin that was missing.
    pub(super) fn forget_failures(&mut self) {
        self.attempts.retain(|_, it| it.failure.is_none());
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.attempts.retain(|(name, _), _| exists(name));
    }
}
