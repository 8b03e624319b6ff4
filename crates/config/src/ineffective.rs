//! Finds the keys that are set and have no effect, because one of their [`Need`]s is not met.
//!
//! **Invariant:** such a key prevents the start only if the broker would otherwise lack a
//! protection that its file asks for.

use odradek_metadata::MetadataImage;
use odradek_security::tls::crl;

use crate::{
    Config,
    console::CONSOLE_LISTENER,
    listeners::{self, Listeners},
    open_ports::PROTOCOL_MAP,
    problem::{Problem, Warning},
    security::{self, ADMIN_LISTENER},
    security_protocol::SecurityProtocol,
    settings::Settings,
    table::{Key, needs::Need},
};

const CLIENT_AUTH: &str = "ssl.client.auth";

/// The keys of the retention with their units in milliseconds, the strongest first.
const RETENTIONS: [(&str, u64); 3] = [
    ("log.retention.ms", 1),
    ("log.retention.minutes", 60_000),
    ("log.retention.hours", 3_600_000),
];

/// A listener, the admin port or the console.
#[derive(Debug, Clone)]
struct Port {
    /// In capitals.
    name: String,
    protocol: SecurityProtocol,
}

impl Config {
    /// One warning for each key without effect, whose place is the key. Without an `image`, the
    /// feature levels count as sufficient. A controller-only node has no such warnings, because
    /// people give it the file of the brokers.
    pub fn ineffective_keys(&self, image: Option<&MetadataImage>) -> Vec<Warning> {
        let resolved = listeners::resolve(&self.settings, &mut Vec::new());
        let Some(listeners) = resolved.filter(|_| !self.is_controller_only()) else {
            return Vec::new();
        };
        let ports = self.ports(&listeners);
        let unmet = |key: &Key, ports: &[Port]| {
            let mut needs = key.needs().iter();
            let need = needs.find(|it| !self.meets(**it, ports, image))?;
            Some(format!("no effect, because it needs {need}"))
        };
        let mut warnings = Vec::new();
        for key in self.settings.changed_keys() {
            let place = key.name.to_owned();
            warnings.extend(unmet(key, &ports).map(|what| Warning { place, what }));
        }
        for (name, key) in self.settings.listener_keys() {
            let place = format!("listener.name.{}.{key}", name.to_lowercase());
            let general = security::general_key(key).and_then(Key::find);
            let what = match ports.iter().find(|it| it.name == name) {
                None => Some(format!("no effect, because there is no listener {name}")),
                // The keys of the controllers are often in the file of a broker.
                Some(_) if name == listeners.of_controllers.0 => None,
                Some(port) => general.and_then(|it| unmet(it, std::slice::from_ref(port))),
            };
            warnings.extend(what.map(|what| Warning { place, what }));
        }
        warnings
    }

    /// Whether ACLs for groups bind every client with a token, and there can be such clients.
    pub fn knows_groups(&self) -> bool {
        const CLAIM: &str = "sasl.oauthbearer.groups.claim.name";
        let settings = &self.settings;
        let listeners = listeners::resolve(settings, &mut Vec::new());
        let open = listeners.iter().flat_map(|it| &it.open);
        let mut with_tokens = open
            .filter(|it| it.protocol.uses_sasl() && accepts_tokens(settings, &it.name))
            .peekable();
        with_tokens.peek().is_some()
            && with_tokens.all(|it| {
                let of_mechanism = settings.of_listener(&it.name, &format!("oauthbearer.{CLAIM}"));
                let own = of_mechanism.or_else(|| settings.of_listener(&it.name, CLAIM));
                own.or_else(|| settings.text(CLAIM))
                    .is_some_and(|it| !it.is_empty())
            })
    }

    /// The general value of a key of the table, and its values for single listeners.
    pub fn values_of(&self, key: &str) -> Vec<&str> {
        self.settings.all_values(key)
    }

    /// The keys and defaults that would leave the broker less safe than its file says.
    pub(super) fn missing_protections(&self) -> Vec<Problem> {
        let mut problems = Vec::from_iter(self.misplaced_crl());
        problems.extend(self.misplaced_client_auth());
        problems.extend(self.open_controller_port());
        problems.extend(self.idle_durability_keys());
        problems.extend(self.overruled_retention());
        if self.audit.is_none() && self.settings.text("audit.failure") == Some("refuse-changes") {
            problems.push(self.settings.problem(
                "audit.failure",
                "without audit.output, every change would be made without a record".to_owned(),
                "set audit.output, or remove this key",
            ));
        }
        problems
    }

    /// The keys for a backup or for retention that would not do what they say.
    fn idle_durability_keys(&self) -> Vec<Problem> {
        let wants_backup = self.settings.boolean("tier.backup.enable");
        let is_durability = |it: &Warning| {
            it.place.starts_with("log.local.retention.")
                || wants_backup && it.place.starts_with("tier.backup.")
        };
        let idle = self
            .ineffective_keys(None)
            .into_iter()
            .filter(is_durability);
        let problem = |it: Warning| {
            let remedy = "add what it needs, or remove this key";
            self.settings.problem(&it.place, it.what, remedy)
        };
        idle.map(problem).collect()
    }

    /// A retention that another unit's key cuts short. Milliseconds win over minutes and hours.
    fn overruled_retention(&self) -> Option<Problem> {
        let changed: Vec<_> = self.settings.changed_keys().map(|it| it.name).collect();
        let mut asked = RETENTIONS.into_iter().filter_map(|(key, unit_ms)| {
            let value = self.settings.optional_number::<i64>(key)?;
            let ms = u64::try_from(value).map_or(u64::MAX, |it| it.saturating_mul(unit_ms));
            Some((key, ms))
        });
        let (winner, in_force) = asked.next()?;
        let (key, _) = asked.find(|(key, ms)| in_force < *ms && changed.contains(key))?;
        let what = format!("no effect, because {winner} deletes the records sooner");
        Some(
            self.settings
                .problem(key, what, "remove one of the two keys"),
        )
    }

    /// CRLs for a listener that the cluster does not have, while a listener for clients has none.
    pub(super) fn misplaced_crl(&self) -> Option<Problem> {
        let settings = &self.settings;
        let unknown = self.unknown_listeners_with(crl::KEY).next()?;
        let open = &self.listeners.open;
        let unprotected = open.iter().find(|it| {
            let tls = self.security.get(&it.name).and_then(|it| it.tls.as_ref());
            let is_for_clients = it.name != self.listeners.inter_broker || open.len() == 1;
            is_for_clients
                && asks_for_certificates(settings, &it.name, it.protocol)
                && tls.is_some_and(|it| it.crl_file.is_none())
                && settings.of_listener(&it.name, crl::KEY).is_none()
        })?;
        let key = |name: &str| format!("listener.name.{}.{}", name.to_lowercase(), crl::KEY);
        Some(Problem {
            place: key(unknown),
            what: format!(
                "there is no listener {unknown}, so the listener {} would admit revoked \
                 certificates",
                unprotected.name
            ),
            remedy: format!("write {}", key(&unprotected.name)),
        })
    }

    /// Client certificates for a listener that the cluster does not have, while an SSL listener
    /// asks for none.
    fn misplaced_client_auth(&self) -> Option<Problem> {
        let settings = &self.settings;
        let is_required = |name: &&str| settings.of_listener(name, CLIENT_AUTH) == Some("required");
        let unknown = self.unknown_listeners_with(CLIENT_AUTH).find(is_required)?;
        let open = self.listeners.open.iter().find(|it| {
            it.protocol == SecurityProtocol::Ssl
                && !asks_for_certificates(settings, &it.name, it.protocol)
                && settings.of_listener(&it.name, CLIENT_AUTH).is_none()
        })?;
        let key = |name: &str| format!("listener.name.{}.{CLIENT_AUTH}", name.to_lowercase());
        Some(Problem {
            place: key(unknown),
            what: format!(
                "there is no listener {unknown}, so the listener {} would admit everybody",
                open.name
            ),
            remedy: format!("set {} to required or none", key(&open.name)),
        })
    }

    /// The names before this key that no listener of the cluster has.
    fn unknown_listeners_with(&self, wanted: &str) -> impl Iterator<Item = &str> {
        let settings = &self.settings;
        let ports = self.ports(&self.listeners);
        let mapped = listeners::protocols(settings, &mut Vec::new());
        let is_known = move |name: &str| {
            ports.iter().any(|it| it.name == name)
                || settings.is_written(PROTOCOL_MAP) && mapped.contains_key(name)
        };
        let keys = settings.listener_keys();
        keys.filter_map(move |(name, key)| (key == wanted && !is_known(name)).then_some(name))
    }

    fn ports(&self, listeners: &Listeners) -> Vec<Port> {
        let open = listeners.open.iter().map(|it| (&*it.name, it.protocol));
        let (of_controllers, protocol) = &listeners.of_controllers;
        let http = |has_tls| {
            if has_tls {
                SecurityProtocol::Ssl
            } else {
                SecurityProtocol::Plaintext
            }
        };
        let has_console_tls = self.console.as_ref().is_some_and(|it| it.tls.is_some());
        let others = [
            (of_controllers.as_str(), *protocol),
            (ADMIN_LISTENER, http(self.admin_tls.is_some())),
            (CONSOLE_LISTENER, http(has_console_tls)),
        ];
        let port = |(name, protocol): (&str, _)| Port {
            name: name.to_owned(),
            protocol,
        };
        open.chain(others).map(port).collect()
    }

    fn meets(&self, need: Need, ports: &[Port], image: Option<&MetadataImage>) -> bool {
        let settings = &self.settings;
        let text = |key| settings.text(key).unwrap_or_default();
        let is_http = |it: &&Port| [ADMIN_LISTENER, CONSOLE_LISTENER].contains(&it.name.as_str());
        let mut listeners = ports.iter().filter(|it| !is_http(it));
        match need {
            Need::Key(key) => !text(key).is_empty(),
            Need::Value(key, value) => text(key).eq_ignore_ascii_case(value),
            Need::AuditFile => self.audit.as_ref().is_some_and(|it| it.file.is_some()),
            Need::Store(scheme) => ["tier.url", "tier.relay.url"]
                .map(text)
                .iter()
                .any(|it| !it.is_empty() && it.trim().to_lowercase().starts_with(scheme)),
            Need::Console => self.console.is_some(),
            Need::Tls => ports.iter().any(|it| it.protocol.uses_tls()),
            Need::ClientAuth => listeners.any(|it| {
                let has_own = settings.of_listener(&it.name, CLIENT_AUTH).is_some();
                it.protocol == SecurityProtocol::Ssl || it.protocol.uses_tls() && has_own
            }),
            Need::Mtls => {
                listeners.any(|it| asks_for_certificates(settings, &it.name, it.protocol))
            }
            Need::Sasl => listeners.any(|it| it.protocol.uses_sasl()),
            Need::OAuth => listeners.any(|it| it.protocol.uses_sasl() && has_oauth(settings, it)),
            Need::Level(feature, level) => image.is_none_or(|it| level <= it.level_of(feature)),
        }
    }
}

fn asks_for_certificates(settings: &Settings, name: &str, protocol: SecurityProtocol) -> bool {
    let general = settings.text(CLIENT_AUTH);
    let general = general.filter(|_| protocol == SecurityProtocol::Ssl);
    let value = settings.of_listener(name, CLIENT_AUTH).or(general);
    protocol.uses_tls() && value.is_some_and(|it| it != "none")
}

fn accepts_tokens(settings: &Settings, listener: &str) -> bool {
    const ENABLED: &str = "sasl.enabled.mechanisms";
    let own = settings.of_listener(listener, ENABLED);
    own.or_else(|| settings.text(ENABLED)).is_some_and(is_oauth)
}

fn has_oauth(settings: &Settings, port: &Port) -> bool {
    let logins = ["inter.broker", "controller"];
    let logins = logins.map(|it| settings.text(&format!("sasl.mechanism.{it}.protocol")));
    accepts_tokens(settings, &port.name) || logins.into_iter().flatten().any(is_oauth)
}

fn is_oauth(mechanisms: &str) -> bool {
    mechanisms.to_uppercase().contains("OAUTHBEARER")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Surroundings, check::Checked, load, raw};

    const MTLS: &str = "listeners=INSIDE://127.0.0.1:1,EXTERNAL://127.0.0.1:2\n\
        listener.security.protocol.map=INSIDE:PLAINTEXT,EXTERNAL:SSL\n\
        inter.broker.listener.name=INSIDE\n\
        ssl.client.auth=required\n";

    fn build(text: &str) -> Result<Config, String> {
        let entries = raw::parse_properties("f", &format!("log.dirs=/d\n{text}")).unwrap();
        let loaded = load::build(entries, Checked::lenient(), &Surroundings::default());
        loaded.map(|it| it.config).map_err(|it| it.to_string())
    }

    fn warnings(text: &str, image: Option<&MetadataImage>) -> String {
        let warnings = build(text).unwrap().ineffective_keys(image);
        Warning::lines(&warnings).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn a_key_without_its_need_gets_a_warning_that_names_the_need() {
        for (line, need) in [
            ("super.users=User:a", "authorizer.class.name"),
            ("audit.events=access", "audit.output"),
            ("ssl.crl.location=/a", "asks for client certificates"),
            ("ssl.client.auth=required", "the protocol SSL"),
            ("sasl.enabled.mechanisms=PLAIN", "with SASL"),
            ("sasl.oauthbearer.expected.issuer=a", "OAUTHBEARER"),
            ("tier.upload.pause.intervals=5", "tier.url"),
            ("default.replication.path=bucket", "tier.relay.url"),
            (
                "listener.name.typo.ssl.client.auth=required",
                "no listener TYPO",
            ),
            ("listener.name.plaintext.ssl.client.auth=required", "SSL"),
        ] {
            let key = line.split('=').next().unwrap();
            let found = warnings(line, None);
            assert!(found.starts_with(key) && found.contains(need), "{found}");
        }
    }

    #[test]
    fn a_key_for_durability_or_retention_without_effect_prevents_the_start() {
        for (text, part) in [
            ("retention.ms=-1", Some("log.retention.ms")),
            ("cleanup.policy=compact", Some("log.cleanup.policy")),
            ("cleanup.policy=delete", None),
            ("flush.messages=1", Some("log.flush.interval.messages")),
            ("replication.factor=3", Some("default.replication.factor")),
            ("replication.factor=1", None),
            ("log.retention.size=1000", Some("log.retention.bytes")),
            ("log.write.cacheing=false", Some("log.write.caching")),
            ("tier.backup.interval.ms=1000", Some("tier.url")),
            (
                "tier.backup.interval.ms=1000\ntier.backup.enable=false",
                None,
            ),
            ("log.local.retention.ms=1000", Some("tier.url")),
            (
                "log.retention.hours=-1\nlog.retention.minutes=5",
                Some("sooner"),
            ),
            ("log.retention.hours=168\nlog.retention.ms=5000", None),
            ("log.retention.hours=1\nlog.retention.ms=-1", None),
            ("max.message.bytes=5000", None),
        ] {
            match (build(text).err(), part) {
                (Some(problem), Some(part)) => assert!(problem.contains(part), "{problem}"),
                (problem, part) => assert_eq!(problem.as_deref(), part, "{text}"),
            }
        }
    }

    #[test]
    fn defaults_and_keys_with_their_needs_get_none() {
        let crl = format!("{MTLS}listener.name.external.ssl.crl.location=/a");
        for text in ["", "ssl.client.auth=none\nsuper.users=", &crl] {
            assert_eq!(warnings(text, None), "");
        }
    }

    #[test]
    fn a_feature_level_counts_once_it_is_known() {
        let line = "group.share.max.size=7";
        assert_eq!(warnings(line, None), "");
        let found = warnings(line, Some(&MetadataImage::default()));
        assert!(found.ends_with("needs share.version 1"), "{found}");
    }

    #[test]
    fn only_a_missing_protection_prevents_the_start() {
        let error = build("audit.failure=refuse-changes").unwrap_err();
        assert!(error.contains("set audit.output"), "{error}");
        let open = MTLS.replace("ssl.client.auth", "listener.name.tls.ssl.client.auth");
        let error = build(&open).unwrap_err();
        assert!(error.contains("EXTERNAL would admit everybody"), "{error}");
        let misplaced = format!("{MTLS}listener.name.ssl.ssl.crl.location=/a\n");
        let error = build(&misplaced).unwrap_err();
        assert!(error.contains("write listener.name.external.ssl.crl.location"));
        for protection in [
            "ssl.crl.location=/a",
            "listener.name.external.ssl.crl.location=",
        ] {
            let found = warnings(&format!("{misplaced}{protection}"), None);
            assert!(found.contains("no listener SSL"), "{found}");
        }
    }
}
