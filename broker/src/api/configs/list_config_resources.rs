//! ListConfigResources: the resources whose configuration this broker can describe (KIP-1142).
//!
//! A group is listed if it sets a key. Client metrics have no configuration here.

use odradek_metadata::{MetadataImage, ResourceKind};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::list_config_resources::{
        ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
    },
};

use super::config_resource::{BROKER_LOGGER, CLIENT_METRICS};
use crate::api::context::RequestContext;

/// The first version that can ask for other resource types than client metrics.
const KINDS_VERSION: i16 = 1;

/// Lists the resources of the requested types. Returns an error if a type is unknown.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    if ctx.api_version < KINDS_VERSION {
        return ListConfigResourcesResponse::default();
    }
    let services = &ctx.services;
    let image = services.metadata.image();
    let listed = list(&image, services.config.node_id, &request.resource_types);
    match listed {
        Some(config_resources) => ListConfigResourcesResponse {
            config_resources,
            ..Default::default()
        },
        None => ListConfigResourcesResponse {
            error_code: ErrorCode::UnsupportedVersion,
            ..Default::default()
        },
    }
}

fn list(image: &MetadataImage, node_id: BrokerId, kinds: &[i8]) -> Option<Vec<ConfigResource>> {
    let is_known = |kind: &i8| {
        ResourceKind::from_code(*kind).is_some() || [BROKER_LOGGER, CLIENT_METRICS].contains(kind)
    };
    if !kinds.iter().all(is_known) {
        return None;
    }
    let resource = |kind: ResourceKind, resource_name: String| ConfigResource {
        resource_name,
        resource_type: kind.code(),
    };
    let is_wanted = |kind: ResourceKind| kinds.is_empty() || kinds.contains(&kind.code());
    let mut listed = Vec::new();
    if is_wanted(ResourceKind::Topic) {
        let topics = image.topics.iter();
        listed.extend(topics.map(|topic| resource(ResourceKind::Topic, topic.name.to_string())));
    }
    if is_wanted(ResourceKind::Broker) {
        listed.push(resource(ResourceKind::Broker, node_id.to_string()));
    }
    if kinds.is_empty() || kinds.contains(&BROKER_LOGGER) {
        listed.push(ConfigResource {
            resource_name: node_id.to_string(),
            resource_type: BROKER_LOGGER,
        });
    }
    if is_wanted(ResourceKind::Group) {
        let groups = image.configs.of_kind(ResourceKind::Group);
        listed.extend(groups.map(|(group, _)| resource(group.kind, group.name.to_string())));
    }
    Some(listed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_metadata::records::TopicRecord;
    use uuid::Uuid;

    use super::*;

    fn listed(kinds: &[i8]) -> Option<Vec<(i8, String)>> {
        let mut image = MetadataImage::default();
        let topic = TopicRecord {
            name: "t".to_owned(),
            topic_id: Uuid::from_u128(1),
        };
        image.apply(topic.into(), 1).unwrap();
        let resources = list(&image, BrokerId(7), kinds)?.into_iter();
        let each = resources.map(|resource| (resource.resource_type, resource.resource_name));
        Some(each.collect())
    }

    #[test]
    fn topics_and_this_broker_are_listed_and_of_other_kinds_nothing() {
        let topic = (2, "t".to_owned());
        let broker = (4, "7".to_owned());
        let loggers = (8, "7".to_owned());
        assert_eq!(
            listed(&[]),
            Some(vec![topic.clone(), broker.clone(), loggers.clone()])
        );
        assert_eq!(listed(&[2]), Some(vec![topic]));
        assert_eq!(listed(&[4, 16]), Some(vec![broker]));
        assert_eq!(listed(&[8, 16, 32]), Some(vec![loggers]));
    }

    #[test]
    fn a_kind_that_is_not_known_is_refused() {
        assert_eq!(listed(&[2, 3]), None);
        assert_eq!(listed(&[0]), None);
    }
}
