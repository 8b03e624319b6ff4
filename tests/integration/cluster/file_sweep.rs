//! Each kind of corruption of each kind of file in the log directory of broker 1.
//!
//! The files of a partition are corrupt all at once, each in a partition of its own. Afterwards
//! every replica must serve what it served before, and the corrupt files must be whole again.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, http, wait};
use odradek_protocol::{ErrorCode, Uuid, messages::fetch::FetchResponse};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};

use super::{Cluster, NODES, transactions::transactional};
use crate::raw::{fetch, produce::now_ms, wire::Wire};

/// The ends of the names of a partition's files. `active.log` stands for the last segment.
const OF_PARTITION: [&str; 11] = [
    ".log",
    "active.log",
    ".index",
    ".timeindex",
    ".txnindex",
    ".txncrc",
    "abort-summary",
    ".snapshot",
    "partition.metadata",
    "leader-epoch-checkpoint",
    PURGE_POINT,
];
/// Only a compacted partition has this file.
const PURGE_POINT: &str = "purge-point-checkpoint";
/// The files that a broker can do without.
const DERIVED: [&str; 12] = [
    ".lock",
    ".kafka_cleanshutdown",
    ".boot-identity",
    "broker-epoch",
    "synced-acks",
    "journal",
    "journal-seal",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "log-start-offset-checkpoint",
    "log-start-offset-copy",
    "cleaner-offset-checkpoint",
];
/// The files with the identity and the votes of a node. It may refuse to start without them.
const IDENTITY: [&str; 4] = ["meta.properties", "initial-voters", "voter", "__quorum"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    /// The lowest bit of a byte, counted from the end. 10 is the age of a time index.
    Flip(usize),
    Cut,
    Empty,
    Missing,
    Older,
}

const DAMAGES: [Damage; 6] = [
    Damage::Flip(2),
    Damage::Flip(10),
    Damage::Cut,
    Damage::Empty,
    Damage::Missing,
    Damage::Older,
];

/// A partition in which one file gets one kind of corruption.
#[derive(Debug, Clone)]
struct Case {
    topic: &'static str,
    topic_id: Uuid,
    partition: i32,
    replicas: Vec<i32>,
    kind: &'static str,
    damage: Damage,
}

/// The batches that a `read_committed` consumer gets, and the starts of aborted transactions.
type Served = (Vec<Vec<u8>>, Vec<i64>);

struct Sweep {
    cluster: Cluster,
    cases: Vec<Case>,
    served: Vec<Served>,
    /// Each file of broker 1 as it was first seen with content.
    oldest: BTreeMap<PathBuf, Vec<u8>>,
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let below = |it: PathBuf| if it.is_dir() { files(&it) } else { vec![it] };
    let mut found: Vec<_> = entries.flat_map(|it| below(it.path())).collect();
    found.sort();
    found
}

fn ends_with(path: &Path, end: &str) -> bool {
    path.to_string_lossy().ends_with(end)
}

impl Sweep {
    /// Broker 1 is the first replica of each list in `placements`, or a follower.
    async fn start(placements: &[&[i32]], damages: &[Damage]) -> Self {
        let settings = NODES.map(|it| {
            [
                (it, "log.scrub.interval.ms", "500"),
                (it, "log.retention.check.interval.ms", "200"),
                (it, "log.cleaner.backoff.ms", "100"),
            ]
        });
        let mut cluster = Cluster::start_with(settings.as_flattened());
        for error in [
            "partition is offline",
            "records are damaged",
            "scrub:",
            "cannot be read",
        ] {
            cluster.broker_mut(1).allow_error(error);
        }
        let mut sweep = Self {
            cluster,
            cases: Vec::new(),
            served: Vec::new(),
            oldest: BTreeMap::new(),
        };
        let has_copy = placements.iter().all(|it| 1 < it.len());
        let kinds = OF_PARTITION
            .into_iter()
            .filter(|it| has_copy || ![".log", "active.log"].contains(it));
        let (compacted, plain): (Vec<_>, Vec<_>) = kinds.partition(|it| *it == PURGE_POINT);
        sweep.create("delete", &plain, damages, placements).await;
        sweep
            .create("compact", &compacted, damages, placements)
            .await;
        sweep.fill().await;
        sweep
    }

    /// The topic has the name of its cleanup policy.
    async fn create(
        &mut self,
        topic: &'static str,
        kinds: &[&'static str],
        damages: &[Damage],
        placements: &[&[i32]],
    ) {
        let damaged = kinds
            .iter()
            .flat_map(|kind| damages.iter().map(|it| (*kind, *it)));
        let cases: Vec<_> = damaged
            .flat_map(|it| placements.iter().map(move |on| (it, on.to_vec())))
            .collect();
        let configs = [
            ("cleanup.policy", topic),
            ("segment.ms", "60000"),
            ("index.interval.bytes", "1"),
            ("min.insync.replicas", "1"),
            ("min.cleanable.dirty.ratio", "0"),
            ("delete.retention.ms", "0"),
        ];
        let new = NewTopic {
            assignments: cases.iter().map(|it| it.1.clone()).collect(),
            configs: configs
                .iter()
                .map(|it| (it.0.into(), it.1.into()))
                .collect(),
            ..NewTopic::new(topic)
        };
        let created = self.cluster.admin().create_topics(vec![new]).await;
        created.unwrap().remove(0).1.unwrap();
        let topic_id = self
            .cluster
            .wait_for(topic, |it| it.leader.is_some())
            .await
            .id;
        for (partition, ((kind, damage), replicas)) in (0..).zip(cases) {
            self.cases.push(Case {
                topic,
                topic_id,
                partition,
                replicas,
                kind,
                damage,
            });
        }
    }

    /// Gives each partition three segments. Each has an aborted transaction or a tombstone.
    async fn fill(&mut self) {
        let transactions = transactional(&self.cluster, "sweep");
        let plain = self.cluster.producer();
        let begin = now_ms() - 600_000;
        for step in 0..9 {
            let timestamp = now_ms() + step / 3 * 120_000;
            transactions.begin_transaction().unwrap();
            self.send(&transactions, "delete", timestamp, "key", Some("value"))
                .await;
            match step % 3 {
                1 => transactions.abort_transaction(wait::PATIENCE).unwrap(),
                _ => transactions.commit_transaction(wait::PATIENCE).unwrap(),
            }
            let timestamp = begin + step / 3 * 120_000;
            let value = (step != 1).then_some("value");
            self.send(&plain, "compact", timestamp, &step.to_string(), value)
                .await;
            self.remember();
            if step == 5 {
                self.wait_for_delete_horizons();
            }
        }
        for case in &self.cases {
            let served = wait::until(&format!("{case:?} is complete"), || {
                self.file(case)?;
                let mut each = case.replicas.iter().map(|it| self.read(*it, case));
                let first = each.next()??;
                let batches = if case.topic == "delete" { 18 } else { 8 };
                let is_whole = first.0.len() == batches;
                (is_whole && each.all(|it| it.as_ref() == Some(&first))).then_some(first)
            });
            self.served.push(served);
        }
    }

    /// As in Kafka, one compaction marks a tombstone and the next one removes it. Each needs a new
    /// sealed segment, so the first must be over before the second segment is sealed.
    fn wait_for_delete_horizons(&self) {
        for case in self.cases.iter().filter(|it| it.topic == "compact") {
            for &node in &case.replicas {
                let line = format!("log compacted partition=compact-{} ", case.partition);
                self.cluster.broker(node).wait_for_line(&line);
            }
        }
    }

    async fn send(
        &self,
        producer: &FutureProducer,
        topic: &str,
        timestamp: i64,
        key: &str,
        value: Option<&str>,
    ) {
        let cases = self.cases.iter().filter(|it| it.topic == topic);
        let send = |case: &Case| {
            let record = FutureRecord::to(topic).partition(case.partition).key(key);
            let record = FutureRecord {
                payload: value,
                ..record.timestamp(timestamp)
            };
            producer.send_result(record).map_err(|it| it.0).unwrap()
        };
        for delivery in cases.map(send).collect::<Vec<_>>() {
            delivery.await.unwrap().map_err(|it| it.0).unwrap();
        }
    }

    fn log_dir(&self) -> PathBuf {
        self.cluster.broker(1).log_dir()
    }

    fn remember(&mut self) {
        for path in files(&self.log_dir()) {
            if let Some(content) = fs::read(&path).ok().filter(|it| !it.is_empty()) {
                self.oldest.entry(path).or_insert(content);
            }
        }
    }

    /// The file of a case. Of a segment's files it is that of the last sealed segment.
    fn file(&self, case: &Case) -> Option<PathBuf> {
        let folder = self
            .log_dir()
            .join(format!("{}-{}", case.topic, case.partition));
        let mut found = files(&folder);
        let segments: Vec<_> = found
            .iter()
            .filter(|it| ends_with(it, ".log"))
            .cloned()
            .collect();
        match case.kind {
            "active.log" => segments.last().cloned(),
            kind if kind.starts_with('.') && kind != ".snapshot" => {
                let file = segments.iter().nth_back(1)?.with_extension(&kind[1..]);
                file.exists().then_some(file)
            }
            kind => found.drain(..).rfind(|it| ends_with(it, kind)),
        }
    }

    fn damage(&self, path: &Path, damage: Damage) {
        let Ok(mut content) = fs::read(path) else {
            return;
        };
        let length = content.len();
        match damage {
            Damage::Flip(_) if length == 0 => content.push(1),
            Damage::Flip(back) => content[length.saturating_sub(back)] ^= 1,
            Damage::Cut => content.truncate(length * 3 / 5),
            Damage::Empty => content.clear(),
            Damage::Missing => return fs::remove_file(path).unwrap(),
            Damage::Older => content = self.oldest.get(path).cloned().unwrap_or(content),
        }
        // The file keeps its inode, and is never shorter than it is meant to become.
        let mut file = fs::File::options().write(true).open(path).unwrap();
        std::io::Write::write_all(&mut file, &content).unwrap();
        file.set_len(content.len() as u64).unwrap();
    }

    /// Returns the files that are rebuilt at once and byte for byte, with their right content.
    fn damage_partitions(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let mut rebuilt = Vec::new();
        for case in &self.cases {
            let path = self
                .file(case)
                .unwrap_or_else(|| panic!("{case:?} has no file"));
            if [".log", "active.log", "partition.metadata"].contains(&case.kind) {
                rebuilt.push((path.clone(), fs::read(&path).unwrap()));
            }
            self.damage(&path, case.damage);
        }
        rebuilt
    }

    /// `None` while the replica refuses, or has an open transaction.
    fn read(&self, node: i32, case: &Case) -> Option<Served> {
        let mut wire = Wire::connect(self.cluster.broker(node));
        let mut served = Served::default();
        let mut next = 0;
        loop {
            let mut request =
                fetch::request(case.topic_id, vec![fetch::asked(case.partition, next)]);
            request.isolation_level = 1;
            request.rack_id = format!("rack-{node}");
            let response: FetchResponse = wire.call(fetch::VERSION, &request);
            let answer = fetch::only_partition(&response);
            if answer.error_code != ErrorCode::None {
                return None;
            }
            let batches = fetch::batches(answer);
            let Some(last) = batches.last() else {
                served.1.sort_unstable();
                served.1.dedup();
                return (next == answer.high_watermark).then_some(served);
            };
            next = last.header().last_offset() + 1;
            let filled = batches.iter().filter(|it| 0 < it.header().record_count);
            served.0.extend(filled.map(|it| it.to_bytes().to_vec()));
            let aborted = answer.aborted_transactions.iter().flatten();
            served.1.extend(aborted.map(|it| it.first_offset));
        }
    }

    /// A replica may refuse for a while, or lack the last batches. It never serves anything else.
    async fn check(&self, moment: &str) {
        for (case, before) in self.cases.iter().zip(&self.served) {
            for &node in &case.replicas {
                wait::until(&format!("{moment}: broker {node} serves {case:?}"), || {
                    let now = self.read(node, case)?;
                    assert!(
                        before.0.starts_with(&now.0),
                        "{moment}: {case:?} has changed"
                    );
                    let is_whole = now.0.len() == before.0.len();
                    assert!(
                        !is_whole || now.1 == before.1,
                        "{moment}: {case:?}: {:?}",
                        now.1
                    );
                    is_whole.then_some(())
                });
            }
        }
        for topic in ["delete", "compact"] {
            self.cluster
                .wait_for(topic, |it| it.isr.len() == it.replicas.len())
                .await;
        }
    }

    async fn check_healed(&self, rebuilt: &[(PathBuf, Vec<u8>)]) {
        self.check("after a start").await;
        for (path, content) in rebuilt {
            wait::until(&format!("{} is whole", path.display()), || {
                (fs::read(path).ok()? == *content).then_some(())
            });
        }
    }

    async fn damage_while_running(&mut self) {
        let rebuilt = self.damage_partitions();
        self.check("while it runs").await;
        assert!(self.cluster.broker_mut(1).stop().success());
        self.cluster.broker_mut(1).start_again();
        self.check_healed(&rebuilt).await;
    }

    /// All brokers are down, so broker 1 may lead again with its corrupt files.
    async fn damage_while_killed(&mut self) {
        self.cluster.brokers.iter_mut().for_each(Broker::kill);
        let rebuilt = self.damage_partitions();
        self.cluster
            .brokers
            .iter_mut()
            .for_each(Broker::launch_again);
        self.cluster
            .brokers
            .iter_mut()
            .for_each(Broker::wait_until_ready);
        self.check_healed(&rebuilt).await;
    }

    async fn damage_while_stopped(&mut self) {
        assert!(self.cluster.broker_mut(1).stop().success());
        self.assert_kinds_are_known();
        let rebuilt = self.damage_partitions();
        self.cluster.broker_mut(1).start_again();
        self.check_healed(&rebuilt).await;
    }

    fn assert_kinds_are_known(&self) {
        for path in files(&self.log_dir()) {
            let relative = path.strip_prefix(self.log_dir()).unwrap();
            let top = relative.iter().next().unwrap().to_str().unwrap();
            let is_known = DERIVED.contains(&top)
                || IDENTITY.contains(&top)
                || OF_PARTITION
                    .iter()
                    .chain(&["synced-acks", ".deleted"])
                    .any(|it| ends_with(&path, it));
            assert!(is_known, "add {} to the sweep", relative.display());
        }
    }

    /// Whether broker 1 becomes ready. Otherwise it has ended with an error.
    fn starts(&mut self) -> bool {
        let broker = self.cluster.broker_mut(1);
        broker.launch_again();
        wait::until("the broker is ready or has ended", || {
            let is_ready = http::get(broker.admin_port(), "/readyz").is_ok_and(|it| it.0 == 200);
            (is_ready || broker.has_ended()).then_some(is_ready)
        })
    }
}

const REPLICATED: [&[i32]; 2] = [&[1, 2, 3], &[2, 1, 3]];
const ALONE: [&[i32]; 1] = [&[1]];

#[tokio::test(flavor = "multi_thread")]
async fn replicas_heal_files_that_change_while_the_broker_runs() {
    Sweep::start(&REPLICATED, &DAMAGES)
        .await
        .damage_while_running()
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_heal_files_that_change_after_a_clean_stop() {
    Sweep::start(&REPLICATED, &DAMAGES)
        .await
        .damage_while_stopped()
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_heal_files_that_change_after_a_crash() {
    Sweep::start(&REPLICATED, &DAMAGES)
        .await
        .damage_while_killed()
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_only_replica_rebuilds_derived_files() {
    Sweep::start(&ALONE, &DAMAGES)
        .await
        .damage_while_running()
        .await;
    Sweep::start(&ALONE, &DAMAGES)
        .await
        .damage_while_stopped()
        .await;
    Sweep::start(&ALONE, &DAMAGES)
        .await
        .damage_while_killed()
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_file_beside_the_partitions_costs_a_record() {
    damage_each_derived_file(&REPLICATED).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_file_beside_the_partitions_costs_an_only_replica_a_record() {
    damage_each_derived_file(&ALONE).await;
}

async fn damage_each_derived_file(placements: &[&[i32]]) {
    let mut sweep = Sweep::start(placements, &[Damage::Missing]).await;
    for damage in DAMAGES {
        for name in DERIVED {
            assert!(sweep.cluster.broker_mut(1).stop().success());
            sweep.remember();
            sweep.damage(&sweep.log_dir().join(name), damage);
            assert!(sweep.starts(), "{damage:?} in {name}");
            sweep.check(&format!("{damage:?} in {name}")).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_with_a_damaged_identity_serves_everything_or_names_the_file() {
    let mut sweep = Sweep::start(&REPLICATED, &[Damage::Missing]).await;
    sweep.cluster.broker_mut(1).allow_error("");
    let log_dir = sweep.log_dir();
    let is_identity = |path: &PathBuf| IDENTITY.iter().any(|it| path.starts_with(log_dir.join(it)));
    for path in files(&log_dir).into_iter().filter(is_identity) {
        for damage in DAMAGES {
            let moment = format!("{damage:?} in {}", path.display());
            sweep.cluster.broker_mut(1).stop();
            let content = fs::read(&path);
            let said = sweep.cluster.broker(1).printed().len();
            sweep.damage(&path, damage);
            if !sweep.starts() {
                let message = sweep.cluster.broker(1).printed().split_off(said);
                let name = path.strip_prefix(&log_dir).unwrap().iter().next().unwrap();

                assert!(
                    message.contains(name.to_str().unwrap()),
                    "{moment}: {message}"
                );
                fs::write(&path, content.unwrap()).unwrap();
                assert!(sweep.starts(), "{moment}");
            }
            sweep.check(&moment).await;
        }
    }
}
