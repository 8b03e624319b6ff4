//! Writes the reference of the metrics from their declarations in the source.
//!
//! A scrape cannot replace the source: a metric with labels is missing there until its first event.
//! An integration test compares a real scrape with the page, and so notices a new way to declare
//! a metric.

use std::collections::BTreeMap;

use anyhow::Context;
use regex::Regex;

use crate::{
    markdown::{head, row},
    workspace,
};

const HEAD: &str = "\
# Metrics

<!-- Written by `cargo xtask docs` from the source of the programs. Do not edit by hand. -->

A broker serves `/metrics` on its admin port, and the operator on port 8080:

    curl 127.0.0.1:9644/metrics

Names that begin with `kafka_` are the names that Apache Kafka has with the usual JMX exporter
rules. A metric with labels appears after its first event. A histogram has the series `_bucket`,
`_sum` and `_count`.

Only a broker with a [bucket](../operations/tiering.md) has the metrics `odradek_tier_*`. It has
`odradek_backup_*` unless it is a test restore or has `tier.backup.enable=false`.
";

/// A call that gets the name of a metric, then its description, and then maybe more arguments.
const DECLARATION: &str = r#"(?xs)
    (?: (?<variable>\w+) : \s (?: add \s* | [^:=\n]* = \s* Adder\(\w+\) ) )?
    (?<call> Gauge \s \{ \s* name: | encode_gauge\( [^";]*?
           | \. (?: metric | histogram | register | register_with_unit | encode_descriptor ) \( )
    \s* "(?<name>\w+)", \s* (?: help: \s )? (?<help> "(?:[^"\\]|\\.)*" | help )
    (?: , \s* (?<unit> None | unit | Unit::\w+ ) )?
    (?: , \s* (?: \w+\. )?? (?<metric> \w+ | MetricType::\w+ )
        (?: \.clone\(\) | \.metric_type\(\) )? ,? \s* \) )?
"#;

/// A file that declares a metric has one of these words.
const WORDS: [&str; 3] = ["Gauge", "encode_", "registry"];

#[derive(Debug, PartialEq, Eq)]
struct Metric {
    /// The type in Prometheus' text format.
    kind: &'static str,
    labels: Vec<String>,
    help: String,
}

pub(super) fn page() -> anyhow::Result<String> {
    let files = workspace::files()?;
    let declaration = Regex::new(DECLARATION)?;
    let mut page = HEAD.to_owned();
    for (title, folder) in [("Broker", "broker/src/"), ("Operator", "operator/src/")] {
        let mut metrics = BTreeMap::new();
        let is_source = |path: &&String| path.starts_with(folder) && !path.contains("tests");
        for path in files.iter().filter(is_source) {
            let source = workspace::read(path)?;
            let found = declared(&declaration, &source);
            metrics.extend(found.with_context(|| format!("read the metrics of {path}"))?);
        }
        page.extend(["\n## ", title, "\n\n"]);
        page += &head(&["Metric", "Type", "Labels", "Meaning"]);
        for (name, Metric { kind, labels, help }) in metrics {
            let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
            page += &row(&[&format!("`{name}`"), kind, &labels.join(", "), &help]);
        }
    }
    Ok(page)
}

/// The metrics of one file, by the names that a scrape shows.
fn declared(declaration: &Regex, source: &str) -> anyhow::Result<BTreeMap<String, Metric>> {
    let source = source.split("#[cfg(test)]\nmod tests {").next();
    let source = source.unwrap_or_default();
    let mut metrics = BTreeMap::new();
    // A debug build searches slowly, and most files have no metrics.
    if !WORDS.iter().any(|word| source.contains(word)) {
        return Ok(metrics);
    }
    for found in declaration.captures_iter(source) {
        let (before, after) = source.split_at(found.get_match().start());
        let argument = |name| found.name(name).map(|it| value_of(it.as_str(), before));
        let name = &found["name"];
        let call = &found["call"];
        let variable = found.name("variable").or_else(|| found.name("metric"));
        let rust_type = match variable.map(|it| it.as_str()) {
            _ if call.starts_with("Gauge") || call.starts_with("encode_gauge") => Some("Gauge"),
            Some(kind) if kind.starts_with("MetricType::") => Some(kind),
            Some(variable) => type_of(variable, source),
            None => None,
        };
        let rust_type = rust_type.with_context(|| format!("find the type of {name}"))?;
        let (kind, suffix) = match rust_type {
            it if it.contains("Counter") => ("counter", "_total"),
            it if it.contains("Histogram") => ("histogram", ""),
            it if it.contains("Info") => ("gauge", "_info"),
            _ => ("gauge", ""),
        };
        let prefix = all(r#"with_prefix\("(\w+)""#, source).pop();
        let prefix = prefix.map_or_default(|it| format!("{it}_"));
        let unit = all(r"Unit::(\w+)", argument("unit").unwrap_or_default()).pop();
        let unit = unit.map_or_default(|it| format!("_{it}"));
        let name = format!("{prefix}{name}{}{suffix}", unit.to_lowercase());
        let help = argument("help").unwrap_or_default().trim_matches('"');
        let metric = Metric {
            kind,
            labels: labels(rust_type, source, after)
                .with_context(|| format!("find labels of {name}"))?,
            help: help.replace("\\\n", ""),
        };
        metrics.insert(name, metric);
    }
    Ok(metrics)
}

/// The expression of the last `let` for this argument, or else the argument itself.
fn value_of<'a>(argument: &'a str, before: &'a str) -> &'a str {
    let bound = before.rsplit_once(&format!("let {argument} = "));
    let value = bound.and_then(|(_, rest)| rest.split_once(";\n"));
    value.map_or(argument, |(value, _)| value)
}

/// The type or the constructor in the first declaration of a field or a variable.
fn type_of<'a>(variable: &str, source: &'a str) -> Option<&'a str> {
    let pattern = format!(r"\b{variable}(?:: | = )(.*(?:Counter|Gauge|Histogram|Info).*)");
    all(&pattern, source).first().copied()
}

/// Labels are the fields of a struct, or an array of pairs in a variable `labels`: the first one
/// `after` the declaration, or else the first one of the file, with the length of the type.
fn labels(rust_type: &str, source: &str, after: &str) -> Option<Vec<String>> {
    const PAIR: &str = r#"\("(\w+)", "#;
    let has_labels = rust_type.contains("Family") || rust_type.starts_with("MetricType::");
    let set = all(r"Family(?:::)?<(\w+)", rust_type).pop();
    let fields = set.and_then(|set| all(&format!(r"struct {set} \{{([^}}]*)"), source).pop());
    let names = match fields {
        Some(fields) => all(r"(?m)^ +(\w+): ", fields),
        None if has_labels => {
            let arrays = [after, source].map(|text| all(r"let labels = \[([^;]*)", text));
            let length = all(r"; (\d+)\]", rust_type).pop();
            let mut sets = arrays.into_iter().flatten().map(|it| all(PAIR, it));
            sets.find(|set| length.is_none_or(|it| it.parse() == Ok(set.len())))?
        }
        None if rust_type.contains("Info") => all(PAIR, rust_type),
        None => Vec::new(),
    };
    Some(names.into_iter().map(str::to_owned).collect())
}

/// The first group of each match.
fn all<'a>(pattern: &str, text: &'a str) -> Vec<&'a str> {
    let pattern = Regex::new(pattern).expect("the patterns of this file are valid");
    let groups = pattern.captures_iter(text).filter_map(|it| it.get(1));
    groups.map(|it| it.as_str()).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(source: &str) -> anyhow::Result<Vec<String>> {
        let metrics = declared(&Regex::new(DECLARATION)?, source)?.into_iter();
        let line = |(name, Metric { kind, labels, help })| {
            format!("{name} {kind} [{}] {help}", labels.join(" "))
        };
        Ok(metrics.map(line).collect())
    }

    #[test]
    fn names_types_and_labels_are_those_of_a_scrape() {
        let source = r#"
            struct Metrics {
                errors: Family<ErrorLabels, Counter>,
                took: Family<[(&'static str, String); 1], Histogram>,
            }
            struct ErrorLabels {
                request: &'static str,
                error: i16,
            }
            errors: add.metric("a", "Errors"),
            registry.register_with_unit("b", "Time", Unit::Seconds, self.took.clone());
            let labels = [("kind", kind)];
            fn add(registry: &mut Registry) {
                let calls: Counter = Adder(registry).metric("e", "Calls");
            }
            Gauge { name: "c", help: "Length", value: 1 }
            let help = "Files";
            encode_gauge(&mut encoder, "d", help, open)
        "#;
        let expected = [
            "a_total counter [request error] Errors",
            "b_seconds histogram [kind] Time",
            "c gauge [] Length",
            "d gauge [] Files",
            "e_total counter [] Calls",
        ];
        assert_eq!(read(source).unwrap(), expected);
    }

    #[test]
    fn a_metric_of_an_unknown_type_is_an_error() {
        let error = read(r#"registry.register("a", "Errors", errors.clone());"#).unwrap_err();
        assert_eq!(error.to_string(), "find the type of a");
    }
}
