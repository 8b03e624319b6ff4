//! `--entity-type users`: SCRAM credentials.

use std::collections::BTreeMap;

use odradek_client::{
    Mechanism, ScramHash,
    admin::{configs::ConfigChange, users::ScramAlteration},
};

use super::{ConfigsFailure, Options, alter, entity::UsageError};
use crate::output;

/// The default number of SCRAM iterations.
const ITERATIONS_DEFAULT: u32 = 4096;

/// Prints the mechanisms of one user, or of all.
pub(super) async fn describe(options: &Options, name: Option<&str>) -> Result<(), ConfigsFailure> {
    let names: Vec<_> = name.into_iter().collect();
    for (user, known) in options.admin().describe_scram_users(&names).await? {
        let known = match known {
            // A user without a credential is skipped. That is not an error.
            Err(error) if error.code() == Some(odradek_client::ErrorCode::ResourceNotFound) => {
                continue;
            }
            known => known?,
        };
        let known = known.into_iter().map(|(hash, iterations)| {
            format!("{}=iterations={iterations}", Mechanism::Scram(hash))
        });
        let known: Vec<_> = known.collect();
        output::line(&format!(
            "SCRAM credential configs for user-principal '{user}' are {}",
            known.join(", ")
        ));
    }
    Ok(())
}

/// Sets and removes the SCRAM credentials of a user.
pub(super) async fn alter(options: &Options, name: &str) -> Result<(), ConfigsFailure> {
    let alterations = alterations(alter::changes(options)?)?;
    options.admin().alter_scram_user(name, &alterations).await?;
    output::line(&format!("Completed updating config for user {name}."));
    Ok(())
}

fn alterations(
    changes: BTreeMap<String, ConfigChange>,
) -> Result<Vec<ScramAlteration>, UsageError> {
    let changes = changes.into_iter().map(|(key, change)| {
        let Ok(Mechanism::Scram(mechanism)) = key.parse() else {
            return Err(UsageError::NoCredential(key));
        };
        let password = match change {
            ConfigChange::Set(value) => Some(password(mechanism, &value)?),
            _ => None,
        };
        Ok(ScramAlteration {
            mechanism,
            password,
        })
    });
    changes.collect()
}

/// Reads `iterations=8192,password=secret`. `iterations` is optional.
fn password(mechanism: ScramHash, text: &str) -> Result<(odradek_client::Secret, u32), UsageError> {
    let malformed = || UsageError::MalformedCredential(Mechanism::Scram(mechanism).name());
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        None => (ITERATIONS_DEFAULT, text),
        Some(text) => {
            let (iterations, rest) = text.split_once(',').ok_or_else(malformed)?;
            (iterations.trim().parse().map_err(|_| malformed())?, rest)
        }
    };
    let password = rest
        .trim_start()
        .strip_prefix("password=")
        .ok_or_else(malformed)?;
    if password.is_empty() {
        return Err(malformed());
    }
    Ok((password.into(), iterations))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(value: &str) -> Result<(String, u32), UsageError> {
        let read = password(ScramHash::Sha256, value);
        read.map(|(password, iterations)| (password.reveal().to_owned(), iterations))
    }

    #[test]
    fn a_password_may_come_with_the_number_of_iterations() {
        assert_eq!(read("password=a=b,c").unwrap(), ("a=b,c".to_owned(), 4096));
        assert_eq!(
            read("iterations=8192,password=x").unwrap(),
            ("x".to_owned(), 8192)
        );
        for wrong in [
            "",
            "x",
            "password=",
            "iterations=5",
            "iterations=x,password=y",
        ] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn quotas_are_not_taken_for_passwords() {
        let quota = [("producer_byte_rate".to_owned(), ConfigChange::Delete)];
        let refused = alterations(quota.into()).unwrap_err().to_string();
        assert!(refused.contains("producer_byte_rate"), "{refused}");
    }
}
