//! A proxy on loopback that injects faults between the brokers and an S3 server, and counts them.
//!
//! It forwards the bytes of a request unchanged, so the signature stays valid. It never parses an
//! answer: a client of HTTP/1.1 has only one request at a time on a connection, so the first bytes
//! after a request begin its answer.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    thread::{self, sleep},
    time::{Duration, Instant},
};

/// The longest delay of a request, in milliseconds.
const DELAY_MS_MAX: u64 = 1500;

const SLOW_DOWN: &str = "<Error><Code>SlowDown</Code><Message>Injected.</Message></Error>";

/// The fault of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The answer is 503, and the server gets no request.
    Unavailable,
    /// The request reaches the server later.
    Delay,
    /// The request takes effect, and the connection closes instead of the answer.
    LostAnswer,
    /// The connection closes in the middle of the answer.
    CutAnswer,
    /// The connection closes at once, and the request takes effect later.
    LateEffect,
}

/// The fault of all requests for a time. The server gets none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outage {
    /// The connection closes at once.
    Closed,
    /// The connection is silent, and closes at the end of the outage.
    Silent,
}

/// The kinds of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Request {
    ReadSegment,
    UploadPart,
    CompleteParts,
    DeleteSegment,
    DeleteManifest,
    DeleteTail,
    WriteRelay,
    ReadRelay,
    DeleteRelay,
    Other,
}

/// The requests so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counts {
    pub(crate) faults: BTreeMap<Fault, u64>,
    /// The requests that an outage has stopped.
    pub(crate) outages: BTreeMap<Outage, u64>,
    /// The requests that the server has answered with success, also if the answer was lost.
    pub(crate) done: BTreeMap<Request, u64>,
}

/// The proxy takes no more requests after this value is dropped.
#[derive(Debug)]
pub(crate) struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    outage_has_changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    random: fastrand::Rng,
    /// The share of the requests that get a random fault.
    percent: u32,
    /// The delay of every request.
    latency: Duration,
    planned: Vec<(Request, Fault)>,
    /// The outage, and its end.
    outage: Option<(Outage, Instant)>,
    is_stopped: bool,
    counts: Counts,
}

impl Fault {
    pub(crate) const ALL: [Self; 5] = [
        Self::Unavailable,
        Self::Delay,
        Self::LostAnswer,
        Self::CutAnswer,
        Self::LateEffect,
    ];
}

impl Proxy {
    /// Starts a proxy before `server`, without faults.
    pub(crate) fn start(server: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Self {
            address: listener.local_addr()?,
            shared: Arc::default(),
        };
        let shared = Arc::clone(&proxy.shared);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.lock().is_stopped {
                    return;
                }
                let shared = Arc::clone(&shared);
                // A broken connection is no failure: brokers are killed, and they retry.
                thread::spawn(move || serve(&shared, &client, server));
            }
        });
        Ok(proxy)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// From now on, this share of the requests gets a random fault.
    pub(crate) fn inject_randomly(&self, percent: u32, seed: u64) {
        let state = &mut *self.shared.lock();
        state.percent = percent;
        state.random = fastrand::Rng::with_seed(seed);
    }

    /// From now on, every request reaches the server this much later.
    pub(crate) fn set_latency(&self, latency: Duration) {
        self.shared.lock().latency = latency;
    }

    /// The next request of this kind gets this fault.
    pub(crate) fn inject_once(&self, request: Request, fault: Fault) {
        self.shared.lock().planned.push((request, fault));
    }

    /// Begins an outage, which ends by itself after `length`.
    pub(crate) fn begin_outage(&self, outage: Outage, length: Duration) {
        self.shared.lock().outage = Some((outage, Instant::now() + length));
        self.shared.outage_has_changed.notify_all();
    }

    /// Ends the outage early.
    pub(crate) fn end_outage(&self) {
        self.shared.lock().outage = None;
        self.shared.outage_has_changed.notify_all();
    }

    pub(crate) fn counts(&self) -> Counts {
        self.shared.lock().counts.clone()
    }

    /// How many requests of this kind have succeeded at the server.
    pub(crate) fn done(&self, request: Request) -> u64 {
        self.counts().done.get(&request).copied().unwrap_or(0)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.lock().is_stopped = true;
        self.end_outage();
        // The connection wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a request may go on. During a silent outage, this waits for its end.
    fn admits(&self) -> bool {
        let mut state = self.lock();
        let Some((outage, end)) = state.outage.filter(|(_, end)| Instant::now() < *end) else {
            return !state.is_stopped;
        };
        *state.counts.outages.entry(outage).or_default() += 1;
        if outage == Outage::Silent {
            let rest = end.saturating_duration_since(Instant::now());
            let lasts = |state: &mut State| state.outage == Some((outage, end));
            let changes = &self.outage_has_changed;
            drop(changes.wait_timeout_while(state, rest, lasts));
        }
        false
    }

    /// The fault of a request, and the delay for the faults that need one.
    fn choose(&self, request: Request) -> (Option<Fault>, Duration) {
        let state = &mut *self.lock();
        let fault = match state.planned.iter().position(|(it, _)| *it == request) {
            Some(at) => Some(state.planned.remove(at).1),
            None if state.random.u32(..100) < state.percent => state.random.choice(Fault::ALL),
            None => None,
        };
        if let Some(fault) = fault {
            *state.counts.faults.entry(fault).or_default() += 1;
        }
        let delay_ms = state.random.u64(DELAY_MS_MAX / 10..DELAY_MS_MAX);
        (fault, Duration::from_millis(delay_ms))
    }
}

/// A request whose answer has not begun.
type Sent = (Request, Option<Fault>);

/// Serves one connection, with a connection of its own to the server.
fn serve(shared: &Shared, client: &TcpStream, server: SocketAddr) -> io::Result<()> {
    let server = &TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (outbox, inbox) = mpsc::sync_channel(1);
    thread::scope(|scope| {
        scope.spawn(move || {
            let _ = forward_answers(shared, server, client, &inbox);
            client.shutdown(Shutdown::Both)
        });
        // After a late request, the other thread ends with the answer.
        if forward_requests(shared, client, server, &outbox).ok() != Some(End::AfterAnswer) {
            server.shutdown(Shutdown::Both)?;
        }
        Ok(())
    })
}

/// When the connection to the server closes.
#[derive(Debug, PartialEq, Eq)]
enum End {
    Now,
    AfterAnswer,
}

fn forward_requests(
    shared: &Shared,
    mut client: &TcpStream,
    mut server: &TcpStream,
    outbox: &mpsc::SyncSender<Sent>,
) -> io::Result<End> {
    let mut reader = BufReader::new(client);
    loop {
        let (request, bytes) = read_request(&mut reader)?;
        if !shared.admits() {
            return Ok(End::Now);
        }
        let latency = shared.lock().latency;
        sleep(latency);
        let (fault, delay) = shared.choose(request);
        match fault {
            Some(Fault::Unavailable) => {
                let length = SLOW_DOWN.len();
                let body = if bytes.starts_with(b"HEAD ") {
                    ""
                } else {
                    SLOW_DOWN
                };
                let head = format!("HTTP/1.1 503 Slow Down\r\nContent-Length: {length}\r\n\r\n");
                client.write_all((head + body).as_bytes())?;
                continue;
            }
            Some(Fault::Delay) => sleep(delay),
            Some(Fault::LateEffect) => {
                client.shutdown(Shutdown::Both)?;
                sleep(delay);
            }
            Some(Fault::LostAnswer | Fault::CutAnswer) | None => {}
        }
        outbox.send((request, fault)).map_err(io::Error::other)?;
        server.write_all(&bytes)?;
        if fault == Some(Fault::LateEffect) {
            return Ok(End::AfterAnswer);
        }
    }
}

fn forward_answers(
    shared: &Shared,
    mut server: &TcpStream,
    mut client: &TcpStream,
    inbox: &mpsc::Receiver<Sent>,
) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = server.read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        if let Ok((request, fault)) = inbox.try_recv() {
            if buffer[..length].starts_with(b"HTTP/1.1 2") {
                *shared.lock().counts.done.entry(request).or_default() += 1;
            }
            match fault {
                Some(Fault::LostAnswer | Fault::LateEffect) => return Ok(()),
                Some(Fault::CutAnswer) => return client.write_all(&buffer[..length - 1]),
                _ => {}
            }
        }
        client.write_all(&buffer[..length])?;
    }
}

/// Reads one request with its body. The end of the connection is an error.
fn read_request(reader: &mut impl BufRead) -> io::Result<(Request, Vec<u8>)> {
    let mut bytes = Vec::new();
    while !bytes.ends_with(b"\r\n\r\n") {
        if reader.read_until(b'\n', &mut bytes)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Request::new(&mut headers);
    head.parse(&bytes).map_err(io::Error::other)?;
    let request = Request::of(head.method.unwrap_or(""), head.path.unwrap_or(""));
    // S3 takes no body without this header.
    let mut headers = head.headers.iter();
    let length = headers.find(|it| it.name.eq_ignore_ascii_case("content-length"));
    let length = length.map_or(Ok(0), |it| String::from_utf8_lossy(it.value).parse());
    let length: usize = length.map_err(io::Error::other)?;
    // These calls have no loop over the bytes, so a debug build is fast enough for a benchmark.
    let mut whole = vec![0_u8; bytes.len() + length];
    let (start, body) = whole.split_at_mut(bytes.len());
    start.copy_from_slice(&bytes);
    reader.read_exact(body)?;
    Ok((request, whole))
}

impl Request {
    fn of(method: &str, target: &str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let suffix = path.rsplit_once('.').map_or("", |(_, suffix)| suffix);
        match (method, suffix, query.contains("uploadId=")) {
            ("PUT", _, true) => Self::UploadPart,
            ("POST", _, true) => Self::CompleteParts,
            ("GET", "segment", false) => Self::ReadSegment,
            ("DELETE", "segment", false) => Self::DeleteSegment,
            ("DELETE", "manifest", false) => Self::DeleteManifest,
            ("DELETE", "tail", false) => Self::DeleteTail,
            ("PUT", "relay", false) => Self::WriteRelay,
            ("GET", "relay", false) => Self::ReadRelay,
            ("DELETE", "relay", false) => Self::DeleteRelay,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
#[path = "proxy_tests.rs"]
mod tests;
