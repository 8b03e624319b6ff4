//! Resolves the resource type and name in a config request to a topic, a broker or a group.

use odradek_metadata::{ConfigResource, ResourceKind, decide::Refusal};
use odradek_protocol::{BrokerId, ErrorCode};

/// Kafka's resource type for the loggers of a broker.
pub(in crate::api) const BROKER_LOGGER: i8 = 8;

/// Kafka's resource type for a client metrics subscription.
pub(in crate::api) const CLIENT_METRICS: i8 = 16;

/// Returns the resource with this type and name. `node_id` is this broker's id. `is_known` decides
/// which broker ids a request may name.
pub(in crate::api) fn resolve(
    node_id: BrokerId,
    is_known: impl Fn(BrokerId) -> bool,
    resource_type: i8,
    name: &str,
) -> Result<ConfigResource, Refusal> {
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    match ResourceKind::from_code(resource_type) {
        Some(ResourceKind::Topic) => Ok(ConfigResource::topic(name)),
        Some(ResourceKind::Broker) if name.is_empty() => Ok(ConfigResource::all_brokers()),
        Some(ResourceKind::Broker) => match name.parse().map(BrokerId) {
            Ok(id) if is_known(id) => Ok(ConfigResource::broker(id)),
            Ok(id) => refuse(format!(
                "Unexpected broker id, expected {node_id} or an empty string, but received {id}."
            )),
            Err(_) => refuse(format!("Broker id must be an integer, but it is: {name}.")),
        },
        Some(ResourceKind::Group) => Ok(ConfigResource::group(name)),
        None if resource_type == BROKER_LOGGER => {
            refuse("To change a logger, send IncrementalAlterConfigs to its broker.".to_owned())
        }
        None if resource_type == CLIENT_METRICS => {
            refuse("This broker does not accept client metrics.".to_owned())
        }
        None => refuse(format!("Unknown resource type {resource_type}.")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_speaks_of_topics_of_groups_of_itself_and_of_all_brokers() {
        for (resource_type, name, expected) in [
            (2, "t", Some(ConfigResource::topic("t"))),
            (4, "", Some(ConfigResource::all_brokers())),
            (4, "7", Some(ConfigResource::broker(BrokerId(7)))),
            (4, "8", None),
            (4, "seven", None),
            (8, "7", None),
            (16, "m", None),
            (32, "g", Some(ConfigResource::group("g"))),
            (3, "t", None),
        ] {
            let me = BrokerId(7);
            let found = resolve(me, |id| id == me, resource_type, name);
            assert_eq!(found.ok(), expected, "{resource_type} {name}");
        }
    }
}
