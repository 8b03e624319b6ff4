//! Writes the JSON of one record, and keeps its budget of steps, bytes and depth.

use std::{
    fmt::Display,
    io::{self, Write},
};

use base64::{display::Base64Display, engine::general_purpose::STANDARD as BASE64};
use num_bigint::{BigInt, Sign};
use serde::{Serialize, de::IgnoredAny};

use crate::{
    error::DecodeError::{self, Limit, Mismatch},
    limits::{DECIMAL_BYTES_MAX, DEPTH_MAX, JSON_BYTES_MAX, STEPS_MAX},
};

const TOO_LARGE: DecodeError = Limit(JSON_BYTES_MAX, "bytes of JSON");

pub(crate) type Written = Result<(), DecodeError>;

#[derive(Default)]
pub(crate) struct Json {
    text: Vec<u8>,
    steps: usize,
    depth: usize,
}

impl Write for Json {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if JSON_BYTES_MAX < self.text.len() + bytes.len() {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.text.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Json {
    pub(crate) const fn work(&self) -> usize {
        self.text.len() + self.steps
    }

    pub(crate) fn finish(self) -> Result<String, DecodeError> {
        String::from_utf8(self.text).map_err(|_| Mismatch("they are not UTF-8"))
    }

    pub(crate) const fn step(&mut self) -> Written {
        self.steps += 1;
        if STEPS_MAX < self.steps {
            return Err(Limit(STEPS_MAX, "steps"));
        }
        Ok(())
    }

    /// Each recursion of a decoder goes through this function.
    pub(crate) fn nested<T>(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        if DEPTH_MAX <= self.depth {
            return Err(Limit(DEPTH_MAX, "levels"));
        }
        self.depth += 1;
        let result = inner(self);
        self.depth -= 1;
        result
    }

    /// Writes a number, a literal or punctuation.
    pub(crate) fn raw(&mut self, token: impl Display) -> Written {
        write!(self, "{token}").map_err(|_| TOO_LARGE)
    }

    /// Writes text that needs no escapes as a string.
    pub(crate) fn quoted(&mut self, text: impl Display) -> Written {
        self.raw(format_args!("\"{text}\""))
    }

    pub(crate) fn string(&mut self, bytes: &[u8]) -> Written {
        let text = str::from_utf8(bytes).map_err(|_| Mismatch("a string is not UTF-8"))?;
        serde_json::to_writer(self, text).map_err(|_| TOO_LARGE)
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Written {
        self.quoted(Base64Display::new(bytes, &BASE64))
    }

    /// Begins an item of an array or an object.
    pub(crate) fn item(&mut self) -> Written {
        match self.text.last() {
            Some(b'[' | b'{') => Ok(()),
            _ => self.raw(','),
        }
    }

    pub(crate) fn key(&mut self, name: impl AsRef<[u8]>) -> Written {
        self.item()?;
        self.string(name.as_ref())?;
        self.raw(':')
    }

    pub(crate) fn float(&mut self, number: impl Into<f64> + Serialize + Copy) -> Written {
        match number.into() {
            f64::INFINITY => self.quoted("Infinity"),
            f64::NEG_INFINITY => self.quoted("-Infinity"),
            wide if wide.is_nan() => self.quoted("NaN"),
            _ => serde_json::to_writer(self, &number).map_err(|_| TOO_LARGE),
        }
    }

    /// `unscaled` is big-endian, in two's complement.
    pub(crate) fn decimal(&mut self, unscaled: &[u8], scale: i32) -> Written {
        if DECIMAL_BYTES_MAX < unscaled.len() {
            return Err(Limit(DECIMAL_BYTES_MAX, "bytes in a decimal"));
        }
        let number = BigInt::from_signed_bytes_be(unscaled);
        match u8::try_from(scale).map(usize::from) {
            Ok(0) => self.raw(number),
            Ok(scale) => {
                let sign = if number.sign() == Sign::Minus {
                    "-"
                } else {
                    ""
                };
                let digits = format!("{:0width$}", number.magnitude(), width = scale + 1);
                let (whole, fraction) = digits.split_at(digits.len() - scale);
                self.raw(format_args!("{sign}{whole}.{fraction}"))
            }
            Err(_) => self.raw(format_args!("{number}e{}", -i64::from(scale))),
        }
    }

    /// Copies a whole JSON text, as one line. `serde_json` skips values without recursion.
    pub(crate) fn copy(&mut self, text: &[u8]) -> Written {
        serde_json::from_slice::<IgnoredAny>(text).map_err(|_| Mismatch("they are not JSON"))?;
        let mut lines = text.split(|it| matches!(it, b'\n' | b'\r'));
        lines
            .try_for_each(|it| self.write_all(it.trim_ascii()))
            .map_err(|_| TOO_LARGE)
    }
}

/// The time that many nanoseconds after 1970. `None` outside of the years -9999 to 9999.
pub(crate) fn timestamp(nanos: i128) -> Option<jiff::civil::DateTime> {
    let seconds = i64::try_from(nanos / 1_000_000_000).ok()?;
    let since = jiff::SignedDuration::new(seconds, (nanos % 1_000_000_000) as i32);
    jiff::civil::date(1970, 1, 1)
        .at(0, 0, 0, 0)
        .checked_add(since)
        .ok()
}
