//! Finds the controllers with DescribeCluster, because they do not serve Metadata (KIP-919).

use std::sync::Arc;

use odradek_connection::Address;
use odradek_protocol::{
    ErrorCode,
    messages::describe_cluster::{CONTROLLERS, DescribeClusterRequest},
};

use super::{
    Bootstrap, Cluster,
    image::{Broker, ClusterImage, Wanted},
};
use crate::error::Error;

impl Cluster {
    pub(crate) fn is_of_controllers(&self) -> bool {
        self.bootstrap == Bootstrap::Controllers
    }

    pub(super) async fn ask_controllers(
        &self,
        wanted: &Wanted,
    ) -> Result<Arc<ClusterImage>, Error> {
        if !matches!(wanted, Wanted::Named(topics) if topics.is_empty()) {
            let message = "Controllers do not list topics: connect to a broker.".to_owned();
            Error::check(
                "describe topics",
                ErrorCode::UnsupportedEndpointType,
                Some(message),
            )?;
        }
        let request = DescribeClusterRequest {
            endpoint_type: CONTROLLERS,
            ..Default::default()
        };
        let answer = self.call_any(&request).await?;
        Error::check(
            "find the controllers",
            answer.error_code,
            answer.error_message,
        )?;
        let controllers = answer.brokers.into_iter().filter_map(|it| {
            let id = it.broker_id;
            let rack = it.rack;
            let address = Address::new(it.host, u16::try_from(it.port).ok()?);
            Some((id, Broker { id, address, rack }))
        });
        let image = Arc::new(ClusterImage {
            cluster_id: Some(answer.cluster_id),
            controller_id: (0 <= answer.controller_id).then_some(answer.controller_id),
            brokers: controllers.collect(),
            ..ClusterImage::default()
        });
        self.image.store(Arc::clone(&image));
        Ok(image)
    }
}
