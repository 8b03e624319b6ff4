//! DescribeUserScramCredentials and AlterUserScramCredentials: the users' SCRAM credentials
//! (KIP-554).

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_metadata::{MetadataImage, ScramCredential, decide::scram::ScramChange};
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
            AlterUserScramCredentialsResult, ScramCredentialDeletion, ScramCredentialUpsertion,
        },
        describe_user_scram_credentials::{
            CredentialInfo, DescribeUserScramCredentialsRequest,
            DescribeUserScramCredentialsResponse, DescribeUserScramCredentialsResult,
        },
    },
};
use odradek_security::scram::{Credential, Hash};

use crate::api::{context::RequestContext, error_code};

/// Lists each user's mechanisms, without secrets. The top-level error message is empty and not
/// null, as in Kafka.
pub(in crate::api) async fn describe(
    ctx: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = ctx.services.metadata.image();
    let named = request.users.unwrap_or_default();
    let mut times_named: BTreeMap<String, usize> = BTreeMap::new();
    if named.is_empty() {
        let users = image.scram.iter();
        times_named.extend(users.map(|(user, ..)| (user.to_owned(), 1)));
    }
    for user in named {
        *times_named.entry(user.name).or_insert(0) += 1;
    }
    let users = times_named.into_iter();
    DescribeUserScramCredentialsResponse {
        error_message: Some(String::new()),
        results: users
            .map(|(user, times)| describe_user(&image, user, times))
            .collect(),
        ..Default::default()
    }
}

fn describe_user(
    image: &MetadataImage,
    user: String,
    times_named: usize,
) -> DescribeUserScramCredentialsResult {
    let refused = |error_code, message: &str| DescribeUserScramCredentialsResult {
        error_code,
        error_message: Some(format!("{message}: {user}")),
        user: user.clone(),
        ..Default::default()
    };
    if 1 < times_named {
        let message =
            "Cannot describe SCRAM credentials for the same user twice in a single request";
        return refused(ErrorCode::DuplicateResource, message);
    }
    let mechanisms = [Hash::Sha256, Hash::Sha512].into_iter();
    let credential_infos: Vec<_> = mechanisms
        .filter_map(|hash| {
            let found = image.scram.credential(&user, hash.number())?;
            Some(CredentialInfo {
                mechanism: hash.number(),
                iterations: found.iterations.cast_signed(),
            })
        })
        .collect();
    if credential_infos.is_empty() {
        let message = "Attempt to describe a user credential that does not exist";
        return refused(ErrorCode::ResourceNotFound, message);
    }
    DescribeUserScramCredentialsResult {
        user,
        credential_infos,
        ..Default::default()
    }
}

/// Sets and deletes SCRAM credentials.
pub(in crate::api) async fn alter(
    ctx: &RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deletions = request.deletions.into_iter().map(deletion);
    let changes: Vec<_> = deletions
        .chain(request.upsertions.iter().map(upsertion))
        .collect();
    let mut users: Vec<_> = changes.iter().map(|change| change.user.clone()).collect();
    users.sort_unstable();
    users.dedup();
    let random = &ctx.services.random;
    let drawn = [random.uuid(), random.uuid()]
        .map(|id| *id.as_bytes())
        .concat();
    let metadata = &ctx.services.metadata;
    let results = match metadata
        .alter_scram_credentials(changes, drawn.into())
        .await
    {
        Ok(outcome) => outcome,
        Err(error) => {
            let refusal = error_code::of_change(&error);
            users
                .into_iter()
                .map(|user| (user, Err(refusal.clone())))
                .collect()
        }
    };
    let results = results.into_iter().map(|(user, changed)| {
        let refusal = changed.err();
        if refusal.is_none() {
            tracing::info!(user, "changed the SCRAM credentials of a user");
        }
        AlterUserScramCredentialsResult {
            user,
            error_code: refusal.as_ref().map_or(ErrorCode::None, |it| it.code),
            error_message: refusal.map(|it| it.message),
        }
    });
    AlterUserScramCredentialsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

fn deletion(wanted: ScramCredentialDeletion) -> ScramChange {
    ScramChange {
        user: wanted.name,
        mechanism: wanted.mechanism,
        credential: None,
    }
}

/// Derives the keys from the salted password. An unknown mechanism is refused later.
fn upsertion(wanted: &ScramCredentialUpsertion) -> ScramChange {
    let hash = Hash::from_number(wanted.mechanism).unwrap_or(Hash::Sha256);
    let iterations = wanted.iterations.max(0).cast_unsigned();
    let made = Credential::new(hash, &wanted.salted_password, &wanted.salt, iterations);
    ScramChange {
        user: wanted.name.clone(),
        mechanism: wanted.mechanism,
        credential: Some(ScramCredential {
            salt: Bytes::from(made.salt),
            stored_key: Bytes::from(made.stored_key),
            server_key: Bytes::from(made.server_key),
            iterations,
        }),
    }
}
