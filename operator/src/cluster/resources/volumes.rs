//! Compares existing volumes with the specification. Pure.
//!
//! Volumes may remain when their cluster is deleted. A new cluster of the same name takes them
//! over. `sizes` compares their sizes, and `relocation` their zones and classes.

use crate::cluster::{
    model::{obstacle::Obstacle, pools::Pool, roster::Roster},
    observe::objects::{Claim, Observed},
};

/// The PVCs of a pool's nodes.
pub fn in_use<'a>(roster: &Roster, pool: &Pool, observed: &'a Observed) -> Vec<&'a Claim> {
    let is_used = |claim: &&Claim| {
        roster
            .of_pod(&claim.pod)
            .is_some_and(|it| it.pool == pool.name)
    };
    observed.claims.iter().filter(is_used).collect()
}

/// The obstacle for PVCs that get no volumes, because nothing names their class.
pub fn missing_class(pool: &Pool, claims: &[&Claim]) -> Option<Obstacle> {
    let is_lost = |claim: &&Claim| !claim.has_volume && claim.class.is_none();
    let lost: Vec<&Claim> = claims.iter().copied().filter(is_lost).collect();
    if lost.is_empty() || pool.storage.class.is_some() {
        return None;
    }
    let message = format!(
        "{} get no volumes: spec.storage.class is missing, and Kubernetes has no default \
         StorageClass. Mark a StorageClass as the default, or set spec.storage.class",
        names(&lost)
    );
    Some(Obstacle::permanent("NoStorageClass", message))
}

/// The names of the first few PVCs, because a condition has limited space.
pub(super) fn names(claims: &[&Claim]) -> String {
    const NAMED_MAX: usize = 9;
    let named = claims.iter().take(NAMED_MAX);
    let named: Vec<&str> = named.map(|claim| claim.name.as_str()).collect();
    match claims.len().saturating_sub(NAMED_MAX) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

#[cfg(test)]
#[path = "volumes_tests.rs"]
mod tests;
