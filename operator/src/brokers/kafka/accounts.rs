//! Reads and changes the users of real brokers, by Kafka's protocol.

use std::collections::BTreeMap;

use odradek_client::{
    Admin, Error, ScramHash,
    admin::{
        acls::{AclBinding, AclFilter},
        quotas::{EntityMatch, EntityName, QuotaEntity, QuotaFilter},
        users::ScramAlteration,
    },
};
use odradek_protocol::acl::DENY;

use super::KafkaBrokers;
use crate::brokers::accounts::{Account, Accounts, Change, GROUP, account_of_user};

/// Kafka's minimum. Random passwords gain nothing from more.
const SCRAM_ITERATIONS: u32 = 4096;

impl Accounts for KafkaBrokers {
    async fn accounts(
        &self,
        bootstrap: &str,
        with_acls: bool,
    ) -> Result<BTreeMap<String, Account>, Error> {
        let admin = self.admin(bootstrap)?;
        let mut accounts = BTreeMap::<String, Account>::new();
        for (user, mechanisms) in admin.describe_scram_users(&[]).await? {
            if mechanisms?
                .iter()
                .any(|(hash, _)| *hash == ScramHash::Sha512)
            {
                accounts
                    .entry(account_of_user(&user))
                    .or_default()
                    .has_password = true;
            }
        }
        let of_users = QuotaFilter {
            user: Some(EntityMatch::Any),
            strict: true,
            ..QuotaFilter::default()
        };
        for (entity, quotas) in admin.describe_client_quotas(&of_users).await? {
            if let Some(EntityName::Named(user)) = entity.user {
                accounts.entry(account_of_user(&user)).or_default().quotas = quotas;
            }
        }
        if with_acls {
            for acl in admin.describe_acls(&AclFilter::default()).await? {
                let account = match acl.principal.strip_prefix("User:") {
                    Some(user) => account_of_user(user),
                    None if acl.principal.starts_with(GROUP) => acl.principal.clone(),
                    None => continue,
                };
                accounts.entry(account).or_default().acls.insert(acl);
            }
        }
        Ok(accounts)
    }

    async fn change_accounts(
        &self,
        bootstrap: &str,
        mut changes: BTreeMap<String, Vec<Change>>,
    ) -> Result<BTreeMap<String, Error>, Error> {
        let admin = self.admin(bootstrap)?;
        // The first ACL of a resource ends `allow.everyone.if.no.acl.found` for all its users, so
        // they get theirs in one request. After a failure, each user gets its own error below.
        let grants: Vec<_> = changes.values().flat_map(|it| only_grants(it)).collect();
        if !grants.is_empty() && admin.create_acls(&grants).await.is_ok() {
            for own in changes
                .values_mut()
                .filter(|it| !only_grants(it).is_empty())
            {
                own.retain(|it| !matches!(it, Change::CreateAcls(_)));
            }
        }
        let mut failures = BTreeMap::new();
        for (user, changes) in changes {
            if let Err(error) = change(&admin, &user, changes).await {
                failures.insert(user, error);
            }
        }
        Ok(failures)
    }
}

/// The new ACLs of one user, unless one of them denies: that one must be in force first.
fn only_grants(changes: &[Change]) -> Vec<AclBinding> {
    let mut created = Vec::new();
    for change in changes {
        if let Change::CreateAcls(acls) = change {
            created.extend_from_slice(acls);
        }
    }
    if created.iter().any(|it| it.permission == DENY) {
        created.clear();
    }
    created
}

async fn change(admin: &Admin, account: &str, changes: Vec<Change>) -> Result<(), Error> {
    let user = account.strip_prefix("User:").unwrap_or(account);
    for change in changes {
        match change {
            Change::Password(password) => {
                let alteration = ScramAlteration {
                    mechanism: ScramHash::Sha512,
                    password: password.map(|password| (password, SCRAM_ITERATIONS)),
                };
                admin.alter_scram_user(user, &[alteration]).await?;
            }
            Change::Quotas(quotas) => {
                let entity = QuotaEntity::user(user);
                admin.alter_client_quotas(&entity, &quotas).await?;
            }
            Change::CreateAcls(acls) => admin.create_acls(&acls).await?,
            Change::DeleteAcls(acls) => {
                let filters: Vec<_> = acls.into_iter().map(exactly).collect();
                admin.delete_acls(&filters).await?;
            }
        }
    }
    Ok(())
}

fn exactly(acl: AclBinding) -> AclFilter {
    AclFilter {
        resource_type: acl.resource.resource_type,
        name: Some(acl.resource.name),
        pattern_type: acl.resource.pattern_type,
        principal: Some(acl.principal),
        host: Some(acl.host),
        operation: acl.operation,
        permission: acl.permission,
    }
}
