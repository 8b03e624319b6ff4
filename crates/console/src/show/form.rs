//! Forms and their fields. All forms work without scripts.

use super::Link;

/// The content of `templates/form.html`, and of the filter above a page.
#[derive(Debug, Default)]
pub(crate) struct Form {
    pub(crate) path: &'static str,
    pub(crate) hidden: Vec<(&'static str, String)>,
    pub(crate) fields: Vec<Field>,
    pub(crate) button: &'static str,
    /// Whether the button makes a change.
    pub(crate) confirms: bool,
    /// Whether that change cannot be undone.
    pub(crate) is_dangerous: bool,
    /// Whether a second button returns to the fields that have led here.
    pub(crate) has_back: bool,
    pub(crate) cancel: Option<Link>,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) label: &'static str,
    pub(crate) value: String,
    pub(crate) hint: &'static str,
    pub(crate) is_required: bool,
    pub(crate) control: Control,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Line,
    Lines,
    /// Never shows a value. The text is the `autocomplete` attribute.
    Secret(&'static str),
    /// Values and their labels.
    Choice(Vec<(String, String)>),
}

impl Form {
    pub(crate) fn new(path: &'static str, button: &'static str, fields: Vec<Field>) -> Self {
        Self {
            path,
            fields,
            button,
            ..Self::default()
        }
    }

    pub(crate) fn hidden(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.hidden.push((name, value.into()));
        self
    }
}

impl Field {
    pub(crate) const fn line(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, Control::Line)
    }

    pub(crate) const fn new(name: &'static str, label: &'static str, control: Control) -> Self {
        Self {
            name,
            label,
            value: String::new(),
            hint: "",
            is_required: false,
            control,
        }
    }

    pub(crate) fn choice<'a>(
        name: &'static str,
        label: &'static str,
        options: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let options = options
            .into_iter()
            .map(|(value, label)| (value.into(), label.into()));
        Self::new(name, label, Control::Choice(options.collect()))
    }

    /// A choice whose labels are its values.
    pub(crate) fn one_of<'a>(
        name: &'static str,
        label: &'static str,
        values: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        Self::choice(name, label, values.into_iter().map(|value| (value, value)))
    }

    pub(crate) fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    pub(crate) fn required(self) -> Self {
        Self {
            is_required: true,
            ..self
        }
    }
}
