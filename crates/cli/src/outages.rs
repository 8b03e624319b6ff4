//! Prints the client's messages about an outage on standard error, each once: a broker that cannot
//! be reached, or a cluster without a quorum.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Mutex, PoisonError},
};

use tracing::{
    Event, Metadata, Subscriber,
    field::Field,
    span::{Attributes, Id, Record},
};

use crate::output;

const TARGET: &str = "odradek_client::outage";

/// Call it before the first client exists.
pub(crate) fn print_from_now_on() {
    // It fails only if there is a subscriber already.
    let _ = tracing::subscriber::set_global_default(Printer::default());
}

#[derive(Debug, Default)]
struct Printer {
    printed: Mutex<BTreeSet<String>>,
}

impl Subscriber for Printer {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == TARGET
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &Field, message: &dyn fmt::Debug| {
            let line = format!("Warning: {message:?}");
            let mut printed = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
            if printed.insert(line.clone()) {
                output::complain(&line);
            }
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
