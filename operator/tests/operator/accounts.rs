//! The users of the brokers in memory. They refuse every change of the user `refused`, and each
//! ACL with the host `refused`.

use std::collections::BTreeMap;

use odradek_client::Error;
use odradek_operator::brokers::accounts::{Account, Accounts, Change};
use odradek_protocol::ErrorCode;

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
        changes: BTreeMap<String, Vec<Change>>,
    ) -> Result<BTreeMap<String, Error>, Error> {
        let mut accounts = self.accounts.lock();
        let mut failures = BTreeMap::new();
        for (user, changes) in changes {
            let account = accounts.entry(user.clone()).or_default();
            for change in changes {
                let has_bad_host = matches!(&change, Change::CreateAcls(acls)
                    if acls.iter().any(|acl| acl.host == "refused"));
                if user == "refused" || has_bad_host {
                    let refusal = Error::Refused {
                        what: "change a user".to_owned(),
                        code: ErrorCode::InvalidRequest,
                        message: None,
                    };
                    failures.insert(user, refusal);
                    break;
                }
                self.account_changes.lock().push(change.clone());
                apply(account, change);
            }
        }
        accounts.retain(|_, account| *account != Account::default());
        Ok(failures)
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
