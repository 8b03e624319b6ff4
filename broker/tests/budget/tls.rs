//! TLS 1.3 for a client that must not allocate during a window.
//!
//! rustls allocates. So the requests are encrypted before the window, and the responses are
//! decrypted after it.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    sync::Arc,
};

use rustls::{ClientConfig, ClientConnection, RootCertStore, crypto::ring, version::TLS13};

const HOST: &str = "localhost";
const HEADER_BYTES: usize = 5;
/// The content type and the authentication tag of a TLS record.
const TRAILER_BYTES: usize = 17;

/// Writes a new key and its certificate to `keystore`, and returns a session that trusts them.
#[expect(deprecated, reason = "the broker uses ring too")]
pub(crate) fn session(keystore: &Path) -> ClientConnection {
    let made = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
    fs::write(
        keystore,
        made.signing_key.serialize_pem() + &made.cert.pem(),
    )
    .unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_protocol_versions(&[&TLS13])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut session = ClientConnection::new(Arc::new(config), HOST.try_into().unwrap()).unwrap();
    session.set_buffer_limit(None);
    session
}

pub(crate) fn encrypt(session: &mut ClientConnection, plaintext: &[u8]) -> Vec<u8> {
    session.writer().write_all(plaintext).unwrap();
    let mut records = Vec::new();
    while session.wants_write() {
        session.write_tls(&mut records).unwrap();
    }
    records
}

/// Appends TLS records to `records` until they hold so many bytes of plaintext.
pub(crate) fn receive(socket: &mut TcpStream, mut plaintext_bytes: usize, records: &mut Vec<u8>) {
    while 0 < plaintext_bytes {
        let mut header = [0; HEADER_BYTES];
        socket.read_exact(&mut header).unwrap();
        records.extend(header);
        let length = usize::from(u16::from_be_bytes([header[3], header[4]]));
        let start = records.len();
        records.resize(start + length, 0);
        socket.read_exact(&mut records[start..]).unwrap();
        plaintext_bytes -= length - TRAILER_BYTES;
    }
}

pub(crate) fn decrypt(session: &mut ClientConnection, mut records: &[u8]) -> Vec<u8> {
    let mut plaintext = Vec::new();
    while !records.is_empty() {
        session.read_tls(&mut records).unwrap();
        let state = session.process_new_packets().unwrap();
        let start = plaintext.len();
        plaintext.resize(start + state.plaintext_bytes_to_read(), 0);
        session
            .reader()
            .read_exact(&mut plaintext[start..])
            .unwrap();
    }
    plaintext
}
