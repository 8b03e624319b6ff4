//! Functions must fit on a screen. A list exempts the functions that were longer before this rule.
//! That list may only get shorter.

use super::{File, Findings, syntax::Syntax};

const LINES_MAX: usize = 90;
/// For the functions of [`LONG`]. Matches with an arm for each API grow with the APIs.
const LONG_LINES_MAX: usize = 130;

/// File and name of the functions that are still too long. Add none: split the function instead.
const LONG: &[(&str, &str)] = &[
    ("broker/src/api/mod.rs", "answer"),
    ("broker/src/metadata/decision.rs", "decide"),
    ("broker/src/telemetry/metrics.rs", "new"),
    (
        "tests/integration/broker/versions.rs",
        "what_is_advertised_is_answered_in_every_version",
    ),
];

pub(super) fn check(sources: &[(&File, Syntax)], findings: &mut Findings) {
    check_with(LONG, sources, findings);
}

fn check_with(long: &[(&str, &str)], sources: &[(&File, Syntax)], findings: &mut Findings) {
    let mut still_long = Vec::new();
    for (file, syntax) in sources {
        for function in syntax.functions.iter().filter(|f| LINES_MAX < f.lines) {
            let key = (file.path.as_str(), function.name.as_str());
            let lines_max = if long.contains(&key) {
                still_long.push(key);
                LONG_LINES_MAX
            } else {
                LINES_MAX
            };
            if lines_max < function.lines {
                let name = &function.name;
                let lines = function.lines;
                let what = format!("{name} has {lines} lines; the maximum is {lines_max}");
                findings.add(file, function.line - 1, what);
            }
        }
    }
    for (path, name) in long.iter().filter(|key| !still_long.contains(key)) {
        findings.add_whole(format!(
            "{path}: {name} is not long any more: remove it from xtask/src/tidy/functions.rs"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::{super::syntax, *};

    fn findings(long: &[(&str, &str)], lines: usize) -> Vec<String> {
        let file = File {
            path: "a.rs".to_owned(),
            text: format!("fn f() {{\n{}}}\n", "    x();\n".repeat(lines - 2)),
        };
        let syntax = syntax::read(&file.text).expect("the text is Rust");
        let mut findings = Findings::default();
        check_with(long, &[(&file, syntax)], &mut findings);
        findings.0
    }

    #[test]
    fn long_functions_are_found_with_their_first_line() {
        assert_eq!(findings(&[], 90), [""; 0]);
        assert_eq!(
            findings(&[], 91),
            ["a.rs:1: f has 91 lines; the maximum is 90"]
        );
    }

    #[test]
    fn the_list_can_only_get_shorter() {
        let long = [("a.rs", "f")];
        assert_eq!(findings(&long, 130), [""; 0]);
        assert_eq!(findings(&long, 131).len(), 1);
        assert_eq!(findings(&long, 90).len(), 1, "remove it from the list");
    }
}
