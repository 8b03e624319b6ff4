//! A proxy before one broker that imitates a managed service or a distant site, as far as their
//! documentation and source code describe them.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use odradek_protocol::{
    ApiKey, Decoder, ErrorCode, Message, RequestHeader, frame,
    messages::{
        api_versions::ApiVersionsResponse,
        create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        describe_acls::{AclDescription, DescribeAclsResource, DescribeAclsResponse},
        describe_configs::{DescribeConfigsResourceResult, DescribeConfigsResponse},
        describe_log_dirs::DescribeLogDirsResponse,
        find_coordinator::FindCoordinatorResponse,
        metadata::MetadataResponse,
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::SaslHandshakeResponse,
    },
};

use super::disguise::{edit, read_frame};

/// The only access key that the imitation of MSK accepts.
pub(super) const KEY_ID: &str = "EXAMPLEID";
const SESSION: Duration = Duration::from_secs(4);
const TOPIC: i8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Logins with IAM, whose sessions expire.
    Msk,
    /// No sizes, and no configs but those of topics.
    Confluent,
    /// No topic ids, no states in ListGroups, and ACLs without effect. It tiers the topics whose
    /// names end with `tiered`.
    Redpanda,
    /// Apache Kafka, behind this round trip.
    Distant(Duration),
}

/// Clones are the same proxy.
#[derive(Debug, Clone)]
pub(super) struct Imitation {
    kind: Kind,
    port: u16,
    broker: String,
    acls: Arc<Mutex<Vec<AclCreation>>>,
    requests: Arc<Mutex<BTreeMap<i16, usize>>>,
    /// Requests wait while this is locked.
    pub(super) stall: Arc<Mutex<()>>,
}

impl Imitation {
    pub(super) fn start(broker: &str, kind: Kind) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let broker = broker.to_owned();
        let imitation = Self {
            kind,
            port,
            broker,
            acls: Arc::default(),
            requests: Arc::default(),
            stall: Arc::default(),
        };
        let shared = imitation.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = shared.clone();
                thread::spawn(move || shared.serve(client));
            }
        });
        imitation
    }

    pub(super) fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub(super) fn count(&self, api: ApiKey) -> usize {
        self.requests
            .lock()
            .unwrap()
            .get(&(api as i16))
            .copied()
            .unwrap_or(0)
    }

    fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut broker = TcpStream::connect(&self.broker)?;
        let mut session_end = Instant::now();
        loop {
            let request = read_frame(&mut client)?;
            let body = request.slice(4..);
            let mut decoder = Decoder::new(&body);
            let header = RequestHeader::decode(&mut decoder).unwrap();
            drop(self.stall.lock());
            *self
                .requests
                .lock()
                .unwrap()
                .entry(header.api_key as i16)
                .or_default() += 1;
            if let Kind::Distant(round_trip) = self.kind {
                thread::sleep(round_trip);
            }
            let response = match (self.kind, header.api_key) {
                (Kind::Msk, ApiKey::SaslHandshake) => {
                    reply(&header, &SaslHandshakeResponse::default())
                }
                (Kind::Msk, ApiKey::SaslAuthenticate) => {
                    let response =
                        log_in(&Message::decode(&mut decoder, header.api_version).unwrap());
                    session_end =
                        Instant::now() + Duration::from_millis(response.session_lifetime_ms as u64);
                    reply(&header, &response)
                }
                (Kind::Msk, api) if api != ApiKey::ApiVersions && session_end <= Instant::now() => {
                    return Ok(());
                }
                (Kind::Confluent, ApiKey::DescribeLogDirs) => {
                    let error_code = ErrorCode::ClusterAuthorizationFailed;
                    reply(
                        &header,
                        &DescribeLogDirsResponse {
                            error_code,
                            ..Default::default()
                        },
                    )
                }
                (Kind::Redpanda, ApiKey::CreateAcls) => reply(
                    &header,
                    &self.create_acls(Message::decode(&mut decoder, header.api_version).unwrap()),
                ),
                (Kind::Redpanda, ApiKey::DescribeAcls) => reply(&header, &self.describe_acls()),
                _ => {
                    broker.write_all(&request)?;
                    self.edited(&header, &read_frame(&mut broker)?)
                }
            };
            client.write_all(&response)?;
        }
    }

    fn edited(&self, header: &RequestHeader, response: &Bytes) -> Vec<u8> {
        match header.api_key {
            ApiKey::ApiVersions => edit(header, response, |it| self.versions(it)),
            ApiKey::Metadata => edit(header, response, |it: &mut MetadataResponse| {
                for broker in &mut it.brokers {
                    broker.port = self.port.into();
                }
            }),
            ApiKey::FindCoordinator => {
                edit(header, response, |it: &mut FindCoordinatorResponse| {
                    it.port = self.port.into();
                    for coordinator in &mut it.coordinators {
                        coordinator.port = self.port.into();
                    }
                })
            }
            ApiKey::DescribeConfigs => edit(header, response, |it| self.configs(it)),
            _ => response.to_vec(),
        }
    }

    fn versions(&self, response: &mut ApiVersionsResponse) {
        // Only this API tells Odradek from Kafka.
        response
            .api_keys
            .retain(|it| it.api_key != ApiKey::DescribeCluster as i16);
        let older = [
            (ApiKey::Fetch, 11),
            (ApiKey::ListGroups, 2),
            (ApiKey::Metadata, 8),
            (ApiKey::OffsetFetch, 7),
        ];
        for (api, version) in older.into_iter().filter(|_| self.kind == Kind::Redpanda) {
            response
                .api_keys
                .iter_mut()
                .find(|it| it.api_key == api as i16)
                .unwrap()
                .max_version = version;
        }
    }

    fn configs(&self, response: &mut DescribeConfigsResponse) {
        for result in &mut response.results {
            match (self.kind, result.resource_type) {
                (Kind::Redpanda, TOPIC) if result.resource_name.ends_with("tiered") => {
                    let name = "redpanda.remote.write".to_owned();
                    let value = Some("true".to_owned());
                    result.configs.push(DescribeConfigsResourceResult {
                        name,
                        value,
                        config_source: 5,
                        ..Default::default()
                    });
                }
                (_, TOPIC) | (Kind::Msk | Kind::Distant(_), _) => {}
                (Kind::Redpanda, _) => result.configs.clear(),
                (Kind::Confluent, _) => {
                    result.error_code = ErrorCode::InvalidRequest;
                    result.configs = Vec::new();
                }
            }
        }
    }

    fn create_acls(&self, request: CreateAclsRequest) -> CreateAclsResponse {
        let results = vec![AclCreationResult::default(); request.creations.len()];
        self.acls.lock().unwrap().extend(request.creations);
        CreateAclsResponse {
            results,
            ..Default::default()
        }
    }

    fn describe_acls(&self) -> DescribeAclsResponse {
        let resources =
            self.acls
                .lock()
                .unwrap()
                .clone()
                .into_iter()
                .map(|it| DescribeAclsResource {
                    resource_type: it.resource_type,
                    resource_name: it.resource_name,
                    pattern_type: it.resource_pattern_type,
                    acls: vec![AclDescription {
                        principal: it.principal,
                        host: it.host,
                        operation: it.operation,
                        permission_type: it.permission_type,
                    }],
                });
        DescribeAclsResponse {
            resources: resources.collect(),
            ..Default::default()
        }
    }
}

/// A unit test compares the signature with that of Amazon's own signer.
fn log_in(request: &SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    let message = String::from_utf8_lossy(&request.auth_bytes);
    let token = message
        .split('\x01')
        .find_map(|it| it.strip_prefix("auth=Bearer "))
        .unwrap();
    let url = String::from_utf8(URL_SAFE_NO_PAD.decode(token).unwrap()).unwrap();
    if url.contains("?Action=kafka-cluster%3AConnect&")
        && url.contains(&format!("Credential={KEY_ID}%2F"))
    {
        return SaslAuthenticateResponse {
            session_lifetime_ms: SESSION.as_millis() as i64,
            ..Default::default()
        };
    }
    SaslAuthenticateResponse {
        error_code: ErrorCode::SaslAuthenticationFailed,
        error_message: Some("Access denied".to_owned()),
        ..Default::default()
    }
}

fn reply(header: &RequestHeader, response: &impl Message) -> Vec<u8> {
    frame::encode_response(header.correlation_id, header.api_version, response)
        .unwrap()
        .bytes
}
