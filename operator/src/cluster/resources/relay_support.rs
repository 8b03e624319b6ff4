//! Holds a new `spec.relayBucket` back until the brokers support it: an older broker does not start
//! with `tier.relay.url`.
//!
//! Invariant: the rest of the specification is carried out meanwhile, because the remedy is an
//! upgrade. A relay bucket that the pods already get is never held back.

use kube::ResourceExt;

use super::revision;
use crate::{
    brokers::Brokers,
    cluster::{
        model::{names::Names, obstacle::Obstacle},
        observe::objects::Observed,
    },
    crd::cluster::KafkaCluster,
};

/// Why the relay bucket must wait, if it must.
pub(crate) async fn obstacle(
    brokers: &impl Brokers,
    resource: &KafkaCluster,
    observed: &Observed,
) -> Option<Obstacle> {
    let image = unproven_image(resource, observed)?;
    if !serve_with(&image, observed) {
        return Some(wait(&format!("ready brokers with the image {image}")));
    }
    let bootstrap = Names::new(&resource.name_any(), &resource.namespace()?).bootstrap_host();
    match Box::pin(brokers.supports_relay(&bootstrap)).await {
        Ok(true) => None,
        Ok(false) => {
            let message = format!(
                "the image {image} cannot replicate through a bucket: set spec.image to a newer \
                 image, or remove spec.relayBucket"
            );
            Some(Obstacle::permanent("ImageTooOld", message))
        }
        Err(error) => Some(wait(&format!("the feature levels: {error}"))),
    }
}

/// The resource that is carried out during the wait.
#[allow(
    clippy::unnecessary_box_returns,
    reason = "the caller's future stays small"
)]
pub(crate) fn without_relay(resource: &KafkaCluster) -> Box<KafkaCluster> {
    let mut reduced = Box::new(resource.clone());
    reduced.spec.relay_bucket = None;
    reduced
}

/// The image of a cluster that has served, and is about to get its first relay bucket.
fn unproven_image(resource: &KafkaCluster, observed: &Observed) -> Option<String> {
    let spec = &resource.spec;
    let earlier = spec
        .relay_bucket
        .as_ref()
        .and_then(|_| revision::earlier(observed))?;
    let is_new = earlier.relay_bucket().is_none() && revision::has_served(&earlier, observed);
    let image = spec.image.as_deref().unwrap_or_else(|| earlier.image());
    is_new.then(|| image.to_owned())
}

/// Whether brokers serve, and no pod has another image. Any broker then answers for all.
fn serve_with(image: &str, observed: &Observed) -> bool {
    let mut running = observed.pods.iter().filter_map(|it| it.startup.as_ref());
    0 < observed.serving() && running.all(|it| it.image() == image)
}

fn wait(awaited: &str) -> Obstacle {
    let message = format!("spec.relayBucket waits for {awaited}");
    Obstacle::temporary("WaitingForBrokers", message)
}
