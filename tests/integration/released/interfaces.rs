//! Released interfaces neither disappear nor change: each line of the lists in `tests/released` is
//! still true. The README there describes the lists.

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use odradek_tests::{
    broker::{self, Broker},
    http, program,
};
use serde_json::Value;

use crate::{
    bucket::{Bucket, wait_for_backup},
    cli::said,
};

/// With this variable the tests add the interfaces of today to the lists.
const RELEASE: &str = "ODRADEK_RELEASE";

pub(crate) type Facts = BTreeSet<String>;

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

pub(crate) fn read(path: &str) -> String {
    fs::read_to_string(in_repository(path)).unwrap()
}

pub(crate) fn released(list: &str) -> Facts {
    let text = read(&format!("tests/released/{list}"));
    let facts: Facts = text.lines().skip(1).map(str::to_owned).collect();
    assert!(!facts.is_empty(), "{list}");
    facts
}

pub(crate) fn assert_kept(list: &str, today: &Facts) {
    let mut facts = released(list);
    let lost: Vec<_> = facts.difference(today).collect();
    assert!(
        lost.is_empty(),
        "these lines of tests/released/{list} are no longer true. Keep the released interface \
         beside the new one: {lost:#?}"
    );
    if env::var_os(RELEASE).is_some() {
        facts.extend(today.iter().cloned());
        let path = format!("tests/released/{list}");
        let text = read(&path);
        let title = text.lines().take(1);
        let lines: Vec<_> = title.chain(facts.iter().map(String::as_str)).collect();
        fs::write(in_repository(&path), lines.join("\n") + "\n").unwrap();
    }
}

/// Asks the parser, because the help does not show aliases and deprecated flags. `--help` keeps the
/// program from starting. It comes twice, because a few flags take it as their value.
fn flag_today(program: &Path, command: &str) -> Option<String> {
    let output = Command::new(program)
        .args(command.split(' ').skip(1))
        .args(["--help", "--help"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    let says = |phrases: [&str; 2]| phrases.iter().any(|it| complaint.contains(it));
    if says(["value is required", "values required"]) {
        return Some(format!("{command} VALUE"));
    }
    let is_known = if command.contains(" -") {
        !says(["not a recognized option", "unexpected argument"])
    } else {
        output.status.success()
    };
    is_known.then(|| command.to_owned())
}

#[test]
fn released_commands_and_flags_are_known() {
    let (operator, plugin) = (program::operator(), program::plugin());
    let ask = |line: &str| {
        let program = match line.split(' ').next() {
            Some("odradek-broker") => broker::binary(),
            Some("odradek-operator") => operator.as_path(),
            Some("kubectl-odradek") => plugin.as_path(),
            _ => program::cli(),
        };
        flag_today(program, line.trim_end_matches(" VALUE"))
    };
    for name in ["odradek topics", "odradek-broker", "odradek-operator run"] {
        assert_eq!(ask(&format!("{name} --no-such-flag")), None, "{name}");
    }
    let lines = released("flags.txt");
    assert_kept(
        "flags.txt",
        &lines.iter().filter_map(|it| ask(it)).collect(),
    );
}

/// The cells of the table rows that begin with a name. Other tests keep the generated pages equal
/// to the code.
fn rows(page: &str) -> impl Iterator<Item = Vec<&str>> {
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
    rows.map(|row| row.split(" | ").collect())
}

fn in_backticks(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

#[test]
fn released_keys_keep_their_effect_type_and_default() {
    let mut today = Facts::new();
    for section in read("docs/reference/configuration.md").split("\n## ") {
        if section.starts_with("Keys that are refused") {
            continue;
        }
        if section.starts_with("Keys without effect") {
            let lists = section.lines().filter(|line| line.starts_with('`'));
            today.extend(lists.flat_map(in_backticks).map(str::to_owned));
        }
        for row in rows(section) {
            let name = row[0].trim_end_matches('`');
            if section.starts_with("Topic configuration") {
                today.insert(format!("{name} topic"));
            } else if let [_, kind, default, _, ..] = row[..] {
                let kind = kind.split(',').next().unwrap();
                let running = default.strip_suffix("; *running*");
                today.insert(name.to_owned());
                today.insert(format!("{name} type {kind}"));
                today.insert(format!("{name} default {}", running.unwrap_or(default)));
                today.extend(running.map(|_| format!("{name} running")));
            }
        }
    }
    assert_kept("keys.txt", &today);
}

#[test]
fn released_metrics_keep_their_type_and_labels() {
    let mut today = Facts::new();
    for row in rows(&read("docs/reference/metrics.md")) {
        let name = row[0].trim_end_matches('`');
        today.insert(format!("{name} {}", row[1]));
        today.extend(in_backticks(row[2]).map(|label| format!("{name} label {label}")));
    }
    assert_kept("metrics.txt", &today);
}

/// A field that is null may have any type.
fn describe_json(path: &str, value: &Value, facts: &mut Facts) {
    facts.insert(path.to_owned());
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(elements) => {
            for element in elements {
                describe_json(&format!("{path}[]"), element, facts);
            }
            "array"
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                describe_json(&format!("{path}.{name}"), field, facts);
            }
            "object"
        }
    };
    facts.insert(format!("{path} {kind}"));
}

#[test]
fn released_routes_answer_with_their_fields() {
    let bucket = Bucket::new();
    let broker = Broker::start_with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", "1"),
        ("tier.url", &bucket.url()),
        ("tier.backup.interval.ms", "100"),
    ]);
    for command in [
        "topics --create --topic plain",
        "console-producer --topic plain",
        "console-consumer --topic plain --group readers --from-beginning --max-messages 1",
    ] {
        let (code, _, error) = said(&broker, command, "one\n");
        assert_eq!(code, 0, "{command}: {error}");
    }
    wait_for_backup(&broker);
    let lines = released("routes.txt");
    let requests = lines.iter().map(|line| line.split(' ').take(2).collect());
    let mut today = Facts::new();
    for request in requests.collect::<BTreeSet<Vec<_>>>() {
        let answer = match request[0] {
            "GET" => http::get(broker.admin_port(), request[1]),
            _ => http::post(broker.admin_port(), request[1]),
        };
        let (request, (status, body)) = (request.join(" "), answer.unwrap());
        today.insert(format!("{request} {status}"));
        if let Ok(json) = serde_json::from_str::<Value>(&body) {
            describe_json(&format!("{request} $"), &json, &mut today);
        }
    }
    assert_kept("routes.txt", &today);
}

#[test]
fn released_pages_of_the_console_keep_their_paths() {
    let routes = odradek_console::routes::ROUTES.iter();
    assert_kept(
        "console.txt",
        &routes.map(|it| it.path.to_owned()).collect(),
    );
}
