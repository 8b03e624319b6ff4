//! A network with a round trip time, on loopback.

use std::{
    io::{self, Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// Forwards the connections to one port to another, until the program ends.
pub(super) fn start(to: u16, round_trip: Duration) -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // A server that is not there closes the connection.
            let _ = TcpStream::connect(("127.0.0.1", to)).and_then(|server| {
                delay(client.try_clone()?, server.try_clone()?, round_trip / 2)?;
                delay(server, client, round_trip / 2)
            });
        }
    });
    Ok(port)
}

fn delay(mut from: TcpStream, mut to: TcpStream, time: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, receiver) = mpsc::sync_channel(256);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && sender
                .send((Instant::now() + time, buffer[..count].to_vec()))
                .is_ok()
        {}
    });
    thread::spawn(move || {
        let _ = receiver.iter().try_for_each(|(due, bytes)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)
        });
        let _ = to.shutdown(Shutdown::Both);
    });
    Ok(())
}
