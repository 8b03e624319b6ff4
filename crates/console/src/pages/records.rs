//! The records of a topic: one step of a query, and the link to the next step.

use std::rc::Rc;

use http::StatusCode;
use odradek_client::uuid_text;

use super::topic::heading;
use crate::{
    records::{
        decode::DecodeFailure,
        export,
        format::FORMATS,
        found::{self, Found, Limits},
        pace::Searches,
        query::{Cursor, ENDS, MATCHES, Query, STARTS, Start},
        scan::Scan,
    },
    show::{
        Link,
        form::Field,
        record::{Records, Row, Shown},
        units::{self, count, plural},
        view::Block,
    },
    visit::{Reply, Visit},
    web::{params::Params, problem::Problem},
};

pub(super) async fn show(visit: &Visit<'_>, searches: &Rc<Searches>) -> Result<Reply, Problem> {
    let topic = visit.params.required("topic")?;
    let mut view = heading(visit, topic, "records");
    view.filter = Some(visit.form("Search", fields()).hidden("topic", topic));
    match step(visit, topic, searches).await {
        Ok(records) => {
            if records.mode != "tail" {
                let export = exported(&visit.params);
                let query = Query::parse(&export)?;
                let selection = match query.cursor {
                    Some(_) => "the records of this link".to_owned(),
                    None => query.selection(),
                };
                view.add(Block::Note(format!(
                    "This list and its export have {selection}."
                )));
                view.actions
                    .insert(0, Link::new("Export", export.url("/records/export")));
            }
            view.add(Block::Records(records));
            Ok(Reply::page(view))
        }
        Err(problem) if problem.status == StatusCode::NOT_FOUND => Err(problem),
        Err(problem) => {
            let problem = problem.in_form(&fields());
            view.add(Block::Findings(vec![problem.finding()]));
            Ok(Reply::Page(problem.status, Box::new(view)))
        }
    }
}

fn fields() -> Vec<Field> {
    let formats = FORMATS.map(|(value, (_, label))| (value, label));
    vec![
        Field::line("q", "Key, value or header contains"),
        Field::choice("match", "Match", MATCHES),
        Field::choice("from", "Show", STARTS),
        Field::line("at", "Offset or time (UTC)"),
        Field::choice("to", "Up to", ENDS),
        Field::line("until", "End offset or time (UTC)"),
        Field::line("partition", "Partition").hint("All"),
        Field::choice("key_format", "Key format", formats),
        Field::choice("value_format", "Value format", formats),
    ]
}

/// The query of a page without its progress. Only the cursor of a further step has a total.
fn exported(params: &Params) -> Params {
    match params.optional("total") {
        Some(_) => params.without(&["cursor", "total", "topic_id"]),
        None => params.clone(),
    }
}

pub(super) async fn export(visit: &Visit<'_>, searches: &Rc<Searches>) -> Result<Reply, Problem> {
    let topic = visit.params.required("topic")?;
    let mut query = Query::parse(&visit.params)?;
    // A file in the order of the log can be produced again.
    if query.start == Start::Newest {
        query.start = Start::Oldest;
    }
    let scan = Scan::open(&visit.admin, topic, query, Limits::EXPORT, searches).await?;
    export::download(topic, scan).await.map(Reply::File)
}

async fn step(visit: &Visit<'_>, topic: &str, searches: &Rc<Searches>) -> Result<Records, Problem> {
    let query = Query::parse(&visit.params)?;
    let (mode, verb, more, when_empty) = match (query.start, &query.filter) {
        (Start::Tail, _) => (
            "tail",
            "",
            "Look for new records",
            "New records will appear here.",
        ),
        (_, Some(_)) => ("search", "Searched", "Continue", "No record has matched."),
        (_, None) => (
            "browse",
            "Read",
            "Show more",
            "There are no records here. Produce one, or start at another place.",
        ),
    };
    let mut scan = Scan::open(&visit.admin, topic, query, Limits::PAGE, searches).await?;
    let before = scan.cursor.clone();
    let total = visit
        .params
        .number("total")?
        .unwrap_or(0)
        .max(before.offsets());
    let found = scan.step().await?;
    let left = scan.cursor.offsets();

    let of_topic = visit
        .params
        .clone()
        .with("topic_id", uuid_text(scan.topic_id()));
    let next = |cursor: &Cursor| of_topic.clone().with("cursor", cursor.encode());
    let (progress, percent, next) = if mode == "tail" {
        if 0 < left {
            let skipped = plural(left, "offset");
            let gap = format!("Records came too fast: {skipped} left out. “Newest” shows them.");
            scan.gaps.insert(gap);
        }
        let progress = "Waiting for new records.".to_owned();
        (progress, None, Some(next(&before)))
    } else {
        let progress = format!(
            "{verb} {} of {}.",
            count(total - left),
            plural(total, "offset")
        );
        let percent = (100.0 - 100.0 * left as f64 / total.max(1) as f64) as i64;
        let next = (0 < left).then(|| next(&scan.cursor).with("total", total.to_string()));
        (progress, (mode == "search").then_some(percent), next)
    };
    let undecoded = scan
        .reader
        .decoder
        .failure
        .as_ref()
        .map(DecodeFailure::warning);
    Ok(Records {
        rows: found.iter().map(|it| row(visit, topic, it)).collect(),
        gaps: scan.gaps.into_iter().collect(),
        mode,
        progress,
        percent,
        warnings: scan.reader.warnings.into_iter().chain(undecoded).collect(),
        when_empty,
        more: next.map(|params| Link::new(more, params.url(visit.path))),
    })
}

fn row(visit: &Visit<'_>, topic: &str, record: &Found) -> Row {
    let show = |field: Option<&found::Field>| {
        field.map_or_else(Shown::null, |it| {
            Shown::read(&it.bytes, it.size, &it.reading)
        })
    };
    let mut only = Params::of(&[("topic", topic), ("from", "offset"), ("to", "offset")])
        .with("partition", record.partition.to_string())
        .with("at", record.offset.to_string())
        .with("until", (record.offset + 1).to_string());
    for name in ["key_format", "value_format"] {
        if let Some(format) = visit.params.optional(name) {
            only = only.with(name, format);
        }
    }
    let partition = record.partition.to_string();
    let offset = record.offset.to_string();
    let place = [
        ("topic", topic),
        ("partition", &partition),
        ("offset", &offset),
    ];
    Row {
        partition: record.partition,
        offset: record.offset,
        time: units::time(record.timestamp),
        transaction: record.transaction,
        key: show(record.key.as_ref()),
        value: show(record.value.as_ref()),
        headers: record
            .headers
            .iter()
            .map(|(key, value)| (show(Some(key)), show(value.as_ref())))
            .collect(),
        headers_left_out: record.headers_left_out,
        url: only.url("/records"),
        export_url: only.url("/records/export"),
        resend: visit.link("Send again", "/records/resend", &place),
    }
}
