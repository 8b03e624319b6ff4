//! Fetches the secrets that a configuration keeps in other places: the values of config providers,
//! and the JAAS file that `KAFKA_OPTS` names.
//!
//! **Invariant:** this happens once, for the configuration from startup. A value that a client sets
//! never comes here, because the client could then read the broker's files and variables.

use std::path::Path;

use odradek_security::{mechanism::Mechanism, secret::Secret};
use odradek_text::{
    jaas::{self, JaasFile},
    properties::FILE_BYTES_MAX,
    providers::{self, Providers},
};

use crate::{
    listeners::{self, Listeners},
    problem::{Problem, Warning, place},
    raw::{Entry, Origin},
    security::{self, ListenerKey},
    security_protocol::SecurityProtocol,
    settings::Settings,
    surroundings::Surroundings,
    table::{Key, Kind},
};

/// The names under which people declare providers. A reference to one is meant as a reference.
pub(super) const USUAL_PROVIDERS: [&str; 3] = ["env", "file", "directory"];

/// Replaces each `${…}` of a declared provider, and drops the keys of single providers.
pub(super) fn resolve_providers(
    entries: Vec<Entry>,
    surroundings: &Surroundings,
    problems: &mut Vec<Problem>,
    warnings: &mut Vec<Warning>,
) -> Vec<Entry> {
    let providers = Providers::declared(entries.iter().map(|it| (&*it.key, &*it.value)));
    let variable = |name: &str| {
        let value = surroundings.variables.get(name);
        value.map(Secret::reveal).map(str::to_owned)
    };
    let mut resolved = Vec::with_capacity(entries.len());
    for entry in entries {
        if entry.key != providers::KEY && providers::is_key(&entry.key) {
            continue;
        }
        let place = place(&entry.origin, &entry.key);
        let lowercase = entry.key.to_lowercase();
        let key = Key::find(&entry.key).or_else(|| Some(ListenerKey::parse(&lowercase)?.general));
        let is_password = key.is_some_and(|it| it.kind == Kind::Password);
        let is_unresolved = is_password && providers.has_unknown_reference(&entry.value);
        if is_unresolved && !providers.is_empty() {
            problems.push(Problem {
                place,
                what: "config.providers does not list the provider of a ${…}".to_owned(),
                remedy: "correct the provider's name, or declare the provider".to_owned(),
            });
            continue;
        }
        match providers.resolve(&entry.value, variable) {
            Ok(Some(value)) => resolved.push(Entry {
                key: entry.key,
                value: value.trim().to_owned(),
                origin: Origin::Provider(Box::new(entry.origin)),
            }),
            Ok(None) => {
                let refers_to = |name| entry.value.contains(&format!("${{{name}:"));
                if is_unresolved || USUAL_PROVIDERS.into_iter().any(refers_to) {
                    let what = "the ${…} stays as it is, because config.providers does not list \
                                its provider";
                    let what = what.to_owned();
                    warnings.push(Warning { place, what });
                }
                resolved.push(entry);
            }
            Err(error) => problems.push(Problem {
                place,
                what: error.to_string(),
                remedy: "repair the ${…} or its provider, or write the value itself".to_owned(),
            }),
        }
    }
    resolved
}

/// Takes each missing `listener.name.NAME.MECHANISM.sasl.jaas.config` from the JAAS file. As in
/// Kafka, the section `NAME.KafkaServer` is used if it exists, and otherwise `KafkaServer`.
pub(super) fn add_jaas_file(
    settings: &mut Settings,
    listeners: &Listeners,
    surroundings: &Surroundings,
) -> Result<(), Problem> {
    let protocols = listeners.open.iter().map(|it| it.protocol);
    let mut protocols = protocols.chain([listeners.of_controllers.1]);
    let is_needed = protocols.any(SecurityProtocol::uses_sasl);
    let options = surroundings.variable(jaas::VARIABLE).unwrap_or_default();
    let file = match JaasFile::named_in(options) {
        Ok(Some(file)) => file,
        Err(error) if is_needed => {
            return Err(Problem {
                place: jaas::VARIABLE.to_owned(),
                what: error.to_string(),
                remedy: "repair the file, or remove java.security.auth.login.config".to_owned(),
            });
        }
        Ok(None) | Err(_) => return Ok(()),
    };
    // The map also has the listeners that a client may add later.
    for name in listeners::protocols(settings, &mut Vec::new()).keys() {
        let own = format!("{}.{}", name.to_lowercase(), jaas::SERVER);
        let has_own = file.section(&own).next().is_some();
        let section = if has_own { &*own } else { jaas::SERVER };
        for mechanism in Mechanism::ALL {
            let key = security::jaas_key(mechanism);
            let mut modules = file.section(section);
            if settings.of_listener(name, &key).is_none()
                && let Some(module) = modules.find(|it| it.class() == class_of(mechanism))
            {
                settings.set_of_listener(name, &key, module.config().to_owned());
            }
        }
    }
    Ok(())
}

/// The content of a file as the value of a key. `variable` has named the file.
pub(super) fn of_file(
    variable: &str,
    key: &str,
    path: &Path,
    problems: &mut Vec<Problem>,
) -> Option<Entry> {
    let text = odradek_text::read(path, FILE_BYTES_MAX).map_err(|error| {
        problems.push(Problem {
            place: variable.to_owned(),
            what: format!("cannot read {error}"),
            remedy: format!("mount the file there, or set {key} instead"),
        });
    });
    Some(Entry::of_variable(variable, key, &text.ok()?))
}

/// The name of Kafka's login module for a mechanism.
pub(super) const fn class_of(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => "PlainLoginModule",
        Mechanism::Scram(_) => "ScramLoginModule",
        Mechanism::OAuthBearer => "OAuthBearerLoginModule",
    }
}
