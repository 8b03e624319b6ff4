//! Chooses the next broker to restart for changed settings. Pure.

use std::collections::BTreeSet;

use crate::cluster::{
    model::{task::Task, validate::ValidCluster},
    observe::{objects::Observed, pods::BrokerPod},
    resources::{
        ephemeral,
        plan::{is_settled, startup, template_startup},
        restore,
        revision::is_restart_requested,
        rollout,
    },
};

/// The next step.
#[derive(Debug, PartialEq)]
pub(crate) enum Next<'a> {
    /// Something has to happen in Kubernetes first.
    Wait(String),
    /// This broker restarts next, if the brokers agree.
    Restart(&'a Broker<'a>),
    /// This broker is back, and leads again once it has caught up.
    GiveBack(&'a Broker<'a>),
}

/// All brokers of a cluster, of which at least one lacks new settings.
#[derive(Debug)]
pub(crate) struct Round<'a> {
    /// The brokers, grouped by zone.
    pub(crate) brokers: Vec<Broker<'a>>,
    /// Whether the StatefulSets know the new settings.
    pub(crate) is_prepared: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Broker<'a> {
    pub(crate) id: usize,
    /// The name of its pod.
    pub(crate) name: String,
    pub(crate) pod: Option<&'a BrokerPod>,
    /// Whether it lacks new settings.
    is_outdated: bool,
    /// Whether it has left the stable settings. The correction of a change is tried on it first.
    pub(crate) is_canary: bool,
    /// Whether it was drained for its restart.
    pub(crate) is_drained: bool,
}

impl Broker<'_> {
    pub(crate) fn is_ready(&self) -> bool {
        self.pod.is_some_and(|pod| pod.ready)
    }

    pub(crate) fn is_controller_only(&self) -> bool {
        self.pod.is_some_and(BrokerPod::is_controller_only)
    }

    fn is_leaving(&self) -> bool {
        self.pod.is_some_and(|pod| pod.terminating)
    }
}

impl<'a> Round<'a> {
    /// None if no broker needs a restart. The brokers in `wrong_role` need another role.
    pub(crate) fn new(
        cluster: &ValidCluster,
        observed: &'a Observed,
        wrong_role: &BTreeSet<usize>,
    ) -> Option<Self> {
        let wanted = startup(cluster, observed);
        let stable = rollout::current(&wanted, observed).map(|it| it.stable);
        let is_canary = |pod| stable.as_ref().is_some_and(|it| !rollout::runs(pod, it));
        let is_outdated = |pod: &BrokerPod| {
            let running = pod.startup.as_ref();
            running.is_none_or(|running| wanted.needs_restart_of(running))
                || is_restart_requested(pod, observed)
                || ephemeral::is_misplaced(pod, observed)
                || restore::is_outdated(pod, &wanted, cluster.restore_stage, observed)
        };
        let mut nodes = Vec::from_iter(cluster.started());
        // Brokers come first, because a canary should have clients.
        nodes.sort_by_key(|it| (!it.roles.is_broker(), &it.set));
        let brokers = nodes.into_iter().map(|node| {
            let id = node.id;
            let name = node.pod.clone();
            let pod = observed.pods.iter().find(|pod| pod.name == name);
            Broker {
                id,
                is_outdated: pod.is_some_and(is_outdated) || wrong_role.contains(&id),
                is_canary: pod.is_some_and(is_canary),
                is_drained: observed.task(&name) == Some(Task::Restart),
                pod,
                name,
            }
        });
        let brokers: Vec<_> = brokers.collect();
        let mut sets = observed.sets.values();
        let is_prepared =
            sets.all(|set| is_settled(set) && template_startup(set).as_ref() == Some(&wanted));
        let mut each = brokers.iter();
        let is_needed = each.any(|broker| broker.is_outdated || broker.is_drained);
        is_needed.then_some(Self {
            brokers,
            is_prepared,
        })
    }

    /// The next step. `controller` is the active controller, if it is known. It restarts last, so
    /// that the cluster elects another one only once.
    pub(crate) fn next(&self, controller: Option<usize>) -> Next<'_> {
        if let Some(down) = self.down() {
            return Next::Restart(down);
        }
        let mut brokers = self.brokers.iter();
        if let Some(back) = brokers.find(|broker| broker.is_drained && !broker.is_outdated) {
            return if back.is_ready() {
                Next::GiveBack(back)
            } else {
                Next::Wait(format!("waiting until {} is ready", back.name))
            };
        }
        let outdated = self.brokers.iter().filter(|broker| broker.is_outdated);
        let is_late = |broker: &&Broker<'_>| {
            let is_controller = Some(broker.id) == controller;
            (
                !broker.is_drained,
                broker.is_ready(),
                !broker.is_canary,
                is_controller,
            )
        };
        let next = outdated.min_by_key(is_late);
        let (true, Some(next)) = (self.is_prepared, next) else {
            return Next::Wait("waiting until the StatefulSets have the new settings".to_owned());
        };
        match self.missing_beside(next) {
            Some(missing) => Next::Wait(format!("waiting until {} is ready", missing.name)),
            None => Next::Restart(next),
        }
    }

    /// A broker whose absence forbids the restart of `next`.
    pub(crate) fn missing_beside(&self, next: &Broker<'_>) -> Option<&Broker<'a>> {
        let is_missing = |it: &&Broker<'_>| !it.is_ready() && (it.id != next.id || it.is_leaving());
        self.brokers.iter().find(is_missing)
    }

    /// A broker that is down with the old settings. It does not wait for other brokers, because the
    /// old settings may be the reason why several are down. `None` while a broker does not run with
    /// the new settings, which may be worse.
    fn down(&self) -> Option<&Broker<'a>> {
        let runs = |it: &Broker<'_>| it.pod.is_some_and(|pod| pod.running_since.is_some());
        let is_pending = |it: &Broker<'_>| it.is_leaving() || !(it.is_outdated || runs(it));
        if !self.is_prepared || self.brokers.iter().any(is_pending) {
            return None;
        }
        let mut brokers = self.brokers.iter();
        brokers.find(|broker| broker.is_outdated && !broker.is_ready())
    }

    pub(crate) fn progress(&self) -> String {
        let done = self.brokers.iter();
        let done =
            done.filter(|broker| !broker.is_outdated && !broker.is_drained && broker.is_ready());
        format!(
            "restarting brokers for a new configuration: {} of {} done",
            done.count(),
            self.brokers.len()
        )
    }

    pub(crate) fn ready(&self) -> impl Iterator<Item = &'a BrokerPod> {
        let pods = self.brokers.iter().filter_map(|broker| broker.pod);
        pods.filter(|pod| pod.ready)
    }
}

#[cfg(test)]
#[path = "restart_order_tests.rs"]
mod tests;
