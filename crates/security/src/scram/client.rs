//! The client's side of an exchange.

use subtle::ConstantTimeEq;

use super::{
    Hash, ITERATIONS_MIN,
    message::{ScramError, ServerFirst, decoded, encoded, escaped_name, value},
};
use crate::secret::Secret;

/// The most iterations that the client accepts. With more, a server could keep the client busy.
const ITERATIONS_BEARABLE: u32 = 1_000_000;

/// The header of the first message: no channel binding and no authorization id.
const HEADER: &str = "n,,";

/// A client that has sent its user name.
#[derive(Debug)]
pub struct Introduction {
    hash: Hash,
    password: Secret,
    nonce: String,
    bare: String,
}

/// A client that has sent its proof, and waits for the server's proof.
#[derive(Debug)]
pub struct Proven {
    expected: Vec<u8>,
}

impl Introduction {
    /// The first message. `nonce` must be new and hard to guess.
    pub fn new(hash: Hash, user: &str, password: Secret, nonce: String) -> (Self, Vec<u8>) {
        let bare = format!("n={},r={nonce}", escaped_name(user));
        let message = format!("{HEADER}{bare}").into_bytes();
        let introduction = Self {
            hash,
            password,
            nonce,
            bare,
        };
        (introduction, message)
    }

    /// The answer to the server's first message: the proof.
    pub fn prove(self, message: &[u8]) -> Result<(Proven, Vec<u8>), ScramError> {
        let first = ServerFirst::parse(message)?;
        if !first.nonce.starts_with(&self.nonce) || first.nonce == self.nonce {
            return Err(ScramError::Nonce);
        }
        if !(ITERATIONS_MIN..=ITERATIONS_BEARABLE).contains(&first.iterations) {
            return Err(ScramError::Iterations(first.iterations));
        }
        let hash = self.hash;
        let password = self.password.reveal();
        let salted = hash.salted_password(password, &first.salt, first.iterations);
        let client_key = hash.hmac(&salted, b"Client Key");
        let without_proof = format!("c={},r={}", encoded(HEADER.as_bytes()), first.nonce);
        let server_first = String::from_utf8_lossy(message);
        let signed = format!("{},{server_first},{without_proof}", self.bare);
        let signature = hash.hmac(&hash.digest(&client_key), signed.as_bytes());
        let pairs = client_key.iter().zip(&signature);
        let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
        let proven = Proven {
            expected: hash.hmac(&hash.hmac(&salted, b"Server Key"), signed.as_bytes()),
        };
        let message = format!("{without_proof},p={}", encoded(&proof));
        Ok((proven, message.into_bytes()))
    }
}

impl Proven {
    /// Checks that the server knows the password, too.
    pub fn verify(&self, message: &[u8]) -> Result<(), ScramError> {
        let text = std::str::from_utf8(message).map_err(|_| ScramError::Malformed)?;
        if let Some(error) = text.strip_prefix("e=") {
            return Err(ScramError::Refused(error.to_owned()));
        }
        let proof = decoded(value(text.split(',').next(), "v=")?)?;
        if proof.ct_eq(&self.expected).into() {
            Ok(())
        } else {
            Err(ScramError::WrongProof)
        }
    }
}
