//! Sends single Fetch requests to each broker and to the standby, and checks each answer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    thread::sleep,
    time::Duration,
};

use anyhow::{Context, ensure};
use odradek_client::{
    Admin, ClientConfig, ErrorCode, TopicPartition,
    admin::{offsets::OffsetSpec, records::DeleteBefore},
};
use odradek_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};

use super::{
    answers::{self, Consumed, Question},
    ledger::Id,
    run::{Patience, Run, now_ms, own_config},
    topics::{Partition, Topic},
};

/// The last version that names topics.
const FETCH_VERSION: i16 = 12;

/// A reader then turns to another broker.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

const PAUSE: Duration = Duration::from_millis(10);

const SHORT: Partition = Partition {
    topic: Topic::Short,
    index: 0,
};

/// The topics that the standby mirrors.
const MIRRORED: [Topic; 2] = [Topic::Plain, Topic::Compacted];

/// The connection to one broker.
pub(super) struct Source {
    address: String,
    admin: Admin,
    /// A broker other than that of the address.
    broker: Option<i32>,
    is_standby: bool,
}

pub(super) fn start(run: &Arc<Run>) {
    run.spawn("the reader", |run, random| read_anywhere(run, random));
    if run.arguments.topics.contains(&Topic::Short) {
        run.spawn("the reader of a start", |run, random| {
            read_start(run, random)
        });
        run.spawn("DeleteRecords", |run, _| delete_records(run));
    }
}

impl Source {
    pub(super) fn new(mut config: ClientConfig, is_standby: bool) -> Self {
        config.request_timeout = ANSWER_LIMIT;
        config.connect_timeout = ANSWER_LIMIT;
        Self {
            address: format!("{}", config.bootstrap_servers[0]),
            admin: Admin::beside_broker(config),
            broker: None,
            is_standby,
        }
    }

    /// One source for each of these addresses.
    fn each(servers: &str, is_standby: bool) -> anyhow::Result<Vec<Self>> {
        let source = |address| Ok(Self::new(own_config(address)?, is_standby));
        servers.split(',').map(source).collect()
    }

    /// One source for each of the first brokers, and for each later one that leads a partition.
    fn with_added_brokers(run: &Run) -> anyhow::Result<Vec<Self>> {
        let mut sources = Self::each(&run.servers, false)?;
        let admin = Admin::new(own_config(&run.servers)?);
        let topics = run.runtime.block_on(admin.list_topics());
        let topics = topics.unwrap_or_default();
        let partitions = topics.values().flat_map(|it| it.partitions.values());
        let leaders: BTreeSet<_> = partitions.filter_map(|it| it.leader).collect();
        for &id in leaders.range(sources.len() as i32 + 1..) {
            let mut source = Self::new(own_config(&run.servers)?, false);
            source.address = format!("broker {id}");
            source.broker = Some(id);
            sources.push(source);
        }
        Ok(sources)
    }

    /// `None` if the broker does not answer.
    pub(super) fn fetch(&self, run: &Run, question: Question, bytes: i32) -> Option<PartitionData> {
        let partition = FetchPartition {
            partition: question.partition.index,
            fetch_offset: question.offset,
            partition_max_bytes: bytes,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: question.partition.topic.name().to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = FetchRequest {
            isolation_level: question.is_read_committed.into(),
            topics: vec![topic],
            ..Default::default()
        };
        let response = run.runtime.block_on(async {
            let connection = self.admin.connection(self.broker).await.ok()?;
            connection.call_up_to(FETCH_VERSION, &request).await.ok()
        });
        response?.responses.pop()?.partitions.pop()
    }

    /// Asks for the end of the log, because only an answer without an error has its start.
    fn learn_start(&self, run: &Run, partition: Partition) -> anyhow::Result<()> {
        let question = Question {
            partition,
            offset: run.ledger().log(partition).end,
            is_read_committed: false,
        };
        self.read(run, question, 1).map(drop)
    }

    /// `None` if there is no answer with records.
    fn read(&self, run: &Run, question: Question, bytes: i32) -> anyhow::Result<Option<Consumed>> {
        let partition = question.partition;
        let deleted_before = run.ledger().log(partition).deleted_before;
        let answer = self.fetch(run, question, bytes);
        let Some(answer) = answer.filter(|it| it.error_code == ErrorCode::None) else {
            return Ok(None);
        };
        let kind = ["answers", "answers of the standby"][usize::from(self.is_standby)];
        run.count(kind, 1);
        let mut ledger = run.ledger();
        if ledger.is_at_risk(partition.topic) {
            return Ok(None);
        }
        let mut check = || {
            if !self.is_standby {
                ledger.start_at(partition, answer.log_start_offset, now_ms())?;
            }
            let consumed = answers::check(&mut ledger, question, &answer)?;
            let has_deleted = question.offset < deleted_before.min(consumed.next_offset);
            ensure!(!has_deleted, "records before {deleted_before} were deleted");
            Ok(Some(consumed))
        };
        check().with_context(|| format!("{} answers {question:?}", self.address))
    }
}

/// Reads at the start, at the end and in the middle of the logs.
fn read_anywhere(run: &Run, mut random: fastrand::Rng) -> anyhow::Result<()> {
    let mut sources = Source::each(&run.servers, false)?;
    if let Some(standby) = &run.arguments.standby {
        sources.extend(Source::each(standby, true)?);
        run.count("answers of the standby", 0);
    }
    let partitions = run.partitions(|_| true);
    loop {
        sleep(3 * PAUSE);
        let source = &sources[random.usize(..sources.len())];
        let partition = partitions[random.usize(..partitions.len())];
        let _turn = (partition.topic == Topic::Unsynced).then(|| run.unsynced.read());
        let end = run.ledger().log(partition).end;
        let mut question = Question {
            partition,
            offset: (end - random.i64(0..100)).max(0),
            is_read_committed: 0 < random.u8(..5),
        };
        source.read(run, question, 20_000)?;
        let start = run.ledger().log(partition).start;
        question.offset = match random.u8(..4) {
            0 => start,
            1 => (start + random.i64(-50..50)).max(0),
            _ => random.i64(start..=end.max(start)),
        };
        for _ in 0..3 {
            let bytes = [2000, 20_000, 100_000][random.usize(..3)];
            match source.read(run, question, bytes)? {
                Some(consumed) => question.offset = consumed.next_offset,
                None => break,
            }
        }
    }
}

/// Reads all the time where retention and DeleteRecords remove records, and just before.
fn read_start(run: &Run, mut random: fastrand::Rng) -> anyhow::Result<()> {
    let sources = Source::each(&run.servers, false)?;
    loop {
        sleep(PAUSE / 2);
        let source = &sources[random.usize(..sources.len())];
        let start = run.ledger().log(SHORT).start;
        let question = Question {
            partition: SHORT,
            offset: (start + random.i64(-2..10)).max(0),
            is_read_committed: true,
        };
        if source.read(run, question, 20_000)?.is_none() {
            source.learn_start(run, SHORT)?;
        }
    }
}

fn delete_records(run: &Run) -> anyhow::Result<()> {
    const NAME: &str = "DeleteRecords";
    let admin = Admin::new(own_config(&run.servers)?);
    let partition = SHORT;
    while !run.is_stopped() {
        sleep(Duration::from_secs(2));
        run.begin_call(NAME, Patience::Patient);
        let offset = {
            let mut ledger = run.ledger();
            let log = ledger.log(partition);
            // Most records stay for retention.
            let offset = log.end.min(log.start + (log.end - log.start) / 3);
            log.deleting_before = log.deleting_before.max(offset);
            log.deleting_before
        };
        let name = TopicPartition::new(partition.topic.name(), partition.index);
        let wanted = [(name, DeleteBefore::Offset(offset))].into();
        let answers = run.runtime.block_on(admin.delete_records(&wanted));
        if answers.values().all(Result::is_ok) {
            run.ledger().log(partition).deleted_before = offset;
            run.end_call(NAME);
        }
    }
    run.end_call(NAME);
    Ok(())
}

/// Reads each partition as far as it is new since the last scan, and the compacted one as a whole.
/// Returns the partition and the offset of each confirmed record that a power cut has taken.
pub(super) fn scan_all(
    run: &Run,
    scanned: &mut BTreeMap<Partition, i64>,
) -> anyhow::Result<Vec<(i32, i64)>> {
    let sources = Source::with_added_brokers(run)?;
    let is_at_risk = run.ledger().is_at_risk(Topic::Unsynced);
    let is_recounted = |topic| topic == Topic::Unsynced && is_at_risk;
    for partition in run.partitions(|it| !is_recounted(it)) {
        let is_whole = partition.topic == Topic::Compacted;
        let from = scanned.get(&partition).filter(|_| !is_whole);
        let (end, _) = scan(run, &sources, partition, from.copied().unwrap_or(0))?;
        scanned.insert(partition, end);
    }
    let _no_writes = is_at_risk.then(|| run.unsynced.write());
    let mut lost = run.ledger().take_at_risk();
    for partition in run.partitions(is_recounted) {
        let (end, mut found) = scan(run, &sources, partition, 0)?;
        scanned.insert(partition, end);
        found.sort_unstable();
        let start = run.ledger().log(partition).start;
        let is_missing = |id: &Id, offset| start <= offset && found.binary_search(id).is_err();
        lost.retain(|(id, at, offset)| *at != partition || is_missing(id, *offset));
    }
    Ok(lost.iter().map(|it| (it.1.index, it.2)).collect())
}

/// Reads the mirrored topics on the standby, up to their present ends in the source.
pub(super) fn scan_standby(run: &Run) -> anyhow::Result<()> {
    if let Some(standby) = &run.arguments.standby {
        let sources = Source::each(standby, true)?;
        for partition in run.partitions(|it| MIRRORED.contains(&it)) {
            scan(run, &sources, partition, 0)?;
        }
    }
    Ok(())
}

/// Reads the committed records up to the high watermark, so it never ends if a transaction hangs.
/// Returns that offset and the records.
fn scan(
    run: &Run,
    sources: &[Source],
    partition: Partition,
    from: i64,
) -> anyhow::Result<(i64, Vec<Id>)> {
    let confirmed = run.ledger().log(partition).end;
    let mut newest = run.ledger().log(partition).newest.clone();
    let name = TopicPartition::new(partition.topic.name(), partition.index);
    let admin = Admin::new(own_config(&run.servers)?);
    let wanted = [(name, OffsetSpec::Latest)].into();
    let end = loop {
        let found = run.runtime.block_on(admin.list_offsets(&wanted));
        if let Some(end) = found.into_values().find_map(|it| it.ok()?.offset) {
            break end;
        }
    };
    ensure!(
        confirmed <= end,
        "{partition} ends at {end}, but had {confirmed}"
    );
    run.ledger().end_at(partition, end);
    let is_compacted = partition.topic == Topic::Compacted;
    let mut question = Question {
        partition,
        offset: from,
        is_read_committed: true,
    };
    let mut records = Vec::new();
    let mut sources = sources.iter().cycle().peekable();
    loop {
        question.offset = question.offset.max(run.ledger().log(partition).start);
        let source = sources.peek().context("there is no broker")?;
        let Some(consumed) = source.read(run, question, 500_000)? else {
            source.learn_start(run, partition)?;
            sources.next();
            sleep(PAUSE);
            // Each replica compacts by itself, so only one replica as a whole has every key.
            if is_compacted {
                question.offset = 0;
                records.clear();
            }
            continue;
        };
        if consumed.next_offset == question.offset {
            sleep(PAUSE);
        }
        question.offset = consumed.next_offset;
        records.extend(consumed.records);
        // Compaction may have replaced a record by one that is newer than `end`.
        let is_at_end = !is_compacted || consumed.last_stable_offset <= question.offset;
        if end <= question.offset && is_at_end {
            break;
        }
    }
    run.count("scans", 1);
    if is_compacted {
        let ledger = run.ledger();
        let table = records.iter().map(|(at, id)| (ledger.key_of(*id), *at));
        let table: BTreeMap<_, _> = table.collect();
        newest.retain(|key, offset| table.get(key) < Some(offset));
        ensure!(newest.is_empty(), "{partition} has lost keys: {newest:?}");
    }
    Ok((end, records.into_iter().map(|it| it.1).collect()))
}
