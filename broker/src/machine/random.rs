//! Creates random ids.
//!
//! All unique names and secret session ids of the broker come from here.
//! Nonces and salts of SASL and TLS do not, because they must never be predictable. The hash keys
//! of compaction do not either, because they change no result.

use std::hash::{BuildHasher, DefaultHasher, RandomState};
#[cfg(feature = "simulation")]
use std::sync::Arc;

#[cfg(feature = "simulation")]
use parking_lot::Mutex;
use uuid::Uuid;

/// Creates ids. Clones share the source.
#[derive(Debug, Clone)]
pub(crate) enum Random {
    /// The operating system's random numbers.
    System,
    /// Repeatable: the same seed gives the same ids.
    #[cfg(feature = "simulation")]
    Seeded(Arc<Mutex<fastrand::Rng>>),
}

impl Random {
    /// Returns a hasher with a secret key, so that clients cannot choose names that collide.
    pub(crate) fn hasher(&self) -> DefaultHasher {
        match self {
            Self::System => RandomState::new().build_hasher(),
            #[cfg(feature = "simulation")]
            Self::Seeded(_) => DefaultHasher::new(),
        }
    }

    /// Returns a new id.
    pub(crate) fn uuid(&self) -> Uuid {
        match self {
            Self::System => Uuid::new_v4(),
            #[cfg(feature = "simulation")]
            Self::Seeded(random) => {
                let bytes = random.lock().u128(..).to_be_bytes();
                uuid::Builder::from_random_bytes(bytes).into_uuid()
            }
        }
    }
}
