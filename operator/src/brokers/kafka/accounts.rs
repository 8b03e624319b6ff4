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

/// Brokers show only the iteration count of a password, so an unusual count marks the operator's.
/// It is just above Kafka's minimum and default, because random passwords gain nothing from more.
const SCRAM_ITERATIONS: u32 = 4123;

impl Accounts for KafkaBrokers {
    async fn accounts(
        &self,
        bootstrap: &str,
        with_acls: bool,
    ) -> Result<BTreeMap<String, Account>, Error> {
        let admin = self.admin(bootstrap)?;
        let mut accounts = BTreeMap::<String, Account>::new();
        for (user, mechanisms) in admin.describe_scram_users(&[]).await? {
            if let Some(account) = with_password(&mechanisms?) {
                accounts.insert(account_of_user(&user), account);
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

/// The account of a user with these SCRAM credentials; `None` without SCRAM-SHA-512.
fn with_password(mechanisms: &[(ScramHash, i32)]) -> Option<Account> {
    let (_, iterations) = mechanisms.iter().find(|it| it.0 == ScramHash::Sha512)?;
    Some(Account {
        has_password: true,
        has_foreign_password: u32::try_from(*iterations) != Ok(SCRAM_ITERATIONS),
        ..Account::default()
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_iteration_count_shows_a_password_that_a_tool_has_set() {
        for (iterations, is_foreign) in [(4096, true), (8192, true), (4123, false)] {
            let mechanisms = [(ScramHash::Sha256, 4096), (ScramHash::Sha512, iterations)];
            let account = with_password(&mechanisms).unwrap();
            assert_eq!(account.has_foreign_password, is_foreign, "{iterations}");
        }
        assert_eq!(with_password(&[(ScramHash::Sha256, 4096)]), None);
    }
}
