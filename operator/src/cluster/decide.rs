//! Decides the writes of one reconciliation from all that was gathered and surveyed. Pure.

use super::{
    gather::Gathered,
    model::{activity::Activity, obstacle::Obstacle, validate::ValidCluster},
    resources::{
        claim_metadata,
        plan::{Plan, plan},
    },
    survey::Survey,
};

pub(super) struct Decision {
    pub(super) cluster: ValidCluster,
    pub(super) plan: Plan,
    /// The address or certificate that further writes wait for.
    pub(super) awaited: Option<Activity>,
    /// Why no pod of this plan could start.
    pub(super) mistake: Option<Obstacle>,
}

/// `new_token` becomes the admin token of a cluster that has none.
pub(super) fn decide(gathered: &Gathered, survey: Survey, new_token: &str) -> Decision {
    let cluster = survey.cluster;
    let observed = &gathered.observed;
    let mut plan = plan(&cluster, observed, new_token);
    survey.placement.restrict(&mut plan);
    plan.writes
        .extend(claim_metadata::writes(&cluster, observed));
    plan.obstacles.extend(survey.held_brokers);
    let (plan, awaited) = gathered.security.restrict(&cluster, observed, plan);
    Decision {
        cluster,
        plan,
        awaited,
        mistake: survey.bad_secret,
    }
}
