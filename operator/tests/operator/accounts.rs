//! The users of the brokers in memory. They refuse every change of the user `refused`.

use std::collections::BTreeMap;

use odradek_client::Error;
use odradek_operator::accounts::{Account, Accounts, Change};

use super::brokers::MemoryBrokers;

impl Accounts for MemoryBrokers {
    async fn accounts(&self, _: &str, with_acls: bool) -> Result<BTreeMap<String, Account>, Error> {
        let mut accounts = self.accounts.lock().clone();
        accounts.retain(|_, account| {
            account.acls.retain(|_| with_acls);
            *account != Account::default()
        });
        Ok(accounts)
    }

    async fn change_accounts(
        &self,
        _: &str,
        mut changes: BTreeMap<String, Vec<Change>>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let refused = changes.remove_entry("refused");
        let mut accounts = self.accounts.lock();
        for (user, changes) in changes {
            self.account_changes.lock().extend(changes.clone());
            let account = accounts.entry(user).or_default();
            for change in changes {
                apply(account, change);
            }
        }
        accounts.retain(|_, account| *account != Account::default());
        Ok(BTreeMap::from_iter(
            refused.map(|(user, _)| (user, "no".to_owned())),
        ))
    }
}

fn apply(account: &mut Account, change: Change) {
    match change {
        Change::Password(password) => account.has_password = password.is_some(),
        Change::CreateAcls(acls) => account.acls.extend(acls),
        Change::DeleteAcls(acls) => account.acls.retain(|acl| !acls.contains(acl)),
        Change::Quotas(quotas) => {
            for (kind, limit) in quotas {
                account.quotas.remove(&kind);
                account.quotas.extend(limit.map(|limit| (kind, limit)));
            }
        }
    }
}
