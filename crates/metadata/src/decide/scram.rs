//! Sets and removes the SCRAM credentials of users (KIP-554).

use std::collections::BTreeMap;

use bytes::Bytes;
use odradek_protocol::ErrorCode;

use super::Refusal;
use crate::{
    image::{MetadataImage, ScramCredential},
    records::{Record, RemoveScramCredentialRecord, ScramCredentialRecord, ScramDecoyKeyRecord},
};

/// The allowed numbers of hash iterations.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=16384;

/// A change of one credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramChange {
    /// The user's name.
    pub user: String,
    /// Kafka's number: 1 for SHA-256, 2 for SHA-512.
    pub mechanism: i8,
    /// The new credential. `None` removes the existing one.
    pub credential: Option<ScramCredential>,
}

/// The result for each user.
pub type Outcomes = Vec<(String, Result<(), Refusal>)>;

/// Changes the credentials of users. Each user has one result: all of its changes are made, or
/// none. `drawn` is a new random secret. It is used if the cluster has no
/// [`ScramImage::decoy_key`](crate::image::ScramImage::decoy_key) yet.
pub fn alter_credentials(
    image: &MetadataImage,
    changes: &[ScramChange],
    drawn: &Bytes,
) -> (Vec<Record>, Outcomes) {
    let mut by_user: BTreeMap<&str, Vec<&ScramChange>> = BTreeMap::new();
    for change in changes {
        by_user.entry(&change.user).or_default().push(change);
    }
    let mut records = Vec::new();
    let users = by_user.into_iter().map(|(user, changes)| {
        let new: Result<Vec<Record>, Refusal> = changes
            .iter()
            .map(|change| alter(image, &changes, change))
            .collect();
        (user.to_owned(), new.map(|new| records.extend(new)))
    });
    let outcome = users.collect();
    if !records.is_empty() && image.scram.decoy_key().is_empty() {
        let key = drawn.clone();
        records.insert(0, ScramDecoyKeyRecord { key }.into());
    }
    (records, outcome)
}

fn alter(
    image: &MetadataImage,
    all: &[&ScramChange],
    change: &ScramChange,
) -> Result<Record, Refusal> {
    let refuse = |code, message: &str| Err(Refusal::new(code, message));
    let ScramChange {
        user,
        mechanism,
        credential,
    } = change;
    if user.is_empty() {
        return refuse(
            ErrorCode::UnacceptableCredential,
            "Username must not be empty",
        );
    }
    if ![1, 2].contains(mechanism) {
        return refuse(
            ErrorCode::UnsupportedSaslMechanism,
            "Unknown SCRAM mechanism",
        );
    }
    if 1 < all
        .iter()
        .filter(|other| other.mechanism == *mechanism)
        .count()
    {
        let message = "A user credential cannot be altered twice in the same request";
        return refuse(ErrorCode::DuplicateResource, message);
    }
    let Some(credential) = credential else {
        if image.scram.credential(user, *mechanism).is_none() {
            let message = "Attempt to delete a user credential that does not exist";
            return refuse(ErrorCode::ResourceNotFound, message);
        }
        return Ok(RemoveScramCredentialRecord {
            user: user.clone(),
            mechanism: *mechanism,
        }
        .into());
    };
    if credential.iterations < *ITERATIONS.start() {
        return refuse(ErrorCode::UnacceptableCredential, "Too few iterations");
    }
    if *ITERATIONS.end() < credential.iterations {
        return refuse(ErrorCode::UnacceptableCredential, "Too many iterations");
    }
    Ok(ScramCredentialRecord {
        user: user.clone(),
        mechanism: *mechanism,
        salt: credential.salt.clone(),
        stored_key: credential.stored_key.clone(),
        server_key: credential.server_key.clone(),
        iterations: credential.iterations as i32,
    }
    .into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn change(user: &str, mechanism: i8, iterations: Option<u32>) -> ScramChange {
        ScramChange {
            user: user.to_owned(),
            mechanism,
            credential: iterations.map(|iterations| ScramCredential {
                salt: Bytes::from_static(b"salt"),
                stored_key: Bytes::from_static(b"stored"),
                server_key: Bytes::from_static(b"server"),
                iterations,
            }),
        }
    }

    /// Makes the changes, and returns the error code of each user.
    fn alter(image: &mut MetadataImage, changes: &[ScramChange]) -> Vec<(String, ErrorCode)> {
        let drawn = Bytes::from(format!("key {}", image.applied_index));
        let (records, outcome) = alter_credentials(image, changes, &drawn);
        image.applied_index += 1;
        for record in records {
            image.apply(record, 1).unwrap();
        }
        let code =
            |result: Result<(), Refusal>| result.map_or_else(|it| it.code, |()| ErrorCode::None);
        outcome
            .into_iter()
            .map(|(user, result)| (user, code(result)))
            .collect()
    }

    #[test]
    fn a_user_may_have_both_mechanisms_and_each_goes_by_itself() {
        let mut image = MetadataImage::default();
        let both = [change("al", 1, Some(4096)), change("al", 2, Some(16384))];
        assert_eq!(
            alter(&mut image, &both),
            [("al".to_owned(), ErrorCode::None)]
        );
        assert_eq!(image.scram.iter().count(), 2);
        let key = image.scram.decoy_key().clone();
        assert_eq!(key, "key 0");
        alter(&mut image, &[change("al", 1, None)]);
        assert!(image.scram.credential("al", 1).is_none());
        assert!(image.scram.credential("al", 2).is_some());
        assert_eq!(*image.scram.decoy_key(), key, "it stays for ever");
    }

    #[test]
    fn mistakes_are_told_by_user_and_change_nothing_of_that_user() {
        let mut image = MetadataImage::default();
        for (changes, expected) in [
            (
                vec![change("", 1, Some(4096))],
                ErrorCode::UnacceptableCredential,
            ),
            (
                vec![change("a", 3, Some(4096))],
                ErrorCode::UnsupportedSaslMechanism,
            ),
            (
                vec![change("a", 1, Some(4095))],
                ErrorCode::UnacceptableCredential,
            ),
            (
                vec![change("a", 1, Some(16385))],
                ErrorCode::UnacceptableCredential,
            ),
            (vec![change("a", 1, None)], ErrorCode::ResourceNotFound),
            (
                vec![change("a", 1, Some(4096)), change("a", 1, Some(4096))],
                ErrorCode::DuplicateResource,
            ),
            (
                vec![change("a", 1, Some(4096)), change("a", 2, Some(1))],
                ErrorCode::UnacceptableCredential,
            ),
        ] {
            let user = changes[0].user.clone();
            assert_eq!(alter(&mut image, &changes), [(user, expected)]);
            assert_eq!(image.scram.iter().count(), 0);
        }
        let two = [change("a", 1, Some(1)), change("b", 1, Some(4096))];
        assert_eq!(
            alter(&mut image, &two)[1],
            ("b".to_owned(), ErrorCode::None)
        );
        assert_eq!(image.scram.iter().count(), 1);
    }
}
