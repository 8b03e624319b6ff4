//! IncrementalAlterConfigs: changes single keys of topics, groups or this broker.

use odradek_metadata::decide::{
    Refusal,
    alter_configs::{Changes, Operation},
};
use odradek_protocol::{
    ErrorCode,
    messages::incremental_alter_configs::{
        AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig,
        IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    },
};

use super::alter_configs::{Asked, alter, resolve};
use crate::api::context::RequestContext;

/// Changes each resource independently, or only validates the changes.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut named = Vec::new();
    let mut asked = Vec::new();
    for resource in request.resources {
        named.push((resource.resource_type, resource.resource_name.clone()));
        asked.push(read(ctx, resource));
    }
    let outcomes = alter(ctx, asked, request.validate_only).await;
    let responses = named.into_iter().zip(outcomes).map(
        |((resource_type, resource_name), (error_code, error_message))| {
            AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
            }
        },
    );
    IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

/// Reads one resource of a request.
pub(in crate::api) fn read(ctx: &RequestContext, resource: AlterConfigsResource) -> Asked {
    let target = resolve(ctx, resource.resource_type, &resource.resource_name);
    match resource.configs.into_iter().map(operation).collect() {
        Ok(operations) => (target, Changes::Each(operations)),
        Err(refusal) => (Err(refusal), Changes::Each(Vec::new())),
    }
}

pub(in crate::api) fn operation(config: AlterableConfig) -> Result<(String, Operation), Refusal> {
    let operation = match config.config_operation {
        0 => Operation::Set(config.value),
        1 => Operation::Delete,
        2 => Operation::Append(config.value),
        3 => Operation::Subtract(config.value),
        unknown => {
            let message = format!("Unknown operation {unknown} for {}.", config.name);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
    };
    Ok((config.name, operation))
}
