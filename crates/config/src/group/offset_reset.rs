//! The values of `share.auto.offset.reset`.

use std::time::Duration;

use jiff::{SpanRelativeTo, fmt::temporal::SpanParser};

/// Where a share group begins in a partition that it has not read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start.
    Earliest,
    /// At the log end.
    Latest,
    /// At the first record that is not older than this.
    ByDuration(Duration),
}

impl OffsetReset {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            _ => duration(text.strip_prefix("by_duration:")?).map(Self::ByDuration),
        }
    }
}

/// Reads a duration of ISO 8601. As in Java, the largest unit is the day.
fn duration(text: &str) -> Option<Duration> {
    let span = SpanParser::new().parse_span(text).ok();
    let span = span.filter(|span| span.get_weeks() == 0)?;
    let signed = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    signed.try_into().ok()
}
