//! How the operator reaches the admin ports of brokers, and what it makes of silence.

use std::{
    error::Error,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;

use super::{names::ADMIN_PORT, pods::BrokerPod};

/// The innermost error, such as `Connection refused`: those around it say that a request failed.
pub(super) fn root_cause(error: &dyn Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// Host names take some seconds to be known, so the pod is asked by its IP address.
pub(super) fn admin_address(pod: &BrokerPod) -> Option<String> {
    let address: IpAddr = pod.address.as_ref()?.parse().ok()?;
    Some(SocketAddr::new(address, ADMIN_PORT).to_string())
}

/// Something that is about to happen and has to be looked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// Since when it could have happened.
    pub since: Timestamp,
    /// What goes wrong until then.
    pub message: String,
}

impl Waiting {
    /// A broker that runs and gives no answer.
    pub(super) fn silent(pod: &BrokerPod, since: Timestamp, error: &kube::Error) -> Self {
        let (name, cause) = (&pod.name, root_cause(error));
        let address = admin_address(pod).unwrap_or_default();
        let message = format!("{name} does not answer the operator at {address}: {cause}");
        Self { since, message }
    }

    /// The longer something is missing, the less often it is looked for.
    pub fn pause(&self, now: Timestamp) -> Duration {
        self.age(now) / 4
    }

    /// What people are told, once brokers had time to start.
    pub fn complaint(&self, now: Timestamp) -> Option<String> {
        (START_MAX <= self.age(now)).then(|| {
            let message = &self.message;
            format!(
                "{message}. If a NetworkPolicy keeps the operator away, set spec.networkPolicy to true"
            )
        })
    }

    fn age(&self, now: Timestamp) -> Duration {
        Duration::try_from(now.duration_since(self.since)).unwrap_or_default()
    }
}

/// A process that runs for so long answers, unless something is wrong.
const START_MAX: Duration = Duration::from_secs(10);
