//! Takes replicas on this broker out of the in-sync set if they cannot take records, because the
//! disk is nearly full or the log is broken.
//!
//! Another replica then leads, and no commit waits for the resigned replica. The replica joins
//! again when it has caught up. [`resignation`] has the rules.

use std::{collections::BTreeMap, sync::Arc};

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode,
    messages::alter_partition::{AlterPartitionRequest, PartitionRequest, TopicRequest},
};
use odradek_replication::resignation;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    endpoints::ControllerEndpoint,
    isr::{RETRY_PAUSE, codes},
};
use crate::replica::replicas::Replicas;

/// Sends the resignations to the controller until `shutdown`.
pub(super) async fn run(
    replicas: &Replicas,
    controller: &dyn ControllerEndpoint,
    images: &watch::Receiver<Arc<MetadataImage>>,
    shutdown: &CancellationToken,
) {
    let carry = async {
        loop {
            replicas.services.resigning.has_work().await;
            let image = Arc::clone(&images.borrow());
            carry_all(replicas, controller, &image).await;
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = carry => {}
    }
}

/// Sends one request for all waiting partitions. If the controller does not accept a resignation,
/// the partition returns to the list.
async fn carry_all(
    replicas: &Replicas,
    controller: &dyn ControllerEndpoint,
    image: &MetadataImage,
) {
    let me = replicas.config.node_id;
    let mut resigning = replicas.services.resigning.take();
    let mut topics = BTreeMap::<Uuid, Vec<PartitionRequest>>::new();
    resigning.retain(|identity| {
        let log = replicas.resigning_log(&identity.topic, identity.index);
        let wanted = resignation::request(image, (identity.topic_id, identity.index), me, log);
        let is_needed = wanted.is_some();
        topics.entry(identity.topic_id).or_default().extend(wanted);
        is_needed
    });
    if resigning.is_empty() {
        return;
    }
    let open = resigning.iter();
    let open = open.filter_map(|it| replicas.replica_by_id(it.topic_id, it.index).ok());
    let led = open.filter(|it| it.is_leader()).collect();
    replicas.prepare_to_resign(led).await;
    let topics = topics
        .into_iter()
        .map(|(topic_id, partitions)| TopicRequest {
            topic_id,
            partitions,
        });
    let request = AlterPartitionRequest {
        broker_id: me.0,
        broker_epoch: replicas.broker_epoch(),
        topics: topics.collect(),
    };
    let answer = controller.alter_partitions(request).await;
    let codes = answer.map_or_else(|_| BTreeMap::new(), |response| codes(&response));
    let count = resigning.len();
    resigning.retain(|identity| {
        let code = codes.get(&(identity.topic_id, identity.index));
        code != Some(&ErrorCode::None)
    });
    if resigning.len() < count {
        let partitions = count - resigning.len();
        tracing::warn!(
            partitions,
            "replicas on this broker cannot store records, so they leave their in-sync sets"
        );
    }
    if !resigning.is_empty() {
        // The metadata has changed, or there is no controller at the moment.
        sleep(RETRY_PAUSE).await;
        for identity in resigning {
            replicas.services.resign(&identity);
        }
    }
}
