//! Two fake brokers whose metadata lags until a request makes them catch up with the controller.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::sync::{
    Arc,
    atomic::{AtomicI32, Ordering::Relaxed},
};

use bytes::Bytes;
use odradek_client::{Address, Admin, ClientConfig};
use odradek_protocol::{
    ApiKey, Decoder, RequestHeader,
    frame::encode_response,
    messages::{
        api_versions::{ApiVersion, ApiVersionsResponse},
        list_partition_reassignments::ListPartitionReassignmentsResponse,
        metadata::{
            MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
            MetadataResponseTopic,
        },
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const SERVED: [ApiKey; 3] = [
    ApiKey::ApiVersions,
    ApiKey::Metadata,
    ApiKey::ListPartitionReassignments,
];

/// The only replica of `t-0`, as the controller and each broker know it. The index is the node id.
type Views = [AtomicI32; 3];

const CONTROLLER: usize = 0;

async fn serve(me: i32, mut stream: TcpStream, ports: [u16; 2], views: Arc<Views>) {
    let own = &views[me as usize];
    while let Ok(length) = stream.read_u32().await {
        let mut frame = vec![0; length as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let header = RequestHeader::decode(&mut Decoder::new(&Bytes::from(frame))).unwrap();
        let (id, version) = (header.correlation_id, header.api_version);
        let answer = match header.api_key {
            ApiKey::ApiVersions => encode_response(id, version, &versions()),
            ApiKey::Metadata => {
                encode_response(id, version, &metadata(me, ports, own.load(Relaxed)))
            }
            _ => {
                own.store(views[CONTROLLER].load(Relaxed), Relaxed);
                encode_response(id, version, &ListPartitionReassignmentsResponse::default())
            }
        };
        stream.write_all(&answer.unwrap().bytes).await.unwrap();
    }
}

fn versions() -> ApiVersionsResponse {
    let served = SERVED.map(|api| ApiVersion {
        api_key: api.number(),
        min_version: 0,
        max_version: api.supported().max,
    });
    ApiVersionsResponse {
        api_keys: served.into(),
        ..Default::default()
    }
}

/// Like a real broker, each one names itself as the controller.
fn metadata(me: i32, ports: [u16; 2], replica: i32) -> MetadataResponse {
    let broker = |(node_id, port): (i32, u16)| MetadataResponseBroker {
        node_id,
        host: "127.0.0.1".to_owned(),
        port: port.into(),
        ..Default::default()
    };
    let partition = MetadataResponsePartition {
        replica_nodes: vec![replica],
        ..Default::default()
    };
    let topic = MetadataResponseTopic {
        name: Some("t".to_owned()),
        partitions: vec![partition],
        ..Default::default()
    };
    MetadataResponse {
        brokers: (1..).zip(ports).map(broker).collect(),
        controller_id: me,
        topics: vec![topic],
        ..Default::default()
    }
}

#[tokio::test]
async fn the_assignments_for_a_plan_have_each_committed_change() {
    let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
    let listeners = [bind().await, bind().await];
    let ports = [0, 1].map(|at| listeners[at].local_addr().unwrap().port());
    let views = Arc::new(Views::default());
    for (id, listener) in (1..).zip(listeners) {
        let views = Arc::clone(&views);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(id, stream, ports, Arc::clone(&views)));
            }
        });
    }
    let bootstrap = vec![Address::new("127.0.0.1", ports[0])];
    let admin = Admin::new(ClientConfig::new(bootstrap));
    // A request for any broker takes one of the open connections at random.
    for id in [1, 2] {
        admin.connection(Some(id)).await.unwrap();
    }
    for replica in 1..50 {
        views[CONTROLLER].store(replica, Relaxed);
        let listed = Box::pin(admin.list_assignments()).await.unwrap();
        assert_eq!(listed.topics["t"].partitions[&0].replicas, [replica]);
    }
}
