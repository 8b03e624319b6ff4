//! A table with a title, and a sentence for the case that it has no rows.

use std::fmt::Display;

use odradek_admin_api::Figure;

use super::{Link, Tone, text::trim, units};

const UNBROKEN_BYTES_MAX: usize = 28;

/// The content of `templates/table.html`.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) title: String,
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<Vec<Cell>>,
    /// Replaces a table without rows. It says what to do next.
    pub(crate) when_empty: String,
    /// Stands under the rows, such as "101 to 200 of 950".
    pub(crate) footer: String,
    /// The previous and the next page.
    pub(crate) pages: Vec<Link>,
}

#[derive(Debug)]
pub(crate) struct Column {
    pub(crate) name: &'static str,
    pub(crate) is_number: bool,
    /// Sorts by this column. The text of the link is the direction.
    pub(crate) sort: Option<Link>,
}

#[derive(Debug, Default)]
pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) links: Vec<Link>,
    /// Shows the text as a badge.
    pub(crate) tone: Option<Tone>,
    /// Small lines under the text.
    pub(crate) notes: Vec<String>,
}

impl Table {
    /// A column whose name begins with `#` has numbers, and is aligned to the right.
    pub(crate) fn new(title: impl Into<String>, columns: &[&'static str]) -> Self {
        let column = |name: &&'static str| Column {
            name: name.trim_start_matches('#'),
            is_number: name.starts_with('#'),
            sort: None,
        };
        Self {
            title: title.into(),
            columns: columns.iter().map(column).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn when_empty(mut self, advice: impl Into<String>) -> Self {
        self.when_empty = advice.into();
        self
    }

    pub(crate) fn rows(mut self, rows: impl IntoIterator<Item = Vec<Cell>>) -> Self {
        self.rows.extend(rows);
        self
    }
}

impl Cell {
    pub(crate) fn text(text: impl Display) -> Self {
        Self {
            text: text.to_string(),
            ..Self::default()
        }
    }

    /// The value, or a dash if it is unknown.
    pub(crate) fn optional(value: Option<impl Display>) -> Self {
        value.map_or_else(|| Self::text("–"), Self::text)
    }

    /// A count that may be incomplete.
    pub(crate) fn figure(number: Figure) -> Self {
        Self::text(number.shown(units::count))
    }

    /// A size that may be incomplete.
    pub(crate) fn size(size: Figure) -> Self {
        Self::text(size.shown(|it| units::bytes(it as f64)))
    }

    /// A good state becomes one that was good when it was last known.
    pub(crate) fn mark_stale(&mut self) {
        if self.tone == Some(Tone::Good) {
            self.tone = Some(Tone::Neutral);
            self.text.push_str(" (stale)");
        }
    }

    pub(crate) fn count(number: Option<impl Display>) -> Self {
        Self::optional(number.map(units::count))
    }

    pub(crate) fn bytes(size: Option<i64>) -> Self {
        Self::optional(size.map(|size| units::bytes(size as f64)))
    }

    pub(crate) fn link(text: impl Into<String>, url: String) -> Self {
        Self::links([Link::new(text, url)])
    }

    pub(crate) fn links(links: impl IntoIterator<Item = Link>) -> Self {
        Self {
            links: links.into_iter().collect(),
            ..Self::default()
        }
    }

    pub(crate) fn badge(tone: Tone, text: impl Display) -> Self {
        Self {
            tone: Some(tone),
            ..Self::text(text)
        }
    }

    /// Tells "bob " from "bob", which look the same on a page.
    pub(crate) fn noting_blanks(self) -> Self {
        let text = self.links.first().map_or(&self.text, |it| &it.text);
        let has_blank = trim(text) != text;
        self.notes(has_blank.then_some("begins or ends with a blank"))
    }

    /// Only a long text wraps. So a wide column does not break the short names beside it.
    pub(crate) fn is_long(&self) -> bool {
        let texts = self.links.iter().map(|it| &it.text).chain(&self.notes);
        texts
            .chain([&self.text])
            .any(|it| UNBROKEN_BYTES_MAX < it.len())
    }

    pub(crate) fn notes(mut self, notes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.notes.extend(notes.into_iter().map(Into::into));
        self
    }
}
