//! A TCP proxy on loopback that delays, slows or drops connections.

use std::{
    io::{self, Read as _, Write as _},
    net::{Ipv4Addr, Shutdown, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
        mpsc,
    },
    thread::{self, sleep},
    time::{Duration, Instant},
};

/// See [`Proxy::busy_connections`].
pub const BUSY_BYTES: usize = 100_000;

/// A port on loopback, which serves each connection on a thread until this value is dropped.
#[derive(Debug)]
pub struct Listening {
    /// The port.
    pub port: u16,
    is_closed: Arc<AtomicBool>,
}

impl Listening {
    /// An error ends only its connection: brokers are killed, and they retry.
    pub fn start(
        serve: impl Fn(TcpStream) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let listening = Self {
            port: listener.local_addr()?.port(),
            is_closed: Arc::default(),
        };
        let is_closed = Arc::clone(&listening.is_closed);
        let serve = Arc::new(serve);
        thread::spawn(move || {
            let incoming = listener.incoming().flatten();
            for client in incoming.take_while(|_| !is_closed.load(Relaxed)) {
                let serve = Arc::clone(&serve);
                thread::spawn(move || client.set_nodelay(true).and_then(|()| serve(client)));
            }
        });
        Ok(listening)
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.is_closed.store(true, Relaxed);
        // The connection wakes the thread that accepts.
        let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Proxy {
    listening: Listening,
    link: Arc<Link>,
}

#[derive(Debug, Default)]
struct Link {
    one_way: Duration,
    is_blocked: AtomicBool,
    /// The number of connections so far.
    accepted: AtomicU64,
    /// Connections with a lower number pass no more bytes.
    dropped_below: AtomicU64,
    micros_per_byte: AtomicU64,
    busy: AtomicU64,
}

impl Proxy {
    /// A proxy before another port on loopback.
    pub fn to(target: u16, round_trip: Duration) -> io::Result<Self> {
        let link = Arc::new(Link {
            one_way: round_trip / 2,
            ..Link::default()
        });
        let shared = Arc::clone(&link);
        let listening = Listening::start(move |caller| {
            let callee = TcpStream::connect((Ipv4Addr::LOCALHOST, target))?;
            callee.set_nodelay(true)?;
            let number = shared.accepted.fetch_add(1, Relaxed);
            thread::scope(|scope| {
                scope.spawn(|| shared.copy(number, &callee, &caller));
                shared.copy(number, &caller, &callee);
            });
            Ok(())
        })?;
        Ok(Self { listening, link })
    }

    /// The port for callers.
    pub const fn port(&self) -> u16 {
        self.listening.port
    }

    /// Holds all bytes back, or lets them pass again.
    pub fn block(&self, is_blocked: bool) {
        self.link.is_blocked.store(is_blocked, Relaxed);
    }

    /// Silences the open connections. New ones work.
    pub fn drop_flows(&self) {
        let accepted = self.link.accepted.load(Relaxed);
        self.link.dropped_below.store(accepted, Relaxed);
    }

    /// Limits each direction of each connection.
    pub fn limit(&self, bytes_per_second: u64) {
        let micros = 1_000_000 / bytes_per_second;
        self.link.micros_per_byte.store(micros, Relaxed);
    }

    /// The number of connections that have passed [`BUSY_BYTES`].
    pub fn busy_connections(&self) -> u64 {
        self.link.busy.load(Relaxed)
    }
}

impl Drop for Proxy {
    /// Lets the threads of silent connections end.
    fn drop(&mut self) {
        self.block(false);
        self.link.dropped_below.store(0, Relaxed);
    }
}

impl Link {
    /// Copies one direction. Its end closes both.
    fn copy(&self, number: u64, mut from: &TcpStream, mut to: &TcpStream) {
        // Only a distant link has bytes under way.
        let (sender, receiver) = mpsc::sync_channel(if self.one_way.is_zero() { 0 } else { 1024 });
        let wait_for_way = || {
            while self.is_blocked.load(Relaxed) || number < self.dropped_below.load(Relaxed) {
                sleep(Duration::from_millis(100));
            }
        };
        thread::scope(|scope| {
            scope.spawn(move || {
                let mut buffer = vec![0; 16 << 10];
                while let Ok(len @ 1..) = from.read(&mut buffer)
                    && sender
                        .send((Instant::now() + self.one_way, buffer[..len].to_vec()))
                        .is_ok()
                {}
            });
            let mut total = 0;
            let _ = receiver.into_iter().try_for_each(|(due, bytes)| {
                wait_for_way();
                let len = bytes.len();
                self.busy
                    .fetch_add((total..total + len).contains(&BUSY_BYTES).into(), Relaxed);
                total += len;
                sleep(due.saturating_duration_since(Instant::now()));
                sleep(Duration::from_micros(
                    len as u64 * self.micros_per_byte.load(Relaxed),
                ));
                to.write_all(&bytes)
            });
            wait_for_way();
            let _ = (to.shutdown(Shutdown::Both), from.shutdown(Shutdown::Both));
        });
    }
}
