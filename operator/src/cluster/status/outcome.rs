//! The results of the stages, from which the status is made.

use crate::{
    cluster::{
        model::{activity::Activity, obstacle::Obstacle},
        observe::objects::Observed,
        operate::features::Features,
        quorum::initial_voters::QuorumState,
        resources::apply::WriteError,
        upkeep::Upkeep,
    },
    crd::warnings::Warning,
};

/// The results of all stages of one reconciliation.
#[derive(Debug, Default)]
pub struct PassOutcome {
    /// The target number of brokers.
    pub replicas: usize,
    /// Whether objects were written.
    pub has_written: bool,
    /// The reasons why parts of the specification are not carried out, in the order of the stages.
    pub obstacles: Vec<Obstacle>,
    /// The likely mistakes. `None` if the stages that find them have not run.
    pub warnings: Option<Vec<Warning>>,
    /// Whether the brokers know their quorum.
    pub quorum: QuorumState,
    /// The current work on the brokers, if any.
    pub activity: Option<Activity>,
    /// The address or certificate that the brokers wait for, if any.
    pub awaited: Option<Activity>,
    /// Whether an upgrade is finalized.
    pub features: Features,
    /// The automatic work. `None` if its stage has not run.
    pub upkeep: Option<Upkeep>,
    /// The write of the plan that has failed, if any.
    pub failed_write: Option<WriteError>,
}

impl PassOutcome {
    /// The activity for the status. Work that is under way comes first. An awaited address or
    /// certificate comes before a roll that waits, because it is the reason for the wait.
    pub fn main_activity(&self) -> Option<&Activity> {
        let activity = self.activity.as_ref();
        let working = activity.filter(|it| it.is_silent);
        working.or(self.awaited.as_ref()).or(activity)
    }

    /// The outcome if the specification has a mistake: the cluster stays as it is.
    pub fn invalid(observed: &Observed, mistake: Obstacle) -> Self {
        Self {
            replicas: observed.replicas(),
            obstacles: vec![mistake],
            quorum: QuorumState {
                quorum: observed.quorum(),
                ..QuorumState::default()
            },
            ..Self::default()
        }
    }
}
