//! The SCRAM credentials of users.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use imbl::OrdMap;

/// The credentials of all users.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ScramImage {
    /// By the user's name and Kafka's number of the mechanism: 1 for SHA-256, 2 for SHA-512.
    credentials: OrdMap<(Arc<str>, i8), Arc<ScramCredential>>,
    /// See [`ScramImage::decoy_key`].
    decoy_key: Bytes,
}

/// The stored form of one password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// Makes the hashes of equal passwords differ.
    pub salt: Bytes,
    /// Checks the client's proof.
    pub stored_key: Bytes,
    /// Makes the server's proof.
    pub server_key: Bytes,
    /// The number of hash iterations.
    pub iterations: u32,
}

impl fmt::Debug for ScramCredential {
    /// Hides everything that could help to guess the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "ScramCredential([hidden], {} iterations)",
            self.iterations
        )
    }
}

impl ScramImage {
    /// The credential of this user for this mechanism.
    pub fn credential(&self, user: &str, mechanism: i8) -> Option<&ScramCredential> {
        let found = self.credentials.get(&(user.into(), mechanism));
        found.map(|credential| &**credential)
    }

    /// The iterations of the credential that follows `user` in the order of names. An unknown user
    /// shows them, so that an unusual count does not tell who exists.
    pub fn iterations_near(&self, user: &str, mechanism: i8) -> Option<u32> {
        let following = self.credentials.range((Arc::from(user), mechanism)..);
        let mut all = following.chain(&self.credentials);
        all.find(|it| it.0.1 == mechanism).map(|it| it.1.iterations)
    }

    /// Whether no credential has changed between two images. Takes no time if one is a clone of
    /// the other, as is usual.
    pub fn is_same(&self, other: &Self) -> bool {
        self.credentials.ptr_eq(&other.credentials) || self.credentials == other.credentials
    }

    /// All credentials, sorted by user and mechanism.
    pub fn iter(&self) -> impl Iterator<Item = (&str, i8, &ScramCredential)> {
        let all = self.credentials.iter();
        all.map(|((user, mechanism), credential)| (&**user, *mechanism, &**credential))
    }

    /// The secret for making fake responses to unknown users, so that all brokers give the same
    /// ones. Empty until the first user is created.
    pub fn decoy_key(&self) -> &Bytes {
        &self.decoy_key
    }

    pub(super) fn set(&mut self, user: &str, mechanism: i8, credential: ScramCredential) {
        self.credentials
            .insert((user.into(), mechanism), Arc::new(credential));
    }

    pub(super) fn remove(&mut self, user: &str, mechanism: i8) {
        self.credentials.remove(&(user.into(), mechanism));
    }

    pub(super) fn set_decoy_key(&mut self, key: Bytes) {
        self.decoy_key = key;
    }
}
