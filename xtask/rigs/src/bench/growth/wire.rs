//! One blocking connection, and the fields of Kafka's messages in their versions without tags.
//!
//! A client library would add requests of its own, and could not be 10 000 clients at little cost.

use std::{
    io::{Read, Write},
    net::{Ipv4Addr, TcpStream},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

/// No request may take this long, including its retries.
const PATIENCE: Duration = Duration::from_mins(1);

/// The error codes of a topic or a coordinator that is not ready yet, and of a transaction whose
/// predecessor has not ended yet.
const RETRIABLE: [i16; 7] = [3, 5, 6, 14, 15, 16, 51];

/// Encoded fields. An array is its length as `i32`, and then its elements.
#[derive(Debug, Clone, Default)]
pub(super) struct Fields(pub(super) Vec<u8>);

impl Fields {
    /// The header of a request, without a client id. The length stays 0 until the request is sent.
    pub(super) fn request((key, version): (i16, i16)) -> Self {
        Self::default().i32(0).i16(key).i16(version).i32(0).i16(-1)
    }

    pub(super) fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(super) fn i16(self, number: i16) -> Self {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn i32(self, number: i32) -> Self {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn i64(self, number: i64) -> Self {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn string(self, text: &str) -> Self {
        self.i16(text.len() as i16).raw(text.as_bytes())
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> Self {
        self.i32(bytes.len() as i32).raw(bytes)
    }

    /// Bytes inside a record batch, whose length is a zigzag varint.
    pub(super) fn varbytes(mut self, bytes: &[u8]) -> Self {
        let mut rest = bytes.len() << 1;
        while 0x80 <= rest {
            self.0.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.raw(&[rest as u8]).raw(bytes)
    }

    /// An array of one topic with an array of one partition, up to the partition's index.
    pub(super) fn partition(self, topic: &str, index: i32) -> Self {
        self.i32(1).string(topic).i32(1).i32(index)
    }
}

/// The unread rest of a response.
#[derive(Debug)]
pub(super) struct Response<'a>(&'a [u8]);

impl<'a> Response<'a> {
    pub(super) fn take(&mut self, len: usize) -> anyhow::Result<&'a [u8]> {
        self.0.split_off(..len).context("a response is too short")
    }

    pub(super) fn i16(&mut self) -> anyhow::Result<i16> {
        Ok(i16::from_be_bytes(self.take(2)?.try_into()?))
    }

    pub(super) fn i32(&mut self) -> anyhow::Result<i32> {
        Ok(i32::from_be_bytes(self.take(4)?.try_into()?))
    }

    pub(super) fn i64(&mut self) -> anyhow::Result<i64> {
        Ok(i64::from_be_bytes(self.take(8)?.try_into()?))
    }

    pub(super) fn string(&mut self) -> anyhow::Result<&'a str> {
        let len = self.i16()?.try_into()?;
        Ok(str::from_utf8(self.take(len)?)?)
    }
}

/// A connection to a broker on loopback, with one request at a time.
#[derive(Debug)]
pub(super) struct Connection {
    socket: TcpStream,
    response: Vec<u8>,
}

impl Connection {
    pub(super) fn open(port: u16) -> anyhow::Result<Self> {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).context("connect")?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        let response = Vec::new();
        Ok(Self { socket, response })
    }

    /// Sends a request until it succeeds. `error_at` is the position of the error code in the body
    /// of the response. Returns the fields after the error code.
    pub(super) fn call(
        &mut self,
        request: Fields,
        error_at: usize,
    ) -> anyhow::Result<Response<'_>> {
        let Fields(mut frame) = request;
        let len = frame.len() as u32 - 4;
        frame[..4].copy_from_slice(&len.to_be_bytes());
        let key = Response(&frame[4..]).i16()?;
        // The correlation id comes before the body.
        let error_at = 4 + error_at;
        let begin = Instant::now();
        loop {
            let mut response = self
                .exchange(&frame)
                .with_context(|| format!("call API {key}"))?;
            response.take(error_at)?;
            let code = response.i16()?;
            if code == 0 {
                return Ok(Response(&self.response[error_at + 2..]));
            }
            let may_retry = RETRIABLE.contains(&code) && begin.elapsed() < PATIENCE;
            ensure!(may_retry, "API {key} failed with the error code {code}");
            sleep(begin.elapsed() / 2);
        }
    }

    fn exchange(&mut self, frame: &[u8]) -> anyhow::Result<Response<'_>> {
        self.socket.write_all(frame)?;
        let mut len = [0; 4];
        self.socket.read_exact(&mut len)?;
        self.response.resize(u32::from_be_bytes(len) as usize, 0);
        self.socket.read_exact(&mut self.response)?;
        Ok(Response(&self.response))
    }
}
