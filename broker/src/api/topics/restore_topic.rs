//! The field `restore` of CreateTopics: finds the source in the bucket, and creates the topic.

use odradek_metadata::decide::{Refusal, topic_restore};
use odradek_protocol::{
    ErrorCode,
    messages::{
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        topic_restore::{BackupAnswer, NewRestore, UNTIL},
    },
};

use crate::{
    api::{context::RequestContext, error_code, topic_log},
    tier::Wanted,
};

/// Starts the restore, and does not wait for it. `rest` is the request without that field.
pub(super) async fn handle(
    ctx: &RequestContext,
    restore: NewRestore,
    rest: &CreateTopicsRequest,
) -> CreateTopicsResponse {
    let started = if rest.validate_only || !rest.topics.is_empty() {
        let message = "A restore allows neither validate_only nor other topics.";
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    } else {
        start(ctx, restore).await
    };
    CreateTopicsResponse {
        restore: Some(started.unwrap_or_else(|it| BackupAnswer::refused(it.code, it.message))),
        ..Default::default()
    }
}

async fn start(ctx: &RequestContext, request: NewRestore) -> Result<BackupAnswer, Refusal> {
    let metadata = &ctx.services.metadata;
    let name = request.name.clone();
    if !topic_restore::check(&metadata.image(), &request)? {
        let until = request.configs.iter().find(|it| it.name == UNTIL);
        let invalid = |_| {
            Refusal::new(
                ErrorCode::InvalidConfig,
                format!("{UNTIL} must be a number."),
            )
        };
        let wanted = Wanted {
            topic: request.source.clone(),
            is_untiered: request.configs.iter().any(|it| {
                it.name == "remote.storage.enable" && it.value.trim().eq_ignore_ascii_case("false")
            }),
            until_ms: until
                .map(|it| it.value.parse())
                .transpose()
                .map_err(invalid)?,
        };
        let mut source = ctx.services.tier.find_source(wanted).await?;
        source.free_bytes = ctx.services.disks.free_bytes(&metadata.image()).await;
        let what = format!(
            "created from {} in checkpoint {}",
            source.topic.name, source.checkpoint
        );
        let started = metadata.restore_topic(request, source).await;
        started.map_err(|error| error_code::of_change(&error))?;
        topic_log::log_by_name(ctx, &name, what);
    }
    let image = metadata.image();
    let progress = image
        .topic(&name)
        .and_then(|it| topic_restore::progress(&image, it));
    Ok(BackupAnswer {
        restores: progress.into_iter().collect(),
        ..Default::default()
    })
}
