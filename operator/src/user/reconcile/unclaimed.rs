//! The steps for accounts whose KafkaUsers are gone: which of them stay, and who had them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Client, ResourceExt};
use serde_json::Value;

use super::{Pass, Users, Work};
use crate::{
    brokers::{Brokers, accounts::Account},
    cluster::observe::objects::namespaces,
    crd::{
        admission::{self, admit},
        user::{Credential, KafkaUser},
    },
    kubernetes::{definition::Definition, manifest::Kind, strimzi},
    pki::register::Register,
    topic::{
        present,
        publish::{Notice, Publisher},
    },
    user::{
        error::UserError,
        ledger::Ledger,
        names::account_name,
        plan::{is_marker, placeholder},
        retention::{self, Holder, Holders},
        status::is_open_without_acls,
    },
};

/// Why an account without a KafkaUser stays.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spared {
    /// The cluster goes too.
    WithCluster,
    /// The operator cannot see the KafkaUsers of its namespace, which may still exist.
    Hidden,
    /// It is revoked, perhaps in place of Strimzi's, and that must give nobody more rights.
    Placeholder,
    /// The quiet period lasts.
    Undecided,
    /// The KafkaUser went with its CRD or its cluster.
    Retained,
}

/// A namespace whose KafkaUsers the operator cannot see. Its deletion takes the operator's Role.
enum Hidden {
    Deleted,
    /// It exists since this time; `None` if the operator cannot read it.
    Present(Option<Time>),
}

impl Hidden {
    /// A failure holds up no other user.
    async fn read(client: &Client, name: &str) -> Self {
        match namespaces(client).get_opt(name).await {
            Ok(Some(it)) if it.metadata.deletion_timestamp.is_none() => {
                Self::Present(it.creation_timestamp())
            }
            Ok(_) => Self::Deleted,
            Err(error) => {
                tracing::debug!(namespace = name, "read the namespace: {error}");
                Self::Present(None)
            }
        }
    }

    /// A namespace that is younger than a KafkaUser has only the name of that user's.
    fn may_have(&self, holder: Option<&Holder>) -> bool {
        match (self, holder.and_then(|it| it.created.as_ref())) {
            (Self::Deleted, _) => false,
            (Self::Present(Some(since)), Some(created)) => since <= created,
            (Self::Present(_), _) => true,
        }
    }
}

impl<B: Brokers> Pass<'_, B> {
    /// Decides which accounts stay without a KafkaUser.
    pub(super) async fn spare(
        &self,
        ledger: &Ledger,
        works: &[Work<'_>],
        users: &Users<'_>,
        holders: &mut Holders,
    ) -> Result<BTreeMap<String, Spared>, UserError> {
        let client = &self.context.client;
        let failed =
            |what: &'static str| move |error| UserError::of_request(what.to_owned(), error);
        let definition = Definition::read::<KafkaUser>(client).await;
        let definition = definition.map_err(failed("CRD of KafkaUser"))?;
        holders.check(&definition, users.departures);
        let claimed = claimed(works);
        let mut spared = BTreeMap::new();
        // The ledger forgets a user that has only a certificate.
        let owners = self.register.iter().flat_map(Register::owners);
        let owners = owners.map(|it| (&it.account, it.namespace.as_str(), Account::default()));
        let accounts = owners.chain(ledger.accounts(&self.existing));
        let unclaimed: Vec<_> = accounts.filter(|(it, ..)| !claimed.contains(*it)).collect();
        if unclaimed.is_empty() {
            return Ok(spared);
        }
        let cluster = present(client, self.cluster)
            .await
            .map_err(failed("KafkaCluster"))?;
        let key = (self.names.namespace().to_owned(), self.cluster.name_any());
        let is_open = is_open_without_acls(&self.cluster.spec);
        let is_ambiguous = strimzi::is_beside(client, self.cluster)
            .await
            .map_err(failed("API groups"))?;
        let mut hidden = BTreeMap::new();
        for (account, namespace, existing) in unclaimed {
            if (users.is_hidden)(namespace) && !hidden.contains_key(namespace) {
                hidden.insert(namespace, Hidden::read(client, namespace).await);
            }
            let closes = !placeholder(&existing, is_open).acls.is_empty();
            let holder = holders.get(account);
            let why = if cluster.is_none() {
                Spared::WithCluster
            } else if hidden.get(namespace).is_some_and(|it| it.may_have(holder)) {
                Spared::Hidden
            } else if admit(admission::Kind::User, namespace, &key, Some(self.cluster)).is_err() {
                continue;
            } else if definition == Definition::Removed || holder.is_some_and(|it| it.is_retained) {
                Spared::Retained
            } else if holder.is_some_and(|it| users.departures.is_recent(&it.uid, users.observed)) {
                Spared::Undecided
            } else if closes && (is_ambiguous || existing.acls.iter().any(is_marker)) {
                Spared::Placeholder
            } else {
                continue;
            };
            spared.insert(account.clone(), why);
        }
        Ok(spared)
    }

    pub(super) async fn save_holders(
        &self,
        mut holders: Holders,
        works: &[Work<'_>],
        spared: &BTreeMap<String, Spared>,
        existing: Option<Value>,
        is_register_saved: bool,
    ) -> Result<(), UserError> {
        let claimed = claimed(works);
        let stays = |account: &str| {
            spared
                .get(account)
                .is_some_and(|it| *it != Spared::Placeholder)
        };
        holders.retain(|account| claimed.contains(account) || stays(account));
        for Work { user, stored, .. } in works {
            let account = account_name(user);
            // The stored register still names the predecessor. Without that holder, the next pass
            // would revoke the certificates that this user inherits.
            let inherits = !is_register_saved
                && user.spec.authentication == Credential::Tls
                && holders.predecessor(&account, user).is_some();
            if !inherits && let Some(stored) = stored {
                holders.set(account, user, self.cluster, stored.password.as_ref());
            } else {
                holders.confirm(&account, user, self.cluster);
            }
        }
        let document = holders.document(self.names.namespace());
        self.write(Kind::Secret, &self.names.passwords(), document, existing)
            .await
    }

    pub(super) async fn tell_cluster(
        &self,
        spared: &BTreeMap<String, Spared>,
    ) -> Result<(), UserError> {
        let lists = [Spared::Retained, Spared::Hidden, Spared::Placeholder].map(|why| {
            let accounts = spared.iter().filter(|(_, it)| **it == why);
            accounts.map(|it| it.0.as_str()).collect::<Vec<_>>()
        });
        let [retained, hidden, revoked] = &lists;
        let notice = if lists.iter().all(Vec::is_empty) {
            Notice::UpdateOnly
        } else {
            Notice::Event
        };
        let publisher = Publisher {
            client: &self.context.client,
            recorder: &self.context.recorder,
            now: (self.context.now)(),
        };
        let finding = retention::described(retained, hidden, revoked);
        let told = publisher.tell_cluster(self.cluster, finding, notice);
        told.await
            .map_err(|error| UserError::of_request("KafkaCluster".to_owned(), error))
    }
}

/// The accounts that have a KafkaUser.
fn claimed(works: &[Work<'_>]) -> BTreeSet<String> {
    let owners = works.iter().filter(|work| work.is_owner);
    owners.map(|work| account_name(work.user)).collect()
}
