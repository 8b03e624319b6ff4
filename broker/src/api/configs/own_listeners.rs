//! Finds changes to the configuration of brokers, so that this broker can check the listeners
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

use super::{alter_configs, incremental_alter_configs};
use crate::api::{CloseConnection, Request, authorize, context::RequestContext};

/// The parts of a request that change the configuration of single brokers.
pub(in crate::api) fn alterations(
    ctx: &RequestContext,
    request: &Request,
) -> Result<Vec<Alteration>, CloseConnection> {
    let is_broker = |kind, name: &str| kind == ResourceKind::Broker.code() && !name.is_empty();
    // The guard removes the resources that the client may not change.
    let asked = match request.api() {
        ApiKey::AlterConfigs => {
            let mut body: AlterConfigsRequest = request.decode_body()?;
            body.resources
                .retain(|it| is_broker(it.resource_type, &it.resource_name));
            drop(authorize::guard(ctx, &mut body));
            body.resources
                .into_iter()
                .map(|it| alter_configs::read(ctx, it))
                .collect()
        }
        ApiKey::IncrementalAlterConfigs => {
            let mut body: IncrementalAlterConfigsRequest = request.decode_body()?;
            body.resources
                .retain(|it| is_broker(it.resource_type, &it.resource_name));
            drop(authorize::guard(ctx, &mut body));
            body.resources
                .into_iter()
                .map(|it| incremental_alter_configs::read(ctx, it))
                .collect()
        }
        _ => Vec::new(),
    };
    let known = asked.into_iter().filter_map(|(resource, changes)| {
        let resource = resource.ok()?;
        Some(Alteration { resource, changes })
    });
    Ok(known.collect())
}
