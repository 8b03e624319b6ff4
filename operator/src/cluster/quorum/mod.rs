//! The metadata quorum of a cluster.
//!
//! - [`initial_voters`]: chooses the first voters
//! - `bootstrap`: tells new brokers their cluster, and also brokers that have lost their disks
//! - `membership`: adds and removes voters
//! - `record`: reads the present voters, and stores them
//! - `reset`: starts an ephemeral cluster anew after the loss of its quorum
//! - `roles`: finds the brokers that must restart for another role

pub(crate) mod bootstrap;
pub mod initial_voters;
pub(crate) mod membership;
mod record;
mod reset;
pub(crate) mod roles;

pub(crate) use self::record::survey;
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
    } = *input;
    if let waiting @ Some(_) = reset::step(input).await? {
        return Ok((
            QuorumState {
                waiting,
                ..QuorumState::default()
            },
            Vec::new(),
        ));
    }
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
        quorum,
    };
    let (waiting, mut obstacles) = bootstrap.all().await?;
    let change = match record::store(input).await? {
        Some(wait) => Some(wait),
        None => membership::balance(input).await,
    };
    obstacles.extend(change);
    state.waiting = waiting;
    Ok((state, obstacles))
}
