//! Hides the addresses and paths that config providers have resolved, in any text. Pure.
//!
//! The broker uses these values everywhere, so they reach messages that know nothing about their
//! origin. Other values are not searched for: a password such as `kafka` would show itself by the
//! words that it hides.

use std::{borrow::Cow, cmp::Reverse};

use odradek_security::secret::Secret;

use crate::{problem::HIDDEN, table::split_list};

/// The ends of the keys whose values are addresses or paths.
const KEYS: [&str; 9] = [
    "listener",
    "listeners",
    ".servers",
    ".voters",
    ".url",
    ".dir",
    ".dirs",
    ".file",
    ".location",
];

/// The addresses and paths to hide, the longest first.
#[derive(Debug, Clone, Default)]
pub struct Mask(Vec<Secret>);

impl Mask {
    /// Adds the addresses or paths in a resolved value, if the key has such values.
    pub(super) fn add(&mut self, key: &str, value: &str) {
        if !KEYS.iter().any(|end| key.ends_with(end)) {
            return;
        }
        for element in split_list(value) {
            let place = match element.split_once("://") {
                Some((_, address)) => address,
                None if key.ends_with(".voters") => element.rsplit('@').next().unwrap_or(element),
                None => element,
            };
            let place = place.trim_end_matches('/');
            // A bare number or a dot would match the syntax of a message.
            if place.contains(|c: char| c.is_alphabetic() || matches!(c, ':' | '/')) {
                self.0.push(place.into());
            }
        }
        self.0.sort_by_key(|place| Reverse(place.reveal().len()));
    }

    /// The text with `[hidden]` in place of each address and path.
    pub fn apply<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        for place in self.0.iter().map(Secret::reveal) {
            if text.contains(place) {
                text = Cow::Owned(without(&text, place));
            }
        }
        text
    }
}

/// Replaces `place` wherever it is not a part of a longer word or number.
fn without(text: &str, place: &str) -> String {
    let is_one_word = |left: &str, right: &str| {
        left.ends_with(char::is_alphanumeric) && right.starts_with(char::is_alphanumeric)
    };
    let mut shown = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(place) {
        let end = start + place.len();
        let before = text.split_at(start).0;
        let after = text.split_at(end).1;
        // In JSON, `"key":9092` is no port.
        let is_number = before.ends_with('"') && place.starts_with(':');
        if !is_number && !is_one_word(before, place) && !is_one_word(place, after) {
            shown.extend([before.split_at(copied).1, HIDDEN]);
            copied = end;
        }
    }
    shown + text.split_at(copied).1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_addresses_and_paths_are_hidden() {
        let mut mask = Mask::default();
        mask.add("listeners", "A://h:1, B://:9092");
        mask.add("controller.quorum.voters", "7@v:3");
        mask.add("log.dirs", "/srv/k/");
        mask.add("admin.token.file", "/srv/k/token");
        mask.add("ssl.key.password", "kafka");
        for (text, expected) in [
            (
                "A on h:1, B on [::]:9092",
                "A on [hidden], B on [::][hidden]",
            ),
            ("{\"next\":9092}", "{\"next\":9092}"),
            ("7 at v:3 and v:3.", "7 at [hidden] and [hidden]."),
            ("/srv/k/t-0 /srv/k/token", "[hidden]/t-0 [hidden]"),
            ("kafka h:10 path:1 /srv/ka", "kafka h:10 path:1 /srv/ka"),
        ] {
            assert_eq!(mask.apply(text), expected);
        }
    }
}
