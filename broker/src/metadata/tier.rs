//! The requests about the bucket: asking the controller, and its decisions.

use std::{sync::Arc, time::Duration};

use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal,
        tier::{claim::ClaimChange, restore::Backup},
        topic_restore::Source,
    },
};
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_tier::{AlterTierRequest, AlterTierResponse},
        topic_restore::NewRestore,
    },
};

use super::{
    MetadataHandle,
    request::{ChangeError, Request, TierRequest},
};

/// The time limit for this broker to apply a change that is committed.
const APPLIED_WITHIN: Duration = Duration::from_secs(15);

impl MetadataHandle {
    /// Commits the changes of this broker, wherever the controller is. Returns when the partitions
    /// of this broker have them, or after a time limit.
    pub(crate) async fn report_to_tier(
        &self,
        request: AlterTierRequest,
    ) -> Result<AlterTierResponse, ChangeError> {
        let response = if self.is_active_controller() {
            self.alter_tier(request).await?
        } else if self
            .quorum()
            .status()
            .leader
            .is_some_and(|it| self.remote().is_me(it.node_id))
        {
            // No other controller would end a request that this broker has sent to itself.
            return Err(
                Refusal::new(ErrorCode::NotController, "the controller is not active yet").into(),
            );
        } else {
            self.remote().alter_tier(&request).await?
        };
        if response.error_code.is_error() {
            let code = response.error_code;
            return Err(Refusal::new(code, code.to_string()).into());
        }
        self.wait_until_acted(response.index as u64, APPLIED_WITHIN)
            .await;
        Ok(response)
    }

    /// Adds sentences to the report of the restore, if this cluster has one.
    pub(crate) async fn report_losses(&self, notes: Vec<String>) -> Result<(), ChangeError> {
        let image = self.image();
        if let Some(bucket) = image.tier.bucket().filter(|it| it.restore.is_some()) {
            let claim = bucket.claim;
            let request = AlterTierRequest {
                claim,
                notes,
                ..Default::default()
            };
            self.report_to_tier(request).await?;
        }
        Ok(())
    }

    /// Commits the changes of a leader, if this broker is the active controller.
    pub(crate) async fn alter_tier(
        &self,
        request: AlterTierRequest,
    ) -> Result<AlterTierResponse, ChangeError> {
        let request = |reply| Request::Tier(TierRequest::Alter { request, reply });
        let (response, index) = self.ask(request).await?;
        let index = index as i64;
        Ok(AlterTierResponse { index, ..response })
    }

    /// Commits a step of the claim, if this broker is the active controller. Returns the image
    /// after it.
    pub(crate) async fn change_claim(
        &self,
        change: ClaimChange,
    ) -> Result<Arc<MetadataImage>, ChangeError> {
        let request = |reply| Request::Tier(TierRequest::Claim { change, reply });
        self.ask(request).await?.0?;
        Ok(self.image())
    }

    /// Creates a topic that its leaders fill from `source`, if this broker is the active
    /// controller.
    pub(crate) async fn restore_topic(
        &self,
        request: NewRestore,
        source: Source,
    ) -> Result<(), ChangeError> {
        let source = Box::new(source);
        let request = |reply| {
            Request::Tier(TierRequest::RestoreTopic {
                request,
                source,
                reply,
            })
        };
        Ok(self.ask(request).await?.0?)
    }

    /// Commits the next entry of a restore, if this broker is the active controller.
    pub(crate) async fn restore_next(&self, backup: Arc<Backup>) -> Result<(), ChangeError> {
        let request = |reply| Request::Tier(TierRequest::Restore { backup, reply });
        Ok(self.ask(request).await?.0?)
    }
}
