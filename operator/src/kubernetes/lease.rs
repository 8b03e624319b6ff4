//! Leader election: if several operators run, one works and the others wait.
//!
//! The leader renews a Lease. Another operator takes it over after it has seen no change for the
//! whole duration. So the clocks of different machines are never compared. If the leader cannot
//! renew in time, its process ends before anybody else can take over, and Kubernetes starts it
//! again.
//!
//! The operator has its own implementation, because the published crates still report "leader"
//! while the API server cannot be reached.

use std::time::Duration;

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
    jiff::Timestamp,
};
use kube::{
    Api,
    api::{ObjectMeta, PostParams},
};
use tokio::time::{Instant, sleep, timeout};

/// The lease is valid for this time after its last renewal.
const DURATION: Duration = Duration::from_secs(15);
/// The time between two renewals.
const RENEW_INTERVAL: Duration = Duration::from_secs(5);
/// A leader stops if it could not renew for this time. Other operators wait for [`DURATION`].
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// The time between two checks of the other operators, and the pause after a failed request.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Why this operator no longer leads.
#[derive(Debug, thiserror::Error)]
pub enum LeadershipError {
    /// Another operator has the lease.
    #[error("another operator is the leader now")]
    Taken,
    /// The lease could not be renewed in time.
    #[error("the lease could not be renewed in time")]
    Unrenewed,
}

/// Takes part in the election for one Lease.
pub struct Election {
    api: Api<Lease>,
    name: String,
    /// The unique name of this process.
    identity: String,
}

/// The last known state of the lease.
struct Sighting {
    version: Option<String>,
    since: Instant,
}

impl Election {
    /// Takes part in the election only when [`Self::win`] is called.
    pub fn new(api: Api<Lease>, name: &str, identity: String) -> Self {
        Self {
            api,
            name: name.to_owned(),
            identity,
        }
    }

    /// Returns when this process is the leader. May be cancelled.
    pub async fn win(&self) {
        let mut last = Sighting {
            version: None,
            since: Instant::now(),
        };
        loop {
            match timeout(RENEW_INTERVAL, self.try_to_win(&mut last)).await {
                Ok(Ok(true)) => return,
                Ok(Ok(false)) | Err(_) => {}
                Ok(Err(error)) => tracing::warn!("take part in the leader election: {error}"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn try_to_win(&self, last: &mut Sighting) -> kube::Result<bool> {
        let Some(lease) = self.api.get_opt(&self.name).await? else {
            // The holder of a deleted lease still works. It may have renewed since the last look.
            if last.version.is_some() && last.since.elapsed() < DURATION + RENEW_INTERVAL {
                return Ok(false);
            }
            return self.create().await;
        };
        if last.version != lease.metadata.resource_version {
            *last = Sighting {
                version: lease.metadata.resource_version.clone(),
                since: Instant::now(),
            };
        }
        let spec = lease.spec.unwrap_or_default();
        if !is_free(&spec, &self.identity, last.since.elapsed()) {
            return Ok(false);
        }
        let transitions = spec.lease_transitions.unwrap_or(0).saturating_add(1);
        let taken = self.taken(lease.metadata, transitions);
        won(self
            .api
            .replace(&self.name, &PostParams::default(), &taken)
            .await)
    }

    /// Renews the lease. Returns when the leadership is lost.
    pub async fn keep(&self) -> LeadershipError {
        let mut renewed = Instant::now();
        let mut pause = RENEW_INTERVAL;
        loop {
            sleep(pause).await;
            let Some(left) = RENEW_DEADLINE.checked_sub(renewed.elapsed()) else {
                return LeadershipError::Unrenewed;
            };
            match timeout(left, self.renew()).await {
                Ok(Ok(true)) => {
                    renewed = Instant::now();
                    pause = RENEW_INTERVAL;
                }
                Ok(Ok(false)) => return LeadershipError::Taken,
                Ok(Err(error)) => {
                    tracing::warn!("renew the lease: {error}");
                    pause = RETRY_INTERVAL;
                }
                Err(_) => return LeadershipError::Unrenewed,
            }
        }
    }

    async fn create(&self) -> kube::Result<bool> {
        let first = self.taken(ObjectMeta::default(), 0);
        won(self.api.create(&PostParams::default(), &first).await)
    }

    async fn renew(&self) -> kube::Result<bool> {
        let Some(mut lease) = self.api.get_opt(&self.name).await? else {
            return self.create().await;
        };
        let spec = lease.spec.get_or_insert_default();
        if spec.holder_identity.as_ref() != Some(&self.identity) {
            return Ok(false);
        }
        spec.renew_time = Some(MicroTime(Timestamp::now()));
        // A conflict may come from any change, such as a label. The next attempt reads the holder.
        self.api
            .replace(&self.name, &PostParams::default(), &lease)
            .await?;
        Ok(true)
    }

    /// Gives the lease back, so that the next leader need not wait.
    pub async fn release(&self) {
        let release = async {
            let mut lease = self.api.get(&self.name).await?;
            let spec = lease.spec.get_or_insert_default();
            if spec.holder_identity.as_ref() == Some(&self.identity) {
                spec.holder_identity = None;
                self.api
                    .replace(&self.name, &PostParams::default(), &lease)
                    .await?;
            }
            Ok::<_, kube::Error>(())
        };
        if !matches!(timeout(RETRY_INTERVAL, release).await, Ok(Ok(()))) {
            tracing::warn!(
                "the lease could not be released: the next leader must wait until it expires"
            );
        }
    }

    /// The lease with this process as its holder.
    fn taken(&self, metadata: ObjectMeta, transitions: i32) -> Lease {
        let now = Some(MicroTime(Timestamp::now()));
        Lease {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                managed_fields: None,
                ..metadata
            },
            spec: Some(LeaseSpec {
                holder_identity: Some(self.identity.clone()),
                lease_duration_seconds: Some(DURATION.as_secs() as i32),
                lease_transitions: Some(transitions),
                renew_time: now.clone(),
                acquire_time: now,
                ..LeaseSpec::default()
            }),
        }
    }
}

/// Whether the lease may be taken. `unchanged` is the time since its last change.
fn is_free(spec: &LeaseSpec, identity: &str, unchanged: Duration) -> bool {
    match spec.holder_identity.as_deref() {
        None | Some("") => true,
        Some(holder) => holder == identity || DURATION <= unchanged,
    }
}

/// A conflict means that another operator was faster.
fn won(written: kube::Result<Lease>) -> kube::Result<bool> {
    match written {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_taken_only_from_nobody_oneself_or_somebody_who_is_silent() {
        let held = |holder: Option<&str>| LeaseSpec {
            holder_identity: holder.map(str::to_owned),
            ..LeaseSpec::default()
        };
        let short = Duration::from_secs(14);
        assert!(is_free(&held(None), "me", Duration::ZERO));
        assert!(is_free(&held(Some("")), "me", Duration::ZERO));
        assert!(is_free(&held(Some("me")), "me", Duration::ZERO));
        assert!(!is_free(&held(Some("you")), "me", short));
        assert!(is_free(&held(Some("you")), "me", DURATION));
        assert!(RENEW_DEADLINE + RETRY_INTERVAL < DURATION);
    }
}
