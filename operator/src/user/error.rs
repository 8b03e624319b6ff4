//! Why a user is not reconciled, and whether a person must act.

use odradek_client::ErrorCode;

use super::password::PasswordError;
use crate::crd::conditions::Progress;

/// Why one user, or all users of a cluster, could not be reconciled.
#[derive(Debug, thiserror::Error)]
pub enum UserError {
    /// The brokers did not answer, or refused a request.
    #[error("ask the brokers: {0}")]
    Brokers(#[from] odradek_client::Error),
    /// The brokers did not make a change.
    #[error("the brokers refuse a change of the account: {0}; correct the KafkaUser")]
    Refused(odradek_client::Error),
    /// The brokers did not remove an account that has no KafkaUser.
    #[error("remove the account {0}: {1}")]
    NotRemoved(String, #[source] odradek_client::Error),
    /// The API server did not answer.
    #[error("ask the API server for the {0}: {1}")]
    Kubernetes(String, #[source] Box<kube::Error>),
    /// The API server will refuse the same request again.
    #[error(
        "the API server refuses a request for the {0}: {1}; correct the resource, or the \
         permission, quota or policy that this message names"
    )]
    RequestRefused(String, String),
    /// An answer was lost.
    #[error("the brokers or the API server have not answered in time")]
    TimedOut,
    /// A Secret or the ledger's ConfigMap belongs to somebody else.
    #[error("{0}")]
    NameTaken(String),
    /// An object of the same name is being deleted.
    #[error("waiting until the old {0} is gone")]
    Deleting(String),
    /// `spec.secret` sets a label or an annotation of the operator.
    #[error("remove {0} from spec.secret: keys with this prefix belong to the operator")]
    ReservedKey(String),
    /// The user may not have its name.
    #[error("{0}")]
    NameNotAllowed(String),
    /// The account belongs to somebody else.
    #[error("{0}")]
    Conflict(String),
    /// The brokers still have the account of the previous owner of the name.
    #[error("waiting until the brokers have forgotten the previous user of this name")]
    WaitingForName,
    /// The ledger has no room for another account of the user's namespace.
    #[error(
        "the cluster's list of users has no room for more users of this namespace: delete \
         KafkaUsers, or choose shorter names"
    )]
    TooManyUsers,
    /// The register has no room for another certificate of the user's namespace.
    #[error(
        "the cluster's list of certificates has no room for this namespace until some expire: use \
         authentication: scram, or ask the cluster's owner for a shorter certificates.validity"
    )]
    TooManyCertificates,
    /// A certificate that is not in the register could not be revoked, so nobody gets it.
    #[error("the new certificate cannot be recorded for revocation: {0}")]
    NotRecorded(String),
    /// Some ACLs exceed the rights of the user's namespace.
    #[error("{0}")]
    AclNotAllowed(String),
    /// Some quotas exceed the budget of the user's namespace.
    #[error(
        "{0}, and the user gets that: lower spec.quotas, or ask the cluster's owner to raise \
         maxQuotas in spec.allowedNamespaces.budgets"
    )]
    OverBudget(String),
    /// `spec.passwordSecret` gives no password.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// The CA cannot sign.
    #[error("issue a certificate: {0}; ask the cluster's owner to repair its CA")]
    Certificate(#[from] rcgen::Error),
}

impl UserError {
    /// The failure of a request for an object, such as `Secret billing`.
    pub(super) fn of_request(object: String, error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if matches!(status.code, 400 | 403 | 413 | 422) => {
                Self::RequestRefused(object, status.message.clone())
            }
            error => Self::Kubernetes(object, Box::new(error)),
        }
    }

    /// The failure of a change of one account.
    pub(super) fn of_change(error: odradek_client::Error) -> Self {
        match error {
            // The controller still has an image that stores no ACLs without an authorizer.
            error if error.code() == Some(ErrorCode::SecurityDisabled) => Self::Brokers(error),
            odradek_client::Error::Refused { .. } => Self::Refused(error),
            error => Self::Brokers(error),
        }
    }

    /// Whether resources that are applied together with the user may end this error.
    pub(super) fn may_be_early(&self) -> bool {
        matches!(
            self,
            Self::AclNotAllowed(_) | Self::Password(PasswordError::NoSecret(_))
        )
    }

    /// Whether the error can end without a change that the operator notices.
    pub(super) fn needs_retry(&self) -> bool {
        !matches!(
            self,
            Self::ReservedKey(_)
                | Self::NameNotAllowed(_)
                | Self::AclNotAllowed(_)
                | Self::OverBudget(_)
                | Self::Password(_)
        )
    }

    /// The error as the state of a user.
    pub fn progress(&self) -> Progress {
        let (reason, passes) = match self {
            Self::Brokers(_) => ("BrokersUnreachable", true),
            Self::Kubernetes(..) | Self::TimedOut => ("RequestFailed", true),
            Self::Deleting(_) => ("Deleting", true),
            Self::WaitingForName => ("WaitingForName", true),
            Self::Refused(_) | Self::NotRemoved(..) => ("Refused", false),
            Self::RequestRefused(..) => ("RequestRefused", false),
            Self::NameTaken(_) => ("NameTaken", false),
            Self::ReservedKey(_) => ("ReservedKey", false),
            Self::NameNotAllowed(_) => ("NameNotAllowed", false),
            Self::Conflict(_) => ("Conflict", false),
            Self::TooManyUsers => ("TooManyUsers", false),
            Self::TooManyCertificates => ("TooManyCertificates", false),
            Self::NotRecorded(_) => ("CertificateNotRecorded", false),
            Self::AclNotAllowed(_) => ("AclNotAllowed", false),
            Self::OverBudget(_) => ("OverBudget", false),
            Self::Password(_) => ("NoPassword", false),
            Self::Certificate(_) => ("CannotIssueCertificate", false),
        };
        let message = self.to_string();
        if passes {
            return Progress::Underway { reason, message };
        }
        Progress::Stalled {
            reason,
            message,
            serving: false,
        }
    }
}
