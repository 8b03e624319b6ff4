//! Sends all records of a query as JSON lines, with their exact bytes.
//!
//! **Invariant:** a download that succeeds is complete. If a record cannot be read, the connection
//! breaks, and the browser reports a failed download.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::{Either, StreamBody};
use hyper::body::Frame;
use serde_json::{Value, json};

use super::{
    found::{Field, Found},
    scan::Scan,
};
use crate::{
    show::record::Reading,
    web::{
        problem::Problem,
        response::{self, Response},
    },
};

/// The first step runs before the response begins, so that most problems get an error page.
pub(crate) async fn download(topic: &str, mut scan: Scan) -> Result<Response, Problem> {
    scan.reader.pace.begin_export()?;
    let first = step(topic, &mut scan).await?;
    if scan.cursor.0.is_empty() {
        return Ok(response::download(topic, response::whole(first)));
    }
    let rest = stream::try_unfold((topic.to_owned(), scan), |(topic, mut scan)| async move {
        if scan.cursor.0.is_empty() {
            return Ok(None);
        }
        Ok(Some((step(&topic, &mut scan).await?, (topic, scan))))
    });
    let parts = stream::iter([Ok(first)]).chain(rest).map_ok(Frame::data);
    Ok(response::download(
        topic,
        Either::Right(StreamBody::new(parts.boxed_local())),
    ))
}

async fn step(topic: &str, scan: &mut Scan) -> Result<Bytes, Problem> {
    let incomplete =
        |why: &str| Problem::conflict(format!("The export would be incomplete. {why}"));
    let found = scan.step().await?;
    if let Some(warning) = scan.reader.warnings.first() {
        return Err(incomplete(warning));
    }
    if let Some(failure) = &scan.reader.decoder.failure
        && failure.hides_matches
        && scan.reader.filter.is_some()
    {
        return Err(incomplete(&failure.warning()));
    }
    let mut lines = Vec::new();
    for record in found {
        if 0 < record.headers_left_out {
            return Err(incomplete(&format!(
                "Offset {} has too many headers.",
                record.offset
            )));
        }
        serde_json::to_writer(&mut lines, &line(topic, &record)).expect("a vector takes any JSON");
        lines.push(b'\n');
        scan.reader.pace.spend(record.memory_bytes()).await;
    }
    Ok(lines.into())
}

fn line(topic: &str, record: &Found) -> Value {
    let mut line = pair(record.key.as_ref(), record.value.as_ref());
    line["topic"] = topic.into();
    line["partition"] = record.partition.into();
    line["offset"] = record.offset.into();
    line["timestamp"] = record.timestamp.into();
    line["headers"] = record
        .headers
        .iter()
        .map(|(key, value)| pair(Some(key), value.as_ref()))
        .collect();
    if let Some(transaction) = record.transaction {
        line["transaction"] = transaction.into();
    }
    line
}

/// Text is a string. Other bytes are Base64, in a field whose name says so. The JSON of a schema
/// is a further string.
fn pair(key: Option<&Field>, value: Option<&Field>) -> Value {
    // JSON needs six bytes for a control character.
    let is_binary = |byte: u8| byte < b' ' && !byte.is_ascii_whitespace();
    let mut pair = json!({});
    for (name, field) in [("key", key), ("value", value)] {
        match field.map(|it| (&it.bytes, str::from_utf8(&it.bytes))) {
            None => pair[name] = Value::Null,
            Some((_, Ok(text))) if !text.bytes().any(is_binary) => pair[name] = text.into(),
            Some((bytes, _)) => pair[format!("{name}_base64")] = BASE64.encode(bytes).into(),
        }
        if let Some(Reading::Json { text, .. }) = field.map(|it| &it.reading) {
            pair[format!("{name}_decoded")] = text.as_str().into();
        }
    }
    pair
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_empty_text_and_bytes_stay_different() {
        let [empty, text, bytes] = [&b""[..], b"{}\n", b"\xff"].map(|it| Field {
            bytes: it.to_vec(),
            size: it.len(),
            reading: Reading::Plain,
        });
        assert_eq!(pair(None, Some(&empty)), json!({"key": null, "value": ""}));
        assert_eq!(
            pair(Some(&text), Some(&bytes)),
            json!({"key": "{}\n", "value_base64": "/w=="})
        );
    }
}
