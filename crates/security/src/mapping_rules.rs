//! `ssl.principal.mapping.rules`: from the subject of a certificate to the name of a user.
//!
//! The value is a comma-separated list of `RULE:pattern/replacement/[LU]` and `DEFAULT`. The first
//! rule whose pattern matches the whole subject gives the name; `L` and `U` change its case. If no
//! rule matches, the client is refused. A comma inside a pattern is not a separator, and `\/` is a
//! slash. Patterns have the syntax of Java.

use std::str::FromStr;

use fancy_regex::{Captures, Regex};

use crate::java_regex;

/// The rules, in their order.
#[derive(Debug, Clone)]
pub struct MappingRules(Vec<Rule>);

#[derive(Debug, Clone)]
enum Rule {
    /// The subject is the name.
    Default,
    Mapped {
        /// The pattern, anchored to match the whole subject.
        whole: Box<Regex>,
        /// The pattern without anchors. If `whole` matches, Java replaces every match of this one.
        pattern: Box<Regex>,
        replacement: String,
        case: Case,
    },
}

#[derive(Debug, Clone, Copy)]
enum Case {
    AsIs,
    Lower,
    Upper,
}

/// Why rules cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The text is not a list of rules.
    #[error(
        "\"{0}\" does not begin with a rule: write DEFAULT or RULE:pattern/replacement/; add L or \
         U at the end for lower or upper case"
    )]
    Malformed(String),
    /// The pattern is not a supported regular expression.
    #[error(
        "the pattern \"{0}\" is not a valid regular expression of Java, or it has one of the \
         unsupported escapes \\p{{InBlock}}, \\N and \\X"
    )]
    Pattern(String),
    /// The replacement names a group that the pattern does not have.
    #[error("the pattern has no group named \"{0}\"")]
    Group(String),
}

/// A pattern needs too many steps for a subject.
struct TooSlow;

impl Default for MappingRules {
    fn default() -> Self {
        Self(vec![Rule::Default])
    }
}

impl MappingRules {
    /// The user's name; `None` if no rule matches. A rule that needs too many steps also refuses
    /// the client, because the next rule could give it the name of another user.
    pub fn apply(&self, subject: &str) -> Option<String> {
        let mut rules = self.0.iter();
        rules.find_map(|rule| rule.apply(subject).transpose())?.ok()
    }
}

impl FromStr for MappingRules {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let (rule, behind) = Rule::parse(rest)?;
            rules.push(rule);
            let behind = behind.trim_start();
            rest = match behind.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if behind.is_empty() => behind,
                None => return Err(RuleError::Malformed(behind.to_owned())),
            };
        }
        if rules.is_empty() {
            return Ok(Self::default());
        }
        Ok(Self(rules))
    }
}

impl Rule {
    /// Reads the rule at the start of `text`. Returns it and the remaining text.
    fn parse(text: &str) -> Result<(Self, &str), RuleError> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Self::Default, rest));
        }
        let malformed = || RuleError::Malformed(text.to_owned());
        let rest = text.strip_prefix("RULE:").ok_or_else(malformed)?;
        let (pattern, rest) = split_at_slash(rest).ok_or_else(malformed)?;
        let (replacement, rest) = split_at_slash(rest).ok_or_else(malformed)?;
        let (case, rest) = match rest.as_bytes().first() {
            Some(b'L') => (Case::Lower, &rest[1..]),
            Some(b'U') => (Case::Upper, &rest[1..]),
            _ => (Case::AsIs, rest),
        };
        let invalid = || RuleError::Pattern(pattern.to_owned());
        let translated = java_regex::translate(pattern).ok_or_else(invalid)?;
        let regex = |text: &str| Regex::new(text).map(Box::new).map_err(|_| invalid());
        let whole = regex(&format!("^(?:{translated})$"))?;
        // A mistyped name would give all clients the same principal.
        for reference in replacement.split("${").skip(1) {
            let name = reference
                .split_once('}')
                .map_or(reference, |(name, _)| name);
            if !whole.capture_names().any(|known| known == Some(name)) {
                return Err(RuleError::Group(name.to_owned()));
            }
        }
        let rule = Self::Mapped {
            whole,
            pattern: regex(&translated)?,
            replacement: replacement.to_owned(),
            case,
        };
        Ok((rule, rest))
    }

    fn apply(&self, subject: &str) -> Result<Option<String>, TooSlow> {
        let Self::Mapped {
            whole,
            pattern,
            replacement,
            case,
        } = self
        else {
            return Ok(Some(subject.to_owned()));
        };
        if !whole.is_match(subject).map_err(|_| TooSlow)? {
            return Ok(None);
        }
        let name = replace_all(subject, pattern, replacement)?;
        Ok(Some(match case {
            Case::AsIs => name,
            Case::Lower => name.to_lowercase(),
            Case::Upper => name.to_uppercase(),
        }))
    }
}

/// Splits the text at the first slash that is not escaped by a backslash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    let (at, _) = text.char_indices().find(|&(_, character)| {
        let found = !escaped && character == '/';
        escaped = !escaped && character == '\\';
        found
    })?;
    Some((&text[..at], &text[at + 1..]))
}

/// Replaces every match, as Java's `String.replaceAll` does. An empty match directly after another
/// match counts, too.
fn replace_all(subject: &str, pattern: &Regex, replacement: &str) -> Result<String, TooSlow> {
    let mut replaced = String::new();
    let mut copied = 0;
    let mut from = 0;
    while let Some(groups) = pattern
        .captures_from_pos(subject, from)
        .map_err(|_| TooSlow)?
    {
        let found = groups.get(0).expect("group 0 is the whole match");
        replaced.push_str(&subject[copied..found.start()]);
        replaced.push_str(&expand(replacement, &groups));
        copied = found.end();
        from = copied;
        if found.as_str().is_empty() {
            match subject[from..].chars().next() {
                Some(next) => from += next.len_utf8(),
                None => break,
            }
        }
    }
    replaced.push_str(&subject[copied..]);
    Ok(replaced)
}

/// Inserts the groups by Java's rules. `${name}` and `$1` refer to groups; `$` takes as many digits
/// as still name an existing group. Any other `$`, and a character after a backslash, stay as they
/// are.
fn expand(replacement: &str, groups: &Captures<'_, str>) -> String {
    let mut expanded = String::new();
    let mut characters = replacement.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\\' => expanded.extend(characters.next()),
            '$' if characters.next_if_eq(&'{').is_some() => {
                let name: String = characters.by_ref().take_while(|it| *it != '}').collect();
                expanded.push_str(groups.name(&name).map_or("", |found| found.as_str()));
            }
            '$' => {
                let mut group = None;
                while let Some(digit) = characters.peek().and_then(|next| next.to_digit(10)) {
                    let longer = group.unwrap_or(0) * 10 + digit as usize;
                    if groups.len() <= longer {
                        break;
                    }
                    group = Some(longer);
                    characters.next();
                }
                match group {
                    Some(group) => {
                        expanded.push_str(groups.get(group).map_or("", |found| found.as_str()));
                    }
                    None => expanded.push('$'),
                }
            }
            _ => expanded.push(character),
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    fn check(rules: &str, subject: &str, expected: Option<&str>) {
        let rules: MappingRules = rules.parse().unwrap();
        assert_eq!(rules.apply(subject).as_deref(), expected, "{rules:?}");
    }

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_names_the_user() {
        const SUBJECT: &str = "CN=Alice,OU=Dev,O=Acme";
        check("DEFAULT", SUBJECT, Some(SUBJECT));
        check("", SUBJECT, Some(SUBJECT));
        check(
            "RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/",
            SUBJECT,
            Some("Alice@Dev"),
        );
        check("RULE:^CN=(.*?),.*$/$1/L", SUBJECT, Some("alice"));
        check("RULE:^CN=(.*?),.*$/$1/U", SUBJECT, Some("ALICE"));
        check("RULE:CN=(.*?)/$1/", SUBJECT, Some("Alice,OU=Dev,O=Acme"));
        check("RULE:Alice/x/", SUBJECT, None);
        // If the whole subject matches, Java replaces every partial match.
        check(
            "RULE:CN=(.*?)(,.*)?/$1/",
            SUBJECT,
            Some("Alice,OU=Dev,O=Acme"),
        );
        check("RULE:.*/x/", SUBJECT, Some("xx"));
        let two = "RULE:^CN=(.*?),OU=Ops.*$/ops-$1/L, RULE:^CN=([^,]*),.*$/$1/ , DEFAULT";
        check(two, SUBJECT, Some("Alice"));
        check(two, "CN=Bob,OU=Ops", Some("ops-bob"));
        check(two, "O=Acme", Some("O=Acme"));
    }

    #[test]
    fn patterns_have_the_syntax_of_java() {
        check(r"RULE:^CN=([\w-.]+)$/$1/", "CN=a-b.c", Some("a-b.c"));
        let rules = r"RULE:^CN=(?!admin)(\p{Alnum}+)$/$1/,DEFAULT";
        check(rules, "CN=alice", Some("alice"));
        check(rules, "CN=admin", Some("CN=admin"));
    }

    #[test]
    fn commas_and_slashes_inside_a_pattern_separate_nothing() {
        check(
            r"RULE:^CN=a\/b,OU=(.*)$/x\/$1/,DEFAULT",
            "CN=a/b,OU=c",
            Some("x/c"),
        );
    }

    #[test]
    fn replacements_expand_as_in_java() {
        check("RULE:(a)(b)/$2$1/", "ab", Some("ba"));
        check("RULE:(?<cn>a)b/${cn}!/", "ab", Some("a!"));
        let mistyped = "RULE:(?<cn>a)b/${ou}/".parse::<MappingRules>();
        assert!(matches!(mistyped, Err(RuleError::Group(_))));
        check("RULE:(a)(b)/$12/", "ab", Some("a2"));
        check("RULE:(a)(b)/$3/", "ab", Some("$3"));
        check(r"RULE:(a)(b)/\$1$/", "ab", Some("$1$"));
    }

    #[test]
    fn what_is_no_rule_is_refused() {
        for text in [
            "RULE",
            "RULE:a",
            "RULE:a/b",
            "RULE:a/b/X",
            "default",
            "DEFAULT DEFAULT",
        ] {
            assert!(
                matches!(text.parse::<MappingRules>(), Err(RuleError::Malformed(_))),
                "{text}"
            );
        }
        for text in ["RULE:(/b/", r"RULE:\p{InGreek}/b/"] {
            assert!(
                matches!(text.parse::<MappingRules>(), Err(RuleError::Pattern(_))),
                "{text}"
            );
        }
    }

    proptest! {
        #[test]
        fn no_text_is_too_strange(
            text in r"(RULE:|DEFAULT|[/,$\\LU ()0-9a-c.*]){0,12}",
            name in ".{0,20}",
        ) {
            if let Ok(rules) = text.parse::<MappingRules>() {
                rules.apply(&name);
            }
        }
    }
}
