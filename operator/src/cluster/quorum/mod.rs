//! The metadata quorum of a cluster.
//!
//! - [`initial_voters`]: chooses the first voters
//! - `bootstrap`: tells new brokers their cluster, and also brokers that have lost their disks
//! - `membership`: adds and removes voters

pub(crate) mod bootstrap;
pub mod initial_voters;
pub(crate) mod membership;

use self::{bootstrap::Bootstrap, initial_voters::QuorumState};
use super::{input::StageInput, model::obstacle::Obstacle, resources::apply::WriteError};
use crate::brokers::Brokers;

/// Forms the quorum of a new cluster, lets starting brokers join, and adds or removes one voter.
pub(crate) async fn step<B: Brokers>(
    input: &StageInput<'_, B>,
) -> Result<(QuorumState, Vec<Obstacle>), WriteError> {
    let StageInput {
        context,
        resource,
        cluster,
        observed,
        replicas,
    } = *input;
    let mut state = initial_voters::establish(context, resource, cluster, observed).await?;
    let (Some(quorum), None) = (&state.quorum, &state.waiting) else {
        let obstacles = Vec::from_iter(state.refusal.take());
        return Ok((state, obstacles));
    };
    let bootstrap = Bootstrap {
        context,
        resource,
        cluster,
        observed,
        replicas,
        quorum,
    };
    let (waiting, mut obstacles) = bootstrap.all().await?;
    obstacles.extend(membership::balance(input, quorum).await);
    state.waiting = waiting;
    Ok((state, obstacles))
}
