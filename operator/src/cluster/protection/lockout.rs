//! Retains the PVs of a deleted namespace that has taken the operator's Role with it.
//!
//! Kubernetes may delete the Role before the guard has read the PVCs. Only the namespace and the
//! PVs can still be read. They do not show a `deletionPolicy`, so all PVs stay.

use super::{
    guard::{reference, update},
    volume,
};
use crate::cluster::{
    Context, ReconcileError,
    model::names::Names,
    observe::objects::{Observed, namespaces},
};

/// Takes over after a `failure` of the guard. Returns that failure if it has another cause.
pub(crate) async fn guard_after_lockout<B>(
    context: &Context<B>,
    names: &Names,
    failure: ReconcileError,
) -> Result<(), ReconcileError> {
    let is_forbidden = |it: &kube::Error| matches!(it, kube::Error::Api(it) if it.code == 403);
    if !matches!(&failure, ReconcileError::Read(it) if is_forbidden(it)) {
        return Err(failure);
    }
    let client = &context.client;
    let namespace = namespaces(client).get(names.namespace()).await;
    if !namespace.is_ok_and(|it| it.metadata.deletion_timestamp.is_some()) {
        return Err(failure);
    }
    let volumes = volume::read(client, names, &Observed::default()).await;
    let mut volumes = volumes.map_err(ReconcileError::read)?;
    // A released PV is that of an earlier cluster, or its provisioner may already be erasing it.
    volumes.retain(|it| it.quorum.is_some() && !it.is_released);
    let regarding = reference("Namespace", names.namespace());
    // All PVs are retained first, because a reservation can fail with a conflict.
    for volume in &mut volumes {
        let mut wanted = volume.clone();
        wanted.retain(volume.claim_uid.as_deref().unwrap_or("none"));
        update(context, names, &regarding, volume, wanted).await?;
    }
    for mut volume in volumes.into_iter().filter(|it| it.is_retained) {
        let mut wanted = volume.clone();
        wanted.reserve();
        volume.update(client, names, wanted).await?;
    }
    Ok(())
}
