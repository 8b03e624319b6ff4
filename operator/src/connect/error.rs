//! Why a KafkaConnect or a KafkaConnector is not as specified, and whether a person must act.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ObjectMeta;

use crate::crd::conditions::Progress;

/// Resources that are applied together appear in any order. A new one waits this long for others.
const PATIENCE: SignedDuration = SignedDuration::from_mins(1);

/// A reason for the status, with its message. No message has a part of a Secret's value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Hindrance {
    reason: &'static str,
    message: String,
    remedy: Remedy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Remedy {
    Time,
    /// Another resource, which may be in the same `kubectl apply`.
    Resource,
    Person,
}

impl Hindrance {
    /// One that ends by itself.
    pub(crate) fn temporary(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Remedy::Time, reason, message.into())
    }

    /// One that ends when a missing resource is created.
    pub(crate) fn missing(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Remedy::Resource, reason, message.into())
    }

    /// One that a person must end.
    pub(crate) fn permanent(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Remedy::Person, reason, message.into())
    }

    /// A mistake in the specification.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::permanent("InvalidSpecification", message)
    }

    /// The failure of a request for an object, such as `Secret orders`.
    pub(crate) fn of_request(object: &str, error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if matches!(status.code, 400 | 403 | 413 | 422) => {
                let message = format!("the API server refuses the {object}: {}", status.message);
                Self::permanent("RequestRefused", message)
            }
            error => Self::temporary("RequestFailed", format!("ask for the {object}: {error}")),
        }
    }

    const fn new(remedy: Remedy, reason: &'static str, message: String) -> Self {
        Self {
            reason,
            message,
            remedy,
        }
    }

    /// The same with a further sentence.
    pub(crate) fn with_note(mut self, note: &str) -> Self {
        self.message = format!("{}. {note}", self.message.trim_end_matches('.'));
        self
    }

    /// The state of the resource with this metadata.
    pub(crate) fn progress(self, of: &ObjectMeta, now: Timestamp) -> Progress {
        let created = of.creation_timestamp.as_ref();
        let is_new = created.is_some_and(|it| now.duration_since(it.0) < PATIENCE);
        let Self {
            reason, message, ..
        } = self;
        if self.remedy == Remedy::Time || self.remedy == Remedy::Resource && is_new {
            return Progress::Underway { reason, message };
        }
        Progress::Stalled {
            reason,
            message,
            serving: false,
        }
    }
}
