//! The network between brokers, with delays, losses and cuts.
//!
//! It behaves like TCP. Bytes arrive in order or not at all. Bytes that a cut blocks are
//! retransmitted until they pass. The death of a process closes its connections. After a power loss
//! the peers get no reply until the machine is on again and resets their connections.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    mem::MaybeUninit,
    ops::Range,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use bytes::{Buf as _, Bytes};
use odradek_connection::{
    Address,
    network::{Dialled, Dialling},
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex},
    sync::oneshot,
};

use crate::{
    faults::Event,
    host::{Answer, Host, Port},
    trace::{Trace, digest},
};

/// The size of the kernel's buffer for one direction of a connection.
const BUFFER_BYTES: usize = 1 << 18;

/// The port for clients and brokers; controllers use the next one.
pub(crate) const CLIENT_PORT: u16 = 9092;

/// See the module's documentation. Clones share the network.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    state: Arc<Mutex<State>>,
    /// The hosts of one cluster. The arguments of all methods count from the first of them.
    hosts: Range<usize>,
}

#[derive(Debug)]
struct State {
    now_ms: u64,
    random: fastrand::Rng,
    /// The name of each host. Nobody answers to other names.
    names: BTreeMap<usize, String>,
    dials: Vec<Dial>,
    wires: Vec<Wire>,
    /// The links that deliver nothing, as pairs of sending and receiving host.
    cuts: BTreeSet<(usize, usize)>,
    /// The ports whose connections deliver nothing, each with its host.
    blocked: Vec<(usize, Port)>,
    /// Whether the faults have ended, so that nothing is lost or late.
    is_calm: bool,
    /// The events since the last tick.
    events: Vec<Event>,
    /// A sequence of bytes that is counted in all connections.
    watched: Option<&'static [u8]>,
    watched_bytes: usize,
}

/// An attempt to connect.
#[derive(Debug)]
struct Dial {
    from: usize,
    /// The name of the other host.
    to: String,
    port: Port,
    /// The time when the attempt arrives, or is retried.
    due_ms: u64,
    dialled: oneshot::Sender<io::Result<DuplexStream>>,
}

/// One connection.
#[derive(Debug)]
struct Wire {
    /// The caller comes first.
    ends: [End; 2],
    port: Port,
    /// A firewall has forgotten this connection.
    is_dropped: bool,
}

#[derive(Debug)]
struct End {
    host: usize,
    /// The kernel's side of the socket; `None` after a power loss.
    stream: Option<DuplexStream>,
    /// The bytes in flight from this end, with their arrival times. An empty entry marks the end of
    /// the stream.
    sent: VecDeque<(u64, Bytes)>,
    has_ended: bool,
}

/// The connections of one host to the others.
#[derive(Debug)]
struct Cable {
    from: usize,
    network: Network,
}

impl Dialling for Cable {
    fn dial(&self, address: &Address) -> Dialled {
        let (dialled, outcome) = oneshot::channel();
        self.network.state.lock().dial(self.from, address, dialled);
        Box::pin(async move {
            let reset = |_| Err(io::ErrorKind::ConnectionReset.into());
            outcome.await.unwrap_or_else(reset)
        })
    }
}

/// The name of a host, until its address changes.
pub(crate) fn name(host: usize) -> String {
    format!("broker-{}", host + 1)
}

impl Network {
    pub(crate) fn new(random: fastrand::Rng) -> Self {
        let state = Arc::new(Mutex::new(State {
            now_ms: 0,
            random,
            names: BTreeMap::new(),
            dials: Vec::new(),
            wires: Vec::new(),
            cuts: BTreeSet::new(),
            blocked: Vec::new(),
            is_calm: false,
            events: Vec::new(),
            watched: None,
            watched_bytes: 0,
        }));
        let hosts = 0..usize::MAX;
        Self { state, hosts }
    }

    /// The same network for the cluster on these hosts.
    pub(crate) fn part(&self, hosts: Range<usize>) -> Self {
        let state = Arc::clone(&self.state);
        Self { state, hosts }
    }

    /// The index of a host among those of all clusters.
    pub(crate) const fn index(&self, host: usize) -> usize {
        self.hosts.start + host
    }

    /// Plugs `host` in. Its broker connects to others through the result.
    pub(crate) fn cable(&self, host: usize) -> odradek_connection::Network {
        self.rename(host, name(self.index(host)));
        let network = self.clone();
        odradek_connection::Network::Simulated(Arc::new(Cable {
            from: self.index(host),
            network,
        }))
    }

    /// Gives `host` another address.
    pub(crate) fn rename(&self, host: usize, name: String) {
        self.state.lock().names.insert(self.index(host), name);
    }

    /// Blocks all traffic from `from` to `to`.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        self.state
            .lock()
            .cuts
            .insert((self.index(from), self.index(to)));
    }

    /// Blocks the old and new connections of other brokers to one port.
    pub(crate) fn block(&self, host: usize, port: Port) {
        self.state.lock().blocked.push((self.index(host), port));
    }

    /// Silences the open connections of `host` for ever. New connections work.
    pub(crate) fn drop_flows(&self, host: usize) {
        for wire in &mut self.state.lock().wires {
            wire.is_dropped |= wire.ends.iter().any(|end| end.host == self.index(host));
        }
    }

    /// Whether the two hosts can reach each other in both directions.
    pub(crate) fn connects(&self, one: usize, other: usize) -> bool {
        let one = self.index(one);
        let other = self.index(other);
        let state = self.state.lock();
        !state.is_cut(one, other) && !state.is_cut(other, one)
    }

    /// Removes all cuts inside of the cluster.
    pub(crate) fn mend(&self) {
        let mut state = self.state.lock();
        state
            .cuts
            .retain(|(from, to)| !(self.hosts.contains(from) && self.hosts.contains(to)));
        state.blocked.retain(|(host, _)| !self.hosts.contains(host));
    }

    /// Removes all cuts, and ends long delays and broken connections.
    pub(crate) fn calm_down(&self) {
        self.mend();
        self.state.lock().is_calm = true;
    }

    /// From now on, counts the bytes between brokers that repeat `sequence`.
    pub(crate) fn watch_for(&self, sequence: &'static [u8]) {
        self.state.lock().watched = Some(sequence);
    }

    pub(crate) fn watched_bytes(&self) -> usize {
        self.state.lock().watched_bytes
    }

    /// Drops the connections of a machine without telling its peers.
    pub(crate) fn lose_power(&self, host: usize) {
        let host = self.index(host);
        let mut state = self.state.lock();
        let ends = state.wires.iter_mut().flat_map(|wire| &mut wire.ends);
        for end in ends.filter(|end| end.host == host) {
            end.stream = None;
            end.sent.clear();
        }
        state.dials.retain(|dial| dial.from != host);
    }

    /// Delivers everything that is due. Returns the faults that occurred.
    pub(crate) fn tick(&self, now_ms: u64, hosts: &[&Host], trace: &mut Trace) -> Vec<Event> {
        let mut state = self.state.lock();
        state.now_ms = now_ms;
        state.connect(hosts);
        let mut wires = std::mem::take(&mut state.wires);
        wires.retain_mut(|wire| wire.carry(&mut state, hosts, trace).is_ok());
        state.wires = wires;
        std::mem::take(&mut state.events)
    }
}

impl State {
    #[allow(clippy::implicit_clone)]
    fn dial(
        &mut self,
        from: usize,
        address: &Address,
        dialled: oneshot::Sender<io::Result<DuplexStream>>,
    ) {
        let due_ms = self.now_ms + self.delay_ms();
        self.dials.push(Dial {
            from,
            to: address.host.to_string(),
            port: if address.port == CLIENT_PORT {
                Port::Clients
            } else {
                Port::Controllers
            },
            due_ms,
            dialled,
        });
    }

    /// Completes the connection attempts that are due.
    fn connect(&mut self, hosts: &[&Host]) {
        for mut dial in std::mem::take(&mut self.dials) {
            if dial.dialled.is_closed() {
                continue;
            }
            if self.now_ms < dial.due_ms {
                self.dials.push(dial);
                continue;
            }
            let named = self.names.iter().find(|(_, name)| **name == dial.to);
            let reached = named.map(|(host, _)| *host);
            let reached =
                reached.filter(|to| !self.is_cut(dial.from, *to) && !self.is_cut(*to, dial.from));
            let reached = reached.filter(|to| !self.is_blocked(dial.from, *to, dial.port));
            let (near, from) = duplex(BUFFER_BYTES);
            let (far, to) = duplex(BUFFER_BYTES);
            let answer = reached.map(|host| (host, hosts[host].connect(dial.port, to)));
            // The connecting side may have given up. Then the streams end.
            match answer {
                Some((host, Answer::Taken)) => {
                    let _ = dial.dialled.send(Ok(from));
                    let ends = [End::new(dial.from, near), End::new(host, far)];
                    self.wires.push(Wire {
                        ends,
                        port: dial.port,
                        is_dropped: false,
                    });
                }
                Some((_, Answer::Refused)) => {
                    let refused = io::ErrorKind::ConnectionRefused.into();
                    let _ = dial.dialled.send(Err(refused));
                }
                Some((_, Answer::Silence)) | None => {
                    dial.due_ms = self.now_ms + self.retransmission_ms();
                    self.dials.push(dial);
                }
            }
        }
    }

    fn is_blocked(&self, from: usize, to: usize, port: Port) -> bool {
        from != to && self.blocked.contains(&(to, port))
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// The network delay: mostly zero, sometimes long enough to cause timeouts.
    fn delay_ms(&mut self) -> u64 {
        match self.random.u32(..1000) {
            0..700 => 0,
            992.. if !self.is_calm => {
                self.events.push(Event::LateMessage);
                self.random.u64(50..900)
            }
            _ => self.random.u64(1..4),
        }
    }

    /// The delay before bytes that did not arrive are sent again.
    fn retransmission_ms(&mut self) -> u64 {
        self.random.u64(20..300)
    }

    /// Decides whether the current send breaks its connection.
    fn breaks(&mut self) -> bool {
        let breaks = !self.is_calm && self.random.u32(..4000) == 0;
        if breaks {
            self.events.push(Event::BrokenConnection);
        }
        breaks
    }
}

/// The connection is closed at both ends.
#[derive(Debug)]
struct Over;

impl Wire {
    fn carry(&mut self, state: &mut State, hosts: &[&Host], trace: &mut Trace) -> Result<(), Over> {
        let [one, other] = &mut self.ends;
        if self.is_dropped || state.is_blocked(one.host, other.host, self.port) {
            return Ok(());
        }
        one.send(state)?;
        other.send(state)?;
        one.deliver_to(other, state, hosts, trace)?;
        other.deliver_to(one, state, hosts, trace)
    }
}

impl End {
    fn new(host: usize, stream: DuplexStream) -> Self {
        Self {
            host,
            stream: Some(stream),
            sent: VecDeque::new(),
            has_ended: false,
        }
    }

    /// Takes the bytes that the process has written.
    fn send(&mut self, state: &mut State) -> Result<(), Over> {
        let Some(stream) = self.stream.as_mut().filter(|_| !self.has_ended) else {
            return Ok(());
        };
        let mut context = Context::from_waker(Waker::noop());
        let mut buffer = [MaybeUninit::uninit(); 16 << 10];
        let under_way = self.sent.iter().map(|(_, bytes)| bytes.len());
        let mut room = BUFFER_BYTES.saturating_sub(under_way.sum());
        while 0 < room {
            let mut part = ReadBuf::uninit(&mut buffer);
            match Pin::new(&mut *stream).poll_read(&mut context, &mut part) {
                // An error ends the stream like a normal close.
                Poll::Ready(_) => {}
                Poll::Pending => return Ok(()),
            }
            if state.breaks() {
                return Err(Over);
            }
            let bytes = Bytes::copy_from_slice(part.filled());
            if let Some(sequence) = state.watched {
                let found = memchr::memmem::find_iter(part.filled(), sequence).count();
                state.watched_bytes += found * sequence.len();
            }
            let before = self.sent.back().map_or(0, |(due_ms, _)| *due_ms);
            let due_ms = before.max(state.now_ms + state.delay_ms());
            room = room.saturating_sub(bytes.len());
            self.has_ended = bytes.is_empty();
            self.sent.push_back((due_ms, bytes));
            if self.has_ended {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Delivers the bytes that have arrived to the process at the other end.
    fn deliver_to(
        &mut self,
        other: &mut Self,
        state: &mut State,
        hosts: &[&Host],
        trace: &mut Trace,
    ) -> Result<(), Over> {
        let (from, to) = (self.host, other.host);
        let mut context = Context::from_waker(Waker::noop());
        while let Some((due_ms, bytes)) = self.sent.front_mut()
            && *due_ms <= state.now_ms
        {
            let Some(stream) = &mut other.stream else {
                if hosts[to].is_on() && !state.is_cut(to, from) {
                    // The restarted machine does not know this connection, and resets it.
                    return Err(Over);
                }
                *due_ms = state.now_ms + state.retransmission_ms();
                return Ok(());
            };
            if state.is_cut(from, to) {
                *due_ms = state.now_ms + state.retransmission_ms();
                return Ok(());
            }
            if bytes.is_empty() {
                return Err(Over);
            }
            let Poll::Ready(written) = Pin::new(stream).poll_write(&mut context, bytes) else {
                // The process does not read.
                return Ok(());
            };
            let Ok(written) = written else {
                // The process is dead. Its machine resets the connection, unless the link is cut.
                if !state.is_cut(to, from) {
                    return Err(Over);
                }
                *due_ms = state.now_ms + state.retransmission_ms();
                return Ok(());
            };
            trace.note(state.now_ms, || {
                let (from, to) = (name(from), name(to));
                format!("{from} to {to}: {}", digest(&bytes[..written]))
            });
            bytes.advance(written);
            if bytes.is_empty() {
                self.sent.pop_front();
            }
        }
        Ok(())
    }
}
