//! An S3 server in memory, on loopback, behind the proxy that injects faults.
//!
//! It starts at once, unlike the real server of `cargo xtask bucket`. It checks no signature, and
//! has no multipart uploads.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufReader, Write as _},
    net::Ipv4Addr,
    ops::Deref,
    sync::{Arc, Mutex},
};

use jiff::Timestamp;
use odradek_harness::{
    proxy::Listening,
    s3_proxy::{Message, Proxy},
};

use crate::raw::produce::now_ms;

type Objects = BTreeMap<String, (Vec<u8>, Timestamp)>;

/// Serves the bucket `bucket` until it is dropped.
pub(super) struct Store {
    proxy: Proxy,
    _server: Listening,
    objects: Arc<Mutex<Objects>>,
}

impl Store {
    pub(super) fn start() -> Self {
        let objects = Arc::<Mutex<Objects>>::default();
        let served = Arc::clone(&objects);
        let server = Listening::start(move |stream| {
            let mut reader = BufReader::new(&stream);
            loop {
                let request = Message::read(&mut reader)?;
                let answer = answer(&mut served.lock().unwrap(), &request);
                (&stream).write_all(&answer)?;
            }
        });
        let server = server.unwrap();
        Self {
            proxy: Proxy::start((Ipv4Addr::LOCALHOST, server.port).into()).unwrap(),
            _server: server,
            objects,
        }
    }

    pub(super) fn endpoint(&self) -> String {
        format!("http://{}", self.address())
    }

    pub(super) fn relay_objects(&self) -> usize {
        let objects = self.objects.lock().unwrap();
        objects.keys().filter(|key| key.contains("/relay/")).count()
    }
}

impl Deref for Store {
    type Target = Proxy;

    fn deref(&self) -> &Proxy {
        &self.proxy
    }
}

fn answer(objects: &mut Objects, request: &Message) -> Vec<u8> {
    let (method, target) = request.line();
    let target = target.replace("%2F", "/");
    if let Some((_, query)) = target.split_once("prefix=") {
        let prefix = query.split('&').next().unwrap();
        return request.answer(200, "", list(objects, prefix).as_bytes());
    }
    let key = target.trim_start_matches("/bucket/");
    match (method, objects.get(key)) {
        ("PUT", Some(_)) if request.header("if-none-match").is_some() => {
            request.refusal(412, "PreconditionFailed")
        }
        ("PUT", _) => {
            let now = Timestamp::from_millisecond(now_ms()).unwrap();
            objects.insert(key.to_owned(), (request.body().to_vec(), now));
            request.answer(200, "", &[])
        }
        ("GET" | "HEAD", Some((bytes, _))) => get(request, bytes),
        ("GET" | "HEAD", None) => request.refusal(404, "NoSuchKey"),
        ("DELETE", _) => {
            objects.remove(key);
            request.answer(204, "", &[])
        }
        _ => request.refusal(501, "NotImplemented"),
    }
}

fn get(request: &Message, bytes: &[u8]) -> Vec<u8> {
    let range = request.header("range").and_then(|it| {
        let (first, last) = it.strip_prefix("bytes=")?.split_once('-')?;
        first.parse::<usize>().ok().zip(last.parse::<usize>().ok())
    });
    let Some((first, last)) = range else {
        return request.answer(200, "", bytes);
    };
    if bytes.len() <= first {
        return request.refusal(416, "InvalidRange");
    }
    let last = last.min(bytes.len() - 1);
    let header = format!("Content-Range: bytes {first}-{last}/{}\r\n", bytes.len());
    request.answer(206, &header, &bytes[first..=last])
}

fn list(objects: &Objects, prefix: &str) -> String {
    let entries = objects.iter().filter_map(|(key, (bytes, time))| {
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
    format!("<ListBucketResult>{entries}</ListBucketResult>")
}
