//! The data that brokers store about users: passwords, ACLs and quotas.
//!
//! Users are named as in their principal, without `User:`: `alice`, or `CN=alice`.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Error, Secret,
    admin::{
        acls::AclBinding,
        quotas::{QuotaKind, Quotas},
    },
};

/// Everything that brokers store about one user.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Account {
    /// Whether the user can log in with SCRAM-SHA-512.
    pub has_password: bool,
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
    /// because brokers without an authorizer refuse that.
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
