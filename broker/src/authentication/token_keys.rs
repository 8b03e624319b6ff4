//! Keeps the public keys of an identity provider up to date, for one listener (KIP-768).
//!
//! A login with an unknown key waits for the next fetch, so the provider can rotate its keys
//! without failed logins. The broker starts even if the provider is down.
//!
//! **Invariant:** no token is valid before the first fetch succeeds. After a failed fetch the
//! earlier keys stay in use, also those that were [saved](super::saved_keys) before a restart.
//! **Invariant:** clients cause at most one fetch in [`FETCH_PAUSE`].

use std::{path::Path, sync::Arc, time::Duration};

use odradek_config::security::ListenerOAuth;
use odradek_connection::oauth::{FetchError, read_document};
use odradek_security::oauth::{
    keys::{KeySet, KeySetError},
    token::{self, Claims, TokenError},
};
use prometheus_client::metrics::gauge::Gauge;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use super::saved_keys::SavedKeys;
use crate::disk::{DiskPool, Work, pool::JobLost};

/// The shortest time between two fetches. A file is always read this often.
const FETCH_PAUSE: Duration = Duration::from_secs(2);

/// The longest time from a failed fetch to the next one.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The longest time that a login waits for a fetch. Java's clients wait 10 seconds for a login.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// The longest time that a slow disk delays new keys.
const SAVE_TIME_MAX: Duration = Duration::from_millis(500);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct TokenKeys {
    config: ListenerOAuth,
    /// Marked as changed after every fetch, also after a failed one.
    keys: watch::Sender<Arc<KeySet>>,
    /// Asks for an early fetch.
    wanted: Notify,
}

/// Why there are no new keys.
#[derive(Debug, thiserror::Error)]
enum NoKeys {
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Disk(#[from] JobLost),
    #[error(transparent)]
    Document(#[from] KeySetError),
    #[error("the document has no usable key")]
    Empty,
}

/// A provider that starts or fails may answer with an empty set, which would lock everybody out.
fn parse_answer(document: &[u8]) -> Result<KeySet, NoKeys> {
    let keys = KeySet::parse(document)?;
    (0 < keys.count()).then_some(keys).ok_or(NoKeys::Empty)
}

/// Whether the URL of `config` gives keys now. The cause of a failure is only logged, because it
/// may quote a file or a page that the client must not read.
pub(crate) async fn has_keys(config: &ListenerOAuth) -> bool {
    let url = &config.keys;
    let fetched = async { parse_answer(&url.get().await?) }.await;
    let warn = |error: &NoKeys| tracing::warn!(%url, "cannot fetch the keys for tokens: {error}");
    fetched.inspect_err(warn).is_ok()
}

impl TokenKeys {
    /// Has no keys until [`follow`](Self::follow) runs.
    pub(crate) fn new(config: ListenerOAuth) -> Self {
        Self {
            config,
            keys: watch::Sender::default(),
            wanted: Notify::new(),
        }
    }

    /// Begins with the keys of `old` if they are from the same URL: the provider may be down now.
    pub(crate) fn inherit(&self, old: &Self) {
        if self.config.keys.to_string() == old.config.keys.to_string() {
            self.keys.send_replace(Arc::clone(&old.keys.borrow()));
        }
    }

    /// Checks a token with the present keys. `now_ms` is in milliseconds since 1970.
    pub(crate) fn verify(&self, token: &str, now_ms: i64) -> Result<Claims, TokenError> {
        let keys = Arc::clone(&self.keys.borrow());
        let verified = self.config.rules.verify(token, &keys, now_ms);
        if matches!(verified, Err(TokenError::Signature)) {
            // The provider's new key may have the id of the old one.
            self.wanted.notify_one();
        }
        verified
    }

    /// The user of a refused token, if its signature is correct.
    pub(crate) fn signed_user(&self, token: &str) -> Option<String> {
        let keys = Arc::clone(&self.keys.borrow());
        self.config.rules.signed_user(token, &keys)
    }

    /// Waits for the next fetch if the key of this token is unknown. Cancellation safe.
    pub(crate) async fn wait_for_key_of(&self, token: &str) {
        let mut keys = self.keys.subscribe();
        if token::has_unknown_key(token, &keys.borrow_and_update()) {
            self.wanted.notify_one();
            // Without new keys the token is refused.
            let _ = timeout(WAIT_MAX, keys.changed()).await;
        }
    }

    /// Fetches the keys periodically, until it is cancelled. `count` shows their number.
    pub(crate) async fn follow(
        &self,
        listener: &str,
        directory: &Path,
        disk: &DiskPool,
        count: &Gauge,
    ) {
        let show = || count.set(self.keys.borrow().count() as i64);
        show();
        let url = &self.config.keys;
        let saved = SavedKeys::new(directory, listener, &url.to_string());
        let mut has_failed = false;
        loop {
            let fetched = self.fetch(disk, &saved).await;
            match &fetched {
                Ok(_) if has_failed => tracing::info!(%url, "fetched the keys for tokens again"),
                Err(error) if !has_failed => {
                    tracing::warn!(%url, "cannot fetch the keys for tokens: {error}");
                }
                _ => {}
            }
            has_failed = fetched.is_err();
            let mut newest = fetched.ok();
            if has_failed && self.keys.borrow().count() == 0 {
                let saved = saved.clone();
                newest = disk.run(move || saved.read()).await.ok().flatten();
            }
            self.keys.send_modify(|keys| {
                if let Some(newest) = newest {
                    *keys = Arc::new(newest);
                }
            });
            show();
            let interval = match url.file() {
                Some(_) => FETCH_PAUSE,
                None if has_failed => RETRY_PAUSE.min(self.config.refresh),
                None => self.config.refresh,
            };
            sleep(FETCH_PAUSE).await;
            let _ = timeout(interval.saturating_sub(FETCH_PAUSE), self.wanted.notified()).await;
        }
    }

    async fn fetch(&self, disk: &DiskPool, saved: &SavedKeys) -> Result<KeySet, NoKeys> {
        if let Some(path) = self.config.keys.file().map(ToOwned::to_owned) {
            let read = disk.submit_as(Work::Credentials, move || read_document(&path));
            let read = read.await.map_err(|_| JobLost)?;
            return Ok(KeySet::parse(&read.map_err(FetchError::File)?)?);
        }
        let document = self.config.keys.get().await?;
        let keys = parse_answer(&document)?;
        let saved = saved.clone();
        let writing = disk.run(move || saved.write(&document));
        if let Ok(Ok(Err(error))) = timeout(SAVE_TIME_MAX, writing).await {
            tracing::warn!("cannot save the keys for tokens: {error}");
        }
        Ok(keys)
    }
}
