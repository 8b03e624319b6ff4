//! Whether the selector of a policy may select an object that does not exist yet. Pure.
//!
//! Invariant: the answer is `false` only if it holds for all values of the labels that are not
//! known yet. A selector that cannot be read counts as one that matches.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;

use super::metadata::Texts;

/// The labels that Kubernetes adds to the template of a StatefulSet, and Cilium's for its cluster.
const UNKNOWN_LABELS: [&str; 4] = [
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
    "statefulset.kubernetes.io/pod-name",
    "io.cilium.k8s.policy.cluster",
];

/// The parser recurses for each `(` and `!` of a text that anybody may have written.
const DEPTH_MAX: usize = 32;

/// Cilium writes the source of a label before a colon.
fn is_known(key: &str) -> bool {
    !UNKNOWN_LABELS.contains(&key.split_once(':').map_or(key, |it| it.1))
}

/// For a label selector of Kubernetes. `null` selects everything.
pub(crate) fn may_select(selector: &Value, labels: &Texts) -> bool {
    let Ok(mut selector) = LabelSelector::deserialize(selector) else {
        return true;
    };
    (selector.match_labels.get_or_insert_default()).retain(|key, _| is_known(key));
    (selector.match_expressions.get_or_insert_default()).retain(|it| is_known(&it.key));
    let selector = Selector::try_from(selector).ok();
    selector.is_none_or(|it| it.matches(labels))
}

/// For an expression of Calico, such as `app == 'shop' && !has(canary)`. An empty one selects
/// everything.
pub(crate) fn calico_may_select(selector: &str, labels: &Texts) -> bool {
    let mut parser = Parser {
        rest: selector,
        labels,
    };
    parser.any(0) != Some(Truth::No) || !parser.rest.trim().is_empty()
}

/// In this order, "and" is the minimum and "or" the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    No,
    Maybe,
    Yes,
}

/// Evaluates while it reads. Its methods return `None` for a text that it does not understand.
struct Parser<'a> {
    rest: &'a str,
    labels: &'a Texts,
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Option<Truth> {
        let mut truth = self.all(depth)?;
        while self.takes("||") {
            truth = truth.max(self.all(depth)?);
        }
        Some(truth)
    }

    fn all(&mut self, depth: usize) -> Option<Truth> {
        let mut truth = self.operand(depth)?;
        while self.takes("&&") {
            truth = truth.min(self.operand(depth)?);
        }
        Some(truth)
    }

    fn operand(&mut self, depth: usize) -> Option<Truth> {
        if DEPTH_MAX < depth {
            return None;
        }
        if self.takes("!") {
            return self.operand(depth + 1).map(|it| match it {
                Truth::No => Truth::Yes,
                Truth::Maybe => Truth::Maybe,
                Truth::Yes => Truth::No,
            });
        }
        let word = self.word();
        if !self.takes("(") {
            let holds = self.compare(self.labels.get(word).map(String::as_str))?;
            return Some(of_label(word, holds));
        }
        let truth = match word {
            "" => self.any(depth + 1)?,
            "all" => Truth::Yes,
            // It selects only objects without a namespace.
            "global" => Truth::No,
            "has" => {
                let key = self.word();
                of_label(key, self.labels.contains_key(key))
            }
            _ => return None,
        };
        self.takes(")").then_some(truth)
    }

    fn compare(&mut self, value: Option<&str>) -> Option<bool> {
        if self.takes("==") {
            return Some(value == Some(self.quoted()?));
        }
        if self.takes("!=") {
            return Some(value != Some(self.quoted()?));
        }
        let test: fn(&str, &str) -> bool = match self.word() {
            "in" => return self.is_in_set(value),
            "not" if self.takes("in") => return self.is_in_set(value).map(|it| !it),
            "contains" => |value, part| value.contains(part),
            "starts" if self.takes("with") => |value, part| value.starts_with(part),
            "ends" if self.takes("with") => |value, part| value.ends_with(part),
            _ => return None,
        };
        let part = self.quoted()?;
        Some(value.is_some_and(|it| test(it, part)))
    }

    fn is_in_set(&mut self, value: Option<&str>) -> Option<bool> {
        self.takes("{").then_some(())?;
        let mut is_in = false;
        while !self.takes("}") {
            is_in |= value == Some(self.quoted()?);
            self.takes(",");
        }
        Some(is_in)
    }

    fn takes(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn word(&mut self) -> &'a str {
        let text = self.rest.trim_start();
        let is_part = |it: char| it.is_ascii_alphanumeric() || "-_./".contains(it);
        self.rest = text.trim_start_matches(is_part);
        text.strip_suffix(self.rest).unwrap_or_default()
    }

    fn quoted(&mut self) -> Option<&'a str> {
        let quote = ["'", "\""].into_iter().find(|it| self.takes(it))?;
        let (text, rest) = self.rest.split_once(quote)?;
        self.rest = rest;
        Some(text)
    }
}

fn of_label(key: &str, holds: bool) -> Truth {
    match (is_known(key), holds) {
        (false, _) => Truth::Maybe,
        (true, false) => Truth::No,
        (true, true) => Truth::Yes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selects(selector: &str) -> bool {
        let labels = [("app", "kafka"), ("a.io/has", "")];
        let labels = labels.map(|(key, it)| (key.to_owned(), it.to_owned()));
        calico_may_select(selector, &labels.into())
    }

    #[test]
    fn each_expression_of_calico_is_the_opposite_of_its_negation() {
        for (selector, expected) in [
            ("all()", true),
            ("global()", false),
            ("has( a.io/has )", true),
            ("has(tier)", false),
            ("app=='kafka'", true),
            ("app == \"shop\"", false),
            ("tier == ''", false),
            ("tier != 'db'", true),
            ("app in {'shop', \"kafka\"}", true),
            ("app in {}", false),
            ("app not in { 'kafka' }", false),
            ("tier not in {'db'}", true),
            ("app contains 'af'", true),
            ("app starts with 'af'", false),
            ("app ends with 'ka'", true),
            ("tier starts with ''", false),
            ("has(app) || has(x) && has(y)", true),
            ("(has(app) || has(x)) && has(y)", false),
            ("! has(x) && !!has(app)", true),
            ("app == ') || all('", false),
        ] {
            assert_eq!(selects(selector), expected, "{selector}");
            assert_eq!(selects(&format!("!({selector})")), !expected, "{selector}");
        }
    }

    #[test]
    fn an_unknown_label_or_an_unreadable_expression_may_select() {
        let pod = "statefulset.kubernetes.io/pod-name == 'a-0'";
        assert!(selects(pod) && selects(&format!("!({pod})")));
        assert!(!selects(&format!("app == 'shop' && {pod}")));
        let deep = "(".repeat(100_000);
        for selector in ["", "has(x) xor", "app in {'a'", "app is 'ä'", "ä", &deep] {
            assert!(selects(selector), "{selector}");
        }
    }
}
