//! Non-blocking reads and writes on a client's socket, with or without TLS.
//!
//! The caller tries to read or write, and waits for the socket on `WouldBlock`. With TLS the same
//! calls also encrypt and decrypt. Both directions share one lock, which only the connection's task
//! takes.
//!
//! **Invariant:** an idle connection holds no buffer for encrypted bytes, and a waiting one about
//! one TLS record in each direction.

use std::io::{self, IoSlice, Write};

use futures_util::FutureExt;
use parking_lot::Mutex;
use rustix::net::{SendAncillaryBuffer, SendFlags};
use rustls::{ServerConnection, pki_types::CertificateDer};
use tokio::{
    io::{Interest, Ready},
    net::TcpStream,
};

use super::{
    budgets::FREE_REQUEST_BYTES,
    buffer_pool::{self, Buffer, BufferPool},
};
use crate::authentication::turns::Turns;

/// The most encrypted bytes that are read at once.
const CHUNK_BYTES: usize = 64 * 1024;

/// The maximum decryption steps in one read: enough for the largest buffer.
const STEPS_MAX: usize = 64;

/// The socket of one connection.
#[derive(Debug)]
pub(crate) struct Transport {
    socket: TcpStream,
    /// Boxed, because it is large and most connections do not use TLS.
    tls: Option<Box<Mutex<Tls>>>,
}

#[derive(Debug)]
struct Tls {
    session: ServerConnection,
    /// Encrypted bytes that were read but not decrypted yet, for lack of room.
    left_over: Option<Chunk>,
}

/// A buffer whose first `used` bytes are consumed.
#[derive(Debug)]
struct Chunk {
    buffer: Buffer,
    used: usize,
}

impl Transport {
    /// A transport without encryption.
    pub(crate) const fn plain(socket: TcpStream) -> Self {
        Self { socket, tls: None }
    }

    /// A transport with TLS. The handshake must come first.
    pub(crate) fn encrypted(socket: TcpStream, session: ServerConnection) -> Self {
        let left_over = None;
        let tls = Some(Box::new(Mutex::new(Tls { session, left_over })));
        Self { socket, tls }
    }

    /// Moves the socket to the current runtime.
    pub(crate) fn move_here(self) -> io::Result<Self> {
        let socket = TcpStream::from_std(self.socket.into_std()?)?;
        Ok(Self { socket, ..self })
    }

    /// Limits the bytes that the kernel keeps for a peer that does not read. They count toward the
    /// memory of a container. Bytes on their way are not limited. 0 restores the system's limit.
    pub(crate) fn limit_unsent(&self, bytes: u32) {
        if let Err(error) = socket2::SockRef::from(&self.socket).set_tcp_notsent_lowat(bytes) {
            tracing::debug!("set TCP_NOTSENT_LOWAT: {error}");
        }
    }

    /// The socket itself, to wait for it, or to send files without encryption.
    pub(crate) const fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Whether TLS is used. Then `sendfile` cannot be used.
    pub(crate) const fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// Runs the TLS handshake, and returns the client's certificates, its own first. Does nothing
    /// without TLS.
    pub(crate) async fn shake_hands(
        &self,
        turns: &Turns,
    ) -> io::Result<Vec<CertificateDer<'static>>> {
        let Some(tls) = &self.tls else {
            return Ok(Vec::new());
        };
        self.socket.readable().await?;
        loop {
            let mut turn = None;
            // Once the signature is paid for, the rest must not wait behind newer clients.
            if tls.lock().session.protocol_version().is_none() {
                turn = Some(turns.take().await);
                // All tasks that are ready run first, so a crowd of new clients cannot stall them.
                tokio::task::yield_now().await;
                // A client that has left gets no signature.
                let ready = self.socket.ready(Interest::READABLE).now_or_never();
                if ready.transpose()?.is_some_and(Ready::is_read_closed) {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            let step = tls.lock().shake_hands(&self.socket);
            drop(turn);
            match step {
                Ok(HandshakeStep::Done(chain)) => return Ok(chain),
                Ok(HandshakeStep::Write) => self.socket.writable().await?,
                Ok(HandshakeStep::Read) => self.socket.readable().await?,
                Err(error) => {
                    // Send the TLS alert, if that is possible without waiting.
                    let _ = tls.lock().send(&self.socket);
                    return Err(error);
                }
            }
        }
    }

    /// Reads once, or fails with `WouldBlock`. Returns 0 if the peer has closed its side. `told` is
    /// true if the runtime reported the socket as readable.
    pub(crate) fn receive(
        &self,
        buffer: &mut [u8],
        told: bool,
        pool: &BufferPool,
    ) -> io::Result<usize> {
        match &self.tls {
            None => receive(&self.socket, buffer, told),
            Some(tls) => {
                let mut tls = tls.lock();
                let received = tls.receive(&self.socket, buffer, told, pool);
                if let Some(chunk) = &mut tls.left_over {
                    chunk.shrink(pool);
                }
                received
            }
        }
    }

    /// The bytes that have arrived in the kernel, and are not read yet.
    pub(crate) fn unread_bytes(&self) -> usize {
        rustix::io::ioctl_fionread(&self.socket).map_or(0, |bytes| bytes as usize)
    }

    /// Whether the TLS layer has buffered bytes, which the socket does not report as readable.
    pub(crate) fn holds_bytes(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| {
            let mut tls = tls.lock();
            tls.left_over.is_some() || tls.holds_plaintext()
        })
    }

    /// Writes some of these pieces, or fails with `WouldBlock`. `more` says that more bytes follow
    /// at once. Bytes buffered by TLS count as written, see [`Transport::finish_sending`]. They are
    /// at most `buffered_max`.
    pub(crate) fn send(
        &self,
        pieces: &[IoSlice<'_>],
        more: bool,
        buffered_max: usize,
    ) -> io::Result<usize> {
        let Some(tls) = &self.tls else {
            return send(&self.socket, pieces, more);
        };
        let mut tls = tls.lock();
        // Flush the earlier bytes first, so that they cannot pile up.
        tls.send(&self.socket)?;
        tls.session.set_buffer_limit(Some(buffered_max));
        let taken = tls.session.writer().write_vectored(pieces)?;
        // Encryption adds a few bytes to each step. They should not get a packet of their own.
        let more = more || taken < pieces.iter().map(|piece| piece.len()).sum();
        match tls.send_with(&self.socket, more) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Sends the TLS `close_notify`, so that the peer can tell a clean close from a broken
    /// connection.
    pub(crate) fn say_goodbye(&self) {
        if let Some(tls) = &self.tls {
            let mut tls = tls.lock();
            tls.session.send_close_notify();
            // Ignore errors: the peer may be gone.
            let _ = tls.send(&self.socket);
        }
    }

    /// Flushes the bytes buffered by TLS, or fails with `WouldBlock`.
    pub(crate) fn finish_sending(&self) -> io::Result<()> {
        match &self.tls {
            None => Ok(()),
            Some(tls) => tls.lock().send(&self.socket),
        }
    }
}

/// The next step of a handshake.
enum HandshakeStep {
    Read,
    Write,
    Done(Vec<CertificateDer<'static>>),
}

impl Tls {
    fn shake_hands(&mut self, socket: &TcpStream) -> io::Result<HandshakeStep> {
        loop {
            match self.send(socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(HandshakeStep::Write);
                }
                sent => sent?,
            }
            if !self.session.is_handshaking() {
                let certificates = self.session.peer_certificates().unwrap_or_default();
                return Ok(HandshakeStep::Done(certificates.to_vec()));
            }
            match self.session.read_tls(&mut Incoming(socket)) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => self.decrypt()?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(HandshakeStep::Read);
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn decrypt(&mut self) -> io::Result<()> {
        self.session
            .process_new_packets()
            .map_err(io::Error::other)?;
        Ok(())
    }

    /// Sends the buffered encrypted bytes.
    fn send(&mut self, socket: &TcpStream) -> io::Result<()> {
        self.send_with(socket, false)
    }

    /// Like `send`. `more` says that more bytes follow at once.
    fn send_with(&mut self, socket: &TcpStream, more: bool) -> io::Result<()> {
        while self.session.wants_write() {
            self.session.write_tls(&mut Outgoing { socket, more })?;
        }
        Ok(())
    }

    fn holds_plaintext(&mut self) -> bool {
        use io::BufRead as _;
        self.session
            .reader()
            .fill_buf()
            .is_ok_and(|held| !held.is_empty())
    }

    /// Like [`Transport::receive`]. `Interrupted` means that the peer sent many bytes without
    /// application data. The caller should yield before it retries.
    fn receive(
        &mut self,
        socket: &TcpStream,
        buffer: &mut [u8],
        told: bool,
        pool: &BufferPool,
    ) -> io::Result<usize> {
        let mut filled = 0;
        for _ in 0..STEPS_MAX {
            match io::Read::read(&mut self.session.reader(), &mut buffer[filled..]) {
                Ok(0) => return Ok(filled),
                Ok(read) => {
                    filled += read;
                    if filled == buffer.len() {
                        return Ok(filled);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            if self.left_over.is_none() {
                if 0 < filled {
                    return Ok(filled);
                }
                self.left_over = Chunk::read(socket, buffer.len(), told, pool)?;
                if self.left_over.is_none() {
                    return Ok(0);
                }
            }
            self.decrypt_left_over(socket)?;
        }
        match filled {
            0 => Err(io::ErrorKind::Interrupted.into()),
            _ => Ok(filled),
        }
    }

    /// Decrypts part of `left_over`.
    fn decrypt_left_over(&mut self, socket: &TcpStream) -> io::Result<()> {
        if let Some(chunk) = &mut self.left_over {
            let taken = self.session.read_tls(&mut chunk.rest())?;
            chunk.used += taken;
            if chunk.rest().is_empty() {
                self.left_over = None;
            }
        }
        self.decrypt()?;
        // Replies to the client's key updates. They may wait for the next response.
        match self.send(socket) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            _ => Ok(()),
        }
    }
}

impl Chunk {
    /// Reads about `wanted` bytes. `None` if the peer has closed its side.
    fn read(
        socket: &TcpStream,
        wanted: usize,
        told: bool,
        pool: &BufferPool,
    ) -> io::Result<Option<Self>> {
        let mut buffer = pool.take(wanted.clamp(FREE_REQUEST_BYTES, CHUNK_BYTES));
        let read = receive(socket, buffer.unfilled(CHUNK_BYTES), told)?;
        buffer.advance(read);
        Ok((0 < read).then_some(Self { buffer, used: 0 }))
    }

    /// The rest may wait for a long time, so it must not keep a large buffer.
    fn shrink(&mut self, pool: &BufferPool) {
        if buffer_pool::capacity_for(self.rest().len()) <= self.buffer.capacity() / 2 {
            self.buffer = pool.copy(self.rest());
            self.used = 0;
        }
    }

    fn rest(&self) -> &[u8] {
        self.buffer.filled().get(self.used..).unwrap_or_default()
    }
}

/// The source of encrypted bytes.
struct Incoming<'a>(&'a TcpStream);

impl io::Read for Incoming<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        receive(self.0, buffer, true)
    }
}

/// The sink for encrypted bytes.
struct Outgoing<'a> {
    socket: &'a TcpStream,
    more: bool,
}

impl Write for Outgoing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        send(self.socket, pieces, self.more)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads once. `told` is true if the runtime reported the socket as readable.
///
/// A read that does not fill the buffer has emptied the socket. Then the readiness is cleared at
/// once, which saves a system call that would only return `WouldBlock`.
fn receive(socket: &TcpStream, buffer: &mut [u8], told: bool) -> io::Result<usize> {
    let room = buffer.len();
    let mut receive = || -> io::Result<usize> {
        Ok(rustix::io::retry_on_intr(|| {
            rustix::io::read(socket, &mut *buffer)
        })?)
    };
    if !told {
        return receive();
    }
    let mut read = None;
    let outcome = socket.try_io(Interest::READABLE, || {
        let bytes = receive()?;
        read = Some(bytes);
        if 0 < bytes && bytes < room {
            Err(io::ErrorKind::WouldBlock.into())
        } else {
            Ok(())
        }
    });
    match read {
        Some(read) => Ok(read),
        None => outcome.map(|()| 0),
    }
}

fn send(socket: &TcpStream, pieces: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
    let mut flags = SendFlags::NOSIGNAL;
    flags.set(SendFlags::MORE, more);
    socket.try_io(Interest::WRITABLE, || {
        let mut control = SendAncillaryBuffer::default();
        Ok(rustix::io::retry_on_intr(|| {
            rustix::net::sendmsg(socket, pieces, &mut control, flags)
        })?)
    })
}
