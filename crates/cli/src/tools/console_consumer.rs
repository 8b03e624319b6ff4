//! `kafka-console-consumer`: prints the records of topics.
//!
//! [`reading`] chooses the partitions and the start.
//!
//! **Invariant:** standard output contains only records. The tool always leaves its group when it
//! ends.

mod reading;

use odradek_client::{
    Admin, Consumer,
    admin::offsets::OffsetSpec,
    consumer::{
        config::{ConsumerConfig, OffsetReset},
        protocol::GroupProtocol,
    },
};

use self::reading::{Reading, Source, Start};
use super::printing::options::PrintOptions;
use crate::{ToolOutcome, connection::ClientOptions, output};

/// A generated group id ends in a random number below this.
const NAMELESS_GROUPS: u32 = 100_000;

/// Prints the records of topics.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-console-consumer")]
#[command(group(clap::ArgGroup::new("source").required(true).args(["topic", "include"])))]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ClientOptions,
    /// The topic.
    #[arg(long)]
    topic: Option<String>,
    /// Read all topics whose whole name matches this regular expression, including new topics.
    #[arg(long, value_name = "REGEX", alias = "whitelist")]
    include: Option<String>,
    /// The consumer group. Without a group, no offsets are committed.
    #[arg(long)]
    group: Option<String>,
    /// Read only this partition, without a group.
    #[arg(long, requires = "topic", conflicts_with_all = ["include", "group"])]
    partition: Option<i32>,
    /// The start offset: a number, earliest or latest. Needs --partition.
    #[arg(long, requires = "partition", conflicts_with = "from_beginning")]
    #[arg(allow_hyphen_values = true, value_parser = start)]
    offset: Option<Start>,
    /// If a partition has no committed offset, start at its first record instead of its end.
    #[arg(long)]
    from_beginning: bool,
    /// Skip a record that cannot be printed, instead of exiting.
    #[arg(long)]
    skip_message_on_error: bool,
    /// read_committed skips the records of aborted transactions. The default is read_uncommitted.
    #[arg(long, value_name = "LEVEL")]
    isolation_level: Option<String>,
    #[command(flatten)]
    print: PrintOptions,
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    options.print.warn_of_old_names();
    let config = config(&options);
    let source = source(&options);
    let printer = || options.print.printer(options.skip_message_on_error);
    let ((config, protocol), printer) = match config.and_then(|config| Ok((config, printer()?))) {
        Ok(read) => read,
        Err(problem) => {
            output::error(&problem);
            return ToolOutcome::Failed;
        }
    };
    let admin = Admin::new(config.client.clone());
    let reading = Reading {
        isolation: config.isolation,
        group: config.group_id.clone().filter(|_| config.auto_commit),
        printed: std::collections::BTreeMap::new(),
        consumer: Consumer::with_protocol(config, protocol),
        source,
    };
    printer.run(&admin, reading).await
}

fn config(options: &Options) -> Result<(ConsumerConfig, GroupProtocol), String> {
    let settings = options.connection.settings("console-consumer");
    let mut settings = options.print.apply_to(settings);
    if let Some(level) = &options.isolation_level {
        settings = settings.with("isolation.level", level);
    }
    let is_reset_given = settings.has("auto.offset.reset");
    if options.from_beginning && !is_reset_given {
        settings = settings.with("auto.offset.reset", "earliest");
    }
    let is_group_given = settings.has("group.id");
    match &options.group {
        Some(group) if !is_group_given => settings = settings.with("group.id", group),
        // A look at one partition moves no group, whatever a shared file says.
        None if options.partition.is_some() => {
            settings = settings.with("enable.auto.commit", "false");
        }
        None if !is_group_given => {
            let number = fastrand::u32(..NAMELESS_GROUPS);
            settings = settings.with("group.id", format!("console-consumer-{number}"));
            if !settings.has("enable.auto.commit") {
                settings = settings.with("enable.auto.commit", "false");
            }
        }
        _ => {}
    }
    let (config, protocol) = settings.build_consumer()?;
    if options.from_beginning && config.offset_reset != OffsetReset::Earliest {
        let reset = match config.offset_reset {
            OffsetReset::None => "none",
            _ => "latest",
        };
        return Err(format!(
            "Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', \
             please remove one option"
        ));
    }
    match (&options.group, &config.group_id) {
        (Some(option), Some(property)) if option != property => Err(format!(
            "The group ids provided in different places (directly using '--group', via \
             '--consumer-property', or via '--consumer.config') do not match. Detected group \
             ids: '{option}', '{property}'"
        )),
        _ => Ok((config, protocol)),
    }
}

fn source(options: &Options) -> Source {
    match (
        options.topic.clone(),
        options.include.clone(),
        options.partition,
    ) {
        (Some(topic), _, Some(partition)) => {
            let start = match options.offset {
                Some(start) => start,
                None if options.from_beginning => Start::Spec(OffsetSpec::Earliest),
                None => Start::Spec(OffsetSpec::Latest),
            };
            Source::Partition(topic, partition, start)
        }
        (Some(topic), ..) => Source::Topic(topic),
        (None, include, _) => Source::Pattern(include.unwrap_or_default()),
    }
}

fn start(text: &str) -> Result<Start, String> {
    match text.to_ascii_lowercase().as_str() {
        "earliest" => Ok(Start::Spec(OffsetSpec::Earliest)),
        "latest" => Ok(Start::Spec(OffsetSpec::Latest)),
        other => match other.parse() {
            Ok(offset) if 0 <= offset => Ok(Start::At(offset)),
            _ => Err(format!(
                "The provided offset value '{text}' is incorrect. Valid values are 'earliest', \
                 'latest', or a non-negative long."
            )),
        },
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    fn options(arguments: &str) -> Result<Options, clap::Error> {
        let always = ["tool", "--bootstrap-server", "a:1"];
        Options::try_parse_from(always.into_iter().chain(arguments.split_whitespace()))
    }

    #[test]
    fn a_group_that_nobody_named_has_a_number_and_commits_nothing() {
        let (nameless, _) = config(&options("--topic t").unwrap()).unwrap();
        let name = nameless.group_id.unwrap();
        let number = name.strip_prefix("console-consumer-").unwrap();
        assert!(number.parse::<u32>().unwrap() < NAMELESS_GROUPS);
        assert!(!nameless.auto_commit);
        let (named, _) = config(&options("--topic t --group g").unwrap()).unwrap();
        assert_eq!(
            (named.group_id.as_deref(), named.auto_commit),
            (Some("g"), true)
        );
        let (alone, _) = config(&options("--topic t --partition 0").unwrap()).unwrap();
        assert_eq!(alone.group_id, None);
        let of_application = "--topic t --partition 0 --command-property group.id=g \
                              --command-property enable.auto.commit=true";
        let (look, _) = config(&options(of_application).unwrap()).unwrap();
        assert!(!look.auto_commit);
    }

    #[test]
    fn contradictions_are_told_in_kafkas_words() {
        let check = |arguments: &str, expected: &str| {
            let error = config(&options(arguments).unwrap()).unwrap_err();
            assert!(error.contains(expected), "{error}");
        };
        check(
            "--topic t --group a --command-property group.id=b",
            "do not match. Detected group ids: 'a', 'b'",
        );
        check(
            "--topic t --from-beginning --command-property auto.offset.reset=latest",
            "Can't simultaneously specify --from-beginning and 'auto.offset.reset=latest'",
        );
    }

    #[test]
    fn options_that_do_not_go_together_are_refused() {
        for arguments in [
            "",
            "--topic t --include u",
            "--topic t --offset 5",
            "--include t --partition 0",
            "--topic t --partition 0 --offset 1 --from-beginning",
            "--topic t --partition 0 --offset -5",
            "--topic t --formatter x.Y",
            "--topic t --key-deserializer x.Y",
        ] {
            assert!(options(arguments).is_err(), "{arguments}");
        }
    }

    #[test]
    fn a_partition_is_read_from_where_it_is_said() {
        let source = |arguments| source(&options(arguments).unwrap());
        let expected = |start| Source::Partition("t".to_owned(), 2, start);
        let latest = Start::Spec(OffsetSpec::Latest);
        assert_eq!(source("--topic t --partition 2"), expected(latest));
        let given = "--topic t --partition 2 --offset 7";
        assert_eq!(source(given), expected(Start::At(7)));
        let given = "--topic t --partition 2 --from-beginning";
        let earliest = Start::Spec(OffsetSpec::Earliest);
        assert_eq!(source(given), expected(earliest));
        let given = "--topic t --partition 2 --offset Earliest";
        assert_eq!(source(given), expected(earliest));
    }

    #[test]
    fn a_negative_limit_is_none() {
        let given = options("--topic t --max-messages -1 --timeout-ms -1").unwrap();
        let printer = given.print.printer(false).unwrap();
        assert_eq!((printer.records_max, printer.patience), (None, None));
    }
}
