//! Finds a `__consumer_offsets` that has stayed at one replica. A scale-up raises it, but the
//! cluster may have grown under an older operator.

use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        operate::internal_topics::{OFFSETS_TOPIC, least_replicas},
        resources::plan::startup,
    },
    crd::warnings::Warning,
};

pub(super) async fn warning<B: Brokers>(input: &StageInput<'_, B>) -> Option<Warning> {
    let cluster = input.cluster;
    let brokers = &input.context.brokers;
    let startup = startup(cluster, input.observed);
    let wanted = least_replicas(
        startup.config(),
        OFFSETS_TOPIC,
        cluster.roster.brokers().count(),
    );
    if wanted == 1 {
        return None;
    }
    let bootstrap = cluster.names.bootstrap_host();
    let factor = brokers.replication_factor(&bootstrap, OFFSETS_TOPIC).await;
    let factor = factor.inspect_err(|error| tracing::debug!(%error, "cannot read {OFFSETS_TOPIC}"));
    let message = format!(
        "{OFFSETS_TOPIC} has one replica, so one lost volume loses committed offsets: raise its \
         replication factor to {wanted} with a reassignment"
    );
    matches!(factor, Ok(Some(1))).then(|| Warning::new("OffsetsNotReplicated", message))
}
