//! The failures of a KafkaMirror that the operator finds itself.

use odradek_client::Error;

use crate::credentials::external::Unusable;

/// Why a mirror is not as its KafkaMirror describes it.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// The KafkaCluster does not exist.
    #[error(
        "there is no KafkaCluster {0} in this namespace: create it, or create the KafkaMirror in \
         the namespace of its cluster"
    )]
    NoCluster(String),
    /// The KafkaCluster is paused.
    #[error("the KafkaCluster {0} is paused: set its spec.paused to false")]
    ClusterPaused(String),
    /// The KafkaCluster does not serve.
    #[error("the brokers of the KafkaCluster {0} are not ready: its status says why")]
    NoBrokers(String),
    /// A field has a mistake.
    #[error("{0}")]
    Invalid(String),
    /// A Secret is missing or unusable. The text has no part of its values.
    #[error("{0}")]
    Credentials(String),
    /// The brokers have refused a request, or have not answered.
    #[error(transparent)]
    Brokers(#[from] Error),
    /// A request to the API server has failed.
    #[error("{0}: {1}")]
    Kubernetes(String, #[source] Box<kube::Error>),
    /// The brokers or the API server are too slow.
    #[error("the brokers or the API server have not answered in time")]
    TimedOut,
}

impl From<Unusable> for MirrorError {
    fn from(unusable: Unusable) -> Self {
        match unusable {
            Unusable::Secret(message) => Self::Credentials(message),
            Unusable::Request(name, error) => {
                Self::Kubernetes(format!("read the Secret {name}"), error)
            }
        }
    }
}

impl MirrorError {
    pub(super) fn of_request(action: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        |error| Self::Kubernetes(action.into(), Box::new(error))
    }

    pub(super) fn reason(&self) -> &'static str {
        match self {
            Self::NoCluster(_) => "WaitingForCluster",
            Self::ClusterPaused(_) => "ClusterPaused",
            Self::NoBrokers(_) => "WaitingForBrokers",
            Self::Invalid(_) => "InvalidSpecification",
            Self::Credentials(_) => "NoCredentials",
            Self::Brokers(_) if self.is_permanent() => "Refused",
            Self::Brokers(_) | Self::TimedOut => "BrokersUnreachable",
            Self::Kubernetes(..) => "RequestFailed",
        }
    }

    /// Whether waiting cannot help. A missing resource may be in the same `kubectl apply`.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::ClusterPaused(_) | Self::Invalid(_) => true,
            Self::Brokers(Error::Refused { code, .. }) => !code.retriable(),
            _ => false,
        }
    }
}
