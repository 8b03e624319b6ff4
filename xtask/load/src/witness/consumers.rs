//! The consumers of a run. Each must get every confirmed record, and nothing else.
//!
//! Members leave their groups at random times, and others take their place.

use std::{
    sync::{Arc, mpsc},
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, CommitMode, Consumer as _},
    producer::{FutureProducer, FutureRecord},
};

use super::{
    child::{Child, Language},
    run::{Patience, Run},
    topics::{Partition, Topic},
};
use crate::client;

/// The share group, whose configs the witness sets.
pub(super) const SHARE_GROUP: &str = "java-share";

/// The topics of `WordCount.java`.
pub(super) const STREAMS_TOPICS: [&str; 2] = ["lines", "counts"];

const MEMBERSHIP_SECONDS: std::ops::Range<u64> = 30..120;

/// The name, the language, the role and the number of members. [`Child`] has the roles.
const CHILDREN: [(&str, Language, &str, usize); 4] = [
    ("franz-go-reader", Language::Go, "assign", 1),
    ("franz-go-group", Language::Go, "classic", 2),
    ("java-group", Language::Java, "consumer", 1),
    (SHARE_GROUP, Language::Java, "share", 1),
];

#[derive(Debug, Clone, Copy)]
struct Consumer {
    name: &'static str,
    /// Its number in the ledger.
    number: usize,
    is_read_committed: bool,
}

pub(super) fn start(run: &Arc<Run>) {
    for (name, language, role, members) in CHILDREN {
        if language.path(&run.arguments).is_none() {
            continue;
        }
        let has_group = role != "assign";
        let consumer = Consumer::add(run, name, has_group);
        for member in 0..members {
            run.spawn(name, move |run, mut random| {
                loop {
                    let seconds = random.u64(MEMBERSHIP_SECONDS) + 20 * member as u64;
                    // The start of a JVM takes seconds of CPU time.
                    let seconds = seconds * if language == Language::Java { 3 } else { 1 };
                    let stay = has_group.then(|| Duration::from_secs(seconds));
                    consumer.follow_child(run, language, role, stay)?;
                }
            });
        }
    }
    let consumer = Consumer::add(run, "librdkafka-group", true);
    run.spawn(consumer.name, move |run, mut random| {
        loop {
            let stay = Duration::from_secs(random.u64(MEMBERSHIP_SECONDS));
            consumer.follow_librdkafka(run, stay)?;
        }
    });
    run.spawn("offset commits", |run, _| commit_offsets(run));
    if run.arguments.transactions && run.arguments.java.is_some() && run.arguments.go.is_some() {
        run.spawn("Kafka Streams", |run, _| count_words(run));
    }
}

fn topic_names(run: &Run) -> Vec<&'static str> {
    let topics = run.arguments.topics.iter().filter(|it| it.has_consumers());
    topics.map(|it| it.name()).collect()
}

impl Consumer {
    /// Without a group it also reads uncommitted records, so that it waits for no other client.
    fn add(run: &Run, name: &'static str, has_group: bool) -> Self {
        let patience = if has_group {
            Patience::Patient
        } else {
            Patience::Light
        };
        run.count(name, 0);
        Self {
            name,
            number: run.add_consumer(name, patience),
            is_read_committed: has_group,
        }
    }

    /// Takes a line `TOPIC PARTITION OFFSET VALUE`.
    fn receive(self, run: &Run, line: &str) -> anyhow::Result<()> {
        let [topic, index, offset, value] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("the consumer prints {line:?}");
        };
        let partition = Partition {
            topic: Topic::from_str(topic, false).map_err(anyhow::Error::msg)?,
            index: index.parse()?,
        };
        run.count(self.name, 1);
        let mut ledger = run.ledger();
        let id = ledger.read(partition, offset.parse()?, value.as_bytes())?;
        if self.is_read_committed {
            ledger.filter(id, true)?;
        }
        ledger.deliver(self.number, id);
        Ok(())
    }

    fn follow_child(
        self,
        run: &Run,
        language: Language,
        role: &str,
        stay: Option<Duration>,
    ) -> anyhow::Result<()> {
        let words = [vec![role, self.name], topic_names(run)].concat();
        let mut child = Child::start(language, &run.arguments, &words)?;
        let begin = Instant::now();
        if let Some(stay) = stay {
            let input = child.input.take();
            thread::spawn(move || {
                sleep(stay);
                drop(input);
            });
        }
        for line in &mut child.output {
            self.receive(run, &line?)?;
        }
        let was_told = stay.is_some_and(|it| it <= begin.elapsed());
        ensure!(was_told, "the consumer has ended with an error");
        Ok(())
    }

    /// librdkafka's consumer can deadlock after a broker has failed (librdkafka issue 5476). So it
    /// has a thread of its own, and another member joins after `stay`, whether that thread has
    /// ended or not.
    fn follow_librdkafka(self, run: &Arc<Run>, stay: Duration) -> anyhow::Result<()> {
        let consumer: BaseConsumer = client::config(&run.servers)
            .set("group.id", self.name)
            .set("auto.offset.reset", "earliest")
            // The crate polls while it closes a consumer, and drops those records.
            .set("enable.auto.offset.store", "false")
            .create()?;
        consumer.subscribe(&topic_names(run))?;
        let (outbox, inbox) = mpsc::channel();
        let end = Instant::now() + stay;
        let run = Arc::clone(run);
        thread::spawn(move || {
            while Instant::now() < end {
                // Errors are about dead brokers, and librdkafka recovers by itself.
                let Some(Ok(it)) = consumer.poll(Duration::from_millis(100)) else {
                    continue;
                };
                let value = String::from_utf8_lossy(it.payload().unwrap_or_default());
                let line = format!("{} {} {} {value}", it.topic(), it.partition(), it.offset());
                if let Err(error) = self.receive(&run, &line) {
                    let _ = outbox.send(error);
                }
                // This fails if the partition has just been revoked.
                let _ = consumer.store_offset_from_message(&it);
            }
        });
        inbox.recv_timeout(stay).map_or(Ok(()), Err)
    }
}

/// A group's offset is never below the last confirmed commit.
fn commit_offsets(run: &Run) -> anyhow::Result<()> {
    const NAME: &str = "offset commits";
    let consumer: BaseConsumer = client::config(&run.servers)
        .set("group.id", "counter")
        .set("enable.auto.commit", "false")
        .create()?;
    let mut confirmed = None;
    for number in (0..).take_while(|_| !run.is_stopped()) {
        run.begin_call(NAME, Patience::Patient);
        sleep(Duration::from_millis(200));
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(Topic::Plain.name(), 0, Offset::Offset(number))?;
        if let Ok(found) = consumer.committed_offsets(offsets.clone(), Duration::from_secs(20))
            && let [found] = &found.elements()[..]
            && found.error().is_ok()
        {
            let found = found.offset().to_raw();
            ensure!(confirmed <= found, "{found:?} follows {confirmed:?}");
        }
        if consumer.commit(&offsets, CommitMode::Sync).is_ok() {
            confirmed = Some(number);
            run.end_call(NAME);
        }
    }
    run.end_call(NAME);
    Ok(())
}

/// Gives Kafka Streams one word after the other. Each must be counted exactly once.
fn count_words(run: &Run) -> anyhow::Result<()> {
    const NAME: &str = "Kafka Streams";
    let [lines, counts] = STREAMS_TOPICS;
    let folder = run.arguments.credentials.clone().unwrap_or_default() + "/streams";
    let _streams = Child::start(Language::Java, &run.arguments, &["streams", &folder])?;
    let mut reader = Child::start(Language::Go, &run.arguments, &["classic", NAME, counts])?;
    let producer: FutureProducer = client::config(&run.servers)
        .set("enable.idempotence", "true")
        .create()?;
    let mut next_offset = 0;
    for expected in (1..).take_while(|_| !run.is_stopped()) {
        run.begin_call(NAME, Patience::Patient);
        let word = FutureRecord::to(lines).key("").payload("word");
        let sent = run.runtime.block_on(producer.send(word, Duration::ZERO));
        sent.map_err(|it| it.0)?;
        // After a rebalance the reader repeats records.
        let count: u64 = loop {
            let line = reader.output.next().context("the reader has ended")??;
            let mut words = line.rsplit(' ');
            let count = words.next().unwrap_or_default().parse()?;
            let offset: i64 = words.next().unwrap_or_default().parse()?;
            if next_offset <= offset {
                next_offset = offset + 1;
                break count;
            }
        };
        ensure!(count == expected, "word {expected} is counted as {count}");
        run.end_call(NAME);
        sleep(Duration::from_millis(200));
    }
    Ok(())
}
