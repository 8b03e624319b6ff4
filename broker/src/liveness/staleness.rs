//! Finds out that this broker was fenced, although no metadata reaches it.
//!
//! Such a broker would accept records that it can never commit, and name itself as their leader. So
//! while no controller accepts its heartbeats, it asks the other brokers. If one of them has newer
//! metadata in which it is fenced, it disconnects and refuses clients until it has that metadata.
//! It does the same while the other brokers refuse its certificate or its login, because they then
//! cannot tell it more, and while its slow disk hides from it that it has lost its leaders.
//!
//! **Invariant:** silence alone refuses no client. Without a controller, all brokers go on serving.

use std::{
    collections::BTreeMap,
    future::pending,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use odradek_metadata::BrokerImage;
use odradek_protocol::messages::peer_hello::PROBE;
use tokio::{
    sync::{Notify, futures::Notified, watch},
    time::timeout,
};

use super::{fitness::Impairment, heartbeats::Heartbeats};
use crate::{
    metadata::MetadataHandle,
    peer::{dial::Dialler, directory},
};

/// The pause between two questions, and the time that the metadata gets to arrive by itself.
const PAUSE: Duration = Duration::from_secs(1);

/// The time that the metadata gets on a slow disk. Clients have waited for that disk already.
const SLOW_DISK_GRACE: Duration = Duration::from_millis(100);

const FENCED: &str = "is fenced, and its metadata is stale";
const DISTRUSTED: &str = "is fenced, and the other brokers refuse its certificate or its login";
const SLOW_DISK: &str = "has lost its leaders, and its metadata waits for its slow disk";

/// The time limit for one question.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Staleness {
    metadata: MetadataHandle,
    refuses_connections: watch::Sender<bool>,
    is_stale: AtomicBool,
    became_stale: Notify,
    /// Whether no controller has answered a heartbeat for a session timeout.
    is_unanswered: AtomicBool,
    session_timeout: Duration,
}

impl Staleness {
    pub(crate) fn new(metadata: MetadataHandle, session_timeout: Duration) -> Arc<Self> {
        Arc::new(Self {
            metadata,
            refuses_connections: watch::Sender::default(),
            is_stale: AtomicBool::default(),
            became_stale: Notify::new(),
            is_unanswered: AtomicBool::default(),
            session_timeout,
        })
    }

    /// Whether this broker is fenced or has lost its leaders, and its metadata does not show that.
    pub(crate) fn is_stale(&self) -> bool {
        self.is_stale.load(Relaxed)
    }

    /// Whether the requests of clients are answered. No other impairment refuses them.
    pub(crate) fn is_serving(&self) -> bool {
        !self.is_stale() || Impairment::StaleMetadata.effects().is_serving
    }

    /// Resolves the next time that this broker becomes stale after this call.
    pub(crate) fn becomes_stale(&self) -> Notified<'_> {
        self.became_stale.notified()
    }

    /// Whether this node has lost touch with the metadata quorum. Its metadata then keeps naming a
    /// controller, live brokers and full ISRs.
    pub(crate) fn lacks_quorum(&self) -> bool {
        match self.metadata.voter() {
            Some(voter) => {
                let view = voter.view();
                !view.is_in_touch(self.session_timeout) || view.is_out_of_space()
            }
            None => self.is_unanswered.load(Relaxed),
        }
    }

    /// Waits until the listeners for clients should refuse connections, or accept them.
    pub(crate) async fn refuses_connections(&self, refuses: bool) {
        // Never fails: `self` has the sender.
        let _ = self
            .refuses_connections
            .subscribe()
            .wait_for(|it| *it == refuses)
            .await;
    }

    /// Runs until it is dropped. Brokers reach each other at `listener`. `is_revoked` says whether
    /// the CRLs of a listener revoke this broker's certificate.
    pub(crate) async fn watch(
        self: Arc<Self>,
        heartbeats: Arc<Heartbeats>,
        dialler: Dialler,
        listener: String,
        is_revoked: impl Fn(&str) -> bool,
    ) {
        let mut answers = BTreeMap::new();
        let mut relieved_at = heartbeats.relieved_at.subscribe();
        for turn in 0..=usize::MAX {
            if timeout(PAUSE, relieved_at.changed()).await.is_ok() {
                let index = *relieved_at.borrow_and_update();
                self.refuse_below(index, SLOW_DISK_GRACE, SLOW_DISK).await;
            }
            let is_unanswered =
                heartbeats.has_session_expired() && heartbeats.exclusion().is_none();
            self.is_unanswered.store(is_unanswered, Relaxed);
            let image = self.metadata.image();
            let others = image
                .brokers
                .values()
                .filter(|it| it.id != dialler.me.node_id);
            let others: Vec<_> = others.collect();
            let next = usize::checked_rem(turn, others.len()).map(|it| others[it]);
            match next.filter(|_| heartbeats.has_session_expired()) {
                Some(other) => {
                    let answer = ask(other, &dialler, &listener, is_revoked(&listener)).await;
                    answers.insert(other.id, answer);
                    if let Answer::FencedAt(index) = answer {
                        self.refuse_below(index, PAUSE, FENCED).await;
                    }
                }
                None => answers.clear(),
            }
            let last: Vec<_> = others
                .iter()
                .map(|it| answers.get(&it.id).copied())
                .collect();
            let admits_itself = async || {
                let me = image.brokers.get(&dialler.me.node_id)?;
                let answer = ask(me, &dialler, &listener, false).await;
                Some(matches!(answer, Answer::Admitted | Answer::FencedAt(_)))
            };
            // If this broker refuses itself too, then probably all brokers refuse each other.
            if is_void(&last) || is_distrusted(&last) && admits_itself().await == Some(true) {
                self.refuse(DISTRUSTED);
            } else {
                self.is_stale.store(false, Relaxed);
                self.refuses_connections.send_if_modified(std::mem::take);
            }
        }
    }

    fn refuse(&self, cause: &str) {
        self.refuses_connections.send_replace(true);
        if !self.is_stale.swap(true, Relaxed) {
            self.became_stale.notify_waiters();
            tracing::warn!("this broker {cause}: it refuses clients");
        }
    }

    /// Returns when this broker has the metadata with that index, which gets `grace` to arrive.
    async fn refuse_below(&self, index: u64, grace: Duration, cause: &str) {
        let mut images = self.metadata.watch();
        let mut arrived = pin!(async {
            // A voter whose metadata log has failed gets no more images.
            if images
                .wait_for(|it| index <= it.applied_index)
                .await
                .is_err()
            {
                pending::<()>().await;
            }
        });
        if timeout(grace, &mut arrived).await.is_ok() {
            return;
        }
        self.refuses_connections.send_replace(true);
        // A connection that has just been accepted still gets its first answer.
        if timeout(grace, &mut arrived).await.is_err() {
            self.refuse(cause);
            arrived.await;
        }
    }
}

/// The answer of another broker about this one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Answer {
    Silence,
    Admitted,
    /// Its metadata with this index has this broker as fenced.
    FencedAt(u64),
    /// This broker's certificate has expired, or is revoked.
    CertificateVoid,
    /// It refuses this broker's certificate or login for another reason.
    Distrusted,
}

/// Whether all brokers that answer say that the certificate is void. `None` was not asked yet.
fn is_void(answers: &[Option<Answer>]) -> bool {
    let void = Some(Answer::CertificateVoid);
    let mut others = answers.iter().filter(|it| **it != void);
    answers.contains(&void) && others.all(|it| *it == Some(Answer::Silence))
}

/// Whether most brokers refuse this one, and none lets it in.
fn is_distrusted(answers: &[Option<Answer>]) -> bool {
    let known = || answers.iter().flatten();
    let refusals = known().filter(|it| matches!(it, Answer::CertificateVoid | Answer::Distrusted));
    let is_admitted = known().any(|it| matches!(it, Answer::Admitted | Answer::FencedAt(_)));
    answers.len() < 2 * refusals.count() && !is_admitted
}

async fn ask(other: &BrokerImage, dialler: &Dialler, listener: &str, is_revoked: bool) -> Answer {
    let Some(address) = directory::address_of(other, listener) else {
        return Answer::Silence;
    };
    let dialling = dialler.dial(Some(other.id), &address, PROBE, PAUSE);
    match timeout(ANSWER_TIME_MAX, dialling).await {
        Ok(Ok(peer)) => peer
            .fenced_at_index
            .map_or(Answer::Admitted, Answer::FencedAt),
        // The alert for a revoked certificate is the same as for a CRL that has expired.
        Ok(Err(error)) if error.is_expiry_alert() || is_revoked && error.is_of_tls() => {
            Answer::CertificateVoid
        }
        Ok(Err(error)) if error.is_distrust() => Answer::Distrusted,
        Ok(Err(_)) | Err(_) => Answer::Silence,
    }
}

#[cfg(test)]
mod tests {
    use super::{Answer::*, *};

    #[test]
    fn only_refusals_count_and_one_admission_outweighs_them() {
        let judge = |answers: &[Answer]| {
            let answers: Vec<_> = answers.iter().copied().map(Some).collect();
            (is_void(&answers), is_distrusted(&answers))
        };
        assert_eq!(judge(&[Silence, Silence]), (false, false));
        assert_eq!(judge(&[CertificateVoid, Silence]), (true, false));
        assert_eq!(judge(&[Distrusted, Silence]), (false, false));
        assert_eq!(judge(&[Distrusted, Distrusted, Silence]), (false, true));
        assert_eq!(
            judge(&[CertificateVoid, Distrusted, Admitted]),
            (false, false)
        );
        assert!(!is_void(&[Some(CertificateVoid), None]));
    }
}
