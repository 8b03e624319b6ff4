//! Sends the changes of [losses](odradek_metadata::loss) to the controller, wherever it is.

use std::time::Duration;

use odradek_metadata::{
    decide::Refusal,
    loss::{LossChange, PartitionReports},
};

use super::{
    MetadataHandle,
    request::{ChangeError, Request},
};

/// The time limit for this broker to apply a change that is committed.
const APPLIED_WITHIN: Duration = Duration::from_secs(5);

impl MetadataHandle {
    /// Commits the changes in one entry. Returns when the image of this broker has them, or after a
    /// time limit.
    pub(crate) async fn change_losses(&self, losses: Vec<LossChange>) -> Result<(), ChangeError> {
        let leader = self.quorum().status().leader;
        if leader.is_some_and(|it| self.remote().is_me(it.node_id)) {
            return self.commit_losses(losses).await;
        }
        let request = PartitionReports {
            losses,
            ..Default::default()
        };
        let code = self.remote().report_partitions(&request).await?.error_code;
        if code.is_error() {
            return Err(Refusal::new(code, code.to_string()).into());
        }
        let _ = tokio::time::timeout(APPLIED_WITHIN, self.catch_up()).await;
        Ok(())
    }

    /// The same, if this broker is the active controller.
    pub(crate) async fn commit_losses(&self, changes: Vec<LossChange>) -> Result<(), ChangeError> {
        self.ask(|reply| Request::ChangeLosses { changes, reply })
            .await?;
        Ok(())
    }
}
