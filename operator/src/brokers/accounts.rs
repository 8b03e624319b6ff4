//! The data that brokers store about users: passwords, ACLs and quotas.
//!
//! Users are named as in their principal, without `User:`: `alice`, or `CN=alice`. A group keeps
//! its type: `Group:ops`.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Error, Secret,
    admin::{
        acls::AclBinding,
        quotas::{QuotaKind, Quotas},
    },
};

/// The beginning of the principal of a group.
pub(crate) const GROUP: &str = "Group:";

/// The account of a user. A user whose name looks like a principal keeps `User:`, so that it is
/// never taken for a group.
pub(crate) fn account_of_user(name: &str) -> String {
    if has_type(name) {
        format!("User:{name}")
    } else {
        name.to_owned()
    }
}

/// The principal of an account.
pub(crate) fn principal_of(account: &str) -> String {
    if has_type(account) {
        account.to_owned()
    } else {
        format!("User:{account}")
    }
}

fn has_type(name: &str) -> bool {
    name.starts_with(GROUP) || name.starts_with("User:")
}

/// Everything that brokers store about one user.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Account {
    /// Whether the user can log in with SCRAM-SHA-512.
    pub has_password: bool,
    /// Whether that password has another iteration count than the operator's, so a tool has set it.
    pub has_foreign_password: bool,
    /// The ACLs with the user's principal.
    pub acls: BTreeSet<AclBinding>,
    /// The quotas for all clients of the user.
    pub quotas: Quotas,
}

/// One request that changes an [`Account`].
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Sets the password, or removes it.
    Password(Option<Secret>),
    /// Sets quotas, and removes those with `None`.
    Quotas(Vec<(QuotaKind, Option<f64>)>),
    /// Adds ACLs.
    CreateAcls(Vec<AclBinding>),
    /// Removes ACLs.
    DeleteAcls(Vec<AclBinding>),
}

/// Reads and changes the users of a cluster. `bootstrap` is the host of its bootstrap Service.
pub trait Accounts {
    /// The users that have a password, a quota or an ACL. Reads ACLs only if `with_acls` is set,
    /// because brokers of an older image refuse that without an authorizer.
    fn accounts(
        &self,
        bootstrap: &str,
        with_acls: bool,
    ) -> impl Future<Output = Result<BTreeMap<String, Account>, Error>> + Send;

    /// Makes each user's changes in order, up to the first that fails. Returns the failures by
    /// user.
    fn change_accounts(
        &self,
        bootstrap: &str,
        changes: BTreeMap<String, Vec<Change>>,
    ) -> impl Future<Output = Result<BTreeMap<String, Error>, Error>> + Send;
}
