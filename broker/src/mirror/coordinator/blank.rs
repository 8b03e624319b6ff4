//! Makes room for a copy whose name belongs to a topic that has never had a record, as one that an
//! operator or Terraform has created ahead of the mirror.
//!
//! **Invariant:** a topic is deleted only if it is fenced, and each leader has shown an empty log
//! in the epoch of that fence.

use std::{collections::BTreeMap, time::Duration};

use odradek_metadata::{TopicImage, mirror::Change};
use odradek_protocol::messages::{broker_document::MIRROR_BLANKS, mirror::MirrorProblem};
use tokio::time::sleep;
use uuid::Uuid;

use super::{
    context::Context,
    discovery::{BLANK_FENCE, replaceable},
    observation::{SourceTopics, Stored},
    observe,
};

/// The time for the leaders to enforce the fence, and to finish the appends before it.
const FENCE_TIME: Duration = Duration::from_millis(300);

/// The names of the topics that look blank. Lifts the fences that an earlier coordinator has left.
pub(super) async fn find(
    ctx: &Context,
    stored: &Stored,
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
    Ok(blank(ctx, &candidates)
        .await
        .iter()
        .map(|it| it.name.to_string())
        .collect())
}

/// Fences these topics. Returns the change that deletes each one that is still blank.
pub(super) async fn secure(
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
    let drops = blank(ctx, &topics).await.into_iter().map(|topic| {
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

async fn blank<'a>(ctx: &Context, topics: &[&'a TopicImage]) -> Vec<&'a TopicImage> {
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
