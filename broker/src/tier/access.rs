//! Checks periodically, on each broker, that this cluster still owns its prefix in the bucket. A
//! broker uploads only after a recent check, so it stops once a restored cluster has taken over.
//!
//! The check reads the [owner objects](odradek_tier::owners), and compares them with the cluster's
//! *claim*: the metadata record of its ownership. It also detects an unreachable store or wrong
//! credentials while there is nothing to upload.
//!
//! [`Tier::unless_lost`] tells a lost object from one bad response or a wrong prefix.

use std::time::Duration;

use odradek_metadata::{Phase, tier_records::BucketRecord};
use odradek_protocol::uuid_text;
use odradek_tier::{
    names::CheckpointName,
    owners::{self, Standing},
    store::StoreError,
};
use tokio::time::{Instant, sleep};

use super::{
    Tier,
    problems::{Reason, TierError, Work},
};

/// A successful check allows uploads for twice this long.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// With a short `tier.backup.interval.ms`, a check must not expire before a slow store answers it.
const CHECK_VALID_MIN: Duration = Duration::from_secs(5);

/// The pause before the second read of an object that seems lost.
pub(super) const REREAD_PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn run(tier: &Tier) {
    let mut last = None;
    loop {
        let image = tier.metadata.image();
        let state = image.tier.bucket().map(|it| (it.claim, it.phase));
        let is_fresh = |(seen, at): (_, Instant)| {
            let is_unconfirmed =
                image.tier.phase() == Some(Phase::Owner) && tier.owned.lock().is_none();
            seen == state && at.elapsed() < tier.ownership_check_interval() && !is_unconfirmed
        };
        if let Some(claim) = image.tier.bucket().filter(|_| !last.is_some_and(is_fresh)) {
            let began = Instant::now();
            let checked = check_ownership(tier, claim, began).await;
            tier.note(Work::Access, &checked);
            let error = tier
                .bucket
                .as_ref()
                .and_then(|it| it.store().credentials_error());
            let error = error.map(|it| TierError::Refused(Reason::BadCredentials, it));
            tier.note(Work::Credentials, &error.map_or(Ok(()), Err));
            // Only a store that fails is asked again soon.
            let is_settled = checked.map_or_else(|it| !it.stops_all(), |()| true);
            last = (is_settled && claim.phase() != Phase::Claiming).then_some((state, began));
        }
        sleep(tier.tick()).await;
    }
}

async fn check_ownership(
    tier: &Tier,
    claim: &BucketRecord,
    began: Instant,
) -> Result<(), TierError> {
    if tier.bucket.is_none() && !tier.metadata.image().tier.is_in_use() {
        return Ok(());
    }
    let store = &**tier.bucket()?.store();
    let phase = claim.phase();
    if matches!(phase, Phase::Claiming | Phase::Restoring | Phase::Rehearsal) {
        let newest = owners::newest(store).await?;
        let other = newest.filter(|(_, owner)| owner.claim != claim.claim);
        return match other.filter(|_| phase == Phase::Claiming && !tier.wants_restore()) {
            Some(_) if tier.config.tier.restore.is_some() => Err(not_restored()),
            Some((_, owner)) => Err(prefix_in_use(&owner.cluster_id)),
            None => Ok(()),
        };
    }
    let standing = owners::standing(store, claim.generation, claim.claim).await?;
    let is_owner = standing == Standing::Owner && phase == Phase::Owner;
    if is_owner && is_outdated_copy(tier, claim).await? {
        *tier.owned.lock() = None;
        let message = "the prefix in tier.url lacks the controller's newest checkpoint. Give all \
                       nodes the same tier.url";
        return Err(TierError::Refused(Reason::NotOurs, message.to_owned()));
    }
    *tier.owned.lock() = is_owner.then_some((claim.claim, began));
    let (reason, cause) = match standing {
        _ if is_owner => return Ok(()),
        Standing::Superseded(id) => (
            Reason::Superseded,
            format!("the cluster {id} was restored from it, and has taken it over"),
        ),
        Standing::Stranger => {
            let cause = "tier.url names a prefix without the objects of this cluster. Correct \
                         tier.url, or bring the objects back";
            (Reason::NotOurs, cause.to_owned())
        }
        Standing::Owner if phase == Phase::Twin => {
            let cause = "it has a checkpoint that this cluster does not know. A cluster with \
                         copies of the same log directories has written it, or all log directories \
                         are from an older snapshot. A restore from the bucket has the newer state";
            (Reason::Twin, cause.to_owned())
        }
        Standing::Owner => (
            Reason::Superseded,
            "a restored cluster has taken it over".to_owned(),
        ),
    };
    let id = uuid_text::encode(claim.abandon_id());
    let remedy = format!(
        "To give up all objects, also the tiered records, set an empty prefix in tier.url and \
         tier.abandon.claim={id}"
    );
    Err(TierError::Refused(reason, format!("{cause}. {remedy}")))
}

/// A copy of the prefix has the owner objects too, but not the checkpoints that follow. The
/// controller does not ask, so it still replaces a checkpoint that the store has lost.
async fn is_outdated_copy(tier: &Tier, claim: &BucketRecord) -> Result<bool, TierError> {
    if claim.checkpoint_revision < 0 || tier.metadata.is_active_controller() {
        return Ok(false);
    }
    let bucket = tier.bucket()?;
    let newest = CheckpointName {
        generation: claim.generation,
        sequence: claim.checkpoint,
    };
    match bucket.store().read(&newest.key(), Some(0..1)).await {
        Err(error) if error.is_loss() => {
            let present = bucket.checkpoints().await?;
            Ok(present.iter().all(|it| it.0 < newest))
        }
        read => Ok(read.map(|_| false)?),
    }
}

/// The problem of a new cluster whose prefix has the objects of the cluster `owner`.
pub(super) fn prefix_in_use(owner: &str) -> TierError {
    let message = format!(
        "the prefix in tier.url belongs to the cluster {owner}. Choose another prefix. To restore \
         that cluster, start a new one with tier.restore.cluster.id={owner}"
    );
    TierError::Refused(Reason::PrefixInUse, message)
}

/// The problem of a cluster that had a topic before its restore could begin.
pub(super) fn not_restored() -> TierError {
    let message = "tier.restore.cluster.id has no effect, because this cluster has topics. Start \
                   all brokers on empty log directories, each with that key";
    TierError::Refused(Reason::PrefixInUse, message.to_owned())
}

impl Tier {
    fn ownership_check_interval(&self) -> Duration {
        CHECK_INTERVAL_MAX.min(3 * self.config.tier.interval)
    }

    /// Whether a recent check has shown that the cluster with this claim owns the prefix.
    pub(super) fn may_write(&self, claim: &BucketRecord) -> bool {
        let valid = CHECK_VALID_MIN.max(2 * self.ownership_check_interval());
        let is_recent = |(id, at): (_, Instant)| id == claim.claim && at.elapsed() < valid;
        claim.phase() == Phase::Owner && self.owned.lock().is_some_and(is_recent)
    }

    /// Like [`may_write`](Self::may_write), for the newest claim.
    pub(super) fn is_owner(&self) -> bool {
        self.metadata
            .image()
            .tier
            .bucket()
            .is_some_and(|it| self.may_write(it))
    }

    /// Checks that a write has gone to the cluster's prefix. A write to a share that is not mounted
    /// succeeds too, in a folder that disappears later.
    pub(super) async fn check_prefix(&self) -> Result<(), TierError> {
        let image = self.metadata.image();
        let claim = image.tier.bucket().ok_or(TierError::Outdated)?;
        match owners::read(&**self.bucket()?.store(), claim.generation).await {
            Ok(owner) if owner.claim == claim.claim => Ok(()),
            Err(error) if !error.is_loss() => Err(error.into()),
            _ => {
                // The next ownership check reports the problem.
                *self.owned.lock() = None;
                Err(TierError::Outdated)
            }
        }
    }

    /// Runs `read`, and returns `None` if the object is missing or corrupt. A proxy or the network
    /// can corrupt one response, so two reads must agree on that.
    pub(super) async fn unless_lost<T, Read>(
        &self,
        read: impl Fn() -> Read,
    ) -> Result<Option<T>, TierError>
    where
        Read: Future<Output = Result<T, StoreError>>,
    {
        match read().await {
            Err(error) if error.is_loss() => self.check_loss(&error).await?,
            first => return Ok(Some(first?)),
        }
        sleep(REREAD_PAUSE).await;
        match read().await {
            Err(error) if error.is_loss() => {
                self.check_loss(&error).await?;
                tracing::warn!("the bucket has lost records: {error}");
                Ok(None)
            }
            second => Ok(Some(second?)),
        }
    }

    /// A wrong prefix lacks every object, so a loss counts only if the prefix has the owner object
    /// of this generation.
    async fn check_loss(&self, loss: &StoreError) -> Result<(), TierError> {
        let image = self.metadata.image();
        let claim = image.tier.bucket().ok_or(TierError::Outdated)?;
        let owner = owners::read(&**self.bucket()?.store(), claim.generation).await?;
        let original = claim.restore.as_ref().filter(|it| {
            it.is_rehearsal && matches!(claim.phase(), Phase::Restoring | Phase::Rehearsal)
        });
        if owner.claim != claim.claim && original.is_none_or(|it| it.cluster_id != owner.cluster_id)
        {
            return Err(loss.clone().into());
        }
        Ok(())
    }
}
