//! The list of the accounts that the operator manages, in a ConfigMap. Pure.
//!
//! An account in the list without a KafkaUser is removed from the brokers. So a KafkaUser needs no
//! finalizer, and may be deleted while no operator runs. Other accounts are never changed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    accounts::Account,
    crd::cluster::DeletionPolicy,
    kubernetes::manifest::{Kind, Manifest, Origin},
};

const ENTRY: &str = "accounts.json";

/// The managed accounts by name, each with whether the operator may have given it ACLs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Ledger(BTreeMap<String, bool>);

impl Ledger {
    /// Reads the ConfigMap. A missing or damaged list counts as empty, which removes no account.
    pub(super) fn read(config_map: Option<&Value>) -> Self {
        let text = config_map.and_then(|it| it["data"][ENTRY].as_str());
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// Adds the `wanted` accounts, and forgets others once the brokers have nothing left of them.
    /// Brokers without an authorizer keep ACLs and do not show them, so such accounts stay listed.
    pub(super) fn update(
        &mut self,
        wanted: &BTreeMap<String, Account>,
        existing: &BTreeMap<String, Account>,
        has_authorizer: bool,
    ) {
        self.0
            .retain(|name, has_acls| existing.contains_key(name) || *has_acls && !has_authorizer);
        for (name, account) in wanted {
            *self.0.entry(name.clone()).or_default() |= !account.acls.is_empty();
        }
    }

    /// The names of the managed accounts.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// The ConfigMap. The accounts are on the brokers' volumes, so it is retained if they are.
    pub(super) fn manifest(&self, name: &str, origin: &Origin, policy: DeletionPolicy) -> Manifest {
        let document = json!({ "data": { ENTRY: json!(self).to_string() } });
        let mut manifest = Manifest::new(Kind::ConfigMap, name, origin, document);
        if policy == DeletionPolicy::Retain {
            manifest.document["metadata"]["ownerReferences"] = json!([]);
        }
        manifest
    }
}
