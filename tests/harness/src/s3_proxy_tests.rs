//! Each fault, as a client and a server see it.

use std::net::TcpListener;

use super::*;
use crate::wait;

const REQUEST: &str = "PUT /b/k?partNumber=1&uploadId=u HTTP/1.1\r\nContent-Length: 4\r\n\r\nbody";
const ANSWER: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const LIMIT: Duration = Duration::from_mins(1);

/// A proxy before a server that answers one request on each connection, and reports its bytes.
fn start() -> (Proxy, mpsc::Receiver<Vec<u8>>) {
    let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let proxy = Proxy::start(server.local_addr().unwrap()).unwrap();
    let (outbox, inbox) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            if let Ok(Message { bytes, .. }) = Message::read(&mut BufReader::new(&stream)) {
                outbox.send(bytes).unwrap();
                stream.write_all(ANSWER.as_bytes()).unwrap();
            }
        }
    });
    (proxy, inbox)
}

/// Sends the request, and returns the answer up to its length or to the end of the connection.
fn ask(proxy: &Proxy) -> String {
    let mut stream = TcpStream::connect(proxy.address()).unwrap();
    stream.set_read_timeout(Some(LIMIT)).unwrap();
    stream.write_all(REQUEST.as_bytes()).unwrap();
    io::read_to_string(stream.take(ANSWER.len() as u64)).unwrap()
}

#[test]
fn a_request_takes_effect_whatever_happens_to_its_answer() {
    for (fault, answer) in [
        (Fault::Delay, ANSWER),
        (Fault::LostAnswer, ""),
        (Fault::CutAnswer, &ANSWER[..ANSWER.len() - 1]),
        (Fault::LateEffect, ""),
    ] {
        let (proxy, server) = start();
        proxy.inject_once(Request::UploadPart, fault);
        assert_eq!(ask(&proxy), answer, "{fault:?}");
        assert_eq!(server.recv_timeout(LIMIT).unwrap(), REQUEST.as_bytes());
        let is_counted = || Ok(proxy.done(Request::UploadPart) == 1);
        wait::try_until("the success is counted", LIMIT, is_counted).unwrap();
        assert_eq!(ask(&proxy), ANSWER);
        assert_eq!(proxy.counts().faults, [(fault, 1)].into());
    }
}

#[test]
fn the_latency_delays_a_request_without_a_fault() {
    let (proxy, _server) = start();
    let latency = Duration::from_millis(50);
    let begin = Instant::now();
    proxy.set_latency(latency);
    assert_eq!(ask(&proxy), ANSWER);
    assert!(latency <= begin.elapsed());
    assert!(proxy.counts().faults.is_empty());
}

#[test]
fn a_refused_request_does_not_reach_the_server() {
    let (proxy, server) = start();
    proxy.inject_once(Request::UploadPart, Fault::Unavailable);
    assert!(ask(&proxy).starts_with("HTTP/1.1 503"));
    proxy.begin_outage(Outage::Closed, LIMIT);
    assert_eq!(ask(&proxy), "");
    proxy.end_outage();
    assert_eq!(ask(&proxy), ANSWER);
    assert_eq!(server.try_iter().count(), 1);
    assert_eq!(proxy.counts().outages, [(Outage::Closed, 1)].into());
}

#[test]
fn a_silent_outage_holds_a_request_until_its_end() {
    let (proxy, server) = start();
    proxy.begin_outage(Outage::Silent, 2 * LIMIT);
    thread::scope(|scope| {
        let client = scope.spawn(|| ask(&proxy));
        let is_held = || Ok(!proxy.counts().outages.is_empty());
        wait::try_until("the request has arrived", LIMIT, is_held).unwrap();
        assert!(!client.is_finished());
        proxy.end_outage();
        assert_eq!(client.join().unwrap(), "");
    });
    assert_eq!(server.try_iter().count(), 0);
}
