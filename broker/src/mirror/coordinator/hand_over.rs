//! The steps of a change of owner that need more than the metadata of both clusters: the last read
//! of a planned switch, and the evidence for accepting a claim.

use std::time::Duration;

use odradek_metadata::mirror::Change;
use odradek_protocol::messages::mirror::{MirrorProblem, MirrorStatus};
use tokio::time::sleep;
use uuid::Uuid;

use super::{
    access,
    context::Context,
    findings::problem,
    observation::StoredMirror,
    observe,
    ownership::{self, Claim, Takeovers},
};

/// A topic is watched for this long, if its end at the claim is not noted yet.
const WATCH_TIME: Duration = Duration::from_secs(1);

/// Reads the commits and the rules that the old owner accepted before its topics became copies.
pub(super) async fn finish_takeovers(
    ctx: &Context,
    stored: &StoredMirror,
    peers: &[MirrorStatus],
) -> Result<(), MirrorProblem> {
    let Takeovers { topic_ids, changes } = ownership::takeovers(stored, peers);
    if topic_ids.is_empty() {
        return Ok(());
    }
    let failed = |message: String| problem("OffsetsNotCopied", message);
    let groups = Box::pin(ctx.parts.groups.sync(&ctx.name))
        .await
        .map_err(failed)?;
    let rules = Box::pin(access::copy(ctx, &topic_ids)).await;
    if groups.is_complete() && rules.with_access {
        return ctx.commit_all(changes).await?.into_iter().collect();
    }
    let of_groups = groups.problems().into_iter().map(failed);
    of_groups.chain(rules.problems).next().map_or(Ok(()), Err)
}

/// Notes the ends of the topics that the source has claimed without seeing them.
pub(super) async fn note_claims(
    ctx: &Context,
    stored: &StoredMirror,
    peers: &[MirrorStatus],
) -> Result<(), MirrorProblem> {
    let mut claims = ownership::claims(stored, peers);
    claims.retain(|it| it.end.is_none());
    let noted = claims
        .iter()
        .zip(ends(ctx, &claims).await)
        .filter_map(|(claim, end)| {
            Some(Change::NoteClaim {
                mirror: ctx.name.clone(),
                topic_id: claim.topic.id,
                claimant: claim.claimant,
                end: end?,
            })
        });
    ctx.commit_all(noted.collect()).await?.into_iter().collect()
}

/// Why a recopy must not accept the source's claim on this topic.
pub(super) async fn obstacle(ctx: &Context, stored: &StoredMirror, topic: Uuid) -> Option<String> {
    if stored.image.mirrors.state(topic).is_mirrored() {
        return None;
    }
    let peers = match observe::peers(&ctx.source(stored), stored).await {
        Ok(peers) => peers,
        Err(problem) => return Some(format!("Nothing is deleted: {}.", problem.message)),
    };
    let mut claims = ownership::claims(stored, &peers);
    claims.iter().find(|it| it.topic.id == topic)?;
    if claims.iter().any(|it| it.end.is_none()) {
        let first = ends(ctx, &claims).await;
        for (claim, end) in claims.iter_mut().zip(first) {
            claim.end = claim.end.or(end);
        }
        sleep(WATCH_TIME).await;
    }
    ownership::obstacle(&claims, &ends(ctx, &claims).await)
}

async fn ends(ctx: &Context, claims: &[Claim<'_>]) -> Vec<Option<i64>> {
    let topics: Vec<_> = claims.iter().map(|it| it.topic).collect();
    Box::pin(ctx.parts.groups.summed_ends(&topics)).await
}
