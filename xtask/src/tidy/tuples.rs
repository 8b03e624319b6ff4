//! One statement, one thought: `let (a, b) = (f(), g()?);` is written as two statements. Swaps
//! stay, and so do the [`PAIRS`] that are one thing.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

use super::{File, Findings, syntax::is_mark};

const PAIRS: &[[&str; 2]] = &[
    ["first", "last"],
    ["from", "to"],
    ["host", "port"],
    ["key", "value"],
    ["low", "high"],
    ["min", "max"],
    ["start", "end"],
    ["width", "height"],
    ["x", "y"],
];

pub(super) fn check(file: &File, findings: &mut Findings) {
    // A file that is not Rust has its own finding.
    for line in bundled_lines(file.text.parse().unwrap_or_default()) {
        findings.add(file, line - 1, "give each value a statement of its own");
    }
}

/// The lines of the statements that bind or assign a tuple of unrelated values.
fn bundled_lines(tokens: TokenStream) -> Vec<usize> {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let mut lines = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        if let [equals, right, end, ..] = &tokens[at + 1..]
            && is_mark(equals, '=')
            && is_mark(end, ';')
        {
            let left = match &tokens[..at] {
                [.., pattern, colon] if is_mark(colon, ':') => pattern,
                _ => token,
            };
            if is_bundle(&elements(left), &elements(right)) {
                lines.push(left.span().start().line);
            }
        }
        if let TokenTree::Group(group) = token {
            lines.extend(bundled_lines(group.stream()));
        }
    }
    lines
}

fn is_bundle(left: &[String], right: &[String]) -> bool {
    let is_swap = left.iter().eq(right.iter().rev());
    let names = left.iter().filter_map(|it| it.rsplit([' ', '.']).next());
    let is_pair = PAIRS.iter().any(|pair| names.clone().eq(*pair));
    1 < left.len() && 1 < right.len() && !is_swap && !is_pair
}

/// The texts between the commas of a tuple. Other tokens have none.
fn elements(token: &TokenTree) -> Vec<String> {
    let group = match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis => group,
        _ => return Vec::new(),
    };
    let tokens: Vec<TokenTree> = group.stream().into_iter().collect();
    tokens
        .split(|token| is_mark(token, ','))
        .filter(|element| !element.is_empty())
        .map(|element| element.iter().cloned().collect::<TokenStream>().to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(code: &str) -> Vec<usize> {
        bundled_lines(code.parse().expect("the text is Rust"))
    }

    #[test]
    fn bindings_and_assignments_of_tuples_are_found() {
        let code = "fn f() {\n let (mut a, b) = (0, c.len()?);\n (a, d.e) = (1, 2,);\n}";
        assert_eq!(lines(code), [2, 3]);
        assert_eq!(lines("let (a, b): (u8, _) = (1, 2);"), [1]);
        assert_eq!(lines("const A: (u8, u8) = (1, 2);"), [0; 0]);
    }

    #[test]
    fn swaps_pairs_and_returned_tuples_stay() {
        let code = "(a[0], b) = (b, a[0]); let (mut start, end) = (0, 9); let (c, d) = e(1, 2);";
        assert_eq!(lines(code), [0; 0]);
    }
}
