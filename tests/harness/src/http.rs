//! Single HTTP requests to the admin port.

use std::{
    io::{Read, Write},
    net::{Ipv4Addr, TcpStream},
    time::Duration,
};

use anyhow::{Context, Result};

/// Status code and body of `GET path` from 127.0.0.1.
pub fn get(port: u16, path: &str) -> Result<(u16, String)> {
    ask(port, "GET", path, "")
}

/// Like [`get`], with the secret of `admin.token.file`.
pub fn get_with_token(port: u16, path: &str, token: &str) -> Result<(u16, String)> {
    ask(
        port,
        "GET",
        path,
        &format!("Authorization: Bearer {token}\r\n"),
    )
}

/// Status code and body of a `POST path` without a body, as a program on the same machine sends it.
pub fn post(port: u16, path: &str) -> Result<(u16, String)> {
    let headers = "Content-Type: application/json\r\nContent-Length: 0\r\n";
    ask(port, "POST", path, headers)
}

/// `headers` are whole lines.
fn ask(port: u16, method: &str, path: &str, headers: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}Connection: close\r\n\r\n"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer
        .split_once("\r\n\r\n")
        .context("no end of the HTTP head")?;
    let status = head.split(' ').nth(1).context("no HTTP status")?.parse()?;
    Ok((status, body.to_owned()))
}
