//! `odradek audit`: filters the files of the audit log, and shows their events in order of time.

mod coverage;
mod event;
mod filter;

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal, Read},
    path::{Path, PathBuf},
};

use super::plural;
use crate::{ToolOutcome, output, table::Table};
use coverage::{Coverage, Question};
use event::{Event, Line};
use filter::Filter;

/// No event is as long.
const LINE_BYTES_MAX: u64 = 16 << 20;

/// The events are sorted in memory.
const MATCHES_MAX: usize = 500_000;

/// Shows who logged in, who changed what, and who was refused.
#[derive(Debug, clap::Parser)]
#[command(name = "odradek audit", bin_name = "odradek audit")]
#[command(after_help = "Who deleted the topic orders?\n  \
    odradek audit --resource orders --operation DeleteTopics audit.log*")]
pub(crate) struct Options {
    #[command(flatten)]
    filter: Filter,
    /// Print the whole events, one JSON object a line.
    #[arg(long)]
    json: bool,
    /// The audit files of all nodes. The default, or -, is the standard input.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
}

#[derive(Debug, Default)]
struct Search {
    /// Each with its line, if that is printed.
    matches: Vec<(Event, String)>,
    events: usize,
    coverage: Coverage,
    /// The changes that have an outcome, whether it matches or not.
    ended: BTreeSet<String>,
    /// Why the answer may be incomplete.
    doubts: Vec<String>,
}

#[expect(clippy::unused_async, reason = "all tools have one signature")]
pub(crate) async fn run(mut options: Options) -> ToolOutcome {
    output::only_prints();
    if options.files.is_empty() {
        if io::stdin().is_terminal() {
            output::error("Name the audit files, or pipe them into this command.");
            return ToolOutcome::Failed;
        }
        options.files.push("-".into());
    }
    let mut search = Search::default();
    for path in &options.files {
        let read = if path.as_os_str() == "-" {
            search.read(
                &mut io::stdin().lock(),
                Path::new("standard input"),
                &options,
            )
        } else {
            File::open(path).and_then(|it| search.read(&mut BufReader::new(it), path, &options))
        };
        if let Err(error) = read {
            output::complain(&format!("Cannot read {}: {error}", path.display()));
            return ToolOutcome::Failed;
        }
    }
    let gaps = search.coverage.gaps(options.filter.question());
    search.doubts.extend(gaps);
    search.sort(options.json);
    search.print(options.json);
    if search.events == 0 || !search.doubts.is_empty() {
        ToolOutcome::Failed
    } else {
        ToolOutcome::Done
    }
}

impl Search {
    fn read(&mut self, input: &mut dyn BufRead, path: &Path, options: &Options) -> io::Result<()> {
        let refuse = |reason: &str| Err(io::Error::other(reason));
        match input.fill_buf()? {
            [0x1f, 0x8b, ..] => return refuse("it is compressed. Pipe the files through zcat -f"),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => return refuse("it is UTF-16. Save it as UTF-8"),
            _ => {}
        }
        let mut bytes = Vec::new();
        let mut corrupt = 0;
        let before = self.events;
        while 0 < Read::take(&mut *input, LINE_BYTES_MAX).read_until(b'\n', &mut bytes)? {
            if bytes.len() as u64 == LINE_BYTES_MAX {
                return refuse("a line is longer than 16 MiB");
            }
            match Line::parse(&String::from_utf8_lossy(&bytes)) {
                Line::Event(event, json) => self.add(*event, json, options),
                Line::Corrupt => corrupt += 1,
                Line::Other => {}
            }
            if MATCHES_MAX < self.matches.len() {
                return refuse("more than 500 000 events match. Add a filter, such as --since");
            }
            bytes.clear();
        }
        let path = path.display();
        if 0 < corrupt {
            self.doubts.push(format!(
                "{path} has {corrupt} corrupt event{}.",
                plural(corrupt)
            ));
        } else if self.events == before {
            output::complain(&format!("{path} has no audit events."));
        }
        Ok(())
    }

    fn add(&mut self, event: Event, json: &str, options: &Options) {
        self.events += 1;
        if event.outcome != "attempt" {
            self.ended.insert(event.change.clone());
        }
        self.coverage.add(&event);
        if options.filter.matches(&event) {
            self.matches
                .push((event, if options.json { json } else { "" }.to_owned()));
        }
    }

    /// Also removes copies, and the attempts that have an outcome.
    fn sort(&mut self, keeps_attempts: bool) {
        self.matches
            .sort_by(|(a, _), (b, _)| (a.time_ms, &a.id).cmp(&(b.time_ms, &b.id)));
        self.matches.dedup_by(|a, b| a.0.id == b.0.id);
        self.matches.retain(|(it, _)| {
            keeps_attempts || it.outcome != "attempt" || !self.ended.contains(&it.change)
        });
    }

    fn print(&self, as_json: bool) {
        if self.matches.is_empty() {
            output::error(&format!(
                "No match among {} event{}.",
                self.events,
                plural(self.events)
            ));
        } else if as_json {
            for (_, line) in &self.matches {
                output::line(line);
            }
        } else {
            let mut table = Table::titled(&Event::TITLES);
            for (event, _) in &self.matches {
                table.push(event.cells());
            }
            // One long detail must not widen all rows.
            let details = self.matches.iter().map(|(it, _)| it.detail.as_str());
            for (row, detail) in table
                .lines(true)
                .iter()
                .zip(["DETAIL"].into_iter().chain(details))
            {
                output::line(format!("{row} {}", event::escaped(detail)).trim_end());
            }
        }
        output::flush();
        if self.doubts.is_empty() && self.coverage.gaps(Question::default()).is_empty() {
            self.coverage.spans().for_each(|it| output::error(&it));
        }
        for doubt in &self.doubts {
            output::complain(&format!("The answer may be incomplete: {doubt}"));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;
    use serde_json::json;

    use super::*;

    fn line(sequence: i64, topic: &str, outcome: &str) -> String {
        let metadata = json!({"sequence": sequence, "correlation_uid": topic});
        json!({
            "activity_id": 4, "time": sequence * 86_400_000, "metadata": metadata,
            "actor": {"user": {"name": "User:alice", "groups": [{"name": "Group:ops"}]}},
            "api": {"operation": "DeleteTopics"}, "resources": [{"type": "TOPIC", "name": topic}],
            "unmapped": {"kind": "change", "outcome": outcome, "incarnation": "x"},
        })
        .to_string()
    }

    #[test]
    fn a_mistyped_operation_is_refused_with_the_right_one() {
        let error = Options::try_parse_from(["audit", "--operation", "DeleteTopic"]).unwrap_err();
        assert!(error.to_string().contains("did you mean DeleteTopics?"));
    }

    #[test]
    fn an_event_about_all_names_or_a_cut_name_is_found() {
        let long = "a".repeat(300);
        let lines = [line(1, "*", "success"), line(2, &long[..255], "success")];
        for (wanted, count) in [("topic:orders", 1), ("orders", 1), (&long, 2)] {
            let options = Options::parse_from(["audit", "--resource", wanted]);
            let mut search = Search::default();
            let text = lines.join("\n");
            let read = search.read(&mut text.as_bytes(), Path::new("f"), &options);
            read.unwrap();
            assert_eq!(search.matches.len(), count, "{wanted}");
        }
    }

    #[test]
    fn events_are_found_in_a_file_as_collectors_and_people_leave_it() {
        let [attempt, outcome, open] = [
            line(1, "orders", "attempt"),
            line(2, "orders", "success"),
            line(3, "a\nb", "attempt"),
        ];
        let text = format!(
            "\u{feff}{open}\r\n\r\nINFO ready\n{{\"level\":\"INFO\"}}\n[pod/a] {outcome}\n\
             {attempt}\n{outcome}\n{}",
            &attempt[..40]
        );
        for (arguments, expected) in [
            ("", &[2, 3][..]),
            ("--json", &[1, 2, 3]),
            ("--resource orders --operation deletetopics", &[2]),
            ("--resource topic:ord* --principal alice", &[2]),
            ("--resource ord", &[]),
            ("--principal Group:ops --outcome SUCCESS,unknown", &[2]),
            ("--principal bob", &[]),
            ("--since 1970-01-04", &[3]),
            ("--until 1970-01-03T12:00:00Z", &[2]),
            ("--since 2d", &[]),
            ("--outcome attempt,unknown", &[3]),
            ("--kind login", &[]),
        ] {
            let options = Options::parse_from(format!("audit {arguments}").split_whitespace());
            let mut search = Search::default();
            search
                .read(&mut text.as_bytes(), Path::new("f"), &options)
                .unwrap();
            search.sort(options.json);
            let found: Vec<_> = search.matches.iter().map(|it| it.0.id.1).collect();
            assert_eq!(found, expected, "{arguments}");
            assert_eq!(search.doubts, ["f has 1 corrupt event."]);
            assert!(
                search
                    .matches
                    .iter()
                    .all(|it| !it.0.cells().concat().contains('\n'))
            );
        }
    }
}
