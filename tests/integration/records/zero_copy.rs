//! A long range goes from the page cache to the socket without a copy in the broker's memory.

use std::fs;

use odradek_harness::{broker::Broker, wait};
use odradek_protocol::messages::fetch::FetchResponse;

use crate::{
    librdkafka::client::{create_topic, producer, read, send_all, topic_id, values},
    raw::{
        self,
        fetch::{asked, batches},
        produce::{batch_of, produce},
        wire::Wire,
    },
    storage::trace::Trace,
};

/// System calls that move a file's bytes into memory.
const READS: &str = "read,readv,pread64,preadv,preadv2,mmap,splice,io_uring_enter";

/// Bytes that a call returned, as strace prints them after the last `=`.
fn returned(line: &str) -> u64 {
    line.rsplit("= ")
        .next()
        .and_then(|end| end.trim().parse().ok())
        .unwrap_or_default()
}

/// Whether a call moves log data. A read of one byte only asks whether its page is cached.
fn moves_log_data(line: &str) -> bool {
    line.contains(".log>") && !(line.contains("iov_len=1}]") && line.contains("RWF_NOWAIT"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_keeps_up_reads_no_log_data_into_memory() {
    let broker = Broker::start();
    create_topic(&broker, "hot", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "hot");
    let mut offset = 0;
    // The first round is verified, and so is one that a busy machine delays by a second.
    wait::until("a round without a read", || {
        let Some(trace) = Trace::begin(&broker, &format!("sendfile,{READS}")) else {
            return Some(());
        };
        // The journal would read a smaller batch, to copy it.
        produce(&mut wire, id, 0, batch_of(10, 30_000)).unwrap();
        assert_eq!(
            batches(&raw::fetch::fetch(&mut wire, id, 0, offset)).len(),
            1
        );
        offset += 10;
        let lines = trace.end();
        let of_log: Vec<_> = lines.iter().filter(|it| moves_log_data(it)).collect();
        (!of_log.is_empty() && of_log.iter().all(|it| it.contains("sendfile("))).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn without_verification_no_consumer_reads_log_data_into_memory() {
    let broker = Broker::start_with(&[("log.read.verify.enable", "false")]);
    create_topic(&broker, "hot", 3, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = topic_id(&mut wire, "hot");
    let batch = batch_of(10, 20_000);
    for number in 0..90 {
        produce(&mut wire, id, number % 3, batch.clone()).unwrap();
    }
    let client = producer(&broker, &[]);
    // Together they are more than the 16 KiB that the broker would copy.
    let small = values(&"small".repeat(20), 500);
    create_topic(&broker, "small", 1, &[]).await;
    send_all(&client, "small", Some(0), &small).await;
    let Some(trace) = Trace::begin(&broker, &format!("sendfile,{READS}")) else {
        return;
    };
    let mut consumed = 0;
    for partition in 0..3 {
        let mut offset = 0;
        while offset < 300 {
            let request = raw::fetch::request(id, vec![asked(partition, offset)]);
            let response: FetchResponse = wire.call(raw::fetch::VERSION, &request);
            let found = batches(raw::fetch::only_partition(&response));
            offset = found.last().unwrap().header().next_offset();
            consumed += found
                .iter()
                .map(|batch| batch.header().total_len() as u64)
                .sum::<u64>();
        }
    }
    // A real client also reads small records.
    assert_eq!(read(&broker, "small", 0, 0, 500).len(), 500);
    let lines = trace.end();

    let (sent, read): (Vec<_>, Vec<_>) = lines
        .iter()
        .filter(|line| moves_log_data(line))
        .partition(|line| line.contains("sendfile("));
    let bytes: u64 = sent.iter().map(|line| returned(line)).sum();
    println!(
        "consumed {consumed} bytes of large records: {} sendfile calls moved {bytes} bytes, {} reads of log files",
        sent.len(),
        read.len()
    );
    assert!(read.is_empty(), "{read:?}");
    assert!(consumed <= bytes, "{consumed} consumed, {bytes} sent");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cold_consume_gives_the_same_records() {
    let mut broker = Broker::start();
    let entries = [("segment.bytes", "1048576")];
    create_topic(&broker, "cold", 1, &entries).await;
    let client = producer(&broker, &[("compression.codec", "lz4")]);
    let sent = values(&"x".repeat(1000), 5000);
    send_all(&client, "cold", Some(0), &sent).await;
    let hot = read(&broker, "cold", 0, 0, 5000);
    assert!(broker.stop().success());
    drop_page_cache_of(&broker);
    broker.start_again();
    assert_eq!(read(&broker, "cold", 0, 0, 5000), hot);
    for from in [1, 777, 4999] {
        let cold = read(&broker, "cold", 0, from, (5000 - from) as usize);
        assert_eq!(cold, hot[from as usize..]);
    }
}

/// Drops all segments from the page cache.
fn drop_page_cache_of(broker: &Broker) {
    for entry in fs::read_dir(broker.log_dir().join("cold-0")).unwrap() {
        let file = fs::File::open(entry.unwrap().path()).unwrap();
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    }
}
