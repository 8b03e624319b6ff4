//! The signals that ask a tool to end: Ctrl-C and SIGTERM.

use std::{
    future,
    task::{Context, Poll},
};

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Outcome;

/// Once this is created, these signals no longer kill the process. The owner must wait for them.
#[derive(Debug)]
pub(crate) struct EndSignals {
    all: [(SignalKind, Signal); 2],
}

impl EndSignals {
    /// Installs the signal handlers. Must be called inside a tokio runtime.
    pub(crate) fn listen() -> Self {
        let listen = |kind| {
            (
                kind,
                signal(kind).expect("a handler of this signal is allowed"),
            )
        };
        Self {
            all: [SignalKind::interrupt(), SignalKind::terminate()].map(listen),
        }
    }

    /// Waits for the next signal, and returns the outcome of a tool that this signal stops.
    ///
    /// Cancellation safe.
    pub(crate) async fn next(&mut self) -> Outcome {
        future::poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        for (kind, signal) in &mut self.all {
            if signal.poll_recv(context).is_ready() {
                return Poll::Ready(Outcome::Signalled(kind.as_raw_value()));
            }
        }
        Poll::Pending
    }
}
