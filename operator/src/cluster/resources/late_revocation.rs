//! Keeps the default of `certificates.revocation` from brokers that run without it. Pure.
//!
//! Invariant: the default restarts no broker and locks out no valid certificate. It joins a roll
//! that happens anyway, if the image is new or the operator's: an old image may not know CRLs. The
//! certificates are recorded meanwhile, so that roll also ends those of users deleted before it.

use super::{build::joined_crl, revision, rollout};
use crate::{
    cluster::{
        model::{pod_revision::Startup, validate::ValidCluster},
        observe::objects::Observed,
    },
    crd::{cluster::KafkaClusterSpec, security::Listener, warnings::Warning},
};

/// Whether the specification asks for revocation. A listener's joined CRLs apply only with it.
pub(crate) fn is_specified(spec: &KafkaClusterSpec) -> bool {
    spec.certificates.revocation == Some(true)
        || spec.listeners.iter().any(|it| joined_crl(it).is_some())
}

/// Takes the default out of the settings, unless brokers have it. Returns whether it did.
pub(crate) fn hold(
    cluster: &mut ValidCluster,
    spec: &KafkaClusterSpec,
    observed: &Observed,
) -> bool {
    let is_held = cluster.startup.network().revocation
        && !is_specified(spec)
        && !stable(observed).is_some_and(|it| it.network().revocation);
    if is_held {
        set(cluster, false);
    }
    is_held
}

/// Puts a held default back if that harms nobody, and warns otherwise.
pub(crate) fn release(cluster: &mut ValidCluster, observed: &Observed, lacks_crl_key: bool) {
    let next = revision::startup(cluster, observed);
    let is_free = stable(observed).is_none_or(|running| {
        let images = [running.image(), next.image()];
        let is_recent = images[0] != images[1] || images[1] == cluster.startup.chosen.image;
        let mut listeners = running.network().listeners.iter();
        let had_users = listeners.any(Listener::may_revoke);
        next.needs_restart_of(&running) && (is_recent || !had_users)
    });
    let remedy = if lacks_crl_key {
        "CRLs would also lock out the certificates of an earlier cluster CA. Let the mTLS clients \
         load their current Secrets, and set certificates.revocation to true"
    } else if is_free {
        return set(cluster, true);
    } else {
        "That ends with the next spec.image. To restart the brokers for it now, set \
         certificates.revocation to true"
    };
    let message = format!("the brokers accept the certificates of deleted KafkaUsers. {remedy}");
    cluster.warnings.push(Warning::new("NoRevocation", message));
}

/// The settings to which the brokers return if the last change is reverted.
fn stable(observed: &Observed) -> Option<Startup> {
    let held = rollout::stored(observed).filter(|(_, it)| it.is_held());
    held.map(|(_, it)| it.stable)
        .or_else(|| revision::earlier(observed))
}

fn set(cluster: &mut ValidCluster, is_on: bool) {
    let mut network = cluster.startup.network().clone();
    network.revocation = is_on;
    cluster.startup.set_network(network);
}
