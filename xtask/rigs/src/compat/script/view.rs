//! Removes the parts of an output that differ from run to run.

use std::{borrow::Cow, path::Path, sync::LazyLock};

use regex::Regex;

use super::parse::View;

/// Patterns of texts that differ in each run, and their replacements.
static CHANGING: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    [
        // Timestamps: of a log line, of the tools, and in ms since 1970 within this century.
        (r"(?m)^\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\] ", ""),
        (r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d{3}", "MOMENT"),
        (r"\b[12]\d{12}\b", "MOMENT"),
        // Ids: of members, of clusters, topics and directories.
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "MEMBER"),
        (r" [A-Za-z0-9_-]{22}( +/\d)", " MEMBER$1"),
        (r"\t[A-Za-z0-9_-]{22}\t", "\tID\t"),
        (
            r#"((?:TopicId|Cluster ID): |ClusterId: +|"directoryId": ")[A-Za-z0-9_-]{22}"#,
            "${1}ID",
        ),
        // Group names that a tool generates.
        (r"\b(console|perf)-consumer-\d{1,5}\b", "$1-consumer-N"),
    ]
    .map(|(pattern, instead)| (compile(pattern), instead))
    .into()
});

/// The lines of a Java stack trace.
static TRACE: LazyLock<Regex> = LazyLock::new(|| {
    let exception = r"(?:[a-z]+\.)+[A-Za-z.$]*(?:Exception|Error)(: .*)?";
    let below = r"\tat .*|\t\.\.\. \d+ more|Caused by: .*";
    compile(&format!(r"(?m)^(?:{below}|{exception})\n"))
});

/// The parts of a log line that are removed: its prefix, the exception class, and the logger.
static LOG: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    [
        r#"^(?:ERROR|Exception in thread "main") "#,
        r"(?:[a-z]+\.)+[A-Za-z.$]*(?:Exception|Error): ",
        r" \([A-Za-z.$-]+\)$",
    ]
    .map(compile)
    .into()
});

/// Lines that are not about the command: the hint to try KIP-848, and a client's warnings about
/// failed attempts before one succeeds.
static ASIDE: LazyLock<Regex> =
    LazyLock::new(|| compile(r"\(KIP-848\)|^(?:WARN|ERROR) \[[A-Za-z]+ clientId="));

/// Lists in hash table order, after the words that introduce them.
static HASHED: LazyLock<Regex> =
    LazyLock::new(|| compile(r"(Configs: |Valid states are: |one of these options: )(\S[^\t\n]*)"));

/// A number, with the blanks that fill its column.
static NUMBER: LazyLock<Regex> = LazyLock::new(|| compile(r"\d+(\.\d+)? *"));

/// The padding of a column whose width depends on numbers.
static BLANKS: LazyLock<Regex> = LazyLock::new(|| compile("  +"));

fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("it was tried by the tests")
}

/// The port and folder of a combination, which appear in its output.
#[derive(Debug)]
pub(super) struct Surroundings<'a> {
    /// The broker's port.
    pub(super) port: u16,
    /// The broker's log directory.
    pub(super) data: &'a Path,
}

impl Surroundings<'_> {
    /// Standard output as it is compared.
    pub(super) fn output(&self, text: &str, views: &[View]) -> String {
        let text = self.without_changing(text);
        let text = match TRACE.replace_all(&text, "") {
            Cow::Borrowed(text) => text.to_owned(),
            // A blank line follows a stack trace.
            Cow::Owned(text) => format!("{}\n", text.trim_end()),
        };
        let mut text = in_order(&text);
        for view in views {
            text = match view {
                View::Sorted => sorted(&text),
                View::Shape => shape(&text),
                View::Head => text.split_inclusive('\n').take(1).collect(),
                View::Nothing => String::new(),
            };
        }
        text
    }

    /// The first line of standard error, as it is compared.
    pub(super) fn first_error(&self, text: &str) -> String {
        let text = in_order(&self.without_changing(text));
        let mut lines = text.lines().map(str::trim_end);
        let line = lines.find(|line| !line.is_empty() && !ASIDE.is_match(line));
        let line = line.unwrap_or_default();
        let whole = LOG.iter().fold(line.to_owned(), |line, part| {
            part.replace_all(&line, "").into_owned()
        });
        whole.trim().to_owned()
    }

    fn without_changing(&self, text: &str) -> String {
        let text = text
            .replace(&self.data.display().to_string(), "DATA")
            .replace(&format!("127.0.0.1:{}", self.port), "HOST:PORT")
            .replace(&self.port.to_string(), "PORT");
        CHANGING.iter().fold(text, |text, (pattern, instead)| {
            pattern.replace_all(&text, *instead).into_owned()
        })
    }
}

/// Sorts the lists that are printed in hash table order.
fn in_order(text: &str) -> String {
    let sorted = HASHED.replace_all(text, |found: &regex::Captures<'_>| {
        let mut items: Vec<_> = found[2].split(',').map(str::trim).collect();
        items.sort_unstable();
        format!("{}{}", &found[1], items.join(","))
    });
    sorted.into_owned()
}

fn sorted(text: &str) -> String {
    let mut lines: Vec<_> = text.split_inclusive('\n').collect();
    lines.sort_unstable();
    lines.concat()
}

fn shape(text: &str) -> String {
    let text = NUMBER.replace_all(text, "N ");
    BLANKS.replace_all(&text, " ").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn here() -> Surroundings<'static> {
        Surroundings {
            port: 19092,
            data: Path::new("/somewhere/data-19092"),
        }
    }

    #[test]
    fn what_differs_each_time_is_not_compared() {
        let text = "Topic: t\tTopicId: lgrKM6sKTUqR9YF2LDy87Q\tConfigs: b=1,a=2\n\
                    CreateTime:1795323748008 console-consumer-12311 127.0.0.1:19092 \
                    /somewhere/data-19092/t-0\n\
                    console-consumer-cafe2b6e-a181-48d7-a9cb-d3e4c14dfd47\n";
        let expected = "Topic: t\tTopicId: ID\tConfigs: a=2,b=1\n\
                        CreateTime:MOMENT console-consumer-N HOST:PORT DATA/t-0\n\
                        console-consumer-MEMBER\n";
        assert_eq!(here().output(text, &[]), expected);
    }

    #[test]
    fn an_error_is_its_sentence() {
        let java = "[2026-11-22 05:00:52,070] ERROR org.apache.kafka.common.errors.\
                    TopicExistsException: Topic 't1' already exists.\n (org.apache…)\n";
        assert_eq!(here().first_error(java), "Topic 't1' already exists.");
        let logged = "WARN It is so. (org.apache.kafka.tools.OffsetsUtils)";
        assert_eq!(here().first_error(logged), "WARN It is so.");
    }

    #[test]
    fn views_are_taken_one_after_the_other() {
        let views = [View::Sorted, View::Shape];
        assert_eq!(here().output("b 1.5\na 23\n", &views), "a N \nb N \n");
        assert_eq!(here().output("b 1\na 2\n", &[View::Head]), "b 1\n");
    }
}
