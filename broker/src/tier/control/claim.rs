//! Takes ownership of the prefix in `tier.url`, so that two clusters never write to the same one.
//!
//! The controller creates the next [owner object](odradek_tier::owners) with a conditional put.
//! That object has the id of the cluster's *claim*, the metadata record of its ownership.

use odradek_metadata::{MetadataImage, decide::tier::claim::ClaimStep, tier_records::BucketRecord};
use odradek_tier::owners::{self, Owner};

use super::commit;
use crate::tier::{
    Tier,
    access::{not_restored, prefix_in_use},
    problems::{Reason, TierError},
};

/// Claims a prefix that no cluster has used.
pub(super) async fn take_empty(
    tier: &Tier,
    image: &MetadataImage,
    claim: &BucketRecord,
) -> Result<(), TierError> {
    let bucket = tier.bucket()?;
    let generation = match owners::newest(&**bucket.store()).await? {
        // An earlier attempt succeeded, but its response was lost.
        Some((generation, owner)) if owner.claim == claim.claim => generation,
        Some(_) if tier.config.tier.restore.is_some() => return Err(not_restored()),
        Some((_, owner)) => return Err(prefix_in_use(&owner.cluster_id)),
        None => {
            if let Some((name, _)) = bucket.checkpoints().await?.pop() {
                return Err(prefix_in_use(&bucket.checkpoint(name).await?.0.cluster_id));
            }
            create(tier, image, claim, 1).await?
        }
    };
    commit(tier, claim, ClaimStep::Own(generation)).await?;
    tracing::info!("the cluster has claimed its prefix in the bucket");
    Ok(())
}

/// Creates the owner object of `generation`, and returns that number.
pub(super) async fn create(
    tier: &Tier,
    image: &MetadataImage,
    claim: &BucketRecord,
    generation: i32,
) -> Result<i32, TierError> {
    let store = &**tier.bucket()?.store();
    if !owners::has_create_only(store, tier.random.uuid()).await? {
        let message = "the store refuses or ignores create-only writes, so two clusters could \
                       delete each other's records. Use a store with conditional writes \
                       (If-None-Match), or a directory with hard links";
        return Err(TierError::Refused(Reason::NoCreateOnly, message.to_owned()));
    }
    let owner = Owner {
        claim: claim.claim,
        cluster_id: image.cluster_id.as_deref().unwrap_or_default().to_owned(),
    };
    let is_ours = owners::create(store, generation, &owner).await?;
    is_ours.then_some(generation).ok_or(TierError::Outdated)
}
