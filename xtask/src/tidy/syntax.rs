//! Reads the syntax that the rules need from a Rust file: its paths and its modules.
//!
//! The file is read as tokens, so comments, strings and line breaks do not matter, and paths inside
//! macros count. Items under `#[cfg(test)]` are left out: tests may use anything.

use proc_macro2::{Delimiter, Group, LexError, TokenStream, TokenTree};

/// The parts of one Rust file that the rules look at. Lines count from 1.
#[derive(Debug, Default)]
pub(super) struct Syntax {
    /// Every `use`, and every path in the code that begins with `crate`, `self` or `super`.
    pub(super) paths: Vec<UsedPath>,
    /// The modules declared as `#[cfg(test)] mod name;`.
    pub(super) test_modules: Vec<String>,
}

/// One path as it is written, such as `super::queue::Queue`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UsedPath {
    pub(super) line: usize,
    /// A glob ends with `*`.
    pub(super) segments: Vec<String>,
    /// The name that the import gets in this file; `None` for a path outside of `use`.
    pub(super) name: Option<String>,
}

pub(super) fn read(text: &str) -> Result<Syntax, LexError> {
    let mut syntax = Syntax::default();
    syntax.read_items(text.parse()?);
    Ok(syntax)
}

impl Syntax {
    fn read_items(&mut self, tokens: TokenStream) {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let mut rest = tokens.as_slice();
        while let [first, after @ ..] = rest {
            rest = match first {
                TokenTree::Punct(mark) if mark.as_char() == '#' => match after {
                    [TokenTree::Group(attribute), item @ ..] if is_cfg_test(attribute) => {
                        self.skip_test_item(item)
                    }
                    _ => after,
                },
                TokenTree::Ident(word) if word == "use" => self.read_use(after),
                TokenTree::Ident(word) if word == "crate" || word == "self" || word == "super" => {
                    self.read_path(rest)
                }
                TokenTree::Group(group) => {
                    self.read_items(group.stream());
                    after
                }
                _ => after,
            };
        }
    }

    /// Skips the item after `#[cfg(test)]`, up to its semicolon or its closing brace.
    fn skip_test_item<'t>(&mut self, item: &'t [TokenTree]) -> &'t [TokenTree] {
        let end = item.iter().position(|token| match token {
            TokenTree::Punct(mark) => mark.as_char() == ';',
            TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
            _ => false,
        });
        let (item, rest) = item.split_at(end.map_or(item.len(), |end| end + 1));
        if let [
            ..,
            TokenTree::Ident(word),
            TokenTree::Ident(name),
            TokenTree::Punct(_),
        ] = item
            && word == "mod"
        {
            self.test_modules.push(name.to_string());
        }
        rest
    }

    fn read_use<'t>(&mut self, tokens: &'t [TokenTree]) -> &'t [TokenTree] {
        let is_end = |token: &TokenTree| is_mark(token, ';');
        let end = tokens.iter().position(is_end).unwrap_or(tokens.len());
        let (tree, rest) = tokens.split_at(end);
        // `impl Trait + use<'a>` is no import.
        if !tree.first().is_some_and(|token| is_mark(token, '<')) {
            self.read_use_tree(tree, &[]);
        }
        rest
    }

    /// Reads one tree of a `use`, with nested braces. `prefix` is the path before the enclosing
    /// braces.
    fn read_use_tree(&mut self, tree: &[TokenTree], prefix: &[String]) {
        let Some(first) = tree.first() else {
            return;
        };
        let line = first.span().start().line;
        let mut segments = prefix.to_vec();
        let mut name = None;
        let mut is_renamed = false;
        for token in tree {
            match token {
                TokenTree::Ident(word) if word == "as" => is_renamed = true,
                TokenTree::Ident(word) if is_renamed => name = Some(word.to_string()),
                TokenTree::Ident(word) => segments.push(word.to_string()),
                TokenTree::Punct(mark) if mark.as_char() == '*' => segments.push("*".to_owned()),
                TokenTree::Group(list) => {
                    let list: Vec<TokenTree> = list.stream().into_iter().collect();
                    for tree in list.split(|token| is_mark(token, ',')) {
                        self.read_use_tree(tree, &segments);
                    }
                    return;
                }
                _ => {}
            }
        }
        // `use a::b::{self}` names the module `b` itself.
        if prefix.len() < segments.len() && segments.last().is_some_and(|last| last == "self") {
            segments.pop();
        }
        let name = name.or_else(|| segments.last().cloned());
        self.paths.push(UsedPath {
            line,
            segments,
            name,
        });
    }

    /// A path in the code: words with `::` between them.
    fn read_path<'t>(&mut self, mut rest: &'t [TokenTree]) -> &'t [TokenTree] {
        let line = rest.first().map_or(0, |token| token.span().start().line);
        let mut segments = Vec::new();
        while let [TokenTree::Ident(word), after @ ..] = rest {
            segments.push(word.to_string());
            rest = after;
            match after {
                [one, two, next @ ..] if is_mark(one, ':') && is_mark(two, ':') => rest = next,
                _ => break,
            }
        }
        if 1 < segments.len() {
            let name = None;
            self.paths.push(UsedPath {
                line,
                segments,
                name,
            });
        }
        rest
    }
}

fn is_mark(token: &TokenTree, mark: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == mark)
}

fn is_cfg_test(attribute: &Group) -> bool {
    let tokens: Vec<TokenTree> = attribute.stream().into_iter().collect();
    matches!(
        tokens.as_slice(),
        [TokenTree::Ident(cfg), TokenTree::Group(condition)]
            if cfg == "cfg" && condition.stream().to_string() == "test"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(text: &str) -> Vec<String> {
        let syntax = read(text).expect("the text is Rust");
        let paths = syntax.paths.iter();
        paths.map(|path| path.segments.join("::")).collect()
    }

    #[test]
    fn lists_on_one_line_and_on_many_are_the_same() {
        let expected = ["crate::api::error_code", "crate::disk::pool::DiskPool"];
        assert_eq!(
            paths("use crate::{api::error_code, disk::pool::DiskPool};"),
            expected
        );
        assert_eq!(
            paths("use crate::{\n    api::error_code, // why\n    disk::{pool::DiskPool},\n};"),
            expected
        );
    }

    #[test]
    fn names_globs_and_modules_themselves_are_read() {
        let syntax = read("use a::{self, b as c, d::*};").expect("the text is Rust");
        let names = syntax.paths.iter().map(|path| path.name.as_deref());
        assert_eq!(names.collect::<Vec<_>>(), [Some("a"), Some("c"), Some("*")]);
        assert_eq!(
            paths("use a::{self, b as c, d::*};"),
            ["a", "a::b", "a::d::*"]
        );
    }

    #[test]
    fn paths_in_code_and_macros_count_but_not_those_in_comments_and_strings() {
        let text = "//! crate::a::b\nfn f() { g!(crate::c::d(\"crate::e::f\")); super::h(self.i) }";
        assert_eq!(paths(text), ["crate::c::d", "super::h"]);
    }

    #[test]
    fn what_is_for_tests_is_left_out_and_what_follows_is_not() {
        let text = "#[cfg(test)]\n#[path = \"x.rs\"]\nmod x;\nuse a::b;\n\
                    #[cfg(test)]\nmod tests { use c::d; }\nuse e::f;";
        assert_eq!(paths(text), ["a::b", "e::f"]);
        let syntax = read(text).expect("the text is Rust");
        assert_eq!(syntax.test_modules, ["x"]);
    }
}
