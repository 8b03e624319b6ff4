//! Dynamic configuration: values that clients set while the broker runs. They override the values
//! from startup.
//!
//! A key's value is the first of: the value for this broker, the value for all brokers, the value
//! in the file, the default. Only the keys marked [`Update::WhileRunning`] are dynamic, and the TLS
//! and SASL keys with the prefix `listener.name.NAME.`.
//!
//! [`Update::WhileRunning`]: crate::table::Update::WhileRunning

use std::sync::Arc;

use odradek_metadata::{ConfigMap, ConfigResource, ConfigsImage};
use parking_lot::RwLock;

use crate::{
    Config, listeners,
    problem::Problem,
    quorum::QuorumRole,
    raw::Origin,
    security::{self, ADMIN_LISTENER, ListenerKey, PLAIN_JAAS},
};

/// Whether a key changes the listeners or their protection. Each broker has its own values.
pub fn is_of_listeners(key: &str) -> bool {
    listeners::DYNAMIC_KEYS.contains(&key) || ListenerKey::parse(key).is_some()
}

fn restart_problem(place: String) -> Problem {
    Problem {
        place,
        what: "the admin port and the connections between nodes need a restart to change"
            .to_owned(),
        remedy: "see \"Change TLS and SASL\" in docs/operations/security.md".to_owned(),
    }
}

impl Config {
    /// This configuration, overridden by the dynamic values in `configs`.
    #[must_use]
    pub fn overlaid(&self, configs: &ConfigsImage) -> Self {
        let mut settings = self.settings.clone();
        for (resource, origin) in [
            (ConfigResource::all_brokers(), Origin::AllBrokers),
            (ConfigResource::broker(self.node_id), Origin::ThisBroker),
        ] {
            for (name, value) in &configs.of(&resource) {
                settings.overlay(name, value, origin.clone());
            }
        }
        let values = self.listener_values(configs);
        let values = values.iter().filter_map(|(name, value)| {
            let key = ListenerKey::parse(name)?;
            Some((key, key.general.kind.canonical(value).ok()?))
        });
        for (key, _) in values.clone().filter(|it| !it.1.trim().is_empty()) {
            for rival in crate::spellings::rivals(key.key) {
                settings.unset_of_listener(key.listener, rival);
            }
        }
        for (key, value) in values {
            settings.set_of_listener(key.listener, key.key, value);
        }
        self.with_settings(settings)
    }

    /// As [`overlaid`](Self::overlaid), and with the listeners that `configs` asks for. The error
    /// is the first problem of these listeners.
    pub fn with_listeners(&self, configs: &ConfigsImage) -> Result<Self, Problem> {
        let (config, left_out) = self.with_usable_listeners(configs)?;
        left_out.into_iter().next().map_or(Ok(config), Err)
    }

    /// Like [`with_listeners`](Self::with_listeners), but leaves out the listeners for clients
    /// whose TLS or SASL settings have a problem, such as a missing file. Also returns these
    /// problems.
    pub fn with_usable_listeners(
        &self,
        configs: &ConfigsImage,
    ) -> Result<(Self, Vec<Problem>), Problem> {
        let mut config = self.overlaid(configs);
        let mut problems = Vec::new();
        if let Some(listeners) = listeners::resolve(&config.settings, &mut problems) {
            config.listeners = listeners;
        }
        if !self.listeners.is_same_for_peers(&config.listeners) {
            problems.push(config.settings.problem(
                "listeners",
                "the inter-broker and controller listeners need a restart to change".to_owned(),
                "list them first, with the addresses and protocols of the configuration file",
            ));
        }
        let mut left_out = Vec::new();
        config.listeners.open.retain(|listener| {
            let is_for_peers = listener.name == self.listeners.inter_broker;
            let problems = if is_for_peers {
                &mut problems
            } else {
                &mut left_out
            };
            let security = security::resolve(&config.settings, listener, problems);
            let entry = security.map(|it| config.security.insert(listener.name.clone(), it));
            entry.is_some()
        });
        for name in self.listener_values(configs).keys() {
            if ListenerKey::parse(name).is_some_and(|key| self.needs_restart(key, &config)) {
                problems.push(restart_problem(name.to_string()));
            }
        }
        self.restore_own_user(&mut config);
        problems
            .into_iter()
            .next()
            .map_or(Ok((config, left_out)), Err)
    }

    /// Refuses new dynamic values that would not protect what they seem to. `self` is the config
    /// with the values `after` a change, and `old` the one `before` it.
    pub fn check_new_listener_values(
        &self,
        old: &Self,
        before: &ConfigsImage,
        after: &ConfigsImage,
    ) -> Result<(), Problem> {
        if let (Some(problem), None) = (self.misplaced_crl(), old.misplaced_crl()) {
            return Err(problem);
        }
        let providers = self.settings.text("config.providers").unwrap_or_default();
        let names = providers
            .split(',')
            .map(str::trim)
            .filter(|it| !it.is_empty());
        let names = names.chain(crate::secrets::USUAL_PROVIDERS);
        let references: Vec<_> = names.map(|it| format!("${{{it}:")).collect();
        let stored = self.listener_values(before);
        for (key, value) in &self.listener_values(after) {
            let is_jaas = ListenerKey::parse(key).is_some_and(|it| it.key == "sasl.jaas.config");
            if is_jaas && stored.get(key) != Some(value) && value.contains("user_") {
                return Err(Problem {
                    place: key.to_string(),
                    what: "users need a key with their mechanism".to_owned(),
                    remedy: format!("set listener.name.NAME.{PLAIN_JAAS}"),
                });
            }
            if stored.get(key) != Some(value) && references.iter().any(|it| value.contains(it)) {
                return Err(Problem {
                    place: key.to_string(),
                    what: "config providers do not apply to dynamic configs".to_owned(),
                    remedy: "write the value itself, or set the key in the file".to_owned(),
                });
            }
        }
        Ok(())
    }

    /// Refuses a change that would store an inter-broker login that differs from the file. A login
    /// that is already stored may differ, because the file can change later.
    pub fn check_own_login(&self, old: &Self, new: &Self) -> Result<(), Problem> {
        let name = &self.listeners.inter_broker;
        let [before, after] = [old, new].map(|it| it.settings.of_listener(name, PLAIN_JAAS));
        if self.quorum == QuorumRole::Alone
            || before == after
            || security::keeps_peer_login(&self.settings, &new.settings, name, PLAIN_JAAS)
        {
            return Ok(());
        }
        let name = name.to_lowercase();
        Err(restart_problem(format!(
            "listener.name.{name}.{PLAIN_JAAS}"
        )))
    }

    /// In a cluster, only the file defines the broker's own user on the inter-broker listener.
    /// The stored login may have an older name or password.
    fn restore_own_user(&self, new: &mut Self) {
        let name = &self.listeners.inter_broker;
        if self.quorum != QuorumRole::Alone
            && let Some(file) = self.security.get(name).and_then(|it| it.sasl.as_ref())
            && let Some(sasl) = new.security.get_mut(name).and_then(|it| it.sasl.as_mut())
        {
            let users = [&self.settings, &new.settings].map(|it| security::own_user(it, name));
            for user in users.into_iter().flatten() {
                match file.plain_users.get(&user) {
                    Some(password) => sasl.plain_users.insert(user, password.clone()),
                    None => sasl.plain_users.remove(&user),
                };
            }
        }
    }

    /// The admin port, the controller listener and the connections to other nodes are needed before
    /// the metadata is read. So they use only the file.
    fn needs_restart(&self, key: ListenerKey<'_>, new: &Self) -> bool {
        let name = key.listener.to_ascii_uppercase();
        if name == self.listeners.inter_broker && self.quorum != QuorumRole::Alone {
            return key.key != PLAIN_JAAS
                && !security::keeps_peer_login(&self.settings, &new.settings, &name, key.key);
        }
        name == ADMIN_LISTENER || name == self.listeners.of_controllers.0
    }

    /// The configuration if the stored listeners are invalid. Any other listener of the file may
    /// have been removed or protected since, so it stays closed.
    #[must_use]
    pub fn only_for_peers(&self, configs: &ConfigsImage) -> Self {
        let name = &self.listeners.inter_broker;
        let mut stored = self.overlaid(configs);
        // A single broker may change every key of this listener, so it keeps that protection.
        if self.quorum == QuorumRole::Alone && stored.keep_only_peer_listener() {
            return stored;
        }
        let mut settings = self.settings.clone();
        if let Some(jaas) = stored.settings.of_listener(name, PLAIN_JAAS) {
            settings.set_of_listener(name, PLAIN_JAAS, jaas.to_owned());
        }
        let mut config = self.with_settings(settings);
        if config.keep_only_peer_listener() {
            self.restore_own_user(&mut config);
        } else if let Some(sasl) = config
            .security
            .get_mut(name)
            .and_then(|it| it.sasl.as_mut())
        {
            // The other users of the file may have been removed since.
            let own = security::own_user(&self.settings, name);
            sasl.plain_users
                .retain(|user, _| Some(user) == own.as_ref());
        }
        config
    }

    /// Drops the other listeners, and reads the protection of the inter-broker listener from the
    /// settings. Returns false, and keeps the old protection, if the settings are invalid.
    fn keep_only_peer_listener(&mut self) -> bool {
        let open = &mut self.listeners.open;
        let mut problems = Vec::new();
        open.retain(|it| it.name == self.listeners.inter_broker);
        for listener in &*open {
            if let Some(security) = security::resolve(&self.settings, listener, &mut problems) {
                self.security.insert(listener.name.clone(), security);
            }
        }
        problems.is_empty()
    }

    /// The values of the listener keys that `configs` has for this broker.
    pub fn listener_values(&self, configs: &ConfigsImage) -> ConfigMap {
        let own = configs.of(&ConfigResource::broker(self.node_id));
        own.into_iter()
            .filter(|(key, _)| is_of_listeners(key))
            .collect()
    }

    /// Whether a change of this resource's configuration may change this broker's.
    pub fn depends_on(&self, resource: &ConfigResource) -> bool {
        *resource == ConfigResource::all_brokers()
            || *resource == ConfigResource::broker(self.node_id)
    }
}

/// The current configuration, including dynamic values.
#[derive(Debug)]
pub struct LiveConfig {
    at_start: Arc<Config>,
    now: RwLock<Arc<Config>>,
}

impl LiveConfig {
    /// Starts with no dynamic values.
    pub fn new(at_start: Arc<Config>) -> Arc<Self> {
        let now = RwLock::new(Arc::clone(&at_start));
        Arc::new(Self { at_start, now })
    }

    /// The current configuration.
    pub fn now(&self) -> Arc<Config> {
        Arc::clone(&self.now.read())
    }

    /// Applies the dynamic values in `configs`.
    pub fn update(&self, configs: &ConfigsImage) {
        *self.now.write() = Arc::new(self.at_start.overlaid(configs));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use odradek_metadata::{MetadataImage, records::ConfigRecord};

    use super::*;

    /// An image with these dynamic values: resource name, key, value.
    fn configs(set: &[(&str, &str, &str)]) -> ConfigsImage {
        let mut image = MetadataImage::default();
        for (name, key, value) in set {
            let record = ConfigRecord {
                resource_type: 4,
                resource_name: (*name).to_owned(),
                key: (*key).to_owned(),
                value: Some((*value).to_owned()),
            };
            image.apply(record.into(), 1).unwrap();
        }
        image.configs
    }

    fn retention_ms(file: &str, set: &[(&str, &str, &str)]) -> Option<u64> {
        let config = Config::for_test(Path::new("/data"), file).overlaid(&configs(set));
        config
            .topic_defaults
            .log_config(&ConfigMap::new())
            .retention_ms
    }

    #[test]
    fn this_broker_wins_over_all_brokers_and_they_over_the_file() {
        let file = "log.retention.minutes=1";
        let this = ("1", "log.retention.ms", "5");
        let all = ("", "log.retention.ms", "7");
        let other = ("2", "log.retention.ms", "9");
        for (set, expected) in [
            (&[this, all, other][..], 5),
            (&[all, other], 7),
            (&[other], 60_000),
        ] {
            assert_eq!(retention_ms(file, set), Some(expected));
        }
    }

    #[test]
    fn what_cannot_be_set_while_running_counts_as_absent() {
        let set = [
            ("1", "log.retention.ms", "soon"),
            ("1", "num.partitions", "9"),
            ("1", "no.such.key", "9"),
        ];
        assert_eq!(retention_ms("", &set), Some(7 * 24 * 3_600_000));
        let config = Config::for_test(Path::new("/data"), "");
        assert_eq!(config.overlaid(&configs(&set)).topics.partitions, 1);
    }

    #[test]
    fn an_added_listener_is_not_for_controllers_and_their_listener_stays() {
        let both = "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2";
        let file = format!("listeners={both}\ncontroller.listener.names=CONTROLLER");
        let config = Config::for_test(Path::new("/data"), &file);
        assert!(config.listeners.is_for_clients("ADDED"));
        assert!(!config.listeners.is_for_clients("CONTROLLER"));
        let with = |value| config.with_listeners(&configs(&[("1", "listeners", value)]));
        assert!(with(both).is_ok());
        assert!(with("PLAINTEXT://127.0.0.1:1").is_err());
    }

    const JAAS: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config";

    fn users(users: &str) -> String {
        format!("PlainLoginModule required username=me password=a {users};")
    }

    fn accepted_users(config: &Config) -> Vec<String> {
        let sasl = config.security["SASL_PLAINTEXT"].sasl.as_ref().unwrap();
        let users = sasl.plain_users.iter();
        users
            .map(|(name, it)| format!("{name}={}", it.reveal()))
            .collect()
    }

    fn in_cluster() -> Config {
        let file = format!(
            "listeners=SASL_PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n\
             controller.listener.names=CONTROLLER\n\
             controller.quorum.voters=1@127.0.0.1:2,2@127.0.0.1:3,3@127.0.0.1:4\n\
             inter.broker.listener.name=SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
             sasl.mechanism.inter.broker.protocol=PLAIN\n{JAAS}={}",
            users("user_me=a user_removed=c")
        );
        Config::for_test(Path::new("/data"), &file)
    }

    #[test]
    fn the_own_login_of_the_file_wins_over_an_older_stored_one() {
        let file = in_cluster();
        for own in ["username=me user_me=old", "username=former user_former=old"] {
            let jaas = format!("PlainLoginModule required {own} password=old user_new=b;");
            let stored = configs(&[("1", JAAS, &jaas)]);
            let new = file.with_listeners(&stored).unwrap();
            assert_eq!(accepted_users(&new), ["me=a", "new=b"]);
            assert_eq!(
                accepted_users(&file.only_for_peers(&stored)),
                ["me=a", "new=b"]
            );
            file.check_own_login(&new, &new).unwrap();
            file.check_own_login(&new, &file).unwrap();
            file.check_own_login(&file, &new).unwrap_err();
        }
    }

    #[test]
    fn invalid_stored_listeners_bring_no_removed_user_back() {
        let file = in_cluster();
        let valid = users("user_me=a user_new=b");
        let key = "listener.name.sasl_plaintext.sasl.enabled.mechanisms";
        for mechanism in ["SCRAM-SHA-512", "OAUTHBEARER"] {
            for (jaas, expected) in [(&*valid, &["me=a", "new=b"][..]), ("broken", &["me=a"])] {
                let stored = configs(&[("1", JAAS, jaas), ("1", key, mechanism)]);
                assert_eq!(accepted_users(&file.only_for_peers(&stored)), expected);
            }
        }
    }

    #[test]
    fn the_listener_between_brokers_changes_only_its_other_plain_users() {
        let config = in_cluster();
        let with = |key: &str, value: &str| {
            let new = config.with_listeners(&configs(&[("1", key, value)]))?;
            config.check_own_login(&config, &new)
        };
        with(JAAS, &users("user_me=a user_new=b")).unwrap();
        for (key, value) in [
            (JAAS, users("user_new=b").as_str()),
            (
                "listener.name.sasl_plaintext.sasl.enabled.mechanisms",
                "SCRAM-SHA-512",
            ),
            ("listener.name.controller.ssl.keystore.location", "/new"),
            ("listener.name.admin.ssl.keystore.location", "/new"),
        ] {
            assert!(
                with(key, value)
                    .unwrap_err()
                    .what
                    .contains("need a restart"),
                "{key}"
            );
        }
    }

    #[test]
    fn a_provider_never_resolves_the_value_of_a_client() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("word"), "hunter2").unwrap();
        let file = "config.providers=d\nconfig.providers.d.class=DirectoryConfigProvider";
        let reference = format!("${{d:{}:word}}", folder.path().display());
        let stored = configs(&[("1", "listener.name.a.ssl.key.password", &reference)]);
        let config = Config::for_test(Path::new("/data"), file).overlaid(&stored);
        let found = config.settings.of_listener("A", "ssl.key.password");
        assert_eq!(found, Some(reference.as_str()));
    }

    #[test]
    fn limits_change_and_change_back() {
        let live = LiveConfig::new(Arc::new(Config::for_test(Path::new("/data"), "")));
        live.update(&configs(&[("1", "max.connections.per.ip", "3")]));
        assert_eq!(live.now().network.connections_per_ip_max, 3);
        live.update(&configs(&[]));
        assert_eq!(live.now().network.connections_per_ip_max, i32::MAX as usize);
    }

    #[test]
    fn a_reference_is_refused_as_a_dynamic_value_also_without_its_provider() {
        let file = Config::for_test(Path::new("/data"), "");
        let after = configs(&[("1", "listener.name.a.ssl.key.password", "${file:/a:b}")]);
        let new = file.overlaid(&after);
        let checked = new.check_new_listener_values(&file, &configs(&[]), &after);
        assert!(checked.unwrap_err().what.contains("config providers"));
    }

    #[test]
    fn a_listener_with_unusable_settings_leaves_the_others_open() {
        let file = format!(
            "listeners=PLAINTEXT://h:1,SASL_PLAINTEXT://h:2,OTHER://h:3\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,\
             OTHER:PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n{JAAS}={}",
            users("user_me=a")
        );
        let file = Config::for_test(Path::new("/data"), &file);
        let stored = configs(&[("1", JAAS, "broken")]);
        file.with_listeners(&stored).unwrap_err();
        let (config, left_out) = file.with_usable_listeners(&stored).unwrap();
        let open: Vec<_> = config.listeners.open.iter().map(|it| &it.name).collect();
        assert_eq!(open, ["PLAINTEXT", "OTHER"]);
        assert_eq!(left_out.len(), 1);
    }

    #[test]
    fn the_more_specific_layer_wins_however_it_names_a_truststore() {
        let trusts_file = |file: &str, set: &[(&str, &str, &str)]| {
            let file =
                format!("listeners=PLAINTEXT://h:1,SSL://h:2\nssl.keystore.location=/key\n{file}");
            let config = Config::for_test(Path::new("/data"), &file);
            let config = config.with_listeners(&configs(set)).unwrap();
            let tls = config.security["SSL"].tls.as_ref().unwrap();
            tls.settings.files().any(|it| it == Path::new("/ca"))
        };
        let location = "listener.name.ssl.ssl.truststore.location";
        let general = "ssl.truststore.certificates=PEM";
        let own = "listener.name.ssl.ssl.truststore.certificates=PEM";
        assert!(trusts_file(&format!("{general}\n{location}=/ca"), &[]));
        assert!(!trusts_file(
            &format!("{own}\nssl.truststore.location=/ca"),
            &[]
        ));
        for file in [general, own] {
            assert!(trusts_file(file, &[("1", location, "/ca")]));
        }
    }
}
