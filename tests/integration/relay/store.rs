//! An S3 server in memory, on loopback, with a fault for each kind of request.
//!
//! It starts at once, unlike the real server of `cargo xtask bucket`. It checks no signature, and
//! has no multipart uploads.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Condvar, Mutex, MutexGuard},
    thread,
    time::Duration,
};

use jiff::Timestamp;

use crate::raw::produce::now_ms;

/// The first four are requests for relay objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Put,
    Get,
    Delete,
    List,
    /// A read of a range of any other object.
    ColdRead,
    Other,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Delay(Duration),
    /// The request waits for [`Store::repair`], and then succeeds.
    Hang,
    /// The response is 503.
    Throttle,
    Missing,
    /// The object lacks its last byte.
    Short,
    /// The object has another byte at this position.
    Changed(usize),
}

/// Totals since the start.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Count {
    pub(super) requests: u64,
    pub(super) faults: u64,
    /// The bodies of the requests and of their responses.
    pub(super) bytes: u64,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, (Vec<u8>, Timestamp)>,
    faults: BTreeMap<Operation, Fault>,
    counts: BTreeMap<Operation, Count>,
    is_closed: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    repaired: Condvar,
}

/// Serves the bucket `bucket` until it is dropped.
pub(super) struct Store {
    address: SocketAddr,
    shared: Arc<Shared>,
}

impl Store {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared::default());
        let serving = Arc::clone(&shared);
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept()
                && !serving.lock().is_closed
            {
                let serving = Arc::clone(&serving);
                thread::spawn(move || serving.serve(&stream));
            }
        });
        Self { address, shared }
    }

    pub(super) fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Gives all such requests this fault, until [`repair`](Self::repair).
    pub(super) fn inject(&self, operations: &[Operation], fault: Fault) {
        let faults = operations.iter().map(|&it| (it, fault));
        self.shared.lock().faults.extend(faults);
    }

    pub(super) fn repair(&self) {
        self.shared.lock().faults.clear();
        self.shared.repaired.notify_all();
    }

    pub(super) fn count(&self, operation: Operation) -> Count {
        *self.shared.lock().counts.entry(operation).or_default()
    }

    pub(super) fn relay_objects(&self) -> usize {
        let state = self.shared.lock();
        state.objects.keys().filter(|key| is_relay(key)).count()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.repair();
        let mut state = self.shared.lock();
        state.is_closed = true;
        // This connection wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Returns when the connection ends.
    fn serve(&self, mut stream: &TcpStream) -> Option<()> {
        stream.set_nodelay(true).ok()?;
        let mut reader = BufReader::new(stream);
        loop {
            let request = Request::read(&mut reader)?;
            let (status, headers, body) = self.answer(&request);
            let head = format!(
                "HTTP/1.1 {status} \r\n{headers}ETag: \"1\"\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            stream.write_all(head.as_bytes()).ok()?;
            if request.method != "HEAD" {
                stream.write_all(&body).ok()?;
            }
        }
    }

    fn answer(&self, request: &Request) -> Response {
        let operation = request.operation();
        let mut state = self.lock();
        let fault = state.faults.get(&operation).copied();
        let count = state.counts.entry(operation).or_default();
        count.requests += 1;
        count.faults += u64::from(fault.is_some());
        match fault {
            Some(Fault::Throttle) => return error(503, "SlowDown"),
            Some(Fault::Missing) => return error(404, "NoSuchKey"),
            Some(Fault::Hang) => {
                let hangs = |it: &mut State| it.faults.contains_key(&operation);
                state = self.repaired.wait_while(state, hangs).unwrap();
            }
            Some(Fault::Delay(delay)) => {
                drop(state);
                thread::sleep(delay);
                state = self.lock();
            }
            _ => {}
        }
        let response = match request.method.as_str() {
            "PUT" => state.put(request),
            "GET" | "HEAD" => state.get(request, fault),
            "LIST" => state.list(&request.key),
            "DELETE" => {
                state.objects.remove(&request.key);
                (204, String::new(), Vec::new())
            }
            _ => error(501, "NotImplemented"),
        };
        let bytes = request.body.len() + response.2.len();
        state.counts.entry(operation).or_default().bytes += bytes as u64;
        response
    }
}

impl State {
    fn put(&mut self, request: &Request) -> Response {
        if request.headers.contains_key("if-none-match") && self.objects.contains_key(&request.key)
        {
            return error(412, "PreconditionFailed");
        }
        let now = Timestamp::from_millisecond(now_ms()).unwrap();
        self.objects
            .insert(request.key.clone(), (request.body.clone(), now));
        (200, String::new(), Vec::new())
    }

    fn get(&self, request: &Request, fault: Option<Fault>) -> Response {
        let Some((mut bytes, _)) = self.objects.get(&request.key).cloned() else {
            return error(404, "NoSuchKey");
        };
        match fault {
            Some(Fault::Short) => bytes.truncate(bytes.len() - 1),
            Some(Fault::Changed(position)) => bytes[position] ^= 1,
            _ => {}
        }
        let Some((first, last)) = request.range() else {
            return (200, String::new(), bytes);
        };
        if bytes.len() <= first {
            return error(416, "InvalidRange");
        }
        let last = last.min(bytes.len() - 1);
        let header = format!("Content-Range: bytes {first}-{last}/{}\r\n", bytes.len());
        (206, header, bytes[first..=last].to_vec())
    }

    fn list(&self, prefix: &str) -> Response {
        let entries = self.objects.iter().filter_map(|(key, (bytes, time))| {
            Some(match key.strip_prefix(prefix)?.split_once('/') {
                Some((folder, _)) => {
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
                }
                None => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>{time}</LastModified></Contents>",
                    bytes.len()
                ),
            })
        });
        let entries: String = entries.collect::<BTreeSet<_>>().into_iter().collect();
        let body = format!("<ListBucketResult>{entries}</ListBucketResult>");
        (200, String::new(), body.into_bytes())
    }
}

/// The status, more lines of the head, and the body.
type Response = (u16, String, Vec<u8>);

fn error(status: u16, code: &str) -> Response {
    let body = format!("<Error><Code>{code}</Code></Error>");
    (status, String::new(), body.into_bytes())
}

fn is_relay(key: &str) -> bool {
    key.contains("/relay/")
}

/// A listing has the method `LIST`, and its prefix as the key.
struct Request {
    method: String,
    key: String,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl Request {
    fn read(reader: &mut BufReader<&TcpStream>) -> Option<Self> {
        let mut lines = reader.by_ref().lines().map_while(Result::ok);
        let first = lines.next()?.replace("%2F", "/");
        let mut words = first.split(' ');
        let method = words.next()?;
        let target = words.next()?;
        let (method, key) = match target.split_once("prefix=") {
            Some((_, rest)) => ("LIST", rest.split('&').next()?),
            None => (method, target.strip_prefix("/bucket/")?),
        };
        let headers = lines.map_while(|line| {
            let (name, value) = line.split_once(": ")?;
            Some((name.to_lowercase(), value.to_owned()))
        });
        let headers: BTreeMap<_, _> = headers.collect();
        let len = headers.get("content-length").and_then(|it| it.parse().ok());
        let mut body = vec![0; len.unwrap_or(0)];
        reader.read_exact(&mut body).ok()?;
        Some(Self {
            method: method.to_owned(),
            key: key.to_owned(),
            headers,
            body,
        })
    }

    /// The first and the last byte.
    fn range(&self) -> Option<(usize, usize)> {
        let range = self.headers.get("range")?.strip_prefix("bytes=")?;
        let (first, last) = range.split_once('-')?;
        first.parse().ok().zip(last.parse().ok())
    }

    fn operation(&self) -> Operation {
        match (is_relay(&self.key), self.method.as_str()) {
            (true, "PUT") => Operation::Put,
            (true, "DELETE") => Operation::Delete,
            (true, "LIST") => Operation::List,
            (true, _) => Operation::Get,
            (false, _) if self.range().is_some() => Operation::ColdRead,
            (false, _) => Operation::Other,
        }
    }
}
