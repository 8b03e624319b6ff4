//! The patterns of options such as `--topics`. Pure.

use std::slice;

use odradek_client::admin::mirrors::{MirrorStatus, MirrorTopic};
use odradek_mirror::{InvalidPattern, Selection};

use super::MirrorFailure;

/// The pattern for every name.
pub(super) const ALL: &str = ".*";

/// Splits at the commas that are not part of a regular expression, as in `a{1,3}` or `[,]`.
pub(super) fn split(values: &[String]) -> Vec<String> {
    let parts = values.iter().flat_map(|value| {
        let mut depth = 0_u32;
        let mut is_escaped = false;
        value.split(move |character| {
            match character {
                _ if is_escaped => is_escaped = false,
                '\\' => is_escaped = true,
                '(' | '[' | '{' => depth += 1,
                ')' | ']' | '}' => depth = depth.saturating_sub(1),
                ',' => return depth == 0,
                _ => {}
            }
            false
        })
    });
    let parts = parts.map(str::trim).filter(|it| !it.is_empty());
    parts.map(str::to_owned).collect()
}

/// The patterns that match none of the names.
pub(super) fn unmatched(
    patterns: &[String],
    names: &[&str],
) -> Result<Vec<String>, InvalidPattern> {
    let mut unmatched = Vec::new();
    for pattern in patterns {
        let selection = Selection::new(slice::from_ref(pattern), &[])?;
        if !names.iter().any(|name| selection.matches(name)) {
            unmatched.push(pattern.clone());
        }
    }
    Ok(unmatched)
}

/// The topics of a mirror that `--topics` names. Each pattern must match, so that a typing mistake
/// does not leave one topic of an application behind.
pub(super) fn select<'a>(
    mirror: &'a MirrorStatus,
    values: &[String],
) -> Result<Vec<&'a MirrorTopic>, MirrorFailure> {
    let patterns = split(values);
    let names: Vec<_> = mirror.topics.iter().map(|it| it.name.as_str()).collect();
    let unmatched = unmatched(&patterns, &names)?;
    if patterns.is_empty() || !unmatched.is_empty() {
        return Err(MirrorFailure::Stopped(format!(
            "No topic of mirror {} matches '{}'. `odradek mirror describe` lists its topics.",
            mirror.name,
            unmatched.join(",")
        )));
    }
    let selection = Selection::new(&patterns, &[])?;
    let topics = mirror.topics.iter();
    Ok(topics.filter(|it| selection.matches(&it.name)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comma_outside_an_expression_separates_patterns() {
        let values = [r"a, b{1,3},[,],\(,c", "", "d,"].map(str::to_owned);
        assert_eq!(split(&values), ["a", "b{1,3}", "[,]", r"\(", "c", "d"]);
    }
}
