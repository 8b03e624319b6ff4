//! Checks that each Rust file has module documentation and is small enough to read.

use super::{File, Findings};

const LINE_CHARS_MAX: usize = 100;
/// The maximum number of lines before the tests.
const FILE_LINES_MAX: usize = 600;

/// Words that stand in place of a noun at the beginning of a sentence.
const VAGUE_OPENINGS: &[&str] = &[
    "What ", "Who ", "Whoever ", "Those ", "So many ", "So long ",
];

/// Whether the line is a comment in which a sentence begins with one of [`VAGUE_OPENINGS`].
fn has_vague_opening(line: &str) -> bool {
    let Some(comment) = line.trim_start().strip_prefix("//") else {
        return false;
    };
    let mut sentences = comment.trim_start_matches(['/', '!', ' ']).split(". ");
    sentences.any(|sentence| VAGUE_OPENINGS.iter().any(|word| sentence.starts_with(word)))
}

pub(super) fn check(file: &File, findings: &mut Findings) {
    if !file.text.starts_with("//! ") && !is_test_file(file) {
        findings.add(
            file,
            0,
            "begin the file with a //! comment that states its purpose",
        );
    }
    for (number, line) in file.text.lines().enumerate() {
        if has_vague_opening(line) {
            let remedy = "begin the sentence with its subject, see CONTRIBUTING.md";
            findings.add(file, number, remedy);
        }
        if line.chars().count() > LINE_CHARS_MAX && !is_table_row(line) {
            findings.add(
                file,
                number,
                format!("longer than {LINE_CHARS_MAX} characters"),
            );
        }
    }
    if !is_test_file(file) {
        let lines = file
            .text
            .lines()
            .take_while(|line| *line != "#[cfg(test)]")
            .count();
        if lines > FILE_LINES_MAX {
            let what = format!("{lines} lines before the tests: split it by role or stage");
            findings.add(file, 0, what);
        }
    }
}

/// Test files need no module documentation: the name of the tested file explains them.
pub(super) fn is_test_file(file: &File) -> bool {
    file.path.ends_with("_tests.rs")
        || file.path.ends_with("/tests.rs")
        || file.path.contains("/tests/")
        || file.path.starts_with("tests/")
}

/// A row of a table kept in columns, or a text that cannot be broken.
fn is_table_row(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("(\"") || line.starts_with('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_names_its_subject() {
        assert!(has_vague_opening("    /// What is counted."));
        assert!(has_vague_opening("// It ends. Whoever waits is told."));
        assert!(!has_vague_opening(
            "/// Whole batches, and what follows them."
        ));
        assert!(!has_vague_opening("let text = \"What is counted.\";"));
    }

    fn check_text(path: &str, text: &str) -> Vec<String> {
        let file = File {
            path: path.to_owned(),
            text: text.to_owned(),
        };
        let mut findings = Findings::default();
        check(&file, &mut findings);
        findings.0
    }

    #[test]
    fn a_file_must_say_what_it_is_for() {
        assert_eq!(check_text("a.rs", "fn f() {}\n").len(), 1);
        assert_eq!(check_text("a.rs", "//! Adds.\nfn f() {}\n").len(), 0);
    }

    #[test]
    fn only_lines_before_the_tests_count() {
        let code = "//! A.\n".to_owned() + &"const A: u8 = 0;\n".repeat(FILE_LINES_MAX);
        assert_eq!(check_text("a.rs", &code).len(), 1);
        assert_eq!(check_text("a_tests.rs", &code).len(), 0);
        let tested = "//! A.\n#[cfg(test)]\n".to_owned() + &"// b\n".repeat(FILE_LINES_MAX);
        assert_eq!(check_text("a.rs", &tested).len(), 0);
    }

    #[test]
    fn long_rows_of_tables_are_allowed() {
        let long = "x".repeat(LINE_CHARS_MAX);
        assert_eq!(
            check_text("a.rs", &format!("//! A.\n    (\"{long}\", 1),\n")).len(),
            0
        );
        assert_eq!(check_text("a.rs", &format!("//! A.\n// {long}\n")).len(), 1);
    }
}
