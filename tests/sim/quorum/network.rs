//! Messages between voters: late, lost, out of order, delivered after their sender gave up.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use odradek_quorum::{
    Lane, PeerRequest, PeerResponse, Quorum, ReplicaKey, Transport, TransportError,
    simulation::spawn,
};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::sleep};

use crate::trace::Trace;

/// The network of one run. Clones share it.
#[derive(Clone)]
pub(crate) struct Network {
    state: Arc<Mutex<State>>,
    trace: Trace,
}

struct State {
    random: fastrand::Rng,
    voters: BTreeMap<ReplicaKey, (Life, Quorum)>,
    /// The links that deliver nothing, as pairs of sender and receiver.
    cut: BTreeSet<(i32, i32)>,
    is_healed: bool,
}

/// A shared flag that says whether a process is alive.
#[derive(Clone)]
pub(crate) struct Life(Arc<AtomicBool>);

impl Life {
    pub(crate) fn begin() -> Self {
        Self(Arc::new(AtomicBool::new(true)))
    }

    pub(crate) fn ended() -> Self {
        Self(Arc::default())
    }

    pub(crate) fn end(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    /// Whether both are the same process.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn is_going_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The outcome of sending one message.
#[derive(Debug, Clone, Copy)]
enum Delivery {
    Arrives(Duration),
    /// The message is lost, and the sender gets an error at once.
    Refused,
    /// The message is lost, and the sender is not told.
    Lost,
}

impl Network {
    pub(crate) fn new(random: fastrand::Rng, trace: Trace) -> Self {
        let state = State {
            random,
            voters: BTreeMap::new(),
            cut: BTreeSet::new(),
            is_healed: false,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            trace,
        }
    }

    pub(crate) fn connect(&self, key: ReplicaKey, life: Life, quorum: Quorum) {
        self.state.lock().voters.insert(key, (life, quorum));
    }

    /// Drops all further messages from `from` to `to`.
    pub(crate) fn cut(&self, from: i32, to: i32) {
        self.state.lock().cut.insert((from, to));
    }

    pub(crate) fn mend(&self) {
        self.state.lock().cut.clear();
    }

    /// No message is lost or late from now on.
    pub(crate) fn heal(&self) {
        let mut state = self.state.lock();
        state.cut.clear();
        state.is_healed = true;
    }

    fn fate(&self, from: i32, to: i32) -> Delivery {
        let mut state = self.state.lock();
        let delay = Duration::from_micros(state.random.u64(200..8_000));
        if state.is_healed {
            return Delivery::Arrives(delay);
        }
        if state.cut.contains(&(from, to)) {
            return if state.random.bool() {
                Delivery::Refused
            } else {
                Delivery::Lost
            };
        }
        match state.random.u32(..1000) {
            0..15 => Delivery::Lost,
            15..25 => Delivery::Refused,
            25..35 => {
                Delivery::Arrives(delay + Duration::from_millis(state.random.u64(100..1_500)))
            }
            _ => Delivery::Arrives(delay),
        }
    }

    /// Waits for the delay of a message. Returns `None` if the message is lost.
    #[allow(clippy::duration_suboptimal_units)]
    async fn travel(&self, from: i32, to: i32) -> Option<()> {
        match self.fate(from, to) {
            Delivery::Arrives(delay) => {
                if Duration::from_millis(100) < delay {
                    self.trace.event("message late", (from, to));
                }
                sleep(delay).await;
                Some(())
            }
            Delivery::Refused => {
                self.trace.event("message lost", (from, to));
                None
            }
            Delivery::Lost => {
                self.trace.event("message lost", (from, to));
                sleep(Duration::from_secs(60)).await;
                None
            }
        }
    }

    /// Delivers a request and returns the response. Continues even if the sender has given up.
    async fn deliver(self, request: PeerRequest) -> Option<PeerResponse> {
        let (from, to) = (request.from, request.to);
        self.travel(from.node_id, to.node_id).await?;
        let receiver = self.state.lock().voters.get(&to).cloned();
        let (life, quorum) = receiver.filter(|(life, _)| life.is_going_on())?;
        self.trace.event("message", &request);
        let answer = quorum.handle(request).await;
        if !life.is_going_on() {
            return None;
        }
        self.travel(to.node_id, from.node_id).await?;
        Some(answer)
    }
}

/// The connection of one process to the network.
pub(crate) struct Connection {
    pub(crate) network: Network,
    pub(crate) life: Life,
}

impl Transport for Connection {
    async fn send(
        &self,
        _address: &Bytes,
        _lane: Lane,
        request: PeerRequest,
    ) -> Result<PeerResponse, TransportError> {
        let to = request.to;
        let unreachable = |_| TransportError::Unreachable {
            to,
            source: io::ErrorKind::ConnectionReset.into(),
        };
        let (answered, answer) = oneshot::channel();
        if self.life.is_going_on() {
            let delivery = self.network.clone().deliver(request);
            spawn(async move {
                if let Some(answer) = delivery.await {
                    // The sender may have given up.
                    let _ = answered.send(answer);
                }
            });
        } else {
            drop(answered);
        }
        answer.await.map_err(unreachable)
    }
}
