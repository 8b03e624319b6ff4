//! Commits: a title `area: what changes for whom` of at most 72 characters, and a body.

use std::process::Command;

use super::Findings;
use crate::workspace;

/// The last commit before the rule.
const BEFORE_THE_RULE: &str = "b6a6bc29";
/// The last commit that may lack a body.
const BEFORE_BODIES: &str = "70fd5da10961";
const TITLE_CHARS_MAX: usize = 72;

/// Checks the commits after [`BEFORE_THE_RULE`] and returns how many there are: none where git or
/// this part of the history is missing, as in a shallow clone.
pub(super) fn check(findings: &mut Findings) -> usize {
    for id in without_body(&log_after(BEFORE_BODIES, "%h %b%x00")) {
        findings.add_whole(format!("commit {id}: add a body that says why"));
    }
    let commits = log_after(BEFORE_THE_RULE, "%h %s");
    for (id, title) in commits.lines().filter_map(|line| line.split_once(' ')) {
        if let Some(problem) = problem(title) {
            findings.add_whole(format!("commit {id}: {problem}: {title}"));
        }
    }
    commits.lines().count()
}

/// The commits after `commit`, without merges. Empty if git does not know `commit`.
fn log_after(commit: &str, format: &str) -> String {
    let mut log = Command::new("git");
    log.current_dir(workspace::root())
        .args(["log", "--no-merges"])
        .arg(format!("--format={format}"))
        .arg(format!("{commit}..HEAD"));
    workspace::output(&mut log).unwrap_or_default()
}

/// The ids of the commits without a body. `log` has an id, a body and a zero byte for each commit.
fn without_body(log: &str) -> Vec<&str> {
    let commits = log.split('\0').map(str::trim);
    commits
        .filter(|it| it.split_whitespace().count() == 1)
        .collect()
}

fn problem(title: &str) -> Option<String> {
    let is_area = |area: &str| {
        let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_/., ".contains(c);
        !area.is_empty() && area.chars().all(plain)
    };
    match title.split_once(": ") {
        Some((area, change)) if is_area(area) && !change.trim().is_empty() => {
            let length = title.chars().count();
            (TITLE_CHARS_MAX < length).then(|| {
                format!("the title has {length} characters; the maximum is {TITLE_CHARS_MAX}")
            })
        }
        _ => Some("write the title as `area: what changes for whom`".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_without_a_body_is_found() {
        let log = "a1 Why.\n\nRejected.\n\0\nb2 \0\nc3 Why.\n\0\nd4 \n\0\n";
        assert_eq!(without_body(log), ["b2", "d4"]);
        assert!(without_body("").is_empty());
    }

    #[test]
    fn a_title_names_its_area_and_is_short() {
        assert_eq!(problem("storage: recover without free space"), None);
        assert_eq!(
            problem("broker/api, client: answer in the same order"),
            None
        );
        assert!(problem("Recover without free space").is_some());
        assert!(problem("Storage: recover without free space").is_some());
        assert!(problem("storage:").is_some());
        let long = format!("storage: {}", "x".repeat(TITLE_CHARS_MAX));
        assert!(problem(&long).is_some_and(|problem| problem.contains("81 characters")));
    }
}
