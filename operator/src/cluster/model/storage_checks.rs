//! Finds mistakes in `storage.autoGrow` and `storage.ephemeral` of all pools. Pure.

use serde_json::json;

use super::{pools::Pools, quantities};
use crate::{crd::cluster::Storage, kubernetes::difference::thousandths};

pub(super) fn check(pools: &Pools) -> Result<(), String> {
    for pool in pools.all() {
        check_one(&pool.storage).map_err(|it| pool.localize(&it))?;
    }
    check_mixture(pools)
}

fn check_one(storage: &Storage) -> Result<(), String> {
    let needs_claims = storage.class.is_some()
        || storage.auto_grow.is_some()
        || storage.retain_persistent_volumes == Some(true);
    if storage.ephemeral && needs_claims {
        return Err(
            "spec.storage is ephemeral and has no PVCs: remove class, autoGrow and \
                    retainPersistentVolumes"
                .to_owned(),
        );
    }
    let Some(growth) = &storage.auto_grow else {
        return Ok(());
    };
    quantities::bytes("spec.storage.autoGrow.limit", &growth.limit)?;
    if thousandths(&json!(growth.limit)) < thousandths(&json!(storage.size)) {
        return Err("spec.storage.autoGrow.limit is below the size: raise the limit".to_owned());
    }
    Ok(())
}

/// The only safe mixture is controllers on PVCs with ephemeral brokers. Any reassignment can put
/// all replicas of a partition into one pool, and PVCs are useless without the metadata.
fn check_mixture(pools: &Pools) -> Result<(), String> {
    let mut persistent = pools.used().filter(|it| !it.storage.ephemeral);
    let has_records = persistent.any(|it| it.roles.is_broker());
    for pool in pools.used().filter(|it| it.storage.ephemeral) {
        let data = match (pool.roles.is_broker(), has_records) {
            (true, true) => "records",
            (false, _) if !pools.are_ephemeral() => "metadata",
            _ => continue,
        };
        return Err(format!(
            "a cluster with PVCs could lose its {data} with the ephemeral pool {}: give that pool \
             PVCs, or create another KafkaCluster",
            pool.name
        ));
    }
    Ok(())
}
