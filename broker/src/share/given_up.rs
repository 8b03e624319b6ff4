//! Logs the records that a group has given up in a partition.
//!
//! A consumer can reject any number of records, so a line sums up an interval. Each record is
//! counted in a line, but only the first ranges are named.

use std::{collections::BTreeMap, fmt::Display, ops::Range};

use odradek_coordinator::share_partition::Cause;

const INTERVAL_MS: i64 = 10_000;
const RANGES_MAX: usize = 50;

/// The records whose end is stored, but not logged yet.
#[derive(Debug, Default)]
pub(super) struct GivenUpLog {
    lines: BTreeMap<Cause, Line>,
    /// On the monotonic clock.
    quiet_until_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct Line {
    records: i64,
    ranges: Vec<Range<i64>>,
}

impl GivenUpLog {
    pub(super) fn add(&mut self, given_up: Vec<(Range<i64>, Cause)>) {
        for (offsets, cause) in given_up {
            let line = self.lines.entry(cause).or_default();
            line.records += offsets.end - offsets.start;
            if let Some(last) = line.ranges.last_mut().filter(|it| it.end == offsets.start) {
                last.end = offsets.end;
            } else if line.ranges.len() < RANGES_MAX {
                line.ranges.push(offsets);
            }
        }
    }

    /// Does nothing within the interval after the last line.
    pub(super) fn write(&mut self, group: &str, partition: &dyn Display, now_ms: i64) {
        if Some(now_ms) < self.quiet_until_ms {
            return;
        }
        for (cause, Line { records, ranges }) in std::mem::take(&mut self.lines) {
            self.quiet_until_ms = Some(now_ms.saturating_add(INTERVAL_MS));
            let cause = match cause {
                Cause::Rejected => "rejected",
                Cause::DeliveryLimit => "delivery limit",
            };
            let ranges = ranges.iter().map(|it| match it.end - 1 {
                last if last == it.start => last.to_string(),
                last => format!("{}-{last}", it.start),
            });
            let group = format!("{group:.255}");
            let offsets = ranges.collect::<Vec<_>>().join(",");
            tracing::warn!(
                group, %partition, cause, records, %offsets,
                "a share group has given up records"
            );
        }
    }
}
