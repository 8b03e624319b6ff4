//! Keeps the registrations of controller-only nodes current.
//!
//! Such a node sends no heartbeats: the leader of the quorum hears it anyway. The leader fences a
//! silent one, and the node registers again when it reads that. So an unfenced controller has
//! caught up since it was last away.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_metadata::{MetadataImage, features, records::ControllerRecord};
use odradek_protocol::{BrokerId, ErrorCode};
use odradek_quorum::{Member, Quorum, ReplicaKey};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    metadata::{ChangeError, MetadataHandle},
    peer::identity::PeerIdentity,
};

/// The time between two checks of the leader, and after a registration or its refusal.
const PAUSE: Duration = Duration::from_millis(500);

/// The time between two looks for a leader.
const LEADER_PAUSE: Duration = Duration::from_millis(50);

/// A node that has heard a leader within this time is a member of the quorum, and no copy of one.
const IN_TOUCH_WITHIN: Duration = Duration::from_secs(1);

/// The time limit for one attempt to register. A dead leader's machine never answers.
const ATTEMPT_MAX: Duration = Duration::from_secs(5);

/// A stop waits at most this long for its record. Without a majority it would never be committed.
const SIGN_OFF_MAX: Duration = Duration::from_secs(1);

/// An observer is removed after a silence of this many session timeouts. It can join again.
const SILENT_SESSIONS_MAX: u32 = 20;

/// The registration of this controller-only node.
#[derive(Debug)]
pub(crate) struct OwnRegistration {
    metadata: MetadataHandle,
    cluster_id: Arc<str>,
    record: ControllerRecord,
}

impl OwnRegistration {
    pub(crate) fn new(metadata: &MetadataHandle, me: &PeerIdentity) -> Self {
        Self {
            metadata: metadata.clone(),
            cluster_id: Arc::clone(&me.cluster_id),
            record: ControllerRecord {
                node_id: me.node_id.0,
                incarnation_id: me.incarnation_id,
                directory_id: me.directory_id,
                features: features::of_this_program(),
                ..Default::default()
            },
        }
    }

    /// Whether `image` has this process, unfenced.
    pub(crate) fn is_in(&self, image: &MetadataImage) -> bool {
        let known = image.controllers.get(&BrokerId(self.record.node_id));
        known.is_some_and(|known| **known == self.record)
    }

    /// Returns when the local image has the registration. It never gives up, because the quorum may
    /// need the vote of this node. `report` gets each new refusal. May be cancelled.
    pub(crate) async fn register(&self, report: impl Fn(&str)) {
        let mut last = String::new();
        while !self.is_in(&self.metadata.image()) {
            match timeout(ATTEMPT_MAX, self.attempt()).await {
                Ok(Err(ChangeError::Refused(it))) if it.code != ErrorCode::NotController => {
                    if it.message != last {
                        tracing::warn!("this controller is not registered yet: {it}");
                        report(&it.message);
                        last = it.message;
                    }
                    sleep(PAUSE).await;
                }
                _ => sleep(LEADER_PAUSE).await,
            }
        }
    }

    async fn attempt(&self) -> Result<(), ChangeError> {
        let metadata = &self.metadata;
        let is_in_touch = metadata
            .voter()
            .is_some_and(|it| it.view().is_in_touch(IN_TOUCH_WITHIN));
        if !is_in_touch || metadata.catch_up().await.is_err() {
            return Ok(());
        }
        metadata
            .announce_controller(&self.cluster_id, self.record.clone())
            .await
    }

    /// Registers again whenever the leader has fenced this node. May be cancelled.
    pub(crate) async fn keep(self) {
        let mut images = self.metadata.watch();
        while images.wait_for(|image| !self.is_in(image)).await.is_ok() {
            self.register(|_| {}).await;
            sleep(PAUSE).await;
        }
    }

    /// Fences this node before it stops, so that nobody counts on its vote for a restart.
    pub(crate) async fn sign_off(self) {
        let stopped = ControllerRecord {
            fenced: true,
            ..self.record
        };
        let announcing = self.metadata.announce_controller(&self.cluster_id, stopped);
        // After a failure the leader notices the silence.
        let _ = timeout(SIGN_OFF_MAX, announcing).await;
    }
}

/// On the active controller: fences silent controllers, and removes the observers that are gone.
/// May be cancelled.
pub(crate) async fn watch(metadata: MetadataHandle, session_timeout: Duration) {
    let Some(quorum) = metadata.voter() else {
        return;
    };
    // A member gets a full session from the moment at which this leader first sees it.
    let mut heard = BTreeMap::<(u64, ReplicaKey), Instant>::new();
    loop {
        sleep(PAUSE).await;
        // A node is a member before it registers, so the members must not be older than the image.
        let image = metadata.image();
        let status = quorum.view().status();
        let now = Instant::now();
        let before = std::mem::take(&mut heard);
        let Some(epoch) = status.active_epoch else {
            continue;
        };
        for member in &status.members {
            let contact = member.last_contact.and_then(|ago| now.checked_sub(ago));
            let known = before.get(&(epoch, member.key)).copied();
            let at = known.map_or(now, |known| known.max(contact.unwrap_or(known)));
            heard.insert((epoch, member.key), at);
            if SILENT_SESSIONS_MAX * session_timeout < now - at {
                forget_if_gone(quorum, &image, member).await;
            }
        }
        let changes = image.controllers.values().filter_map(|known| {
            let key = ReplicaKey {
                node_id: known.node_id,
                directory_id: known.directory_id,
            };
            let at = heard.get(&(epoch, key));
            let is_due = at.is_none_or(|at| !known.fenced && session_timeout < now - *at);
            is_due.then(|| ControllerRecord {
                fenced: true,
                is_removed: at.is_none(),
                ..ControllerRecord::clone(known)
            })
        });
        let changes: Vec<_> = changes.collect();
        for change in changes {
            commit(&metadata, &image, change).await;
        }
    }
}

async fn commit(metadata: &MetadataHandle, image: &MetadataImage, change: ControllerRecord) {
    let id = change.node_id;
    let is_removed = change.is_removed;
    let cluster_id = image.cluster_id.as_deref().unwrap_or_default();
    match metadata.register_controller(cluster_id, change).await {
        Ok(()) if is_removed => tracing::info!("controller {id} has left the metadata quorum"),
        Ok(()) => tracing::warn!("controller {id} does not answer"),
        Err(error) => tracing::debug!(%error, "could not fence controller {id}"),
    }
}

/// Removes a silent observer, unless it is a broker that is down. A broker that serves has given up
/// the controller role. Without controller-only nodes it may be too old to join again, and stays.
async fn forget_if_gone(quorum: &Quorum, image: &MetadataImage, member: &Member) {
    let broker = image.brokers.get(&BrokerId(member.key.node_id));
    let is_gone = broker.is_none_or(|it| it.is_active() && !image.controllers.is_empty());
    if is_gone
        && !member.is_voter
        && let Err(error) = quorum.forget_observer(member.key).await
    {
        tracing::debug!(%error, "could not remove observer {} from the quorum", member.key);
    }
}
