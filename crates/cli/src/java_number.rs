//! Formats floating-point numbers as Java does, to match the output of Kafka's tools.

use std::fmt::{Debug, LowerExp};

/// Formats an `f32` or an `f64`: `1024.0`, but `1.0E7`.
pub(crate) fn java_number(number: impl Into<f64> + Debug + LowerExp) -> String {
    let plain = format!("{number:?}");
    let with_exponent = format!("{number:e}");
    let number: f64 = number.into();
    if number.is_infinite() {
        return plain.replace("inf", "Infinity");
    }
    if number.is_nan() || number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return plain;
    }
    match with_exponent.split_once('e') {
        Some((digits, exponent)) if digits.contains('.') => format!("{digits}E{exponent}"),
        Some((digits, exponent)) => format!("{digits}.0E{exponent}"),
        None => plain,
    }
}
