//! How many brokers Kubernetes may evict now.
//!
//! Kubernetes counts ready pods, but a broker is ready before it has caught up. So the
//! PodDisruptionBudget allows no eviction while the loss of one more broker would leave a partition
//! without a leader, or with too few in-sync replicas for writes. Partitions that can never lose a
//! broker safely do not block evictions. A voter also needs a majority of the others.

use futures_util::future::join_all;

use super::selection;
use crate::{
    brokers::Brokers,
    cluster::{
        Context,
        model::names::Names,
        observe::{addresses::admin_address, objects::Observed},
    },
    kubernetes::manifest::Kind,
};

/// The number of evictions that the budget allows: 1 or 0.
pub(crate) async fn evictions<B: Brokers>(
    context: &Context<B>,
    names: &Names,
    observed: &Observed,
) -> usize {
    if !observed.endangered.is_empty() || selection::has_clone(names, observed) {
        return 0;
    }
    let layout = observed.layout().unwrap_or_default();
    let serving = observed.pods.iter().filter(|pod| pod.ready);
    let serving = serving.filter_map(|pod| {
        let broker = layout.broker_of(names, &pod.name)?;
        Some(((broker, pod.is_controller_only()), admin_address(pod)?))
    });
    let serving: Vec<_> = serving.collect();
    let questions = serving.iter();
    let questions = questions.map(|(broker, address)| may_go(&context.brokers, address, *broker));
    let mut answers = join_all(questions).await;
    // Every broker has the metadata, so ask a broker that answered about the silent ones.
    if let Some(queried) = answers.iter().position(Option::is_some) {
        let (_, address) = &serving[queried];
        for (answer, (broker, _)) in answers.iter_mut().zip(&serving) {
            if answer.is_none() {
                *answer = may_go(&context.brokers, address, *broker).await;
            }
        }
    }
    if answers.contains(&Some(false)) {
        return 0;
    }
    if answers.is_empty() || answers.contains(&None) {
        // Without all answers the budget stays as it is.
        let budget = observed
            .objects
            .get(&(Kind::PodDisruptionBudget, names.brokers()));
        let present = budget.and_then(|budget| budget.pointer("/spec/maxUnavailable")?.as_u64());
        return present.map_or(1, |present| usize::from(0 < present));
    }
    1
}

/// Whether `broker` can be stopped safely. `None` if the admin port at `address` does not answer.
async fn may_go(
    brokers: &impl Brokers,
    address: &str,
    (broker, is_controller_only): (usize, bool),
) -> Option<bool> {
    let safety = brokers.restart_safety(address, broker).await.ok()?;
    let spares_vote = safety.is_safe || safety.too_few_voters;
    if is_controller_only {
        return Some(spares_vote);
    }
    let spares_replicas = safety.offline.is_empty() && safety.under_min_isr.is_empty();
    Some(spares_replicas && (spares_vote || safety.quorum_goes_on))
}
