//! Selects topics with a regular expression that must match the whole name. A comma separates
//! alternatives, so a plain list of names also works.

use regex::Regex;

/// A filter for topic names.
#[derive(Debug, Clone)]
pub(crate) enum TopicFilter {
    /// One name. This is the usual case, and needs no regular expression.
    Name(String),
    /// All names that match.
    Pattern(Regex),
}

/// The option is not a valid regular expression.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is an invalid regex.")]
pub(crate) struct InvalidPattern(String);

impl TopicFilter {
    /// Parses the option. Like Kafka's tools, it ignores spaces and surrounding quotes.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidPattern> {
        Self::compile(&alternatives(text))
    }

    /// Like [`parse`](Self::parse), for a command that deletes or alters. An alternative that could
    /// be the name of a topic selects only that topic: its dots are no wildcards.
    pub(crate) fn parse_exactly(text: &str) -> Result<Self, InvalidPattern> {
        let exact = |part: &str| {
            if part.chars().all(|it| is_plain(it) || it == '.') {
                part.replace('.', r"\.")
            } else {
                part.to_owned()
            }
        };
        let parts: Vec<_> = alternatives(text).split('|').map(exact).collect();
        Self::compile(&parts.join("|"))
    }

    fn compile(pattern: &str) -> Result<Self, InvalidPattern> {
        if pattern.chars().all(is_plain) {
            return Ok(Self::Name(pattern.to_owned()));
        }
        let whole_names = Regex::new(&format!("^(?:{pattern})$"));
        whole_names
            .map(Self::Pattern)
            .map_err(|_| InvalidPattern(pattern.to_owned()))
    }

    /// Whether the filter selects `topic`.
    pub(crate) fn matches(&self, topic: &str) -> bool {
        match self {
            Self::Name(name) => name == topic,
            Self::Pattern(pattern) => pattern.is_match(topic),
        }
    }
}

fn alternatives(text: &str) -> String {
    let pattern = text.replace(',', "|").replace(' ', "");
    pattern.trim_matches(['"', '\'']).to_owned()
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-".contains(character)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn whole_names_match_one_of_the_alternatives() {
        for (given, topic, expected) in [
            ("orders", "orders", true),
            ("orders", "orders2", false),
            ("order.*", "orders2", true),
            ("rder", "order", false),
            ("a, b", "b", true),
            ("a,b", "ab", false),
            ("'a.b'", "a_b", true),
            (r"a\.b", "a_b", false),
        ] {
            let filter = TopicFilter::parse(given).unwrap();
            assert_eq!(filter.matches(topic), expected, "{given} {topic}");
        }
    }

    #[test]
    fn a_change_takes_the_dot_in_a_name_literally() {
        for (given, topic, expected) in [
            ("a.b", "a.b", true),
            ("a.b", "a-b", false),
            ("'c, a.b'", "a-b", false),
            ("c.*,a.b", "a-b", false),
            ("c.*,a.b", "c-d", true),
            (r"a\.b", "a.b", true),
        ] {
            let filter = TopicFilter::parse_exactly(given).unwrap();
            assert_eq!(filter.matches(topic), expected, "{given} {topic}");
        }
    }

    #[test]
    fn what_is_no_regular_expression_is_told() {
        let error = TopicFilter::parse("t[").unwrap_err();
        assert_eq!(error.to_string(), "t[ is an invalid regex.");
    }
}
