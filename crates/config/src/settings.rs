//! The value of every key, and where each came from.

use std::{borrow::Cow, collections::BTreeMap, fmt, mem, str::FromStr, time::Duration};

use odradek_security::secret::Secret;

use crate::{
    machine_size::MachineSize,
    mask::Mask,
    problem::{HIDDEN, Problem, place},
    raw::{Entry, Origin},
    table::{Key, Kind, Update, parse_boolean, split_list},
};

/// The value one key has, and where it came from.
#[derive(Clone)]
pub struct Setting {
    /// The key.
    pub key: &'static Key,
    /// Where the value came from.
    pub origin: Origin,
    value: Option<Cow<'static, str>>,
    /// The default, if it depends on the machine.
    derived_default: Option<String>,
    /// The overridden values with their origins, highest priority first. The table's default is not
    /// included.
    beneath: Vec<(Origin, Option<Cow<'static, str>>)>,
}

impl Setting {
    /// Whether the value is never shown: it is a password, or comes from a config provider.
    pub fn is_secret(&self) -> bool {
        self.hides(&self.origin)
    }

    fn hides(&self, origin: &Origin) -> bool {
        self.key.kind == Kind::Password || matches!(origin, Origin::Provider(_))
    }

    /// The value as text; `None` when unset, and for secrets.
    pub fn shown_value(&self) -> Option<&str> {
        self.value.as_deref().filter(|_| !self.is_secret())
    }

    /// The value if the key is not set anywhere.
    pub fn default_value(&self) -> Option<&str> {
        self.derived_default.as_deref().or(self.key.default)
    }

    /// Each origin that sets the key, with its value, highest priority first. The table's default
    /// is not included.
    pub fn written(&self) -> impl Iterator<Item = (&Origin, Option<&str>)> {
        let first = (&self.origin, self.value.as_deref());
        let beneath = self.beneath.iter();
        std::iter::once(first)
            .chain(beneath.map(|(origin, value)| (origin, value.as_deref())))
            .filter(|(origin, _)| **origin != Origin::Default)
            .map(move |(origin, value)| (origin, value.filter(|_| !self.hides(origin))))
    }
}

impl fmt::Debug for Setting {
    /// Without secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secret = self.is_secret() && self.value.is_some();
        let value = if secret {
            Some(HIDDEN)
        } else {
            self.value.as_deref()
        };
        write!(f, "{}={value:?} ({})", self.key.name, self.origin)
    }
}

/// The value of every key of the table.
#[derive(Debug, Clone)]
pub struct Settings {
    by_name: BTreeMap<&'static str, Setting>,
    /// The `listener.name.NAME.KEY` values, by NAME in capitals and KEY.
    by_listener: BTreeMap<(String, String), Secret>,
    /// The values from config providers, by their keys in lower case.
    provided: BTreeMap<String, Secret>,
    /// The addresses and paths among these values.
    mask: Mask,
    /// The host of a listener that names none.
    pub(super) host_name: String,
    /// The machine from which some defaults are derived.
    pub(super) machine: MachineSize,
}

impl Settings {
    pub(super) fn defaults() -> Self {
        let by_name = Key::all()
            .map(|key| {
                let value = key.default.map(Cow::Borrowed);
                (
                    key.name,
                    Setting {
                        key,
                        value,
                        origin: Origin::Default,
                        derived_default: None,
                        beneath: Vec::new(),
                    },
                )
            })
            .collect();
        Self {
            by_name,
            by_listener: BTreeMap::new(),
            provided: BTreeMap::new(),
            mask: Mask::default(),
            host_name: "localhost".to_owned(),
            machine: MachineSize::default(),
        }
    }

    /// Remembers that no message may show the value of this entry, if a provider resolved it.
    pub(super) fn note_provided(&mut self, entry: &Entry) {
        if matches!(entry.origin, Origin::Provider(_)) {
            let value = entry.value.as_str().into();
            self.provided.insert(entry.key.to_lowercase(), value);
            self.mask.add(&entry.key, &entry.value);
        }
    }

    /// Hides the addresses and paths that providers have resolved.
    pub const fn mask(&self) -> &Mask {
        &self.mask
    }

    /// A value for a message, or `[hidden]` if a provider has resolved one of `keys`.
    pub fn shown(&self, keys: &[&str], value: impl fmt::Display) -> String {
        if keys.iter().any(|key| self.provided.contains_key(*key)) {
            HIDDEN.to_owned()
        } else {
            value.to_string()
        }
    }

    /// A problem with a key, without the value that a provider has for that key, and without the
    /// resolved addresses and paths of other keys.
    pub(super) fn without_secret(&self, key: &str, mut problem: Problem) -> Problem {
        problem.what = self.mask.apply(&problem.what).into_owned();
        problem.remedy = self.mask.apply(&problem.remedy).into_owned();
        if let Some(secret) = self.provided.get(key) {
            problem.hide(secret.reveal());
        }
        problem
    }

    /// Sets a key for one listener.
    pub(super) fn set_of_listener(&mut self, listener: &str, key: &str, value: String) {
        let place = (listener.to_ascii_uppercase(), key.to_owned());
        self.by_listener.insert(place, value.into());
    }

    pub(super) fn unset_of_listener(&mut self, listener: &str, key: String) {
        self.by_listener
            .remove(&(listener.to_ascii_uppercase(), key));
    }

    /// The value of a key for one listener. `listener` must be in capitals.
    pub(super) fn of_listener(&self, listener: &str, key: &str) -> Option<&str> {
        let place = (listener.to_owned(), key.to_owned());
        self.by_listener.get(&place).map(Secret::reveal)
    }

    /// The general value of a key, and its values for single listeners.
    pub(super) fn all_values(&self, name: &str) -> Vec<&str> {
        let all = self.by_listener.iter();
        let own = all.filter(|((_, key), _)| key.ends_with(name));
        let own = own.map(|(_, value)| value.reveal());
        own.chain(self.text(name)).collect()
    }

    /// NAME, in capitals, and KEY of each `listener.name.NAME.KEY` that has a value.
    pub(super) fn listener_keys(&self) -> impl Iterator<Item = (&str, &str)> {
        let filled = self
            .by_listener
            .iter()
            .filter(|it| !it.1.reveal().is_empty());
        filled.map(|((name, key), _)| (name.as_str(), key.as_str()))
    }

    /// The keys that are set to something else than their default or the empty text.
    pub(super) fn changed_keys(&self) -> impl Iterator<Item = &'static Key> {
        let changed = self.by_name.values().filter(|it| {
            let value = it.value.as_deref().unwrap_or_default();
            let default = it.default_value().unwrap_or_default();
            it.origin != Origin::Default
                && !value.is_empty()
                && !value.eq_ignore_ascii_case(default)
        });
        changed.map(|it| it.key)
    }

    /// Whether both have the same `listener.name.NAME.*` keys and values for this listener.
    pub fn is_same_for_listener(&self, other: &Self, listener: &str) -> bool {
        let [own, other] = [self, other].map(|settings| {
            let all = settings.by_listener.iter();
            all.filter(|((name, _), _)| name == listener)
        });
        own.eq(other)
    }

    /// An empty value of a key without a default means "unset", as in Kafka's own files.
    pub(super) fn set(&mut self, key: &'static Key, entry: Entry) {
        let unset = entry.value.is_empty() && key.default.is_none();
        let value = (!unset).then_some(Cow::Owned(entry.value));
        self.by_name.insert(
            key.name,
            Setting {
                key,
                value,
                origin: entry.origin,
                derived_default: None,
                beneath: Vec::new(),
            },
        );
    }

    /// Gives a key another default than that of the table.
    pub(super) fn set_default(&mut self, name: &str, default: usize) {
        let setting = self
            .by_name
            .get_mut(name)
            .expect("the code only names keys of its own table");
        setting.derived_default = Some(default.to_string());
        if setting.value.is_none() || setting.origin == Origin::Default {
            setting.value = Some(default.to_string().into());
            setting.origin = Origin::Default;
        }
    }

    /// Overrides a key with a dynamic value. The value is ignored if the key is not dynamic or the
    /// value is out of range. Another broker version may have stored such a value.
    pub(super) fn overlay(&mut self, name: &str, value: &str, origin: Origin) {
        let Some(setting) = self.by_name.get_mut(name) else {
            return;
        };
        let Ok(value) = setting.key.kind.canonical(value) else {
            return;
        };
        if setting.key.update != Update::WhileRunning {
            return;
        }
        let origin = mem::replace(&mut setting.origin, origin);
        let value = setting.value.replace(Cow::Owned(value));
        setting.beneath.insert(0, (origin, value));
    }

    /// Every setting, in the order of names.
    pub fn iter(&self) -> impl Iterator<Item = &Setting> {
        self.by_name.values()
    }

    /// The setting of a key. `None` if there is no key with this name.
    pub fn find(&self, name: &str) -> Option<&Setting> {
        self.by_name.get(name)
    }

    fn named(&self, name: &str) -> &Setting {
        self.by_name
            .get(name)
            .expect("the code only asks for keys of its own table")
    }

    /// The text of a key.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.named(name).value.as_deref()
    }

    /// Where a key's value was written.
    pub(super) fn origin(&self, name: &str) -> &Origin {
        &self.named(name).origin
    }

    /// Whether the key is set explicitly.
    pub(super) fn is_written(&self, name: &str) -> bool {
        *self.origin(name) != Origin::Default
    }

    /// A problem with the value of a key, at the place it was written.
    pub fn problem(&self, name: &str, what: String, remedy: &str) -> Problem {
        let problem = Problem {
            place: place(self.origin(name), name),
            what,
            remedy: remedy.to_owned(),
        };
        self.without_secret(name, problem)
    }

    /// A key's value as a number. `None` if unset.
    pub(super) fn optional_number<T: FromStr>(&self, name: &str) -> Option<T> {
        let parse = |text: &str| text.parse().ok().expect("the table's range was checked");
        self.text(name).map(parse)
    }

    /// A key's value as a number. The key must have a default.
    pub(super) fn number<T: FromStr>(&self, name: &str) -> T {
        self.optional_number(name).expect("the key has a default")
    }

    /// A key's value in milliseconds as a duration. The key must have a default, and must not allow
    /// negative values.
    pub(super) fn milliseconds(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name))
    }

    /// A key's value as a boolean. The key must have a default.
    pub(super) fn boolean(&self, name: &str) -> bool {
        self.text(name)
            .and_then(parse_boolean)
            .expect("the key has a default")
    }

    /// The elements of a list. Empty if the key is unset.
    pub(super) fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        split_list(self.text(name).unwrap_or_default())
    }
}
