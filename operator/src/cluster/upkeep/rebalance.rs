//! The phases of automatic rebalancing. `status.rebalance` is their only state.
//!
//! Three rules prevent flapping: a plan must gain `minGainPercent`, such a plan must exist at each
//! look for `afterSeconds`, and `cooldownSeconds` follow every rebalance, also an interrupted one.

use k8s_openapi::jiff::Timestamp;
use kube::Resource;

use super::{
    execution,
    proposal::{self, Proposal, RebalanceAdvice},
};
use crate::{
    brokers::Brokers,
    cluster::input::StageInput,
    crd::{
        auto_rebalance::{AutoRebalance, RebalancePhase as Phase, RebalanceStatus},
        conditions::{TIME, shortened},
        warnings::Warning,
    },
    kubernetes::events::{tell, warn},
};

/// The API server refuses longer texts in the status.
const MESSAGE_MAX: usize = 1024;

/// A rebalance that takes longer gets a warning.
const SLOW_HOURS: i64 = 6;

/// Takes the next step, and returns the next status. `other_work` is a reason to give way.
pub(super) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
    other_work: Option<&str>,
) -> Option<RebalanceStatus> {
    let earlier = input
        .resource
        .status
        .as_ref()
        .and_then(|it| it.rebalance.as_ref());
    let now = (input.context.now)();
    let rebalance = Rebalance {
        input,
        earlier,
        now,
    };
    let settings = input.resource.spec.rebalance.auto.as_ref();
    if let Some(moving) = rebalance.earlier_in(Phase::Moving) {
        let is_allowed = |it: &AutoRebalance| !moving.plan.iter().any(|at| it.excludes(&at.topic));
        let revoked =
            (!settings.is_some_and(is_allowed)).then_some("spec.rebalance.auto has changed");
        return Some(rebalance.proceed(moving, revoked.or(other_work)).await);
    }
    let settings = settings?;
    let cooling = rebalance.earlier_in(Phase::CoolingDown);
    if cooling.is_some_and(|it| seconds_in(it, now) < i64::from(settings.cooldown_seconds)) {
        return cooling.cloned();
    }
    Some(match other_work {
        Some(work) => rebalance.status(Phase::Waiting, work),
        None => rebalance.look(settings).await,
    })
}

/// The warning for moves that may never end.
pub(super) fn warning(status: &RebalanceStatus, now: Timestamp) -> Option<Warning> {
    (!status.plan.is_empty() && SLOW_HOURS * 3600 <= seconds_in(status, now)).then(|| {
        let message = format!(
            "the rebalance has run for over {SLOW_HOURS} hours: raise \
             spec.rebalance.throttleMiBps, or remove spec.rebalance.auto to cancel it"
        );
        Warning::new("RebalanceSlow", message)
    })
}

fn seconds_in(status: &RebalanceStatus, now: Timestamp) -> i64 {
    now.duration_since(status.since.parse().unwrap_or_default())
        .as_secs()
}

struct Rebalance<'a, B> {
    input: &'a StageInput<'a, B>,
    earlier: Option<&'a RebalanceStatus>,
    now: Timestamp,
}

impl<B: Brokers> Rebalance<'_, B> {
    /// Messages have no measured figures, because each write of the status costs a reconciliation.
    async fn look(&self, settings: &AutoRebalance) -> RebalanceStatus {
        match self.verdict(settings).await {
            RebalanceAdvice::Wait(reason) => self.status(Phase::Waiting, &reason),
            // Each new topic is unmeasured at first, and must not restart `afterSeconds`.
            RebalanceAdvice::Unmeasured(reason) => match self.earlier_in(Phase::Imbalanced) {
                Some(_) => self.status(Phase::Imbalanced, &reason),
                None => self.status(Phase::Waiting, &reason),
            },
            RebalanceAdvice::Balanced(None) => {
                self.status(Phase::Balanced, "no busy broker is above its share")
            }
            RebalanceAdvice::Balanced(Some(id)) => {
                let message =
                    format!("broker {id} is above its share, but no plan gains minGainPercent");
                self.status(Phase::Balanced, &message)
            }
            RebalanceAdvice::Worthwhile(proposal) => {
                let message = "a plan would relieve the busiest broker; waiting for afterSeconds";
                let status = self.status(Phase::Imbalanced, message);
                if seconds_in(&status, self.now) < i64::from(settings.after_seconds) {
                    return status;
                }
                self.begin(proposal).await
            }
        }
    }

    async fn verdict(&self, settings: &AutoRebalance) -> RebalanceAdvice {
        let bootstrap = self.input.cluster.names.bootstrap_host();
        let load = match self.input.context.brokers.load(&bootstrap).await {
            Ok(load) => load,
            Err(error) => return RebalanceAdvice::Wait(format!("cannot read the load: {error}")),
        };
        let settings = settings.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "a large plan takes seconds of CPU"
        )]
        let planned = tokio::task::spawn_blocking(move || proposal::judge(load, &settings)).await;
        planned.unwrap_or_else(|error| RebalanceAdvice::Wait(format!("cannot plan: {error}")))
    }

    async fn begin(&self, Proposal { plan, effect }: Proposal) -> RebalanceStatus {
        let copies = plan
            .iter()
            .filter(|it| it.new_brokers().next().is_some())
            .count();
        let leaders = plan.len() - copies;
        let note = format!("{leaders} leader changes and {copies} replica moves {effect}");
        self.tell("RebalanceStarted", &note).await;
        RebalanceStatus {
            plan,
            throttled: 0 < copies,
            ..self.status(Phase::Moving, &note)
        }
    }

    async fn proceed(&self, moving: &RebalanceStatus, stop: Option<&str>) -> RebalanceStatus {
        let mut next = moving.clone();
        let stepped = match execution::step(self.input, moving, stop).await {
            Ok(stepped) => stepped,
            Err(error) => {
                next.message = shortened(&format!("trying again: {error}"), MESSAGE_MAX);
                return next;
            }
        };
        if let Some(reason) = stepped
            .interruption
            .filter(|_| moving.interruption.is_none())
        {
            let resource = self.input.resource.object_ref(&());
            warn(
                &self.input.context.recorder,
                &resource,
                "RebalanceInterrupted",
                &reason,
            )
            .await;
            next.interruption = Some(shortened(&reason, MESSAGE_MAX));
        }
        let Some(plan) = stepped.plan else {
            return self.end(next.interruption).await;
        };
        next.message = match plan.len() {
            0 => "the throttle stays until other reassignments have ended".to_owned(),
            left => format!("{left} partitions still have to move"),
        };
        RebalanceStatus { plan, ..next }
    }

    async fn end(&self, interruption: Option<String>) -> RebalanceStatus {
        if interruption.is_some() {
            let status = self.status(Phase::CoolingDown, "the last rebalance was interrupted");
            return RebalanceStatus {
                interruption,
                ..status
            };
        }
        let note = "all planned partitions have moved";
        self.tell("Rebalanced", note).await;
        self.status(Phase::CoolingDown, note)
    }

    fn earlier_in(&self, phase: Phase) -> Option<&RebalanceStatus> {
        self.earlier.filter(|it| it.phase == phase)
    }

    fn status(&self, phase: Phase, message: &str) -> RebalanceStatus {
        let since = self.earlier_in(phase).map(|it| it.since.clone());
        RebalanceStatus {
            phase,
            since: since.unwrap_or_else(|| self.now.strftime(TIME).to_string()),
            message: shortened(message, MESSAGE_MAX),
            plan: Vec::new(),
            throttled: false,
            interruption: None,
        }
    }

    async fn tell(&self, reason: &str, note: &str) {
        let resource = self.input.resource.object_ref(&());
        tell(&self.input.context.recorder, &resource, reason, note).await;
    }
}
