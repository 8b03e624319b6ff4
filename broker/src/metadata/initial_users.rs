//! The first users of a cluster, which formatting stores in the log directory (`kafka-storage.sh
//! format --add-scram`). Without them nobody could log in to add users.
//!
//! ```text
//! <log.dirs>/initial-users
//!     version=1
//!     user=alice mechanism=SCRAM-SHA-512 iterations=8192 salt=… stored-key=… server-key=…
//! ```
//! The file has no passwords. The active controller adds the users, unless the cluster has had
//! users before. Then every node removes its file.

use std::{collections::BTreeMap, io, path::Path, str::FromStr, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use odradek_metadata::{ScramCredential, decide::scram::ScramChange};
use odradek_security::{
    mechanism::Mechanism,
    scram::{Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN, random_salt},
};
use odradek_storage::disk::{Disk, read_file};
use tokio_util::sync::CancellationToken;

use super::voters::write_durably;
use crate::{machine::random::Random, metadata::MetadataHandle};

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
     {ITERATIONS_MIN} to {ITERATIONS_MAX}) and salt=BASE64, and write saltedpassword=BASE64 in \
     place of the password"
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
        let mut options = options(rest.ok_or(MalformedUser)?)?;
        let mut take = |key: &str| options.remove(key).filter(|value| !value.is_empty());
        let bytes = |text: &str| BASE64.decode(text).map_err(|_| MalformedUser);
        let name = take("name").filter(|name| !name.contains(char::is_whitespace));
        let iterations = take("iterations").map_or(Ok(ITERATIONS_MIN), str::parse);
        let iterations = iterations.map_err(|_| MalformedUser)?;
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(MalformedUser);
        }
        let salt = take("salt").map(bytes).transpose()?;
        let (salt, salted) = match (take("password"), take("saltedpassword"), salt) {
            (Some(password), None, salt) => {
                let salt = salt.unwrap_or_else(random_salt);
                let salted = hash.salted_password(password, &salt, iterations);
                (salt, salted)
            }
            (None, Some(salted), Some(salt)) => (salt, bytes(salted)?),
            _ => return Err(MalformedUser),
        };
        if !options.is_empty() {
            return Err(MalformedUser);
        }
        Ok(Self {
            name: name.ok_or(MalformedUser)?.to_owned(),
            hash,
            credential: Credential::new(hash, &salted, &salt, iterations),
        })
    }
}

/// Splits `key=value,key="value"`. A value ends at the next comma that one of the keys follows, so
/// a password may contain commas.
fn options(mut text: &str) -> Result<BTreeMap<&str, &str>, MalformedUser> {
    const KEYS: [&str; 5] = ["name", "password", "salt", "saltedpassword", "iterations"];
    let begins_with_key = |text: &str| {
        let key = text.split_once('=').map(|(key, _)| key.trim());
        key.is_some_and(|key| KEYS.contains(&key))
    };
    let mut options = BTreeMap::new();
    while !text.is_empty() {
        let (key, rest) = text.split_once('=').ok_or(MalformedUser)?;
        let mut commas = rest.match_indices(',').map(|(at, _)| at);
        let end = commas.find(|at| begins_with_key(&rest[at + 1..]));
        let (value, next) = end.map_or((rest, ""), |at| (&rest[..at], &rest[at + 1..]));
        options.insert(key.trim(), value.trim_matches('"'));
        text = next;
    }
    Ok(options)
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

/// Whether the folder has users that the cluster may lack. Blocks briefly.
pub(crate) fn are_pending(disk: &dyn Disk, directory: &Path) -> bool {
    read(disk, directory).is_ok_and(|users| !users.is_empty())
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
            tracing::error!("cannot read {FILE_NAME} in the log directory: {error}");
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
        tracing::debug!("remove {FILE_NAME} from the log directory: {error}");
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
    fn a_salted_password_gives_the_same_user_as_its_password() {
        let plain = "SCRAM-SHA-256=[password=secret,salt=\"c2FsdA==\",name=bob]";
        let salted = BASE64.encode(Hash::Sha256.salted_password("secret", b"salt", ITERATIONS_MIN));
        let salted = format!("SCRAM-SHA-256=[name=bob,salt=c2FsdA==,saltedpassword=\"{salted}\"]");
        let bob: InitialUser = plain.parse().unwrap();
        assert_eq!(salted.parse(), Ok(bob));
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
            "SCRAM-SHA-256=[name=a,saltedpassword=c2FsdA==]",
            "SCRAM-SHA-256=[name=a,password=]",
            "SCRAM-SHA-256=[name=a,iterations=1,password=b]",
        ] {
            assert_eq!(text.parse::<InitialUser>(), Err(MalformedUser), "{text}");
        }
    }
}
