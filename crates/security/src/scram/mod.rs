//! SCRAM (RFC 5802): each side proves that it knows the password, and an eavesdropper does not
//! learn it.
//!
//! - `message`: the messages of an exchange
//! - [`server`]: the broker's side
//! - [`client`]: the client's side
//!
//! The broker stores a [`Credential`] instead of the password. It is enough to check a client's
//! proof, but not to make one.

pub mod client;
pub(crate) mod message;
pub mod server;

use std::{fmt, num::NonZeroU32};

use ring::{
    digest, hmac, pbkdf2,
    rand::{self, SecureRandom as _},
};

pub use message::ScramError;

/// The minimum iteration count for hashing a password, as in Kafka.
pub const ITERATIONS_MIN: u32 = 4096;

/// The maximum iteration count, as in Kafka.
pub const ITERATIONS_MAX: u32 = 16384;

/// The hash function that a mechanism is named after.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Hash {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

/// The values that are stored instead of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// Makes the hashes of equal passwords differ.
    pub salt: Vec<u8>,
    /// Checks the client's proof.
    pub stored_key: Vec<u8>,
    /// Makes the server's proof.
    pub server_key: Vec<u8>,
    /// How often the password was hashed.
    pub iterations: u32,
}

impl fmt::Debug for Credential {
    /// Hides the keys and the salt, because they would help to guess passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential([hidden], {} iterations)", self.iterations)
    }
}

impl Hash {
    /// Kafka's number for the mechanism (KIP-554).
    pub const fn number(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// The mechanism with that number.
    pub const fn from_number(number: i8) -> Option<Self> {
        match number {
            1 => Some(Self::Sha256),
            2 => Some(Self::Sha512),
            _ => None,
        }
    }

    /// The length of a hash, in bytes.
    pub const fn output_len(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    /// Hashes the password with the salt, `iterations` times. 0 iterations count as 1.
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; self.output_len()];
        pbkdf2::derive(
            algorithm,
            iterations,
            salt,
            password.as_bytes(),
            &mut salted,
        );
        salted
    }

    fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let key = hmac::Key::new(algorithm, key);
        hmac::sign(&key, text).as_ref().to_vec()
    }

    fn digest(self, text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, text).as_ref().to_vec()
    }
}

/// The characters that Kafka's tools use in salts.
const SALT_DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// A random salt, in the same form as those of Kafka's tools.
pub fn random_salt() -> Vec<u8> {
    let mut drawn = [0; 32];
    rand::SystemRandom::new()
        .fill(&mut drawn)
        .expect("the operating system has random numbers");
    salt_of(&drawn)
}

/// Turns random bytes into a salt like those of Kafka's tools: 25 or 26 letters and digits.
fn salt_of(drawn: &[u8]) -> Vec<u8> {
    let is_short = drawn.last().is_none_or(|last| *last < 150);
    let digits = drawn.iter().take(if is_short { 25 } else { 26 });
    digits
        .map(|byte| SALT_DIGITS[usize::from(*byte) % 36])
        .collect()
}

impl Credential {
    /// Derives the credential from an already hashed password, see [`Hash::salted_password`].
    pub fn new(hash: Hash, salted_password: &[u8], salt: &[u8], iterations: u32) -> Self {
        let client_key = hash.hmac(salted_password, b"Client Key");
        Self {
            salt: salt.to_vec(),
            stored_key: hash.digest(&client_key),
            server_key: hash.hmac(salted_password, b"Server Key"),
            iterations,
        }
    }

    /// A fake credential for a user that does not exist. No password matches it. The same user and
    /// `key` always give the same credential. Without `key` it cannot be distinguished from a real
    /// one, because its salt has the same characters and length as those of Kafka's tools.
    pub fn decoy(hash: Hash, key: &[u8], user: &str) -> Self {
        let derive = |purpose: &str| hash.hmac(key, format!("{purpose} {user}").as_bytes());
        Self {
            salt: salt_of(&derive("salt")[..32]),
            stored_key: derive("stored key"),
            server_key: derive("server key"),
            iterations: ITERATIONS_MIN,
        }
    }
}

#[cfg(test)]
#[path = "scram_tests.rs"]
mod tests;
