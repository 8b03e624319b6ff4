//! Reads the TLS and SASL settings for a mirror's source cluster from its client config,
//! `NAME.properties` in `mirror.config.dir`.
//!
//! The file has the keys of Java's client. Other keys are ignored, so an application's file fits.
//! It is read for each new connection, so new passwords and certificates need no restart.
//!
//! **Invariant:** credentials are used only for the file's own `bootstrap.servers`. Otherwise the
//! right to create a mirror would include the right to read every password in the folder.

use std::{collections::BTreeMap, env, fmt, io, path::Path, sync::Arc};

use odradek_connection::{Address, Security, login::Login};
use odradek_mirror::client_file;
#[cfg(feature = "process")]
use odradek_mirror::iam::login as iam_login;
use odradek_security::{
    mechanism::Mechanism,
    tls::{KeyProblem, TlsSettings, client::ClientConfig},
};
use odradek_text::{ReadError, properties, providers::Providers};
use parking_lot::Mutex;

use super::SourceError;
use crate::diagnostics::error_chain::ErrorChain;

type Values = BTreeMap<String, String>;

/// Caches the AWS IAM login, with its temporary keys, while the client config is unchanged.
#[derive(Default)]
pub(super) struct IamLogin(Mutex<Option<(Values, Arc<Login>)>>);

impl IamLogin {
    pub(super) fn is_used(&self) -> bool {
        self.0.lock().is_some()
    }

    fn of(&self, values: &Values) -> Result<Option<Arc<Login>>, String> {
        let value = |key: &str| values.get(key).map(String::as_str);
        let last = self.0.lock().clone().filter(|it| it.0 == *values);
        let login = match last {
            None if client_file::uses_iam(value) => {
                Some((values.clone(), Arc::new(iam_login(value)?)))
            }
            last => last,
        };
        self.0.lock().clone_from(&login);
        Ok(login.map(|it| it.1))
    }
}

impl fmt::Debug for IamLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IamLogin")
    }
}

#[cfg(not(feature = "process"))]
fn iam_login<'a>(_: impl Fn(&str) -> Option<&'a str>) -> Result<Login, String> {
    Err("this build has no IAM login".to_owned())
}

/// The settings for `servers`; `None` if the file does not exist. Blocks.
pub(super) fn read(
    path: &Path,
    servers: &[Address],
    iam: &IamLogin,
) -> Result<Option<Security>, SourceError> {
    match odradek_text::read(path, properties::FILE_BYTES_MAX) {
        Ok(text) => parse(&text, servers, iam)
            .map(Some)
            .map_err(|problem| SourceError::Config(format!("{}: {problem}", path.display()))),
        Err(ReadError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(SourceError::Config(error.to_string())),
    }
}

fn parse(text: &str, servers: &[Address], iam: &IamLogin) -> Result<Security, String> {
    let values = values(text)?;
    let value = |key: &str| values.get(key).map(String::as_str);
    let named = value("bootstrap.servers").and_then(|it| Address::parse_list(it).ok());
    let is_named = |server: &Address| {
        let mut named = named.iter().flatten();
        named.any(|it| it.port == server.port && it.host.eq_ignore_ascii_case(&server.host))
    };
    if let Some(server) = servers.iter().find(|it| !is_named(it)) {
        return Err(format!(
            "bootstrap.servers does not list {server}; add it, because credentials go only to the \
             servers that their file names"
        ));
    }
    let protocol = value("security.protocol").unwrap_or("PLAINTEXT");
    let (uses_tls, uses_sasl) = match protocol.to_ascii_uppercase().as_str() {
        "PLAINTEXT" => (false, false),
        "SSL" => (true, false),
        "SASL_PLAINTEXT" => (false, true),
        "SASL_SSL" => (true, true),
        _ => {
            return Err(
                "set security.protocol to PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL".into(),
            );
        }
    };
    Ok(Security {
        tls: uses_tls.then(|| tls(&values)).transpose()?,
        login: uses_sasl.then(|| login(&values, iam)).transpose()?,
    })
}

/// The last value of each key, with the references to config providers resolved.
fn values(text: &str) -> Result<Values, String> {
    let entries = properties::parse(text).map_err(|it| format!("line {}: {it}", it.line))?;
    let providers = Providers::declared(entries.iter().map(|it| (&*it.key, &*it.value)));
    let resolve = |entry: properties::Entry| {
        let resolved = providers.resolve(&entry.value, |name| env::var(name).ok());
        let resolved = resolved.map_err(|error| format!("line {}: {error}", entry.line))?;
        Ok((entry.key, resolved.unwrap_or(entry.value).trim().to_owned()))
    };
    entries.into_iter().map(resolve).collect()
}

fn tls(values: &Values) -> Result<Arc<ClientConfig>, String> {
    let describe = |KeyProblem { key, what, remedy }| format!("{key}: {what}; {remedy}");
    let settings = TlsSettings::read(|key| values.get(key).map(String::as_str))
        .map_err(|all| all.into_iter().map(describe).collect::<Vec<_>>().join("; "))?;
    settings.client().map_err(|it| ErrorChain(&it).to_string())
}

fn login(values: &Values, iam: &IamLogin) -> Result<Arc<Login>, String> {
    if let Some(login) = iam.of(values)? {
        return Ok(login);
    }
    let value = |key: &str| values.get(key).map(String::as_str);
    let mechanism = value("sasl.mechanism").and_then(|it| it.parse::<Mechanism>().ok());
    let mechanism = mechanism
        .ok_or("set sasl.mechanism to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")?;
    let login = Login::read(mechanism, value).map_err(|error| error.to_string())?;
    Ok(Arc::new(login))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const FILE: &str = "bootstrap.servers=Kafka:9092,other:9092\n\
        security.protocol=sasl_plaintext \n\
        sasl.mechanism=PLAIN\n\
        group.id=ignored\n\
        sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
        username=\"mirror\" password=\"hunter2\";\n";

    fn read(path: &Path, servers: &[Address]) -> Result<Option<Security>, SourceError> {
        super::read(path, servers, &IamLogin::default())
    }

    fn parse(text: &str, servers: &[Address]) -> Result<Security, String> {
        super::parse(text, servers, &IamLogin::default())
    }

    fn servers(list: &str) -> Vec<Address> {
        Address::parse_list(list).unwrap()
    }

    #[test]
    fn a_file_from_windows_gives_a_login_and_a_missing_file_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("move.properties");
        let servers = servers("kafka:9092");
        assert_eq!(read(&path, &servers).unwrap(), None);
        std::fs::write(&path, format!("\u{feff}{}", FILE.replace('\n', "\r\n"))).unwrap();
        assert!(read(&path, &servers).unwrap().unwrap().login.is_some());
    }

    #[test]
    fn credentials_go_only_to_the_servers_of_their_file() {
        for list in ["kafka:9093", "kafka:9092,third:9092"] {
            let problem = parse(FILE, &servers(list)).unwrap_err();
            assert!(problem.contains("does not list"), "{problem}");
        }
        let unbound = FILE.replace("bootstrap.servers", "servers");
        assert!(parse(&unbound, &servers("kafka:9092")).is_err());
    }

    #[test]
    fn a_mistake_is_reported_with_its_key_and_without_the_password() {
        for (right, wrong, key) in [
            ("\";", "", "sasl.jaas.config"),
            ("password=", "", "sasl.jaas.config"),
            ("=PLAIN", "=hunter2", "sasl.mechanism"),
            ("sasl_plaintext", "hunter2", "security.protocol"),
        ] {
            let problem = parse(&FILE.replace(right, wrong), &servers("kafka:9092")).unwrap_err();
            assert!(problem.contains(key), "{problem}");
            assert!(!problem.contains("hunter2"), "{problem}");
        }
    }
}
