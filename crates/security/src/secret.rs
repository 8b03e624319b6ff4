//! Text that no log shows.

use std::fmt;

use ring::digest::{SHA256, digest};
use subtle::ConstantTimeEq;

/// A password or a key. `Debug` hides it; there is no `Display`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// The text itself.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Whether the secret equals `text`. It compares hashes, so the timing does not reveal whether
    /// a guess has the right prefix or length.
    pub fn is(&self, text: &str) -> bool {
        let [own, given] = [self.reveal(), text].map(|text| digest(&SHA256, text.as_bytes()));
        own.as_ref().ct_eq(given.as_ref()).into()
    }
}

impl<T: Into<String>> From<T> for Secret {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_compared_and_never_shown() {
        let secret = Secret::from("hunter2");
        assert!(secret.is("hunter2") && !secret.is("hunter") && !secret.is("hunter3"));
        assert_eq!(format!("{secret:?}"), "[hidden]");
    }
}
