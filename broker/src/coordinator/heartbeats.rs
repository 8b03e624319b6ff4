//! The heartbeats of consumer groups and share groups.

use odradek_coordinator::{
    consumer_group::{Heartbeat, HeartbeatAnswer, JOIN, Kind, Matches, SUBSCRIPTION_BYTES_MAX},
    group::GroupError,
    pattern,
};
use odradek_metadata::MetadataImage;

use super::{Coordinator, membership::rule_out_dispute, shard::Shard};

impl Coordinator {
    /// Checks that the cluster serves this kind of group.
    pub(crate) fn serves(&self, kind: Kind) -> Result<(), GroupError> {
        let image = self.metadata.image();
        Err(GroupError::Disabled(match kind {
            Kind::Share if !image.has_share_groups() => "share groups need share.version 1",
            Kind::Consumer if !image.has_consumer_groups() => {
                "the consumer protocol needs group.version 1"
            }
            Kind::Consumer if !self.config.consumer_groups.enabled => {
                "group.coordinator.rebalance.protocols lacks consumer"
            }
            _ => return Ok(()),
        }))
    }

    /// Handles a heartbeat, and resolves when the log has the state behind the answer. Dropping the
    /// future does not undo anything.
    ///
    /// `rights` returns the test whether the member may describe a topic.
    pub(crate) async fn consumer_group_heartbeat<F: Fn(&str) -> bool>(
        &self,
        group: &str,
        kind: Kind,
        mut request: Heartbeat,
        rights: impl FnOnce() -> F,
    ) -> Result<HeartbeatAnswer, GroupError> {
        self.check_heartbeat(group, kind, &request)?;
        let shard = self.shard_of(group)?;
        let image = self.metadata.image();
        if let Some(pattern) = pattern_to_match(&shard, group, &request, &image)? {
            // This may take milliseconds, so the shard is not locked.
            let matching = pattern::select(&pattern, image.topics.names())?;
            if SUBSCRIPTION_BYTES_MAX < matching.iter().map(|it| it.len()).sum() {
                let why = "the names of its topics are longer than 512 KiB";
                return Err(GroupError::InvalidPattern(format!(
                    "`{pattern:.200}`: {why}"
                )));
            }
            let may_describe = rights();
            let (visible, hidden) = matching.into_iter().partition(|it| may_describe(it));
            request.matches = Some(Matches {
                pattern,
                applied_index: image.applied_index,
                visible,
                hidden,
            });
        }
        if JOIN <= request.epoch {
            self.admit(request.memory_bytes())?;
        }
        let (answer, barrier) = {
            let mut state = shard.active()?;
            if request.epoch == JOIN {
                let made = shard.make_consumer_group(&mut state, group, kind);
                if let (Err(GroupError::Busy), Some(instance)) = (&made, &request.instance_id) {
                    shard.on_group(&mut state, group, |it, now, effects| {
                        it.stop_waiting_for(instance, now, effects);
                    });
                }
                made?;
            }
            match state.of_kind(group, kind) {
                // The group has converted or expired without this member. Clients join again after
                // this error, and give up after one about the group.
                Err(_) if JOIN < request.epoch => return Err(GroupError::UnknownMember),
                found => found?,
            };
            let answer =
                shard.on_consumer_group(&mut state, group, |it, cx| it.heartbeat(request, cx))?;
            (answer, shard.barrier(&mut state, group))
        };
        barrier.passed().await?;
        // The next coordinator may lack the loaded assignment. The session is renewed all the same.
        if shard.log().has_uncommitted_past() {
            return Err(GroupError::Loading);
        }
        let answer = answer?;
        rule_out_dispute(&shard, group).await?;
        Ok(answer)
    }

    fn check_heartbeat(
        &self,
        group: &str,
        kind: Kind,
        request: &Heartbeat,
    ) -> Result<(), GroupError> {
        self.serves(kind)?;
        if group.trim().is_empty() {
            return Err(GroupError::InvalidRequest("the group id is empty"));
        }
        request.check(kind)?;
        let assignors = &self.config.consumer_groups.assignors;
        if request
            .assignor
            .as_ref()
            .is_some_and(|it| !assignors.contains(it))
        {
            return Err(GroupError::UnknownAssignor(assignors.join(", ")));
        }
        Ok(())
    }
}

/// The member's pattern, if it is new, or if topics or ACLs may have changed.
fn pattern_to_match(
    shard: &Shard,
    group: &str,
    request: &Heartbeat,
    image: &MetadataImage,
) -> Result<Option<String>, GroupError> {
    let mut state = shard.active()?;
    let pattern = match &request.pattern {
        _ if request.epoch < JOIN => None,
        None if request.epoch != JOIN => {
            let group = state.consumer_group(group).ok();
            group.and_then(|it| it.outdated_pattern(&request.member_id, image.applied_index))
        }
        sent => sent.as_ref(),
    };
    Ok(pattern.filter(|it| !it.is_empty()).cloned())
}
