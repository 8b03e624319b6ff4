//! The network between brokers, which delays, loses and cuts.
//!
//! It shows a broker what TCP would. Bytes arrive in order or not at all, and those that a cut
//! holds up are sent again until they pass. The death of a process ends its connections. After a
//! power loss the others hear nothing, until the machine is on again and knows nothing of them.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    mem::MaybeUninit,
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

/// What a kernel keeps of one direction of a connection while its process does not read.
const BUFFER_BYTES: usize = 1 << 18;

/// The port for clients and brokers; controllers use the next one.
pub(crate) const CLIENT_PORT: u16 = 9092;

/// See the module's documentation. Clones are the same network.
#[derive(Debug, Clone)]
pub(crate) struct Network(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    now_ms: u64,
    random: fastrand::Rng,
    dials: Vec<Dial>,
    wires: Vec<Wire>,
    /// Nothing arrives from the first host at the second.
    cuts: BTreeSet<(usize, usize)>,
    /// Nothing is lost and nothing is late any more.
    is_calm: bool,
    /// What happened since the last tick.
    events: Vec<Event>,
}

/// An attempt to connect.
#[derive(Debug)]
struct Dial {
    from: usize,
    to: usize,
    port: Port,
    /// When it arrives, or is tried again.
    due_ms: u64,
    dialled: oneshot::Sender<io::Result<DuplexStream>>,
}

/// One connection.
#[derive(Debug)]
struct Wire {
    ends: [End; 2],
}

#[derive(Debug)]
struct End {
    host: usize,
    /// The kernel's side of the socket; `None` once the machine has forgotten it.
    stream: Option<DuplexStream>,
    /// Sent from here and under way, each with the time of its arrival. The end of the stream is
    /// empty.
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
        self.network.0.lock().dial(self.from, address, dialled);
        Box::pin(async move {
            let reset = |_| Err(io::ErrorKind::ConnectionReset.into());
            outcome.await.unwrap_or_else(reset)
        })
    }
}

/// The name of a host.
pub(crate) fn name(host: usize) -> String {
    format!("broker-{}", host + 1)
}

impl Network {
    pub(crate) fn new(random: fastrand::Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            now_ms: 0,
            random,
            dials: Vec::new(),
            wires: Vec::new(),
            cuts: BTreeSet::new(),
            is_calm: false,
            events: Vec::new(),
        })))
    }

    /// What the broker on `host` dials through.
    pub(crate) fn cable(&self, host: usize) -> odradek_connection::Network {
        let network = self.clone();
        odradek_connection::Network::Simulated(Arc::new(Cable {
            from: host,
            network,
        }))
    }

    /// Nothing arrives any more from the first host at the second.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        self.0.lock().cuts.insert((from, to));
    }

    /// Whether the two hosts hear each other.
    pub(crate) fn connects(&self, one: usize, other: usize) -> bool {
        let state = self.0.lock();
        !state.is_cut(one, other) && !state.is_cut(other, one)
    }

    /// Everything arrives again.
    pub(crate) fn mend(&self) {
        self.0.lock().cuts.clear();
    }

    /// Everything arrives from now on, and soon.
    pub(crate) fn calm_down(&self) {
        let mut state = self.0.lock();
        state.cuts.clear();
        state.is_calm = true;
    }

    /// A machine goes off without a word.
    pub(crate) fn lose_power(&self, host: usize) {
        let mut state = self.0.lock();
        let ends = state.wires.iter_mut().flat_map(|wire| &mut wire.ends);
        for end in ends.filter(|end| end.host == host) {
            end.stream = None;
            end.sent.clear();
        }
        state.dials.retain(|dial| dial.from != host);
    }

    /// Lets arrive what is due. Gives what went wrong on the way.
    pub(crate) fn tick(&self, now_ms: u64, hosts: &[Host], trace: &mut Trace) -> Vec<Event> {
        let mut state = self.0.lock();
        state.now_ms = now_ms;
        state.connect(hosts);
        let mut wires = std::mem::take(&mut state.wires);
        wires.retain_mut(|wire| wire.carry(&mut state, hosts, trace).is_ok());
        state.wires = wires;
        std::mem::take(&mut state.events)
    }
}

impl State {
    fn dial(
        &mut self,
        from: usize,
        address: &Address,
        dialled: oneshot::Sender<io::Result<DuplexStream>>,
    ) {
        let number = address.host.strip_prefix("broker-");
        let number = number.and_then(|number| number.parse::<usize>().ok());
        let due_ms = self.now_ms + self.delay_ms();
        self.dials.push(Dial {
            from,
            to: number.expect("brokers know each other's names") - 1,
            port: if address.port == CLIENT_PORT {
                Port::Clients
            } else {
                Port::Controllers
            },
            due_ms,
            dialled,
        });
    }

    /// Makes the connections that have been dialled.
    fn connect(&mut self, hosts: &[Host]) {
        for mut dial in std::mem::take(&mut self.dials) {
            if dial.dialled.is_closed() {
                continue;
            }
            if self.now_ms < dial.due_ms {
                self.dials.push(dial);
                continue;
            }
            let (near, from) = duplex(BUFFER_BYTES);
            let (far, to) = duplex(BUFFER_BYTES);
            let answer = if self.is_cut(dial.from, dial.to) || self.is_cut(dial.to, dial.from) {
                Answer::Silence
            } else {
                hosts[dial.to].connect(dial.port, to)
            };
            // Whoever dialled may have given up: the streams then end.
            match answer {
                Answer::Taken => {
                    let _ = dial.dialled.send(Ok(from));
                    let ends = [End::new(dial.from, near), End::new(dial.to, far)];
                    self.wires.push(Wire { ends });
                }
                Answer::Refused => {
                    let refused = io::ErrorKind::ConnectionRefused.into();
                    let _ = dial.dialled.send(Err(refused));
                }
                Answer::Silence => {
                    dial.due_ms = self.now_ms + self.retransmission_ms();
                    self.dials.push(dial);
                }
            }
        }
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// How long bytes are under way: mostly not at all, now and then so long that others give up.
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

    /// When bytes that did not arrive are sent again.
    fn retransmission_ms(&mut self) -> u64 {
        self.random.u64(20..300)
    }

    /// Whether a connection breaks with what is sent now.
    fn breaks(&mut self) -> bool {
        let breaks = !self.is_calm && self.random.u32(..4000) == 0;
        if breaks {
            self.events.push(Event::BrokenConnection);
        }
        breaks
    }
}

/// The connection is over for both ends.
#[derive(Debug)]
struct Over;

impl Wire {
    fn carry(&mut self, state: &mut State, hosts: &[Host], trace: &mut Trace) -> Result<(), Over> {
        let [one, other] = &mut self.ends;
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

    /// Takes what the process has written.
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
                // A socket that ends in an error ends all the same.
                Poll::Ready(_) => {}
                Poll::Pending => return Ok(()),
            }
            if state.breaks() {
                return Err(Over);
            }
            let bytes = Bytes::copy_from_slice(part.filled());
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

    /// Hands what has arrived to the process at the other end.
    fn deliver_to(
        &mut self,
        other: &mut Self,
        state: &mut State,
        hosts: &[Host],
        trace: &mut Trace,
    ) -> Result<(), Over> {
        let (from, to) = (self.host, other.host);
        let mut context = Context::from_waker(Waker::noop());
        while let Some((due_ms, bytes)) = self.sent.front_mut()
            && *due_ms <= state.now_ms
        {
            let Some(stream) = &mut other.stream else {
                if hosts[to].is_on() && !state.is_cut(to, from) {
                    // It has never heard of this connection.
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
                // The process is gone, and its machine says so if it can.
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
