//! Prefixes each log line of a broker with the virtual time and the broker's number.

use std::{cell::Cell, fmt};

use tracing_subscriber::fmt::{format::Writer, time::FormatTime};

thread_local! {
    static NOW: Cell<(u64, usize)> = const { Cell::new((0, 0)) };
}

/// Sets the virtual time and the host whose broker runs now.
pub(crate) fn set(now_ms: u64, host: usize) {
    NOW.set((now_ms, host));
}

/// Writes the virtual time and the number of the broker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VirtualTime;

impl FormatTime for VirtualTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let (now_ms, host) = NOW.get();
        write!(writer, "{now_ms:>6} broker-{}", host + 1)
    }
}
