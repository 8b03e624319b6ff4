//! Finds the store from a broker's file or variables, and from the options.
//!
//! Only the keys that reach the store are resolved. So the tool works on a machine that lacks the
//! broker's other secrets.
//!
//! **Invariant:** no message shows a value that a config provider gave.

use std::{collections::BTreeMap, env, sync::Arc};

use odradek_text::{
    Excerpt,
    providers::{self, Providers},
};
use odradek_tier::{
    bucket::Bucket,
    cloud::CloudStore,
    settings::{CA_FILE, CREDENTIALS_PATH, Lookup, SettingError, StoreSettings, URL},
};

use crate::{
    key_value::key_value,
    properties_file::{self, PropertiesFile},
};

/// The keys that [`StoreSettings`] reads.
const KEYS: [&str; 11] = [
    URL,
    "tier.endpoint",
    "tier.region",
    "tier.account",
    "tier.s3.checksum.enable",
    "tier.s3.virtual.hosted.enable",
    "tier.s3.sse.kms.key.id",
    "tier.s3.sts.endpoint",
    "tier.credentials",
    CREDENTIALS_PATH,
    CA_FILE,
];

/// A check reads each manifest and each index once.
const CACHE_BYTES: usize = 1 << 20;

/// A shorter value would match parts of other words.
const HIDDEN_BYTES_MIN: usize = 4;

/// The options that name the store.
#[derive(Debug, Default, clap::Args)]
pub(super) struct SourceOptions {
    /// A broker's properties file, for its tier.* keys. Without a file, variables such as
    /// KAFKA_TIER_URL set the keys, as for the broker.
    #[arg(long, value_name = "FILE", value_parser = properties_file::read)]
    #[expect(clippy::doc_markdown, reason = "the text is the option's help")]
    config: Option<PropertiesFile>,
    /// The value of tier.url, such as s3://BUCKET/PREFIX or file:///FOLDER.
    #[arg(long)]
    #[expect(clippy::doc_markdown, reason = "the text is the option's help")]
    url: Option<String>,
    /// Sets a key, such as tier.endpoint or tier.credentials; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = key_value)]
    overrides: Vec<(String, String)>,
}

/// An open store.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) bucket: Bucket,
    keys: Keys,
}

#[derive(Debug, Default)]
struct Keys(BTreeMap<String, Setting>);

#[derive(Debug)]
struct Setting {
    written: String,
    /// The value after config providers have replaced a part of it.
    resolved: Option<String>,
    /// `FILE:LINE`, an option or a variable.
    place: String,
}

impl Source {
    /// Sends no request.
    pub(super) fn open(options: &SourceOptions) -> Result<Self, String> {
        let variable = |name: &str| env::var(name).ok();
        let keys = Keys::collect(options, &variable)?;
        let store = CloudStore::open(&keys.settings(&variable)?);
        let store = store.map_err(|error| keys.explain(&error))?;
        let bucket = Bucket::new(Arc::new(store), CACHE_BYTES);
        Ok(Self { bucket, keys })
    }

    /// Puts the URL before a problem.
    pub(super) fn explain(&self, problem: &str) -> String {
        let url = self.keys.0.get(URL).map_or("", |it| &it.written);
        format!("{url}: {}", self.keys.hide(problem))
    }
}

impl Keys {
    fn collect(options: &SourceOptions, variable: Lookup<'_>) -> Result<Self, String> {
        let mut keys = Self::default();
        match &options.config {
            Some(file) => keys.add_file(file)?,
            None => keys.add_variables(variable),
        }
        for (key, value) in &options.overrides {
            if !KEYS.contains(&key.as_str()) && !providers::is_key(key) {
                let advice = match KEYS.iter().find(|it| is_typo(key, it)) {
                    Some(meant) => format!("did you mean {meant}?"),
                    None => format!("its keys are {}", KEYS.join(", ")),
                };
                let key = Excerpt(key);
                return Err(format!("--override: the tool does not use {key}; {advice}"));
            }
            keys.set(key, value, "--override".to_owned());
        }
        if let Some(url) = &options.url {
            keys.set(URL, url, "--url".to_owned());
        }
        keys.resolve(variable)?;
        Ok(keys)
    }

    fn set(&mut self, key: &str, value: &str, place: String) {
        let setting = Setting {
            written: value.trim().to_owned(),
            resolved: None,
            place,
        };
        self.0.insert(key.to_owned(), setting);
    }

    /// A mistyped `tier.endpoint` would send the requests to a public cloud, so it is an error.
    fn add_file(&mut self, file: &PropertiesFile) -> Result<(), String> {
        for entry in &file.entries {
            let key = &entry.key;
            let place = format!("{}:{}", file.name, entry.line);
            if KEYS.contains(&key.as_str()) || providers::is_key(key) {
                self.set(key, &entry.value, place);
            } else if let Some(meant) = KEYS.iter().find(|it| is_typo(key, it)) {
                return Err(format!("{place}: unknown key {key}; did you mean {meant}?"));
            }
        }
        Ok(())
    }

    fn add_variables(&mut self, variable: Lookup<'_>) {
        for prefix in ["KAFKA_", "KAFKA_CFG_"] {
            for key in KEYS {
                let name = format!("{prefix}{}", key.replace('.', "_").to_uppercase());
                if let Some(value) = variable(&name) {
                    self.set(key, &value, name);
                }
            }
        }
    }

    fn resolve(&mut self, variable: Lookup<'_>) -> Result<(), String> {
        let written = self.0.iter().map(|(key, it)| (&**key, &*it.written));
        let providers = Providers::declared(written);
        self.0.retain(|key, _| !providers::is_key(key));
        for (key, setting) in &mut self.0 {
            let place = &setting.place;
            let resolved = providers.resolve(&setting.written, variable);
            setting.resolved = resolved.map_err(|error| format!("{place}: {key}: {error}"))?;
            if setting.resolved.is_none() && setting.written.contains("${") {
                return Err(format!(
                    "{place}: {key}: config.providers does not list the provider of this ${{…}}"
                ));
            }
        }
        Ok(())
    }

    fn settings(&self, variable: Lookup<'_>) -> Result<StoreSettings, String> {
        let value = |key: &str| {
            let setting = self.0.get(key)?;
            Some(
                setting
                    .resolved
                    .as_ref()
                    .unwrap_or(&setting.written)
                    .clone(),
            )
        };
        let settings = StoreSettings::read(&value, variable).map_err(|it| self.explain(&it))?;
        let missing = "tier.url is not set; name a broker's file that has it with --config, or \
                       use --url";
        settings.ok_or_else(|| missing.to_owned())
    }

    fn explain(&self, error: &SettingError) -> String {
        let SettingError { key, what, remedy } = error;
        let place = self.0.get(*key).map(|it| format!("{}: ", it.place));
        let place = place.unwrap_or_default();
        let what = self.hide(what);
        format!("{place}{key}: {what}; {remedy}")
    }

    /// A message may have only the part of a URL after its scheme.
    fn hide(&self, message: &str) -> String {
        let secrets = self.0.values().filter_map(|it| it.resolved.as_deref());
        let secrets = secrets.filter_map(|it| it.trim().rsplit("://").next());
        secrets
            .filter(|it| HIDDEN_BYTES_MIN <= it.len())
            .fold(message.to_owned(), |text, it| text.replace(it, "[hidden]"))
    }
}

fn is_typo(given: &str, key: &str) -> bool {
    given.len().abs_diff(key.len()) <= 2 && strsim::damerau_levenshtein(given, key) <= 2
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const PROVIDER: &str = "config.providers=env\nconfig.providers.env.class=\
                            org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";

    fn read(options: &SourceOptions) -> Result<StoreSettings, String> {
        let variable = |name: &str| match name {
            "KAFKA_TIER_URL" => Some("file:///of-variable".to_owned()),
            "SECRET" => Some("hunter2".to_owned()),
            _ => None,
        };
        Keys::collect(options, &variable)?.settings(&variable)
    }

    fn file(text: &str) -> SourceOptions {
        SourceOptions {
            config: Some(PropertiesFile::parse("f", text).unwrap()),
            ..SourceOptions::default()
        }
    }

    #[test]
    fn options_beat_the_file_and_variables_count_only_without_a_file() {
        let mut options = SourceOptions::default();
        assert_eq!(read(&options).unwrap().bucket, "/of-variable");
        assert!(read(&file("")).unwrap_err().contains("--url"));
        options = file("tier.url=file:///of-file \ntier.cache.bytes=1");
        assert_eq!(read(&options).unwrap().bucket, "/of-file");
        options.overrides = vec![(URL.to_owned(), "file:///of-override".to_owned())];
        assert_eq!(read(&options).unwrap().bucket, "/of-override");
        options.url = Some("file:///of-url".to_owned());
        assert_eq!(read(&options).unwrap().bucket, "/of-url");
    }

    #[test]
    fn only_the_keys_of_the_store_are_resolved_and_no_message_shows_their_values() {
        let with = |lines: &str| read(&file(&format!("{PROVIDER}{lines}")));
        let lines = "tier.url=file:///${env:SECRET}\nssl.key.password=${env:MISSING}";
        assert_eq!(with(lines).unwrap().bucket, "/hunter2");
        let error = with("tier.url=s3://b\ntier.credentials=${env:SECRET}").unwrap_err();
        assert!(error.starts_with("f:4: tier.credentials: \"[hidden]\""));
        let error = with("tier.url=${env:MISSING}").unwrap_err();
        assert_eq!(error, "f:3: tier.url: the variable MISSING is not set");
        let error = with("tier.url=${vault:url}").unwrap_err();
        assert!(error.contains("config.providers does not list"), "{error}");
    }

    #[test]
    fn a_mistyped_key_stops_the_tool() {
        let error = read(&file("tier.url=s3://b\ntier.endpiont=x")).unwrap_err();
        assert!(error.starts_with("f:2: ") && error.ends_with("mean tier.endpoint?"));
        let mut options = file("tier.url=s3://b");
        options.overrides = vec![("endpoint".to_owned(), "x".to_owned())];
        assert!(read(&options).unwrap_err().contains("its keys are"));
    }

    #[test]
    fn each_key_that_the_settings_read_is_collected() {
        let value = |key: &str| {
            assert!(KEYS.contains(&key), "{key}");
            let value = match key {
                "tier.url" => "az://c",
                "tier.credentials" => "file",
                "tier.endpoint" => "https://e",
                _ if key.starts_with("tier.s3.") => return None,
                _ if key.contains("account") || key.contains("region") => "a",
                _ => "/path",
            };
            Some(value.to_owned())
        };
        assert!(StoreSettings::read(&value, &|_| None).unwrap().is_some());
    }
}
