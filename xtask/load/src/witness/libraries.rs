//! One interface for the producers of four client libraries, each with its default settings.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use odradek_client::producer::{
    config::ProducerConfig,
    record::ProducerRecord,
    transactional::{TransactionalProducer, config::TransactionalConfig},
};
use rdkafka::{
    error::{KafkaError, KafkaResult},
    producer::{FutureProducer, FutureRecord, Producer as _},
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    task::JoinHandle,
};

use super::{
    child::{Child, Language},
    ledger::Record,
    run::{Run, own_config},
};
use crate::client::{self, Detached};

/// The timeout of one call of librdkafka, which is repeated while its error is retriable.
const CALL_LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Library {
    Librdkafka,
    Child(Language),
    /// Our own client, in an application that restarts if a call takes longer than this.
    Own(Duration),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Default,
    /// librdkafka is not idempotent by default.
    Idempotent,
    /// Each record has a batch of its own.
    Singly,
    Transactional,
}

/// After an error a producer must be replaced.
pub(super) trait Producer {
    /// Sends the records and their values, in a new transaction if the producer has them. Returns
    /// their offsets, which are negative if the client does not know them.
    fn send(&mut self, records: &[(Record, String)]) -> anyhow::Result<Vec<i64>>;

    fn end_transaction(&mut self, is_commit: bool) -> anyhow::Result<()>;
}

pub(super) fn open(
    run: &Arc<Run>,
    library: Library,
    mode: Mode,
    name: &str,
) -> anyhow::Result<Box<dyn Producer>> {
    let language = match library {
        Library::Librdkafka => return Ok(Box::new(Librdkafka::new(run, mode, name)?)),
        Library::Own(patience) => return Ok(Box::new(Own::new(run, patience, name)?)),
        Library::Child(language) => language,
    };
    let role = match mode {
        Mode::Default | Mode::Idempotent => "produce",
        Mode::Singly => "produce-singly",
        Mode::Transactional => "transact",
    };
    let child = Child::start(language, &run.arguments, &[role, name])?;
    Ok(Box::new(child))
}

impl Producer for Child {
    fn send(&mut self, records: &[(Record, String)]) -> anyhow::Result<Vec<i64>> {
        let mut words = vec!["send".to_owned()];
        for (record, value) in records {
            let topic = record.partition.topic.name();
            let index = record.partition.index;
            let key = record.key;
            let timestamp = record.timestamp_ms;
            words.push(format!("{topic},{index},{key},{timestamp},{value}"));
        }
        let answer = self.ask(&words.join(" "))?;
        let offsets = answer.split_whitespace().map(str::parse);
        Ok(offsets.collect::<Result<_, _>>()?)
    }

    fn end_transaction(&mut self, is_commit: bool) -> anyhow::Result<()> {
        self.ask(if is_commit { "commit" } else { "abort" })?;
        Ok(())
    }
}

struct Librdkafka {
    run: Arc<Run>,
    producer: Detached<FutureProducer>,
    mode: Mode,
}

impl Librdkafka {
    fn new(run: &Arc<Run>, mode: Mode, name: &str) -> anyhow::Result<Self> {
        let mut config = client::config(&run.servers);
        config.set("client.id", name);
        match mode {
            Mode::Default => &mut config,
            Mode::Idempotent => config.set("enable.idempotence", "true"),
            Mode::Singly => config.set("batch.num.messages", "1"),
            Mode::Transactional => config.set("transactional.id", name),
        };
        let producer = Detached::new(config.create::<FutureProducer>()?);
        if mode == Mode::Transactional {
            repeated(|| producer.init_transactions(CALL_LIMIT))?;
        }
        Ok(Self {
            run: Arc::clone(run),
            producer,
            mode,
        })
    }
}

impl Producer for Librdkafka {
    fn send(&mut self, records: &[(Record, String)]) -> anyhow::Result<Vec<i64>> {
        if self.mode == Mode::Transactional {
            self.producer.begin_transaction()?;
        }
        let mut deliveries = Vec::new();
        for (record, value) in records {
            let key = record.key.to_string();
            let message = FutureRecord::to(record.partition.topic.name())
                .partition(record.partition.index)
                .timestamp(record.timestamp_ms)
                .key(&key)
                .payload(value);
            deliveries.push(self.producer.send_result(message).map_err(|it| it.0)?);
        }
        let mut offsets = Vec::new();
        for delivery in deliveries {
            let delivered = self.run.runtime.block_on(delivery)?;
            offsets.push(delivered.map_err(|it| it.0)?.offset);
        }
        Ok(offsets)
    }

    fn end_transaction(&mut self, is_commit: bool) -> anyhow::Result<()> {
        if is_commit {
            Ok(repeated(|| self.producer.commit_transaction(CALL_LIMIT))?)
        } else {
            Ok(repeated(|| self.producer.abort_transaction(CALL_LIMIT))?)
        }
    }
}

fn repeated(call: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    loop {
        match call() {
            Err(KafkaError::Transaction(error)) if error.is_retriable() => {}
            result => return result,
        }
    }
}

/// A transaction of our client borrows its producer, so a task has both.
struct Own {
    task: JoinHandle<()>,
    calls: UnboundedSender<Call>,
    answers: mpsc::Receiver<anyhow::Result<Vec<i64>>>,
    patience: Duration,
}

enum Call {
    Send(Vec<ProducerRecord>),
    End { is_commit: bool },
}

impl Own {
    fn new(run: &Run, patience: Duration, name: &str) -> anyhow::Result<Self> {
        let config = ProducerConfig::new(own_config(&run.servers)?);
        let producer = TransactionalProducer::new(TransactionalConfig::new(name, config));
        let producer = run.runtime.block_on(producer)?;
        let (calls, inbox) = unbounded_channel();
        let (outbox, answers) = mpsc::channel();
        let task = run.runtime.spawn(async move {
            if let Err(error) = Box::pin(serve(producer, inbox, &outbox)).await {
                let _ = outbox.send(Err(error));
            }
        });
        Ok(Self {
            task,
            calls,
            answers,
            patience,
        })
    }

    fn call(&self, call: Call) -> anyhow::Result<Vec<i64>> {
        // A task that has ended has left its error in the answers.
        let _ = self.calls.send(call);
        self.answers.recv_timeout(self.patience)?
    }
}

async fn serve(
    mut producer: TransactionalProducer,
    mut inbox: UnboundedReceiver<Call>,
    outbox: &mpsc::Sender<anyhow::Result<Vec<i64>>>,
) -> anyhow::Result<()> {
    while let Some(Call::Send(records)) = inbox.recv().await {
        let mut transaction = producer.begin().await?;
        let mut deliveries = Vec::new();
        for record in records {
            deliveries.push(transaction.send(record).await?);
        }
        let mut offsets = Vec::new();
        for delivery in deliveries {
            offsets.push(delivery.wait().await?.offset.unwrap_or(-1));
        }
        let _ = outbox.send(Ok(offsets));
        match inbox.recv().await {
            Some(Call::End { is_commit: true }) => transaction.commit().await?,
            _ => transaction.abort().await?,
        }
        let _ = outbox.send(Ok(Vec::new()));
    }
    Ok(())
}

impl Producer for Own {
    fn send(&mut self, records: &[(Record, String)]) -> anyhow::Result<Vec<i64>> {
        let convert = |(record, value): &(Record, String)| {
            let message = ProducerRecord::new(record.partition.topic.name(), value.clone());
            let mut message = message.key(record.key.to_string());
            message.timestamp_ms = Some(record.timestamp_ms);
            message.partition(record.partition.index)
        };
        self.call(Call::Send(records.iter().map(convert).collect()))
    }

    fn end_transaction(&mut self, is_commit: bool) -> anyhow::Result<()> {
        self.call(Call::End { is_commit }).map(drop)
    }
}

impl Drop for Own {
    fn drop(&mut self) {
        self.task.abort();
    }
}
