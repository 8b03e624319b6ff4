//! Sends windows of requests. Each request of a window is for other partitions, so that each fetch
//! gets exactly the record that is new at the end of a log.
//!
//! **Invariant:** [`Client::exchange`] allocates nothing, so all allocations in that time are the
//! broker's.

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    ops::Range,
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use odradek_protocol::{
    Decoder, ErrorCode, Message, RequestHeader, ResponseHeader, frame,
    messages::{
        fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic},
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
        produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData},
    },
    records::BatchBuilder,
};
use rustls::ClientConnection;

use crate::tls;

/// Longer than any response.
static ZEROS: [u8; 1 << 18] = [0; 1 << 18];

/// No step of the tests may take this long.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

const TOPIC: &str = "t";
/// Produce, Fetch and Metadata all have this version, and name their topics in it.
const VERSION: i16 = 11;
const LENGTH_BYTES: usize = 4;

/// The requests that have a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Api {
    Produce,
    /// Without a session.
    Fetch,
    /// Each request of a window has its own session.
    SessionFetch,
}

impl Api {
    /// In the order of a round, and of the columns of the budget.
    pub(crate) const ALL: [Self; 3] = [Self::Produce, Self::Fetch, Self::SessionFetch];
}

/// A protocol and a size of requests, with its own rows in the budget.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Case {
    pub(crate) protocol: &'static str,
    pub(crate) request_partitions: usize,
    pub(crate) window_requests: usize,
}

impl Case {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        ["PLAINTEXT", "SSL"].into_iter().flat_map(|protocol| {
            [(1, 20), (100, 2)].map(|(request_partitions, window_requests)| Self {
                protocol,
                request_partitions,
                window_requests,
            })
        })
    }

    /// The frames that write or read the record at `offset` of each partition.
    fn window(self, api: Api, offset: i32, session_ids: &[i32]) -> impl Iterator<Item = Vec<u8>> {
        let size = self.request_partitions as i32;
        (0..self.window_requests as i32).map(move |number| {
            let partitions = number * size..(number + 1) * size;
            match api {
                Api::Produce => encoded(&produce(partitions, offset)),
                Api::Fetch => encoded(&fetch(partitions, offset)),
                Api::SessionFetch => encoded(&FetchRequest {
                    session_id: session_ids.get(number as usize).copied().unwrap_or(0),
                    session_epoch: offset,
                    ..fetch(partitions, offset)
                }),
            }
        })
    }

    /// Checks that a request has done its work, because a refused request is cheap.
    fn check(self, api: Api, offset: i32, response: &[u8]) {
        let (found, expected): (Vec<_>, _) = match api {
            Api::Produce => {
                let response: ProduceResponse = decoded(response);
                let partitions = response.responses[0].partition_responses.iter();
                let found = partitions.map(|it| (it.error_code, it.base_offset));
                (found.collect(), i64::from(offset))
            }
            Api::Fetch | Api::SessionFetch => {
                let response: FetchResponse = decoded(response);
                let partitions = response.responses[0].partitions.iter();
                let found = partitions.map(|it| (it.error_code, it.records.len() as i64));
                (found.collect(), batch(offset).len() as i64)
            }
        };
        assert_eq!(
            found,
            vec![(ErrorCode::None, expected); self.request_partitions]
        );
    }
}

/// One connection.
pub(crate) struct Client {
    case: Case,
    socket: TcpStream,
    tls: Option<ClientConnection>,
    /// The size of every successful response. A window cannot read it from an encrypted frame.
    response_bytes: BTreeMap<Api, usize>,
    /// For each request of a window.
    session_ids: Vec<i32>,
}

impl Client {
    /// Connects, creates the topic, and writes and reads offset 0 of each partition.
    pub(crate) fn connect(broker: SocketAddr, case: Case, tls: Option<ClientConnection>) -> Self {
        let socket = TcpStream::connect(broker).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket.set_nodelay(true).unwrap();
        let mut client = Self {
            case,
            socket,
            tls,
            response_bytes: BTreeMap::new(),
            session_ids: Vec::new(),
        };
        let deadline = Instant::now() + PATIENCE;
        while !(client.has_topic() && client.has_logs()) {
            assert!(Instant::now() < deadline, "the topic was not created");
            thread::sleep(Duration::from_millis(10));
        }
        for api in Api::ALL {
            for request in case.window(api, 0, &[]) {
                let response = client.call(&request);
                case.check(api, 0, &response);
                if api == Api::SessionFetch {
                    client
                        .session_ids
                        .push(decoded::<FetchResponse>(&response).session_id);
                }
                client
                    .response_bytes
                    .insert(api, LENGTH_BYTES + response.len());
            }
        }
        client
    }

    fn has_topic(&mut self) -> bool {
        let topic = MetadataRequestTopic {
            name: Some(TOPIC.to_owned()),
            ..Default::default()
        };
        let response = self.call(&encoded(&MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: true,
            ..Default::default()
        }));
        decoded::<MetadataResponse>(&response).topics[0].error_code == ErrorCode::None
    }

    fn has_logs(&mut self) -> bool {
        self.case.window(Api::Fetch, 0, &[]).all(|request| {
            let response: FetchResponse = decoded(&self.call(&request));
            let mut partitions = response.responses[0].partitions.iter();
            partitions.all(|it| it.error_code == ErrorCode::None)
        })
    }

    /// Sends a request outside of a window.
    fn call(&mut self, request: &[u8]) -> Vec<u8> {
        fn over(mut stream: impl Read + Write, request: &[u8]) -> Vec<u8> {
            stream.write_all(request).unwrap();
            let mut length = [0; LENGTH_BYTES];
            stream.read_exact(&mut length).unwrap();
            let mut response = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut response).unwrap();
            response
        }
        match &mut self.tls {
            Some(session) => over(rustls::Stream::new(session, &mut self.socket), request),
            None => over(&self.socket, request),
        }
    }

    /// Prepares a window, lets `count` run it, and checks the responses.
    pub(crate) fn run_window<T>(
        &mut self,
        api: Api,
        offset: i32,
        count: impl FnOnce(&mut dyn FnMut()) -> T,
    ) -> T {
        let mut requests: Vec<_> = self.case.window(api, offset, &self.session_ids).collect();
        if let Some(session) = &mut self.tls {
            for request in &mut requests {
                *request = tls::encrypt(session, request);
            }
        }
        let bytes = self.response_bytes[&api];
        // The factor leaves room for the framing of TLS.
        let mut received = Vec::with_capacity(4 * bytes * requests.len());
        let cost = count(&mut || self.exchange(&requests, bytes, &mut received));
        if let Some(session) = &mut self.tls {
            received = tls::decrypt(session, &received);
        }
        assert_eq!(received.len(), bytes * requests.len());
        for response in received.chunks(bytes) {
            self.case.check(api, offset, &response[LENGTH_BYTES..]);
        }
        cost
    }

    /// Sends each request, and waits for its response.
    fn exchange(&mut self, requests: &[Vec<u8>], response_bytes: usize, received: &mut Vec<u8>) {
        for request in requests {
            self.socket.write_all(request).unwrap();
            if self.tls.is_some() {
                tls::receive(&mut self.socket, response_bytes, received);
            } else {
                let start = received.len();
                // `resize` would cost 40 instructions for each byte, if the build takes its code
                // from a crate that is not optimized.
                received.extend_from_slice(&ZEROS[..response_bytes]);
                if let Err(error) = self.socket.read_exact(&mut received[start..]) {
                    let begun = &received[start..][..response_bytes.min(200)];
                    panic!("no response of {response_bytes} bytes: {error}. It began {begun:?}");
                }
            }
        }
    }
}

/// One record of an idempotent producer.
fn batch(sequence: i32) -> Bytes {
    let builder = BatchBuilder::new().producer(7, 0, sequence);
    // A record without a timestamp is never too old for the log.
    builder
        .record(-1, None, Some(&[7; 1024]))
        .build()
        .to_bytes()
}

fn produce(partitions: Range<i32>, sequence: i32) -> ProduceRequest {
    let partitions = partitions.map(|index| PartitionProduceData {
        index,
        records: Some(batch(sequence)),
    });
    let topic = TopicProduceData {
        name: TOPIC.to_owned(),
        partition_data: partitions.collect(),
        ..Default::default()
    };
    ProduceRequest {
        acks: -1,
        timeout_ms: PATIENCE.as_millis() as i32,
        topic_data: vec![topic],
        ..Default::default()
    }
}

/// A fetch without a session that does not wait.
fn fetch(partitions: Range<i32>, offset: i32) -> FetchRequest {
    let partitions = partitions.map(|partition| FetchPartition {
        partition,
        fetch_offset: offset.into(),
        partition_max_bytes: 1 << 20,
        ..Default::default()
    });
    let topic = FetchTopic {
        topic: TOPIC.to_owned(),
        partitions: partitions.collect(),
        ..Default::default()
    };
    FetchRequest {
        min_bytes: 1,
        topics: vec![topic],
        ..Default::default()
    }
}

fn encoded<Q: Message>(request: &Q) -> Vec<u8> {
    let header = RequestHeader {
        api_key: Q::KEY,
        api_version: VERSION,
        correlation_id: 0,
        client_id: Some("budget".into()),
    };
    frame::encode_request(&header, request).unwrap().bytes
}

fn decoded<A: Message>(response: &[u8]) -> A {
    let response = Bytes::copy_from_slice(response);
    let mut decoder = Decoder::new(&response);
    ResponseHeader::decode(&mut decoder, A::KEY, VERSION).unwrap();
    Message::decode(&mut decoder, VERSION).unwrap()
}
