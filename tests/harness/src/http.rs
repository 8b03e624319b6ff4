//! Single HTTP requests to a port on loopback. Each has a connection of its own.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, TcpStream},
    time::Duration,
};

use anyhow::{Context, Result};

const TIMEOUT: Duration = Duration::from_secs(20);

/// The header with which a program on the same machine may change something.
pub const JSON: &str = "Content-Type: application/json\r\n";

/// Status code and body of `GET path`.
pub fn get(port: u16, path: &str) -> Result<(u16, String)> {
    get_within(port, path, TIMEOUT)
}

/// Like [`get`], with another timeout.
pub fn get_within(port: u16, path: &str, timeout: Duration) -> Result<(u16, String)> {
    receive(open(port, &format!("GET {path}"), "", "", timeout)?)
}

/// Like [`get`], with the secret of `admin.token.file`.
pub fn get_with_token(port: u16, path: &str, token: &str) -> Result<(u16, String)> {
    let header = format!("Authorization: Bearer {token}\r\n");
    receive(open(port, &format!("GET {path}"), &header, "", TIMEOUT)?)
}

/// Status code and body of a `POST path` without a body.
pub fn post(port: u16, path: &str) -> Result<(u16, String)> {
    receive(send(port, &format!("POST {path}"), JSON, "")?)
}

/// Sends a `request` such as `PUT /a`, and does not wait for its response. `headers` are whole
/// lines.
pub fn send(port: u16, request: &str, headers: &str, body: &str) -> Result<TcpStream> {
    let headers = format!("{headers}Content-Length: {}\r\n", body.len());
    open(port, request, &headers, body, TIMEOUT)
}

/// Status code and body of the response, which ends with its connection.
pub fn receive(stream: impl Read) -> Result<(u16, String)> {
    receive_with_head(stream).map(|(status, _, body)| (status, body))
}

/// Status code, head and body.
pub fn receive_with_head(stream: impl Read) -> Result<(u16, String, String)> {
    let text = io::read_to_string(stream)?;
    let (head, body) = text
        .split_once("\r\n\r\n")
        .context("no end of the HTTP head")?;
    let status = head.split(' ').nth(1).context("no HTTP status")?.parse()?;
    Ok((status, head.to_owned(), body.to_owned()))
}

fn open(
    port: u16,
    request: &str,
    headers: &str,
    body: &str,
    timeout: Duration,
) -> Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    let host = format!("Host: localhost:{port}\r\n");
    let text = format!("{request} HTTP/1.1\r\n{host}{headers}Connection: close\r\n\r\n{body}");
    stream.write_all(text.as_bytes())?;
    Ok(stream)
}
