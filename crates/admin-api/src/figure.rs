//! A number that may be incomplete, because a broker did not answer or a list was cut.
//!
//! **Invariant:** a sum or a maximum is [`Figure::Known`] only if all its parts are.

use std::{fmt, iter::Sum, ops::Add};

/// A count, a size or a rate, and how much of it is known. It is never negative.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Figure<T = i64> {
    /// The whole number.
    Known(T),
    /// Some parts are missing.
    AtLeast(T),
    /// All parts are missing.
    #[default]
    Unknown,
}

impl<T: Copy> Figure<T> {
    /// The number, if it is complete.
    pub const fn known(self) -> Option<T> {
        match self {
            Self::Known(number) => Some(number),
            Self::AtLeast(_) | Self::Unknown => None,
        }
    }

    /// The part that is known, for sorting and for drawing.
    pub const fn lower_bound(self) -> Option<T> {
        match self {
            Self::Known(number) | Self::AtLeast(number) => Some(number),
            Self::Unknown => None,
        }
    }

    /// This figure as a part of the truth, if `is_partial`.
    #[must_use]
    pub const fn at_least_if(self, is_partial: bool) -> Self {
        match self {
            Self::Known(number) if is_partial => Self::AtLeast(number),
            other => other,
        }
    }

    /// Combines two figures by a function that grows with both, such as a sum or a maximum.
    #[must_use]
    pub fn combine(self, other: Self, function: impl FnOnce(T, T) -> T) -> Self {
        let is_partial = self.known().is_none() || other.known().is_none();
        let combined = match (self.lower_bound(), other.lower_bound()) {
            (Some(one), Some(other)) => Some(function(one, other)),
            (one, other) => one.or(other),
        };
        Self::from(combined).at_least_if(is_partial)
    }

    /// The number in some unit, with `≥` if it is incomplete, or a dash.
    pub fn shown(self, unit: impl FnOnce(T) -> String) -> String {
        match self {
            Self::Known(number) => unit(number),
            Self::AtLeast(number) => format!("≥ {}", unit(number)),
            Self::Unknown => "–".to_owned(),
        }
    }
}

impl<T> From<Option<T>> for Figure<T> {
    fn from(number: Option<T>) -> Self {
        number.map_or(Self::Unknown, Self::Known)
    }
}

impl Add for Figure {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, i64::saturating_add)
    }
}

impl Sum for Figure {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.reduce(Add::add).unwrap_or(Self::Known(0))
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown(|it| it.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Figure::{AtLeast, Known, Unknown},
        *,
    };

    #[test]
    fn a_sum_is_a_plain_number_only_if_all_parts_are() {
        for (parts, expected) in [
            (&[][..], "0"),
            (&[Known(1), Known(2)], "3"),
            (&[Known(1), AtLeast(2)], "≥ 3"),
            (&[Unknown, Known(500), Unknown], "≥ 500"),
            (&[Unknown, Unknown], "–"),
        ] {
            assert_eq!(parts.iter().copied().sum::<Figure>().to_string(), expected);
        }
    }
}
