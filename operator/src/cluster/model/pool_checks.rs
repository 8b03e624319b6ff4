//! Finds mistakes in `spec.pools`. Pure.

use std::collections::BTreeSet;

use serde_json::json;

use super::{
    names::Names,
    pools::{MAIN, Pools},
    zones::Layout,
};
use crate::kubernetes::difference::thousandths;

/// Kubernetes appends a hash to the name of a StatefulSet, and uses the result as a label.
const SET_NAME_MAX: usize = 52;

/// The mistakes that need no look at the cluster.
pub(super) fn check(names: &Names, pools: &Pools) -> Result<(), String> {
    if pools.brokers() == 0 {
        return Err(
            "the cluster has no broker: raise spec.replicas, or add a pool with the role \
                    broker"
                .to_owned(),
        );
    }
    let mut seen = BTreeSet::new();
    for pool in pools.all() {
        let name = &pool.name;
        if !seen.insert(name) {
            return Err(format!(
                "the name {name} in spec.pools is taken: choose another one"
            ));
        }
        let excess = (names.pool(name).len() + "-a".len()).saturating_sub(SET_NAME_MAX);
        if 0 < excess {
            return Err(format!(
                "the names of the cluster and of the pool {name} are too long for a StatefulSet: \
                 remove {excess} characters from the pool's name"
            ));
        }
        if !pool.inherits("storage") && thousandths(&json!(pool.storage.size)) == Some(0) {
            return Err(pool.localize("spec.storage.size must be above zero, such as 10Gi"));
        }
    }
    against(pools, &Layout::default())
}

/// The conflicts with the pools that have StatefulSets or retained volumes.
pub(crate) fn against(pools: &Pools, layout: &Layout) -> Result<(), String> {
    let known = layout.ranges().iter().map(|it| it.pool.as_str());
    let all: BTreeSet<_> = pools
        .all()
        .map(|it| it.name.as_str())
        .chain(known)
        .collect();
    for name in &all {
        if let Some((stem, suffix)) = name.rsplit_once('-')
            && matches!(suffix.as_bytes(), [b'a'..=b'i'])
            && stem != MAIN
            && all.contains(stem)
        {
            return Err(format!(
                "the pool {name} and a zone of the pool {stem} would have the same StatefulSet: \
                 give the new pool another name"
            ));
        }
    }
    for range in layout.ranges() {
        let name = &range.pool;
        let pool = pools.get(&range.pool);
        if pool.is_some_and(|it| it.roles.is_broker() == range.controller_only) {
            return Err(format!(
                "the pool {name} has volumes, and cannot gain or lose the role broker: restore its \
                 roles, or give it another name"
            ));
        }
    }
    Ok(())
}
