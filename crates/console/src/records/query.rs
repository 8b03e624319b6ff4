//! The parameters of a query, and the cursor that continues it. Pure.

use std::{collections::BTreeMap, ops::Range};

use super::{decode::Formats, filter::Filter};
use crate::web::{params::Params, problem::Problem};

/// The values and labels of the parameter `from`.
pub(crate) const STARTS: [(&str, &str); 5] = [
    ("newest", "Newest"),
    ("oldest", "Oldest"),
    ("offset", "From an offset"),
    ("time", "From a time"),
    ("tail", "Live tail"),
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
    pub(crate) filter: Option<Filter>,
    pub(crate) formats: Formats,
    /// `None` in the first step.
    pub(crate) cursor: Option<Cursor>,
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
        let (kind, _) = params.choice("match", &MATCHES)?;
        Ok(Self {
            partition: params.number("partition")?,
            start,
            formats: Formats::parse(params)?,
            filter: params
                .optional("q")
                .map(|it| Filter::parse(kind, it))
                .transpose()?,
            cursor: params.optional("cursor").map(Cursor::parse).transpose()?,
        })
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
