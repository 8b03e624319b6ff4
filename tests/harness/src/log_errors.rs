//! Errors in a broker's log. ERROR means that a person must look, so a test fails on a line that it
//! does not expect.

use std::{fs, path::Path};

use anyhow::anyhow;

/// Fails if Odradek has logged an ERROR or a panic in this file. Apache Kafka's lines have another
/// format, and never match.
pub fn check_log(log: &Path) -> anyhow::Result<()> {
    let checked = check(&fs::read_to_string(log)?, &[]);
    checked.map_err(|problem| anyhow!("{}: {problem}", log.display()))
}

/// The ERROR lines, in either log format, and the lines of panics.
pub fn errors(printed: &str) -> impl Iterator<Item = &str> {
    printed.lines().filter(|line| {
        // The level follows the time.
        let is_error = line.split_whitespace().nth(1) == Some("ERROR");
        is_error || line.contains("\"level\":\"ERROR\"") || line.contains(" panicked at ")
    })
}

/// Whether one of the [`errors`] contains `text`.
pub(crate) fn has(printed: &str, text: &str) -> bool {
    errors(printed).any(|line| line.contains(text))
}

/// Fails if the log has an unexpected error, or lacks an expected one.
pub(crate) fn check(printed: &str, expected: &[String]) -> Result<(), String> {
    let is_expected = |line: &&str| expected.iter().any(|text| line.contains(text));
    let unexpected: Vec<&str> = errors(printed).filter(|line| !is_expected(line)).collect();
    if !unexpected.is_empty() {
        let lines = unexpected.join("\n");
        return Err(format!("the broker logged unexpected errors:\n{lines}"));
    }
    match expected.iter().find(|text| !has(printed, text)) {
        Some(missing) => Err(format!("the broker did not log the error {missing:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_found_in_both_formats_and_must_be_the_expected_ones() {
        let text = "2026-12-17T08:00:00.000000Z ERROR the disk is full\n\
                    2026-12-17T08:00:00.000000Z  INFO no ERROR here\n";
        let json = "{\"timestamp\":\"…\",\"level\":\"ERROR\",\"message\":\"the disk is full\"}\n";
        let panic = "thread 'io' (7) panicked at broker/src/a.rs:1:2:\n";
        let expected = ["disk is full".to_owned()];
        for printed in [text, json] {
            assert!(check(printed, &[]).is_err());
            assert_eq!(check(printed, &expected), Ok(()));
        }
        assert!(check(panic, &[]).is_err());
        assert!(check("", &expected).is_err());
        assert_eq!(check("", &[]), Ok(()));
    }
}
