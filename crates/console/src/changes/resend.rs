//! Sends a stored record again, to its own topic or to another one.
//!
//! **Invariant:** key, value and headers keep their bytes, for they never pass through a page.

use std::rc::Rc;

use bytes::Bytes;
use odradek_client::{producer::record::ProducerRecord, uuid_text};
use odradek_protocol::acl::{Operation, ResourceType};

use super::{plan::Plan, produce};
use crate::{
    kafka::topics,
    records::{
        found::{self, Found},
        lookup::Lookup,
        pace::Searches,
    },
    show::form::Field,
    visit::Visit,
    web::problem::Problem,
};

const VALUES: [(&str, &str); 2] = [
    ("same", "The same value"),
    ("tombstone", "Tombstone: no value"),
];

pub(super) fn fields() -> Vec<Field> {
    vec![
        Field::line("partition", "Source partition").required(),
        Field::line("offset", "Source offset").required(),
        Field::line("target", "Target topic").hint("Leave it empty for the same topic."),
        Field::line("target_partition", "Target partition")
            .hint("If it is empty, a record keeps its partition, or else follows its key."),
        Field::choice("value", "Value", VALUES),
    ]
}

pub(super) async fn resend<'a>(
    visit: &'a Visit<'a>,
    searches: &Rc<Searches>,
) -> Result<Plan<'a>, Problem> {
    let admin = &visit.admin;
    let params = &visit.params;
    let topic = params.required("topic")?;
    let target = params.trimmed("target").unwrap_or(topic);
    visit.require(Operation::Write, ResourceType::Topic, target)?;
    let partition = params.required_number("partition")?;
    let offset = params.required_number("offset")?;
    let found = Lookup {
        admin,
        searches,
        topic,
    }
    .record(partition, offset)
    .await?;
    let source_id = uuid_text(topics::find(admin, topic).await?.id);
    let transaction = found.transaction;
    let mut record = copy(found, target)?;
    record.partition = params.number("target_partition")?;
    let place = format!("offset {offset} of {topic}-{partition}");
    let summary = if params.choice("value", &VALUES)?.0 == "tombstone" {
        if record.key.is_none() {
            return Err(Problem::invalid(
                "A tombstone needs a key, and this record has none.",
            ));
        }
        record.value = None;
        format!("Send a tombstone for the key at {place} to “{target}”")
    } else {
        format!("Send {place} again to “{target}”")
    };
    let home = (target == topic).then_some(partition);
    let mut plan = produce::plan(visit, searches, record, &source_id, home).await?;
    plan.effects
        .push("It gets a new offset and a new timestamp.".to_owned());
    plan.effects.extend(transaction.map(|it| {
        format!("The source is marked “transaction {it}”, but all consumers get the copy.")
    }));
    plan.is_dangerous |= transaction.is_some();
    Ok(Plan { summary, ..plan })
}

fn copy(found: Found, topic: &str) -> Result<ProducerRecord, Problem> {
    let bytes = |field: Option<found::Field>| field.map(|it| Bytes::from(it.bytes));
    let headers = found
        .headers
        .into_iter()
        .map(|(key, value)| Some((String::from_utf8(key.bytes).ok()?, bytes(value))));
    let headers = headers
        .collect::<Option<_>>()
        .filter(|_| found.headers_left_out == 0);
    let inexact = "The record has too many headers, or a header key that is not UTF-8.";
    Ok(ProducerRecord {
        topic: topic.into(),
        key: bytes(found.key),
        value: bytes(found.value),
        headers: headers.ok_or_else(|| Problem::invalid(inexact))?,
        ..ProducerRecord::default()
    })
}
