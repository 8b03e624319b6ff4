//! Offsets as a CSV file: `--export` writes it, `--from-file` reads it. Pure.
//!
//! A row is `topic,partition,offset`, or `group,topic,partition,offset` if there are several
//! groups. A group id may contain any character. A name that a spreadsheet would run as a formula
//! is written with an apostrophe before it, and read without that apostrophe. A file may come back
//! from a spreadsheet with semicolons or tabs, a header, and empty rows and last columns.

use std::collections::BTreeMap;

use csv::{ReaderBuilder, StringRecord, Writer};
use odradek_client::{TopicPartition, admin::group_offsets::ByPartition};
use odradek_text::Excerpt;

/// The size limit of a file. Half a million rows fit.
pub(crate) const BYTES_MAX: u64 = 32 << 20;

const HEADER: [&str; 4] = ["group", "topic", "partition", "offset"];

/// The characters that begin a formula, and the byte order mark, which a reader would drop.
const UNSAFE_STARTS: [char; 8] = ['=', '+', '-', '@', '\t', '\r', '\n', '\u{feff}'];

/// The new offsets of each group.
pub(crate) type Plans = BTreeMap<String, ByPartition<i64>>;

/// Why a file is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {fault}")]
pub(crate) struct FileError {
    line: usize,
    fault: Fault,
}

/// The faults of a row, in the order in which they are found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
enum Fault {
    #[error("expected topic,partition,offset or group,topic,partition,offset, but found {0}")]
    Form(String),
    #[error("the partition {value} in {row} is not a whole number from 0 to 2147483647")]
    Partition { value: String, row: String },
    #[error("the offset {0} is not a whole number of 64 bits, in plain digits")]
    Offset(String),
    #[error("expected group,topic,partition,offset, as there are several groups, but found {0}")]
    NoGroup(String),
    #[error("an earlier line already has an offset for the partition {0}")]
    Twice(String),
}

/// Reads a file. Rows without a group belong to `only`, the single selected group.
pub(crate) fn parse(text: &str, only: Option<&str>) -> Result<Plans, FileError> {
    let mut errors = Vec::new();
    for delimiter in *b",;\t" {
        match parse_with(delimiter, text, only) {
            Ok(plans) => return Ok(plans),
            Err(error) => errors.push(error),
        }
    }
    // The file's own delimiter gets furthest.
    let furthest = errors
        .into_iter()
        .max_by_key(|it| (it.line, it.fault.clone()));
    Err(furthest.expect("each delimiter has failed"))
}

fn parse_with(delimiter: u8, text: &str, only: Option<&str>) -> Result<Plans, FileError> {
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    let mut plans = Plans::new();
    let mut row = StringRecord::new();
    loop {
        let start = reader.position().byte() as usize;
        let read = reader.read_record(&mut row);
        if !read.expect("the text is UTF-8 in memory, and rows may have any length") {
            return Ok(plans);
        }
        let written = text.get(start..reader.position().byte() as usize);
        add(&mut plans, &row, written.unwrap_or_default(), only).map_err(|fault| FileError {
            line: line_of_row(text, start),
            fault,
        })?;
    }
}

/// The line of the first row after the byte `start`. The reader's own count ignores a lone `\r`.
fn line_of_row(text: &str, start: usize) -> usize {
    let rest = text.get(start..).unwrap_or_default();
    let rest = rest.trim_start_matches(['\r', '\n']);
    let before = text.strip_suffix(rest).unwrap_or_default();
    before.matches(['\r', '\n']).count() - before.matches("\r\n").count() + 1
}

/// `written` is the row as the file has it.
fn add(
    plans: &mut Plans,
    row: &StringRecord,
    written: &str,
    only: Option<&str>,
) -> Result<(), Fault> {
    // A spreadsheet writes empty cells up to its last used column.
    let empty = row.iter().rev().take_while(|it| it.trim().is_empty());
    let used = row.len() - empty.count();
    let fields: Vec<_> = row.iter().take(used.min(HEADER.len() + 1)).collect();
    let (group, topic, partition, offset) = match *fields.as_slice() {
        // Excel's line `sep=;` names the delimiter.
        [] | ["sep="] => return Ok(()),
        // `--export` prints such lines among its rows, as Kafka's tool does.
        [remark] if remark.starts_with("Warn: ") => return Ok(()),
        [topic, partition, offset] => (only, topic, partition, offset),
        [group, topic, partition, offset] => (Some(unguarded(group)), topic, partition, offset),
        _ => return Err(Fault::Form(quoted(written))),
    };
    let mut titles = fields.iter().rev().zip(HEADER.iter().rev());
    if titles.all(|(field, title)| field.trim().eq_ignore_ascii_case(title)) {
        return Ok(());
    }
    let topic = unguarded(topic.trim());
    // A wrong delimiter splits a number such as 1,200,000, and leaves the real one in the topic.
    if topic.is_empty() || topic.contains([',', ';', '\t']) {
        return Err(Fault::Form(quoted(written)));
    }
    let index = partition.trim().parse().ok().filter(|it| 0 <= *it);
    let index = index.ok_or_else(|| Fault::Partition {
        value: quoted(partition),
        row: quoted(written),
    })?;
    let offset = offset
        .trim()
        .parse()
        .map_err(|_| Fault::Offset(quoted(offset)))?;
    let group = group.ok_or_else(|| Fault::NoGroup(quoted(written)))?;
    let plan = plans.entry(group.to_owned()).or_default();
    match plan.insert(TopicPartition::new(topic, index), offset) {
        Some(_) => Err(Fault::Twice(quoted(&format!("{topic}-{index}")))),
        None => Ok(()),
    }
}

/// A value of the file, for a message.
pub(crate) fn quoted(value: &str) -> String {
    format!("\"{}\"", Excerpt(value.trim_matches(['\r', '\n'])))
}

/// The content of a file. `with_group` adds the group column.
pub(crate) fn format(plans: &Plans, with_group: bool) -> Vec<u8> {
    const IN_MEMORY: &str = "rows of one length can always be written to memory";
    let mut writer = Writer::from_writer(Vec::new());
    for (group, plan) in plans {
        for (TopicPartition { topic, partition }, offset) in plan {
            let group = with_group.then(|| guarded(group));
            let position = [guarded(topic), partition.to_string(), offset.to_string()];
            let row = group.into_iter().chain(position);
            writer.write_record(row).expect(IN_MEMORY);
        }
    }
    writer.into_inner().expect(IN_MEMORY)
}

/// Looks past apostrophes, so that the names `=x` and `'=x` stay different in a file.
fn needs_guard(name: &str) -> bool {
    name.trim_start_matches(['\'', ' '])
        .starts_with(UNSAFE_STARTS)
}

fn guarded(name: &str) -> String {
    let guard = if needs_guard(name) { "'" } else { "" };
    format!("{guard}{name}")
}

fn unguarded(field: &str) -> &str {
    let name = field.strip_prefix('\'');
    name.filter(|name| needs_guard(name)).unwrap_or(field)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn plans(of: &[(&str, &str, i32, i64)]) -> Plans {
        let mut plans = Plans::new();
        for &(group, topic, partition, offset) in of {
            let plan = plans.entry(group.to_owned()).or_default();
            plan.insert(TopicPartition::new(topic, partition), offset);
        }
        plans
    }

    fn written(plans: &Plans, with_group: bool) -> String {
        String::from_utf8(format(plans, with_group)).unwrap()
    }

    #[test]
    fn what_was_written_is_read_again_with_groups_or_without() {
        let several = plans(&[("a", "t", 0, 3), ("a", "t", 1, 4), ("a,\"b\"", "u", 0, 0)]);
        let text = written(&several, true);
        assert_eq!(text, "a,t,0,3\na,t,1,4\n\"a,\"\"b\"\"\",u,0,0\n");
        assert_eq!(parse(&text, None), Ok(several));
        assert_eq!(
            parse("\nWarn: Partition 2 is empty.\n", None),
            Ok(Plans::new())
        );
        let one = plans(&[("g", "t", 0, 3)]);
        assert_eq!(written(&one, false), "t,0,3\n");
        assert_eq!(parse("t,0,3\n", Some("g")), Ok(one));
    }

    #[test]
    fn every_name_of_a_group_comes_back() {
        let names = "|a\nb|a\rb|\r\n| a |a;b|a\\\"|'|'a|=a|'=a|''=a| =a|\ta|\u{feff}a|\0|group";
        for name in names.split('|') {
            let plans = plans(&[(name, "-t", 0, 1)]);
            assert_eq!(parse(&written(&plans, true), None), Ok(plans), "{name:?}");
        }
    }

    #[test]
    fn a_formula_stays_text_in_a_spreadsheet() {
        for name in ["=1+1", "+1", "-1", "@a"] {
            let plans = plans(&[(name, "t", 0, 1)]);
            assert_eq!(written(&plans, true), format!("'{name},t,0,1\n"));
            // Kafka's tool writes no apostrophe.
            assert_eq!(parse(&format!("{name},t,0,1"), None), Ok(plans));
        }
    }

    #[test]
    fn a_file_may_come_from_any_editor_or_spreadsheet() {
        let expected = plans(&[("g", "t", 0, -4), ("g", "t", 1, 5)]);
        for text in [
            "t, 0, -4\r\n\r\ng,t,1,5\n\n",
            "t,0,-4\rt,1,5\r",
            "sep=;\nt;0;-4;\ng;t;1;5;;",
            "Topic;Partition;Offset\nt;0;-4\n;;\n\"t\";\"1\";\"5\"",
            "GROUP\tTOPIC\tPARTITION\tOFFSET\ng\tt\t0\t-4\ng\tt\t1\t5",
        ] {
            assert_eq!(parse(text, Some("g")).as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn an_error_names_its_line_and_its_value() {
        for (text, line, cause) in [
            ("t,0,1\n\nt,0", 3, r#"found "t,0""#),
            ("t,0,1\r\n\r\nt,0\r\n", 3, r#"found "t,0""#),
            ("t;0;1\rt;0", 2, r#"found "t;0""#),
            ("t|0|1", 1, r#"found "t|0|1""#),
            ("\"a\nb\",t,0,1\nt,x,1", 3, r#"partition "x""#),
            ("t,-1,1", 1, r#"partition "-1""#),
            ("t,0,1.2E+11", 1, r#"offset "1.2E+11""#),
            ("t;0;1,2E+11", 1, r#"offset "1,2E+11""#),
            ("t\t0\t1,200,000", 1, r#"offset "1,200,000""#),
            ("t,0,\u{1b}", 1, r#"offset "\u{1b}""#),
            (",0,1", 1, r#"found ",0,1""#),
            ("t,0,", 1, r#"found "t,0,""#),
            ("g,t,0,", 1, r#"partition "t" in "g,t,0,""#),
            ("g,t,0,1,2", 1, r#"found "g,t,0,1,2""#),
            ("\"g,t,0,1", 1, r#"found ""g,t,0,1""#),
            ("topic,offset,partition\nt,0,1", 1, r#"partition "offset""#),
            ("t,0,1\nt,0,2", 2, r#"partition "t-0""#),
        ] {
            let error = parse(text, Some("g")).unwrap_err();
            assert_eq!(error.line, line, "{text}");
            assert!(error.to_string().contains(cause), "{text}: {error}");
        }
        let fault = parse("t,0,1", None).unwrap_err().fault;
        assert_eq!(fault, Fault::NoGroup(quoted("t,0,1")));
        let huge = parse(&"x".repeat(10_000), None).unwrap_err();
        assert!(huge.to_string().len() < 400);
    }
}
