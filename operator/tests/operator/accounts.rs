//! The users of the brokers in memory. They refuse every change of the user `refused`, and each
//! ACL with the host `refused`.

use std::{collections::BTreeMap, time::Duration};

use odradek_client::Error;
use odradek_operator::brokers::accounts::{Account, Accounts, Change};
use odradek_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use super::{
    brokers::MemoryBrokers,
    real_brokers::{HOST, RealBrokers},
};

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
        Change::Password(password) => {
            account.has_password = password.is_some();
            account.has_foreign_password = false;
        }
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

#[tokio::test]
async fn real_brokers_show_the_password_of_the_operator_as_its_own() {
    let (_processes, brokers) = RealBrokers::start().await;
    let changes = [("alice".to_owned(), vec![Change::Password(Some("a".into()))])];
    let failures = brokers.change_accounts(HOST, changes.into()).await.unwrap();
    assert!(failures.is_empty(), "{failures:?}");
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        if let Some(account) = brokers.accounts(HOST, false).await.unwrap().get("alice") {
            return assert!(account.has_password && !account.has_foreign_password);
        }
        assert!(Instant::now() < deadline, "no broker shows the user");
        sleep(Duration::from_millis(50)).await;
    }
}
