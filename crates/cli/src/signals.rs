//! The signals that ask a tool to end: Ctrl-C, SIGTERM, and the SIGHUP of a closed terminal.

use std::{
    fs, future,
    task::{Context, Poll},
};

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::ToolOutcome;

/// Once this is created, these signals no longer kill the process. The owner must wait for them.
#[derive(Debug)]
pub(crate) struct EndSignals {
    all: Vec<(SignalKind, Signal)>,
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
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        kinds.extend(heeds_hangup(&status).then(SignalKind::hangup));
        Self {
            all: kinds.into_iter().map(listen).collect(),
        }
    }

    /// Waits for the next signal, and returns the outcome of a tool that this signal stops.
    ///
    /// Cancellation safe.
    pub(crate) async fn next(&mut self) -> ToolOutcome {
        future::poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<ToolOutcome> {
        for (kind, signal) in &mut self.all {
            if signal.poll_recv(context).is_ready() {
                return Poll::Ready(ToolOutcome::Signalled(kind.as_raw_value()));
            }
        }
        Poll::Pending
    }
}

/// False under `nohup`, which a handler would undo, and if the `status` of the process is unknown.
fn heeds_hangup(status: &str) -> bool {
    let ignored = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & 1 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_under_nohup_outlives_its_terminal() {
        assert!(heeds_hangup("Name:\tx\nSigIgn:\t0000000000001000\n"));
        assert!(!heeds_hangup("Name:\tx\nSigIgn:\t0000000000001001\n"));
        assert!(!heeds_hangup(""));
    }
}
