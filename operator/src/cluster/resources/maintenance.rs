//! Holds back a rolling restart that nobody has asked for until a maintenance window. Pure.
//!
//! Such a restart comes from a new CA in a Secret. The cluster keeps the settings with the old CA
//! meanwhile, so no other stage knows of windows, and a roll that has begun goes on. A new address
//! of a load balancer never waits, because clients cannot reach its broker.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::{revision, rollout};
use crate::{
    cluster::{
        model::{pod_revision::Startup, validate::ValidCluster},
        observe::{objects::Observed, pods::BrokerPod},
    },
    crd::{conditions::TIME, warnings::Warning},
    pki::x509::first_expiry,
};

/// The reason of the warning while a restart waits.
pub(crate) const DEFERRED: &str = "RestartDeferred";

/// The old CAs must outlast the begin of the window by this time, so that the roll can end.
const ROLL_TIME: SignedDuration = SignedDuration::from_hours(24);

/// The cluster with the CAs that its brokers have, if the new ones have to wait.
pub(crate) fn deferred(
    cluster: &ValidCluster,
    observed: &Observed,
    now: Timestamp,
) -> Option<ValidCluster> {
    let opening = cluster.windows.closed_until(now)?;
    let running = revision::earlier(observed)?;
    let mut held = cluster.clone();
    held.startup.keep_authorities_of(&running);
    let restarts = |it: &ValidCluster| revision::startup(it, observed).needs_restart_of(&running);
    let is_due = |it: &BrokerPod| {
        !rollout::runs(it, &running) || revision::is_restart_requested(it, observed)
    };
    let rolls_anyway = restarts(&held) || observed.pods.iter().any(is_due);
    let is_urgent = observed.ready() == 0 || expiry(&running)?.duration_since(opening) < ROLL_TIME;
    if !restarts(cluster) || rolls_anyway || is_urgent {
        return None;
    }
    let message = format!(
        "the brokers restart for a new CA in the maintenance window at {}. If they need it \
         earlier, set spec.restartAt",
        opening.strftime(TIME)
    );
    held.warnings.push(Warning::new(DEFERRED, message));
    Some(held)
}

/// When the first CA of these settings expires. `None` if that is unknown for any.
fn expiry(startup: &Startup) -> Option<Timestamp> {
    let of_providers = startup
        .network()
        .provider_authorities
        .values()
        .map(|it| first_expiry(it));
    let of_bucket = startup.store().and_then(|it| it.authority.as_ref());
    let of_bucket = of_bucket.map(|_| startup.chosen.bucket_authorities_expiry);
    of_providers.chain(of_bucket).min().flatten()
}
