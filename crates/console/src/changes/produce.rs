//! Produces one record.

use std::{collections::BTreeSet, rc::Rc};

use bytes::Bytes;
use odradek_client::{
    ErrorCode, Producer,
    producer::{config::ProducerConfig, record::ProducerRecord},
    uuid_text,
};
use odradek_protocol::records::{BatchBuilder, Compression};

use super::{
    partitioning::{Choice, Partitioner, choose},
    plan::{PINNED, Plan},
};
use crate::{
    broker::TopicRules,
    kafka::topics,
    records::{found::Limits, pace::Searches},
    show::{
        command::Command,
        form::{Control, Field},
        record::Shown,
        table::{Cell, Table},
        text::list,
        units::plural,
    },
    visit::Visit,
    web::{params::Params, problem::Problem},
};

const FORMATS: [(&str, &str); 4] = [
    ("text", "Text"),
    ("hex", "Hex, for key and value"),
    ("tombstone", "Tombstone: no value"),
    ("tombstone-hex", "Tombstone, with a hex key"),
];

/// Stands for a missing value on the command line.
const NULL_MARKER: &str = "__null__";

/// Nobody pastes a longer line into a shell.
const LINE_BYTES_MAX: usize = 16 << 10;

/// More than any record that the console can read, so that only the topic's limit counts.
const RECORD_BYTES_MAX: usize = 64 << 20;

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::line("key", "Key").hint("Leave it empty for a record without a key."),
        Field::new("value", "Value", Control::Lines),
        Field::choice("format", "Format", FORMATS),
        Field::new("headers", "Headers", Control::Lines).hint("One name=text on each line."),
        Field::line("partition", "Partition").hint("Leave it empty for the partition of the key."),
    ]
}

pub(super) async fn produce<'a>(
    visit: &'a Visit<'a>,
    searches: &Rc<Searches>,
) -> Result<Plan<'a>, Problem> {
    plan(visit, searches, record(&visit.params)?, "", None).await
}

/// The preview pins the partitions, the id of the topic, and that of the source of a copy.
/// `home` is the partition of that source, if the copy stays in its topic.
pub(super) async fn plan<'a>(
    visit: &'a Visit<'a>,
    searches: &Rc<Searches>,
    record: ProducerRecord,
    source_id: &str,
    home: Option<i32>,
) -> Result<Plan<'a>, Problem> {
    // A producer would create a missing topic.
    let topic = topics::find(&visit.admin, &record.topic)
        .await?
        .unless_internal()?;
    let name = topic.name.as_str();
    if let Some(rules) = visit.broker.topic(name) {
        check(&record, rules)?;
    }
    let count = topic.partitions.len();
    let ids = uuid_text(topic.id) + source_id;
    let is_tombstone = record.value.is_none();
    let Choice {
        partitions,
        reasons: mut effects,
    } = match (visit.params.optional(PINNED), record.partition, &record.key) {
        (Some(pinned), ..) => unpin(pinned, &ids)?,
        (None, None, Some(key)) => {
            Box::pin(choose(visit, searches, &topic, key, is_tombstone, home)).await
        }
        (None, given, _) => Choice {
            partitions: given.or(home).into_iter().collect(),
            ..Choice::default()
        },
    };
    partitions
        .iter()
        .try_for_each(|it| topic.require_partition(*it))?;
    let numbers = list(&partitions);
    effects.extend((!partitions.is_empty()).then(|| format!("It goes to partition {numbers}.")));
    effects.push("Consumers get the record at once. It cannot be taken back.".to_owned());
    if record.key.is_some() {
        let verb = if is_tombstone { "deletes" } else { "replaces" };
        effects.push(format!(
            "In a compacted topic, it {verb} the records of its key there."
        ));
    }
    let by_tool = record
        .key
        .as_ref()
        .map(|key| Partitioner::Murmur2.partition(key, count));
    let command = command(
        Command::new("console-producer").option("--topic", name),
        &record,
    );
    let command = command.filter(|_| count == 1 || partitions.iter().eq(&by_tool));
    if command.is_none() {
        effects.push("The console producer cannot send the same bytes to the same place.".into());
    }
    let preview = Some(preview(&record));
    let action = send_to_each(visit, record, partitions);
    Ok(Plan {
        effects,
        preview,
        is_dangerous: is_tombstone,
        pinned: format!("{ids} {numbers}"),
        next_url: visit
            .link("", "/records", &[("topic", name)])
            .map(|it| it.url),
        ..Plan::new(format!("Produce a record to “{name}”"), command, action)
    })
}

/// Refuses a record that the leader would refuse, however it is sent.
fn check(record: &ProducerRecord, rules: TopicRules) -> Result<(), Problem> {
    if rules.is_compacted && record.key.is_none() {
        return Err(Problem::invalid(
            "The topic is compacted, so each record needs a key.",
        ));
    }
    let size = |compression| {
        let headers = record.headers.iter();
        let headers = headers.map(|(key, value)| (key.as_bytes(), value.as_deref()));
        let mut batch = BatchBuilder::new().compression(compression);
        batch.push(0, record.key.as_deref(), record.value.as_deref(), headers);
        batch.build().header().total_len()
    };
    let plain = size(Compression::None);
    let limit = rules.batch_bytes_max;
    if limit < plain && limit < size(Compression::Gzip) {
        return Err(Problem::invalid(format!(
            "The record has {}, and the topic's max.message.bytes is {limit}.",
            plural(plain, "byte")
        )));
    }
    Ok(())
}

fn unpin(pinned: &str, ids: &str) -> Result<Choice, Problem> {
    let replaced = || Problem::conflict("A topic of the preview was deleted. Nothing was sent.");
    let numbers = pinned.strip_prefix(ids).ok_or_else(replaced)?.trim();
    let partitions: Result<_, _> = numbers.split_terminator(", ").map(str::parse).collect();
    Ok(Choice {
        partitions: partitions.map_err(|_| Problem::invalid("The preview is invalid."))?,
        ..Choice::default()
    })
}

/// Without `partitions`, the producer chooses one.
async fn send_to_each(
    visit: &Visit<'_>,
    record: ProducerRecord,
    partitions: BTreeSet<i32>,
) -> Result<String, Problem> {
    let producer = |compression| {
        let client = visit.person.config(visit.settings, visit.broker);
        Producer::new(ProducerConfig {
            compression,
            max_block: client.api_timeout,
            delivery_timeout: client.api_timeout * 2,
            max_request_size: RECORD_BYTES_MAX,
            buffer_memory: RECORD_BYTES_MAX,
            ..ProducerConfig::new(client)
        })
    };
    let plain = producer(Compression::None);
    let mut notices = Vec::new();
    let any = partitions.is_empty().then_some(None);
    for partition in partitions.into_iter().map(Some).chain(any) {
        let record = ProducerRecord {
            partition,
            ..record.clone()
        };
        let send = async |producer: &Producer| producer.send(record.clone()).await?.wait().await;
        let stored = match send(&plain).await {
            // The source of a copy may have passed `max.message.bytes` only by compression.
            Err(error) if error.code() == Some(ErrorCode::MessageTooLarge) => {
                send(&producer(Compression::Gzip)).await
            }
            stored => stored,
        };
        let stored = stored.map_err(|error| match notices.join(" ").as_str() {
            done if matches!(error, odradek_client::Error::TimedOut { .. }) => {
                Problem::doubtful(format!("{done} {error}").trim_start())
            }
            "" => error.into(),
            done => Problem::from(error)
                .reworded(|cause| format!("{done} The next partition failed: {cause}")),
        })?;
        let offset = stored
            .offset
            .map_or_default(|it| format!(" at offset {it}"));
        notices.push(format!(
            "The record is in partition {}{offset}.",
            stored.partition
        ));
    }
    Ok(notices.join(" "))
}

fn record(params: &Params) -> Result<ProducerRecord, Problem> {
    let (format, _) = params.choice("format", &FORMATS)?;
    let bytes = |name| match format {
        "hex" | "tombstone-hex" => from_hex(params.text(name)).ok_or_else(|| {
            Problem::invalid(format!(
                "Write the {name} as pairs of hex digits: 00 ff 1a."
            ))
        }),
        _ => Ok(Bytes::from(params.lines(name))),
    };
    let headers = params.pairs("headers")?.into_iter();
    Ok(ProducerRecord {
        topic: params.text("topic").into(),
        partition: params.number("partition")?,
        key: Some(bytes("key")?).filter(|it| !it.is_empty()),
        value: (!format.starts_with("tombstone"))
            .then(|| bytes("value"))
            .transpose()?,
        headers: headers
            .map(|(key, value)| (key.to_owned(), Some(value.to_owned().into())))
            .collect(),
        timestamp_ms: None,
    })
}

fn from_hex(text: &str) -> Option<Bytes> {
    let digits = text
        .chars()
        .filter(|it| !it.is_whitespace())
        .map(|it| it.to_digit(16));
    let digits: Vec<_> = digits.collect::<Option<_>>()?;
    let (pairs, []) = digits.as_chunks() else {
        return None;
    };
    Some(
        pairs
            .iter()
            .map(|[high, low]| (high * 16 + low) as u8)
            .collect(),
    )
}

fn preview(record: &ProducerRecord) -> Table {
    let headers = record
        .headers
        .iter()
        .map(|(key, value)| (format!("Header {key}"), value));
    let fields = [
        ("Key".to_owned(), &record.key),
        ("Value".to_owned(), &record.value),
    ];
    let rows = fields
        .into_iter()
        .chain(headers.take(Limits::PAGE.headers))
        .map(|(name, bytes)| {
            let shown = bytes.as_ref().map_or_else(Shown::null, |it| {
                Shown::new(&it[..it.len().min(Limits::PAGE.header_bytes)], it.len())
            });
            vec![
                Cell::text(name),
                Cell::text(shown.preview).notes([shown.about]),
            ]
        });
    Table::new("Record", &["Field", "Content"]).rows(rows)
}

/// `None` for a long record, or if a field contains a line end or a separator of the tool.
fn command(mut command: Command, record: &ProducerRecord) -> Option<Command> {
    let field = |bytes: &[u8], separators: &[u8]| {
        let is_ambiguous =
            bytes == NULL_MARKER.as_bytes() || bytes.iter().any(|it| separators.contains(it));
        (!is_ambiguous).then(|| bytes.to_vec())
    };
    let mut parts = Vec::new();
    if !record.headers.is_empty() {
        let headers = record.headers.iter().map(|(key, value)| {
            Some(
                [
                    field(key.as_bytes(), b"\r\n\t,:")?,
                    field(value.as_ref()?, b"\r\n\t,")?,
                ]
                .join(&b':'),
            )
        });
        parts.push(headers.collect::<Option<Vec<_>>>()?.join(&b','));
        command = command.option("--reader-property", "parse.headers=true");
    }
    if let Some(key) = &record.key {
        parts.push(field(key, b"\r\n\t")?);
        command = command.option("--reader-property", "parse.key=true");
    }
    if let Some(value) = &record.value {
        parts.push(field(value, b"\r\n")?);
    } else {
        parts.push(NULL_MARKER.into());
        command = command.option("--reader-property", format!("null.marker={NULL_MARKER}"));
    }
    let line = parts.join(&b'\t');
    (line.len() <= LINE_BYTES_MAX).then(|| command.reading(&line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_needs_whole_bytes() {
        assert_eq!(from_hex("00 Ff\n1a").unwrap(), b"\x00\xff\x1a"[..]);
        assert_eq!(["0", "0g", "+1"].map(from_hex), [None, None, None]);
    }

    #[test]
    fn a_tombstone_can_have_a_binary_key() {
        let form = Params::parse(b"format=tombstone-hex&key=ff+fe&value=unused").unwrap();
        let ProducerRecord { key, value, .. } = record(&form).unwrap();
        assert_eq!((key.as_deref(), value), (Some(&b"\xff\xfe"[..]), None));
    }

    #[test]
    fn a_command_is_shown_only_if_it_sends_the_same_record() {
        let shown = |form: &[u8]| {
            command(
                Command::new("t"),
                &record(&Params::parse(form).unwrap()).unwrap(),
            )
        };
        let line = shown(b"key=k&value=v&headers=a%3D1%0D%0Ab%3D2")
            .unwrap()
            .to_string();
        assert!(
            line.starts_with(r"printf -- 'a:1,b:2\tk\tv\n' | "),
            "{line}"
        );
        assert_eq!(shown(b"value=a%0Ab"), None);
        assert_eq!(shown(b"headers=a%3D1,2"), None);
    }
}
