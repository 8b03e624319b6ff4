//! Turns data into the parts of a page. Pure.
//!
//! - [`view`]: a whole page, as a list of blocks; each block has a template
//! - [`table`], [`form`], [`chart`], [`map`], [`record`]: the larger blocks
//! - [`command`]: command lines for a shell; [`balance`]: the preview of a rebalance
//! - [`text`]: escaping; [`escapes`]: JSON escapes; [`units`]: numbers, sizes and times

pub(crate) mod balance;
pub(crate) mod chart;
pub(crate) mod command;
pub(crate) mod escapes;
pub(crate) mod form;
pub(crate) mod map;
pub(crate) mod record;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod units;
pub(crate) mod view;

/// How good or bad something is, the worst first. A colour shows it, always beside words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Bad,
    Warning,
    Neutral,
    Good,
}

impl Tone {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warning => "warning",
            Self::Neutral => "neutral",
            Self::Good => "good",
        }
    }
}

/// A link to a page of the console.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) text: String,
    pub(crate) url: String,
    /// Whether a menu marks the link as the current page.
    pub(crate) is_current: bool,
}

impl Link {
    pub(crate) fn new(text: impl Into<String>, url: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            url: url.into(),
            is_current: false,
        }
    }

    /// Whether the link leads to a form that deletes something.
    pub(crate) fn destroys(&self) -> bool {
        let path = self.url.split('?').next().unwrap_or_default();
        path.ends_with("/delete") || path.ends_with("/purge")
    }

    pub(crate) fn current_if(self, is_current: bool) -> Self {
        Self { is_current, ..self }
    }
}
