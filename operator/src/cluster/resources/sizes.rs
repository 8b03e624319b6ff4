//! Compares the sizes of volumes with the specification. Pure.
//!
//! A PVC has a request, and its volume has a capacity. Only the capacity says whether a broker
//! has the space. Invariant: a request is lowered only after it has failed, so that growth which a
//! person or another controller has begun is not undone.

use serde_json::json;

use super::{volumes::names, write::Write};
use crate::{
    cluster::{
        model::{obstacle::Obstacle, task::Task},
        observe::{claim_size::Resize, objects::Claim},
    },
    crd::{cluster::Storage, warnings::Warning},
    kubernetes::difference::thousandths,
};

/// One MiB, in the unit of [`thousandths`].
const MIB: i128 = 1000 << 20;

/// A quantity, with its text for messages and writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Size<'a> {
    amount: i128,
    text: &'a str,
}

impl<'a> Size<'a> {
    fn new(text: &'a str) -> Option<Self> {
        let amount = thousandths(&json!(text))?;
        Some(Self { amount, text })
    }
}

/// A PVC with a volume.
#[derive(Debug, Clone, Copy)]
struct Volume<'a> {
    claim: &'a Claim,
    request: Size<'a>,
    capacity: Size<'a>,
}

impl<'a> Volume<'a> {
    fn new(claim: &'a Claim) -> Option<Self> {
        let request = Size::new(claim.size.as_str()?)?;
        let capacity = claim.capacity.size.as_deref().and_then(Size::new);
        claim.has_volume.then_some(Self {
            claim,
            request,
            capacity: capacity.unwrap_or(request),
        })
    }

    /// The part of the request that the volume fulfils.
    fn granted(self) -> Size<'a> {
        self.request.min(self.capacity)
    }

    /// The request that the PVC needs for this size, unless it has that request.
    fn next_request(self, wanted: Size<'_>) -> Option<String> {
        let request = self.request.amount;
        let capacity = self.capacity.amount;
        let has_failed = self.claim.capacity.has_failed();
        if capacity < wanted.amount {
            let must_change = request < wanted.amount || has_failed && wanted.amount < request;
            return must_change.then(|| wanted.text.to_owned());
        }
        // Kubernetes lowers a request only to a size above the capacity.
        let least = capacity / MIB + 1;
        (has_failed && least * MIB < request).then(|| format!("{least}Mi"))
    }
}

/// The size that all volumes of the brokers have reached. A larger size has failed or is under way
/// for at least one volume, and so the specification may take it back.
pub(crate) fn reached<'a>(claims: impl Iterator<Item = &'a Claim>) -> Option<String> {
    let used = claims.filter(|claim| claim.task != Some(Task::Left));
    let smallest = used.filter_map(Volume::new).map(Volume::granted).min()?;
    Some(smallest.text.to_owned())
}

/// The part of a plan that is about sizes.
#[derive(Debug, Default)]
pub(super) struct SizePlan {
    pub(super) writes: Vec<Write>,
    pub(super) obstacle: Option<Obstacle>,
    pub(super) warning: Option<Warning>,
}

/// Plans the requests of these PVCs, and reports their progress. A PVC of another class is left
/// alone, because its successor will get the size.
pub(super) fn compare(storage: &Storage, claims: &[&Claim]) -> SizePlan {
    let mut plan = SizePlan::default();
    let Some(wanted) = Size::new(&storage.size) else {
        return plan;
    };
    let mut claims = claims.to_vec();
    claims.retain(|claim| storage.class.is_none() || claim.class == storage.class);
    let volumes: Vec<Volume<'_>> = claims.iter().copied().filter_map(Volume::new).collect();
    let limit = storage
        .auto_grow
        .as_ref()
        .and_then(|it| Size::new(&it.limit));
    let mut small = Vec::new();
    for volume in &volumes {
        // Up to its limit, automatic growth would only raise a lowered request again.
        let is_grown =
            limit.is_some_and(|it| (wanted.amount..=it.amount).contains(&volume.request.amount));
        let next = volume.next_request(wanted).filter(|_| !is_grown);
        if volume.capacity.amount < wanted.amount {
            // The status of a PVC that gets a new request is about the old request.
            small.push((volume.claim, next.is_none()));
        }
        plan.writes.extend(next.map(|size| Write::Resize {
            claim: volume.claim.name.clone(),
            size,
        }));
    }
    plan.obstacle = growth(wanted.text, &small);
    let too_large = too_large(wanted, &volumes).filter(|_| limit.is_none());
    plan.warning = too_large.or_else(|| old_requests(wanted, &claims));
    plan
}

/// The state of the volumes that are too small. The flag says whether a PVC has its request.
fn growth(wanted: &str, small: &[(&Claim, bool)]) -> Option<Obstacle> {
    let those = |is_so: fn(&Claim) -> bool| -> Vec<&Claim> {
        let asked = small.iter().filter(|(it, is_asked)| *is_asked && is_so(it));
        asked.map(|(claim, _)| *claim).collect()
    };
    let error = |claims: &[&Claim]| {
        let error = claims.iter().find_map(|it| it.capacity.error.as_deref());
        error.map_or_default(|it| format!(" ({it})"))
    };
    let refused = those(|claim| claim.capacity.resize == Resize::Infeasible);
    if !refused.is_empty() {
        let message = format!(
            "the volumes of {} cannot grow to {wanted}{}: lower spec.storage.size, at most to \
             status.storageSize, or give the storage more room",
            names(&refused),
            error(&refused),
        );
        return Some(Obstacle::permanent("VolumesCannotGrow", message));
    }
    let all: Vec<&Claim> = small.iter().map(|(claim, _)| *claim).collect();
    let grown = those(|it| it.capacity.resize == Resize::FileSystem && !it.capacity.has_failed());
    if all.is_empty() {
        None
    } else if grown.len() == all.len() {
        let message = format!("the file systems of {} grow to {wanted}", names(&all));
        Some(Obstacle::temporary("GrowingFileSystems", message))
    } else {
        let error = error(&those(|_| true));
        let message = format!("the volumes of {} grow to {wanted}{error}", names(&all));
        Some(Obstacle::temporary("GrowingVolumes", message))
    }
}

/// Single larger volumes are normal after a failed request, and so is one additional MiB.
fn too_large(wanted: Size<'_>, volumes: &[Volume<'_>]) -> Option<Warning> {
    let smallest = volumes.iter().map(|volume| volume.granted()).min()?;
    (wanted.amount + MIB < smallest.amount).then(|| {
        let message = format!(
            "spec.storage.size is {}, but the volumes are larger, and a volume cannot shrink: set \
             spec.storage.size to {}",
            wanted.text, smallest.text
        );
        Warning::new("VolumesCannotShrink", message)
    })
}

/// Kubernetes changes neither the request of a PVC without a volume nor the template of PVCs.
fn old_requests(wanted: Size<'_>, claims: &[&Claim]) -> Option<Warning> {
    let is_old = |claim: &&Claim| {
        !claim.has_volume && thousandths(&claim.size).is_some_and(|it| wanted.amount < it)
    };
    (!claims.is_empty() && claims.iter().all(is_old)).then(|| {
        let message = format!(
            "{} ask for more than spec.storage.size, and have no volumes yet. If they get none, \
             delete the KafkaCluster and these PVCs, and apply the KafkaCluster again",
            names(claims)
        );
        Warning::new("ClaimsTooLarge", message)
    })
}

#[cfg(test)]
#[path = "sizes_tests.rs"]
mod tests;
