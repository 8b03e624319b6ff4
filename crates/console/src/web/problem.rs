//! Why a request failed: an HTTP status, and an explanation for the person.

use std::{borrow::Cow, sync::LazyLock};

use http::StatusCode;
use odradek_client::{ChangeOutcome, Error, ErrorCode};
use regex::Regex;

use crate::{
    broker::Right,
    show::{Link, Tone, form::Field, text::shorten, view::Finding},
};

/// A message may quote input of any length.
const MESSAGE_CHARACTERS_MAX: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    /// A page that helps.
    pub(crate) link: Option<Link>,
    /// The right that the person lacks.
    pub(crate) missing: Option<Box<Right>>,
    /// Whether a change that ends with this problem may take effect all the same.
    pub(crate) is_doubtful: bool,
    /// The parameter that the message names, between typographic quotes.
    pub(crate) parameter: Option<Box<str>>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, message: impl AsRef<str>) -> Self {
        Self {
            status,
            message: shorten(&without_os_error(message.as_ref()), MESSAGE_CHARACTERS_MAX),
            link: None,
            missing: None,
            is_doubtful: false,
            parameter: None,
        }
    }

    pub(crate) fn invalid(message: impl AsRef<str>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// A parameter has a bad value. `message` gets its quoted name.
    pub(crate) fn of_parameter(name: &str, message: impl FnOnce(&str) -> String) -> Self {
        Self {
            parameter: Some(name.into()),
            ..Self::invalid(message(&format!("“{name}”")))
        }
    }

    /// Calls the parameter by the label that the person has seen.
    pub(crate) fn in_form(mut self, fields: &[Field]) -> Self {
        let field = fields
            .iter()
            .find(|it| self.parameter.as_deref() == Some(it.name));
        if let Some(Field { name, label, .. }) = field
            && let Some((before, after)) = self.message.rsplit_once(&format!("“{name}”"))
        {
            self.message = format!("{before}“{label}”{after}");
        }
        self
    }

    /// The same problem in other words.
    pub(crate) fn reworded(self, message: impl FnOnce(&str) -> String) -> Self {
        Self {
            is_doubtful: self.is_doubtful,
            ..Self::new(self.status, message(&self.message))
        }
    }

    /// The cluster has not said whether it has made a change.
    pub(crate) fn doubtful(message: impl AsRef<str>) -> Self {
        Self {
            is_doubtful: true,
            ..Self::unavailable(message)
        }
    }

    pub(crate) fn denied(message: impl AsRef<str>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn not_found(message: impl AsRef<str>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub(crate) fn conflict(message: impl AsRef<str>) -> Self {
        Self::new(StatusCode::CONFLICT, message)
    }

    pub(crate) fn unavailable(message: impl AsRef<str>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub(crate) fn link(mut self, text: &str, url: &str) -> Self {
        self.link = Some(Link::new(text, url));
        self
    }

    pub(crate) fn title(&self) -> &'static str {
        match self.status {
            StatusCode::UNAUTHORIZED => "The login failed",
            StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::CONFLICT => "Not possible now",
            StatusCode::MISDIRECTED_REQUEST => "Unknown host name",
            StatusCode::TOO_MANY_REQUESTS => "Please wait",
            StatusCode::SERVICE_UNAVAILABLE => "The cluster did not answer",
            _ => "The request is not valid",
        }
    }

    pub(crate) fn finding(&self) -> Finding {
        Finding {
            link: self.link.clone(),
            ..Finding::new(Tone::Bad, self.title()).detail(&self.message)
        }
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let message = error.to_string();
        match error.code() {
            _ if error.change_outcome() == ChangeOutcome::Unknown => Self::doubtful(message),
            Some(
                ErrorCode::TopicAuthorizationFailed
                | ErrorCode::GroupAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed,
            ) => Self::denied(message),
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::GroupIdNotFound) => {
                Self::not_found(message)
            }
            Some(ErrorCode::TopicAlreadyExists | ErrorCode::NonEmptyGroup) => {
                Self::conflict(message)
            }
            Some(code) if !code.retriable() => Self::invalid(message),
            None if matches!(error, Error::RecordTooLarge { .. }) => Self::invalid(message),
            _ => Self::unavailable(message),
        }
    }
}

/// A message such as “Connection refused (os error 111)” loses the number.
fn without_os_error(message: &str) -> Cow<'_, str> {
    static OS_ERROR: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r" \(os error [0-9]+\)").expect("the pattern is valid"));
    OS_ERROR.replace_all(message, "")
}
