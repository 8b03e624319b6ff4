//! Keeps the accounts and passwords of KafkaUsers that went with their CRD or their cluster. Pure.
//!
//! Kubernetes deletes a user's Secret with the KafkaUser. So one Secret beside the cluster has a
//! copy of each password, and the identity of the KafkaUser that had it.
//!
//! Invariant: a password returns only to the same namespace and name, and never after somebody has
//! deleted just that KafkaUser or its Secret.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use odradek_client::Secret;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{departures::Departures, names::namespace};
use crate::{
    crd::{cluster::KafkaCluster, conditions::Finding, user::KafkaUser},
    kubernetes::{
        definition::Definition,
        secret::{encode, entry},
    },
    topic::status::{named, not_watched},
};

/// `UsersDescribed`: every account that the operator manages has a KafkaUser.
pub const USERS_DESCRIBED: &str = "UsersDescribed";

/// The entry of the Secret, with one line of JSON for each account.
const USERS: &str = "users";
/// A Secret holds 1 MiB.
const BYTES_MAX: usize = 1_000_000;
/// A longer password was not generated, so its owner has it.
const PASSWORD_BYTES_MAX: usize = 128;

/// The last KafkaUser of each account.
pub(super) struct Holders(BTreeMap<String, Holder>);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Holder {
    namespace: String,
    name: String,
    pub(super) uid: String,
    pub(super) created: Option<Time>,
    cluster_uid: Option<String>,
    password: Option<String>,
    /// Whether the KafkaUser went with its CRD, its namespace or its cluster.
    pub(super) is_retained: bool,
}

impl Holders {
    /// Corrupt lines count as missing. The KafkaUsers of an earlier KafkaCluster are retained:
    /// they may have gone with it, and a restore brings resources back in any order.
    pub(super) fn read(secret: Option<&Value>, cluster: &KafkaCluster) -> Self {
        let text = secret.and_then(|it| entry(it, USERS)).unwrap_or_default();
        let lines = text.lines().filter_map(|it| serde_json::from_str(it).ok());
        let mut holders = Self(lines.collect());
        let uid = cluster.uid();
        for holder in holders.0.values_mut() {
            holder.is_retained |= holder.cluster_uid != uid;
        }
        holders
    }

    /// The Secret without its name. If it is full, the users of `home` come first.
    pub(super) fn document(&self, home: &str) -> Value {
        let mut holders: Vec<_> = self.0.iter().collect();
        holders.sort_by_key(|(_, it)| it.namespace != home);
        let mut lines = "\n".to_owned();
        for holder in holders {
            if lines.len() < BYTES_MAX {
                lines.extend([&json!(holder).to_string(), "\n"]);
            }
        }
        json!({ "data": { USERS: encode(&lines) } })
    }

    pub(super) fn get(&self, account: &str) -> Option<&Holder> {
        self.0.get(account)
    }

    /// Marks the holders that went with their CRD.
    pub(super) fn check(&mut self, definition: &Definition, departures: &Departures) {
        for holder in self.0.values_mut() {
            let is_interrupted = departures.is_interrupted(&holder.uid);
            holder.is_retained |= !definition.has_outlived(holder.created.as_ref(), is_interrupted);
        }
    }

    /// The password that a KafkaUser had before it went with its CRD or its cluster.
    pub(super) fn password(&self, account: &str, user: &KafkaUser) -> Option<Secret> {
        let holder = self.predecessor(account, user)?;
        holder.password.clone().map(Secret::from)
    }

    /// The same KafkaUser before it went with its CRD or its cluster.
    pub(super) fn predecessor(&self, account: &str, user: &KafkaUser) -> Option<&Holder> {
        self.get(account).filter(|holder| {
            holder.is_retained
                && user.metadata.uid.as_ref() != Some(&holder.uid)
                && (holder.namespace == namespace(user) && holder.name == user.name_any())
        })
    }

    /// Records the KafkaUser that has an account now.
    pub(super) fn set(
        &mut self,
        account: String,
        user: &KafkaUser,
        cluster: &KafkaCluster,
        password: Option<&Secret>,
    ) {
        let password = password.filter(|it| {
            user.spec.password_secret.is_none() && it.reveal().len() <= PASSWORD_BYTES_MAX
        });
        let holder = Holder {
            namespace: namespace(user).to_owned(),
            name: user.name_any(),
            uid: user.uid().unwrap_or_default(),
            created: user.creation_timestamp(),
            cluster_uid: cluster.uid(),
            password: password.map(|it| it.reveal().to_owned()),
            is_retained: false,
        };
        self.0.insert(account, holder);
    }

    /// Records that a holder's KafkaUser still exists, so that its deletion revokes the account.
    pub(super) fn confirm(&mut self, account: &str, user: &KafkaUser, cluster: &KafkaCluster) {
        let holder = self.0.get_mut(account);
        if let Some(holder) = holder.filter(|it| user.metadata.uid.as_ref() == Some(&it.uid)) {
            holder.cluster_uid = cluster.uid();
            holder.is_retained = false;
        }
    }

    pub(super) fn retain(&mut self, has_account: impl Fn(&str) -> bool) {
        self.0.retain(|account, _| has_account(account));
    }
}

/// The cluster's condition about retained accounts.
pub(super) fn described(retained: &[&str], hidden: &[&str], revoked: &[&str]) -> Finding {
    if retained.is_empty() && !hidden.is_empty() {
        return not_watched(USERS_DESCRIBED, hidden);
    }
    if retained.is_empty() && !revoked.is_empty() {
        let message = format!(
            "{}: these users are revoked, perhaps in place of Strimzi's. They keep deny ACLs, so \
             that nobody gains access. Apply the KafkaUsers again, or remove those ACLs \
             with kafka-acls.sh",
            named(revoked)
        );
        return Finding::new(USERS_DESCRIBED, false, "ResourcesKeptClosed", message);
    }
    if retained.is_empty() {
        let message = "every user that the operator manages has a KafkaUser";
        return Finding::new(USERS_DESCRIBED, true, "EveryUserHasResource", message);
    }
    let message = format!(
        "{}: these users keep their passwords, ACLs and quotas, because their KafkaUsers went with \
         the CRD, the namespace or the KafkaCluster. Install the CRD if it is missing and apply \
         them again, which brings their Secrets back. To revoke a user, delete its KafkaUser after \
         that",
        named(retained)
    );
    Finding::new(USERS_DESCRIBED, false, "UsersRetained", message)
}
