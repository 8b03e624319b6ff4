//! Selects the topics or groups that a mirror copies, by include and exclude patterns. Each pattern
//! is a regular expression that must match the whole name.

use regex::Regex;

/// Topics with the state of the source's own brokers, which means nothing in another cluster.
const INTERNAL_TOPICS: [&str; 5] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__remote_log_metadata",
    "__share_group_state",
    "__transaction_state",
];

/// Amazon MSK writes to the topics with this prefix all the time, to measure its own health.
const MSK_CANARY: &str = "__amazon_msk_canary";

/// The names that match an included pattern and no excluded one. The default selects nothing.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    include: Vec<Regex>,
    exclude: Vec<Regex>,
}

/// A pattern does not compile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{pattern:.255}' is not a regular expression ({cause}); '.*' matches every name")]
pub struct InvalidPattern {
    pattern: String,
    cause: String,
}

impl Selection {
    /// Compiles the patterns.
    pub fn new(include: &[String], exclude: &[String]) -> Result<Self, InvalidPattern> {
        Ok(Self {
            include: compile(include)?,
            exclude: compile(exclude)?,
        })
    }

    /// Whether the patterns select this name.
    pub fn matches(&self, name: &str) -> bool {
        let is_in = |patterns: &[Regex]| patterns.iter().any(|it| it.is_match(name));
        is_in(&self.include) && !is_in(&self.exclude)
    }

    /// Like [`Self::matches`], but false for the internal topics of Kafka and of Amazon MSK.
    pub fn copies_topic(&self, name: &str) -> bool {
        !INTERNAL_TOPICS.contains(&name) && !name.starts_with(MSK_CANARY) && self.matches(name)
    }
}

fn compile(patterns: &[String]) -> Result<Vec<Regex>, InvalidPattern> {
    let compiled = patterns.iter().map(|pattern| {
        // The pattern must be valid by itself, or `a)|(b` would escape the anchors.
        let anchored = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?s:{pattern})$")));
        anchored.map_err(|error| {
            let text = error.to_string();
            let cause = text.lines().last().unwrap_or_default();
            InvalidPattern {
                pattern: pattern.clone(),
                cause: cause.trim_start_matches("error: ").to_owned(),
            }
        })
    });
    compiled.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_and_an_exclusion_wins() {
        let selection = Selection::new(&["orders|pay.*".into()], &[".*-test".into()]).unwrap();
        let names = ["orders", "orders2", "repay", "payments", "payments-test"];
        let selected = names.map(|it| selection.matches(it));
        assert_eq!(selected, [true, false, false, true, false]);
    }

    #[test]
    fn internal_topics_are_never_copied() {
        let all = Selection::new(&[".*".into()], &[]).unwrap();
        assert!(all.copies_topic("_schemas"));
        assert!(!all.copies_topic("__consumer_offsets"));
    }

    #[test]
    fn an_invalid_pattern_is_named_in_one_line() {
        for pattern in ["*", "a)|(b"] {
            let error = Selection::new(&[pattern.into()], &[]).unwrap_err();
            let text = error.to_string();
            assert!(text.starts_with(&format!("'{pattern}' is not")), "{text}");
            assert_eq!(text.lines().count(), 1);
        }
    }
}
