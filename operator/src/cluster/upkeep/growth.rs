//! Expands the volumes of pools with `storage.autoGrow`, and warns if it cannot.
//!
//! It also runs during rolls and scalings, which fill disks. It never makes a cluster less ready.

use std::collections::BTreeSet;

use kube::{Client, Resource};

use super::expansion::{self, Volume};
use crate::{
    brokers::Brokers,
    cluster::{
        input::StageInput,
        model::pools::Pool,
        observe::{
            objects::Claim,
            storage_class::{self, Lookup},
        },
        resources::{apply::apply, write::Write},
    },
    crd::{upkeep::AutoGrow, warnings::Warning},
    kubernetes::events::tell,
};

const BLOCKED: &str = "AutoGrowBlocked";

/// Measures the volumes of a pool's brokers, and requests their next size.
pub(super) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
    pool: &Pool,
    settings: &AutoGrow,
) -> Vec<Warning> {
    let StageInput {
        context,
        cluster,
        observed,
        ..
    } = *input;
    let brokers = cluster.roster.brokers().filter(|it| it.pool == pool.name);
    let mut claims: Vec<_> = brokers
        .filter_map(|it| Some((it.id as i32, observed.claim(&it.pod)?)))
        .collect();
    claims.retain(|(_, claim)| claim.has_volume);
    let serves = |claim: &Claim| {
        observed
            .pods
            .iter()
            .any(|it| it.ready && it.name == claim.pod)
    };
    let serving: Vec<i32> = claims
        .iter()
        .filter(|it| serves(it.1))
        .map(|it| it.0)
        .collect();
    let bootstrap = cluster.names.bootstrap_host();
    let measured = context.brokers.file_systems(&bootstrap, &serving).await;

    let volumes = claims
        .iter()
        .filter_map(|(id, it)| Volume::new(it, measured.get(id).copied()));
    let (writes, filling) =
        expansion::plan(settings, &pool.storage.size, &volumes.collect::<Vec<_>>());
    let silent = claims
        .iter()
        .find(|(id, it)| serves(it) && !measured.contains_key(id));
    let silence =
        silent.map(|(_, it)| format!("{} does not report its disk use: look at its log", it.pod));
    let classes = claims
        .iter()
        .filter_map(|(_, it)| it.class.as_deref())
        .collect();
    let causes = [
        fixed_class(&context.client, classes).await,
        request(input, writes).await,
        silence,
    ];
    let blocked = causes
        .into_iter()
        .flatten()
        .map(|it| Warning::new(BLOCKED, it));
    blocked.chain(filling).collect()
}

async fn fixed_class(client: &Client, classes: BTreeSet<&str>) -> Option<String> {
    for name in classes {
        let class = storage_class::read(client, Some(name)).await;
        if matches!(class, Lookup::Found(it) if !it.can_expand) {
            return Some(format!(
                "the StorageClass {name} lacks allowVolumeExpansion: set it, or remove \
                 storage.autoGrow"
            ));
        }
    }
    None
}

/// Sends every request, and returns the first failure.
async fn request<B>(input: &StageInput<'_, B>, writes: Vec<Write>) -> Option<String> {
    let context = input.context;
    let mut granted = Vec::new();
    let mut failure = None;
    for write in writes {
        let written = apply(
            &context.client,
            &input.cluster.names,
            std::slice::from_ref(&write),
        )
        .await;
        if let Err(error) = written {
            let cause = match *error.source {
                kube::Error::Api(status) => status.message,
                other => other.to_string(),
            };
            failure.get_or_insert_with(|| format!("cannot {}: {cause}", error.action));
        } else if let Write::Resize { claim, size } = write {
            granted.push(format!("{size} for {claim}"));
        }
    }
    if !granted.is_empty() {
        let note = format!("requested {}", granted.join(", "));
        tell(
            &context.recorder,
            &input.resource.object_ref(&()),
            "VolumesExpanding",
            &note,
        )
        .await;
    }
    failure
}
