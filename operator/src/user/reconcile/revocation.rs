//! The steps that keep the register of certificates, and revoke those of deleted KafkaUsers.
//!
//! Invariant: a certificate ends under the same conditions as a password. The register names its
//! owner, so a KafkaUser needs no finalizer, and may be deleted while no operator runs.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use super::{Pass, Work, unclaimed::Spared};
use crate::{
    brokers::Brokers,
    crd::{
        cluster::KafkaCluster,
        user::{Credential, KafkaUser},
    },
    kubernetes::manifest::Kind,
    pki::register::{REGISTER, Register},
    user::{
        error::UserError,
        names::{account_name, owner},
        retention::Holders,
    },
};

/// Whether the cluster needs a register. By default, it does from its first certificate on.
pub(super) fn is_wanted(cluster: &KafkaCluster, users: &[Arc<KafkaUser>]) -> bool {
    let has_certificate = |it: &Arc<KafkaUser>| it.spec.authentication == Credential::Tls;
    let specified = cluster.spec.certificates.revocation;
    specified.unwrap_or_else(|| users.iter().any(has_certificate))
}

impl<B: Brokers> Pass<'_, B> {
    /// A register goes on while revocation is off, so that it has no gap when that is on again.
    pub(super) async fn read_register(
        &self,
        is_wanted: bool,
    ) -> Result<Option<Register>, UserError> {
        let config_map = self.read(Kind::ConfigMap, &self.names.register()).await?;
        let exists = config_map
            .as_ref()
            .is_some_and(|it| it["data"][REGISTER].is_string());
        if !exists && !is_wanted {
            return Ok(None);
        }
        let copy = self.read(Kind::Secret, &self.names.authority()).await?;
        let now = (self.context.now)();
        Ok(Some(Register::read(
            config_map.as_ref(),
            copy.as_ref(),
            now,
        )))
    }

    /// Revokes the certificates whose KafkaUser is gone, or no longer has their name.
    pub(super) fn revoke(
        &mut self,
        works: &[Work<'_>],
        spared: &BTreeMap<String, Spared>,
        holders: &Holders,
    ) {
        let now = (self.context.now)();
        let Some(register) = &mut self.register else {
            return;
        };
        let users = works.iter().filter(|it| it.is_owner);
        let users: BTreeMap<_, _> = users.map(|it| (account_name(it.user), it.user)).collect();
        register.pass_on(now, |old| {
            let Some(user) = users.get(&old.account) else {
                let stays = spared
                    .get(&old.account)
                    .is_some_and(|it| *it != Spared::Placeholder);
                return stays.then(|| old.clone());
            };
            let new = owner(user);
            let before = holders.predecessor(&old.account, user);
            (new == *old || before.is_some_and(|it| it.uid == old.uid)).then_some(new)
        });
    }

    /// Writes the register if it has changed. That causes a reconciliation of the cluster, which
    /// signs the CRLs.
    pub(super) async fn save_register(&self) -> Result<(), UserError> {
        let Some(register) = &self.register else {
            return Ok(());
        };
        let name = self.names.register();
        let existing = self.read(Kind::ConfigMap, &name).await?;
        let document = json!({ "data": { REGISTER: register.text() } });
        self.write(Kind::ConfigMap, &name, document, existing).await
    }
}
