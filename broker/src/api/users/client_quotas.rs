//! DescribeClientQuotas and AlterClientQuotas: the quotas in the metadata (KIP-546).

use odradek_metadata::decide::quotas::describe_quotas;
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse, EntryResult},
        describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
    },
};

use crate::api::{context::RequestContext, error_code};

/// Describes the quotas that the filter selects.
pub(in crate::api) async fn describe(
    ctx: &RequestContext,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    match describe_quotas(&ctx.services.metadata.image(), &request) {
        Ok(entries) => DescribeClientQuotasResponse {
            // Empty and not null, as in Kafka.
            error_message: Some(String::new()),
            entries: Some(entries),
            ..Default::default()
        },
        Err(refusal) => DescribeClientQuotasResponse {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..Default::default()
        },
    }
}

/// Sets and removes quotas. Each entity has its own result.
pub(in crate::api) async fn alter(
    ctx: &RequestContext,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let entities: Vec<_> = request.entries.iter().map(|it| it.entity.clone()).collect();
    let metadata = &ctx.services.metadata;
    let outcomes = metadata
        .alter_quotas(request.entries, request.validate_only)
        .await
        .unwrap_or_else(|error| vec![Err(error_code::of_change(&error)); entities.len()]);
    let changed = outcomes.iter().flatten().count();
    if 0 < changed && !request.validate_only {
        let principal = ctx.connection.principal();
        tracing::info!(%principal, entities = changed, "quotas were changed");
    }
    let entries = entities.into_iter().zip(outcomes).map(|(entity, outcome)| {
        let refusal = outcome.err();
        EntryResult {
            error_code: refusal.as_ref().map_or(ErrorCode::None, |it| it.code),
            error_message: refusal.map(|it| it.message),
            entity,
        }
    });
    AlterClientQuotasResponse {
        entries: entries.collect(),
        ..Default::default()
    }
}
