//! `kafka-console-share-consumer`: prints the records that a share group gives to this member.
//!
//! **Invariant:** a record is accepted only after it was printed. The tool releases its other
//! records when it ends.

use std::time::Duration;

use odradek_client::{
    Admin, Error, ShareConsumer,
    consumer::{config::IsolationLevel, record::ConsumerRecord},
    share::{
        config::ShareConsumerConfig,
        record::{Acknowledgement, ShareRecord},
    },
};
use tokio::time::{Instant, timeout_at};

use super::printing::{PrintOutcome, Reader, end_offsets, is_missing, options::PrintOptions};
use crate::{ToolOutcome, connection::ClientOptions, output, usage};

/// The default of both the group and the client id.
const NAME: &str = "console-share-consumer";

/// How long after `--timeout-ms` the tool keeps fetching while its group may have lag.
const LAG_WAIT: Duration = Duration::from_secs(5);

/// Prints the records of a topic, as a member of a share group.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-console-share-consumer")]
#[command(mut_arg("command_config", |it| it.alias("consumer-config")))]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ClientOptions,
    /// The topic.
    #[arg(long)]
    topic: Option<String>,
    /// The share group. The default is console-share-consumer.
    #[arg(long)]
    group: Option<String>,
    /// Release each printed record, so that the group gets it again.
    #[arg(long)]
    release: bool,
    /// Reject each printed record.
    #[arg(long)]
    reject: bool,
    /// Reject a record that cannot be printed, instead of exiting.
    #[arg(long)]
    reject_message_on_error: bool,
    #[command(flatten)]
    print: PrintOptions,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let Some(topic) = options.topic.clone() else {
        return usage::refuse::<Options>("--topic is a required argument");
    };
    let answer = match (options.release, options.reject) {
        (false, false) => Acknowledgement::Accept,
        (true, false) => Acknowledgement::Release,
        (false, true) => Acknowledgement::Reject,
        (true, true) => {
            let problem = "At most one of --reject and --release may be specified.";
            return usage::refuse::<Options>(problem);
        }
    };
    options.print.warn_of_old_names();
    let config = config(&options);
    let printer = || options.print.printer(options.reject_message_on_error);
    let (config, printer) = match config.and_then(|config| Ok((config, printer()?))) {
        Ok(read) => read,
        Err(problem) => {
            output::error(&problem);
            return ToolOutcome::Failed;
        }
    };
    let admin = Admin::new(config.client.clone());
    let reading = Reading {
        group: config.group_id.clone(),
        consumer: ShareConsumer::new(config),
        topic,
        answer,
        lagging_since: None,
    };
    printer.run(&admin, reading).await
}

fn config(options: &Options) -> Result<ShareConsumerConfig, String> {
    let mut settings = options.print.apply_to(options.connection.settings(NAME));
    if !settings.has("group.id") {
        settings = settings.with("group.id", options.group.as_deref().unwrap_or(NAME));
    }
    let settings = settings.with("share.acknowledgement.mode", "explicit");
    let config = settings.build(ShareConsumerConfig::from_properties)?;
    match &options.group {
        Some(option) if *option != config.group_id => Err(format!(
            "The group ids provided in different places (directly using '--group', via \
             '--consumer-property', or via '--consumer-config') do not match. Detected group \
             ids: '{option}', '{}'",
            config.group_id
        )),
        _ => Ok(config),
    }
}

struct Reading {
    consumer: ShareConsumer,
    group: String,
    topic: String,
    /// The acknowledgement of each printed record.
    answer: Acknowledgement,
    /// When the tool first asked for the lag after the last record.
    lagging_since: Option<Instant>,
}

impl Reader for Reading {
    type Record = ShareRecord;
    const SKIPPING: &'static str = "rejecting";

    async fn begin(&mut self, admin: &Admin) -> Result<Option<String>, Error> {
        let is_missing = is_missing(admin, &self.topic).await?;
        self.consumer.subscribe(std::slice::from_ref(&self.topic));
        Ok(is_missing.then(|| self.topic.clone()))
    }

    async fn poll(&mut self, wait: Duration) -> Result<Vec<ShareRecord>, Error> {
        self.consumer.poll(wait).await
    }

    /// An empty fetch proves nothing, because the leader may still load the group's state. So the
    /// lag decides. Lag is no failure: its records may be delayed, or held by other members.
    async fn is_at_end(&mut self, admin: &Admin) -> Result<bool, Error> {
        let isolation = IsolationLevel::ReadUncommitted;
        end_offsets(admin, isolation, |at| *at.topic == *self.topic).await?;
        let assigned = self.consumer.assignment();
        if assigned.is_empty() || self.consumer.lock_duration().is_none() {
            return Ok(false);
        }
        let deadline = *self.lagging_since.get_or_insert_with(Instant::now) + LAG_WAIT;
        let offsets = timeout_at(deadline, admin.share_group_offsets(&self.group)).await;
        let offsets = offsets.ok().and_then(Result::ok).unwrap_or_default();
        let lag = |at| offsets.get(at)?.lag;
        if assigned.iter().all(|at| lag(at) == Some(0)) {
            return Ok(true);
        }
        let gives_up = deadline <= Instant::now();
        if gives_up {
            output::error(
                "WARN The group may have records left: its lag is unknown or above zero. Records \
                 may be delayed, or held by other members",
            );
        }
        Ok(gives_up)
    }

    fn content(record: &ShareRecord) -> (&ConsumerRecord, Option<i16>) {
        (&record.record, Some(record.delivery_count))
    }

    fn settle(&mut self, records: &[ShareRecord], fates: &[PrintOutcome]) {
        self.lagging_since = None;
        for (record, fate) in records.iter().zip(fates) {
            let answer = match fate {
                PrintOutcome::Printed => self.answer,
                PrintOutcome::Skipped => Acknowledgement::Reject,
            };
            self.consumer.acknowledge(record, answer);
        }
    }

    async fn close(self, _: &Admin) -> Result<(), String> {
        self.consumer.close().await.map_err(|it| it.to_string())
    }
}
