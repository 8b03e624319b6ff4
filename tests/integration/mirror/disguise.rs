//! A proxy that makes a broker look like Apache Kafka to a mirror: it has an old version of Fetch,
//! vouches for no batch, and compacts without a purge point.

use std::{
    collections::BTreeSet,
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use bytes::Bytes;
use odradek_harness::broker::Broker;
use odradek_protocol::{
    ApiKey, Decoder, Message, Records, RequestHeader, ResponseHeader, frame,
    messages::{
        api_versions::ApiVersionsResponse,
        fetch::{FetchRequest, FetchResponse},
        metadata::MetadataResponse,
    },
};

use crate::raw::fetch::batches;

/// The offsets that compaction has removed from every partition. Each batch must have one record.
#[derive(Debug, Clone, Default)]
pub(super) struct Removed {
    pub(super) always: BTreeSet<i64>,
    /// Removed between the first copy and the second read.
    pub(super) later: BTreeSet<i64>,
}

/// Clones are the same proxy.
#[derive(Debug, Clone)]
pub(super) struct Disguise {
    port: u16,
    /// The address to which new connections lead.
    pub(super) broker: Arc<Mutex<String>>,
    fetch_version: i16,
    pub(super) removed: Arc<Mutex<Removed>>,
}

impl Disguise {
    pub(super) fn start(broker: &Broker, fetch_version: i16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let disguise = Self {
            port: listener.local_addr().unwrap().port(),
            broker: Arc::new(Mutex::new(broker.bootstrap())),
            fetch_version,
            removed: Arc::default(),
        };
        let shared = disguise.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = shared.clone();
                thread::spawn(move || shared.serve(client));
            }
        });
        disguise
    }

    pub(super) fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut broker = TcpStream::connect(&*self.broker.lock().unwrap())?;
        loop {
            let request = read_frame(&mut client)?;
            let body = request.slice(4..);
            let mut decoder = Decoder::new(&body);
            let header = RequestHeader::decode(&mut decoder).unwrap();
            if header.api_key == ApiKey::Fetch {
                let request = Message::decode(&mut decoder, header.api_version).unwrap();
                client.write_all(&self.fetch(&mut broker, &header, request)?)?;
                continue;
            }
            broker.write_all(&request)?;
            let response = read_frame(&mut broker)?;
            client.write_all(&match header.api_key {
                ApiKey::ApiVersions => edit(&header, &response, |it: &mut ApiVersionsResponse| {
                    let fetch = it
                        .api_keys
                        .iter_mut()
                        .find(|it| it.api_key == ApiKey::Fetch as i16);
                    fetch.unwrap().max_version = self.fetch_version;
                }),
                ApiKey::Metadata => edit(&header, &response, |it: &mut MetadataResponse| {
                    for broker in &mut it.brokers {
                        broker.port = self.port.into();
                    }
                }),
                _ => response.to_vec(),
            })?;
        }
    }

    /// Returns at most two batches of a partition, as if its segments were small.
    fn fetch(
        &self,
        broker: &mut TcpStream,
        header: &RequestHeader,
        mut request: FetchRequest,
    ) -> io::Result<Vec<u8>> {
        request.is_mirror = false;
        request.max_bytes = i32::MAX;
        for asked in request.topics.iter_mut().flat_map(|it| &mut it.partitions) {
            asked.partition_max_bytes = 1 << 20;
        }
        broker.write_all(&frame::encode_request(header, &request).unwrap().bytes)?;
        let response = read_frame(broker)?;
        let Removed {
            always: mut removed,
            later,
        } = self.removed.lock().unwrap().clone();
        if request.isolation_level == 1 {
            removed.extend(later);
        }
        Ok(edit(header, &response, |it: &mut FetchResponse| {
            for data in it.responses.iter_mut().flat_map(|it| &mut it.partitions) {
                let kept = batches(data)
                    .into_iter()
                    .filter(|it| !removed.contains(&it.header().base_offset));
                data.records = Records::Inline(kept.take(2).flat_map(|it| it.to_bytes()).collect());
            }
        }))
    }
}

/// A frame with its length.
pub(super) fn read_frame(stream: &mut TcpStream) -> io::Result<Bytes> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    frame.resize(4 + u32::from_be_bytes(length) as usize, 0);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame.into())
}

pub(super) fn edit<M: Message>(
    header: &RequestHeader,
    frame: &Bytes,
    change: impl FnOnce(&mut M),
) -> Vec<u8> {
    let body = frame.slice(4..);
    let version = header.api_version;
    let mut decoder = Decoder::new(&body);
    ResponseHeader::decode(&mut decoder, header.api_key, version).unwrap();
    let mut response: M = Message::decode(&mut decoder, version).unwrap();
    change(&mut response);
    frame::encode_response(header.correlation_id, version, &response)
        .unwrap()
        .bytes
}
