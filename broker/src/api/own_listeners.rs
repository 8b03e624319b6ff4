//! Finds changes to this broker's configuration, so that the broker can check its listeners
//! before it forwards the request.
//!
//! The controller does not have the configuration file of this broker, and would store the change.

use odradek_metadata::{ResourceKind, decide::alter_configs::Alteration};
use odradek_protocol::{
    ApiKey,
    messages::{
        alter_configs::AlterConfigsRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
    },
};

use super::{
    CloseConnection, Request, alter_configs, authorize, context::RequestContext,
    incremental_alter_configs,
};

/// The part of a request that changes this broker's configuration.
pub(super) fn alteration(
    ctx: &RequestContext,
    request: &Request,
) -> Result<Option<Alteration>, CloseConnection> {
    let me = ctx.services.config.node_id.to_string();
    let is_me = |kind, name: &str| kind == ResourceKind::Broker.code() && name == me;
    // The guard removes the resources that the client may not change.
    let asked = match request.api_key() {
        ApiKey::AlterConfigs => {
            let mut body: AlterConfigsRequest = request.decode_body()?;
            body.resources
                .retain(|it| is_me(it.resource_type, &it.resource_name));
            drop(authorize::guard(ctx, &mut body));
            body.resources.pop().map(|it| alter_configs::read(ctx, it))
        }
        ApiKey::IncrementalAlterConfigs => {
            let mut body: IncrementalAlterConfigsRequest = request.decode_body()?;
            body.resources
                .retain(|it| is_me(it.resource_type, &it.resource_name));
            drop(authorize::guard(ctx, &mut body));
            body.resources
                .pop()
                .map(|it| incremental_alter_configs::read(ctx, it))
        }
        _ => None,
    };
    let Some((Ok(resource), changes)) = asked else {
        return Ok(None);
    };
    Ok(Some(Alteration { resource, changes }))
}
