//! The removal of brokers, on the active controller.
//!
//! First the replicas move (`odradek_metadata::decide::removal`), then the broker hands over its
//! vote on the metadata ([`votes`]). When its process has stopped, the broker is removed from the
//! metadata. A client may unregister the broker earlier.
//!
//! If a removal is cancelled, the broker gets its vote back, unless another broker has taken it.
//! Until then `broker.leaving` is `false`, so that a new controller knows about it.
//!
//! **Invariant:** this module stores nothing. Each step follows from the metadata, the members of
//! the quorum and the brokers' [`disks`], and can be repeated.

pub(crate) mod disks;
pub(crate) mod votes;

use std::time::Duration;

use odradek_metadata::{
    ConfigResource, Duty, MetadataImage,
    decide::alter_configs::{Alteration, Changes, Operation},
    duty::LEAVING,
};
use odradek_protocol::BrokerId;
use odradek_quorum::{ChangeVotersError, Member, Quorum};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::{
    disks::Disks,
    votes::{SILENCE_MAX, Successor},
};
use crate::metadata::MetadataHandle;

/// The pause between two steps.
const PAUSE: Duration = Duration::from_millis(200);

/// How long a new voter may take to receive the metadata log.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(10);

/// Continues removals while this broker is the active controller, until `stop`.
pub(crate) async fn run(metadata: MetadataHandle, mut disks: Disks, stop: CancellationToken) {
    let carry_on = async {
        let mut images = metadata.watch();
        let is_any = |image: &std::sync::Arc<MetadataImage>| {
            let mut leaving = image.brokers_with(Duty::Leaving);
            leaving.next().is_some()
                || image.brokers_staying().next().is_some()
                || !unregistered_members(&metadata, image).is_empty()
        };
        let mut epoch = None;
        let mut epoch_seen = Instant::now();
        while images.wait_for(is_any).await.is_ok() {
            let active = metadata.quorum().active_epoch();
            if active != epoch {
                epoch = active;
                epoch_seen = Instant::now();
            }
            if let Some(quorum) = metadata.voter().filter(|_| metadata.is_active_controller()) {
                step(&metadata, quorum, &mut disks, epoch_seen.elapsed()).await;
            }
            sleep(PAUSE).await;
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = carry_on => {}
    }
}

/// Does the next steps that are possible. May be dropped at any time. This controller has been
/// active for `active_for` at least.
async fn step(metadata: &MetadataHandle, quorum: &Quorum, disks: &mut Disks, active_for: Duration) {
    let survey = disks.survey(&metadata.image()).await;
    let members = quorum.view().status().members;
    let ids = members.iter().map(|member| BrokerId(member.key.node_id));
    if let Err(error) = metadata.carry_on_removals(ids.collect(), survey).await {
        tracing::debug!(%error, "could not continue to remove brokers");
        return;
    }
    let image = metadata.image();
    for broker in image.brokers_with(Duty::Leaving) {
        // The step for the previous broker may have changed the members.
        let members = quorum.view().status().members;
        let Some(member) = member(&members, broker).filter(|_| !image.has_replicas(broker)) else {
            continue;
        };
        if !member.is_voter {
            forget_if_stopped(quorum, member, image.is_active(broker)).await;
        } else if !is_other_stopping(&members, &image, broker) {
            let successor = votes::successor(&members, &image, active_for);
            hand_over_vote(quorum, &image, member, successor).await;
        }
    }
    for member in unregistered_members(metadata, &image) {
        let is_running = member.last_contact.unwrap_or(active_for) < SILENCE_MAX;
        forget_if_stopped(quorum, &member, is_running).await;
    }
    for broker in image.brokers_staying() {
        let members = quorum.view().status().members;
        let observer = member(&members, broker).filter(|member| !member.is_voter);
        let observer = observer.filter(|_| votes::lacks_voter(&members));
        if observer.is_none() || take_back(quorum, observer, image.is_active(broker)).await {
            stays(metadata, broker).await;
        }
    }
}

/// Whether another voter is in controlled shutdown. That voter still responds, so the smaller
/// quorum would wrongly rely on it for its majority.
fn is_other_stopping(members: &[Member], image: &MetadataImage, broker: BrokerId) -> bool {
    let voters = members.iter().filter(|it| it.is_voter);
    voters
        .filter_map(|it| image.brokers.get(&BrokerId(it.key.node_id)))
        .any(|it| it.id != broker && it.in_controlled_shutdown && !it.fenced)
}

/// Former voters that were unregistered while they ran. They still receive the metadata, so their
/// clients get current answers.
fn unregistered_members(metadata: &MetadataHandle, image: &MetadataImage) -> Vec<Member> {
    let cordoned = image.brokers_with(Duty::Cordoned);
    cordoned
        .filter(|id| !image.brokers.contains_key(id))
        .filter_map(|id| member(&metadata.quorum().status().members, id).cloned())
        .filter(|member| !member.is_voter)
        .collect()
}

fn member(members: &[Member], broker: BrokerId) -> Option<&Member> {
    // After a lost disk, the old member may still be in the list.
    let mut of_broker = members.iter().filter(|it| it.key.node_id == broker.0);
    let voter = of_broker.clone().find(|member| member.is_voter);
    voter.or_else(|| of_broker.next())
}

/// Makes the next change of the hand-over: the successor gets a vote, or `leaving` loses its own.
async fn hand_over_vote(
    quorum: &Quorum,
    image: &MetadataImage,
    leaving: &Member,
    successor: Successor<'_>,
) {
    let leaving = leaving.key;
    match successor {
        Successor::Awaited => return,
        Successor::Nobody => {}
        Successor::Ready(Member { key, address, .. }) => {
            let added = quorum.add_voter(*key, address.clone(), CATCH_UP_TIME_MAX);
            match added.await {
                Ok(()) => return tracing::info!("voter {key} takes over the vote of {leaving}"),
                // The removal completes without a successor.
                Err(error @ ChangeVotersError::NotCaughtUp { .. }) => tracing::warn!("{error}"),
                Err(error) => return tracing::debug!(%error, "could not make {key} a voter"),
            }
        }
    }
    if let Err(error) = quorum.remove_voter(leaving).await {
        // If this broker is the one that leaves, the next controller continues.
        return tracing::debug!(%error, "could not remove voter {leaving} from the quorum");
    }
    tracing::info!("voter {leaving} leaves the cluster: removed it from the quorum");
    let mut members = quorum.view().status().members;
    members.retain(|member| member.key != leaving);
    if let Some(warning) = votes::warning(&members, image) {
        tracing::warn!("{warning}");
    }
}

/// Removes an observer from the quorum. A running broker stays, because it needs the metadata.
async fn forget_if_stopped(quorum: &Quorum, observer: &Member, is_running: bool) {
    let key = observer.key;
    if !is_running && let Err(error) = quorum.forget_observer(key).await {
        tracing::debug!(%error, "could not remove observer {key} from the quorum");
    }
}

/// Gives the broker its vote back. Returns whether that worked.
async fn take_back(quorum: &Quorum, observer: Option<&Member>, is_running: bool) -> bool {
    // The metadata may not show yet that the process is gone, perhaps with its disk.
    let observer = observer.filter(|it| is_running && votes::answers(it));
    let Some(Member { key, address, .. }) = observer else {
        return false;
    };
    let added = quorum.add_voter(*key, address.clone(), CATCH_UP_TIME_MAX);
    match added.await {
        Ok(()) => {
            tracing::info!("voter {key} stays in the cluster: added it to the quorum again");
            true
        }
        Err(error) => {
            tracing::debug!(%error, "could not add voter {key} to the quorum again");
            false
        }
    }
}

/// Removes `broker.leaving` from the configuration of the broker.
async fn stays(metadata: &MetadataHandle, broker: BrokerId) {
    let alteration = Alteration {
        resource: ConfigResource::broker(broker),
        changes: Changes::Each(vec![(LEAVING.to_owned(), Operation::Delete)]),
    };
    let altered = metadata.alter_configs(vec![alteration], false, Duration::ZERO);
    if let Err(error) = altered.await {
        tracing::debug!(%error, "could not cancel the removal of broker {broker}");
    }
}
