//! The metrics and the problems of certificate revocation, for listeners with `ssl.crl.location`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

/// The series of all listeners.
#[derive(Debug, Default)]
pub(crate) struct CrlMetrics {
    expiry: Family<Labels, Gauge>,
    unusable: Family<Labels, Gauge>,
    closed: Family<Labels, Counter>,
    reports: Mutex<BTreeMap<String, CrlReport>>,
}

/// The problems with the CRLs of one listener.
#[derive(Debug, Default)]
pub(crate) struct CrlReport {
    pub(crate) problems: Vec<String>,
    /// Why the listener refuses its own certificate.
    pub(crate) lockout: Option<String>,
    /// Whether the lists revoke that certificate.
    pub(crate) is_own_revoked: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    listener: String,
}

impl CrlMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "odradek_tls_crl_expiry_timestamp_seconds",
            "The earliest nextUpdate of the listener's CRLs, in seconds since 1970. It is 0 while a \
             CA of the clients has no CRL",
            metrics.expiry.clone(),
        );
        registry.register(
            "odradek_tls_crl_reload_failed",
            "1 while the listener keeps earlier CRLs because its file is unusable or older",
            metrics.unusable.clone(),
        );
        registry.register(
            "odradek_tls_revoked_connections",
            "Open connections that were closed because their certificate was revoked",
            metrics.closed.clone(),
        );
        metrics
    }

    /// Creates the series of a listener. Returns the gauges of the expiry and of a failed reload.
    pub(crate) fn gauges(&self, listener: &str, expires_at: u64) -> (Gauge, Gauge) {
        let labels = labels(listener);
        let expiry = self.expiry.get_or_create_owned(&labels);
        expiry.set(expires_at.cast_signed());
        self.closed.get_or_create(&labels).inc_by(0);
        (expiry, self.unusable.get_or_create_owned(&labels))
    }

    pub(crate) fn connection_closed(&self, listener: &str) {
        self.closed.get_or_create(&labels(listener)).inc();
    }

    pub(crate) fn report(&self, listener: &str, report: CrlReport) {
        self.reports.lock().insert(listener.to_owned(), report);
    }

    /// Each problem with the name of its listener.
    pub(crate) fn problems(&self) -> Vec<(String, String)> {
        let mut all = Vec::new();
        for (listener, report) in &*self.reports.lock() {
            all.extend(
                report
                    .problems
                    .iter()
                    .map(|it| (listener.clone(), it.clone())),
            );
        }
        all
    }

    /// Whether the CRLs of the listener revoke its own certificate.
    pub(crate) fn is_own_revoked(&self, listener: &str) -> bool {
        let reports = self.reports.lock();
        reports.get(listener).is_some_and(|it| it.is_own_revoked)
    }

    /// Why the listener refuses its own certificate.
    pub(crate) fn lockout(&self, listener: &str) -> Option<String> {
        self.reports.lock().get(listener)?.lockout.clone()
    }

    /// Removes the gauges of a listener, so that no alert fires for it.
    pub(crate) fn forget(&self, listener: &str) {
        self.reports.lock().remove(listener);
        self.expiry.remove(&labels(listener));
        self.unusable.remove(&labels(listener));
    }
}

fn labels(listener: &str) -> Labels {
    let listener = listener.to_owned();
    Labels { listener }
}
