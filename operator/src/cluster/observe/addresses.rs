//! How the operator reaches the admin ports of brokers, and how it reports brokers that do not
//! answer.

use std::{
    error::Error,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use k8s_openapi::jiff::Timestamp;

use super::pods::BrokerPod;
use crate::cluster::model::names::ADMIN_PORT;

/// The innermost error, such as `Connection refused`. The outer errors only say that a request
/// failed.
pub(crate) fn root_cause(error: &dyn Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// Uses the pod's IP address, because a new host name takes some seconds to resolve.
pub(crate) fn admin_address(pod: &BrokerPod) -> Option<String> {
    let address: IpAddr = pod.address.as_ref()?.parse().ok()?;
    Some(SocketAddr::new(address, ADMIN_PORT).to_string())
}

/// An expected change for which the operator must poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiting {
    /// The earliest time at which the change could have happened.
    pub since: Timestamp,
    /// The problem that lasts until the change happens.
    pub message: String,
}

impl Waiting {
    /// A broker that runs and gives no answer.
    pub(crate) fn silent(pod: &BrokerPod, since: Timestamp, error: &kube::Error) -> Self {
        let name = &pod.name;
        let cause = root_cause(error);
        let address = admin_address(pod).unwrap_or_default();
        let message = format!("{name} does not answer the operator at {address}: {cause}");
        Self { since, message }
    }

    /// The time until the next poll. It grows with the length of the wait.
    pub fn pause(&self, now: Timestamp) -> Duration {
        self.age(now) / 4
    }

    /// The message for people, once the brokers have had time to start.
    pub fn complaint(&self, now: Timestamp) -> Option<String> {
        (START_MAX <= self.age(now)).then(|| {
            let message = &self.message;
            format!(
                "{message}. If a NetworkPolicy blocks the operator, set spec.networkPolicy to true"
            )
        })
    }

    fn age(&self, now: Timestamp) -> Duration {
        Duration::try_from(now.duration_since(self.since)).unwrap_or_default()
    }
}

/// A healthy broker answers within this time after its start.
const START_MAX: Duration = Duration::from_secs(10);
