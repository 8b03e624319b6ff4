//! The accounts that the operator manages and their owners, in a ConfigMap of the cluster's
//! namespace. Pure.
//!
//! An account in the list without a KafkaUser is removed from the brokers, unless it went with the
//! CRD. So a KafkaUser needs no finalizer, and may be deleted while no operator runs. Other
//! accounts are never changed.
//!
//! Invariant: an account has one owner. It passes to another namespace only when the brokers have
//! nothing left of it.

use std::collections::BTreeMap;

use kube::ResourceExt;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    error::UserError,
    names::{is_tenant, namespace},
};
use crate::{
    brokers::accounts::{Account, principal_of},
    crd::user::{Credential, KafkaUser},
};

/// The accounts, each with [`Entry::has_acls`]. The first release reads only this entry.
const ACCOUNTS: &str = "accounts.json";
/// The other fields of each [`Entry`].
const OWNERS: &str = "owners.json";

/// A ConfigMap holds 1 MiB.
const BYTES_MAX: usize = 1_000_000;
/// Beyond this size, only the cluster's own namespace gets new accounts.
const BYTES_FOR_TENANTS_MAX: usize = 800_000;
/// No other namespace can fill the ConfigMap.
const BYTES_PER_TENANT_MAX: usize = 250_000;
/// The most bytes that an account needs besides its names.
const SYNTAX_BYTES_MAX: usize = 64;

/// The managed accounts by name.
#[derive(Debug, Default)]
pub(super) struct Ledger(BTreeMap<String, Entry>);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    /// The namespace of the KafkaUser that owns the account.
    namespace: String,
    /// The name of that KafkaUser; empty if it is unknown.
    name: String,
    /// Whether the operator may have given the account a password.
    has_password: bool,
    /// Whether the operator may have given the account ACLs.
    #[serde(skip)]
    has_acls: bool,
}

/// A KafkaUser that asks for an account.
pub(super) struct Claim<'a> {
    pub(super) user: &'a KafkaUser,
    pub(super) account: String,
    /// Whether the user may take an account that somebody has made with tools.
    pub(super) may_adopt: bool,
}

/// The principals of all managed accounts.
pub(crate) fn principals(config_map: Option<&Value>) -> Vec<String> {
    let accounts: BTreeMap<String, bool> = parse(config_map, ACCOUNTS);
    accounts
        .keys()
        .map(String::as_str)
        .map(principal_of)
        .collect()
}

impl Ledger {
    /// Reads the ConfigMap. A missing or corrupt list counts as empty, which removes no account. An
    /// account without an owner belongs to `home`, the cluster's namespace.
    pub(super) fn read(config_map: Option<&Value>, home: &str) -> Self {
        let mut owners: BTreeMap<String, Entry> = parse(config_map, OWNERS);
        let entry = |(account, has_acls): (String, bool)| {
            let entry = owners.remove(&account).unwrap_or_else(|| Entry {
                namespace: home.to_owned(),
                has_password: true,
                ..Entry::default()
            });
            (account, Entry { has_acls, ..entry })
        };
        Self(parse(config_map, ACCOUNTS).into_iter().map(entry).collect())
    }

    /// Decides the claims, records the owners, and forgets accounts that nobody claims once the
    /// brokers have nothing left of them. Returns one result for each claim.
    ///
    /// Unless `existing` `shows_acls`, the accounts that may have some stay listed.
    pub(super) fn assign(
        &mut self,
        claims: &[Claim<'_>],
        existing: &BTreeMap<String, Account>,
        shows_acls: bool,
    ) -> Vec<Result<(), UserError>> {
        let mut order: Vec<_> = claims.iter().enumerate().collect();
        order.sort_by_cached_key(|(_, Claim { user, account, .. })| {
            let entry = self.0.get(account);
            let is_from_elsewhere = entry.is_none_or(|it| it.namespace != namespace(user));
            let is_other = is_from_elsewhere || entry.is_none_or(|it| it.name != user.name_any());
            (is_other, is_from_elsewhere, user.creation_timestamp())
        });
        let mut results: Vec<_> = claims.iter().map(|_| Ok(())).collect();
        let mut owners = BTreeMap::<&str, &KafkaUser>::new();
        let mut room = Room::default();
        for (account, entry) in &self.0 {
            room.add(
                &entry.namespace,
                cost(account, &entry.namespace, &entry.name),
            );
        }
        for (index, claim) in order {
            results[index] = match owners.get(claim.account.as_str()) {
                Some(owner) => Err(conflict(claim, owner)),
                None => self.take(claim, existing, &mut room),
            };
            if results[index].is_ok() {
                owners.insert(&claim.account, claim.user);
            }
        }
        self.0.retain(|account, entry| {
            owners.contains_key(account.as_str())
                || entry.managed(existing.get(account)) != Account::default()
                || entry.has_acls && !shows_acls
        });
        results
    }

    /// Gives an account that no other claim has won to this claim.
    fn take(
        &mut self,
        claim: &Claim<'_>,
        existing: &BTreeMap<String, Account>,
        room: &mut Room,
    ) -> Result<(), UserError> {
        let Claim { user, account, .. } = claim;
        let existing = existing.get(account);
        match self.0.get(account) {
            None if existing.is_some() && !claim.may_adopt => {
                return Err(UserError::Conflict(format!(
                    "the brokers have a user {account} that no KafkaUser has made: choose another \
                     spec.userName, or ask the cluster's owner for the name in \
                     spec.allowedNamespaces.grants"
                )));
            }
            Some(entry)
                if entry.namespace != namespace(user)
                    && entry.managed(existing) != Account::default() =>
            {
                return Err(UserError::WaitingForName);
            }
            _ => {}
        }
        let mut name = user.name_any();
        let listed = self.0.get(account);
        if let Some(entry) = listed.filter(|it| it.namespace == namespace(user)) {
            // A namespace never loses an account for lack of room.
            let more = name.len().saturating_sub(entry.name.len());
            if 0 < more && !room.take(user, more) {
                name.clear();
            }
        } else if !room.take(user, cost(account, namespace(user), &name)) {
            return Err(UserError::TooManyUsers);
        }
        let entry = self.0.entry(account.clone()).or_default();
        namespace(user).clone_into(&mut entry.namespace);
        entry.name = name;
        entry.has_acls |= !user.spec.acls.is_empty();
        entry.has_password =
            user.spec.authentication == Credential::Scram || entry.managed(existing).has_password;
        Ok(())
    }

    /// Each managed account with the namespace of its owner, and the part of `existing` that the
    /// operator manages.
    pub(super) fn accounts<'a>(
        &'a self,
        existing: &'a BTreeMap<String, Account>,
    ) -> impl Iterator<Item = (&'a String, &'a str, Account)> {
        self.0.iter().map(|(account, entry)| {
            let managed = entry.managed(existing.get(account));
            (account, entry.namespace.as_str(), managed)
        })
    }

    /// The ConfigMap without its name.
    pub(super) fn document(&self) -> Value {
        let accounts = self.0.iter().map(|(name, entry)| (name, entry.has_acls));
        json!({ "data": {
            ACCOUNTS: json!(accounts.collect::<BTreeMap<_, _>>()).to_string(),
            OWNERS: json!(self.0).to_string(),
        }})
    }
}

impl Entry {
    /// The account without a password that somebody else has set.
    fn managed(&self, existing: Option<&Account>) -> Account {
        let mut account = existing.cloned().unwrap_or_default();
        account.has_password &= self.has_password;
        account.has_foreign_password &= self.has_password;
        account
    }
}

/// Counts the bytes that accounts take in the ConfigMap.
#[derive(Default)]
struct Room {
    bytes: usize,
    by_namespace: BTreeMap<String, usize>,
}

impl Room {
    /// Takes more bytes for the namespace of a user, if there are enough.
    fn take(&mut self, user: &KafkaUser, more: usize) -> bool {
        let own = self.by_namespace.get(namespace(user)).copied().unwrap_or(0);
        let fits = if is_tenant(user) {
            own + more <= BYTES_PER_TENANT_MAX && self.bytes + more <= BYTES_FOR_TENANTS_MAX
        } else {
            self.bytes + more <= BYTES_MAX
        };
        if fits {
            self.add(namespace(user), more);
        }
        fits
    }

    fn add(&mut self, namespace: &str, bytes: usize) {
        self.bytes += bytes;
        *self.by_namespace.entry(namespace.to_owned()).or_default() += bytes;
    }
}

/// The bytes of one account. Both lists have its name, with the escapes of JSON.
fn cost(account: &str, namespace: &str, name: &str) -> usize {
    2 * json!(account).to_string().len() + namespace.len() + name.len() + SYNTAX_BYTES_MAX
}

fn parse<T: DeserializeOwned>(config_map: Option<&Value>, key: &str) -> BTreeMap<String, T> {
    let text = config_map.and_then(|it| it["data"][key].as_str());
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// The message names the owner only to its own namespace.
fn conflict(claim: &Claim<'_>, owner: &KafkaUser) -> UserError {
    let owner = if namespace(owner) == namespace(claim.user) {
        format!("the KafkaUser {}", owner.name_any())
    } else {
        "a KafkaUser of another namespace".to_owned()
    };
    UserError::Conflict(format!(
        "the user {} belongs to {owner}: choose another spec.userName, or delete one of the two",
        claim.account
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_that_has_used_its_room_keeps_its_users_and_leaves_room_for_others() {
        let user = |namespace: &str, nth: usize| -> KafkaUser {
            let user = json!({
                "apiVersion": "kafka.odradek.io/v1alpha1",
                "kind": "KafkaUser",
                "metadata": { "name": format!("{nth:0253}"), "namespace": namespace },
                "spec": {
                    "cluster": "demo",
                    "clusterNamespace": "kafka",
                    "authentication": "external",
                },
            });
            serde_json::from_value(user).unwrap()
        };
        let mut users: Vec<_> = (0..500).map(|nth| user("shop", nth)).collect();
        users.extend([user("bank", 500), user("kafka", 501)]);
        let claims = users.iter().enumerate().map(|(nth, user)| Claim {
            user,
            account: format!("{nth:03}{}", "\"".repeat(250)),
            may_adopt: false,
        });
        let claims = claims.collect::<Vec<_>>();
        let mut ledger = Ledger::default();
        for _ in 0..2 {
            let results = ledger.assign(&claims, &BTreeMap::new(), true);
            let kept = results.iter().take_while(|it| it.is_ok()).count();
            assert_eq!((kept, ledger.0.len()), (187, 189));
            assert!(matches!(results[499], Err(UserError::TooManyUsers)));
            assert!(results[500..].iter().all(Result::is_ok));
        }
    }
}
