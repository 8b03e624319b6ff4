//! Reads the ACLs (DescribeAcls) and the broker configs (DescribeConfigs) of one broker in a
//! mirror's source cluster.

use odradek_connection::Connection;
use odradek_metadata::ResourceKind;
use odradek_protocol::{
    ErrorCode,
    acl::ANY,
    messages::{
        create_acls::AclCreation,
        describe_acls::DescribeAclsRequest,
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        mirror::MirrorProblem,
    },
};

use super::findings::{check, unanswered};

/// These configs of one broker of the source, or all; `None` if it does not show them.
pub(super) async fn broker_configs(
    connection: &Connection,
    broker: i32,
    keys: Option<&[&str]>,
) -> Result<Option<Vec<(String, String)>>, MirrorProblem> {
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::Broker.code(),
        resource_name: broker.to_string(),
        configuration_keys: keys.map(|it| it.iter().map(ToString::to_string).collect()),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    let result = connection
        .call(&request)
        .await
        .map_err(unanswered)?
        .results
        .pop();
    let configs = result
        .filter(|it| !it.error_code.is_error())
        .map(|it| it.configs.into_iter());
    Ok(configs.map(|all| {
        all.map(|it| (it.name, it.value.unwrap_or_default()))
            .collect()
    }))
}

/// Matches every ACL.
pub(super) fn any_acl() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    }
}

/// The ACLs that one broker of the source enforces; `None` if it has no authorizer.
pub(super) async fn acls(
    broker: &Connection,
    filter: &DescribeAclsRequest,
) -> Result<Option<Vec<AclCreation>>, MirrorProblem> {
    let response = broker.call(filter).await.map_err(unanswered)?;
    if response.error_code == ErrorCode::SecurityDisabled {
        return Ok(None);
    }
    check(response.error_code, "read ACLs", "Describe on the cluster")?;
    let all = response.resources.into_iter().flat_map(|resource| {
        resource.acls.into_iter().map(move |acl| AclCreation {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            resource_pattern_type: resource.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
        })
    });
    Ok(Some(all.collect()))
}
