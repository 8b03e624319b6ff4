//! Carries out the stored plan of a rebalance, one step in each reconciliation.
//!
//! Invariant: the status has the plan before the brokers get any of it, and stays in the phase
//! `Moving` until the throttle is removed. So a killed operator leaves nothing behind.

use std::{collections::BTreeSet, time::Duration};

use odradek_client::Error;

use super::progress::{Progress, partition_of};
use crate::{
    brokers::Brokers,
    cluster::{input::StageInput, operate::reassignments},
    crd::auto_rebalance::{PlannedMove, RebalanceStatus},
};

/// Partitions grow while a plan is carried out. The plan ends when a receiving disk is this full.
const DISK_PERCENT_MAX: i32 = 90;

/// The time in which every healthy broker learns of a change of the metadata.
const METADATA_LAG: Duration = Duration::from_secs(1);

/// The result of one step.
#[derive(Debug)]
pub(super) struct Stepped {
    /// The reassignments that are left. `None` if the rebalance is over.
    pub(super) plan: Option<Vec<PlannedMove>>,
    /// Why this step has given up moves.
    pub(super) interruption: Option<String>,
}

/// Takes the next step. With a reason to `stop`, it cancels the reassignments instead.
pub(super) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
    status: &RebalanceStatus,
    stop: Option<&str>,
) -> Result<Stepped, Error> {
    let execution = Execution {
        input,
        brokers: &input.context.brokers,
        bootstrap: input.cluster.names.bootstrap_host(),
        status,
    };
    let mut progress = execution.progress().await?;
    let stop = match stop {
        Some(reason) => Some(reason.to_owned()),
        None => execution.full_disk(&progress).await,
    };
    let interruption = if stop.is_some() {
        execution.cancel(&mut progress).await?;
        stop
    } else {
        execution.advance(&mut progress).await?
    };
    // The throttle is one setting for all reassignments, so it stays until the last has ended.
    let is_shared = progress.foreign.is_some() || reassignments::is_task_throttled(input.observed);
    let plan = progress.into_plan();
    let is_over = plan.is_empty() && !(status.throttled && is_shared);
    if is_over {
        execution.throttle(false).await?;
    }
    Ok(Stepped {
        plan: (!is_over).then_some(plan),
        interruption: interruption.filter(|_| !status.plan.is_empty()),
    })
}

struct Execution<'a, B> {
    input: &'a StageInput<'a, B>,
    brokers: &'a B,
    bootstrap: String,
    status: &'a RebalanceStatus,
}

impl<B: Brokers> Execution<'_, B> {
    /// An unexpected partition is read twice, because the answering broker may be behind.
    async fn progress(&self) -> Result<Progress, Error> {
        let read = || self.brokers.read(&self.bootstrap, &[]);
        let progress = Progress::new(&self.status.plan, &read().await?);
        if progress.changed.is_none() {
            return Ok(progress);
        }
        tokio::time::sleep(METADATA_LAG).await;
        Ok(Progress::new(&self.status.plan, &read().await?))
    }

    async fn full_disk(&self, progress: &Progress) -> Option<String> {
        let left = progress.running.iter().chain(&progress.pending);
        let receiving: BTreeSet<i32> = left.flat_map(PlannedMove::new_brokers).collect();
        let receiving = Vec::from_iter(receiving);
        let disks = self.brokers.file_systems(&self.bootstrap, &receiving).await;
        let (id, _) = disks
            .iter()
            .find(|(_, it)| it.is_filled_to(DISK_PERCENT_MAX))?;
        Some(format!(
            "the disk of broker {id} is {DISK_PERCENT_MAX} % full"
        ))
    }

    async fn cancel(&self, progress: &mut Progress) -> Result<(), Error> {
        progress.pending.clear();
        let running: BTreeSet<_> = progress
            .running
            .drain(..)
            .map(|it| partition_of(&it))
            .collect();
        if running.is_empty() {
            return Ok(());
        }
        self.brokers.cancel_moves(&self.bootstrap, running).await
    }

    /// Elects new leaders, and begins the next moves. Returns why the pending ones are given up.
    async fn advance(&self, progress: &mut Progress) -> Result<Option<String>, Error> {
        let mut interruption = None;
        if !progress.elections.is_empty() {
            match self
                .brokers
                .elect(&self.bootstrap, progress.elections.clone())
                .await
            {
                Err(error) if error.code().is_some() => interruption = Some(error.to_string()),
                other => other?,
            }
        }
        let foreign = progress
            .foreign
            .as_ref()
            .filter(|_| !progress.pending.is_empty());
        if let Some(at) = progress.changed.as_ref().or(foreign) {
            interruption = Some(format!("somebody else has changed the replicas of {at}"));
        }
        if interruption.is_none() && progress.foreign.is_none() {
            self.throttle(true).await?;
            interruption = self.begin_next(progress).await?;
        }
        if interruption.is_some() {
            progress.pending.retain(|it| it.started);
        }
        Ok(interruption)
    }

    /// Returns a refusal of the brokers.
    async fn begin_next(&self, progress: &mut Progress) -> Result<Option<String>, Error> {
        let next = progress.next();
        if next.is_empty() {
            return Ok(None);
        }
        // A reassignment whose answer is an error may have begun all the same. The next step finds
        // out.
        for planned in &mut progress.pending {
            planned.started = next.contains_key(&partition_of(planned));
        }
        let mut refused = self.brokers.move_partitions(&self.bootstrap, next).await?;
        Ok(refused
            .pop_first()
            .map(|(at, why)| reassignments::refusal(&at, &why).message))
    }

    async fn throttle(&self, is_moving: bool) -> Result<(), Error> {
        if !self.status.throttled {
            return Ok(());
        }
        let StageInput {
            context,
            resource,
            cluster,
            ..
        } = *self.input;
        reassignments::throttle(context, resource, &cluster.names, is_moving).await
    }
}
