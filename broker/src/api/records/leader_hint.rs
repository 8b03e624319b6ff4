//! Leader hints: an error response names the current leader, which saves the client a Metadata
//! request (KIP-951).

use std::{collections::BTreeMap, sync::Arc};

use odradek_metadata::{MetadataImage, TopicImage};
use odradek_protocol::{
    BrokerId,
    messages::leader_hint::{LeaderIdAndEpoch, NodeEndpoint},
};
use uuid::Uuid;

use crate::api::context::RequestContext;

/// The leader hints of one response, and the endpoints of the brokers that they name.
#[derive(Debug)]
pub(in crate::api) struct LeaderHints<'a> {
    ctx: &'a RequestContext,
    image: Arc<MetadataImage>,
    endpoints: BTreeMap<BrokerId, NodeEndpoint>,
}

impl<'a> LeaderHints<'a> {
    /// Starts without hints. Uses the newest image, because the client's metadata is out of date.
    pub(in crate::api) fn new(ctx: &'a RequestContext) -> Self {
        Self {
            ctx,
            image: ctx.services.metadata.image(),
            endpoints: BTreeMap::new(),
        }
    }

    /// The leader of a partition, or the default value if it is unknown.
    pub(in crate::api) fn leader(&mut self, topic: &str, index: i32) -> LeaderIdAndEpoch {
        let image = Arc::clone(&self.image);
        self.leader_in(image.topic(topic), index)
    }

    /// Like [`Self::leader`], for a topic that is named by its id.
    pub(in crate::api) fn leader_by_id(&mut self, topic_id: Uuid, index: i32) -> LeaderIdAndEpoch {
        let image = Arc::clone(&self.image);
        self.leader_in(image.topic_by_id(topic_id), index)
    }

    fn leader_in(&mut self, topic: Option<&Arc<TopicImage>>, index: i32) -> LeaderIdAndEpoch {
        let Some(partition) = topic.and_then(|topic| topic.partition(index)) else {
            return LeaderIdAndEpoch::default();
        };
        let leader = partition.leader.and_then(|id| self.image.brokers.get(&id));
        let me = self.ctx.services.config.node_id;
        let listener = &self.ctx.connection.listener;
        let endpoint = leader.and_then(|it| self.image.client_endpoint(it, me, listener));
        if let (Some(broker), Some(endpoint)) = (leader, endpoint) {
            self.endpoints
                .entry(broker.id)
                .or_insert_with(|| NodeEndpoint {
                    node_id: broker.id.0,
                    host: endpoint.host.to_string(),
                    port: i32::from(endpoint.port),
                    rack: broker.rack.as_deref().map(str::to_owned),
                });
        }
        LeaderIdAndEpoch {
            leader_id: BrokerId::to_wire(partition.leader),
            leader_epoch: partition.leader_epoch.0,
        }
    }

    /// The endpoints of the leaders in the hints.
    pub(in crate::api) fn into_endpoints(self) -> Vec<NodeEndpoint> {
        self.endpoints.into_values().collect()
    }
}
