//! The security of listeners: the `ssl.*` and `sasl.*` keys. They apply to all listeners, or to one
//! listener with the prefix `listener.name.NAME.`.
//!
//! This module checks only the values of the keys. The files that they name are read when the ports
//! are bound, and again when they change. Only the trusted certificates for an identity provider
//! are read here.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use odradek_connection::{
    login::{self, Login},
    oauth::Endpoint,
};
use odradek_security::{
    jaas::JaasConfig,
    mapping_rules::MappingRules,
    mechanism::Mechanism,
    oauth::token::TokenRules,
    secret::Secret,
    tls::{self, KeyProblem, TlsSettings, crl, server::ClientAuth},
};

use crate::{
    listeners::{self, Listener},
    oauth_keys::{
        AUDIENCE, CLOCK_SKEW, GROUPS_CLAIM, ISSUER, JWKS_REFRESH, JWKS_URL, SUBJECT_CLAIM,
        VALIDATOR,
    },
    problem::Problem,
    security_protocol::SecurityProtocol,
    settings::Settings,
    spellings::INLINE_STORES,
    strimzi_oauth,
    table::{Key, split_list},
};

const JAAS: &str = "sasl.jaas.config";
pub(super) const PLAIN_JAAS: &str = "plain.sasl.jaas.config";
const HANDLER: &str = "sasl.server.callback.handler.class";
const SESSION_MAX: &str = "connections.max.reauth.ms";

/// The name of the admin port in `listener.name.NAME.` and in metrics.
pub const ADMIN_LISTENER: &str = "ADMIN";

/// The authorizer's settings.
#[derive(Debug, Clone)]
pub struct Authorization {
    /// `super.users`: principals that may do everything, such as `User:admin`.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`.
    pub allow_without_rules: bool,
}

/// The TLS and SASL settings of a listener.
#[derive(Debug, Clone)]
pub struct ListenerSecurity {
    /// `None` without encryption.
    pub tls: Option<ListenerTls>,
    /// `None` if clients do not log in.
    pub sasl: Option<ListenerSasl>,
}

/// The TLS of a listener.
#[derive(Debug, Clone)]
pub struct ListenerTls {
    /// Certificates, keys, versions.
    pub settings: TlsSettings,
    /// `ssl.client.auth`.
    pub client_auth: ClientAuth,
    /// `ssl.crl.location`. `None` also if clients are not asked for certificates.
    pub crl_file: Option<PathBuf>,
    /// `ssl.principal.mapping.rules`.
    pub mapping_rules: MappingRules,
    /// `controller.listener.plaintext`: whether clients without TLS are served too.
    pub accepts_plaintext: bool,
}

/// The TLS and SASL settings for this broker's connections to other nodes.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    /// For the inter-broker listener.
    pub brokers: Peer,
    /// For the controller listener.
    pub controllers: Peer,
}

/// This broker's client settings for one listener of other nodes.
#[derive(Debug, Clone, Default)]
pub struct Peer {
    /// `None` without encryption.
    pub tls: Option<TlsSettings>,
    /// `None` without a login.
    pub login: Option<Arc<Login>>,
}

/// How clients log in.
#[derive(Debug, Clone)]
pub struct ListenerSasl {
    /// `sasl.enabled.mechanisms`.
    pub mechanisms: Vec<Mechanism>,
    /// The users of PLAIN, with their passwords.
    pub plain_users: BTreeMap<String, Secret>,
    /// `None` unless OAUTHBEARER is enabled.
    pub oauth: Option<ListenerOAuth>,
    /// `connections.max.reauth.ms`: the lifetime of a session, for the mechanisms that have one.
    pub session_max: BTreeMap<Mechanism, Duration>,
}

/// How a listener checks tokens (KIP-768).
#[derive(Debug, Clone)]
pub struct ListenerOAuth {
    /// `sasl.oauthbearer.jwks.endpoint.url`.
    pub keys: Endpoint,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub refresh: Duration,
    /// The claims that a token needs.
    pub rules: TokenRules,
}

impl Authorization {
    /// Reads the settings. `None` without an authorizer.
    pub(super) fn read(settings: &Settings) -> Option<Self> {
        settings
            .text("authorizer.class.name")
            .filter(|class| !class.is_empty())?;
        // Separated by semicolons, because the names in certificates contain commas.
        let users = settings.text("super.users").unwrap_or_default().split(';');
        let users = users.map(str::trim).filter(|user| !user.is_empty());
        Some(Self {
            super_users: users.map(str::to_owned).collect(),
            allow_without_rules: settings.boolean("allow.everyone.if.no.acl.found"),
        })
    }
}

/// Maps the part after `listener.name.NAME.` to its general key, by removing any mechanism prefix.
/// `None` if the key cannot be set for a single listener.
pub(super) fn general_key(key: &str) -> Option<&str> {
    let of_listener = [
        "sasl.enabled.mechanisms",
        "ssl.client.auth",
        crl::KEY,
        "ssl.keystore.type",
        "ssl.principal.mapping.rules",
        "ssl.truststore.type",
    ];
    if tls::KEYS.contains(&key) || of_listener.contains(&key) {
        return Some(key);
    }
    let of_mechanism = [
        HANDLER,
        SESSION_MAX,
        AUDIENCE,
        CLOCK_SKEW,
        GROUPS_CLAIM,
        ISSUER,
        JWKS_REFRESH,
        JWKS_URL,
        SUBJECT_CLAIM,
        VALIDATOR,
    ];
    let general = without_mechanism(key);
    (of_mechanism.contains(&general) || login::KEYS.contains(&general)).then_some(general)
}

/// A key without a prefix such as `plain.`.
pub(super) fn without_mechanism(key: &str) -> &str {
    let mut mechanisms = Mechanism::ALL.into_iter();
    let general = mechanisms.find_map(|it| key.strip_prefix(&prefixed(it, "")));
    general.unwrap_or(key)
}

/// The key with the users and the login of one mechanism, after `listener.name.NAME.`.
pub(super) fn jaas_key(mechanism: Mechanism) -> String {
    prefixed(mechanism, JAAS)
}

/// A key of the form `listener.name.NAME.KEY` that clients may set while the broker runs.
#[derive(Debug, Clone, Copy)]
pub struct ListenerKey<'a> {
    /// NAME, in lower case.
    pub(super) listener: &'a str,
    /// KEY, which may begin with a mechanism.
    pub(super) key: &'a str,
    /// The row of the table with the type of the value.
    pub general: &'static Key,
}

impl<'a> ListenerKey<'a> {
    /// Capitals in NAME are refused, so that each setting has only one key in the metadata.
    pub fn parse(name: &'a str) -> Option<Self> {
        let (listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
        let general = Key::find(general_key(key)?)?;
        (!listener.contains(char::is_uppercase)).then_some(Self {
            listener,
            key,
            general,
        })
    }
}

/// Whether `new` and `old` have the same login between brokers on the listener of that name.
/// Only the other users of PLAIN may differ.
pub(super) fn keeps_peer_login(old: &Settings, new: &Settings, name: &str, key: &str) -> bool {
    let [old, new] = [old, new].map(|settings| KeysOfListener { settings, name }.value(key));
    if key != PLAIN_JAAS {
        return old == new;
    }
    let login = |text: Option<&str>| {
        let jaas: JaasConfig = text?.parse().ok()?;
        let user = format!("user_{}", jaas.option("username")?.reveal());
        Some(["username", "password", &user].map(|key| jaas.option(key).cloned()))
    };
    login(old) == login(new)
}

/// The PLAIN user name with which this broker logs in on the listener `name`.
pub(super) fn own_user(settings: &Settings, name: &str) -> Option<String> {
    let jaas: JaasConfig = settings.of_listener(name, PLAIN_JAAS)?.parse().ok()?;
    Some(jaas.option("username")?.reveal().to_owned())
}

/// A key for one mechanism, such as `plain.sasl.jaas.config`.
fn prefixed(mechanism: Mechanism, key: &str) -> String {
    format!("{}.{key}", mechanism.name().to_lowercase())
}

/// Resolves a listener's TLS and SASL settings. `None` exactly when a problem was added.
pub(super) fn resolve(
    settings: &Settings,
    listener: &Listener,
    problems: &mut Vec<Problem>,
) -> Option<ListenerSecurity> {
    let before = problems.len();
    let name = &*listener.name;
    let protocol = listener.protocol;
    let keys = KeysOfListener { settings, name };
    let uses_tls = protocol.uses_tls();
    let uses_sasl = protocol.uses_sasl();
    let security = ListenerSecurity {
        tls: uses_tls.then(|| keys.tls(protocol, problems)).flatten(),
        sasl: uses_sasl.then(|| keys.sasl(problems)).flatten(),
    };
    (problems.len() == before).then_some(security)
}

/// The TLS settings of the HTTP port `name`; `None` unless the key `switch` is true, or after a
/// problem.
pub(super) fn resolve_http(
    settings: &Settings,
    switch: &str,
    name: &str,
    problems: &mut Vec<Problem>,
) -> Option<TlsSettings> {
    if !settings.boolean(switch) {
        return None;
    }
    let keys = KeysOfListener { settings, name };
    problems.extend(keys.idle_crl_problem("remove this key"));
    keys.tls_settings(problems)
}

/// Resolves the settings for connections to the inter-broker listener.
pub(super) fn resolve_to_brokers(
    settings: &Settings,
    name: &str,
    protocol: SecurityProtocol,
    problems: &mut Vec<Problem>,
) -> Peer {
    let keys = KeysOfListener { settings, name };
    keys.peer(protocol, "sasl.mechanism.inter.broker.protocol", problems)
}

/// The same on a controller-only node; `None` if keys are missing. Kafka's controllers never
/// connect to brokers, so their files need not have these keys.
pub(super) fn resolve_probes(settings: &Settings, name: &str) -> Option<Peer> {
    let keys = KeysOfListener { settings, name };
    let mut problems = Vec::new();
    let protocol = *listeners::protocols(settings, &mut problems).get(name)?;
    let peer = resolve_to_brokers(settings, name, protocol, &mut problems);
    let mut truststores = ["ssl.truststore.location", "ssl.truststore.certificates"].into_iter();
    let can_verify = peer.tls.is_none() || truststores.any(|key| keys.value(key).is_some());
    (problems.is_empty() && can_verify).then_some(peer)
}

/// Resolves the settings for connections to the controller listener, which this node need not have.
pub(super) fn resolve_to_controllers(
    settings: &Settings,
    (name, protocol): &(String, SecurityProtocol),
    problems: &mut Vec<Problem>,
) -> Peer {
    let keys = KeysOfListener { settings, name };
    let mut peer = keys.peer(*protocol, "sasl.mechanism.controller.protocol", problems);
    if settings.text(CONTROLLER_PLAINTEXT) == Some("use") {
        peer.tls = None;
    }
    peer
}

/// The metadata has one address for each voter. So the controller listener cannot move to TLS by
/// way of a second port, as other listeners do.
const CONTROLLER_PLAINTEXT: &str = "controller.listener.plaintext";

/// Looks up keys for one listener. Its own values override the general ones.
struct KeysOfListener<'a> {
    settings: &'a Settings,
    /// The listener's name, in capitals.
    name: &'a str,
}

impl<'a> KeysOfListener<'a> {
    fn own(&self, key: &str) -> Option<&'a str> {
        self.settings.of_listener(self.name, key)
    }

    fn value(&self, key: &str) -> Option<&'a str> {
        self.own(key).or_else(|| {
            // Kafka also ignores the general `sasl.jaas.config` of a broker.
            let setting = self.settings.find(key).filter(|_| key != JAAS)?;
            self.settings.text(setting.key.name)
        })
    }

    /// The value for one mechanism of this listener, else for the listener, else the general one.
    fn value_for(&self, mechanism: Mechanism, key: &str) -> Option<&'a str> {
        let value = self
            .own(&prefixed(mechanism, key))
            .or_else(|| self.value(key));
        value.filter(|text| !text.is_empty())
    }

    /// Like `value_for`, for a number that has a default and is not negative.
    fn number_for(&self, mechanism: Mechanism, key: &str) -> u64 {
        let number = self
            .value_for(mechanism, key)
            .and_then(|it| it.parse::<i64>().ok());
        number
            .expect("the table's range was checked")
            .unsigned_abs()
    }

    fn problem(&self, key: &str, what: &str, remedy: &str) -> Problem {
        let what = format!("for the listener {}: {what}", self.name);
        if self.own(key).is_none() && self.settings.find(key).is_some() {
            return self.settings.problem(key, what, remedy);
        }
        let key = format!("listener.name.{}.{key}", self.name.to_lowercase());
        let problem = Problem {
            place: key.clone(),
            what,
            remedy: remedy.to_owned(),
        };
        self.settings.without_secret(&key, problem)
    }

    fn peer(
        &self,
        protocol: SecurityProtocol,
        mechanism_key: &'static str,
        problems: &mut Vec<Problem>,
    ) -> Peer {
        let tls = protocol.uses_tls().then(|| self.tls_settings(problems));
        let login = protocol
            .uses_sasl()
            .then(|| self.login(mechanism_key, problems));
        Peer {
            tls: tls.flatten(),
            login: login.flatten(),
        }
    }

    fn tls_settings(&self, problems: &mut Vec<Problem>) -> Option<TlsSettings> {
        let is_replaced = |inline: &str| {
            let mut locations = INLINE_STORES.iter().filter(|it| it.0 == inline);
            locations.any(|it| self.own(it.1).is_some_and(|it| !it.trim().is_empty()))
        };
        let value = |key: &str| {
            self.own(key)
                .or_else(|| self.value(key).filter(|_| !is_replaced(key)))
        };
        let settings = TlsSettings::read(value);
        let add = |KeyProblem { key, what, remedy }| {
            problems.push(self.problem(key, &what, &remedy));
        };
        settings
            .map_err(|found| found.into_iter().for_each(add))
            .ok()
    }

    fn tls(&self, protocol: SecurityProtocol, problems: &mut Vec<Problem>) -> Option<ListenerTls> {
        let settings = self.tls_settings(problems);
        // With SASL a client needs no certificate, unless this listener's own key demands one
        // (KIP-684).
        let client_auth = match protocol {
            SecurityProtocol::SaslSsl => self.own("ssl.client.auth"),
            _ => self.value("ssl.client.auth"),
        };
        let client_auth = client_auth.unwrap_or("none").parse::<ClientAuth>();
        let client_auth = client_auth.expect("the table has the same words");
        let crl_file = if client_auth == ClientAuth::None {
            let remedy = "set the listener's ssl.client.auth to required, or remove this key";
            problems.extend(self.idle_crl_problem(remedy));
            None
        } else {
            self.value(crl::KEY).filter(|path| !path.trim().is_empty())
        };
        let rules = self
            .value("ssl.principal.mapping.rules")
            .unwrap_or("DEFAULT");
        let rules = rules.parse::<MappingRules>().map_err(|error| {
            let remedy = "see docs/operations/security.md for the form of the rules";
            let key = "ssl.principal.mapping.rules";
            problems.push(self.problem(key, &error.to_string(), remedy));
        });
        Some(ListenerTls {
            settings: settings?,
            client_auth,
            crl_file: crl_file.map(PathBuf::from),
            mapping_rules: rules.ok()?,
            accepts_plaintext: self.accepts_plaintext(),
        })
    }

    /// Refuses the own CRL file of a port without mTLS. The general key may be meant for others.
    fn idle_crl_problem(&self, remedy: &str) -> Option<Problem> {
        let what = "it asks for no client certificates, so the CRLs would keep nobody out";
        let is_set = self.own(crl::KEY).is_some_and(|it| !it.trim().is_empty());
        is_set.then(|| self.problem(crl::KEY, what, remedy))
    }

    fn accepts_plaintext(&self) -> bool {
        let mut controllers = self.settings.list("controller.listener.names");
        let plaintext = self.settings.text(CONTROLLER_PLAINTEXT);
        matches!(plaintext, Some("accept" | "use"))
            && controllers.any(|name| name.eq_ignore_ascii_case(self.name))
    }

    fn sasl(&self, problems: &mut Vec<Problem>) -> Option<ListenerSasl> {
        const MECHANISMS: &str = "sasl.enabled.mechanisms";
        let before = problems.len();
        let mut mechanisms = Vec::new();
        let named = self.value(MECHANISMS).unwrap_or_default().split(',');
        for name in named.map(str::trim).filter(|name| !name.is_empty()) {
            match name.parse::<Mechanism>() {
                Ok(mechanism) => mechanisms.push(mechanism),
                Err(error) => problems.push(self.problem(
                    MECHANISMS,
                    &error.to_string(),
                    "list the mechanisms for clients, for example SCRAM-SHA-512",
                )),
            }
        }
        let plain_users = if mechanisms.contains(&Mechanism::Plain) {
            self.plain_users(problems)
        } else {
            Some(BTreeMap::new())
        };
        let has_oauth = mechanisms.contains(&Mechanism::OAuthBearer);
        let oauth = has_oauth.then(|| self.oauth(problems)).flatten();
        let mut session_max = BTreeMap::new();
        for &mechanism in &mechanisms {
            problems.extend(self.handler_problem(mechanism));
            if let ms @ 1.. = self.number_for(mechanism, SESSION_MAX) {
                session_max.insert(mechanism, Duration::from_millis(ms));
            }
        }
        (problems.len() == before).then_some(ListenerSasl {
            mechanisms,
            plain_users: plain_users?,
            oauth,
            session_max,
        })
    }

    /// Refuses a custom Java callback handler. It might deny logins that the built-in check
    /// accepts.
    fn handler_problem(&self, mechanism: Mechanism) -> Option<Problem> {
        let key = prefixed(mechanism, HANDLER);
        let class = self
            .own(&key)
            .filter(|it| !it.starts_with("org.apache.kafka."))?;
        let what = format!("the Java class {class} cannot run here");
        Some(self.problem(&key, &what, "remove the line to use the built-in check"))
    }

    fn oauth(&self, problems: &mut Vec<Problem>) -> Option<ListenerOAuth> {
        const MECHANISM: Mechanism = Mechanism::OAuthBearer;
        let mut add = |key: &str, what: &str| {
            let remedy = "see \"OAuth\" in docs/operations/security.md";
            problems.push(self.problem(key, what, remedy));
        };
        // Without issuer and audience, a token for any other service of the provider would be
        // accepted.
        let [url, issuer, audiences, claim] =
            [JWKS_URL, ISSUER, AUDIENCE, SUBJECT_CLAIM].map(|key| {
                let value = self.value_for(MECHANISM, key);
                if value.is_none() {
                    add(key, "OAUTHBEARER needs this key");
                }
                value
            });
        let jaas = self
            .value_for(MECHANISM, JAAS)
            .map(str::parse::<JaasConfig>);
        let jaas = jaas
            .transpose()
            .map_err(|error| add(&prefixed(MECHANISM, JAAS), &error.to_string()));
        if let Ok(Some(jaas)) = &jaas {
            for what in strimzi_oauth::ignored(jaas, |key| self.value_for(MECHANISM, key)) {
                add(&prefixed(MECHANISM, JAAS), &what);
            }
        }
        if self
            .value_for(MECHANISM, VALIDATOR)
            .is_some_and(|it| !it.starts_with("org.apache.kafka."))
        {
            add(VALIDATOR, "this Java class cannot run here");
        }
        let groups_claim = self.value_for(MECHANISM, GROUPS_CLAIM).map(str::trim);
        // Such a path would find no claim, so no DENY for a group would apply.
        if groups_claim
            .is_some_and(|it| it.contains(['$', '[']) || it.split('.').any(str::is_empty))
        {
            add(
                GROUPS_CLAIM,
                "write the claim as groups or realm_access.roles, not as a JSONPath",
            );
        }
        let keys = Endpoint::new(url?, jaas.ok()?.as_ref());
        Some(ListenerOAuth {
            keys: keys
                .map_err(|error| add(JWKS_URL, &error.to_string()))
                .ok()?,
            refresh: Duration::from_millis(self.number_for(MECHANISM, JWKS_REFRESH)),
            rules: TokenRules {
                issuer: issuer?.to_owned(),
                audiences: split_list(audiences?).map(str::to_owned).collect(),
                subject_claim: claim?.to_owned(),
                groups_claim: groups_claim.map(str::to_owned),
                clock_skew_ms: self.number_for(MECHANISM, CLOCK_SKEW).cast_signed() * 1000,
            },
        })
    }

    /// How this broker logs in to other brokers.
    fn login(
        &self,
        mechanism_key: &'static str,
        problems: &mut Vec<Problem>,
    ) -> Option<Arc<Login>> {
        let mechanism = self.settings.text(mechanism_key).unwrap_or_default();
        let mechanism: Mechanism = match mechanism.parse() {
            Ok(mechanism) => mechanism,
            Err(error) => {
                let remedy = "set the mechanism that brokers use to log in to each other";
                problems.push(self.problem(mechanism_key, &error.to_string(), remedy));
                return None;
            }
        };
        let login = Login::read(mechanism, |key| self.value_for(mechanism, key));
        let login = login.map_err(|error| {
            let remedy = "see \"Between brokers\" in docs/operations/security.md";
            problems.push(self.problem(&prefixed(mechanism, error.key), &error.what, remedy));
        });
        login.ok().map(Arc::new)
    }

    fn plain_users(&self, problems: &mut Vec<Problem>) -> Option<BTreeMap<String, Secret>> {
        let remedy = "write org.apache.kafka.common.security.plain.PlainLoginModule required \
                      user_NAME=\"PASSWORD\" … ; here, or in the section KafkaServer of a JAAS \
                      file that KAFKA_OPTS names";
        let config = match self.own(PLAIN_JAAS).map(str::parse::<JaasConfig>) {
            None => Err("PLAIN is enabled, but its users are not configured".to_owned()),
            Some(Err(error)) => Err(error.to_string()),
            Some(Ok(config)) if !config.is_for(Mechanism::Plain) => {
                Err("the login module is for another mechanism".to_owned())
            }
            Some(Ok(config)) => Ok(config),
        };
        match config {
            Ok(config) => {
                let users = config.users();
                Some(
                    users
                        .map(|(name, password)| (name.to_owned(), password.clone()))
                        .collect(),
                )
            }
            Err(what) => {
                problems.push(self.problem(PLAIN_JAAS, &what, remedy));
                None
            }
        }
    }
}
