//! Describes each rebalance for the history. It lasts from a new group epoch until all members
//! have their targets.

use std::sync::Arc;

use super::{ConsumerGroup, Context, state::Member};
use crate::{
    group::{Effect, Now},
    history::{self, Change, Changes, Rebalance, RebalanceOutcome, What},
};

/// The rebalance that is not in the history yet.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The first reason, and its time.
    pub(super) cause: Option<(String, Now)>,
    changes: Changes,
    /// When the last rebalance ended, in milliseconds since 1970.
    pub(super) ended_ms: Option<i64>,
}

impl Progress {
    pub(super) fn note(&mut self, what: What, member: &Member, why: &str) {
        self.changes.push(Change {
            what,
            member_id: Arc::clone(&member.id),
            instance_id: member.metadata.instance_id.as_deref().map(Arc::from),
            client_host: member.metadata.client_host.clone(),
            why: why.to_owned(),
        });
    }
}

impl ConsumerGroup {
    /// All changes before one assignment belong to one rebalance.
    pub(super) fn begin_rebalance(&mut self, mut reason: String, cx: &mut Context<'_>) {
        if !self.state.is_assigning() {
            self.end_rebalance(cx);
        }
        history::cut(&mut reason);
        self.progress.cause.get_or_insert((reason, cx.now));
    }

    pub(super) fn end_rebalance(&mut self, cx: &mut Context<'_>) {
        let Some((reason, began)) = self.progress.cause.take() else {
            return;
        };
        let assigned = self
            .assigned_at
            .filter(|at| began.instant <= *at)
            .unwrap_or(cx.now.instant);
        self.progress.ended_ms = Some(cx.now.wall_ms);
        let rebalance = Rebalance {
            began_ms: began.wall_ms,
            reason,
            changes: std::mem::take(&mut self.progress.changes),
            outcome: match (self.is_empty(), self.state.is_settled()) {
                (true, _) => RebalanceOutcome::Empty,
                (false, true) => RebalanceOutcome::Stable,
                (false, false) => RebalanceOutcome::Interrupted,
            },
            generation: self.state.group.epoch,
            members: self.state.members.len(),
            leader: None,
            protocol: (!self.is_empty()).then(|| self.assignor(cx).name().to_owned()),
            joining_ms: (assigned - began.instant).as_millis() as u64,
            assigning_ms: (cx.now.instant - assigned).as_millis() as u64,
        };
        cx.effects.push(Effect::Rebalanced(Box::new(rebalance)));
    }
}
