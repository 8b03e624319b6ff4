//! Collects the ERROR lines of the brokers in a run, and prints their log if that is asked for.

use std::{
    cell::RefCell,
    fmt::{self, Write},
};

use tracing::{Event, Subscriber, field::Field, level_filters::LevelFilter};
use tracing_subscriber::{EnvFilter, Layer, filter::Targets, layer::Context, prelude::*, registry};

use crate::clock::VirtualTime;

thread_local! {
    static ERRORS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Starts to collect. Lines that pass `filter` are also printed to standard error.
pub(crate) fn begin(filter: Option<&str>) {
    let printer = filter.map(|filter| {
        tracing_subscriber::fmt::layer()
            .with_timer(VirtualTime)
            .with_ansi(false)
            .with_writer(std::io::stderr)
            .with_filter(EnvFilter::new(filter))
    });
    // A broker does not print the lines of the consensus library either.
    let errors = Targets::new().with_target("odradek", LevelFilter::ERROR);
    let collector = Collector.with_filter(errors);
    registry().with(collector).with(printer).init();
}

/// The ERROR lines that `work` logs on this thread.
pub(crate) fn errors_of<T>(work: impl FnOnce() -> T) -> (T, Vec<String>) {
    // Earlier lines are from a process that was killed.
    ERRORS.take();
    (work(), ERRORS.take())
}

struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let written = match field.name() {
                "message" => write!(line, "{value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
            written.expect("a string takes any text");
        });
        ERRORS.with_borrow_mut(|errors| errors.push(line));
    }
}
