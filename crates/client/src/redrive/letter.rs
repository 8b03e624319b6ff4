//! Reads a dead letter: its origin, and the record that it has a copy of. Pure.

use odradek_protocol::{
    Uuid, dead_letter,
    records::{BatchBuilder, Record},
    uuid_text,
};

/// The longest name of a topic.
const TOPIC_LEN_MAX: usize = 249;

/// A record of a dead-letter topic. Its origin is only a claim: any producer can write headers.
#[derive(Debug)]
pub(super) struct Letter<'a> {
    pub(super) topic: &'a str,
    pub(super) topic_id: Option<Uuid>,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) copy: Option<Payload<'a>>,
}

/// The fields of the source record.
#[derive(Debug)]
pub(super) struct Payload<'a> {
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    letter: Record<'a>,
}

impl<'a> Letter<'a> {
    /// `None` if a header of the origin is missing or malformed.
    pub(super) fn read(record: &Record<'a>) -> Option<Self> {
        let header = |name: &str| {
            let named = record.headers.clone().filter(|it| it.0 == name.as_bytes());
            str::from_utf8(named.last()?.1?).ok()
        };
        let topic = header(dead_letter::TOPIC).filter(|it| is_topic_name(it))?;
        let partition = header(dead_letter::PARTITION)?
            .parse()
            .ok()
            .filter(|it| 0 <= *it)?;
        let offset = header(dead_letter::OFFSET)?.parse().ok()?;
        let mut copy = Payload {
            key: record.key,
            value: record.value,
            letter: record.clone(),
        };
        let has_copy = if let Some(copied) = header(dead_letter::COPIED) {
            let has = |field| copied.split(',').any(|it| it == field);
            copy.key = copy.key.filter(|_| has("key"));
            copy.value = copy.value.filter(|_| has("value"));
            has("headers")
        } else {
            let group = header(dead_letter::GROUP).unwrap_or_default();
            let placeholder = dead_letter::placeholder_key(group, topic, partition, offset);
            if copy.key == Some(placeholder.as_bytes()) {
                (copy.key, copy.value) = (None, copy.value.filter(|it| !it.is_empty()));
            }
            copy.key.is_some() || copy.value.is_some() || copy.headers().next().is_some()
        };
        Some(Self {
            topic,
            topic_id: match header(dead_letter::TOPIC_ID) {
                Some(id) => Some(uuid_text::decode(id)?),
                None => None,
            },
            partition,
            offset,
            copy: has_copy.then_some(copy),
        })
    }
}

impl<'a> Payload<'a> {
    pub(super) fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let prefix = dead_letter::HEADER_PREFIX.as_bytes();
        self.letter
            .headers
            .clone()
            .filter(move |it| !it.0.starts_with(prefix))
    }

    pub(super) fn add_to(&self, batch: &mut BatchBuilder, now_ms: i64) {
        let headers: Vec<_> = self.headers().collect();
        batch.push(now_ms, self.key, self.value, headers.iter().copied());
    }
}

fn is_topic_name(name: &str) -> bool {
    (1..=TOPIC_LEN_MAX).contains(&name.len())
        && name
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
}

#[cfg(test)]
mod tests {
    use dead_letter::{COPIED, GROUP, OFFSET, PARTITION, TOPIC, TOPIC_ID};
    use odradek_protocol::records::BatchRecords;

    use super::*;

    /// Reads a dead letter of `t-0` at offset 7, with more headers. `-` stands for null.
    fn read(key: &str, value: &str, more: &[(&str, &str)]) -> String {
        let origin = [(TOPIC, "t"), (PARTITION, "0"), (OFFSET, "7"), (GROUP, "g")];
        let headers = [&origin, more].concat();
        let headers = headers
            .iter()
            .map(|it| (it.0.as_bytes(), Some(it.1.as_bytes())));
        let [key, value] = [key, value].map(|it| (it != "-").then_some(it.as_bytes()));
        let mut batch = BatchBuilder::new();
        batch.push(0, key, value, headers);
        let records = BatchRecords::read(&batch.build()).unwrap();
        match Letter::read(&records.iter().next().unwrap().unwrap()).map(|it| it.copy) {
            None => "no letter".to_owned(),
            Some(None) => "no copy".to_owned(),
            Some(Some(copy)) => [copy.key, copy.value]
                .map(|it| String::from_utf8_lossy(it.unwrap_or(b"-")))
                .join(" "),
        }
    }

    #[test]
    fn placeholders_become_null_again() {
        assert_eq!(read("k", "", &[(COPIED, "key,headers")]), "k -");
        assert_eq!(read("g:t-0:7", "", &[(COPIED, "value,headers")]), "- ");
        assert_eq!(read("-", "-", &[(COPIED, "key,value,headers")]), "- -");
        assert_eq!(read("g:t-0:7", "", &[(COPIED, "none")]), "no copy");
    }

    #[test]
    fn a_letter_of_kafka_or_of_an_earlier_build_has_a_copy_unless_it_is_empty() {
        assert_eq!(read("k", "-", &[]), "k -");
        assert_eq!(read("g:t-0:7", "v", &[]), "- v");
        assert_eq!(read("-", "-", &[("trace", "1")]), "- -");
        assert_eq!(read("-", "-", &[]), "no copy");
        assert_eq!(read("g:t-0:7", "", &[]), "no copy");
    }

    #[test]
    fn a_malformed_origin_is_no_letter() {
        for header in [
            (TOPIC, "a\nb"),
            (PARTITION, "-1"),
            (OFFSET, "x"),
            (TOPIC_ID, "x"),
        ] {
            assert_eq!(read("k", "v", &[header]), "no letter");
        }
    }
}
