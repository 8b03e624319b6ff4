//! A proxy on loopback that injects faults between the brokers and an S3 server, and counts them.
//!
//! It forwards the bytes of a request unchanged, so the signature stays valid. A client of
//! HTTP/1.1 has only one request at a time on a connection, so the first bytes after a request
//! begin its answer.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc},
    thread::{self, sleep},
    time::{Duration, Instant},
};

use crate::proxy::Listening;

/// The longest delay of a request, in milliseconds.
const DELAY_MS_MAX: u64 = 1500;

/// The fault of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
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
    /// The request reaches the server this much later.
    Slow(Duration),
    /// The request waits for [`Proxy::repair`], and then succeeds.
    Hang,
    /// The answer is 404, and the server gets no request.
    Missing,
    /// The object seems to lack the last byte of the answer.
    Short,
    /// The body of the answer has another byte at this position.
    Changed(usize),
}

/// The fault of all requests for a time. The server gets none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// The connection closes at once.
    Closed,
    /// The connection is silent, and closes at the end of the outage.
    Silent,
}

/// The kinds of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Request {
    ReadSegment,
    UploadPart,
    CompleteParts,
    DeleteSegment,
    DeleteManifest,
    DeleteTail,
    WriteRelay,
    ReadRelay,
    DeleteRelay,
    ListRelay,
    Other,
}

/// The requests so far.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    /// The requests that got each fault.
    pub faults: BTreeMap<Fault, u64>,
    /// The totals of each kind.
    pub by_kind: BTreeMap<Request, Count>,
    /// The requests that an outage has stopped.
    pub outages: BTreeMap<Outage, u64>,
    /// The requests that the server has answered with success, also if the answer was lost.
    pub done: BTreeMap<Request, u64>,
}

/// The requests of one kind so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Count {
    /// All that no outage has stopped.
    pub requests: u64,
    /// The requests that got a fault.
    pub faults: u64,
    /// The bodies of those that the server has answered, and of their answers.
    pub bytes: u64,
}

/// The proxy takes no more requests after this value is dropped.
#[derive(Debug)]
pub struct Proxy {
    listening: Listening,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    has_changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    random: fastrand::Rng,
    /// The share of the requests that get a random fault.
    percent: u32,
    /// The delay of every request.
    latency: Duration,
    planned: Vec<(Request, Fault)>,
    /// The faults that stay until the repair.
    lasting: BTreeMap<Request, Fault>,
    /// The outage, and its end.
    outage: Option<(Outage, Instant)>,
    is_stopped: bool,
    counts: Counts,
}

impl Fault {
    /// The faults of [`Proxy::inject_randomly`], which a retry overcomes.
    const ALL: [Self; 5] = [
        Self::Unavailable,
        Self::Delay,
        Self::LostAnswer,
        Self::CutAnswer,
        Self::LateEffect,
    ];
}

impl Proxy {
    /// Starts a proxy before `server`, without faults.
    pub fn start(server: SocketAddr) -> io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let serving = Arc::clone(&shared);
        let listening = Listening::start(move |client| serve(&serving, &client, server))?;
        Ok(Self { listening, shared })
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.listening.port).into()
    }

    /// From now on, this share of the requests gets a random fault.
    pub fn inject_randomly(&self, percent: u32, seed: u64) {
        let state = &mut *self.shared.lock();
        state.percent = percent;
        state.random = fastrand::Rng::with_seed(seed);
    }

    /// From now on, every request reaches the server this much later.
    pub fn set_latency(&self, latency: Duration) {
        self.shared.lock().latency = latency;
    }

    /// The next request of this kind gets this fault.
    pub fn inject_once(&self, request: Request, fault: Fault) {
        self.shared.lock().planned.push((request, fault));
    }

    /// All requests of these kinds get this fault, until [`repair`](Self::repair).
    pub fn inject(&self, requests: &[Request], fault: Fault) {
        let faults = requests.iter().map(|&it| (it, fault));
        self.shared.lock().lasting.extend(faults);
    }

    /// Ends the faults of [`inject`](Self::inject).
    pub fn repair(&self) {
        self.shared.lock().lasting.clear();
        self.shared.has_changed.notify_all();
    }

    /// Begins an outage, which ends by itself after `length`.
    pub fn begin_outage(&self, outage: Outage, length: Duration) {
        self.shared.lock().outage = Some((outage, Instant::now() + length));
        self.shared.has_changed.notify_all();
    }

    /// Ends the outage early.
    pub fn end_outage(&self) {
        self.shared.lock().outage = None;
        self.shared.has_changed.notify_all();
    }

    /// The totals of one kind.
    pub fn count(&self, request: Request) -> Count {
        *self
            .shared
            .lock()
            .counts
            .by_kind
            .entry(request)
            .or_default()
    }

    /// All totals.
    pub fn counts(&self) -> Counts {
        self.shared.lock().counts.clone()
    }

    /// How many requests of this kind have succeeded at the server.
    pub fn done(&self, request: Request) -> u64 {
        self.counts().done.get(&request).copied().unwrap_or(0)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.lock().is_stopped = true;
        self.end_outage();
        self.repair();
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
            let changes = &self.has_changed;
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
            None => state.lasting.get(&request).copied(),
        };
        let count = state.counts.by_kind.entry(request).or_default();
        count.requests += 1;
        count.faults += u64::from(fault.is_some());
        if let Some(fault) = fault {
            *state.counts.faults.entry(fault).or_default() += 1;
        }
        let delay_ms = state.random.u64(DELAY_MS_MAX / 10..DELAY_MS_MAX);
        (fault, Duration::from_millis(delay_ms))
    }
}

/// A request whose answer has not begun, with the length of its body.
type Sent = (Request, Option<Fault>, usize);

/// Serves one connection, with a connection of its own to the server.
fn serve(shared: &Shared, client: &TcpStream, server: SocketAddr) -> io::Result<()> {
    let server = &TcpStream::connect(server)?;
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
        let message = Message::read(&mut reader)?;
        let request = Request::of(&message);
        if !shared.admits() {
            return Ok(End::Now);
        }
        let latency = shared.lock().latency;
        sleep(latency);
        let (fault, delay) = shared.choose(request);
        match fault {
            Some(Fault::Unavailable) => {
                client.write_all(&message.refusal(503, "SlowDown"))?;
                continue;
            }
            Some(Fault::Missing) => {
                client.write_all(&message.refusal(404, "NoSuchKey"))?;
                continue;
            }
            Some(Fault::Slow(delay)) => sleep(delay),
            Some(Fault::Hang) => {
                let hangs = |it: &mut State| it.lasting.contains_key(&request);
                drop(shared.has_changed.wait_while(shared.lock(), hangs));
            }
            Some(Fault::Delay) => sleep(delay),
            Some(Fault::LateEffect) => {
                client.shutdown(Shutdown::Both)?;
                sleep(delay);
            }
            _ => {}
        }
        outbox
            .send((request, fault, message.body().len()))
            .map_err(io::Error::other)?;
        server.write_all(&message.bytes)?;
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
        if let Ok((request, fault, sent)) = inbox.try_recv() {
            let first = &buffer[..length];
            let bytes = sent + Message::read_head(&mut &*first).map_or(0, |it| it.body_len());
            shared
                .lock()
                .counts
                .by_kind
                .entry(request)
                .or_default()
                .bytes += bytes as u64;
            if first.starts_with(b"HTTP/1.1 2") {
                *shared.lock().counts.done.entry(request).or_default() += 1;
            }
            match fault {
                Some(Fault::LostAnswer | Fault::LateEffect) => return Ok(()),
                Some(Fault::CutAnswer) => return client.write_all(&buffer[..length - 1]),
                Some(fault @ (Fault::Short | Fault::Changed(_))) => {
                    let answer = Message::read(&mut BufReader::new(first.chain(server)))?;
                    client.write_all(&answer.damaged(fault))?;
                    continue;
                }
                _ => {}
            }
        }
        client.write_all(&buffer[..length])?;
    }
}

/// A request or an answer in HTTP/1.1.
#[derive(Debug)]
pub struct Message {
    head: String,
    /// The head and the body.
    bytes: Vec<u8>,
}

impl Message {
    /// The end of the connection is an error.
    pub fn read(reader: &mut impl BufRead) -> io::Result<Self> {
        let mut message = Self::read_head(reader)?;
        // These calls have no loop over the bytes, so a debug build is fast enough for a benchmark.
        message.bytes = vec![0; message.head.len() + message.body_len()];
        let (head, body) = message.bytes.split_at_mut(message.head.len());
        head.copy_from_slice(message.head.as_bytes());
        reader.read_exact(body)?;
        Ok(message)
    }

    fn read_head(reader: &mut impl BufRead) -> io::Result<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(Self {
            head,
            bytes: Vec::new(),
        })
    }

    /// The method and the target of a request.
    pub fn line(&self) -> (&str, &str) {
        let mut words = self.head.split(' ');
        (words.next().unwrap_or(""), words.next().unwrap_or(""))
    }

    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, lines) = self.head.split_once("\r\n")?;
        let mut headers = [httparse::EMPTY_HEADER; 64];
        httparse::parse_headers(lines.as_bytes(), &mut headers).ok()?;
        let found = headers.iter().find(|it| it.name.eq_ignore_ascii_case(name));
        str::from_utf8(found?.value).ok()
    }

    /// S3 takes no body without this header.
    fn body_len(&self) -> usize {
        let length = self.header("content-length");
        length.and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    /// The bytes after the head.
    pub fn body(&self) -> &[u8] {
        &self.bytes[self.head.len()..]
    }

    /// The answer to this request. Each of the `headers` ends with a line end.
    pub fn answer(&self, status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
        let length = body.len();
        let head = format!(
            "HTTP/1.1 {status} \r\n{headers}ETag: \"1\"\r\nContent-Length: {length}\r\n\r\n"
        );
        let body = if self.line().0 == "HEAD" { &[] } else { body };
        [head.as_bytes(), body].concat()
    }

    /// The answer with one of S3's errors.
    pub fn refusal(&self, status: u16, code: &str) -> Vec<u8> {
        let body = format!("<Error><Code>{code}</Code></Error>");
        self.answer(status, "", body.as_bytes())
    }

    /// The bytes of this answer to the read of a range, with a fault.
    fn damaged(&self, fault: Fault) -> Vec<u8> {
        let range = self.header("content-range");
        let first = range.and_then(|it| it.strip_prefix("bytes ")?.split_once('-')?.0.parse().ok());
        let mut body = self.body().to_vec();
        match fault {
            Fault::Changed(position) => body
                .iter_mut()
                .skip(position)
                .take(1)
                .for_each(|it| *it ^= 1),
            _ => drop(body.pop()),
        }
        let Some(first): Option<usize> = first else {
            return self.bytes.clone();
        };
        let end = first + body.len();
        let range = format!("Content-Range: bytes {first}-{}/{end}\r\n", end - 1);
        self.answer(206, &range, &body)
    }
}

impl Request {
    fn of(message: &Message) -> Self {
        let (method, target) = message.line();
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
            ("GET", ..) if query.replace("%2F", "/").contains("/relay/") => Self::ListRelay,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
#[path = "s3_proxy_tests.rs"]
mod tests;
