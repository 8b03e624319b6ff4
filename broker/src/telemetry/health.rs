//! Whether the broker is ready. The [`watchdog`](super::watchdog) knows whether it is alive.
//!
//! *Ready* means that clients can connect. It becomes true when the broker has opened its
//! partitions and its listeners, and false when the broker stops. In between, the table of
//! impairments in `liveness/fitness.rs` decides.

use std::fmt;

use parking_lot::RwLock;

/// The stage of the broker, for `/readyz`.
#[derive(Debug)]
pub(crate) struct Readiness {
    stage: RwLock<Stage>,
}

/// The stages of a broker's life, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The broker is starting. Has a message with the current step.
    Starting(String),
    /// Clients can connect.
    Ready,
    /// The broker is stopping.
    Stopping,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting(what) => write!(f, "starting: {what}"),
            Self::Ready => f.write_str("ready"),
            Self::Stopping => f.write_str("stopping"),
        }
    }
}

impl Default for Readiness {
    fn default() -> Self {
        let stage = Stage::Starting("reading the configuration".to_owned());
        Self {
            stage: RwLock::new(stage),
        }
    }
}

impl Readiness {
    /// The stage now.
    pub(crate) fn stage(&self) -> Stage {
        self.stage.read().clone()
    }

    /// Notes the current step of the start. Has no effect after the broker was ready.
    pub(crate) fn starting(&self, what: impl Into<String>) {
        let mut stage = self.stage.write();
        if let Stage::Starting(shown) = &mut *stage {
            *shown = what.into();
        }
    }

    /// Notes that clients can connect.
    pub(crate) fn ready(&self) {
        let mut stage = self.stage.write();
        if matches!(*stage, Stage::Starting(_)) {
            *stage = Stage::Ready;
        }
    }

    /// Notes that the broker is stopping. This is final.
    pub(crate) fn stopping(&self) {
        *self.stage.write() = Stage::Stopping;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_latches_until_the_broker_stops() {
        let readiness = Readiness::default();
        readiness.starting("opened 3 of 10 partitions");
        assert_eq!(
            readiness.stage().to_string(),
            "starting: opened 3 of 10 partitions"
        );
        readiness.ready();
        readiness.starting("again");
        assert_eq!(readiness.stage(), Stage::Ready);
        readiness.stopping();
        readiness.ready();
        assert_eq!(readiness.stage(), Stage::Stopping);
    }
}
