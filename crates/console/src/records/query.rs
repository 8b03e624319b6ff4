//! The parameters of a query, and the cursor that continues it. Pure.

use std::{collections::BTreeMap, ops::Range};

use odradek_client::{Uuid, parse_uuid};

use super::{decode::Formats, filter::Filter};
use crate::{
    show::units::time,
    web::{params::Params, problem::Problem},
};

/// The values and labels of the parameter `from`.
pub(crate) const STARTS: [(&str, &str); 5] = [
    ("newest", "Newest"),
    ("oldest", "Oldest"),
    ("offset", "From an offset"),
    ("time", "From a time"),
    ("tail", "Live tail"),
];

/// The values and labels of the parameter `to`.
pub(crate) const ENDS: [(&str, &str); 3] = [
    ("end", "The end"),
    ("offset", "Before an offset"),
    ("time", "Before a time"),
];

/// The values and labels of the parameter `match`.
pub(crate) const MATCHES: [(&str, &str); 3] = [
    ("text", "Text"),
    ("regex", "Regular expression"),
    ("json", "JSON /path=value"),
];

#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) partition: Option<i32>,
    pub(crate) start: Start,
    /// `None` for the end of each partition.
    pub(crate) end: Option<End>,
    pub(crate) filter: Option<Filter>,
    pub(crate) formats: Formats,
    /// `None` in the first step.
    pub(crate) cursor: Option<Cursor>,
    /// The topic to which the offsets of the cursor belong.
    pub(crate) topic_id: Option<Uuid>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Newest,
    Oldest,
    Offset(i64),
    Time(i64),
    /// The newest records after the ranges of the cursor.
    Tail,
}

/// The first place that a query leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Offset(i64),
    Time(i64),
}

/// The offsets that a query has not read yet, by partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Cursor(pub(crate) BTreeMap<i32, Range<i64>>);

impl Query {
    pub(crate) fn parse(params: &Params) -> Result<Self, Problem> {
        let no_offset = || Problem::invalid("Enter the offset to start from.");
        let start = match params.choice("from", &STARTS)?.0 {
            "oldest" => Start::Oldest,
            "offset" => Start::Offset(params.number("at")?.ok_or_else(no_offset)?),
            "time" => Start::Time(params.time("at")?),
            "tail" => Start::Tail,
            _ => Start::Newest,
        };
        let end = match params.choice("to", &ENDS)?.0 {
            "offset" => Some(End::Offset(params.required_number("until")?)),
            "time" => Some(End::Time(params.time("until")?)),
            _ => None,
        };
        match (start, end) {
            (Start::Tail, Some(_)) => return Err(Problem::invalid("A live tail has no end.")),
            (Start::Offset(start), Some(End::Offset(end)))
            | (Start::Time(start), Some(End::Time(end)))
                if end <= start =>
            {
                return Err(Problem::invalid("The end must be after the start."));
            }
            _ => {}
        }
        let (kind, _) = params.choice("match", &MATCHES)?;
        Ok(Self {
            partition: params.number("partition")?,
            start,
            end,
            topic_id: parse_uuid(params.text("topic_id")),
            formats: Formats::parse(params)?,
            filter: params
                .optional("q")
                .map(|it| Filter::parse(kind, it))
                .transpose()?,
            cursor: params.optional("cursor").map(Cursor::parse).transpose()?,
        })
    }

    /// The records that the query selects, in words. It shows how each time was read.
    pub(crate) fn selection(&self) -> String {
        let partitions = self.partition.map_or_else(
            || "all partitions".to_owned(),
            |it| format!("partition {it}"),
        );
        let start = match self.start {
            Start::Newest | Start::Oldest | Start::Tail => "the start".to_owned(),
            Start::Offset(offset) => format!("offset {offset}"),
            Start::Time(ms) => format!("{} UTC", time(ms)),
        };
        let end = match self.end {
            None => "the end".to_owned(),
            Some(End::Offset(offset)) => format!("before offset {offset}"),
            Some(End::Time(ms)) => format!("before {} UTC", time(ms)),
        };
        let which = if self.filter.is_some() {
            "the matching"
        } else {
            "all"
        };
        format!("{which} records of {partitions}, from {start} to {end}")
    }

    pub(crate) const fn is_backwards(&self) -> bool {
        matches!(self.start, Start::Newest | Start::Tail)
    }
}

impl Cursor {
    /// Reads `PARTITION.FIRST.END`, with underscores between the partitions.
    fn parse(text: &str) -> Result<Self, Problem> {
        let ranges = text.split('_').map(|part| {
            let (partition, range) = part.split_once('.')?;
            let (start, end) = range.split_once('.')?;
            let (start, end): (i64, i64) = (start.parse().ok()?, end.parse().ok()?);
            (0..=end)
                .contains(&start)
                .then_some((partition.parse().ok()?, start..end))
        });
        let damaged = || Problem::invalid("The cursor in this link is invalid. Search again.");
        ranges.collect::<Option<_>>().map(Self).ok_or_else(damaged)
    }

    pub(crate) fn encode(&self) -> String {
        let parts = self
            .0
            .iter()
            .map(|(partition, it)| format!("{partition}.{}.{}", it.start, it.end));
        parts.collect::<Vec<_>>().join("_")
    }

    /// The number of offsets. Compaction and transactions leave offsets without records.
    pub(crate) fn offsets(&self) -> i64 {
        self.0
            .values()
            .fold(0, |sum, it| sum.saturating_add(it.end - it.start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_its_url_and_a_damaged_one_is_refused() {
        let cursor = Cursor([(0, 5..5), (7, 1..9_007_199_254_740_993)].into());
        assert_eq!(Cursor::parse(&cursor.encode()), Ok(cursor));
        for text in ["0.1", "0.2.1", "0.-1.1", "a.0.1", "0.0.1_"] {
            assert!(Cursor::parse(text).is_err(), "{text}");
        }
    }
}
