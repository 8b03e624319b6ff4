//! The description of a change, together with the action that makes it.
//!
//! One function builds both from the same values, so the confirmation says what the action does.

use futures_util::future::LocalBoxFuture;
use odradek_client::Error;

use crate::{
    show::{command::Command, form::Field, table::Table},
    web::problem::Problem,
};

/// The parameter that brings [`Plan::pinned`] back with the confirmation.
pub(super) const PINNED: &str = "pinned";

pub(super) struct Plan<'a> {
    /// An order without a full stop, for the person and for the log. It has no secret or record.
    pub(super) summary: String,
    /// Sentences that say what will happen.
    pub(super) effects: Vec<String>,
    pub(super) preview: Option<Table>,
    /// `None` if no tool can make this change.
    pub(super) command: Option<Command>,
    /// Whether the change cannot be undone.
    pub(super) is_dangerous: bool,
    /// Fields that only the confirmation asks for, so that no page contains their values.
    pub(super) secrets: Vec<Field>,
    /// The state that the person has seen, if the action depends on it. It is logged.
    pub(super) pinned: String,
    /// The page after the change, if it is not the page before the change.
    pub(super) next_url: Option<String>,
    /// Does nothing until it is awaited. Its result is the notice for the next page.
    pub(super) action: LocalBoxFuture<'a, Result<String, Problem>>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        summary: String,
        command: impl Into<Option<Command>>,
        action: impl Future<Output = Result<String, Problem>> + 'a,
    ) -> Self {
        Self {
            summary,
            effects: Vec::new(),
            preview: None,
            command: command.into(),
            is_dangerous: false,
            secrets: Vec::new(),
            pinned: String::new(),
            next_url: None,
            action: Box::pin(action),
        }
    }

    pub(super) fn effect(mut self, effect: impl Into<String>) -> Self {
        self.effects.push(effect.into());
        self
    }

    pub(super) fn dangerous(self) -> Self {
        Self {
            is_dangerous: true,
            ..self
        }
    }

    pub(super) fn then_open(self, url: impl Into<String>) -> Self {
        Self {
            next_url: Some(url.into()),
            ..self
        }
    }
}

/// The result of a request about one item.
pub(super) fn only<K, T>(
    results: impl IntoIterator<Item = (K, Result<T, Error>)>,
) -> Result<T, Problem> {
    let missing = || Problem::doubtful("The broker's response has no result.");
    Ok(results.into_iter().next().ok_or_else(missing)?.1?)
}

/// The problem of a request about several items. An unknown outcome matters more than a refusal.
pub(super) fn worst<T>(results: impl IntoIterator<Item = Result<T, Error>>) -> Option<Problem> {
    let problems = results
        .into_iter()
        .filter_map(Result::err)
        .map(Problem::from);
    problems.min_by_key(|it| !it.is_doubtful)
}
