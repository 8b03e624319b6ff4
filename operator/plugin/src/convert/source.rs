//! One resource of Strimzi, and the record of the fields that were read.
//!
//! **Invariant:** a mapping gets each value from a [`Field`], which marks it. [`Source::findings`]
//! reports all unmarked fields, so a field that no mapping knows cannot vanish.

use std::{cell::RefCell, collections::BTreeSet, fmt};

use serde_json::Value;

/// The fate of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Dropped,
    /// The field is mapped, but works differently.
    Note,
    /// The conversion fails.
    Refused,
}

/// One line of the report.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Finding {
    pub(super) verdict: Severity,
    place: String,
    reason: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Severity::Dropped => "dropped",
            Severity::Note => "note",
            Severity::Refused => "refused",
        };
        // People copy commands from the report, so a manifest must not add lines to it.
        let line = format!("{verdict}: {}: {}", self.place, self.reason);
        f.write_str(&line.replace('\n', " "))
    }
}

/// A resource of Strimzi.
#[derive(Debug, Default)]
pub(super) struct Source {
    document: Value,
    /// The paths that are mapped or reported, with all that they contain.
    settled: RefCell<BTreeSet<String>>,
    /// The paths of the maps and lists that a mapping has looked into.
    opened: RefCell<BTreeSet<String>>,
    /// The paths below which an unknown field is dropped. Anywhere else it is refused.
    harmless: RefCell<BTreeSet<String>>,
    findings: RefCell<BTreeSet<Finding>>,
}

impl Source {
    pub(super) fn new(document: Value) -> Self {
        Self {
            document,
            ..Self::default()
        }
    }

    pub(super) fn kind(&self) -> &str {
        self.document["kind"].as_str().unwrap_or_default()
    }

    pub(super) fn name(&self) -> &str {
        self.document["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        let namespace = self.document["metadata"]["namespace"].as_str();
        namespace.filter(|it| !it.is_empty())
    }

    pub(super) fn root(&self) -> Field<'_> {
        Field {
            source: self,
            path: String::new(),
            value: &self.document,
        }
    }

    pub(super) fn is_refused(&self) -> bool {
        let findings = self.findings.borrow();
        findings.iter().any(|it| it.verdict == Severity::Refused)
    }

    /// The findings of the mappings, and one for each field that they have not read.
    pub(super) fn findings(&self) -> BTreeSet<Finding> {
        self.root().report_unread(false);
        self.findings.take()
    }
}

/// A place in a resource, which may be unset. Reading a value of the wrong type refuses it.
#[derive(Debug, Clone)]
pub(super) struct Field<'a> {
    source: &'a Source,
    path: String,
    value: &'a Value,
}

impl<'a> Field<'a> {
    /// The namespace of its resource.
    pub(super) fn namespace(&self) -> Option<&'a str> {
        self.source.namespace()
    }

    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    pub(super) fn get(&self, key: &str) -> Self {
        self.open(self.value.is_object(), "a map");
        let path = if key.is_empty() || !key.chars().all(char::is_alphanumeric) {
            format!("{}[{key:?}]", self.path)
        } else {
            format!("{}.{key}", self.path)
        };
        Self {
            source: self.source,
            path,
            value: &self.value[key],
        }
    }

    /// The field at a path such as `spec.kafka`.
    pub(super) fn at(&self, path: &str) -> Self {
        path.split('.')
            .fold(self.clone(), |field, key| field.get(key))
    }

    pub(super) fn entries(&self) -> Vec<(&'a str, Self)> {
        self.open(self.value.is_object(), "a map");
        let entries = self.value.as_object().into_iter().flatten();
        let set = entries.filter(|(_, value)| !value.is_null());
        set.map(|(key, _)| (key.as_str(), self.get(key))).collect()
    }

    pub(super) fn items(&self) -> Vec<Self> {
        self.open(self.value.is_array(), "a list");
        let items = self.value.as_array().into_iter().flatten().enumerate();
        let field = |(at, value)| Self {
            source: self.source,
            path: format!("{}[{at}]", self.path),
            value,
        };
        items.map(field).filter(Self::is_set).collect()
    }

    /// This field if it is set, and otherwise the inherited one.
    pub(super) fn or(self, inherited: Self) -> Self {
        if self.is_set() { self } else { inherited }
    }

    pub(super) fn required(self) -> Self {
        if !self.is_set() {
            self.report(Severity::Refused, "this field is required");
        }
        self
    }

    /// Allows dropping the unknown fields inside, because they protect no client and no record.
    pub(super) fn harmless(self) -> Self {
        self.source.harmless.borrow_mut().insert(self.path.clone());
        self
    }

    /// The whole value, for a field that we have in the same form.
    pub(super) fn take(&self) -> Value {
        self.settle();
        self.value.clone()
    }

    pub(super) fn text(&self) -> Option<String> {
        self.read("a text", |value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
            _ => None,
        })
    }

    pub(super) fn texts(&self) -> Vec<String> {
        self.items().iter().filter_map(Self::text).collect()
    }

    pub(super) fn count(&self) -> Option<usize> {
        self.read("a whole number, 0 or more", |value| {
            let number = value.as_u64().or_else(|| value.as_str()?.parse().ok());
            number?.try_into().ok()
        })
    }

    /// Also reads the booleans of YAML 1.1, as `kubectl` does.
    pub(super) fn flag(&self) -> Option<bool> {
        self.read("true or false", |value| {
            match value.as_str().map(str::to_lowercase).as_deref() {
                Some("true" | "yes" | "y" | "on") => Some(true),
                Some("false" | "no" | "n" | "off") => Some(false),
                _ => value.as_bool(),
            }
        })
    }

    /// Translates one of Strimzi's words, and refuses all others.
    pub(super) fn choice<T: Copy>(&self, choices: &[(&str, T)]) -> Option<T> {
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        self.read(&words.join(" or "), |value| {
            let found = choices.iter().find(|(word, _)| value == word);
            found.map(|(_, meaning)| *meaning)
        })
    }

    /// Marks a field that the result fulfils without a counterpart.
    pub(super) fn settle(&self) {
        self.source.settled.borrow_mut().insert(self.path.clone());
    }

    /// Lists the field as dropped, if it is set.
    pub(super) fn discard(&self, reason: &str) {
        if self.is_set() {
            self.settle();
            self.report(Severity::Dropped, reason);
        }
    }

    /// Fails the conversion, if the field is set.
    pub(super) fn refuse(&self, remedy: &str) {
        if self.is_set() {
            self.settle();
            self.report(Severity::Refused, remedy);
        }
    }

    pub(super) fn note(&self, text: &str) {
        self.report(Severity::Note, text);
    }

    fn open(&self, fits: bool, expected: &str) {
        self.source.opened.borrow_mut().insert(self.path.clone());
        if !fits {
            self.refuse(&format!("it must be {expected}"));
        }
    }

    fn read<T>(&self, expected: &str, parse: impl Fn(&Value) -> Option<T>) -> Option<T> {
        self.settle();
        let parsed = parse(self.value);
        if parsed.is_none() {
            self.refuse(&format!("it must be {expected}"));
        }
        parsed
    }

    fn report(&self, verdict: Severity, reason: &str) {
        let source = self.source;
        let path = self.path.trim_start_matches('.');
        let place = format!("{}/{} {path}", source.kind(), source.name());
        source.findings.borrow_mut().insert(Finding {
            verdict,
            place: place.trim_end().to_owned(),
            reason: reason.to_owned(),
        });
    }

    fn report_unread(&self, is_harmless: bool) {
        let is_in = |paths: &RefCell<BTreeSet<String>>| paths.borrow().contains(&self.path);
        if is_in(&self.source.settled) {
            return;
        }
        let is_harmless = is_harmless || is_in(&self.source.harmless);
        if is_in(&self.source.opened) {
            let children = match self.value {
                Value::Array(_) => self.items(),
                _ => self.entries().into_iter().map(|(_, it)| it).collect(),
            };
            for child in children {
                child.report_unread(is_harmless);
            }
        } else if is_harmless {
            self.discard("it has no counterpart");
        } else {
            self.refuse(
                "it has no counterpart, and may protect clients or records: correct its name or \
                 indentation, or remove it",
            );
        }
    }
}

/// Sets a field of the result, unless the value is empty.
pub(super) fn put(object: &mut Value, key: &str, value: impl Into<Value>) {
    match value.into() {
        Value::Null => {}
        Value::String(text) if text.is_empty() => {}
        Value::Array(items) if items.is_empty() => {}
        Value::Object(entries) if entries.is_empty() => {}
        value => object[key] = value,
    }
}

/// Copies fields that have the same name and form in our resources.
pub(super) fn copy(object: &mut Value, from: &Field<'_>, keys: &[&str]) {
    for key in keys {
        put(object, key, from.get(key).take());
    }
}
