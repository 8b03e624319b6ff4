//! Follows the CRL file of a listener, and tells open connections of their revocation.
//!
//! **Invariant:** a connection ends only if a list revokes its certificate, or is too new to name
//! it. A list that is missing or has expired only refuses new ones, so that a late renewal does not
//! stop all running applications at once.

use std::{collections::BTreeSet, future::pending, sync::Arc, time::Duration};

use odradek_security::tls::crl::{CrlFile, Expiring, Reason, Refused, Revocations};
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    authentication::certificates::{LOOK_INTERVAL, state_of},
    diagnostics::error_chain::ErrorChain,
    disk::{DiskPool, Work},
    telemetry::{crl_metrics::CrlReport, metrics::Metrics},
};

/// An unusable file is read again without a change, because the cause may be a lack of descriptors.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which the log repeats a problem.
const REMINDER_INTERVAL: Duration = Duration::from_hours(1);

/// The most CAs that a listener reports from its handshakes.
const UNCHECKED_ISSUERS_MAX: usize = 16;

/// The CRLs of a listener for its open connections. It outlives changes of the listener's keys.
#[derive(Debug)]
pub(super) struct RevocationFeed {
    lists: watch::Sender<Option<Arc<Revocations>>>,
    /// The CAs whose clients were refused for lack of a CRL since the file was read. Only a
    /// handshake shows an intermediate CA that is not in the truststore.
    unchecked_issuers: Mutex<BTreeSet<String>>,
}

/// The certificates with which a client has connected.
#[derive(Debug)]
pub(crate) struct ClientChain {
    certificates: Vec<CertificateDer<'static>>,
    lists: watch::Receiver<Option<Arc<Revocations>>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Problems {
    of_file: Option<String>,
    expiring: Vec<Expiring>,
    cas_without_list: Vec<String>,
    unchecked_issuers: BTreeSet<String>,
    /// Why the listener refuses its own certificate.
    lockout: Option<String>,
    is_own_revoked: bool,
}

impl RevocationFeed {
    pub(super) fn new() -> Self {
        Self {
            lists: watch::Sender::new(None),
            unchecked_issuers: Mutex::default(),
        }
    }

    /// Notes a client that the CRLs have refused.
    pub(super) fn note(&self, refused: &Refused) {
        let mut issuers = self.unchecked_issuers.lock();
        if refused.reason == Reason::NoList && issuers.len() < UNCHECKED_ISSUERS_MAX {
            issuers.insert(refused.issuer.clone());
        }
    }

    /// `None` for a client without a certificate. A listener without CRLs may get some later.
    pub(super) fn watch(&self, certificates: Vec<CertificateDer<'static>>) -> Option<ClientChain> {
        (!certificates.is_empty()).then(|| ClientChain {
            certificates,
            lists: self.lists.subscribe(),
        })
    }

    /// Reads the file again whenever it changes. May be cancelled.
    pub(super) async fn follow(
        &self,
        file: Option<&Arc<CrlFile>>,
        listener: &str,
        disk: &DiskPool,
        metrics: &Metrics,
    ) {
        self.lists.send_replace(file.map(|it| it.now()));
        let Some(file) = file else {
            metrics.crls.forget(listener);
            return;
        };
        let (expiry, unusable) = metrics.crls.gauges(listener, file.now().expires_at());
        let mut known = Vec::new();
        let mut read_at = Instant::now();
        let mut problems = Problems::default();
        let mut logged_at = Instant::now();
        loop {
            let is_due = problems.of_file.is_some() && RETRY_INTERVAL <= read_at.elapsed();
            let reader = Arc::clone(file);
            let before = problems.clone();
            // Handshakes use this clock too.
            let has_expired = file.now().expiring(UnixTime::now()) != problems.expiring;
            let looking = disk.submit_as(Work::Credentials, move || {
                // The state comes first, so that a change during the read is noticed later.
                let states: Vec<_> = reader.files().into_iter().map(state_of).collect();
                let is_due = is_due || has_expired || states != known;
                let read = is_due.then(|| {
                    (
                        reader.reload(),
                        reader.refusal_of_own_certificate(),
                        reader.is_own_certificate_revoked(),
                    )
                });
                (states, read)
            });
            let Ok((states, read)) = looking.await else {
                return;
            };
            known = states;
            let lists = file.now();
            if let Some((read, own_refusal, is_own_revoked)) = read {
                read_at = Instant::now();
                self.lists.send_replace(Some(Arc::clone(&lists)));
                problems.of_file = read.err().map(|error| ErrorChain(&error).to_string());
                problems.expiring = lists.expiring(UnixTime::now());
                problems.cas_without_list = lists.cas_without_list();
                problems.is_own_revoked = is_own_revoked;
                problems.lockout = own_refusal.map(|it| it.to_string());
                if problems.of_file.is_none() {
                    self.unchecked_issuers.lock().clear();
                    tracing::info!(listener, "loaded the CRLs");
                }
            }
            problems
                .unchecked_issuers
                .clone_from(&self.unchecked_issuers.lock());
            metrics.crls.report(listener, problems.report());
            if problems.cas_without_list.is_empty() && problems.unchecked_issuers.is_empty() {
                expiry.set(lists.expires_at().cast_signed());
            } else {
                expiry.set(0);
            }
            unusable.set(i64::from(problems.of_file.is_some()));
            if problems != before || REMINDER_INTERVAL <= logged_at.elapsed() {
                problems.log(listener);
                logged_at = Instant::now();
            }
            sleep(LOOK_INTERVAL).await;
        }
    }
}

impl Problems {
    /// Each problem, and whether it needs action now.
    fn sentences(&self) -> Vec<(String, bool)> {
        let mut all = Vec::new();
        if let Some(error) = &self.of_file {
            all.push((format!("the last good CRLs stay in use: {error}"), false));
        }
        for ca in &self.cas_without_list {
            let text = format!(
                "the trusted CA {ca:?} has no CRL, so its clients cannot connect; add its CRL to \
                 ssl.crl.location, or remove the CA from the truststore"
            );
            all.push((text, false));
        }
        // A trusted CA without a list explains these refusals already.
        if self.cas_without_list.is_empty() {
            for ca in &self.unchecked_issuers {
                let text = format!(
                    "the clients of the CA {ca:?} cannot connect; add a CRL for each CA of their \
                     chain to ssl.crl.location"
                );
                all.push((text, false));
            }
        }
        for list in &self.expiring {
            let (verb, link) = if list.is_expired {
                ("expired", "so")
            } else {
                ("expires", "and then")
            };
            let text = format!(
                "the CRL of {:?} {verb} at {}, {link} the clients of this CA cannot connect; \
                 renew it in ssl.crl.location",
                list.issuer, list.time
            );
            all.push((text, list.is_expired));
        }
        all
    }

    fn report(&self) -> CrlReport {
        CrlReport {
            problems: self.sentences().into_iter().map(|it| it.0).collect(),
            lockout: self.lockout.clone(),
            is_own_revoked: self.is_own_revoked,
        }
    }

    fn log(&self, listener: &str) {
        for (text, is_urgent) in self.sentences() {
            if is_urgent {
                tracing::error!(listener, "{text}");
            } else {
                tracing::warn!(listener, "{text}");
            }
        }
    }
}

impl ClientChain {
    /// Resolves when the chain is revoked, also by a list that came during the handshake. May be
    /// cancelled.
    pub(super) async fn revoked(mut self) -> Refused {
        loop {
            let lists = self.lists.borrow_and_update().clone();
            if let Some(refused) = lists.and_then(|it| it.reason_to_close(&self.certificates)) {
                return refused;
            }
            if self.lists.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}
