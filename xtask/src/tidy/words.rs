//! Words that must not be committed: leftovers of work in progress, and paths that exist on one
//! machine only.

use super::{File, Findings};

/// Banned words and their remedies. The words are split, so that this file passes the check.
const BANNED: &[(&str, &str)] = &[
    (
        concat!("FIX", "ME"),
        "repair it, or describe it in an issue",
    ),
    (concat!("XX", "X"), "repair it, or describe it in an issue"),
    (concat!("todo", "!("), "write it"),
    (concat!("unimplemented", "!("), "write it"),
    (concat!("dbg", "!("), "remove it"),
    (concat!("/ro", "ot/"), "remove this machine-specific path"),
    (concat!("/wo", "rk/"), "remove this machine-specific path"),
    (concat!("#[ign", "ore"), "make the test run, or remove it"),
];

pub(super) fn check(file: &File, findings: &mut Findings) {
    if file.path.ends_with(".lock") {
        return;
    }
    for (number, line) in file.text.lines().enumerate() {
        for (word, remedy) in BANNED.iter().filter(|(word, _)| has_word(line, word)) {
            findings.add(file, number, format!("{word}: {remedy}"));
        }
        // An empty context line in a patch is a single space.
        if line.ends_with([' ', '\t']) && !file.path.ends_with(".patch") {
            findings.add(file, number, "white space at the end of the line");
        }
    }
}

/// Whether the line contains the word on its own, not inside another word.
fn has_word(line: &str, word: &str) -> bool {
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        let inside = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
        let path_or_call = !word.ends_with(|c: char| c.is_ascii_alphanumeric());
        !inside(before) && (path_or_call || !inside(after))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_count() {
        let word = concat!("XX", "X");
        assert!(has_word(&format!("// {word}: later"), word));
        assert!(!has_word(&format!("\\u{word}X"), word));
        assert!(has_word(
            concat!("let a = db", "g!(b);"),
            concat!("db", "g!(")
        ));
    }
}
