//! Makes a unit test fail if it logs an ERROR that it has not allowed.
//!
//! All tests share one process and one subscriber. A line belongs to the test whose tokio runtime
//! logged it, or whose runtime started the thread that logged it.

use std::{
    cell::Cell,
    collections::HashMap,
    fmt::{self, Write},
    sync::{LazyLock, Once},
    thread,
};

use parking_lot::Mutex;
use tokio::runtime::{Handle, Id};
use tracing::{Event, Subscriber, field::Field, level_filters::LevelFilter};
use tracing_subscriber::{Layer, filter::Targets, layer::Context, prelude::*, registry};

static TESTS: LazyLock<Mutex<HashMap<Id, Errors>>> = LazyLock::new(Mutex::default);

thread_local! {
    static STARTED_BY: Cell<Option<Id>> = const { Cell::new(None) };
}

/// The ERROR lines of one test.
#[derive(Debug, Default)]
struct Errors {
    lines: Vec<String>,
    allowed: Vec<&'static str>,
}

/// Panics when it is dropped, if its test has logged an ERROR that is not allowed.
#[derive(Debug)]
pub(crate) struct ErrorCheck(Id);

impl ErrorCheck {
    /// Begins to collect the lines of the current test.
    pub(crate) fn begin() -> Self {
        static SUBSCRIBER: Once = Once::new();
        // A broker does not print the lines of the consensus library either.
        let errors = Targets::new().with_target("odradek", LevelFilter::ERROR);
        SUBSCRIBER.call_once(|| registry().with(Collector.with_filter(errors)).init());
        Self(Handle::current().id())
    }
}

impl Drop for ErrorCheck {
    fn drop(&mut self) {
        let mut tests = TESTS.lock();
        let Errors { lines, allowed } = tests.entry(self.0).or_default();
        let mut lines = std::mem::take(lines);
        lines.retain(|line| !allowed.iter().any(|text| line.contains(text)));
        drop(tests);
        let is_fine = lines.is_empty() || thread::panicking();
        assert!(is_fine, "unexpected ERROR lines: {lines:#?}");
    }
}

/// Allows ERROR lines that contain `text` in the current test.
pub(crate) fn allow(text: &'static str) {
    let mut tests = TESTS.lock();
    let errors = tests.entry(Handle::current().id()).or_default();
    errors.allowed.push(text);
}

/// Allows every ERROR line in the current test. Only for tests that let each disk operation fail.
pub(crate) fn allow_all() {
    allow("");
}

/// Wraps the work of a new thread, so that its lines belong to the current test.
pub(crate) fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let test = current_test();
    move || {
        STARTED_BY.set(test);
        work()
    }
}

fn current_test() -> Option<Id> {
    let runtime = || Some(Handle::try_current().ok()?.id());
    STARTED_BY.get().or_else(runtime)
}

struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let Some(test) = current_test() else { return };
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            write!(line, "{field}={value:?} ").expect("a string takes any text");
        });
        TESTS.lock().entry(test).or_default().lines.push(line);
    }
}

#[tokio::test]
#[should_panic(expected = "message=the disk has failed")]
async fn an_error_on_a_thread_of_the_test_fails_the_test() {
    let _check = ErrorCheck::begin();
    allow("the disk is full");
    let logging = thread::spawn(inherit(|| tracing::error!("the disk has failed")));
    assert!(logging.join().is_ok());
}
