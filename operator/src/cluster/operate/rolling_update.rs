//! Restarts brokers for changed settings, one at a time. Each reconciliation takes one step.
//!
//! The StatefulSets store the new settings (`RolloutState`). Each pod has its own settings in an
//! annotation (`STARTUP`). The PVC of a drained broker records
//! that (`Task`). So all progress is stored in Kubernetes, and nothing is lost
//! if the operator is killed.
//!
//! `restart_order` chooses the next broker, `preflight` checks its next pod, and `restart` restarts
//! it. `canary` watches the first one.

use kube::Resource;

use super::{
    canary, dynamic_config, ephemeral,
    preflight::{self, Scope},
    restart::{Restart, RestartState},
    restart_order::{Broker, Next, Round},
};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::{
            activity::{Activity, Report},
            obstacle::Obstacle,
            rollout::{Phase, RolloutState},
            task::Task,
        },
        observe::pods::{BrokerPod, all_serve},
        quorum::{membership::active_controller, roles},
        resources::{apply::WriteError, revision, rollout},
    },
    kubernetes::events::warn,
};

/// Takes the next step, if a broker lacks new settings.
pub(crate) async fn roll<B: Brokers>(input: &StageInput<'_, B>) -> Result<Report, WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
    } = *input;
    let current = rollout::current(&revision::startup(cluster, observed), observed);
    if current.is_none() && rollout::stored(observed).is_some() {
        preflight::clean_up(input).await;
    }
    let wrong_role = roles::outdated(input).await;
    let Some(round) = Round::new(cluster, observed, &wrong_role) else {
        return Ok(Report::default());
    };
    let roll = Roll {
        input,
        round: &round,
        recovering: ephemeral::recovering(input, &wrong_role).map(|it| it.pod.as_str()),
        restart: Restart::new(context, resource, cluster, observed),
        held: current.filter(RolloutState::is_held),
    };
    let state = Box::pin(roll.step()).await?;
    let activity = Activity {
        reason: "Rolling",
        message: format!("{}; {}", round.progress(), state.message),
        is_silent: state.is_silent,
        pending_moves: None,
    };
    let wait = limited_wait(input, &activity.message);
    let wait = wait.filter(|_| state.refusal.is_none() && !roll.is_soaking());
    Ok(Report {
        activity: Some(activity),
        obstacles: state.refusal.into_iter().chain(wait).collect(),
    })
}

/// The inputs of one step.
struct Roll<'a, B> {
    input: &'a StageInput<'a, B>,
    round: &'a Round<'a>,
    restart: Restart<'a, B>,
    /// The rollout, while only a canary may get its settings.
    held: Option<RolloutState>,
    /// An ephemeral pod that still lacks its replicas or its vote.
    recovering: Option<&'a str>,
}

impl<B: Brokers> Roll<'_, B> {
    async fn step(&self) -> Result<RestartState, WriteError> {
        if let Some(Phase::Failed(message)) = self.phase() {
            return self
                .halt(Obstacle::permanent("RolloutFailed", message))
                .await;
        }
        let controller = active_controller(&self.input.context.brokers, self.input.observed).await;
        match self.round.next(controller) {
            Next::Wait(state) => {
                self.while_waiting().await?;
                Ok(RestartState::watched(state))
            }
            Next::Restart(_) if self.input.resource.spec.rollout.paused => {
                let state = "spec.rollout.paused blocks the next restart";
                Ok(RestartState {
                    is_silent: self.stand_down().await?,
                    ..RestartState::watched(state.to_owned())
                })
            }
            Next::Restart(broker) if broker.is_ready() && self.recovering.is_some() => {
                let pod = self.recovering.unwrap_or_default();
                Ok(RestartState::watched(format!(
                    "waiting until {pod} has caught up"
                )))
            }
            Next::Restart(broker) => match self.await_canary(broker).await? {
                Some(state) => Ok(RestartState::polled(state)),
                None => self.replace(broker).await,
            },
            Next::GiveBack(broker) => Ok(RestartState::polled(self.restart.end(broker).await?)),
        }
    }

    /// The reason why `next` must keep the stable settings for now. A broker that stays down with
    /// them does not wait for a canary that cannot serve without it.
    async fn await_canary(&self, next: &Broker<'_>) -> Result<Option<String>, WriteError> {
        let Some(state) = &self.held else {
            return Ok(None);
        };
        let is_updated = |it: &&Broker<'_>| {
            it.is_canary
                && !it.is_drained
                && it
                    .pod
                    .is_some_and(|pod| pod.ready && rollout::runs(pod, &state.target))
        };
        if let Some(first) = self.round.brokers.iter().find(is_updated)
            && (next.is_ready() || self.is_soaking())
        {
            return canary::soak(self.input, state, &self.restart, first)
                .await
                .map(Some);
        }
        let now = (self.input.context.now)();
        let is_returning = next.pod.is_some_and(|it| canary::is_returning(it, now));
        Ok((is_returning && !next.is_canary)
            .then(|| format!("waiting until {} is ready", next.name)))
    }

    /// Checks the next pod, drains the broker and evicts its pod, as far as that is possible now.
    async fn replace(&self, broker: &Broker<'_>) -> Result<RestartState, WriteError> {
        let input = self.input;
        let name = &broker.name;
        let scope = if broker.is_ready() {
            Scope::Everything
        } else {
            Scope::Creation
        };
        let skipped = match preflight::check(input, name, scope).await {
            Ok(skipped) => skipped,
            Err(obstacle) => return self.halt(obstacle).await,
        };
        let objections = self.restart.prepare(self.round, broker).await?;
        if let Some(awaited) = objections.awaited {
            self.admit(None).await?;
            return Ok(RestartState::polled(awaited));
        }
        if !self.is_admitted(name) {
            self.admit(Some(name)).await?;
            let state = format!("waiting until the StatefulSet of {name} has the new settings");
            return Ok(RestartState::polled(state));
        }
        if let Err(error) = self.clear_overrides(broker).await {
            let state = format!("cannot remove the old listener config of {name}: {error}");
            return Ok(RestartState::polled(state));
        }
        if !skipped.is_empty() {
            let note = format!(
                "{name} restarts without some checks: {}",
                skipped.join("; ")
            );
            let resource = input.resource.object_ref(&());
            warn(
                &input.context.recorder,
                &resource,
                "PreflightSkipped",
                &note,
            )
            .await;
        }
        self.restart.evict(broker, &objections.never_safe).await
    }

    /// A broker that is down cannot change its config.
    async fn clear_overrides(&self, broker: &Broker<'_>) -> Result<(), odradek_client::Error> {
        let pod = broker.pod.filter(|it| it.ready && !it.is_controller_only());
        let Some(running) = pod.and_then(|it| it.startup.as_ref()) else {
            return Ok(());
        };
        let input = self.input;
        dynamic_config::clear_overrides(
            &input.context.brokers,
            &input.cluster.names.bootstrap_host(),
            broker.id,
            running.network(),
            revision::startup(input.cluster, input.observed).network(),
        )
        .await
    }

    /// A missing pod that Kubernetes refuses with the stable settings gets the new ones. A canary
    /// that must wait for another broker loses its turn.
    async fn while_waiting(&self) -> Result<(), WriteError> {
        let Some(phase) = self.phase().filter(|_| self.round.is_prepared) else {
            return Ok(());
        };
        let brokers = &self.round.brokers;
        let starting = brokers
            .iter()
            .find(|it| *phase == Phase::Starting(it.name.clone()));
        if starting.is_some_and(|it| it.pod.is_none_or(|pod| pod.terminating)) {
            return Ok(());
        }
        let mut missing = brokers
            .iter()
            .find(|it| it.pod.is_none())
            .map(|it| &*it.name);
        if let Some(name) = missing
            && preflight::can_return(self.input, name).await
        {
            missing = None;
        }
        self.admit(missing).await
    }

    async fn halt(&self, obstacle: Obstacle) -> Result<RestartState, WriteError> {
        Ok(RestartState {
            is_silent: self.stand_down().await? || obstacle.passes,
            message: obstacle.message.clone(),
            refusal: Some(obstacle),
        })
    }

    /// Takes back the preparations for a restart. A canary that has crashed stays drained. Returns
    /// whether a drain was left to end.
    async fn stand_down(&self) -> Result<bool, WriteError> {
        self.admit(None).await?;
        let has_crashed =
            |it: &Broker<'_>| it.is_canary && it.pod.is_some_and(|pod| pod.failover.is_some());
        let mut brokers = self.round.brokers.iter();
        let drained = brokers.find(|it| it.is_drained && it.is_ready() && !has_crashed(it));
        if let Some(broker) = drained {
            self.restart.end(broker).await?;
        }
        Ok(drained.is_some())
    }

    /// Chooses the only pod that gets settings which are still held.
    async fn admit(&self, pod: Option<&str>) -> Result<(), WriteError> {
        let Some(state) = &self.held else {
            return Ok(());
        };
        let phase = match (pod, &state.phase) {
            (Some(pod), _) => Phase::Starting(pod.to_owned()),
            (None, Phase::Starting(_)) => Phase::Pending,
            (None, _) => return Ok(()),
        };
        canary::enter(self.input, state, phase).await
    }

    /// Whether an eviction now gives this pod the new settings, or the pod has them already.
    fn is_admitted(&self, pod: &str) -> bool {
        let observed = self.input.observed;
        let target = revision::startup(self.input.cluster, observed);
        let set = pod.rsplit_once('-').and_then(|it| observed.sets.get(it.0));
        let has_them = |it: &BrokerPod| it.name == pod && rollout::runs(it, &target);
        let is_next = set.is_some_and(|set| revision::is_next(set, &target));
        self.phase()
            .is_none_or(|it| *it == Phase::Starting(pod.to_owned()))
            && (is_next || observed.pods.iter().any(has_them))
    }

    fn phase(&self) -> Option<&Phase> {
        self.held.as_ref().map(|it| &it.phase)
    }

    fn is_soaking(&self) -> bool {
        matches!(self.phase(), Some(Phase::Soaking { .. }))
    }
}

/// Limits the time between two restarts. A broker that is away has a limit of its own, and one that
/// fills a new volume may take any time.
fn limited_wait<B>(input: &StageInput<'_, B>, message: &str) -> Option<Obstacle> {
    if input.resource.spec.rollout.paused {
        return Some(Obstacle::temporary("RolloutPaused", message));
    }
    let mut claims = input.observed.volumes();
    let is_copying = claims.any(|claim| claim.task == Some(Task::Rebuild));
    let is_idle = all_serve(&input.observed.pods, input.cluster.started().count()) && !is_copying;
    is_idle.then(|| Obstacle::temporary("RollBlocked", message))
}
