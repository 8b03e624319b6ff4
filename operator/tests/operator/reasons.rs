//! The manual has every reason that the source gives, and no other.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// The code before a reason. The reason is the next text in quotes.
const MARKS: [&str; 21] = [
    "reason: ",
    "temporary(",
    "permanent(",
    "missing(",
    "underway(",
    "done(",
    "silent(",
    "Warning::new(",
    "Finding::new(",
    "finding(",
    "obstacle(",
    "held(",
    "findings.wait(",
    "stalled(",
    "state(",
    "tell(",
    "warn(",
    "warn_about(",
    "warnings.push(",
    "ShownAs(",
    ": &str =",
];

/// Words of Kubernetes that stand in such places.
const FOREIGN: [&str; 2] = ["NodeNotReady", "Unschedulable"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// All files below a path, without their tests.
fn text(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .map(|it| text(&it.expect("an entry").path()))
            .collect();
    }
    if path.to_string_lossy().ends_with("_tests.rs") {
        return String::new();
    }
    let text = fs::read_to_string(path).expect("a text file");
    let tests = text.find("\n#[cfg(test)]\nmod tests {");
    text[..tests.unwrap_or(text.len())].to_owned()
}

fn is_reason(word: &&str) -> bool {
    word.starts_with(char::is_uppercase)
        && word.contains(char::is_lowercase)
        && word.chars().all(char::is_alphabetic)
}

fn reasons(source: &str) -> BTreeSet<&str> {
    let after = MARKS.iter().flat_map(|mark| source.split(mark).skip(1));
    let words = after.filter_map(|code| code.split([';', '}']).next()?.split('"').nth(1));
    words
        .filter(is_reason)
        .filter(|it| !FOREIGN.contains(it))
        .collect()
}

#[test]
fn the_manual_has_every_reason() {
    let manual = text(&root().join("docs/reference/status.md"));
    for folder in [
        "cluster",
        "topic",
        "user",
        "mirror",
        "connect",
        "connector",
        "run",
    ] {
        let source = text(&root().join("operator/src").join(folder));
        let mut missing = reasons(&source);
        assert!(!missing.is_empty(), "no reason was found in {folder}");
        missing.retain(|reason| !manual.contains(&format!("`{reason}`")));
        assert!(missing.is_empty(), "status.md lacks {missing:?}");
    }
}

#[test]
fn the_source_has_every_reason_of_the_manual() {
    let source = text(&root().join("operator/src"));
    let manual = text(&root().join("docs/reference/status.md"));
    let rows = manual.lines().filter_map(|line| line.strip_prefix('|'));
    let words = rows.filter_map(|row| row.split('|').next());
    let words = words.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let stale = words
        .filter(is_reason)
        .filter(|it| !source.contains(&format!("\"{it}\"")));
    assert_eq!(stale.collect::<Vec<_>>(), Vec::<&str>::new());
}
