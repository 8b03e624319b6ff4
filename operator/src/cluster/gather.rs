//! Runs the stages that a cluster needs even if it is paused or has a mistake.
//!
//! Invariant: only these stages change [`Observed`]. They add the objects that they have read,
//! restored or written, and all later stages see the same state.

use super::{
    Context, ReconcileError,
    model::{names::Names, obstacle::Obstacle},
    observe::objects::Observed,
    protection::{self, Protection},
    resources::{deletion_policy, recreate},
    tls::{prepare::prepare, security::Security},
};
use crate::{
    brokers::Brokers,
    crd::{cluster::KafkaCluster, warnings::Warning},
};

/// The state of a cluster in Kubernetes.
pub(super) struct Gathered {
    pub(super) observed: Observed,
    pub(super) security: Security,
    pub(super) protection: Protection,
    /// The wait for a StatefulSet that is created again. No stage may write to one meanwhile.
    pub(super) recreating: Option<Obstacle>,
    pub(super) warnings: Vec<Warning>,
}

/// Also puts the credentials for the brokers into the keyring.
pub(super) async fn gather<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    mut observed: Observed,
) -> Result<Gathered, ReconcileError> {
    let client = &context.client;
    deletion_policy::keep(client, names, resource, &mut observed).await?;
    let recreating = recreate::resume(client, names, resource, &mut observed).await?;
    let of_backup = protection::keep_secrets(context, resource, names, &mut observed).await?;
    let security = prepare(context, resource, names, &mut observed).await?;
    let context = &context.for_cluster(resource);
    let protection = protection::step(context, resource, names, &mut observed).await?;
    let warnings = of_backup.into_iter().chain(protection.warning.clone());
    Ok(Gathered {
        observed,
        security,
        protection,
        recreating,
        warnings: warnings.collect(),
    })
}
