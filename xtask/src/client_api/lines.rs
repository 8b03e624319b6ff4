//! The format of the list: one line for each type, and one for each function.
//!
//! The facts `a::Id struct`, `a::Id impl Copy` and `a::Id.0 i32` share the line
//! `a::Id | struct | impl Copy | .0 i32`.

use std::collections::{BTreeMap, BTreeSet};

const SEPARATOR: &str = " | ";

pub(super) fn write(facts: &BTreeSet<String>) -> String {
    let mut lines = BTreeMap::<_, String>::new();
    for fact in facts {
        let (subject, rest) = fact.split_at(subject_len(fact));
        let line = lines.entry(subject).or_insert_with(|| subject.to_owned());
        line.extend([SEPARATOR, rest.trim_start()]);
    }
    lines.into_values().map(|line| line + "\n").collect()
}

pub(super) fn read(text: &str) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for line in text.lines().filter(|it| !it.starts_with('#')) {
        let (subject, rest) = line.split_once(SEPARATOR).unwrap_or((line, ""));
        facts.extend(rest.split(SEPARATOR).map(|it| {
            let gap = if it.starts_with(['.', ':']) { "" } else { " " };
            format!("{subject}{gap}{it}")
        }));
    }
    facts
}

/// A subject ends before a field, and before a variant or a constant of a type.
fn subject_len(fact: &str) -> usize {
    let path = fact.split([' ', '.']).next().unwrap_or(fact);
    let is_capital = |it: &str| it.starts_with(char::is_uppercase);
    match path.rsplit_once("::") {
        Some((owner, name)) if is_capital(name) && owner.split("::").any(is_capital) => owner.len(),
        _ => path.len(),
    }
}
