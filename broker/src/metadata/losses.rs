//! Tells the controller, wherever it is, of records that are [lost](odradek_metadata::loss) or
//! [deleted](odradek_metadata::log_start).

use std::time::Duration;

use odradek_metadata::{
    decide::Refusal,
    log_start::LogStartChange,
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
        let request = PartitionReports {
            losses,
            ..Default::default()
        };
        self.report(request).await
    }

    /// The same for log starts. Only the image shows which of them were accepted.
    pub(crate) async fn raise_log_starts(
        &self,
        log_starts: Vec<LogStartChange>,
    ) -> Result<(), ChangeError> {
        let request = PartitionReports {
            log_starts,
            ..Default::default()
        };
        self.report(request).await
    }

    async fn report(&self, request: PartitionReports) -> Result<(), ChangeError> {
        let leader = self.quorum().status().leader;
        if leader.is_some_and(|it| self.remote().is_me(it.node_id)) {
            return self.commit_reports(request).await;
        }
        let code = self.remote().report_partitions(&request).await?.error_code;
        if code.is_error() {
            return Err(Refusal::new(code, code.to_string()).into());
        }
        let _ = tokio::time::timeout(APPLIED_WITHIN, self.catch_up()).await;
        Ok(())
    }

    /// Commits the losses or the log starts, if this broker is the active controller.
    pub(crate) async fn commit_reports(
        &self,
        request: PartitionReports,
    ) -> Result<(), ChangeError> {
        if request.log_starts.is_empty() {
            let changes = request.losses;
            self.ask(|reply| Request::ChangeLosses { changes, reply })
                .await?;
        } else {
            let changes = request.log_starts;
            self.ask(|reply| Request::RaiseLogStarts { changes, reply })
                .await?;
        }
        Ok(())
    }
}
