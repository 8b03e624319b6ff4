//! A client that writes each transfer in one transaction, and continues after any broker failure.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, bail};
use odradek_client::{
    Address, ClientConfig as OwnConfig,
    producer::{
        config::ProducerConfig,
        record::ProducerRecord,
        transactional::{
            TransactionalProducer,
            config::TransactionalConfig,
            error::{Remedy, TransactionError},
        },
    },
};
use rdkafka::{
    ClientContext,
    config::RDKafkaLogLevel,
    error::{KafkaError, KafkaResult},
    message::DeliveryResult,
    producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer},
};
use tokio::{runtime::Runtime, time::timeout};

use super::{TOPICS, desk::Outcome};
use crate::client::{self, Detached};

/// The timeout of one call. A call is retried while its error is retriable.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The maximum number of attempts of a call. More failures count as a fault of the brokers.
const ATTEMPTS_MAX: usize = 20;

/// Keys and values.
type Records = [(String, String)];

/// How long [`Client::Impatient`] waits for a transaction.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) enum Client {
    Librdkafka,
    Own,
    /// Our client in an application that restarts when a transaction is slow, and so does not learn
    /// its outcome.
    Impatient,
    /// Java's client, with its class path.
    Java(String),
}

impl Client {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Librdkafka => "librdkafka",
            Self::Own => "Odradek's client",
            Self::Impatient => "Odradek's client, restarted when slow",
            Self::Java(_) => "Java",
        }
    }
}

pub(super) enum Teller {
    Librdkafka(Librdkafka),
    Own(Box<Own>),
    Java(Java),
}

impl Teller {
    pub(super) fn new(client: &Client, broker: &str, id: &str) -> anyhow::Result<Self> {
        Ok(match client {
            Client::Librdkafka => Self::Librdkafka(Librdkafka::new(broker, id)?),
            Client::Own => Self::Own(Box::new(Own::new(broker, id, 4 * CALL_LIMIT)?)),
            Client::Impatient => Self::Own(Box::new(Own::new(broker, id, SHORT_PATIENCE)?)),
            Client::Java(class_path) => Self::Java(Java::new(class_path, broker, id)?),
        })
    }

    /// Writes the records in one transaction, and commits or aborts it.
    pub(super) fn transfer(
        &mut self,
        records: &Records,
        is_commit: bool,
    ) -> anyhow::Result<Outcome> {
        match self {
            Self::Librdkafka(client) => client.transfer(records, is_commit),
            Self::Own(client) => client.transfer(records, is_commit),
            Self::Java(client) => client.transfer(records, is_commit),
        }
    }
}

fn in_each_topic(records: &Records) -> impl Iterator<Item = (&'static str, &String, &String)> {
    records
        .iter()
        .flat_map(|(key, value)| TOPICS.map(|topic| (topic, key, value)))
}

/// `Teller.java` in a child process, which ends with its input.
pub(super) struct Java {
    _child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Java {
    fn new(class_path: &str, broker: &str, id: &str) -> anyhow::Result<Self> {
        let mut child = Command::new("java")
            .args(["-Xmx128M", "-XX:TieredStopAtLevel=1", "-cp", class_path])
            .args(["Teller", broker, id])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        Ok(Self {
            input: child.stdin.take().context("its input is a pipe")?,
            output: BufReader::new(child.stdout.take().context("its output is a pipe")?),
            _child: child,
        })
    }

    fn transfer(&mut self, records: &Records, is_commit: bool) -> anyhow::Result<Outcome> {
        let mut fields = vec![if is_commit { "commit" } else { "abort" }];
        for (topic, key, value) in in_each_topic(records) {
            fields.extend([topic, key, value]);
        }
        writeln!(self.input, "{}", fields.join(","))?;
        let mut answer = String::new();
        self.output.read_line(&mut answer)?;
        match answer.trim_end() {
            "committed" => Ok(Outcome::Committed),
            "aborted" => Ok(Outcome::Aborted),
            "doubtful" => Ok(Outcome::Doubtful),
            other => bail!("Java answers {other:?}"),
        }
    }
}

/// Ignores errors: lost connections are expected, and a transaction reports its failures at its
/// end.
struct Quiet;

impl ClientContext for Quiet {
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ProducerContext for Quiet {
    type DeliveryOpaque = ();

    fn delivery(&self, _: &DeliveryResult<'_>, (): ()) {}
}

pub(super) struct Librdkafka {
    broker: String,
    id: String,
    producer: Detached<ThreadedProducer<Quiet>>,
}

impl Librdkafka {
    fn new(broker: &str, id: &str) -> anyhow::Result<Self> {
        Ok(Self {
            broker: broker.to_owned(),
            id: id.to_owned(),
            producer: Self::producer(broker, id)?,
        })
    }

    fn producer(broker: &str, id: &str) -> anyhow::Result<Detached<ThreadedProducer<Quiet>>> {
        let producer: ThreadedProducer<Quiet> = client::config(broker)
            .set("transactional.id", id)
            .set("linger.ms", "0")
            .set("reconnect.backoff.max.ms", "500")
            .create_with_context(Quiet)?;
        let begin = || producer.init_transactions(CALL_LIMIT);
        if let Err(error) = repeated(begin) {
            bail!("{id} cannot begin: {error}");
        }
        Ok(Detached::new(producer))
    }

    fn transfer(&mut self, records: &Records, is_commit: bool) -> anyhow::Result<Outcome> {
        match self.attempt(records, is_commit) {
            Ok(outcome) => Ok(outcome),
            Err(error) => {
                eprintln!("librdkafka restarts: {error}");
                // A new producer with the same transactional id ends the open transaction.
                self.producer = Self::producer(&self.broker, &self.id)?;
                Ok(Outcome::Doubtful)
            }
        }
    }

    /// After an error the producer must be replaced.
    fn attempt(&self, records: &Records, is_commit: bool) -> KafkaResult<Outcome> {
        self.producer.begin_transaction()?;
        for (topic, key, value) in in_each_topic(records) {
            let record = BaseRecord::to(topic).key(key).payload(value);
            self.producer.send(record).map_err(|(error, _)| error)?;
        }
        if is_commit {
            let commit = || self.producer.commit_transaction(CALL_LIMIT);
            match repeated(commit) {
                Ok(()) => return Ok(Outcome::Committed),
                Err(KafkaError::Transaction(error)) if error.txn_requires_abort() => {}
                Err(error) => return Err(error),
            }
        }
        // Without a flush the records would not reach a log. Their errors do not matter.
        let _ = self.producer.flush(CALL_LIMIT);
        repeated(|| self.producer.abort_transaction(CALL_LIMIT))?;
        Ok(Outcome::Aborted)
    }
}

/// Retries the call while librdkafka reports a retriable error.
fn repeated(call: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match call() {
            Err(KafkaError::Transaction(error))
                if error.is_retriable() && attempts < ATTEMPTS_MAX => {}
            outcome => return outcome,
        }
    }
}

pub(super) struct Own {
    patience: Duration,
    runtime: Runtime,
    config: TransactionalConfig,
    producer: TransactionalProducer,
}

impl Own {
    fn new(broker: &str, id: &str, patience: Duration) -> anyhow::Result<Self> {
        let servers = Address::parse_list(broker)?;
        let cluster = OwnConfig::new(servers);
        let producer = ProducerConfig {
            linger: Duration::ZERO,
            ..ProducerConfig::new(cluster)
        };
        let config = TransactionalConfig::new(id, producer);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let producer = runtime.block_on(TransactionalProducer::new(config.clone()))?;
        Ok(Self {
            patience,
            runtime,
            config,
            producer,
        })
    }

    fn transfer(&mut self, records: &Records, is_commit: bool) -> anyhow::Result<Outcome> {
        let attempt = attempt(&mut self.producer, records, is_commit);
        let patience = self.patience;
        match self
            .runtime
            .block_on(async { timeout(patience, attempt).await })
        {
            Ok(Ok(outcome)) => return Ok(outcome),
            Ok(Err(error)) => eprintln!("Odradek's client restarts: {error}"),
            Err(_too_slow) => {}
        }
        let again = TransactionalProducer::new(self.config.clone());
        self.producer = self.runtime.block_on(again)?;
        Ok(Outcome::Doubtful)
    }
}

/// After an error the producer must be replaced.
async fn attempt(
    producer: &mut TransactionalProducer,
    records: &Records,
    is_commit: bool,
) -> Result<Outcome, TransactionError> {
    let mut transaction = producer.begin().await?;
    for (topic, key, value) in in_each_topic(records) {
        let record = ProducerRecord::new(topic, value.clone()).key(key.clone());
        match transaction.send(record).await {
            // The commit reports whether the record arrived.
            Ok(delivery) if is_commit => drop(delivery),
            // Wait before the abort, or the record would not reach a log.
            Ok(delivery) => drop(delivery.wait().await),
            Err(error) if error.remedy == Remedy::Close => return Err(error),
            Err(_) => {
                transaction.abort().await?;
                return Ok(Outcome::Aborted);
            }
        }
    }
    loop {
        if !is_commit {
            break;
        }
        match transaction.commit().await {
            Ok(()) => return Ok(Outcome::Committed),
            Err(error) => match error.remedy {
                Remedy::Retry => {}
                Remedy::Abort => break,
                Remedy::Close => return Err(error),
            },
        }
    }
    transaction.abort().await?;
    Ok(Outcome::Aborted)
}
