//! The users of the brokers in memory. They refuse every change of the user `refused`, and each
//! ACL with the host `refused`.

use std::{collections::BTreeMap, fs, sync::Arc, time::Duration};

use odradek_client::{
    Error,
    admin::acls::{AclBinding, AclResource},
};
use odradek_harness::{
    broker::{self, Setup},
    port,
};
use odradek_operator::{
    brokers::{
        Brokers,
        accounts::{Account, Accounts, Change},
        kafka::KafkaBrokers,
    },
    credentials::access::Access,
    pki::authority::{AUTHORITY_VALIDITY, Authority, Subject},
};
use odradek_protocol::{
    ErrorCode,
    acl::{ALLOW, EVERY_OPERATION, LITERAL, ResourceType},
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::{
    brokers::MemoryBrokers,
    handshakes::BEGIN,
    real_brokers::{HOST, RealBrokers, access},
};

impl Accounts for MemoryBrokers {
    async fn accounts(&self, _: &str, with_acls: bool) -> Result<BTreeMap<String, Account>, Error> {
        if with_acls && *self.refuse_acls.lock() {
            return Err(Error::Refused {
                what: "describe ACLs".to_owned(),
                code: ErrorCode::SecurityDisabled,
                message: None,
            });
        }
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
                if let Change::Password(Some(password)) = &change {
                    let password = password.reveal().to_owned();
                    self.passwords.lock().insert(user.clone(), password);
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

#[tokio::test]
async fn a_real_broker_without_an_authorizer_stores_only_the_acls_of_the_operator() {
    let begin = BEGIN.parse().unwrap();
    let authority = Authority::new(begin).unwrap();
    let issue = |subject| {
        authority
            .issue(&subject, begin, AUTHORITY_VALIDITY)
            .unwrap()
    };
    let server = issue(Subject::Brokers(vec![HOST.to_owned()]));
    let folder = TempDir::new().unwrap();
    for (file, text) in [
        ("tls.key", server.key.reveal()),
        ("tls.crt", &server.chain),
        ("ca.crt", &server.bundle),
    ] {
        fs::write(folder.path().join(file), text).unwrap();
    }
    let port = port::unused();
    let folder_name = folder.path().display().to_string();
    let _process = Setup::default()
        .listener("SSL", port)
        .set("ssl.keystore.location", &folder_name)
        .set("ssl.truststore.location", &format!("{folder_name}/ca.crt"))
        .set("ssl.client.auth", "required")
        .start();
    let acl = AclBinding {
        resource: AclResource {
            resource_type: ResourceType::Topic.number(),
            name: "orders".to_owned(),
            pattern_type: LITERAL,
        },
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: EVERY_OPERATION,
        permission: ALLOW,
    };
    for (subject, expected) in [
        (
            Subject::User("operator".to_owned()),
            Err(Some(ErrorCode::SecurityDisabled)),
        ),
        (Subject::Operator, Ok(1)),
    ] {
        let access = Access {
            requires_tls: true,
            identity: issue(subject),
            ..access(port).await
        };
        let brokers = KafkaBrokers::new(broker::binary().to_owned());
        let brokers = brokers.with_access(Some(Arc::new(access)));
        let changes = [(
            "alice".to_owned(),
            vec![Change::CreateAcls(vec![acl.clone()])],
        )];
        let failures = brokers.change_accounts(HOST, changes.into()).await.unwrap();
        assert_eq!(failures.is_empty(), expected.is_ok(), "{failures:?}");
        let accounts = brokers.accounts(HOST, true).await;
        let stored = accounts.map(|it| it["alice"].acls.len());
        assert_eq!(stored.map_err(|it| it.code()), expected);
    }
}
