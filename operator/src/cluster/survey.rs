//! Validates the specification, and asks the brokers and Kubernetes for all that the plan needs.
//!
//! Invariant: nothing is written to Kubernetes here. The only orders go to a leaving broker
//! without a volume, whose removal proves that its pod may end.

use super::{
    Context, ReconcileError,
    model::{
        obstacle::Obstacle,
        validate::{ValidCluster, validate},
        zones::Layout,
    },
    observe::{bucket_secrets, objects::Observed},
    operate::{replace, scale},
    quorum,
    resources::{
        checks, copies, disruption_budget, ephemeral, firewall, late_revocation, maintenance,
        members,
        placement::{self, Placement},
    },
    tls::security::Security,
};
use crate::{brokers::Brokers, crd::cluster::KafkaCluster};

/// The inputs of the plan, besides the existing objects.
pub(super) struct Survey {
    /// The specification, with the nodes that get pods and their votes.
    pub(super) cluster: ValidCluster,
    pub(super) placement: Placement,
    /// Why brokers beyond the specification keep their pods.
    pub(super) held_brokers: Option<Obstacle>,
    /// The mistake in a Secret of the bucket.
    pub(super) bad_secret: Option<Obstacle>,
}

/// The inner error is a mistake in the specification.
pub(super) async fn survey<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    observed: &Observed,
    security: &Security,
) -> Result<Result<Survey, Obstacle>, ReconcileError> {
    let mut cluster = match check(context, resource, observed, security) {
        Ok(cluster) => cluster,
        Err(mistake) => return Ok(Err(mistake)),
    };
    let bad_secret = read_bucket_secrets(context, &mut cluster).await?;
    let holds_revocation = late_revocation::hold(&mut cluster, &resource.spec, observed);
    let mut cluster = maintenance::deferred(&cluster, observed, (context.now)()).unwrap_or(cluster);
    if holds_revocation {
        late_revocation::release(&mut cluster, observed, security.lacks_crl_key());
    }
    cluster.evictions = disruption_budget::evictions(context, &cluster.names, observed).await;
    let placement = placement::decide(context, resource, &cluster, observed).await;
    let placement = placement.map_err(ReconcileError::read)?;

    // Each of these questions depends on the answer before it.
    let layout = replace::next_layout(&context.client, &cluster, observed).await;
    let layout = layout.unwrap_or_else(|| Layout::of_new(&cluster.pools, &placement.zones));
    let present = observed.nodes_in_sets(&cluster.names, &layout);
    cluster.roster = members::roster(&cluster, observed, layout.clone(), present);
    cluster.voters = quorum::survey(context, &cluster, observed).await;
    let (held, held_brokers) = scale::hold(context, &cluster, observed).await.unzip();
    cluster.roster = members::roster(&cluster, observed, layout, held.unwrap_or_default());
    let decided = firewall::decide(&context.client, &mut cluster, &resource.spec, observed).await;
    decided.map_err(ReconcileError::read)?;
    Ok(Ok(Survey {
        cluster,
        placement,
        held_brokers,
        bad_secret,
    }))
}

/// The specification, unless it has a mistake.
fn check<B>(
    context: &Context<B>,
    resource: &KafkaCluster,
    observed: &Observed,
    security: &Security,
) -> Result<ValidCluster, Obstacle> {
    let mut cluster = validate(resource, &context.environment)?;
    security.check()?;
    checks::image(&cluster, observed)?;
    ephemeral::check(&cluster, observed)?;
    checks::retained_volumes(&cluster, observed)?;
    checks::late_restore(&cluster, observed)?;
    cluster.blocked_hosts = copies::blocked_hosts(&cluster.names, resource, observed)?;
    cluster.transition = security.transition.clone();
    cluster
        .startup
        .set_network(cluster.transition.roll_to.clone());
    Ok(cluster)
}

/// Completes the settings from the Secrets of the bucket. Returns the mistake in a Secret, if any.
/// It stops all work on the brokers, because no new pod could start.
async fn read_bucket_secrets<B>(
    context: &Context<B>,
    cluster: &mut ValidCluster,
) -> Result<Option<Obstacle>, ReconcileError> {
    let Some(bucket) = cluster.startup.store() else {
        return Ok(None);
    };
    let field = if cluster.startup.bucket().is_some() {
        "spec.bucket"
    } else {
        "spec.relayBucket"
    };
    let checked = bucket_secrets::check(&context.client, &cluster.names, field, bucket).await;
    let checked = checked.map_err(ReconcileError::read)?;
    let noted = checked.map(|authorities| {
        let expiry = authorities.as_ref().and_then(|it| it.first_expiry);
        cluster.startup.chosen.bucket_authorities_expiry =
            expiry.filter(|_| !cluster.windows.is_empty());
        cluster
            .startup
            .set_bucket_authorities(authorities.map(|it| it.fingerprint));
    });
    Ok(noted.err())
}
