//! Collects the configuration of a tool's client from its file, its options and its defaults.
//!
//! The keys are judged, config providers are resolved, and the JAAS file of `KAFKA_OPTS` gives the
//! login if no key does.
//!
//! **Invariant:** a message about a key of a file names the file and the line, and shows no value
//! that a config provider gave.

use std::{collections::BTreeMap, env};

use odradek_client::{
    Properties,
    consumer::{config::ConsumerConfig, protocol::GroupProtocol},
    properties::ConfigError,
};
use odradek_text::{
    Excerpt,
    jaas::{self, JaasFile},
    providers::Providers,
};

use crate::{
    client_keys::{self, KeyCheck},
    output,
    properties_file::PropertiesFile,
};

/// The most warnings, and the most errors, that are shown one by one.
const SHOWN_MAX: usize = 20;

/// A shorter value is hidden only where a message quotes it. It would match parts of other words.
const HIDDEN_BYTES_MIN: usize = 4;

const JAAS_KEY: &str = "sasl.jaas.config";

/// Returns the value of an environment variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Kafka's keys with their values as they were written. A later value replaces an earlier one.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientSettings(BTreeMap<String, Setting>);

#[derive(Debug, Clone)]
struct Setting {
    written: String,
    /// The value after config providers have replaced a part of it.
    resolved: Option<String>,
    /// `FILE:LINE: `, or empty if the value is not from a file.
    place: String,
}

impl Setting {
    fn new(written: String, place: String) -> Self {
        Self {
            written,
            resolved: None,
            place,
        }
    }

    fn value(&self) -> &str {
        self.resolved.as_deref().unwrap_or(&self.written)
    }
}

impl ClientSettings {
    /// Sets a key.
    pub(crate) fn with(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        let setting = Setting::new(value.into(), String::new());
        self.0.insert(key.into(), setting);
        self
    }

    /// Sets the keys of a file, if there is one.
    pub(crate) fn with_file(mut self, file: Option<&PropertiesFile>) -> Self {
        let Some(file) = file else {
            return self;
        };
        for entry in &file.entries {
            let place = format!("{}:{}: ", file.name, entry.line);
            let setting = Setting::new(entry.value.clone(), place);
            self.0.insert(entry.key.clone(), setting);
        }
        self
    }

    /// Removes a key.
    pub(crate) fn without(mut self, key: &str) -> Self {
        self.0.remove(key);
        self
    }

    /// Whether a key is set.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// Prints the warnings about keys, and makes the client's configuration with `read`.
    pub(crate) fn build<T>(
        self,
        read: impl FnOnce(Properties) -> Result<T, ConfigError>,
    ) -> Result<T, String> {
        let mut warnings = Vec::new();
        let mut errors = Vec::new();
        for (key, Setting { written, place, .. }) in &self.0 {
            match client_keys::judge(key, written) {
                KeyCheck::Accepted => {}
                KeyCheck::Warning(text) => warnings.push(format!("Warning: {place}{text}")),
                KeyCheck::Error(text) => errors.push(format!("{place}{text}")),
            }
        }
        if !warnings.is_empty() {
            output::error(&abridged(warnings));
        }
        if !errors.is_empty() {
            return Err(abridged(errors));
        }
        self.build_with_any_keys(read)
    }

    /// As [`Self::build`], for a consumer with its group protocol.
    pub(crate) fn build_consumer(self) -> Result<(ConsumerConfig, GroupProtocol), String> {
        self.build(|mut properties| {
            // A shared file may name a remote assignor for the consumers of other programs.
            if GroupProtocol::take(&mut properties.clone()) == GroupProtocol::Classic {
                properties = properties.with("group.remote.assignor", "");
            }
            let protocol = GroupProtocol::take(&mut properties);
            Ok((ConsumerConfig::from_properties(properties)?, protocol))
        })
    }

    /// As [`Self::build`], for a file that is not a client's, such as a `server.properties`.
    pub(crate) fn build_with_any_keys<T>(
        self,
        read: impl FnOnce(Properties) -> Result<T, ConfigError>,
    ) -> Result<T, String> {
        self.build_in(&|name| env::var(name).ok(), read)
    }

    fn build_in<T>(
        mut self,
        environment: Environment<'_>,
        read: impl FnOnce(Properties) -> Result<T, ConfigError>,
    ) -> Result<T, String> {
        self.resolve(environment)?;
        let values = self.0.iter();
        let mut properties: Properties = values.map(|(key, it)| (key, it.value())).collect();
        if let Some(login) = self.login_of_jaas_file(environment)? {
            properties = properties.with(JAAS_KEY, login);
        }
        read(properties.ignoring_other_keys()).map_err(|ConfigError(problems)| {
            let problems = problems.into_iter();
            abridged(problems.map(|problem| self.explained(problem)).collect())
        })
    }

    fn resolve(&mut self, environment: Environment<'_>) -> Result<(), String> {
        let written = self.0.iter();
        let providers = Providers::declared(written.map(|(key, it)| (key.as_str(), it.value())));
        for (key, setting) in &mut self.0 {
            setting.resolved = providers
                .resolve(&setting.written, environment)
                .map_err(|error| format!("{}{}: {error}", setting.place, Excerpt(key)))?;
        }
        Ok(())
    }

    /// The `KafkaClient` section's module for the mechanism, if the client needs one.
    fn login_of_jaas_file(&self, environment: Environment<'_>) -> Result<Option<String>, String> {
        let word = |key: &str| {
            let value = self.0.get(key).map_or("", Setting::value);
            value.trim().to_ascii_uppercase()
        };
        if !word("security.protocol").starts_with("SASL_") || !word(JAAS_KEY).is_empty() {
            return Ok(None);
        }
        let options = environment(jaas::VARIABLE).unwrap_or_default();
        let Some(file) = JaasFile::named_in(&options).map_err(|error| error.to_string())? else {
            return Ok(None);
        };
        // The module of SCRAM-SHA-256 is ScramLoginModule.
        let mechanism = word("sasl.mechanism");
        let family = mechanism.split('-').next().unwrap_or_default();
        let module = file
            .section(jaas::CLIENT)
            .find(|module| module.class().to_ascii_uppercase().starts_with(family))
            .or_else(|| file.section(jaas::CLIENT).next());
        match module {
            Some(module) => Ok(Some(module.config().to_owned())),
            None => Err(format!(
                "{}: the JAAS file that {} names has no section {}; add it, or set {JAAS_KEY}",
                file.path().display(),
                jaas::VARIABLE,
                jaas::CLIENT
            )),
        }
    }

    /// Puts the place of a problem's key before it, and shows values as they were written.
    fn explained(&self, mut problem: String) -> String {
        for setting in self.0.values() {
            let value = setting.value();
            let shown = Excerpt(&setting.written).to_string();
            problem = problem.replace(&format!("\"{value}\""), &format!("\"{shown}\""));
            let Some(secret) = &setting.resolved else {
                continue;
            };
            // A message can also name one item of a list.
            let parts = secret.split(',').map(str::trim);
            for part in parts.filter(|part| HIDDEN_BYTES_MIN <= part.len()) {
                problem = problem.replace(part, "[hidden]");
            }
        }
        let key = problem.split(['=', ':', ' ']).next().unwrap_or_default();
        let place = self.0.get(key).map_or("", |it| it.place.as_str());
        format!("{place}{problem}")
    }
}

fn abridged(mut lines: Vec<String>) -> String {
    let more = lines.len().saturating_sub(SHOWN_MAX);
    lines.truncate(SHOWN_MAX);
    lines.extend((0 < more).then(|| format!("... and {more} more")));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;

    use odradek_client::ClientConfig;
    use odradek_connection::login::Login;

    use super::*;

    const PROVIDER: &str = "config.providers=env\nconfig.providers.env.class=\
                            org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";

    fn settings(text: &str) -> ClientSettings {
        ClientSettings::default().with_file(Some(&PropertiesFile::parse("f", text).unwrap()))
    }

    /// The configuration in an environment with one variable.
    fn config(text: &str, (name, value): (&str, &str)) -> Result<ClientConfig, String> {
        let environment = |wanted: &str| (wanted == name).then(|| value.to_owned());
        settings(text).build_in(&environment, ClientConfig::from_properties)
    }

    #[test]
    fn errors_name_the_line_and_other_keys_do_no_harm() {
        let built = |text| settings(text).build(ClientConfig::from_properties);
        let shared = built("acks=all\nclient.id=me \nxyz=1").unwrap();
        assert_eq!(shared.client_id, "me");
        let wrong = built("\nrequest.timeout.ms=soon").unwrap_err();
        assert!(wrong.starts_with("f:2: request.timeout.ms=\"soon\": "));
        let mistyped = built("security.protocl=SSL").unwrap_err();
        assert!(mistyped.starts_with("f:1: unknown configuration key"));
    }

    #[test]
    fn providers_give_values_that_no_message_shows() {
        let secret = ("SECRET", "hunter2");
        let with = |line: &str| config(&format!("{PROVIDER}{line}"), secret);
        let resolved = with("client.id=a-${env:SECRET}").unwrap();
        assert_eq!(resolved.client_id, "a-hunter2");
        for line in [
            "request.timeout.ms=${env:SECRET}",
            "bootstrap.servers=a:1,${env:SECRET}",
            "security.protocol=SSL\nssl.truststore.location=/no/${env:SECRET}",
            "client.id=${env:OTHER}",
        ] {
            let error = with(line).unwrap_err();
            assert!(error.starts_with("f:"), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn the_jaas_file_gives_the_login_unless_a_key_does() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("jaas.conf");
        let options = format!("-Djava.security.auth.login.config={}", path.display());
        let module = |class: &str, user: &str| {
            format!(
                "org.apache.kafka.common.security.{class}LoginModule required \
                 username=\"{user}\" password=\"p\";"
            )
        };
        let user = |more: &str| {
            let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256";
            let config = config(&format!("{text}\n{more}"), (jaas::VARIABLE, &options))?;
            match config.security.login.as_deref() {
                Some(Login::Scram { user, .. }) => Ok::<_, String>(user.clone()),
                other => panic!("{other:?}"),
            }
        };
        let modules = module("plain.Plain", "ann") + &module("scram.Scram", "bob");
        fs::write(&path, format!("KafkaClient {{ {modules} }};")).unwrap();
        assert_eq!(user("").unwrap(), "bob");
        let key = format!("{JAAS_KEY}={}", module("scram.Scram", "cy"));
        assert_eq!(user(&key).unwrap(), "cy");
        fs::write(&path, format!("KafkaServer {{ {modules} }};")).unwrap();
        assert!(user("").unwrap_err().contains("no section KafkaClient"));
    }

    #[test]
    fn very_many_findings_take_few_lines() {
        let text = abridged(vec!["x".to_owned(); SHOWN_MAX + 7]);
        assert_eq!(text.lines().count(), SHOWN_MAX + 1);
        assert!(text.ends_with("and 7 more"), "{text}");
    }
}
