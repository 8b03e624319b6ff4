//! Kafka's config providers: `${env:NAME}`, `${file:PATH:KEY}` and `${directory:PATH:FILE}`.
//!
//! `config.providers` lists the names of the providers, and `config.providers.NAME.class` says
//! what each name is. Other text of the form `${…}` stays as it is.
//!
//! **Invariant:** a provider reads any file and variable of this process. So callers resolve only
//! a configuration of this machine, never a value that a client sent. No error contains a resolved
//! value, and a resolved value is not resolved again.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use regex::Regex;

use crate::{Excerpt, ReadError, properties};

/// The key that lists the providers. Their own keys begin with it.
pub const KEY: &str = "config.providers";

/// The providers that a configuration declares.
#[derive(Debug, Clone, Default)]
pub struct Providers(BTreeMap<String, Provider>);

#[derive(Debug, Clone, Default)]
struct Provider {
    class: Option<String>,
    /// `param.allowlist.pattern`.
    allowed_variables: Option<String>,
    /// `param.allowed.paths`.
    allowed_paths: Option<String>,
}

/// Why a `${…}` has no value.
#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    /// The provider has no class, or a class of another maker.
    #[error(
        "{KEY}.{0}.class must be EnvVarConfigProvider, FileConfigProvider or \
         DirectoryConfigProvider of org.apache.kafka.common.config.provider, because other Java \
         classes cannot run here"
    )]
    Class(String),
    /// The variable, or the key of a file, does not exist.
    #[error("{} is not set", Excerpt(.0))]
    Unset(String),
    /// A parameter of the provider forbids the variable or the path.
    #[error("the provider's param.{parameter} does not allow {}", Excerpt(name))]
    Forbidden {
        /// The parameter.
        parameter: &'static str,
        /// The variable or the path.
        name: String,
    },
    /// The pattern of the allowed variables is malformed.
    #[error("the provider's param.allowlist.pattern is not a regular expression")]
    Pattern,
    /// A file cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A file is not in the format of properties.
    #[error("{}:{}: {error}", path.display(), error.line)]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The mistake.
        error: properties::SyntaxError,
    },
}

/// Whether a key is `config.providers`, or belongs to one provider.
pub fn is_key(key: &str) -> bool {
    let rest = key.strip_prefix(KEY);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

impl Providers {
    /// Finds the providers among all keys and values. The last value of a key counts.
    pub fn declared<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let own = entries.into_iter().filter(|(key, _)| is_key(key));
        let own: BTreeMap<_, _> = own.collect();
        let names = own.get(KEY).copied().unwrap_or_default().split(',');
        let names = names.map(str::trim).filter(|name| !name.is_empty());
        let providers = names.map(|name| {
            let value = |key: &str| {
                let value = own.get(&*format!("{KEY}.{name}.{key}"))?.trim();
                (!value.is_empty()).then(|| value.to_owned())
            };
            let provider = Provider {
                class: value("class"),
                allowed_variables: value("param.allowlist.pattern"),
                allowed_paths: value("param.allowed.paths"),
            };
            (name.to_owned(), provider)
        });
        Self(providers.collect())
    }

    /// Whether no provider is declared.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `value` has a `${NAME:…}` whose name is a word, but no declared provider.
    pub fn has_unknown_reference(&self, value: &str) -> bool {
        let references = value.split("${").skip(1);
        let mut names = references.filter_map(|it| Some(it.split_once('}')?.0.split_once(':')?.0));
        let is_word = |name: &str| name.starts_with(char::is_alphabetic);
        names.any(|name| is_word(name) && !self.0.contains_key(name))
    }

    /// Replaces each `${…}` of a declared provider. `None` if `value` has none; any other result
    /// is a secret. `variable` returns the value of an environment variable. Blocks.
    pub fn resolve(
        &self,
        value: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<String>, ProviderError> {
        let mut resolved = String::new();
        let mut rest = value;
        let mut is_changed = false;
        while let Some((before, inside)) = rest.split_once("${")
            && let Some((reference, after)) = inside.split_once('}')
        {
            resolved.push_str(before);
            if let Some((name, place)) = reference.split_once(':')
                && let Some(provider) = self.0.get(name)
            {
                resolved.push_str(&provider.get(name, place, &variable)?);
                is_changed = true;
            } else {
                resolved.extend(["${", reference, "}"]);
            }
            rest = after;
        }
        Ok(is_changed.then(|| resolved + rest))
    }
}

impl Provider {
    /// `place` is `PATH:KEY`, or only `KEY`.
    fn get(
        &self,
        name: &str,
        place: &str,
        variable: &impl Fn(&str) -> Option<String>,
    ) -> Result<String, ProviderError> {
        let (path, key) = place.split_once(':').unwrap_or(("", place));
        let class = self.class.as_deref().and_then(|it| it.rsplit('.').next());
        match class {
            Some("EnvVarConfigProvider") => {
                self.check_variable(key)?;
                variable(key).ok_or_else(|| ProviderError::Unset(format!("the variable {key}")))
            }
            Some("FileConfigProvider" | "DirectoryConfigProvider") if path.is_empty() => Err(
                ProviderError::Unset(format!("the path in ${{{name}:PATH:KEY}}")),
            ),
            Some("FileConfigProvider") => {
                let text = self.read(Path::new(path))?;
                let entries = properties::parse(&text).map_err(|error| {
                    let path = path.into();
                    ProviderError::Syntax { path, error }
                })?;
                let found = entries.into_iter().rfind(|entry| entry.key == key);
                let unset = || ProviderError::Unset(format!("the key {key} of {path}"));
                found.map(|entry| entry.value).ok_or_else(unset)
            }
            // Only the files directly in the folder are its keys.
            Some("DirectoryConfigProvider") if key.contains('/') => {
                Err(ProviderError::Unset(format!("the key {key} of {path}")))
            }
            Some("DirectoryConfigProvider") => self.read(&Path::new(path).join(key)),
            _ => Err(ProviderError::Class(Excerpt(name).to_string())),
        }
    }

    fn check_variable(&self, name: &str) -> Result<(), ProviderError> {
        let Some(pattern) = &self.allowed_variables else {
            return Ok(());
        };
        let whole = Regex::new(&format!("^(?:{pattern})$")).map_err(|_| ProviderError::Pattern)?;
        if whole.is_match(name) {
            return Ok(());
        }
        Err(ProviderError::Forbidden {
            parameter: "allowlist.pattern",
            name: name.to_owned(),
        })
    }

    fn read(&self, path: &Path) -> Result<String, ProviderError> {
        // Neither `..` nor a link may lead out of the allowed paths.
        if let Some(allowed) = &self.allowed_paths
            && let Ok(real) = fs::canonicalize(path)
        {
            let roots = allowed.split(',');
            let mut roots = roots.filter_map(|it| fs::canonicalize(it.trim()).ok());
            if !roots.any(|root| real.starts_with(root)) {
                return Err(ProviderError::Forbidden {
                    parameter: "allowed.paths",
                    name: path.display().to_string(),
                });
            }
        }
        Ok(crate::read(path, properties::FILE_BYTES_MAX)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(more: &[(&str, &str)], value: &str) -> Result<Option<String>, String> {
        let declared = [
            ("config.providers", "e, f,d,vault"),
            ("config.providers.e.class", "a.EnvVarConfigProvider"),
            ("config.providers.f.class", "a.FileConfigProvider"),
            ("config.providers.d.class", "a.DirectoryConfigProvider"),
            ("config.providers.vault.class", "a.VaultProvider"),
        ];
        let providers = Providers::declared(declared.iter().chain(more).copied());
        let variable = |name: &str| (name == "WORD").then(|| "${e:WORD}!".to_owned());
        let resolved = providers.resolve(value, variable);
        resolved.map_err(|error| error.to_string())
    }

    #[test]
    fn variables_files_and_folders_are_resolved_once() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a"), "k=old\nk=new").unwrap();
        fs::write(folder.path().join("b"), "whole").unwrap();
        let path = folder.path().display();
        let value = format!("<${{e:WORD}} ${{f:{path}/a:k}} ${{d:{path}:b}} ${{x:y}}>");
        let expected = "<${e:WORD}! new whole ${x:y}>".to_owned();
        assert_eq!(resolve(&[], &value), Ok(Some(expected)));
        assert_eq!(resolve(&[], "${env:WORD} ${e} ${"), Ok(None));
    }

    #[test]
    fn a_reference_without_a_value_is_an_error_that_names_the_cause() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("open")).unwrap();
        fs::write(folder.path().join("a"), "k=hunter2").unwrap();
        let path = folder.path().display();
        let open = format!("{path}/open");
        let limits = [
            ("config.providers.e.param.allowlist.pattern", "W|OTHER"),
            ("config.providers.f.param.allowed.paths", open.as_str()),
        ];
        for (more, value, cause) in [
            (&[][..], "${e:NONE}".to_owned(), "variable NONE is not set"),
            (&[], format!("${{f:{path}/a:other}}"), "the key other of"),
            (&[], format!("${{d:{open}:../a}}"), "the key ../a of"),
            (&[], "${vault:a:b}".to_owned(), "providers.vault.class"),
            (&limits, "${e:WORD}".to_owned(), "allowlist.pattern"),
            (&limits, format!("${{f:{open}/../a:k}}"), "allowed.paths"),
        ] {
            let error = resolve(more, &value).unwrap_err();
            assert!(error.contains(cause), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
