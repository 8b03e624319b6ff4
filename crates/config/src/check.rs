//! Checks the configuration key by key: unknown keys, bad values and duplicates. Keys that are not
//! set get their defaults.
//!
//! Rules that involve several keys are in [`listeners`](crate::listeners) and in
//! [`Config`](crate::Config). All checks add to one list of problems, so that a user can repair the
//! whole file at once.

use std::borrow::Cow;

use odradek_text::Excerpt;

use crate::{
    problem::{HIDDEN, Problem, Warning, place},
    raw::{Entry, Origin},
    security,
    settings::Settings,
    table::{Key, Kind, Status, accepted, effective},
    unknown::{UnknownKey, misplaced},
};

/// The result of checking the entries one by one.
#[derive(Debug)]
pub struct Checked {
    /// Every key with its value. A bad value is replaced by the default.
    pub settings: Settings,
    /// Errors that prevent the start.
    pub problems: Vec<Problem>,
    /// Findings that do not prevent the start.
    pub warnings: Vec<Warning>,
    /// Whether every unknown key is a problem.
    is_strict: bool,
}

impl Checked {
    /// No entries yet. An unknown key will be a warning, unless it is risky to ignore.
    pub(super) fn lenient() -> Self {
        Self {
            settings: Settings::defaults(),
            problems: Vec::new(),
            warnings: Vec::new(),
            is_strict: false,
        }
    }

    /// No entries yet. Every unknown key will be a problem.
    pub(super) fn strict() -> Self {
        Self {
            is_strict: true,
            ..Self::lenient()
        }
    }

    /// Checks one entry. It overrides earlier entries.
    pub(super) fn apply(&mut self, entry: Entry) {
        self.settings.note_provided(&entry);
        let place = place(&entry.origin, &entry.key);
        if let Some(meant) = misplaced(&entry.key, &entry.value) {
            self.problems.push(Problem {
                place,
                what: "this is no key of a broker, so it would have no effect".to_owned(),
                remedy: format!("did you mean {meant}?"),
            });
            return;
        }
        let Some(key) = Key::find(&entry.key) else {
            self.unknown(&entry, place);
            return;
        };
        let unset = entry.value.is_empty() && key.default.is_none();
        if !unset && let Err(expected) = key.kind.check(&entry.value) {
            self.illegal(key, &entry, &expected, place);
            return;
        }
        if let Origin::File { line, .. } = self.settings.origin(key.name)
            && matches!(entry.origin, Origin::File { .. })
        {
            let what = format!("already set on line {line}; this later value is used");
            self.warnings.push(Warning {
                place: place.clone(),
                what,
            });
        }
        let changed = key.default.unwrap_or_default() != entry.value;
        match key.status {
            Status::Accepted(reason)
                if changed || accepted::ACTIVE_BY_DEFAULT.contains(&key.name) =>
            {
                self.warnings.push(Warning {
                    place,
                    what: format!("no effect. {reason}"),
                });
            }
            Status::Refused(reason) if changed => {
                let what = format!("{} is not supported", quoted(key, &entry));
                self.problems.push(Problem {
                    place,
                    what,
                    remedy: reason.to_owned(),
                });
            }
            _ => {}
        }
        self.settings.set(key, entry);
    }

    /// Reports a value that does not fit its key.
    fn illegal(&mut self, key: &Key, entry: &Entry, expected: &str, place: String) {
        let what = format!("{} is not a legal value", quoted(key, entry));
        let remedy = format!("it must be {expected}");
        let is_malformed = key.kind != Kind::Boolean && entry.value.parse::<i64>().is_err();
        if effective::has_lenient_range(key.name) && !is_malformed {
            let what = format!("{what}, so it is ignored; {remedy}");
            self.warnings.push(Warning { place, what });
        } else {
            self.problems.push(Problem {
                place,
                what,
                remedy,
            });
        }
    }

    /// A setting of a single listener. `rest` is the part after `listener.name.`: the listener's
    /// name, a dot, and the key.
    fn of_listener(&mut self, rest: &str, entry: &Entry, place: String) {
        let Some((listener, key, general)) = rest
            .split_once('.')
            .and_then(|(listener, key)| Some((listener, key, security::general_key(key)?)))
        else {
            self.unknown_of_listener(rest, place);
            return;
        };
        if let Some(known) = Key::find(general)
            && let Err(expected) = known.kind.check(&entry.value)
        {
            self.illegal(known, entry, &expected, place);
            return;
        }
        self.settings
            .set_of_listener(listener, key, entry.value.clone());
    }

    fn unknown(&mut self, entry: &Entry, place: String) {
        if let Some(rest) = entry.key.strip_prefix("listener.name.") {
            self.of_listener(rest, entry, place);
            return;
        }
        let unknown = UnknownKey::judge(&entry.key);
        if unknown.is_risky || self.is_strict {
            self.refuse(unknown, place);
        } else {
            let what = format!(
                "there is no such key, so it is ignored; {}",
                unknown.remedy()
            );
            self.warnings.push(Warning { place, what });
        }
    }

    fn unknown_of_listener(&mut self, rest: &str, place: String) {
        let key = rest.split_once('.').map_or("", |(_, key)| key);
        let key = security::without_mechanism(key);
        let unknown = UnknownKey::judge(key);
        if security::general_key(rest).is_some() {
            self.problems.push(Problem {
                place,
                what: "the name of the listener is missing".to_owned(),
                remedy: format!("write listener.name.NAME.{rest}"),
            });
        } else if Key::find(key).is_none() && (unknown.is_risky || self.is_strict) {
            self.refuse(unknown, place);
        } else {
            let what = "no effect. Only TLS and SASL keys can be set for a single listener.";
            let what = what.to_owned();
            self.warnings.push(Warning { place, what });
        }
    }

    fn refuse(&mut self, unknown: UnknownKey, place: String) {
        self.problems.push(Problem {
            place,
            what: "there is no such key".to_owned(),
            remedy: unknown.remedy(),
        });
    }
}

fn quoted(key: &Key, entry: &Entry) -> Cow<'static, str> {
    if key.kind == Kind::Password || matches!(entry.origin, Origin::Provider(_)) {
        HIDDEN.into()
    } else {
        format!("\"{}\"", Excerpt(&entry.value)).into()
    }
}
