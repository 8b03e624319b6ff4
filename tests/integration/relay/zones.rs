//! The cluster of these tests, with its store, and the evidence of which path records took.

use std::{fs, thread, time::Duration};

use bytes::Bytes;
use odradek_harness::{broker::Broker, cluster::Plan, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        metadata::{MetadataRequest, MetadataResponse, MetadataResponsePartition},
        produce::{ProduceRequest, ProduceResponse},
    },
    records::BatchBuilder,
};
use tempfile::NamedTempFile;

use super::store::Store;
use crate::{
    broker::{admin_port::metric, traffic::series},
    cli::said,
    librdkafka::client::topic_id,
    raw::{
        config,
        produce::{self, VERSION, now_ms},
        wire::Wire,
    },
    storage::retention::segments,
};

pub(super) type Setting = (&'static str, &'static str);

pub(super) const NODES: [i32; 3] = [1, 2, 3];
pub(super) const URL: &str = "s3://bucket/prefix";

/// Objects are deleted after 3 s. A pause after failures, and the period of the listings, take 9 s.
pub(super) const SHORT_WAIT: Setting = ("replication.bucket.wait.ms", "300");

/// The wait is so long that a busy machine causes no fallback, and no object expires in a test.
const SETTINGS: &[Setting] = &[
    ("default.replication.path", "bucket"),
    ("replication.bucket.interval.ms", "50"),
    ("replication.bucket.wait.ms", "20000"),
    ("replication.bucket.min.bytes", "0"),
    ("replication.bucket.backlog.ms", "0"),
    ("replica.lag.time.max.ms", "120000"),
    ("auto.leader.rebalance.enable", "false"),
    ("tier.relay.url", URL),
    ("tier.credentials", "file"),
];

/// A produce fails before that wait ends, and before the store's client gives up a request.
const PRODUCE_TIMEOUT_MS: i32 = 15_000;

const DIRECT_BYTES: &str = "odradek_relay_direct_bytes_total";
const RELAY_BYTES: &str = "odradek_relay_bytes_total";

/// Three brokers, each in its own rack, whose topics are relayed by default.
pub(super) struct Zones {
    brokers: [Broker; 3],
    pub(super) store: Store,
    _keys: NamedTempFile,
}

impl Zones {
    /// A cluster whose topic `t` is led by broker 1, and has relayed a batch to both followers.
    pub(super) fn relaying(settings: &[Setting]) -> Self {
        let zones = Self::start(settings, &[]);
        zones.create("t", "1:2:3", &[]);
        zones.write_until_relayed("t", &[2, 3]);
        zones
    }

    /// A cluster without topics. Only broker 3 gets the settings `of_third`.
    pub(super) fn start(settings: &[Setting], of_third: &[Setting]) -> Self {
        let store = Store::start();
        let keys = NamedTempFile::new().unwrap();
        fs::write(
            keys.path(),
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n",
        )
        .unwrap();
        let of_store: &[Setting] = &[
            ("tier.endpoint", &*store.endpoint().leak()),
            (
                "tier.credentials.path",
                &*keys.path().display().to_string().leak(),
            ),
        ];
        let mut plan = Plan::new();
        for (key, value) in [SETTINGS, of_store, settings].concat() {
            plan.settings.extend(NODES.map(|node| (node, key, value)));
        }
        plan.settings
            .extend(of_third.iter().map(|&(key, value)| (3, key, value)));
        let mut brokers = NODES.map(|node| plan.launch(node));
        brokers.iter_mut().for_each(Broker::wait_until_ready);
        Self {
            brokers,
            store,
            _keys: keys,
        }
    }

    pub(super) fn broker(&self, node: i32) -> &Broker {
        &self.brokers[node as usize - 1]
    }

    pub(super) fn broker_mut(&mut self, node: i32) -> &mut Broker {
        &mut self.brokers[node as usize - 1]
    }

    pub(super) fn create(&self, topic: &str, assignment: &str, configs: &[Setting]) {
        let mut words = vec![format!(
            "topics --create --topic {topic} --replica-assignment {assignment}"
        )];
        words.extend(
            configs
                .iter()
                .map(|(key, value)| format!("--config {key}={value}")),
        );
        let (code, _, problem) = said(self.broker(1), &words.join(" "), "");
        assert_eq!(code, 0, "{problem}");
        self.wait_for_whole_isr(topic);
    }

    pub(super) fn switch(&self, topic: &str, path: &str) {
        config::set(
            self.broker(1),
            config::TOPIC,
            topic,
            "replication.path",
            path,
        );
    }

    fn partitions(&self, node: i32, topic: &str) -> Vec<MetadataResponsePartition> {
        let request = MetadataRequest {
            topics: None,
            ..Default::default()
        };
        let response: MetadataResponse = Wire::connect(self.broker(node)).call(12, &request);
        let mut topics = response.topics.into_iter();
        let found = topics.find(|it| it.name.as_deref() == Some(topic));
        found.map_or_default(|it| it.partitions)
    }

    /// The leader of partition 0. Broker 2 is asked, so it must run.
    pub(super) fn leader(&self, topic: &str) -> i32 {
        self.partitions(2, topic)[0].leader_id
    }

    /// Whether this broker answers as the leader of partition 0.
    pub(super) fn leads(&self, node: i32, topic: &str) -> bool {
        let mut wire = Wire::connect(self.broker(node));
        let request = produce::request(topic_id(&mut wire, topic), 0, Bytes::new());
        let response: ProduceResponse = wire.call(VERSION, &request);
        response.responses[0].partition_responses[0].error_code != ErrorCode::NotLeaderOrFollower
    }

    fn wait_for_whole_isr(&self, topic: &str) {
        for node in NODES {
            eventually("the ISR is whole", || {
                let partitions = self.partitions(node, topic);
                !partitions.is_empty() && partitions.iter().all(|it| it.isr_nodes.len() == 3)
            });
        }
    }

    /// Writes a record to partition 0 with `acks=all`.
    pub(super) fn write(&self, topic: &str, value: &str) {
        self.write_with_acks(topic, value, -1);
    }

    /// Puts a record into the leader's log, and does not wait for the followers.
    pub(super) fn append(&self, topic: &str, value: &str) {
        let leader = self.leader(topic);
        let before = self.log(leader, topic, 0).len();
        let mut wire = Wire::connect(self.broker(leader));
        let request = ProduceRequest {
            acks: 0,
            ..produce::request(topic_id(&mut wire, topic), 0, batch(value))
        };
        wire.send(VERSION, &request);
        eventually("the leader has the record", || {
            before < self.log(leader, topic, 0).len()
        });
    }

    /// Returns the offset. The only allowed error is that a new leader does not lead yet.
    pub(super) fn write_with_acks(&self, topic: &str, value: &str, acks: i16) -> i64 {
        let (code, offset) = self.try_write(topic, value, acks);
        assert_eq!(code, ErrorCode::None);
        offset
    }

    /// Returns the first answer of a broker that leads, with the offset.
    pub(super) fn try_write(&self, topic: &str, value: &str, acks: i16) -> (ErrorCode, i64) {
        wait::until("the leader leads", || {
            let mut wire = Wire::connect(self.broker(self.leader(topic)));
            let request = ProduceRequest {
                acks,
                timeout_ms: PRODUCE_TIMEOUT_MS,
                ..produce::request(topic_id(&mut wire, topic), 0, batch(value))
            };
            let response: ProduceResponse = wire.call(VERSION, &request);
            let partition = &response.responses[0].partition_responses[0];
            let code = partition.error_code;
            // A broker lists a new topic before its partitions know the id.
            let is_early = matches!(
                code,
                ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicId
            );
            (!is_early).then_some((code, partition.base_offset))
        })
    }

    /// Writes a record, and says whether all these followers have downloaded it.
    pub(super) fn relays(&self, topic: &str, value: &str, followers: &[i32]) -> bool {
        let bytes = batch(value).len() as u64;
        let due = followers
            .iter()
            .map(|&node| (node, self.downloaded(node) + bytes));
        let due: Vec<_> = due.collect();
        self.write(topic, value);
        due.iter().all(|&(node, due)| due <= self.downloaded(node))
    }

    /// Writes records with the value `probe`. The first ones after a change may go directly.
    pub(super) fn write_until_relayed(&self, topic: &str, followers: &[i32]) {
        eventually("a record is relayed", || {
            self.relays(topic, "probe", followers)
        });
    }

    /// Writes probes until one goes directly for this reason, and a broker has warned.
    pub(super) fn write_until_fallback(&self, topic: &str, reason: &str) {
        let leader = self.leader(topic);
        // A follower counts the records that it could not download. Broker 2 never leads here.
        let node = if reason == "download" { 2 } else { leader };
        let before = self.direct(node, reason);
        let is_warning = |line: &str| {
            line.contains("WARN") && (line.contains("relay") || line.contains("directly"))
        };
        eventually(&format!("a fallback for the reason {reason}"), || {
            self.write(topic, "probe");
            before < self.direct(node, reason)
        });
        eventually("a warning about the fallback", || {
            self.write(topic, "probe");
            self.brokers
                .iter()
                .any(|it| it.printed().lines().any(is_warning))
        });
    }

    /// Checks that both followers download records during `work`, and none goes directly.
    #[track_caller]
    pub(super) fn assert_all_relayed(&self, work: impl FnOnce()) {
        let all_direct = || NODES.map(|node| series(self.broker(node), DIRECT_BYTES));
        let direct = all_direct();
        let before = [2, 3].map(|node| (node, self.downloaded(node)));
        work();
        assert_eq!(all_direct(), direct);
        for (node, before) in before {
            assert!(before < self.downloaded(node), "broker {node}");
        }
    }

    pub(super) fn uploaded(&self, node: i32) -> u64 {
        self.sample(node, RELAY_BYTES, "direction=upload")
    }

    pub(super) fn downloaded(&self, node: i32) -> u64 {
        self.sample(node, RELAY_BYTES, "direction=download")
    }

    pub(super) fn direct(&self, node: i32, reason: &str) -> u64 {
        self.sample(node, DIRECT_BYTES, &format!("reason={reason}"))
    }

    fn sample(&self, node: i32, name: &str, labels: &str) -> u64 {
        series(self.broker(node), name).remove(labels).unwrap_or(0)
    }

    /// The bytes of all segments of a replica.
    pub(super) fn log(&self, node: i32, topic: &str, partition: i32) -> Vec<u8> {
        let folder = self
            .broker(node)
            .log_dir()
            .join(format!("{topic}-{partition}"));
        let files = segments(&folder)
            .into_iter()
            .map(|(base, _)| folder.join(format!("{base:020}.log")));
        files
            .filter_map(|it| fs::read(it).ok())
            .collect::<Vec<_>>()
            .concat()
    }

    /// Checks that the replicas become equal byte for byte, and that no leader has shrunk an ISR.
    pub(super) fn assert_replicated(&self, topic: &str) {
        self.wait_for_whole_isr(topic);
        for partition in self.partitions(2, topic) {
            eventually("the logs are equal", || {
                let logs = NODES.map(|node| self.log(node, topic, partition.partition_index));
                logs.iter().all(|log| !log.is_empty() && *log == logs[0])
            });
        }
        for broker in &self.brokers {
            let shrinks = metric(broker, "kafka_server_replicamanager_isrshrinks_total");
            assert_eq!(shrinks as u64, 0, "an ISR has shrunk");
        }
    }
}

/// A batch of one record. All records have the same key.
pub(super) fn batch(value: &str) -> Bytes {
    let batch = BatchBuilder::new().record(now_ms(), Some(b"key"), Some(value.as_bytes()));
    batch.build().to_bytes()
}

/// Like [`wait::until`] with longer pauses, because each scrape takes CPU time from the brokers.
pub(super) fn eventually(what: &str, mut is_met: impl FnMut() -> bool) {
    wait::until(what, || {
        if is_met() {
            return Some(());
        }
        thread::sleep(Duration::from_millis(50));
        None
    });
}
