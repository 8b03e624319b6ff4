//! Makes a test fail if it logs an ERROR that it has not allowed.
//!
//! All tests share one process and one subscriber. A test is known by its tokio runtime, or by its
//! thread if it has no runtime. Other threads belong to a test if their work is wrapped in
//! [`inherit`].

use std::{
    cell::Cell,
    collections::HashMap,
    fmt::{self, Write},
    sync::{LazyLock, Once},
    thread::{self, ThreadId},
};

use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tracing::{Event, Subscriber, field::Field, level_filters::LevelFilter};
use tracing_subscriber::{Layer, filter::Targets, layer::Context, prelude::*, registry};

static TESTS: LazyLock<Mutex<HashMap<Test, Errors>>> = LazyLock::new(Mutex::default);

thread_local! {
    static STARTED_BY: Cell<Option<Test>> = const { Cell::new(None) };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Test {
    Runtime(runtime::Id),
    Thread(ThreadId),
}

impl Test {
    fn current() -> Self {
        let runtime = || Some(Self::Runtime(Handle::try_current().ok()?.id()));
        let test = STARTED_BY.get().or_else(runtime);
        test.unwrap_or_else(|| Self::Thread(thread::current().id()))
    }
}

/// The ERROR lines of one test.
#[derive(Debug, Default)]
struct Errors {
    lines: Vec<String>,
    allowed: Vec<&'static str>,
}

/// Panics when it is dropped, if its test has logged an ERROR that is not allowed.
#[derive(Debug)]
#[must_use = "the check covers only the time until it is dropped"]
pub struct ErrorCheck(Test);

impl ErrorCheck {
    /// Begins to collect the lines of the current test.
    pub fn begin() -> Self {
        static SUBSCRIBER: Once = Once::new();
        // A broker does not print the lines of the consensus library either.
        let errors = Targets::new().with_target("odradek", LevelFilter::ERROR);
        SUBSCRIBER.call_once(|| registry().with(Collector.with_filter(errors)).init());
        Self(Test::current())
    }

    /// Removes and returns the lines that are not allowed. They no longer cause a panic.
    pub fn take_unexpected(&self) -> Vec<String> {
        let mut tests = TESTS.lock();
        let Errors { lines, allowed } = tests.entry(self.0).or_default();
        let mut lines = std::mem::take(lines);
        lines.retain(|line| !allowed.iter().any(|text| line.contains(text)));
        lines
    }
}

impl Drop for ErrorCheck {
    fn drop(&mut self) {
        let lines = self.take_unexpected();
        let is_fine = lines.is_empty() || thread::panicking();
        assert!(is_fine, "unexpected ERROR lines: {lines:#?}");
    }
}

/// Allows ERROR lines that contain `text` in the current test.
pub fn allow(text: &'static str) {
    let mut tests = TESTS.lock();
    let errors = tests.entry(Test::current()).or_default();
    errors.allowed.push(text);
}

/// Allows every ERROR line in the current test. Only for tests that let each disk operation fail.
pub fn allow_all() {
    allow("");
}

/// Wraps the work of a new thread, so that its lines belong to the current test.
pub fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let test = Test::current();
    move || {
        STARTED_BY.set(Some(test));
        work()
    }
}

struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let test = Test::current();
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            write!(line, "{field}={value:?} ").expect("a string takes any text");
        });
        TESTS.lock().entry(test).or_default().lines.push(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "message=the disk has failed")]
    async fn an_error_on_a_thread_of_the_test_fails_the_test() {
        let _errors = ErrorCheck::begin();
        allow("the disk is full");
        let logging = thread::spawn(inherit(|| tracing::error!("the disk has failed")));
        assert!(logging.join().is_ok());
    }

    #[test]
    fn a_test_without_a_runtime_gets_only_its_own_unexpected_lines() {
        let errors = ErrorCheck::begin();
        allow("the disk is full");
        tracing::error!("the disk is full");
        tracing::warn!("the disk is slow");
        tracing::error!("the disk has failed");
        let other_test = thread::spawn(|| tracing::error!("the disk is gone"));
        assert!(other_test.join().is_ok());
        assert_eq!(errors.take_unexpected(), ["message=the disk has failed "]);
    }
}
