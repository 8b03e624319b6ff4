//! The parameters of a query string or a form.
//!
//! **Invariant:** a name has one value, so a rule and its handler always see the same resource.

use std::{collections::BTreeMap, str::FromStr};

use super::problem::Problem;
use crate::show::{
    text::{as_shown, list, trim},
    units,
};

/// A hidden field that has other parameters, encoded once more. HTML would change line ends and
/// control characters in a plain hidden field.
pub(crate) const CARRIED: &str = "carried";

/// No form has this many fields.
const PARAMS_MAX: usize = 32;

/// Names and values. A missing parameter and an empty one are the same.
#[derive(Clone, Default)]
pub(crate) struct Params(BTreeMap<String, String>);

impl Params {
    /// A field replaces its carried value only if the person has edited it.
    pub(crate) fn parse(encoded: &[u8]) -> Result<Self, Problem> {
        let mut given = decode(encoded)?;
        let mut all = decode(given.remove(CARRIED).unwrap_or_default().as_bytes())?;
        for (name, value) in given {
            if !all
                .get(&name)
                .is_some_and(|carried| is_unedited(&value, carried))
            {
                all.insert(name, value);
            }
        }
        Ok(Self(all))
    }

    pub(crate) fn of(pairs: &[(&str, &str)]) -> Self {
        pairs
            .iter()
            .fold(Self::default(), |all, (name, value)| all.with(name, *value))
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// The text of a field with several lines. Browsers send each line end as CR LF.
    pub(crate) fn lines(&self, name: &str) -> String {
        self.text(name).replace("\r\n", "\n")
    }

    /// The lines `key=value` of a field.
    pub(crate) fn pairs(&self, name: &str) -> Result<Vec<(&str, &str)>, Problem> {
        let lines = self
            .text(name)
            .lines()
            .filter(|line| !line.trim().is_empty());
        let pairs: Option<_> = lines.map(|line| line.split_once('=')).collect();
        let usage = |name: &str| format!("Write each line of {name} as key=value.");
        pairs.ok_or_else(|| Problem::of_parameter(name, usage))
    }

    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str, Problem> {
        self.optional(name).ok_or_else(|| missing(name))
    }

    /// A typed or pasted name, without the blanks around it. A name from a link is exact instead.
    pub(crate) fn trimmed(&self, name: &str) -> Option<&str> {
        Some(trim(self.text(name))).filter(|text| !text.is_empty())
    }

    pub(crate) fn required_trimmed(&self, name: &str) -> Result<&str, Problem> {
        self.trimmed(name).ok_or_else(|| missing(name))
    }

    /// A number that is not negative.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Problem> {
        let Some(text) = self.trimmed(name) else {
            return Ok(None);
        };
        match text.parse() {
            Ok(number) if !text.starts_with('-') => Ok(Some(number)),
            _ => Err(Problem::of_parameter(name, |name| {
                format!("“{text}” is not a valid number for {name}.")
            })),
        }
    }

    pub(crate) fn required_number<T: FromStr>(&self, name: &str) -> Result<T, Problem> {
        self.number(name)?.ok_or_else(|| missing(name))
    }

    /// A time, in milliseconds since 1970.
    pub(crate) fn time(&self, name: &str) -> Result<i64, Problem> {
        let usage =
            "Write the time as 2026-01-31 14:00 (UTC), or in seconds or milliseconds since 1970.";
        units::parse_time(trim(self.text(name))).ok_or_else(|| Problem::invalid(usage))
    }

    /// The option that the parameter names. The first option is the default.
    pub(crate) fn choice<T: Copy>(
        &self,
        name: &str,
        options: &[(&'static str, T)],
    ) -> Result<(&'static str, T), Problem> {
        let given = self.text(name);
        let found = options
            .iter()
            .find(|it| given.is_empty() || it.0.eq_ignore_ascii_case(given));
        found.copied().ok_or_else(|| {
            let names = list(options.iter().map(|it| it.0));
            Problem::of_parameter(name, |name| format!("{name} must be one of: {names}."))
        })
    }

    pub(crate) fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    /// A copy without these parameters.
    pub(crate) fn without(&self, names: &[&str]) -> Self {
        names
            .iter()
            .fold(self.clone(), |all, name| all.with(name, ""))
    }

    pub(crate) fn encode(&self) -> String {
        let given = self.0.iter().filter(|(_, value)| !value.is_empty());
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(given)
            .finish()
    }

    pub(crate) fn url(&self, path: &str) -> String {
        match self.encode().as_str() {
            "" => path.to_owned(),
            query => format!("{path}?{query}"),
        }
    }
}

pub(crate) fn topic_url(topic: &str) -> String {
    Params::of(&[("topic", topic)]).url("/topic")
}

pub(crate) fn group_url(group: &str) -> String {
    Params::of(&[("group", group)]).url("/group")
}

fn decode(encoded: &[u8]) -> Result<BTreeMap<String, String>, Problem> {
    let mut pairs = form_urlencoded::parse(encoded).into_owned();
    let decoded = pairs.by_ref().take(PARAMS_MAX).collect();
    match pairs.next() {
        None => Ok(decoded),
        Some(_) => Err(Problem::invalid("The request has too many parameters.")),
    }
}

/// A field with several lines sends CR LF, and a field with one line drops its line ends.
fn is_unedited(sent: &str, original: &str) -> bool {
    let shown = as_shown(original);
    ["\r\n", ""]
        .iter()
        .any(|end| sent == shown.replace('\n', end))
}

fn missing(name: &str) -> Problem {
    Problem::of_parameter(name, |name| format!("{name} needs a value."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_carried_value_keeps_each_character() {
        let name = "..&a=\r\n\0+%\u{202e}";
        let carried = Params::of(&[("group", name)]).encode();
        let body = Params::of(&[(CARRIED, &carried)]).encode();
        assert_eq!(Params::parse(body.as_bytes()).unwrap().text("group"), name);
    }

    #[test]
    fn a_number_is_exact_absent_or_refused() {
        let params = Params::parse(b"a=9007199254740993&b=&c=-1&d=1.5").unwrap();
        let numbers = ["a", "b", "c", "d"].map(|name| params.number::<i64>(name).ok());
        assert_eq!(
            numbers,
            [Some(Some(9_007_199_254_740_993)), Some(None), None, None]
        );
    }

    #[test]
    fn an_unedited_field_keeps_its_invisible_characters() {
        let params = Params::parse(br"carried=a%3D%2501%26b%3D%2501&a=\u{1}&b=new").unwrap();
        assert_eq!([params.text("a"), params.text("b")], ["\u{1}", "new"]);
    }

    #[test]
    fn too_many_parameters_are_refused_and_not_cut() {
        assert!(Params::parse("a=1&".repeat(33).as_bytes()).is_err());
        assert!(Params::parse(format!("carried={}", "a%26".repeat(33)).as_bytes()).is_err());
    }
}
