//! A TCP proxy on loopback that drops or slows the connections between brokers.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    time::sleep,
};

/// Runs until the runtime of the test ends.
#[derive(Debug, Default)]
pub(super) struct Proxy {
    pub(super) port: u16,
    is_blocked: AtomicBool,
    /// The number of connections so far.
    accepted: AtomicU64,
    /// Connections with a lower number pass no more bytes.
    dropped_below: AtomicU64,
    micros_per_byte: AtomicU64,
    /// The number of connections that have passed [`BUSY_BYTES`].
    busy: AtomicU64,
}

pub(super) const BUSY_BYTES: usize = 100_000;

impl Proxy {
    pub(super) async fn to(target: u16) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let proxy = Arc::new(Self {
            port,
            ..Self::default()
        });
        let serving = Arc::clone(&proxy);
        tokio::spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&serving).serve(caller, target));
            }
        });
        proxy
    }

    pub(super) fn block(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Relaxed);
    }

    /// Silences the open connections. New ones work.
    pub(super) fn drop_flows(&self) {
        self.dropped_below
            .store(self.accepted.load(Relaxed), Relaxed);
    }

    pub(super) fn limit(&self, bytes_per_second: u64) {
        self.micros_per_byte
            .store(1_000_000 / bytes_per_second, Relaxed);
    }

    pub(super) fn busy_connections(&self) -> u64 {
        self.busy.load(Relaxed)
    }

    async fn serve(self: Arc<Self>, mut caller: TcpStream, target: u16) -> io::Result<()> {
        let mut callee = TcpStream::connect(("127.0.0.1", target)).await?;
        caller.set_nodelay(true)?;
        callee.set_nodelay(true)?;
        let number = self.accepted.fetch_add(1, Relaxed);
        let caller = caller.split();
        let callee = callee.split();
        tokio::select! {
            ended = self.copy(number, caller.0, callee.1) => ended,
            ended = self.copy(number, callee.0, caller.1) => ended,
        }
    }

    async fn copy(
        &self,
        number: u64,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 16 << 10];
        let mut total = 0;
        loop {
            let len = from.read(&mut buffer).await?;
            while self.is_blocked.load(Relaxed) || number < self.dropped_below.load(Relaxed) {
                sleep(Duration::from_millis(100)).await;
            }
            if len == 0 {
                return Ok(());
            }
            self.busy
                .fetch_add((total..total + len).contains(&BUSY_BYTES).into(), Relaxed);
            total += len;
            sleep(Duration::from_micros(
                len as u64 * self.micros_per_byte.load(Relaxed),
            ))
            .await;
            to.write_all(&buffer[..len]).await?;
        }
    }
}
