//! The first users of a cluster, which formatting stores in the data folder (`kafka-storage.sh
//! format --add-scram`). Without them nobody could log in to add users.
//!
//! ```text
//! <log.dirs>/initial-users
//!     version=1
//!     user=alice mechanism=SCRAM-SHA-512 iterations=8192 salt=… stored-key=… server-key=…
//! ```
//! The file has no passwords. The active controller adds the users, unless the cluster has had
//! users before. Then every node removes its file.

use std::{io, path::Path, str::FromStr, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use odradek_metadata::{ScramCredential, decide::scram::ScramChange};
use odradek_security::{
    mechanism::Mechanism,
    scram::{Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN, random_salt},
};
use odradek_storage::disk::{Disk, read_file};
use tokio_util::sync::CancellationToken;

use crate::{metadata::MetadataHandle, random::Random, voters::write_durably};

/// The file's name.
const FILE_NAME: &str = "initial-users";

const VERSION_LINE: &str = "version=1";

/// How long to wait before checking the metadata again.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// A user and its SCRAM credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialUser {
    name: String,
    hash: Hash,
    credential: Credential,
}

/// The text is not a valid `--add-scram` value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "write it as SCRAM-SHA-512=[name=alice,password=SECRET]; you may add iterations=8192 (from \
     {ITERATIONS_MIN} to {ITERATIONS_MAX}) before the password"
)]
pub struct MalformedUser;

impl FromStr for InitialUser {
    type Err = MalformedUser;

    /// Reads Kafka's `--add-scram`.
    fn from_str(text: &str) -> Result<Self, MalformedUser> {
        let (mechanism, rest) = text.split_once('=').ok_or(MalformedUser)?;
        let Ok(Mechanism::Scram(hash)) = mechanism.trim().parse() else {
            return Err(MalformedUser);
        };
        let rest = rest
            .trim()
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let (before, password) = rest
            .ok_or(MalformedUser)?
            .split_once("password=")
            .ok_or(MalformedUser)?;
        let (mut name, mut iterations) = (None, ITERATIONS_MIN);
        for option in before
            .split(',')
            .map(str::trim)
            .filter(|option| !option.is_empty())
        {
            match option.split_once('=') {
                Some(("name", value)) => name = Some(value.trim_matches('"').to_owned()),
                Some(("iterations", value)) => {
                    iterations = value.parse().map_err(|_| MalformedUser)?;
                }
                _ => return Err(MalformedUser),
            }
        }
        let password = password.trim_matches('"');
        let name = name.filter(|name| !name.is_empty() && !name.contains(char::is_whitespace));
        if password.is_empty() || !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(MalformedUser);
        }
        let salt = random_salt();
        let salted = hash.salted_password(password, &salt, iterations);
        Ok(Self {
            name: name.ok_or(MalformedUser)?,
            hash,
            credential: Credential::new(hash, &salted, &salt, iterations),
        })
    }
}

impl InitialUser {
    fn line(&self) -> String {
        let Credential {
            salt,
            stored_key,
            server_key,
            iterations,
        } = &self.credential;
        let [salt, stored, server] = [salt, stored_key, server_key].map(|it| BASE64.encode(it));
        let mechanism = Mechanism::Scram(self.hash);
        format!(
            "user={} mechanism={mechanism} iterations={iterations} salt={salt} stored-key={stored} \
             server-key={server}",
            self.name
        )
    }

    fn parse(line: &str) -> Option<ScramChange> {
        let mut words = line.split(' ');
        let mut value = |key: &str| words.next()?.strip_prefix(key)?.strip_prefix('=');
        let user = value("user")?.to_owned();
        let Ok(Mechanism::Scram(hash)) = value("mechanism")?.parse() else {
            return None;
        };
        let iterations = value("iterations")?.parse().ok()?;
        let mut bytes = |key: &str| Some(BASE64.decode(value(key)?).ok()?.into());
        Some(ScramChange {
            user,
            mechanism: hash.number(),
            credential: Some(ScramCredential {
                salt: bytes("salt")?,
                stored_key: bytes("stored-key")?,
                server_key: bytes("server-key")?,
                iterations,
            }),
        })
    }
}

/// Writes the file durably. Does nothing if there are no users.
pub(crate) fn write(disk: &dyn Disk, directory: &Path, users: &[InitialUser]) -> io::Result<()> {
    if users.is_empty() {
        return Ok(());
    }
    let lines: Vec<_> = users.iter().map(InitialUser::line).collect();
    let text = format!("{VERSION_LINE}\n{}\n", lines.join("\n"));
    write_durably(disk, directory, FILE_NAME, &text)
}

fn read(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<ScramChange>> {
    let text = match read_file(disk, &directory.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        text => String::from_utf8(text?).map_err(io::Error::other)?,
    };
    let mut lines = text.lines();
    let users = if lines.next() == Some(VERSION_LINE) {
        lines.map(InitialUser::parse).collect()
    } else {
        None
    };
    users.ok_or_else(|| io::Error::other("it was written by a later version, or by hand"))
}

/// Adds the users of the file to the cluster, or waits until another node has added them. Returns
/// early if `stop` is cancelled.
pub(crate) async fn add(
    disk: Arc<dyn Disk>,
    directory: std::path::PathBuf,
    metadata: MetadataHandle,
    random: Random,
    stop: CancellationToken,
) {
    let users = match read(&*disk, &directory) {
        Ok(users) if users.is_empty() => return,
        Ok(users) => users,
        Err(error) => {
            tracing::error!("cannot read {FILE_NAME} in the data folder: {error}");
            return;
        }
    };
    // The decoy key is set with the first user and never removed, so it shows that users were
    // added.
    while metadata.image().scram.decoy_key().is_empty() {
        if metadata.is_active_controller() {
            let drawn = [random.uuid(), random.uuid()]
                .map(|id| *id.as_bytes())
                .concat();
            let added = metadata
                .alter_scram_credentials(users.clone(), drawn.into())
                .await;
            for (user, added) in added.unwrap_or_default() {
                match added {
                    Ok(()) => tracing::info!(user, "added an initial user"),
                    Err(refusal) => tracing::error!(user, "cannot add an initial user: {refusal}"),
                }
            }
        }
        let pause = tokio::time::sleep(RETRY_AFTER);
        if stop.run_until_cancelled(pause).await.is_none() {
            return;
        }
    }
    if let Err(error) = disk.remove_file(&directory.join(FILE_NAME)) {
        tracing::debug!("remove {FILE_NAME} from the data folder: {error}");
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_user_is_read_as_by_kafkas_tool_and_remembered_without_the_password() {
        let text = "SCRAM-SHA-512=[name=\"alice\",iterations=8192,password=\"wonder,land\"]";
        let alice: InitialUser = text.parse().unwrap();
        let line = alice.line();
        assert!(!line.contains("wonder"));
        let change = InitialUser::parse(&line).unwrap();
        assert_eq!((change.user.as_str(), change.mechanism), ("alice", 2));
        let credential = change.credential.unwrap();
        assert_eq!(credential.stored_key, alice.credential.stored_key);
        let salted = Hash::Sha512.salted_password("wonder,land", &credential.salt, 8192);
        let same = Credential::new(Hash::Sha512, &salted, &credential.salt, 8192);
        assert_eq!(same, alice.credential);
    }

    #[test]
    fn what_is_no_user_is_refused() {
        for text in [
            "",
            "alice",
            "PLAIN=[name=a,password=b]",
            "SCRAM-SHA-256=name=a,password=b",
            "SCRAM-SHA-256=[password=b]",
            "SCRAM-SHA-256=[name=a]",
            "SCRAM-SHA-256=[name=a,password=]",
            "SCRAM-SHA-256=[name=a,iterations=1,password=b]",
        ] {
            assert_eq!(text.parse::<InitialUser>(), Err(MalformedUser), "{text}");
        }
    }
}
