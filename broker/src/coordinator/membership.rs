//! The requests of classic members: join, sync, heartbeat, leave. Their group may be a classic
//! group or a consumer group.

use std::sync::Arc;

use odradek_coordinator::{
    consumer_group::Kind,
    group::{
        Claim, GroupError, JoinAnswer, JoinRefusal, JoinRequest, Leaver, SyncAnswer, SyncRequest,
        drop_repetition,
    },
};
use tokio::sync::oneshot;

use super::{
    Coordinator,
    group_offsets::tombstone,
    shard::{Shard, ShardState},
    state_log::StateLogError,
};

/// The result for each member in a LeaveGroup request.
pub(crate) type Departures = Vec<Result<(), GroupError>>;

impl Coordinator {
    /// A member joins its group. Resolves when the next generation begins, which may take as long
    /// as the longest rebalance timeout. Dropping the future does not undo anything.
    pub(crate) async fn join(&self, group: &str, request: JoinRequest) -> JoinAnswer {
        let member_id = Arc::<str>::from(&*request.member_id);
        let refused = |error| JoinRefusal {
            error,
            member_id: Arc::clone(&member_id),
        };
        let shard = self.shard_of_members(group).map_err(refused)?;
        self.shared.settings.check(&request)?;
        self.admit(request.memory_bytes()).map_err(refused)?;
        vacate(&shard, group).await.map_err(refused)?;
        let (answer, barrier) = {
            let mut state = shard.active().map_err(refused)?;
            let answer = begin_join(&shard, &mut state, group, request).map_err(refused)?;
            (answer, shard.barrier(&mut state, group))
        };
        barrier.passed().await.map_err(refused)?;
        let answer = answer.await;
        answer.unwrap_or_else(|_| Err(refused(GroupError::NotCoordinator)))
    }

    /// A member asks for its assignment. Resolves when the leader has sent it, which may take as
    /// long as the longest rebalance timeout. Dropping the future does not undo anything.
    pub(crate) async fn sync(&self, group: &str, request: SyncRequest) -> SyncAnswer {
        let shard = self.shard_of_members(group)?;
        self.admit(request.assignments.iter().map(|it| it.1.len()).sum())?;
        let begun = shard.active().and_then(|mut state| {
            let answer = begin_sync(&shard, &mut state, group, request)?;
            Ok((answer, shard.barrier(&mut state, group)))
        });
        // Clients do not repeat this request. `RebalanceInProgress` makes them rejoin.
        let rejoin = |error| match error {
            GroupError::Loading | GroupError::Busy => GroupError::RebalanceInProgress,
            error => error,
        };
        let (answer, barrier) = begun.map_err(rejoin)?;
        barrier.passed().await.map_err(rejoin)?;
        let answer = answer.await.unwrap_or(Err(GroupError::NotCoordinator))?;
        // The next coordinator may lack the loaded assignment.
        if shard.log().has_uncommitted_past() {
            commit_nothing(&shard, group).await?;
        }
        rule_out_dispute(&shard, group).await?;
        Ok(answer)
    }

    /// Handles a member's heartbeat.
    pub(crate) async fn heartbeat(&self, group: &str, claim: Claim<'_>) -> Result<(), GroupError> {
        let shard = self.shard_of_members(group)?;
        match shard.active() {
            Ok(mut state) => renew_session(&shard, &mut state, group, claim)?,
            // Accept the heartbeat while the shard loads. The member's session starts after
            // loading.
            Err(GroupError::Loading) => return Ok(()),
            Err(error) => return Err(error),
        }
        rule_out_dispute(&shard, group).await
    }

    /// Removes members from a group. Returns one result for each.
    pub(crate) fn leave(
        &self,
        group: &str,
        leavers: &[Leaver<'_>],
    ) -> Result<Departures, GroupError> {
        let shard = self.shard_of_members(group)?;
        let mut state = shard.active()?;
        if state.consumer_group(group).is_ok() {
            return shard.on_consumer_group(&mut state, group, |group, cx| {
                leavers
                    .iter()
                    .map(|it| group.classic_leave(*it, cx))
                    .collect()
            });
        }
        let left = shard.on_group(&mut state, group, |group, now, effects| {
            group.leave(leavers, now, effects)
        });
        Ok(left.unwrap_or_else(|| {
            let nobody = leavers.iter().map(|_| Err(GroupError::UnknownMember));
            nobody.collect()
        }))
    }

    /// The shard of a group, for a member's request. Such a request needs a non-empty group id.
    pub(super) fn shard_of_members(&self, group: &str) -> Result<Arc<Shard>, GroupError> {
        if group.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        self.shard_of(group)
    }
}

/// Must precede each answer that lets a member keep its partitions. An uncommitted record on
/// another replica may have given them away, and that replica can still win the election. Any
/// commit of this coordinator rules that record out.
pub(super) async fn rule_out_dispute(shard: &Shard, group: &str) -> Result<(), GroupError> {
    if shard.log().may_be_disputed() {
        commit_nothing(shard, group).await?;
    }
    Ok(())
}

/// Commits a tombstone that deletes nothing, and so all records before it.
async fn commit_nothing(shard: &Shard, group: &str) -> Result<(), StateLogError> {
    shard.log().append(vec![tombstone(group, "", 0)?]).await
}

fn renew_session(
    shard: &Arc<Shard>,
    state: &mut ShardState,
    group: &str,
    claim: Claim<'_>,
) -> Result<(), GroupError> {
    if state.consumer_group(group).is_ok() {
        let alive = shard.on_consumer_group(state, group, |it, cx| it.classic_heartbeat(claim, cx));
        // A group that is becoming classic starts all sessions anew.
        return alive.unwrap_or(Ok(()));
    }
    let alive = shard.on_group(state, group, |group, now, effects| {
        group.heartbeat(claim, now, effects)
    });
    alive.unwrap_or(Err(GroupError::UnknownMember))
}

/// Makes an empty consumer group classic. It keeps its offsets.
async fn vacate(shard: &Arc<Shard>, group: &str) -> Result<(), GroupError> {
    let barrier = shard.barrier(&mut *shard.active()?, group);
    barrier.passed().await?;
    let converted = {
        let mut state = shard.active()?;
        if !state
            .of_kind(group, Kind::Consumer)
            .is_ok_and(|it| it.is_empty())
        {
            return Ok(());
        }
        shard.make_classic(&mut state, group)?
    };
    Ok(converted.done().await?)
}

fn begin_join(
    shard: &Arc<Shard>,
    state: &mut ShardState,
    group: &str,
    mut request: JoinRequest,
) -> Result<oneshot::Receiver<JoinAnswer>, GroupError> {
    if state.consumer_group(group).is_ok() {
        drop_repetition(&mut request.protocols);
        return shard
            .on_consumer_group(state, group, |group, cx| answered(group.join(request, cx)));
    }
    // The client has a member id of a group that no longer exists.
    if !request.member_id.is_empty() && !state.groups.contains_key(group) {
        return Err(GroupError::UnknownMember);
    }
    state.get_or_create(group, shard.now());
    let (id, answer) = state.wait_for_join();
    request.id = id;
    let image = shard.metadata().image();
    let partitions = |topic: &str| image.topic(topic).map_or(0, |it| it.partitions.len());
    shard.on_group(state, group, |group, now, effects| {
        group.join(request, &partitions, now, effects);
    });
    Ok(answer)
}

fn begin_sync(
    shard: &Arc<Shard>,
    state: &mut ShardState,
    group: &str,
    mut request: SyncRequest,
) -> Result<oneshot::Receiver<SyncAnswer>, GroupError> {
    if state.consumer_group(group).is_ok() {
        return shard
            .on_consumer_group(state, group, |group, cx| answered(group.sync(&request, cx)));
    } else if !state.groups.contains_key(group) {
        return Err(GroupError::UnknownMember);
    }
    let (id, answer) = state.wait_for_sync();
    request.id = id;
    shard.on_group(state, group, |group, now, effects| {
        group.sync(request, now, effects);
    });
    Ok(answer)
}

/// An answer that waits for no other member.
fn answered<T>(answer: T) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    // The receiver is alive.
    let _ = sender.send(answer);
    receiver
}
