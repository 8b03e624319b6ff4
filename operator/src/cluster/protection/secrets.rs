//! Backs up the generated Secrets in the operator's namespace, and restores those that went with
//! their namespace or their KafkaCluster. The PVs own the backups, so both last equally long.
//!
//! Invariants: only a cluster that gets one of these PVs gets the backups. A Secret that somebody
//! has deleted by itself is not restored here, because its key may be stolen.

use kube::{
    Api, Resource, ResourceExt,
    api::{DynamicObject, Patch, PatchParams},
};
use serde_json::json;

use super::{
    guard::Deleted,
    secret_backup::{BackupStep, Backups, Pair},
    state, volume,
};
use crate::{
    cluster::{
        Context, ReconcileError,
        model::{names::Names, validate::origin},
        observe::objects::{Observed, api, document, namespaces},
        resources::{
            apply::{WriteError, apply},
            recreate::failed,
        },
    },
    crd::{cluster::KafkaCluster, warnings::Warning},
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{events::warn, manifest::Manifest},
};

/// Runs before anything is generated. Completes `observed` with what has outlived the cluster.
pub(crate) async fn keep_secrets<B>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    observed: &mut Observed,
) -> Result<Option<Warning>, ReconcileError> {
    let client = &context.client;
    let labelled = volume::read(client, names, &Observed::default()).await;
    let labelled = labelled.map_err(ReconcileError::read)?;
    observed.last_ranges = state::last_ranges(&labelled, resource, observed);
    observed.has_only_volumes = observed.sets.is_empty()
        && observed.claims.is_empty()
        && labelled
            .iter()
            .any(|it| it.is_retained && it.quorum.is_some());
    let volumes = state::available(&labelled, resource, observed);
    let Some(cluster_id) = volumes.first().and_then(|it| it.cluster_id()) else {
        return Ok(None);
    };
    let namespace = match namespaces(client).get_opt(names.namespace()).await {
        Err(kube::Error::Api(status)) if status.code == 403 => None,
        other => other.map_err(ReconcileError::read)?,
    };
    let backups = Backups {
        names,
        location: Names::new(names.cluster(), &context.environment.operator_namespace),
        origin: origin(resource, names),
        policy: resource.spec.deletion_policy,
        namespace_uid: namespace.and_then(|it| it.uid()),
        cluster_id,
        volumes: &volumes,
        has_secrets: context.backs_up_secrets,
    };
    let pairs = match read(context, &backups).await {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            return Ok(Some(backups.warning(&status.message)));
        }
        other => other.map_err(ReconcileError::read)?,
    };
    observed.authority_backups = backups.authorities(&pairs);
    let steps = backups.plan(&pairs);
    if steps.is_empty() {
        return Ok(None);
    }
    // During a deletion, Secrets may be missing, or generated in place of the originals.
    let deleted = Deleted::read(client, names, observed, (context.now)()).await;
    match deleted.map_err(ReconcileError::read)? {
        Deleted::Nothing(present) if present.uid() == resource.uid() => {
            Ok(carry_out(context, resource, &backups, steps, observed).await?)
        }
        _ => Ok(None),
    }
}

async fn read<B>(context: &Context<B>, backups: &Backups<'_>) -> kube::Result<Vec<Pair>> {
    let mut pairs = Vec::new();
    for (kind, name) in backups.originals() {
        let [here, there] =
            [backups.names, &backups.location].map(|it| api(&context.client, it, kind));
        let backup_name = backups.name(&name);
        let (original, backup) =
            tokio::try_join!(here.get_opt(&name), there.get_opt(&backup_name))?;
        pairs.push(Pair {
            kind,
            name,
            original: original.map(|it| json!(it)),
            backup: backup.map(|it| json!(it)),
        });
    }
    Ok(pairs)
}

/// A failed restore is an error, so that no new CA is generated. A failed backup stops nothing.
async fn carry_out<B>(
    context: &Context<B>,
    resource: &KafkaCluster,
    backups: &Backups<'_>,
    steps: Vec<BackupStep>,
    observed: &mut Observed,
) -> Result<Option<Warning>, WriteError> {
    let client = &context.client;
    let names = backups.names;
    let mut restored = Vec::new();
    let mut writes = Vec::new();
    for step in steps {
        match step {
            BackupStep::BackUp(write) => writes.push(write),
            BackupStep::Restore { leftover, manifest } => {
                apply(client, names, leftover.as_slice()).await?;
                let object = write(&api(client, names, manifest.kind), &manifest).await?;
                let Manifest { kind, name, .. } = manifest;
                restored.push(format!("{} {name}", kind.text()));
                // Later stages read the others themselves.
                if name == names.brokers() {
                    observed
                        .objects
                        .insert((kind, name), document(kind, object));
                }
            }
        }
    }
    if !restored.is_empty() {
        let note = format!(
            "restored from the operator's backup: {}",
            restored.join(", ")
        );
        warn(
            &context.recorder,
            &resource.object_ref(&()),
            "SecretsRestored",
            &note,
        )
        .await;
    }
    let failure = apply(client, &backups.location, &writes).await.err();
    Ok(failure.map(|it| backups.warning(&format!("cannot {it}"))))
}

async fn write(api: &Api<DynamicObject>, manifest: &Manifest) -> Result<DynamicObject, WriteError> {
    let Manifest {
        kind,
        name,
        document,
    } = manifest;
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    let written = api.patch(name, &parameters, &Patch::Apply(document)).await;
    written.map_err(failed(format!("write {} {name}", kind.text())))
}
