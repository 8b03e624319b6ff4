//! Finds out whether the files have every event of the time that was asked for. Pure.
//!
//! A node numbers its starts, and the lines of each start. The last line of a start is `Stop`.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, time};

/// The default of `audit.events`.
const DEFAULT_KINDS: &str = "login,change,denial";

/// The lines of one process.
#[derive(Debug, Default)]
struct Run {
    /// `None` from a node that does not count its starts.
    number: Option<i64>,
    /// The first and the last sequence number of each series of lines.
    series: Vec<[i64; 2]>,
    first_ms: i64,
    last_ms: i64,
    has_stopped: bool,
}

/// The time and the kinds of a search.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Question<'a> {
    pub(super) since: Option<i64>,
    pub(super) until: Option<i64>,
    pub(super) kinds: &'a [String],
    /// Without `kinds`: those that the other options ask for. Without these: changes.
    pub(super) implied_kinds: &'a [&'a str],
}

/// All lines that were read.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// By node and incarnation.
    runs: BTreeMap<i64, BTreeMap<String, Run>>,
    /// Node, time and count of each `EventsLost`.
    losses: BTreeSet<(i64, i64, String)>,
    /// The values of `audit.events` of each node, by their times.
    kinds: BTreeMap<i64, BTreeMap<i64, String>>,
}

impl Question<'_> {
    fn overlaps(self, from_ms: i64, to_ms: i64) -> bool {
        self.since.is_none_or(|it| it <= to_ms) && self.until.is_none_or(|it| from_ms < it)
    }

    /// A kind that was asked for, and that this value of `audit.events` lacks.
    fn missing_kind(self, recorded: &str) -> Option<String> {
        let wanted = match (self.kinds, self.implied_kinds) {
            ([], []) => vec!["change"],
            ([], implied) => implied.to_vec(),
            (kinds, _) => kinds.iter().map(String::as_str).collect(),
        };
        let mut wanted = wanted.into_iter().map(str::to_lowercase);
        wanted.find(|it| it != "lifecycle" && !recorded.contains(it))
    }
}

impl Run {
    /// The number of lines that are missing between the first and the last one.
    fn holes(&self) -> u64 {
        let mut series = self.series.clone();
        series.sort_unstable();
        let mut next = series.first().map_or(0, |it| it[0]);
        let mut missing = 0;
        for [first, last] in series {
            if next < first {
                missing += first.abs_diff(next);
            }
            next = last.saturating_add(1).max(next);
        }
        missing
    }

    fn has_first_line(&self) -> bool {
        self.series.iter().any(|it| it[0] == 1)
    }
}

impl Coverage {
    pub(super) fn add(&mut self, event: &Event) {
        let (incarnation, sequence) = event.id.clone();
        let runs = self.runs.entry(event.node).or_default();
        let run = runs.entry(incarnation).or_insert_with(|| Run {
            number: event.start_number,
            first_ms: event.time_ms,
            ..Run::default()
        });
        run.first_ms = run.first_ms.min(event.time_ms);
        run.last_ms = run.last_ms.max(event.time_ms);
        match run.series.last_mut() {
            Some([_, last]) if last.saturating_add(1) == sequence => *last = sequence,
            _ => run.series.push([sequence; 2]),
        }
        let detail = || event.detail.clone();
        match (event.kind.as_str(), event.operation.as_str()) {
            ("lifecycle", "Stop") => run.has_stopped = true,
            ("lifecycle", "EventsLost") => {
                self.losses.insert((event.node, event.time_ms, detail()));
            }
            ("lifecycle", "Start" | "Reconfigure") => {
                let kinds = self.kinds.entry(event.node).or_default();
                kinds.insert(event.time_ms, detail());
            }
            _ => {}
        }
    }

    /// One sentence for each reason why events of the question may be missing.
    pub(super) fn gaps(&self, question: Question<'_>) -> Vec<String> {
        let mut gaps = Vec::new();
        // A loss is announced after its end, so `--until` says nothing about it.
        for (node, time_ms, detail) in &self.losses {
            if question.since <= Some(*time_ms) {
                gaps.push(format!(
                    "on node {node}, before {}: {detail}",
                    time(*time_ms)
                ));
            }
        }
        for &node in self.runs.keys() {
            gaps.extend(self.gaps_in_runs(node, question));
            gaps.extend(self.unrecorded_kind(node, question));
        }
        gaps
    }

    /// One sentence for each node, with the time that its lines cover.
    pub(super) fn spans(&self) -> impl Iterator<Item = String> {
        self.runs.iter().map(|(node, runs)| {
            let first = runs.values().map(|it| it.first_ms).min().unwrap_or(0);
            let last = runs.values().map(|it| it.last_ms).max().unwrap_or(0);
            let [first, last] = [first, last].map(time);
            let kinds = self.kinds.get(node).and_then(BTreeMap::last_key_value);
            let kinds = kinds.map(|(_, it)| format!(", of the kinds that it records ({it})"));
            let kinds = kinds.unwrap_or_default();
            let newest = runs.values().max_by_key(|it| it.last_ms);
            let repeats = if newest.is_some_and(|it| it.has_stopped) {
                ""
            } else {
                " Repeats of its last five minutes may not be counted yet."
            };
            format!("No event of node {node} is missing from {first} to {last}{kinds}.{repeats}")
        })
    }

    fn gaps_in_runs(&self, node: i64, question: Question<'_>) -> Vec<String> {
        let mut runs: Vec<_> = self.runs[&node].values().collect();
        runs.sort_by_key(|it| it.first_ms);
        let mut gaps = Vec::new();
        let overlapping = runs
            .iter()
            .filter(|it| question.overlaps(it.first_ms, it.last_ms));
        if let holes @ 1.. = overlapping.map(|it| it.holes()).sum::<u64>() {
            gaps.push(format!(
                "the files lack {holes} of the lines of node {node}."
            ));
        }
        // Without `--since`, the question is about the time that rotation has left.
        if let Some(oldest) = runs.first()
            && (!oldest.has_first_line() || Some(1) < oldest.number)
            && question.since.is_some_and(|it| it < oldest.first_ms)
        {
            let first = time(oldest.first_ms);
            gaps.push(format!("the events of node {node} begin at {first}."));
        }
        for (run, next) in runs.iter().zip(runs.iter().skip(1)) {
            let numbers = run.number.zip(next.number);
            let skipped = numbers.map_or(0, |(own, next)| next.saturating_sub(own) - 1);
            let cause = if !run.has_stopped {
                "it was killed, or could not write its last events".to_owned()
            } else if 0 < skipped {
                format!("no line is left of {skipped} of its starts")
            } else if !next.has_first_line() {
                "the first lines after its start are gone".to_owned()
            } else {
                continue;
            };
            if question.overlaps(run.last_ms, next.first_ms) {
                let [from, to] = [run.last_ms, next.first_ms].map(time);
                gaps.push(format!(
                    "node {node} may lack events from {from} to {to}: {cause}."
                ));
            }
        }
        gaps
    }

    fn unrecorded_kind(&self, node: i64, question: Question<'_>) -> Option<String> {
        let Some(values) = self.kinds.get(&node) else {
            let kind = question.missing_kind(DEFAULT_KINDS)?;
            return Some(format!(
                "no line is left that shows whether audit.events of node {node} had {kind}."
            ));
        };
        let ends = values.keys().skip(1).chain([&i64::MAX]);
        values
            .iter()
            .zip(ends)
            .find_map(|((from_ms, value), to_ms)| {
                let kind = question.missing_kind(value)?;
                let from = time(*from_ms);
                let gap = format!("from {from}, audit.events of node {node} lacked {kind}.");
                question.overlaps(*from_ms, *to_ms).then_some(gap)
            })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::event::Line, *};

    /// Each line is the number of its start, its sequence number and its activity.
    fn gaps(lines: &[(i64, i64, &str)], since: Option<i64>) -> String {
        let mut coverage = Coverage::default();
        for &(start, sequence, activity) in lines {
            let (activity, kinds) = activity.split_once(' ').unwrap_or((activity, "change"));
            let line = json!({
                "activity_name": activity, "time": start * 100 + sequence,
                "metadata": {"sequence": sequence}, "status_detail": kinds,
                "unmapped": {
                    "kind": "lifecycle", "outcome": "success", "node_id": 1,
                    "incarnation": start.to_string(), "start_number": start,
                },
            });
            let Line::Event(event, _) = Line::parse(&line.to_string()) else {
                panic!("{line}");
            };
            coverage.add(&event);
        }
        let question = Question {
            since,
            ..Question::default()
        };
        coverage.gaps(question).join("\n")
    }

    #[test]
    fn each_kind_of_gap_is_named_if_the_question_covers_it() {
        let clean = [(1, 1, "Start"), (1, 2, "Stop")];
        for (later, expected) in [
            (&[(2, 1, "Start")][..], ""),
            (&[(2, 1, "Start"), (3, 1, "Start")], "it was killed"),
            (&[(4, 1, "Start")], "no line is left of 2 of its starts"),
            (&[(2, 5, "Stop")], "the first lines after its start"),
            (&[(2, 4, "Stop"), (2, 1, "Start")], "lack 2 of the lines"),
            (&[(2, 1, "Start"), (2, 2, "EventsLost 7")], "before"),
            (
                &[(2, 1, "Start login"), (2, 2, "Reconfigure")],
                "lacked change",
            ),
        ] {
            let lines = [&clean, later].concat();
            let found = gaps(&lines, None);
            assert!(found.contains(expected), "{found}");
            assert_eq!(found.is_empty(), expected.is_empty(), "{found}");
            assert_eq!(gaps(&lines, Some(1000)), "");
        }
    }

    #[test]
    fn a_search_for_accesses_needs_that_kind_without_naming_it() {
        let question = Question {
            implied_kinds: &["access"],
            ..Question::default()
        };
        let missing = question.missing_kind("login,change,denial");
        assert_eq!(missing.as_deref(), Some("access"));
        assert_eq!(question.missing_kind("access"), None);
    }

    #[test]
    fn rotation_is_a_gap_only_in_a_time_that_was_asked_for() {
        let rest = [(3, 7, "Stop")];
        assert_eq!(gaps(&rest, None), "");
        assert!(gaps(&rest, Some(0)).contains("begin at"));
    }
}
