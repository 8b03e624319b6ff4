//! Records and checks the history of a share group while another process kills brokers.
//!
//! - [`worker`]: consumers that accept, release, reject and abandon records, crash and stall.
//! - [`checker`]: finds anomalies in the history, without I/O.
//!
//! Each line of input is answered when every partition has made progress. At the end of the input
//! the producer stops, the group finishes all records, and the dead letters are read.

mod checker;
mod worker;

use std::{
    collections::BTreeMap,
    str::FromStr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant, UNIX_EPOCH},
};

use anyhow::{Context, ensure};
use bytes::Bytes;
use odradek_client::{
    Admin, ClientConfig, Consumer, Producer, Properties, TopicPartition,
    admin::{
        configs::{ConfigChange, ConfigResource},
        offsets::{ByPartition, OffsetSpec},
    },
    consumer::config::ConsumerConfig,
    producer::{config::ProducerConfig, record::ProducerRecord},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    task::JoinSet,
    time::{MissedTickBehavior, sleep},
};

use self::checker::{
    BACKOFF_MS, DELAY_MS, DELIVERIES_MAX, Delivery, Handling, History, Life, Written,
};

const GROUP: &str = "workers";
const WORKERS: usize = 6;
const LOCK: Duration = Duration::from_secs(2);
const WRITES_PER_SECOND: u32 = 20;
/// The time limit of each wait for the group.
const PATIENCE: Duration = Duration::from_mins(2);
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The share group's topic. Its dead letters go to the existing topic with `dlq.` before this
    /// name.
    #[arg(long)]
    topic: String,
    /// The number of partitions of both topics.
    #[arg(long)]
    partitions: i32,
    /// Records per second.
    #[arg(long)]
    rate: u32,
    /// The random seed of the verdicts.
    #[arg(long)]
    seed: u64,
}

/// The state that the producer, the workers and the conductor share.
struct Run {
    client: ClientConfig,
    admin: Admin,
    topic: String,
    dead_letter_topic: String,
    partitions: i32,
    history: Mutex<History>,
    is_input_over: AtomicBool,
    is_drained: AtomicBool,
}

pub(crate) fn run(cluster: &Properties, arguments: &Arguments) -> anyhow::Result<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let history = runtime.block_on(record(cluster, arguments));
    // After a failure, a thread of the runtime still waits for input.
    runtime.shutdown_background();
    judge(&history?)
}

async fn record(cluster: &Properties, arguments: &Arguments) -> anyhow::Result<History> {
    let client = ClientConfig::from_properties(cluster.clone())?;
    let run = Arc::new(Run {
        admin: Admin::new(client.clone()),
        client,
        topic: arguments.topic.clone(),
        dead_letter_topic: format!("dlq.{}", arguments.topic),
        partitions: arguments.partitions,
        history: Mutex::default(),
        is_input_over: AtomicBool::new(false),
        is_drained: AtomicBool::new(false),
    });
    run.configure_group().await?;
    let mut workers = JoinSet::new();
    let mut random = fastrand::Rng::with_seed(arguments.seed);
    for _ in 0..WORKERS {
        workers.spawn(worker::work(Arc::clone(&run), random.fork()));
    }
    let working = async {
        while let Some(result) = workers.join_next().await {
            result?.context("a worker has failed")?;
        }
        Ok(())
    };
    let writing = async {
        run.write(cluster, arguments.rate).await?;
        run.wait_until_drained().await
    };
    tokio::try_join!(working, Box::pin(writing), run.answer_input())?;
    Box::pin(run.read_dead_letters(cluster)).await?;
    let offsets = run.admin.share_group_offsets(GROUP).await?;
    let counted: i64 = offsets.values().filter_map(|it| it.given_up).sum();
    let history = std::mem::take(&mut *run.history());
    let dead = history
        .values()
        .filter(|it| !it.dead_letters.is_empty())
        .count();
    ensure!(
        counted == dead as i64,
        "{dead} records were given up, but {counted} counted"
    );
    Ok(history)
}

impl Run {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no holder panics")
    }

    async fn configure_group(&self) -> anyhow::Result<()> {
        let settings = [
            ("share.auto.offset.reset", "earliest"),
            (
                "share.record.lock.duration.ms",
                &LOCK.as_millis().to_string(),
            ),
            ("share.delivery.count.limit", &DELIVERIES_MAX.to_string()),
            ("share.delivery.delay.ms", &DELAY_MS.to_string()),
            ("share.retry.backoff.ms", &BACKOFF_MS.to_string()),
            ("share.retry.backoff.max.ms", "60000"),
            ("errors.deadletterqueue.topic.name", &self.dead_letter_topic),
            ("errors.deadletterqueue.copy.record.enable", "true"),
        ];
        let changes = settings.map(|(key, it)| (key.to_owned(), ConfigChange::Set(it.to_owned())));
        let changes = [(ConfigResource::Group(GROUP.to_owned()), changes.into())].into();
        for outcome in self.admin.alter_configs(&changes).await.into_values() {
            outcome?;
        }
        Ok(())
    }

    async fn write(&self, cluster: &Properties, rate: u32) -> anyhow::Result<()> {
        let producer = Producer::new(ProducerConfig::from_properties(cluster.clone())?);
        let mut pace = tokio::time::interval(Duration::from_secs(1) / WRITES_PER_SECOND);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next = (0_u64..).zip((0..self.partitions).cycle());
        while !self.is_input_over.load(Ordering::Relaxed) {
            pace.tick().await;
            let mut sent = Vec::new();
            for (value, partition) in next
                .by_ref()
                .take(rate.div_ceil(WRITES_PER_SECOND) as usize)
            {
                let record = ProducerRecord::new(self.topic.as_str(), value.to_string());
                sent.push((value, producer.send(record.partition(partition)).await?));
            }
            for (value, delivery) in sent {
                let it = delivery.wait().await?;
                let place = (it.partition, it.offset.context("a record got no offset")?);
                let written = Written {
                    value,
                    timestamp_ms: it.timestamp_ms,
                };
                let earlier = self
                    .history()
                    .entry(place)
                    .or_default()
                    .written
                    .replace(written);
                ensure!(earlier.is_none(), "two records were written at {place:?}");
            }
        }
        Ok(())
    }

    async fn answer_input(&self) -> anyhow::Result<()> {
        let mut input = BufReader::new(tokio::io::stdin()).lines();
        while input.next_line().await?.is_some() {
            let since_ms = now_ms();
            let deadline = Instant::now() + PATIENCE;
            while let Some(stuck) = (0..self.partitions).find(|it| !self.has_moved(*it, since_ms)) {
                ensure!(Instant::now() < deadline, "partition {stuck} is stuck");
                sleep(LOOK_INTERVAL).await;
            }
            println!("{}", self.history().len());
        }
        self.is_input_over.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Whether a verdict on a record of the partition was confirmed after that time.
    fn has_moved(&self, partition: i32, since_ms: i64) -> bool {
        let history = self.history();
        let lives = history.range((partition, 0)..(partition + 1, 0)).rev();
        let mut deliveries = lives.flat_map(|(_, life)| &life.deliveries);
        deliveries.any(|it| Some(since_ms) < it.confirmed_ms)
    }

    async fn ends(&self, topic: &str) -> anyhow::Result<ByPartition<i64>> {
        let partitions = (0..self.partitions).map(|it| TopicPartition::new(topic, it));
        let wanted = partitions.map(|it| (it, OffsetSpec::Latest)).collect();
        let found = self.admin.list_offsets(&wanted).await.into_iter();
        found
            .map(|(it, end)| Ok((it, end?.offset.context("a log has no end")?)))
            .collect()
    }

    /// Waits until the stored start offsets of the group are the ends of the partitions.
    async fn wait_until_drained(&self) -> anyhow::Result<()> {
        let ends = self.ends(&self.topic).await?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let found = self.admin.share_group_offsets(GROUP).await?;
            let start = |partition| found.get(partition).and_then(|it| it.start_offset);
            if ends.iter().all(|(it, end)| start(it) == Some(*end)) {
                self.is_drained.store(true, Ordering::Relaxed);
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "the group stays at {found:?}, before {ends:?}"
            );
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn read_dead_letters(&self, cluster: &Properties) -> anyhow::Result<()> {
        let ends = self.ends(&self.dead_letter_topic).await?;
        let properties = cluster.clone().with("auto.offset.reset", "earliest");
        let mut consumer = Consumer::new(ConsumerConfig::from_properties(properties)?);
        consumer.assign(&ends.keys().cloned().collect::<Vec<_>>())?;
        let mut left = ends.values().sum::<i64>();
        let deadline = Instant::now() + PATIENCE;
        while 0 < left {
            ensure!(Instant::now() < deadline, "{left} dead letters do not come");
            for letter in consumer.poll(LOOK_INTERVAL).await? {
                let header = |name: &str| {
                    let (_, value) = letter.headers.iter().find(|(key, _)| key == name)?;
                    value.as_ref()
                };
                let partition = number(header("__dlq.errors.partition"))?;
                let place = (partition, number(header("__dlq.errors.offset"))?);
                let value = number(letter.value.as_ref())?;
                let mut history = self.history();
                let life = history.entry(place).or_default();
                life.dead_letters.push(value);
                life.final_count = number(header("__dlq.errors.delivery.count"))?;
                left -= 1;
            }
        }
        Ok(())
    }
}

/// Fails if the history has an anomaly. Otherwise counts the records by their fate.
fn judge(history: &History) -> anyhow::Result<Value> {
    let mut anomalies = BTreeMap::new();
    for (place, life) in history {
        for anomaly in life.anomalies() {
            *anomalies.entry(anomaly).or_insert_with(|| {
                eprintln!("the first {anomaly:?} is at {place:?}: {life:?}");
                0_u64
            }) += 1;
        }
    }
    ensure!(anomalies.is_empty(), "anomalies: {anomalies:?}");
    let count = |has: &dyn Fn(&Life) -> bool| history.values().filter(|it| has(it)).count();
    // Its last attempt was alone on its broker, but the worker failed for another reason.
    let is_bystander = |life: &Life| {
        let has_failed = |it: &Delivery| {
            it.count == DELIVERIES_MAX
                && matches!(it.verdict, Handling::Release | Handling::Abandon)
        };
        life.is_exhausted()
            && life
                .written
                .is_some_and(|it| worker::poison(it.value).is_none())
            && !life.deliveries.iter().any(has_failed)
    };
    Ok(json!({
        "written": history.len(),
        "accepted": count(&|it| it.has_confirmed(Handling::Accept)),
        "rejected": count(&|it| !it.dead_letters.is_empty() && it.has(Handling::Reject)),
        "exhausted": count(&Life::is_exhausted),
        "bystanders": count(&is_bystander),
        "crashed": count(&|it| it.has(Handling::Crash)),
        "stalled": count(&|it| it.has(Handling::Stall)),
        "released": count(&|it| it.has_confirmed(Handling::Release)),
        "abandoned": count(&|it| it.has(Handling::Abandon)),
    }))
}

fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().map_or(0, |it| it.as_millis() as i64)
}

/// Parses the decimal text of a value or a header.
fn number<T: FromStr>(text: Option<&Bytes>) -> anyhow::Result<T> {
    let parsed = text.and_then(|it| str::from_utf8(it).ok()?.parse().ok());
    parsed.with_context(|| format!("{text:?} is no number"))
}
