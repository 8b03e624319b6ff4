//! The broker's side of an exchange.
//!
//! **Invariant:** an unknown user gets the same responses as an existing one, until the final
//! refusal, and causes the same amount of work.

use subtle::ConstantTimeEq;

use super::{
    Credential, Hash,
    message::{ClientFinal, ClientFirst, ScramError, encoded},
};

/// A client that has sent its user name, but not yet its proof.
#[derive(Debug)]
pub struct Challenge {
    hash: Hash,
    pub(crate) user: String,
    credential: Credential,
    /// `false` for a user who does not exist: then no proof is right.
    is_real: bool,
    /// The header of the client's first message. Its last message must repeat it.
    header: String,
    /// The client's nonce and ours.
    nonce: String,
    /// The messages of both sides so far, which the proofs sign.
    signed: String,
}

impl Challenge {
    /// Reads the client's first message and returns the response. `nonce` must be new and hard to
    /// guess. `find` looks up the user. `decoy` makes a fake credential for an unknown user, see
    /// [`Credential::decoy`].
    pub fn begin(
        hash: Hash,
        message: &[u8],
        nonce: &str,
        find: impl FnOnce(&str) -> Option<Credential>,
        decoy: impl FnOnce(&str) -> Credential,
    ) -> Result<(Self, Vec<u8>), ScramError> {
        let first = ClientFirst::parse(message)?;
        let found = find(&first.user);
        let decoy = decoy(&first.user);
        let is_real = found.is_some();
        let credential = found.unwrap_or(decoy);
        let nonce = format!("{}{nonce}", first.nonce);
        let salt = encoded(&credential.salt);
        let answer = format!("r={nonce},s={salt},i={}", credential.iterations);
        let challenge = Self {
            hash,
            signed: format!("{},{answer}", first.bare),
            header: first.header.to_owned(),
            user: first.user,
            credential,
            is_real,
            nonce,
        };
        Ok((challenge, answer.into_bytes()))
    }

    /// Looks up the user again. If the credential was changed or deleted after the first message,
    /// no proof is right any more.
    pub fn recheck(&mut self, find: impl FnOnce(&str) -> Option<Credential>) {
        self.is_real &= find(&self.user).as_ref() == Some(&self.credential);
    }

    /// Checks the proof in the client's last message. Returns the user's name and the server's own
    /// proof.
    pub fn finish(self, message: &[u8]) -> Result<(String, Vec<u8>), ScramError> {
        let last = ClientFinal::parse(message)?;
        // librdkafka before 2.6.1 puts its own part in front once more. Kafka 3 accepts that.
        let repeated = last.nonce.strip_suffix(&self.nonce);
        if !repeated.is_some_and(|it| self.nonce.starts_with(it)) {
            return Err(ScramError::Nonce);
        }
        if last.channel_binding != self.header.as_bytes() {
            return Err(ScramError::Extension);
        }
        let Credential {
            stored_key,
            server_key,
            ..
        } = &self.credential;
        let signed = format!("{},{}", self.signed, last.without_proof);
        let signature = self.hash.hmac(stored_key, signed.as_bytes());
        if last.proof.len() != signature.len() {
            return Err(ScramError::WrongProof);
        }
        let pairs = last.proof.iter().zip(&signature);
        let client_key: Vec<u8> = pairs.map(|(proof, signature)| proof ^ signature).collect();
        let is_right: bool = self.hash.digest(&client_key).ct_eq(stored_key).into();
        if !is_right || !self.is_real {
            return Err(ScramError::WrongProof);
        }
        let proof = self.hash.hmac(server_key, signed.as_bytes());
        Ok((self.user, format!("v={}", encoded(&proof)).into_bytes()))
    }
}
