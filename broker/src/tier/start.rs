//! Delays the end of a broker's startup while the cluster is being restored from the bucket, or
//! while a new cluster checks that no other cluster owns its prefix.
//!
//! The broker of an existing cluster never waits for the object store.

use std::time::Duration;

use odradek_metadata::{MetadataImage, Phase};
use odradek_replication::ReplicaState;
use tokio::time::{Instant, sleep, timeout};

use super::{Tier, problems::Reason};

/// A controller with `tier.url` begins the claim within this time. It needs no store for that.
const CLAIM_BEGINS_WITHIN: Duration = Duration::from_secs(3);

/// A new cluster serves after this time, even if its store has not answered.
const OWNERSHIP_CHECK_WITHIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How often a restoring broker checks whether its partitions are complete.
const RESTORED_INTERVAL: Duration = Duration::from_millis(50);

impl Tier {
    /// Whether this broker's configuration asks for a restore that the cluster can still make.
    pub(super) fn wants_restore(&self) -> bool {
        self.config.tier.restore.is_some() && self.metadata.image().topics.is_empty()
    }

    fn is_restore_due(&self, image: &MetadataImage) -> bool {
        match image.tier.phase() {
            Some(Phase::Restoring) => true,
            None | Some(Phase::Claiming) => self.wants_restore(),
            Some(_) => false,
        }
    }

    /// Whether clients must wait, because the topics and the ACLs of a backup are not there yet.
    pub(super) fn is_restoring(&self) -> bool {
        self.is_restore_due(&self.metadata.image())
    }

    /// Waits until clients can be served: the first of them can create a tiered topic, and after a
    /// restore the partitions of this broker have their records. `report_wait` gets the reason of a
    /// long wait.
    pub(crate) async fn wait_until_open(&self, report_wait: impl Fn(&'static str)) {
        let mut images = self.metadata.watch();
        if !self.is_restoring() {
            let begun = images.wait_for(|it| self.bucket.is_none() || it.tier.bucket().is_some());
            let _ = timeout(CLAIM_BEGINS_WITHIN, begun).await;
            return self.wait_for_own_prefix(report_wait).await;
        }
        report_wait("restoring the backup");
        while self.is_restoring() {
            sleep(RESTORED_INTERVAL).await;
        }
        let index = self.metadata.image().applied_index;
        self.metadata.acted().reached(index).await;
        self.catch_up_wanted.notify_one();
        while 0 < self.partitions_catching_up() {
            sleep(RESTORED_INTERVAL).await;
        }
    }

    /// A cluster without topics whose prefix belongs to another one may be that very cluster, on a
    /// volume that is not mounted. It must acknowledge nothing.
    async fn wait_for_own_prefix(&self, report_wait: impl Fn(&'static str)) {
        // A bootstrap request has chosen a new cluster.
        let is_checked = self.bucket.is_some() && !self.config.admin_bootstrap;
        let is_new = || {
            let image = self.metadata.image();
            is_checked && image.topics.is_empty() && image.tier.phase() == Some(Phase::Claiming)
        };
        let until = Instant::now() + OWNERSHIP_CHECK_WITHIN;
        while is_new() && self.problems.first().is_none() && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
        }
        if is_new() && self.problems.has(Reason::PrefixInUse) {
            report_wait(
                "the log directory is new, but tier.url belongs to another cluster: mount its \
                 volume, restore it, or choose another prefix",
            );
            while is_new() {
                sleep(self.tick()).await;
            }
        }
    }

    /// The partitions that wait for records from the bucket.
    pub(super) fn partitions_catching_up(&self) -> usize {
        let online = self.replicas.online();
        online
            .iter()
            .filter(|it| it.state(ReplicaState::restores_in).is_some())
            .count()
    }
}
