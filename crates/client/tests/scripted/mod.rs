//! Two fake brokers with the one partition `t-0`. A test's script decides how they handle batches.
//!
//! By default the leader appends batches that are in sequence and refuses the others, as Kafka does
//! for an idempotent producer.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use odradek_client::{Producer, Properties, producer::config::ProducerConfig};
use odradek_protocol::{
    ApiKey, Decoder, ErrorCode, RequestHeader,
    frame::encode_response,
    message::Message,
    messages::{
        api_versions::{ApiVersion, ApiVersionsResponse},
        init_producer_id::InitProducerIdResponse,
        leader_hint::{LeaderIdAndEpoch, NodeEndpoint},
        metadata::{
            MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
            MetadataResponseTopic,
        },
        produce::{
            PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
        },
    },
    records::{BatchRecords, RecordBatch},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// The newest Produce that names topics, which is simpler than ids.
const PRODUCE_VERSION: i16 = 12;

/// A batch that came to a broker.
#[derive(Debug, Clone)]
pub(crate) struct Arrival {
    pub(crate) broker: i32,
    /// How many came before it, to either broker.
    pub(crate) number: usize,
    pub(crate) producer_id: i64,
    pub(crate) sequence: i32,
    pub(crate) bytes: usize,
    pub(crate) values: Vec<String>,
}

/// How the broker handles a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reaction {
    /// Handles it normally.
    Behave,
    Refuse(ErrorCode),
    /// Moves the leadership to this broker, and names the new leader in the response.
    HandOver(i32),
    /// Handles it normally, but closes the connection without a response.
    HangUp,
}

type Script = Box<dyn FnMut(&Arrival) -> Reaction + Send>;

/// The state that both brokers share.
pub(crate) struct State {
    script: Script,
    ports: [u16; 2],
    leader: i32,
    leader_epoch: i32,
    /// The next expected sequence number of each producer.
    expected: HashMap<i64, i32>,
    next_producer_id: i64,
    pub(crate) arrivals: Vec<Arrival>,
    /// The values in the log.
    pub(crate) log: Vec<String>,
    pub(crate) metadata_requests: usize,
    pub(crate) cluster_id: &'static str,
    /// The broker that gets the next connection, at whichever address.
    pub(crate) misroutes_to: Option<i32>,
}

/// The brokers 1 and 2; 1 leads at first.
pub(crate) struct Brokers {
    pub(crate) state: Arc<Mutex<State>>,
    ports: [u16; 2],
}

impl Brokers {
    pub(crate) async fn start(script: impl FnMut(&Arrival) -> Reaction + Send + 'static) -> Self {
        let listeners = [
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        ];
        let ports = listeners
            .each_ref()
            .map(|it| it.local_addr().unwrap().port());
        let state = Arc::new(Mutex::new(State {
            script: Box::new(script),
            ports,
            leader: 1,
            leader_epoch: 0,
            expected: HashMap::new(),
            next_producer_id: 1000,
            arrivals: Vec::new(),
            log: Vec::new(),
            metadata_requests: 0,
            cluster_id: "scripted",
            misroutes_to: None,
        }));
        for (broker, listener) in (1..).zip(listeners) {
            let state = Arc::clone(&state);
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let broker = state.lock().unwrap().misroutes_to.take().unwrap_or(broker);
                    tokio::spawn(serve(broker, stream, Arc::clone(&state)));
                }
            });
        }
        Self { state, ports }
    }

    /// A producer with these settings, and the first broker as `bootstrap.servers`.
    pub(crate) fn producer(&self, properties: &[(&str, &str)]) -> Producer {
        let properties: Properties = properties.iter().copied().collect();
        let properties = properties.with("bootstrap.servers", self.bootstrap());
        Producer::new(ProducerConfig::from_properties(properties).unwrap())
    }

    pub(crate) fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0])
    }

    pub(crate) fn log(&self) -> Vec<String> {
        self.state.lock().unwrap().log.clone()
    }

    pub(crate) fn arrivals(&self) -> Vec<Arrival> {
        self.state.lock().unwrap().arrivals.clone()
    }
}

/// Answers one connection until it ends.
async fn serve(broker: i32, mut stream: TcpStream, state: Arc<Mutex<State>>) {
    loop {
        let Ok(length) = stream.read_u32().await else {
            return;
        };
        let mut frame = vec![0; length as usize];
        if stream.read_exact(&mut frame).await.is_err() {
            return;
        }
        let frame = Bytes::from(frame);
        let mut decoder = Decoder::new(&frame);
        let header = RequestHeader::decode(&mut decoder).unwrap();
        let answer = match header.api_key {
            ApiKey::ApiVersions => Some(encode(&header, &versions())),
            ApiKey::Metadata => Some(encode(&header, &state.lock().unwrap().metadata())),
            ApiKey::InitProducerId => Some(encode(&header, &state.lock().unwrap().identity())),
            ApiKey::Produce => {
                let request = ProduceRequest::decode(&mut decoder, header.api_version).unwrap();
                let answer = state.lock().unwrap().produce(broker, &request);
                answer.map(|answer| encode(&header, &answer))
            }
            other => panic!("nobody asked for {other:?}"),
        };
        let Some(answer) = answer else {
            return;
        };
        if stream.write_all(&answer).await.is_err() {
            return;
        }
    }
}

fn encode<R: Message>(header: &RequestHeader, answer: &R) -> Vec<u8> {
    let frame = encode_response(header.correlation_id, header.api_version, answer);
    frame.unwrap().bytes
}

fn versions() -> ApiVersionsResponse {
    let served = [
        ApiKey::ApiVersions,
        ApiKey::Metadata,
        ApiKey::InitProducerId,
        ApiKey::Produce,
    ];
    let each = served.map(|api| ApiVersion {
        api_key: api.number(),
        min_version: 0,
        max_version: match api {
            ApiKey::Produce => PRODUCE_VERSION,
            _ => api.supported().max,
        },
    });
    ApiVersionsResponse {
        api_keys: each.into(),
        ..Default::default()
    }
}

impl State {
    fn metadata(&mut self) -> MetadataResponse {
        self.metadata_requests += 1;
        let partition = MetadataResponsePartition {
            leader_id: self.leader,
            leader_epoch: self.leader_epoch,
            ..Default::default()
        };
        let topic = MetadataResponseTopic {
            name: Some("t".to_owned()),
            partitions: vec![partition],
            ..Default::default()
        };
        let brokers = (1..)
            .zip(self.ports)
            .map(|(node_id, port)| MetadataResponseBroker {
                node_id,
                host: "127.0.0.1".to_owned(),
                port: port.into(),
                ..Default::default()
            });
        MetadataResponse {
            cluster_id: Some(self.cluster_id.to_owned()),
            brokers: brokers.collect(),
            topics: vec![topic],
            ..Default::default()
        }
    }

    fn identity(&mut self) -> InitProducerIdResponse {
        self.next_producer_id += 1;
        InitProducerIdResponse {
            producer_id: self.next_producer_id,
            ..Default::default()
        }
    }

    /// Returns `None` to close the connection.
    fn produce(&mut self, broker: i32, request: &ProduceRequest) -> Option<ProduceResponse> {
        let records = request.topic_data[0].partition_data[0]
            .records
            .clone()
            .unwrap();
        let batch = RecordBatch::parse(&records).unwrap();
        let read = BatchRecords::read(&batch).unwrap();
        let values = read.iter().map(|record| {
            String::from_utf8(record.unwrap().value.unwrap_or_default().to_vec()).unwrap()
        });
        let arrival = Arrival {
            broker,
            number: self.arrivals.len(),
            producer_id: batch.header().producer_id,
            sequence: batch.header().base_sequence,
            bytes: records.len(),
            values: values.collect(),
        };
        let verdict = (self.script)(&arrival);
        let mut answer = PartitionProduceResponse::default();
        let mut node_endpoints = Vec::new();
        match verdict {
            Reaction::Refuse(code) => answer.error_code = code,
            Reaction::HandOver(to) => {
                self.leader = to;
                self.leader_epoch += 1;
            }
            Reaction::Behave | Reaction::HangUp => {}
        }
        if answer.error_code.is_error() {
            // The batch was refused above.
        } else if broker == self.leader {
            match self.append(&arrival) {
                Ok(base_offset) => answer.base_offset = base_offset,
                Err(code) => answer.error_code = code,
            }
        } else {
            answer.error_code = ErrorCode::NotLeaderOrFollower;
            answer.current_leader = LeaderIdAndEpoch {
                leader_id: self.leader,
                leader_epoch: self.leader_epoch,
            };
            node_endpoints.push(NodeEndpoint {
                node_id: self.leader,
                host: "127.0.0.1".to_owned(),
                port: self.ports[self.leader as usize - 1].into(),
                rack: None,
            });
        }
        self.arrivals.push(arrival);
        (verdict != Reaction::HangUp).then(|| ProduceResponse {
            responses: vec![TopicProduceResponse {
                name: "t".to_owned(),
                partition_responses: vec![answer],
                ..Default::default()
            }],
            node_endpoints,
            ..Default::default()
        })
    }

    fn append(&mut self, arrival: &Arrival) -> Result<i64, ErrorCode> {
        if 0 <= arrival.producer_id {
            let expected = self.expected.entry(arrival.producer_id).or_default();
            match arrival.sequence {
                sequence if sequence < *expected => return Err(ErrorCode::DuplicateSequenceNumber),
                sequence if *expected < sequence => {
                    return Err(ErrorCode::OutOfOrderSequenceNumber);
                }
                _ => *expected += arrival.values.len() as i32,
            }
        }
        let base_offset = self.log.len() as i64;
        self.log.extend(arrival.values.iter().cloned());
        Ok(base_offset)
    }

    /// Simulates an unclean election that loses the producer's last batch.
    pub(crate) fn lose_last_batch(&mut self, producer_id: i64, records: i32) {
        *self.expected.get_mut(&producer_id).unwrap() -= records;
    }
}
