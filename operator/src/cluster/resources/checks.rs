//! Finds mistakes in a specification that only the existing objects or the broker's program can
//! show.

use super::{
    build::with_example_node,
    members,
    plan::{self, Plan},
    revision,
    write::Write,
};
use crate::{
    brokers::Brokers,
    cluster::{
        model::{
            obstacle::Obstacle,
            pod_revision::Startup,
            pool_checks,
            validate::{ValidCluster, invalid},
        },
        observe::{addresses::admin_address, objects::Observed, pods::BrokerPod},
    },
    kubernetes::manifest::Kind,
};

/// Refuses a cluster whose broker would not start with the config that this operator writes.
pub(crate) fn image(cluster: &ValidCluster, observed: &Observed) -> Result<(), Obstacle> {
    let running = observed.pods.iter().filter_map(|it| it.startup.as_ref());
    let next = plan::startup(cluster, observed);
    if running.chain([&next]).any(Startup::is_standalone) {
        let message = "the first image of this cluster has no quorum: return to the operator of \
                       commit c5e893fb, and let it roll out a newer spec.image";
        return Err(Obstacle::permanent("ImageTooOld", message));
    }
    Ok(())
}

/// Refuses pools that do not fit the volumes, and a cluster that is applied again with fewer nodes
/// than its retained volumes need.
pub(crate) fn retained_volumes(
    cluster: &ValidCluster,
    observed: &Observed,
) -> Result<(), Obstacle> {
    pool_checks::against(&cluster.pools, &observed.layout().unwrap_or_default())
        .map_err(invalid)?;
    if observed
        .sets
        .values()
        .any(|set| super::ownership::is_ours(&cluster.origin, set))
    {
        return Ok(());
    }
    members::shortage(cluster, observed).map_or(Ok(()), Err)
}

/// Refuses `spec.restore` for a cluster that has started without it. A rule of the schema does the
/// same, but only after the status has the cluster id.
pub(crate) fn late_restore(cluster: &ValidCluster, observed: &Observed) -> Result<(), Obstacle> {
    let has_started_without = revision::earlier(observed)
        .is_some_and(|it| it.restore().is_none() && revision::has_served(observed));
    if cluster.startup.restore().is_some() && has_started_without {
        return Err(invalid(
            "spec.restore cannot be added to a cluster that has started: remove the field. For a \
             restore, create a new KafkaCluster, or first delete this one and its volume claims",
        ));
    }
    Ok(())
}

/// Refuses to take the bucket away from brokers that have records only there.
pub(crate) async fn removed_bucket(
    brokers: &impl Brokers,
    cluster: &ValidCluster,
    observed: &Observed,
) -> Option<Obstacle> {
    if cluster.startup.bucket().is_some() {
        return None;
    }
    let has_bucket = |pod: &&BrokerPod| pod.startup.as_ref().and_then(Startup::bucket).is_some();
    for pod in observed.pods.iter().filter(has_bucket) {
        if let Some(address) = admin_address(pod).filter(|_| pod.ready)
            && let Ok(Some(tier)) = brokers.tier(&address).await
            && 0 < tier.tiered_bytes
        {
            let message = "some records of tiered topics are only in the bucket: put spec.bucket \
                           back, and turn remote.storage.enable off on those topics first";
            return Some(Obstacle::permanent("BucketInUse", message));
        }
    }
    None
}

/// The mistake in the configuration that the plan writes, if any. The file of one broker is enough
/// for the check, because the others differ only in values that the operator sets.
pub(crate) async fn configuration(
    brokers: &impl Brokers,
    plan: &Plan,
    startup: &Startup,
) -> std::io::Result<Option<Obstacle>> {
    let files = plan.writes.iter().find_map(|write| match write {
        Write::Apply(it) if it.kind == Kind::ConfigMap => it.document["data"].as_object(),
        _ => None,
    });
    let suffix = startup.file_name("");
    let file = files
        .into_iter()
        .flatten()
        .find(|it| it.0.ends_with(&suffix));
    let Some(properties) = file.and_then(|it| it.1.as_str()) else {
        return Ok(None);
    };
    let mistake = brokers.check(&with_example_node(properties)).await?.err();
    Ok(mistake.map(|message| Obstacle::permanent("InvalidConfig", message)))
}
