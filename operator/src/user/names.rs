//! The name of a user on the brokers, and the names that no KafkaUser may have. Pure.

use kube::ResourceExt;

use super::error::UserError;
use crate::{
    brokers::accounts::{GROUP, account_of_user, principal_of},
    crd::user::{Credential, KafkaUser},
    pki::{
        authority::{BROKERS_SUBJECT, OPERATOR_SUBJECT},
        register::Owner,
    },
};

/// The names in principals that stand for many clients.
pub(super) const SHARED_NAMES: [&str; 2] = ["ANONYMOUS", "*"];

/// The longest common name of a certificate (RFC 5280, appendix A).
const COMMON_NAME_MAX: usize = 64;

/// The namespace of the resource.
pub(super) fn namespace(user: &KafkaUser) -> &str {
    user.metadata.namespace.as_deref().unwrap_or_default()
}

/// Whether the resource is outside the namespace of its cluster.
pub(super) fn is_tenant(user: &KafkaUser) -> bool {
    let home = user.spec.cluster_namespace.as_deref();
    home.is_some_and(|home| home != namespace(user))
}

/// The beginning of the names that belong to a namespace. Kubernetes allows no `_` in the name of a
/// namespace or a resource. So no prefix begins with another one, and no default name of the
/// cluster's own namespace has a prefix.
pub(crate) fn prefix(namespace: &str) -> String {
    format!("{namespace}_")
}

/// The name in the user's login or certificate.
pub(super) fn user_name(user: &KafkaUser) -> String {
    match &user.spec.user_name {
        Some(name) => name.clone(),
        None if is_tenant(user) => prefix(namespace(user)) + &user.name_any(),
        None => user.name_any(),
    }
}

/// The user's name on the brokers. The forms for `scram` and `tls` differ, so an old certificate
/// does not get the rights of a user that has changed to a password.
pub(super) fn account_name(user: &KafkaUser) -> String {
    match user.spec.authentication {
        Credential::Scram => user_name(user),
        Credential::External => match &user.spec.group {
            Some(group) => format!("{GROUP}{group}"),
            None => account_of_user(&user_name(user)),
        },
        Credential::Tls => format!("CN={}", user_name(user)),
    }
}

/// The user in the register of certificates.
pub(super) fn owner(user: &KafkaUser) -> Owner {
    Owner {
        account: account_name(user),
        namespace: namespace(user).to_owned(),
        uid: user.uid().unwrap_or_default(),
    }
}

/// The user's name in ACLs.
pub(super) fn principal(user: &KafkaUser) -> String {
    principal_of(&account_name(user))
}

/// Refuses the names that are wrong in every namespace.
pub(super) fn check(user: &KafkaUser) -> Result<(), UserError> {
    let name = user_name(user);
    let credential = user.spec.authentication;
    let fault = if [BROKERS_SUBJECT, OPERATOR_SUBJECT].contains(&name.as_str()) {
        "belongs to the brokers or the operator: choose another spec.userName"
    } else if SHARED_NAMES.contains(&name.as_str()) && credential == Credential::Scram {
        "stands for many clients: choose another spec.userName, or set authentication: external"
    } else if credential == Credential::Tls && COMMON_NAME_MAX < name.len() {
        "is longer than the 64 characters that a certificate allows: set a shorter spec.userName"
    } else {
        return Ok(());
    };
    Err(UserError::NameNotAllowed(format!(
        "the name {name} {fault}"
    )))
}
