//! The group as others see it: the Describe APIs, ListGroups and the admin port.

use std::time::Duration;

use super::{ConsumerGroup, Context, Kind, state::Member};

/// A group at one moment.
#[derive(Debug, Clone)]
pub struct ConsumerGroupView {
    pub kind: Kind,
    pub state: &'static str,
    /// When the running rebalance began, or the last one ended, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// The reason for the running rebalance.
    pub reason: Option<String>,
    pub epoch: i32,
    pub target_epoch: i32,
    pub assignor: &'static str,
    pub session_timeout: Duration,
    pub members: Vec<Member>,
}

impl ConsumerGroup {
    /// Kafka's name for the group's state.
    pub fn state_name(&self) -> &'static str {
        if self.is_empty() {
            "Empty"
        } else if self.kind == Kind::Share || self.state.is_settled() {
            "Stable"
        } else if self.state.is_assigning() {
            "Assigning"
        } else {
            "Reconciling"
        }
    }

    /// A snapshot of the group.
    pub fn view(&self, cx: &Context<'_>) -> ConsumerGroupView {
        let (reason, began) = self.progress.cause.clone().unzip();
        ConsumerGroupView {
            kind: self.kind,
            state: self.state_name(),
            since_ms: began.map(|it| it.wall_ms).or(self.progress.ended_ms),
            reason,
            epoch: self.state.group.epoch,
            target_epoch: self.state.target.epoch,
            assignor: self.assignor(cx).name(),
            session_timeout: cx.timing.session_timeout,
            members: self.state.members.values().cloned().collect(),
        }
    }
}
