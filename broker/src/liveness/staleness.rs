//! Finds out that this broker was fenced, although no metadata reaches it.
//!
//! Such a broker would accept records that it can never commit, and name itself as their leader. So
//! while no controller accepts its heartbeats, it asks the other brokers. If one of them has newer
//! metadata in which it is fenced, it refuses clients until it has that metadata too.
//!
//! **Invariant:** silence alone refuses no client. Without a controller, all brokers go on serving.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use odradek_protocol::messages::peer_hello::PROBE;
use tokio::time::{sleep, timeout};

use super::heartbeats::Heartbeats;
use crate::{
    metadata::MetadataHandle,
    peer::{dial::Dialler, directory},
};

/// The pause between two questions, and the time that the metadata gets to arrive by itself.
const PAUSE: Duration = Duration::from_secs(1);

/// The time limit for one question.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Staleness {
    metadata: MetadataHandle,
    /// The metadata index that this broker must reach before it serves clients again.
    fenced_at_index: AtomicU64,
}

impl Staleness {
    pub(crate) fn new(metadata: MetadataHandle) -> Arc<Self> {
        Arc::new(Self {
            metadata,
            fenced_at_index: AtomicU64::new(0),
        })
    }

    /// Whether this broker is fenced, and its metadata does not show that.
    pub(crate) fn is_stale(&self) -> bool {
        let index = self.fenced_at_index.load(Relaxed);
        0 < index && self.metadata.image().applied_index < index
    }

    /// Runs until it is dropped. Brokers reach each other at `listener`.
    pub(crate) async fn watch(
        self: Arc<Self>,
        heartbeats: Arc<Heartbeats>,
        dialler: Dialler,
        listener: String,
    ) {
        for turn in 0.. {
            sleep(PAUSE).await;
            if self.is_stale() {
                continue;
            }
            self.fenced_at_index.store(0, Relaxed);
            if heartbeats.has_session_expired()
                && let Ok(Some(index)) =
                    timeout(ANSWER_TIME_MAX, self.ask(turn, &dialler, &listener)).await
            {
                sleep(PAUSE).await;
                self.fenced_at_index.store(index, Relaxed);
            }
        }
    }

    /// Asks another broker in each turn.
    async fn ask(&self, turn: usize, dialler: &Dialler, listener: &str) -> Option<u64> {
        let (image, me) = (self.metadata.image(), dialler.me.node_id);
        let others: Vec<_> = image.brokers.values().filter(|it| it.id != me).collect();
        let other = others[turn.checked_rem(others.len())?];
        let address = directory::address_of(other, listener)?;
        let peer = dialler.dial(Some(other.id), &address, PROBE, PAUSE).await;
        peer.ok()?.fenced_at_index
    }
}
