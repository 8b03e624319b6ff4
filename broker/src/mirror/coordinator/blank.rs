//! Lets a mirror replace a *blank* local topic: one that has a source topic's name, but has never
//! had a record. Terraform or an operator often creates such topics before the mirror starts.
//!
//! The topic is first *fenced* (made read-only), so that no record can arrive between the check and
//! the deletion.
//!
//! **Invariant:** a topic is deleted only if it is fenced, and each partition leader has reported
//! an empty log in the leader epoch of that fence.

use std::{collections::BTreeMap, time::Duration};

use odradek_metadata::{TopicImage, mirror::Change};
use odradek_protocol::messages::{broker_document::MIRROR_BLANKS, mirror::MirrorProblem};
use tokio::time::sleep;
use uuid::Uuid;

use super::{
    context::Context,
    discovery::{BLANK_FENCE, replaceable},
    observation::{SourceTopics, StoredMirror},
    observe,
};

/// The time for the leaders to enforce the fence, and to finish the appends before it.
const FENCE_TIME: Duration = Duration::from_millis(300);

/// The names of the replaceable topics whose logs are empty now. Also removes the fences that an
/// earlier coordinator has left.
pub(super) async fn find(
    ctx: &Context,
    stored: &StoredMirror,
    found: &SourceTopics,
) -> Result<Vec<String>, MirrorProblem> {
    let candidates: Vec<_> = found
        .keys()
        .filter_map(|name| replaceable(stored, found, name))
        .collect();
    let fenced = candidates.iter().filter(|it| {
        stored
            .image
            .mirrors
            .topic(it.id)
            .is_some_and(|it| it.fenced_by == BLANK_FENCE)
    });
    let fenced: Vec<_> = fenced.map(|it| unfence(it.id)).collect();
    if !fenced.is_empty() {
        ctx.commit_all(fenced).await?;
    }
    Ok(filter_blank(ctx, &candidates)
        .await
        .iter()
        .map(|it| it.name.to_string())
        .collect())
}

/// Fences these topics. Returns the deletion of each one that is still blank, and unfences the
/// rest.
pub(super) async fn prepare_deletion(
    ctx: &Context,
    ids: &[Uuid],
) -> Result<BTreeMap<Uuid, Change>, MirrorProblem> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    let fence = |id: &Uuid| Change::Fence {
        topic_ids: vec![*id],
        cluster_id: BLANK_FENCE.to_owned(),
    };
    ctx.commit_all(ids.iter().map(fence).collect()).await?;
    sleep(FENCE_TIME).await;
    let image = ctx.parts.metadata.image();
    let topics: Vec<_> = ids
        .iter()
        .filter_map(|id| image.topic_by_id(*id).map(AsRef::as_ref))
        .collect();
    let drops = filter_blank(ctx, &topics).await.into_iter().map(|topic| {
        let leader_epochs = topic
            .partitions
            .iter()
            .map(|it| it.leader_epoch.0)
            .collect();
        (
            topic.id,
            Change::DropBlank {
                topic_id: topic.id,
                leader_epochs,
            },
        )
    });
    let drops: BTreeMap<_, _> = drops.collect();
    let used = ids.iter().filter(|it| !drops.contains_key(it));
    ctx.commit_all(used.copied().map(unfence).collect()).await?;
    Ok(drops)
}

fn unfence(id: Uuid) -> Change {
    Change::Unfence {
        topic_ids: vec![id],
        cluster_id: BLANK_FENCE.to_owned(),
    }
}

/// The topics whose leaders all report an empty log in the current leader epoch.
async fn filter_blank<'a>(ctx: &Context, topics: &[&'a TopicImage]) -> Vec<&'a TopicImage> {
    let reports = observe::reports_of(ctx, MIRROR_BLANKS, topics).await;
    let is_blank = |topic: &&TopicImage| {
        (0..).zip(&topic.partitions).all(|(index, state)| {
            reports
                .get(&(topic.id, index))
                .is_some_and(|it| it.leader_epoch == state.leader_epoch.0)
        })
    };
    topics.iter().copied().filter(is_blank).collect()
}
