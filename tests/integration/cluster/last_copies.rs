//! Several replicas are corrupt or down, so each may have the last copy of some records.

use std::{fs, os::unix::fs::FileExt, path::PathBuf};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode,
    messages::list_offsets::{EARLIEST_TIMESTAMP, ListOffsetsPartition},
    records::{BatchBuilder, Batches},
};

use super::{Cluster, NODES};
use crate::{
    broker::admin_port::metric,
    raw::{
        fetch::fetch,
        produce::{now_ms, produce},
        wire::Wire,
    },
    records::list_offsets::look_up,
};

/// Each record has a segment of its own.
const ALL: [i64; 5] = [0, 1, 2, 3, 4];

/// With the rate 0, only readers find the corruption.
fn start(scrub_rate: &'static str) -> Cluster {
    let settings = NODES.map(|it| {
        [
            (it, "log.scrub.max.bytes.per.second", scrub_rate),
            (it, "log.segment.bytes", "1048576"),
        ]
    });
    let mut cluster = Cluster::start_with(settings.as_flattened());
    for broker in &mut cluster.brokers {
        for error in [
            "scrub:",
            "records are damaged",
            "log cannot be compacted",
            "partition is offline",
        ] {
            broker.allow_error(error);
        }
    }
    cluster
}

async fn create(cluster: &Cluster, name: &str, replicas: &[i32]) {
    let policy = if name == "compact" { name } else { "delete" };
    let configs = [("cleanup.policy", policy), ("min.insync.replicas", "1")];
    let topic = NewTopic {
        assignments: vec![replicas.to_vec()],
        configs: configs
            .iter()
            .map(|it| (it.0.to_owned(), it.1.to_owned()))
            .collect(),
        ..NewTopic::new(name)
    };
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    let id = cluster.topic_on(1, name).await.id;
    let mut wire = Wire::connect(cluster.broker(1));
    for key in ALL {
        let batch =
            BatchBuilder::new().record(now_ms(), Some(&key.to_be_bytes()), Some(&vec![0; 530_000]));
        let batch = batch.build().to_bytes();
        wait::until("a record is committed", || {
            produce(&mut wire, id, 0, batch.clone()).ok()
        });
    }
}

fn segment(cluster: &Cluster, node: i32, topic: &str, offset: i64) -> PathBuf {
    cluster
        .broker(node)
        .log_dir()
        .join(format!("{topic}-0/{offset:020}.log"))
}

/// Overwrites a zero in the value of a record.
fn poke(cluster: &Cluster, node: i32, topic: &str, offset: i64, byte: u8) {
    let file = fs::File::options()
        .write(true)
        .open(segment(cluster, node, topic, offset));
    file.unwrap().write_all_at(&[byte], 999).unwrap();
}

/// Waits until `nodes` have exactly these records intact, and are the ISR.
async fn wait_for_records(cluster: &Cluster, topic: &str, nodes: &[i32], wanted: &[i64]) {
    for &node in nodes {
        wait::until(&format!("broker {node} has the records of {topic}"), || {
            let files = ALL
                .iter()
                .filter_map(|it| fs::read(segment(cluster, node, topic, *it)).ok());
            let batches = files.flat_map(|it| Batches::new(it.into()).map_while(Result::ok));
            let sound =
                batches.filter(|it| it.verify_crc().is_ok() && 0 < it.header().record_count);
            sound
                .map(|it| it.header().base_offset)
                .eq(wanted.iter().copied())
                .then_some(())
        });
    }
    cluster
        .wait_for(topic, |it| it.isr.len() == nodes.len())
        .await;
}

fn wait_until_sound(cluster: &Cluster) {
    for broker in &cluster.brokers {
        wait::until("no replica is corrupt", || {
            (metric(broker, "odradek_log_corrupt_replicas") == 0.0).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_have_lost_files_end_with_every_record_that_one_of_them_had() {
    let mut cluster = start("8388608");
    // The file that each of the first brokers loses.
    let cases: [(_, &[i32], &[i64]); 5] = [
        ("same", &NODES, &[1, 1]),
        ("first", &NODES, &[0, 0]),
        ("crossed", &[1, 2], &[3, 1]),
        ("compact", &[1, 2], &[1, 3]),
        ("gone", &NODES, &[2, 2, 2]),
    ];
    for (topic, replicas, _) in cases {
        create(&cluster, topic, replicas).await;
    }
    cluster.brokers.iter_mut().for_each(Broker::kill);
    for (topic, _, lost) in cases {
        for (node, offset) in NODES.into_iter().zip(lost) {
            fs::remove_file(segment(&cluster, node, topic, *offset)).unwrap();
        }
    }
    cluster.brokers.iter_mut().for_each(Broker::launch_again);
    cluster
        .brokers
        .iter_mut()
        .for_each(Broker::wait_until_ready);
    for (topic, replicas, _) in &cases[..4] {
        wait_for_records(&cluster, topic, replicas, &ALL).await;
    }
    wait::until("the loss is reported", || {
        cluster
            .brokers
            .iter()
            .find(|it| it.printed().contains("2 to 2 are missing: no replica has"))
    });
    wait_until_sound(&cluster);
    wait_for_records(&cluster, "gone", &NODES, &[0, 1, 3, 4]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_skips_records_that_a_stopped_broker_has() {
    let mut cluster = start("0");
    let cases = [("first", 0), ("middle", 2)];
    for (topic, _) in cases {
        create(&cluster, topic, &[1, 2]).await;
    }
    cluster.broker_mut(2).stop();
    cluster.broker_mut(1).stop();
    for (topic, offset) in cases {
        fs::remove_file(segment(&cluster, 1, topic, offset)).unwrap();
    }
    cluster.broker_mut(1).start_again();
    let mut wire = Wire::connect(cluster.broker(1));
    for (topic, offset) in cases {
        let id = cluster.topic_on(1, topic).await.id;
        wait::until("broker 1 leads", || {
            (fetch(&mut wire, id, 0, 4).high_watermark == 5).then_some(())
        });
        assert_eq!(
            fetch(&mut wire, id, 0, offset).error_code,
            ErrorCode::KafkaStorageError
        );
    }
    let earliest = ListOffsetsPartition {
        timestamp: EARLIEST_TIMESTAMP,
        ..Default::default()
    };
    assert_eq!(
        look_up(&mut wire, "first", earliest).error_code,
        ErrorCode::OffsetNotAvailable
    );
    cluster.broker_mut(2).start_again();
    for (topic, _) in cases {
        wait_for_records(&cluster, topic, &[1, 2], &ALL).await;
    }
    wait_until_sound(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_that_a_reader_or_a_start_finds_costs_no_sound_record() {
    let mut cluster = start("0");
    for topic in ["read", "closed"] {
        create(&cluster, topic, &[1, 2]).await;
    }
    cluster.broker_mut(2).stop();
    poke(&cluster, 1, "closed", 1, 1);
    fs::write(segment(&cluster, 2, "closed", 4), "short").unwrap();
    cluster.broker_mut(2).start_again();
    cluster
        .broker(1)
        .wait_for_line("no other replica in sync has them");
    let kept = || {
        let mut folders = fs::read_dir(cluster.broker(2).log_dir())
            .unwrap()
            .map(|it| it.unwrap().path());
        folders.find(|it| it.to_string_lossy().ends_with("-stray"))
    };
    // A person takes the byte from the folder that broker 2 has kept.
    let sound = fs::read(kept().unwrap().join(format!("{:020}.log", 1))).unwrap();
    poke(&cluster, 1, "closed", 1, sound[999]);
    wait_for_records(&cluster, "closed", &[1, 2], &ALL).await;
    wait::until("the folder is deleted", || kept().is_none().then_some(()));

    let id = cluster.wait_for("read", |it| it.isr.len() == 2).await.id;
    poke(&cluster, 2, "read", 3, 1);
    cluster.broker_mut(2).stop();
    cluster.broker_mut(1).stop();
    fs::remove_file(segment(&cluster, 1, "read", 1)).unwrap();
    cluster.broker_mut(1).start_again();
    let mut wire = Wire::connect(cluster.broker(1));
    wait::until("a consumer meets the hole", || {
        (fetch(&mut wire, id, 0, 1).error_code == ErrorCode::KafkaStorageError).then_some(())
    });
    cluster.broker_mut(2).start_again();
    wait_for_records(&cluster, "read", &[1, 2], &ALL).await;
    wait_until_sound(&cluster);
}
