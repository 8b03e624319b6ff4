//! Slow clients delay only themselves, and cost a small broker little memory.

use std::{
    io::{Read as _, Write as _},
    net::{Ipv4Addr, TcpStream},
    sync::Arc,
    thread,
};

use odradek_harness::{
    broker::{Broker, Setup},
    certificates::Authority,
    http, port, wait,
};
use odradek_protocol::{
    Message, RequestHeader, frame,
    messages::{
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
        },
        fetch::FetchResponse,
        metadata::{MetadataRequest, MetadataResponse},
    },
};
use odradek_security::tls::TlsSettings;
use rustls::{ClientConnection, StreamOwned};

use crate::{
    librdkafka::client::{create_topic, topic_id},
    raw::{
        self,
        produce::{batch_of, produce},
        wire::Wire,
    },
};

const SMALLEST_BUDGET: (&str, &str) = ("memory.budget.bytes", "67108864");

const WAITING: &str = "odradek_requests_waiting_for_memory";
pub(crate) const USED: &str = "odradek_request_memory_bytes";

pub(crate) fn gauge(broker: &Broker, name: &str) -> u64 {
    let (_, metrics) = http::get(broker.admin_port(), "/metrics").unwrap();
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    value.unwrap().trim().parse().unwrap()
}

fn encoded<Q: Message>(api_version: i16, request: &Q) -> Vec<u8> {
    let header = RequestHeader {
        api_key: Q::KEY,
        api_version,
        correlation_id: 1,
        client_id: None,
    };
    frame::encode_request(&header, request).unwrap().bytes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_passes_hundreds_of_slow_senders() {
    let broker = Broker::start_with(&[SMALLEST_BUDGET]);
    create_topic(&broker, "t", 1, &[]).await;
    let mut near = Wire::connect(&broker);
    let id = topic_id(&mut near, "t");
    let request = raw::produce::request(id, 0, batch_of(1, 1_000_000));
    let request = encoded(raw::produce::VERSION, &request);
    let mut slow: Vec<_> = (0..300).map(|_| Wire::connect(&broker)).collect();
    for wire in &mut slow {
        wire.stream.write_all(&request[..10_000]).unwrap();
    }
    wait::until("the slow senders wait", || {
        (200 < gauge(&broker, WAITING)).then_some(())
    });
    for (offset, bytes) in (0..).zip([16_000, 16_000, 1_000_000, 1_000_000]) {
        assert_eq!(produce(&mut near, id, 0, batch_of(1, bytes)), Ok(offset));
    }
    assert!(
        100 < gauge(&broker, WAITING),
        "the producer was served last"
    );
    assert!(gauge(&broker, USED) < 10 << 20);
    drop(slow);
    wait::until("the memory is free", || {
        (gauge(&broker, USED) == 0).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn large_responses_wait_for_memory_and_small_ones_pass_them() {
    let broker = Broker::start_with(&[SMALLEST_BUDGET]);
    let mut request = DescribeConfigsRequest {
        include_documentation: true,
        include_synonyms: true,
        ..Default::default()
    };
    for name in (0..60).map(|number| format!("t{number}")) {
        let topic = DescribeConfigsResource {
            resource_type: 2,
            resource_name: name,
            configuration_keys: None,
        };
        create_topic(&broker, &topic.resource_name, 1, &[]).await;
        request.resources.push(topic);
    }
    let mut deaf: Vec<_> = (0..100).map(|_| Wire::connect(&broker)).collect();
    for wire in &mut deaf {
        wire.send(4, &request);
    }
    wait::until("responses wait", || {
        (50 < gauge(&broker, WAITING)).then_some(())
    });
    let _: MetadataResponse = Wire::connect(&broker).call(9, &MetadataRequest::default());
    assert!(0 < gauge(&broker, WAITING), "the small response came last");
    assert!(gauge(&broker, USED) < 4 << 20);
    let served = thread::scope(|scope| {
        let read = |mut wire: Wire| scope.spawn(move || wire.try_receive(4).ok());
        let readers: Vec<_> = deaf.into_iter().map(read).collect();
        let responses = readers.into_iter().filter_map(|it| it.join().unwrap());
        responses
            .filter(|it: &DescribeConfigsResponse| it.results.len() == 60)
            .count()
    });
    // Clients that had memory and did not read may have been closed.
    assert!(30 < served, "{served}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_tls_consumer_costs_about_one_record_of_memory_and_loses_no_byte() {
    const CONSUMERS: u64 = 300;
    let authority = Authority::new();
    let port = port::unused();
    let broker = Setup::default()
        .listener("SSL", port)
        .set("ssl.keystore.location", &authority.issue("broker"))
        .set("socket.stall.timeout.ms", "600000")
        .set(SMALLEST_BUDGET.0, SMALLEST_BUDGET.1)
        .start();
    create_topic(&broker, "t", 1, &[]).await;
    let mut plain = Wire::connect(&broker);
    let trusted = authority.trusted();
    let id = topic_id(&mut plain, "t");
    produce(&mut plain, id, 0, batch_of(1000, 1000)).unwrap();
    let fetch = encoded(
        raw::fetch::VERSION,
        &raw::fetch::request(id, vec![raw::fetch::asked(0, 0)]),
    );
    let tls = TlsSettings::read(|key| (key == "ssl.truststore.location").then_some(&*trusted));
    let tls = tls.unwrap().client().unwrap();
    let begin_to_read = |_| {
        let session = ClientConnection::new(Arc::clone(&tls), "localhost".try_into().unwrap());
        let socket = Wire::over(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap()).stream;
        let mut stream = StreamOwned::new(session.unwrap(), socket);
        stream.write_all(&fetch).unwrap();
        stream.read_exact(&mut [0; 4]).unwrap();
        stream
    };
    let _warm = begin_to_read(0);
    let before = broker.resident_bytes();
    let mut consumers: Vec<_> = (0..CONSUMERS).map(begin_to_read).collect();
    let each = broker.resident_bytes().saturating_sub(before) / CONSUMERS;
    assert!(each < 64 << 10, "{each} bytes for each consumer");

    plain.stream.write_all(&fetch).unwrap();
    let expected = plain.receive_frame().unwrap();
    let mut received = vec![0; expected.len()];
    consumers
        .last_mut()
        .unwrap()
        .read_exact(&mut received)
        .unwrap();
    assert!(received == expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_polls_give_way_to_requests_that_need_their_memory() {
    let broker = Broker::start_with(&[SMALLEST_BUDGET]);
    create_topic(&broker, "idle", 1, &[]).await;
    let mut last = Wire::connect(&broker);
    let mut poll = raw::fetch::request(
        topic_id(&mut last, "idle"),
        vec![raw::fetch::asked(0, 0); 300],
    );
    poll.max_wait_ms = 3_600_000;
    let mut idle: Vec<_> = (0..100).map(|_| Wire::connect(&broker)).collect();
    for wire in &mut idle {
        wire.send(raw::fetch::VERSION, &poll);
    }
    // This request needs the memory of several polls.
    poll.topics[0]
        .partitions
        .resize(2700, raw::fetch::asked(0, 0));
    poll.max_wait_ms = 0;
    let response: FetchResponse = last.call(raw::fetch::VERSION, &poll);
    assert_eq!(raw::fetch::only_partition(&response).high_watermark, 0);
}
