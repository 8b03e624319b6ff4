//! Matches the regular expression of a subscription against topic names.
//!
//! The syntax is RE2's, and the whole name must match. The automaton is built while it runs, and
//! has a fixed amount of memory. A pattern that needs more is refused. So the time is bounded too.

use std::{collections::BTreeSet, sync::Arc};

use regex_automata::{Anchored, Input, MatchKind, hybrid::dfa::DFA, nfa::thompson, util::syntax};

use crate::group::GroupError;

/// The longest pattern, in bytes.
const LENGTH_MAX: usize = 8192;

/// The memory for the compiled pattern.
const COMPILED_BYTES_MAX: usize = 512 * 1024;

/// The memory for the automaton. A list of names that is as long as a pattern may be fits.
const AUTOMATON_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The names that match.
pub fn select<'a>(
    pattern: &str,
    names: impl Iterator<Item = &'a Arc<str>>,
) -> Result<BTreeSet<Arc<str>>, GroupError> {
    let refuse = |why: String| GroupError::InvalidPattern(format!("`{pattern:.200}`: {why}"));
    if LENGTH_MAX < pattern.len() {
        return Err(refuse(format!("it is longer than {LENGTH_MAX} bytes")));
    }
    // Names are ASCII, and classes are far smaller without Unicode. Only `\p` and the like need it.
    let plain = with_plain_classes(&without_quotes(pattern));
    let automaton = compile(&plain, false).or_else(|_| compile(&plain, true));
    let automaton = automaton.map_err(refuse)?;
    let mut cache = automaton.create_cache();
    let mut matching = BTreeSet::new();
    for name in names {
        let input = Input::new(&**name).anchored(Anchored::Yes);
        let longest = automaton.try_search_fwd(&mut cache, &input);
        let longest = longest.map_err(|_| refuse("it is too costly to match".to_owned()))?;
        if longest.is_some_and(|end| end.offset() == name.len()) {
            matching.insert(Arc::clone(name));
        }
    }
    Ok(matching)
}

fn compile(pattern: &str, unicode: bool) -> Result<DFA, String> {
    let config = DFA::config()
        .match_kind(MatchKind::All)
        .unicode_word_boundary(true)
        .cache_capacity(AUTOMATON_BYTES_MAX)
        .minimum_cache_clear_count(Some(0));
    let built = DFA::builder()
        .configure(config)
        .syntax(syntax::Config::new().unicode(unicode).utf8(false))
        .thompson(
            thompson::Config::new()
                .utf8(false)
                .nfa_size_limit(Some(COMPILED_BYTES_MAX)),
        )
        .build(pattern);
    built.map_err(|error| {
        let causes =
            std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        // The other lines of a syntax error repeat the pattern.
        let cause = causes.last().map_or_default(ToString::to_string);
        let line = cause.lines().last().unwrap_or_default();
        line.trim_start_matches("error: ").to_owned()
    })
}

/// Escapes the text between `\Q` and `\E`. Java's `Pattern.quote` writes them, and RE2 knows them.
fn without_quotes(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        plain.push_str(before);
        let mut after = after.chars();
        let escaped = after.next();
        rest = after.as_str();
        if escaped == Some('Q') {
            let quoted;
            (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            plain.push_str(&regex::escape(quoted));
        } else {
            plain.push('\\');
            plain.extend(escaped);
        }
    }
    plain + rest
}

/// Escapes what is text in a class of RE2, but a set operation or an error in Rust's syntax:
/// `[`, `&`, `~`, and a dash that forms no range.
fn with_plain_classes(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some(first) = take_item(&mut rest) {
        plain.push_str(first);
        if first == "[" {
            copy_class(&mut rest, &mut plain);
        }
    }
    plain
}

/// Copies a class from after its `[` up to and including its `]`.
fn copy_class(rest: &mut &str, plain: &mut String) {
    let push = |plain: &mut String, item: &str| {
        if matches!(item, "[" | "]" | "&" | "~" | "-") {
            plain.push('\\');
        }
        plain.push_str(item);
    };
    if let Some(after) = rest.strip_prefix('^') {
        plain.push('^');
        *rest = after;
    }
    let start = plain.len();
    loop {
        if rest.starts_with("[:")
            && let Some(end) = rest.find(":]")
        {
            let named;
            (named, *rest) = rest.split_at(end + 2);
            plain.push_str(named);
            continue;
        }
        let Some(item) = take_item(rest) else { return };
        if item == "]" && start < plain.len() {
            return plain.push(']');
        }
        push(plain, item);
        let letter = item.strip_prefix('\\').unwrap_or_default();
        let is_set = letter.starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
        if !is_set && let Some(after) = rest.strip_prefix('-').filter(|it| !it.starts_with(']')) {
            *rest = after;
            plain.push('-');
            push(plain, take_item(rest).unwrap_or_default());
        }
    }
}

/// Takes one character, or one escape such as `\.`, `\pL`, `\x2d` or `\p{Greek}`.
fn take_item<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let count = match rest.as_bytes() {
        [] => return None,
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => {
            rest.chars().take_while(|it| *it != '}').count() + 1
        }
        [b'\\', b'x', ..] => 4,
        [b'\\', b'p' | b'P', ..] => 3,
        [b'\\', ..] => 2,
        _ => 1,
    };
    let end = rest.char_indices().nth(count).map_or(rest.len(), |it| it.0);
    let item;
    (item, *rest) = rest.split_at(end);
    Some(item)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_whole_name_must_match() {
        let names = ["a", "a.b", "ab", "axb", "ba"].map(Arc::from);
        for (pattern, expected) in [
            ("a", "a"),
            ("a|ab", "a ab"),
            ("a.*?", "a a.b ab axb"),
            ("(^a.b$)|(^b.*)", "a.b axb ba"),
            (r"\Qa.\Eb", "a.b"),
            (r"a\.b", "a.b"),
            (r"(?i)A\w{1,200}", "ab axb"),
            (r"\p{L}{2}", "ab ba"),
        ] {
            let found = Vec::from_iter(select(pattern, names.iter()).unwrap());
            assert_eq!(found.join(" "), expected, "{pattern}");
        }
    }

    #[test]
    fn a_class_means_what_it_means_in_re2() {
        let names = ["-", ".", "7", "a", "m"].map(Arc::from);
        for (pattern, expected) in [
            (r"[\w-.]", "- . 7 a m"),
            (r"[\d-a]", "- 7 a"),
            ("[a-z--]", "- a m"),
            ("[a-c-m]", "- a m"),
            ("[a-z&&m]", "a m"),
            ("[a~~a]", "a"),
            ("[[a]", "a"),
            ("[]a]", "a"),
            ("[^]a-]", ". 7 m"),
            ("[--.]", "- ."),
            ("[[:digit:]-a]", "- 7 a"),
            (r"[\x61-\x{6d}]", "a m"),
            (r"[\p{Nd}-a]|\[", "- 7 a"),
        ] {
            let found = Vec::from_iter(select(pattern, names.iter()).unwrap());
            assert_eq!(found.join(" "), expected, "{pattern}");
        }
    }

    #[test]
    fn bad_and_costly_patterns_are_refused_with_the_cause() {
        let mut random = fastrand::Rng::with_seed(1);
        let name = |_| {
            (0..249)
                .map(|_| random.char('a'..='b'))
                .collect::<String>()
                .into()
        };
        let names: Vec<Arc<str>> = (0..1000).map(name).collect();
        for (pattern, cause) in [
            ("[", "unclosed"),
            ("a)|(b", "unopened"),
            ("(?=a)", "look-around"),
            ("(a{1000}){1000}", "limit"),
            (&"a".repeat(LENGTH_MAX + 1), "longer"),
            (".*a.{30}", "costly"),
        ] {
            let error = select(pattern, names.iter()).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
