//! Collects the [impairments](crate::liveness::fitness) of this node.

use super::Observed;
use crate::{
    api::context::Services,
    liveness::{
        controllers::OwnRegistration,
        fitness::{Fitness, Impairment},
    },
    telemetry::health::Stage,
};

impl Observed {
    /// Why this node is not ready, other than an unfinished start.
    pub(super) fn why_not_ready(&self) -> Option<String> {
        let has_started = self.readiness.stage() == Stage::Ready;
        let fitness = self.fitness();
        let gravest = fitness.why_not_ready();
        let shown = gravest.filter(|it| has_started || it.is_lasting());
        shown.map(ToString::to_string)
    }

    /// All impairments but a lockout, which takes time to find.
    pub(super) fn fitness(&self) -> Fitness {
        let Services {
            config,
            metadata,
            identity,
            staleness,
            replicas,
            ..
        } = &*self.services;
        let stale = staleness
            .is_stale()
            .then(|| match replicas.slow_disks.slow_for() {
                Some(_) => Impairment::SlowMetadata,
                None => Impairment::StaleMetadata,
            });
        let fitness = self.heartbeats.fitness_of_disk().with(stale);
        let fitness = fitness.with(staleness.lacks_quorum().then_some(Impairment::NoQuorum));
        if config.is_controller_only() {
            let is_registered = OwnRegistration::new(metadata, identity).is_in(&metadata.image());
            return fitness.with((!is_registered).then_some(Impairment::CatchingUp));
        }
        fitness
            .with(self.heartbeats.exclusion())
            .with(self.closed_listener())
    }

    /// A listener of the file stops the start if it cannot open. One with dynamic configs does not,
    /// so that these can be corrected. A listener that was added later does not count: one wrong
    /// port must not take all brokers out of their load balancer.
    fn closed_listener(&self) -> Option<Impairment> {
        let file = &self.services.config;
        let image = self.services.metadata.image();
        let dynamic = file.listener_values(&image.configs);
        if dynamic.is_empty() {
            return None;
        }
        let is_wanted = |name: &&String| {
            dynamic.get("listeners").is_none_or(|all| {
                let mut names = all.split(',').filter_map(|it| it.split_once(':'));
                names.any(|it| it.0.trim().eq_ignore_ascii_case(name))
            })
        };
        let open = self.addresses.borrow();
        let mut names = file
            .listeners
            .open
            .iter()
            .map(|it| &it.name)
            .filter(is_wanted);
        let name = names.find(|name| open.iter().all(|it| it.name != **name))?;
        Some(Impairment::ClosedListener(name.clone()))
    }
}
