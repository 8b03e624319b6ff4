//! The SCRAM credentials of users (KIP-554). Passwords are hashed here and never sent.

use std::collections::BTreeMap;

use odradek_protocol::messages::{
    alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
    },
    describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName},
};
use odradek_security::{
    scram::{Hash, random_salt},
    secret::Secret,
};

use super::Admin;
use crate::{cluster::Target, error::Error};

/// A change to one SCRAM credential of a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramAlteration {
    /// The mechanism.
    pub mechanism: Hash,
    /// The new password and its iteration count; `None` deletes the credential.
    pub password: Option<(Secret, u32)>,
}

impl Admin {
    /// The SCRAM mechanisms of users, each with its iteration count. Empty `names` means all users.
    pub async fn describe_scram_users(
        &self,
        names: &[&str],
    ) -> Result<BTreeMap<String, Result<Vec<(Hash, i32)>, Error>>, Error> {
        const WHAT: &str = "describe users";
        let users = names.iter().map(|name| UserName {
            name: (*name).to_owned(),
        });
        let request = DescribeUserScramCredentialsRequest {
            users: (!names.is_empty()).then(|| users.collect()),
        };
        let asked = self.ask(
            WHAT,
            Target::Any,
            |_| Ok(request.clone()),
            |answer| {
                Error::check(WHAT, answer.error_code, answer.error_message)?;
                let users = answer.results.into_iter().map(|user| {
                    let checked = Error::check(&user.user, user.error_code, user.error_message);
                    let known = user.credential_infos.into_iter();
                    let known = known
                        .filter_map(|it| Some((Hash::from_number(it.mechanism)?, it.iterations)));
                    (user.user, checked.map(|()| known.collect()))
                });
                Ok(users.collect())
            },
        );
        asked.await
    }

    /// Changes the SCRAM credentials of a user. The broker makes all changes or none.
    pub async fn alter_scram_user(
        &self,
        name: &str,
        alterations: &[ScramAlteration],
    ) -> Result<(), Error> {
        const WHAT: &str = "change a user";
        let mut request = AlterUserScramCredentialsRequest::default();
        for ScramAlteration {
            mechanism,
            password,
        } in alterations
        {
            let name = name.to_owned();
            let number = mechanism.number();
            let Some((password, iterations)) = password else {
                request.deletions.push(ScramCredentialDeletion {
                    name,
                    mechanism: number,
                });
                continue;
            };
            let salt = random_salt();
            let salted = mechanism.salted_password(password.reveal(), &salt, *iterations);
            request.upsertions.push(ScramCredentialUpsertion {
                name,
                mechanism: number,
                iterations: i32::try_from(*iterations).unwrap_or(i32::MAX),
                salt: salt.into(),
                salted_password: salted.into(),
            });
        }
        let asked = self.change(
            WHAT,
            Target::Controller,
            |_| Ok(request.clone()),
            |answer| {
                let mut results = answer.results.into_iter();
                results.try_for_each(|it| Error::check(WHAT, it.error_code, it.error_message))
            },
        );
        asked.await
    }
}
