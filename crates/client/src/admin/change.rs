//! Sends changes, and remembers the attempts that may have taken effect.
//!
//! **Invariant:** after an attempt without a clear answer, a change ends with a success, with a
//! broker's final refusal, or with an error whose [`Error::change_outcome`] is `Unknown`. The later
//! errors of an outage, such as a refused connection, do not hide that attempt.

use std::collections::BTreeMap;

use odradek_connection::Connection;
use odradek_protocol::{ChangeOutcome, ErrorCode, request::Request};
use parking_lot::Mutex;

use super::Admin;
use crate::{
    cluster::{Target, outage},
    error::Error,
};

/// For each item of a change, the number of attempts that were sent and not clearly answered.
#[derive(Debug)]
pub(super) struct Doubts<K>(Mutex<BTreeMap<K, usize>>);

impl<K: Ord> Doubts<K> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    pub(super) fn sent(&self, items: impl IntoIterator<Item = K>) {
        let mut open = self.0.lock();
        for item in items {
            *open.entry(item).or_default() += 1;
        }
    }

    pub(super) fn answered<T>(&self, item: &K, result: &Result<T, Error>) {
        if let Some(open) = self.0.lock().get_mut(item).filter(|_| !is_unknown(result)) {
            *open = open.saturating_sub(1);
        }
    }

    /// Passes the results of one response through.
    pub(super) fn all_answered<T>(&self, results: Results<K, T>) -> Results<K, T> {
        for (item, result) in &results {
            self.answered(item, result);
        }
        results
    }

    /// Corrects the last error of an item that has an open attempt, and warns a person of it.
    fn conclude<T>(&self, what: &str, item: &K, result: &mut Result<T, Error>) {
        let Err(error) = result else { return };
        if self.0.lock().get(item).is_none_or(|open| *open == 0) {
            return;
        }
        outage::warn_of_doubt(what);
        if error.is_final() && error.code().is_some() {
            return;
        }
        let last = match error {
            Error::TimedOut { last, .. } => &mut **last,
            error => error,
        };
        if last.change_outcome() != ChangeOutcome::Unknown {
            *last = Error::Refused {
                what: "an attempt got no answer, and the last one failed".to_owned(),
                code: ErrorCode::RequestTimedOut,
                message: Some(last.to_string()),
            };
        }
    }

    pub(super) fn concluded<T>(&self, what: &str, mut results: Results<K, T>) -> Results<K, T> {
        for (item, result) in &mut results {
            self.conclude(what, item, result);
        }
        results
    }
}

type Results<K, T> = BTreeMap<K, Result<T, Error>>;

fn is_unknown<T>(result: &Result<T, Error>) -> bool {
    let error = result.as_ref().err();
    error.is_some_and(|it| it.change_outcome() == ChangeOutcome::Unknown)
}

/// Passes the result of one answered item through, and warns a person if it is unknown.
pub(super) fn reported<T>(what: &str, result: Result<T, Error>) -> Result<T, Error> {
    if is_unknown(&result) {
        outage::warn_of_doubt(what);
    }
    result
}

/// Like [`reported`], for all items.
pub(super) fn all_reported<K, T>(what: &str, results: Results<K, T>) -> Results<K, T> {
    if results.values().any(is_unknown) {
        outage::warn_of_doubt(what);
    }
    results
}

impl Admin {
    /// Like [`ask`](Self::ask), for a request that changes something.
    pub(super) async fn change<R: Request, T>(
        &self,
        what: &str,
        target: Target<'_>,
        request: impl Fn(&Connection) -> Result<R, Error>,
        read: impl Fn(R::Response) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let doubts = Doubts::new();
        let attempt = async || {
            let connection = Box::pin(self.cluster.connect_to_change(target)).await?;
            let request = request(&connection)?;
            doubts.sent([()]);
            let response = connection.call(&request).await;
            let result = response.map_err(Error::from).and_then(&read);
            doubts.answered(&(), &result);
            result
        };
        let timeout = self.cluster.config().api_timeout;
        let mut result = self.cluster.retrying(what, timeout, attempt).await;
        doubts.conclude(what, &(), &mut result);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: ErrorCode) -> Error {
        Error::Refused {
            what: String::new(),
            code,
            message: None,
        }
    }

    /// An attempt is not sent (`None`), is lost (`Some(None)`), or is answered with a code.
    #[test]
    fn a_change_is_not_done_only_if_no_attempt_can_have_taken_effect() {
        let attempts = [
            None,
            Some(None),
            Some(Some(ErrorCode::RequestTimedOut)),
            Some(Some(ErrorCode::NotCoordinator)),
            Some(Some(ErrorCode::CoordinatorLoadInProgress)),
        ];
        let may_count = |it: &Option<Option<ErrorCode>>| {
            it.is_some_and(|code| code != Some(ErrorCode::CoordinatorLoadInProgress))
        };
        for number in 0..attempts.len().pow(3) {
            let three = [1, 5, 25].map(|place| attempts[number / place % 5]);
            let doubts = Doubts::new();
            let mut last = Error::NoBroker;
            for attempt in three {
                doubts.sent(attempt.map(drop));
                last = match attempt {
                    None => Error::UnknownBroker(1),
                    Some(None) => Error::Unanswered,
                    Some(Some(code)) => {
                        doubts.answered::<()>(&(), &Err(refused(code)));
                        refused(code)
                    }
                };
            }
            let mut result = Err::<(), _>(Error::TimedOut {
                what: String::new(),
                after: std::time::Duration::ZERO,
                last: Box::new(last),
            });
            doubts.conclude("", &(), &mut result);
            let is_doubtful = three.iter().any(may_count);
            assert_eq!(is_unknown(&result), is_doubtful, "{three:?}");
        }
    }
}
