//! Reads certificate files again when they change.
//!
//! **Invariant:** a file that cannot be used changes nothing: the old certificates stay in use. It
//! is tried again, because the cause may pass: a lack of descriptors, or a date in the future. A
//! keystore that cannot be used does not hold back a new truststore.

use std::{fmt, fs, os::unix::fs::MetadataExt as _, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use odradek_security::tls::{TlsError, TlsSettings};
use parking_lot::Mutex;
use rustls::pki_types::UnixTime;
use tokio_util::sync::CancellationToken;

use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{DiskPool, Work},
};

/// The time between two checks of the files.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of checks after which files that could not be used are read again.
const RETRY_AFTER_LOOKS: u32 = 10;

/// A file's inode, change time and length. They change whenever its content changes. `None` if the
/// file does not exist.
pub(crate) type FileState = Option<(u64, i64, i64, u64)>;

type Make<T> = Box<dyn Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync>;

/// A TLS configuration that is reloaded when its files change.
pub(crate) struct Renewed<T> {
    settings: TlsSettings,
    make: Make<T>,
    now: ArcSwap<T>,
    read: Mutex<LastRead>,
}

struct LastRead {
    /// The state of the files when they were last read.
    files: Vec<FileState>,
    /// The checks since then, if the files could not be used.
    failed_for: Option<u32>,
    /// The settings with the content of the last usable keystore.
    in_use: TlsSettings,
}

/// Why changed files are not used.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error(transparent)]
    Files(#[from] TlsError),
    #[error(transparent)]
    Dates(#[from] OutOfDate),
}

/// See [`check_dates`].
#[derive(Debug, thiserror::Error)]
#[error("the certificate in the keystore has expired, or is not valid yet")]
pub(crate) struct OutOfDate;

impl<T> fmt::Debug for Renewed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Renewed")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Renewed<T> {
    /// Reads the files. Blocks.
    pub(crate) fn open(
        settings: TlsSettings,
        make: impl Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        // Take the state before reading the files, so that a change in between is noticed later.
        let files = settings.files().map(state_of).collect();
        let in_use = settings.with_keystore_loaded()?;
        let now = make(&in_use)?;
        let read = LastRead {
            files,
            failed_for: None,
            in_use,
        };
        Ok(Self {
            settings,
            make: Box::new(make),
            now: ArcSwap::from_pointee(now),
            read: Mutex::new(read),
        })
    }

    /// The newest configuration.
    pub(crate) fn now(&self) -> Arc<T> {
        self.now.load_full()
    }

    /// Checks the files until `stop`, and calls `renewed` with each new configuration. `what` names
    /// their purpose in the log.
    pub(crate) async fn follow(
        self: &Arc<Self>,
        what: &str,
        disk: &DiskPool,
        stop: &CancellationToken,
        renewed: impl Fn(&T) + Send,
    ) {
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        while stop.run_until_cancelled(looks.tick()).await.is_some() {
            let this = Arc::clone(self);
            let what = what.to_owned();
            match disk
                .submit_as(Work::Credentials, move || this.renew(&what))
                .await
            {
                Ok(true) => renewed(&self.now()),
                Ok(false) => {}
                Err(_) => return,
            }
        }
    }

    /// Checks the files once, and returns whether there is a new configuration. Blocks.
    pub(crate) fn renew(&self, what: &str) -> bool {
        match self.look() {
            None => false,
            Some(Ok(())) => {
                tracing::info!("new connections get the new certificates {what}");
                true
            }
            Some(Err(error)) => {
                let error = ErrorChain(&error);
                tracing::warn!("the old certificate stays in use {what}: {error}");
                false
            }
        }
    }

    /// `None` if there is no news.
    fn look(&self) -> Option<Result<(), Unusable>> {
        let files: Vec<_> = self.settings.files().map(state_of).collect();
        let mut read = self.read.lock();
        let has_changed = files != read.files;
        read.failed_for = read.failed_for.map(|it| it + 1);
        if !has_changed && read.failed_for < Some(RETRY_AFTER_LOOKS) {
            return None;
        }
        read.files = files;
        let replaced = self.replace(&mut read.in_use);
        read.failed_for = replaced.is_err().then_some(0);
        Some(replaced).filter(|it| has_changed || it.is_ok())
    }

    fn replace(&self, in_use: &mut TlsSettings) -> Result<(), Unusable> {
        match self.with_new_keystore(in_use) {
            Ok((settings, made)) => {
                self.now.store(Arc::new(made));
                *in_use = settings;
                Ok(())
            }
            Err(error) => {
                if let Ok(with_new_truststore) = (self.make)(in_use) {
                    self.now.store(Arc::new(with_new_truststore));
                }
                Err(error)
            }
        }
    }

    fn with_new_keystore(&self, in_use: &TlsSettings) -> Result<(TlsSettings, T), Unusable> {
        let new = self.settings.with_keystore_loaded()?;
        if check_dates(in_use).is_ok() {
            check_dates(&new)?;
        }
        let made = (self.make)(&new)?;
        Ok((new, made))
    }
}

/// Fails if no client would accept the certificate of the keystore now. Blocks.
pub(crate) fn check_dates(settings: &TlsSettings) -> Result<(), OutOfDate> {
    let now = UnixTime::now().as_secs();
    let is_valid = settings.validity().is_none_or(|it| it.contains(&now));
    is_valid.then_some(()).ok_or(OutOfDate)
}

/// Blocks.
pub(crate) fn state_of(path: PathBuf) -> FileState {
    let file = fs::metadata(path).ok()?;
    Some((file.ino(), file.ctime(), file.ctime_nsec(), file.len()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    use super::*;

    #[test]
    fn unusable_files_keep_the_old_certificate_and_are_tried_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("keystore.pem");
        let write = |from, until| {
            let key = rcgen::KeyPair::generate().unwrap();
            let mut parameters = rcgen::CertificateParams::default();
            parameters.not_before = rcgen::date_time_ymd(from, 1, 1);
            parameters.not_after = rcgen::date_time_ymd(until, 1, 1);
            let certificate = parameters.self_signed(&key).unwrap().pem();
            let next = path.with_extension("next");
            fs::write(&next, key.serialize_pem() + &certificate).unwrap();
            fs::rename(next, &path).unwrap();
        };
        write(2020, 2100);
        let keys = |key: &str| (key == "ssl.keystore.location").then(|| path.to_str().unwrap());
        let fails = Arc::new(AtomicBool::new(false));
        let failing = Arc::clone(&fails);
        let make = move |_: &TlsSettings| {
            (!failing.load(Relaxed))
                .then_some(())
                .ok_or(TlsError::NoRoots)
        };
        let renewed = Renewed::open(TlsSettings::read(keys).unwrap(), make).unwrap();
        for (from, until) in [(2020, 2021), (2099, 2100)] {
            write(from, until);
            assert!(matches!(renewed.look(), Some(Err(Unusable::Dates(_)))));
            assert!((0..2 * RETRY_AFTER_LOOKS).all(|_| renewed.look().is_none()));
        }

        fails.store(true, Relaxed);
        write(2021, 2100);
        assert!(matches!(renewed.look(), Some(Err(Unusable::Files(_)))));
        fails.store(false, Relaxed);
        let retried = (0..RETRY_AFTER_LOOKS).find_map(|_| renewed.look());
        assert!(matches!(retried, Some(Ok(()))));
    }

    #[test]
    fn a_new_truststore_applies_although_the_keystore_is_unusable() {
        let folder = tempfile::tempdir().unwrap();
        let [keystore, truststore] = ["own.pem", "ca.pem"].map(|it| folder.path().join(it));
        let own = rcgen::generate_simple_self_signed([]).unwrap();
        fs::write(&keystore, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
        fs::write(&truststore, "two CAs").unwrap();
        let keys = |key: &str| match key {
            "ssl.keystore.location" => keystore.to_str(),
            "ssl.truststore.location" => truststore.to_str(),
            _ => None,
        };
        let path = truststore.clone();
        let make = move |settings: &TlsSettings| {
            settings.server(odradek_security::tls::server::ClientAuth::None)?;
            Ok(fs::read_to_string(&path).unwrap())
        };
        let renewed = Renewed::open(TlsSettings::read(keys).unwrap(), make).unwrap();
        fs::write(&keystore, "").unwrap();
        fs::write(&truststore, "one CA").unwrap();
        assert!(matches!(renewed.look(), Some(Err(Unusable::Files(_)))));
        assert_eq!(*renewed.now(), "one CA");
    }
}
