//! DescribeCluster: the brokers and the id of the cluster (KIP-700). On the controller listener it
//! lists the controllers instead (KIP-919).

use std::time::Duration;

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::{
        describe_cluster::{
            BROKERS, CONTROLLERS, DescribeClusterBroker, DescribeClusterRequest,
            DescribeClusterResponse,
        },
        topic_restore::BackupAnswer,
    },
};

use crate::{
    api::{
        authorize::authorized_operations,
        context::{RequestContext, Services},
        topics::reachability::controller_for_clients,
    },
    liveness::removals::votes,
    peer::directory,
};

/// A leader that was not heard for this time is not named, because clients would wait for it.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(1);

/// Describes the cluster, with the brokers' addresses for the listener that received the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    if let Some(query) = &request.mirrors {
        let answer = Box::pin(ctx.services.mirrors.coordinators.describe(query));
        return DescribeClusterResponse {
            mirrors: Some(answer.await),
            ..Default::default()
        };
    }
    if let Some(query) = request.backup {
        let answer = ctx.services.tier.describe_backup(query).await;
        return DescribeClusterResponse {
            backup: Some(answer.unwrap_or_else(|it| BackupAnswer::refused(it.code, it.message))),
            ..Default::default()
        };
    }
    if !ctx
        .services
        .config
        .listeners
        .is_for_clients(&ctx.connection.listener)
    {
        return controllers(&ctx.services, &request);
    }
    let image = ctx.services.metadata.image();
    let node_id = ctx.services.config.node_id;
    respond(&image, node_id, &ctx.connection.listener, &request)
}

/// The voters, and the running controller-only nodes without a vote.
fn controllers(services: &Services, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    if request.endpoint_type != CONTROLLERS {
        return wrong_endpoint(request.endpoint_type);
    }
    let image = services.metadata.image();
    let quorum = services.metadata.quorum().status();
    let listed = quorum.members.iter().filter(|it| {
        it.is_voter || (votes::serves(it, &image) && !image.is_active(BrokerId(it.key.node_id)))
    });
    let listed = listed.filter_map(|member| {
        let address = directory::address_of_member(member)?;
        Some(DescribeClusterBroker {
            broker_id: member.key.node_id,
            host: address.host,
            port: address.port.into(),
            ..Default::default()
        })
    });
    let voter = services.metadata.voter();
    let is_in_touch = voter.is_some_and(|it| it.view().is_in_touch(LEADER_SILENCE_MAX));
    DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: services.identity.cluster_id.to_string(),
        controller_id: quorum
            .leader
            .filter(|_| is_in_touch)
            .map_or(-1, |it| it.node_id),
        brokers: listed.collect(),
        cluster_authorized_operations: operations(request),
        ..Default::default()
    }
}

const fn operations(request: &DescribeClusterRequest) -> i32 {
    if request.include_cluster_authorized_operations {
        authorized_operations::OF_CLUSTER
    } else {
        authorized_operations::NOT_ASKED
    }
}

fn respond(
    image: &MetadataImage,
    node_id: BrokerId,
    listener: &str,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    if request.endpoint_type != BROKERS {
        return wrong_endpoint(request.endpoint_type);
    }
    let brokers = image.brokers.values().filter_map(|broker| {
        let endpoint = image.client_endpoint(broker, node_id, listener)?;
        Some(DescribeClusterBroker {
            broker_id: broker.id.0,
            host: endpoint.host.to_string(),
            port: endpoint.port.into(),
            rack: broker.rack.as_deref().map(str::to_owned),
            is_fenced: broker.fenced,
        })
    });
    DescribeClusterResponse {
        cluster_id: image.cluster_id.as_deref().unwrap_or_default().to_owned(),
        controller_id: controller_for_clients(image, node_id).0,
        brokers: brokers
            .filter(|broker| request.include_fenced_brokers || !broker.is_fenced)
            .collect(),
        cluster_authorized_operations: operations(request),
        ..Default::default()
    }
}

fn wrong_endpoint(endpoint_type: i8) -> DescribeClusterResponse {
    let (error_code, message) = if endpoint_type == CONTROLLERS {
        let message = "The request was sent to a broker, but asks for the controllers.";
        (ErrorCode::MismatchedEndpointType, message.to_owned())
    } else if endpoint_type == BROKERS {
        let message = "The request was sent to a controller, but asks for the brokers.";
        (ErrorCode::MismatchedEndpointType, message.to_owned())
    } else {
        let message = format!("Unsupported endpoint type {endpoint_type}.");
        (ErrorCode::UnsupportedEndpointType, message)
    };
    DescribeClusterResponse {
        error_code,
        error_message: Some(message),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::records::{BrokerEndpoint, ClusterIdRecord, RegisterBrokerRecord};

    use super::*;

    fn image() -> MetadataImage {
        let mut image = MetadataImage::default();
        let cluster_id = "cluster".to_owned();
        image
            .apply(
                ClusterIdRecord {
                    cluster_id,
                    ..Default::default()
                }
                .into(),
                1,
            )
            .unwrap();
        for (broker_id, listener, fenced) in [(1, "A", false), (2, "A", true), (3, "B", false)] {
            let host = format!("host-{broker_id}");
            let endpoint = BrokerEndpoint {
                listener: listener.to_owned(),
                host,
                port: if listener == "A" { 9092 } else { 9093 },
                security_protocol: 0,
            };
            let endpoints = vec![endpoint];
            let broker = RegisterBrokerRecord {
                broker_id,
                endpoints,
                fenced,
                ..Default::default()
            };
            image.apply(broker.into(), 1).unwrap();
        }
        image
    }

    fn ids(request: &DescribeClusterRequest) -> Vec<i32> {
        let response = respond(&image(), BrokerId(1), "A", request);
        assert_eq!(
            (&*response.cluster_id, response.controller_id),
            ("cluster", 1)
        );
        response
            .brokers
            .iter()
            .map(|broker| broker.broker_id)
            .collect()
    }

    #[test]
    fn brokers_are_those_with_the_listener_and_fenced_ones_only_when_asked() {
        let request = DescribeClusterRequest::default();
        assert_eq!(ids(&request), [1]);
        let request = DescribeClusterRequest {
            include_fenced_brokers: true,
            ..request
        };
        assert_eq!(ids(&request), [1, 2]);
    }

    #[test]
    fn other_endpoints_are_refused_by_kind() {
        for (endpoint_type, code) in [
            (CONTROLLERS, ErrorCode::MismatchedEndpointType),
            (9, ErrorCode::UnsupportedEndpointType),
        ] {
            let request = DescribeClusterRequest {
                endpoint_type,
                ..Default::default()
            };
            assert_eq!(
                respond(&image(), BrokerId(1), "A", &request).error_code,
                code
            );
        }
    }
}
