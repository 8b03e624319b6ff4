//! The obstacles, waits and warnings that the parts of the stage report.

use std::time::Duration;

use crate::{
    cluster::model::{activity::Activity, obstacle::Obstacle},
    crd::warnings::Warning,
};

/// The pause before the next look at a Secret or a route that is not ready. They cause no events.
pub(super) const RETRY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent findings")]
pub(super) struct Findings {
    pub(super) obstacles: Vec<Obstacle>,
    pub(super) warnings: Vec<Warning>,
    /// The Events for Secrets that brokers must load at once.
    pub(super) events: Vec<Warning>,
    /// Whether brokers must load their certificate at once, because it names their node.
    pub(super) has_new_node: bool,
    /// The first thing that brokers wait for.
    pub(super) awaited: Option<Activity>,
    /// Whether brokers could not start with the new settings.
    pub(super) holds_brokers: bool,
    /// The first route that its Gateway has not answered.
    pub(super) unanswered_route: Option<Activity>,
    /// Whether brokers would begin to advertise a host that no Gateway serves.
    pub(super) lacks_route: bool,
    /// Whether CRLs would lock out the clients of an earlier cluster CA, whose key is gone.
    pub(super) lacks_crl_key: bool,
    /// The longest time until the cluster must be reconciled again.
    pub(super) due_in: Option<Duration>,
}

impl Findings {
    /// Reports an obstacle that changes of the brokers do not depend on.
    pub(super) fn report(&mut self, obstacle: Obstacle) {
        self.obstacles.push(obstacle);
        self.schedule(RETRY);
    }

    /// Reports an obstacle. The brokers keep their settings until it is gone.
    pub(super) fn block(&mut self, obstacle: Obstacle) {
        self.holds_brokers = true;
        self.report(obstacle);
    }

    /// Reports a wait. The brokers keep their settings until it ends.
    pub(super) fn wait(&mut self, reason: &'static str, message: String) {
        self.holds_brokers = true;
        self.awaited.get_or_insert(Activity {
            reason,
            message,
            is_silent: false,
            pending_moves: None,
        });
        self.schedule(RETRY);
    }

    /// Asks for a reconciliation after this time, at the latest.
    pub(super) fn schedule(&mut self, pause: Duration) {
        self.due_in = Some(self.due_in.map_or(pause, |it| it.min(pause)));
    }
}
