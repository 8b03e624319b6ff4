//! Decides whether a config works, by reading every file that it names. Binds no port.
//!
//! A start, `--check`, AlterConfigs and restart-safety all ask [`prepare`], and a start opens only
//! what [`Prepared`] holds.
//!
//! **Invariant:** a config without problems and faults starts, and all its listeners work, unless
//! the files, the clock or the free ports change.

use std::{collections::BTreeMap, sync::Arc, thread, time::Duration};

use odradek_config::{
    Config,
    console::CONSOLE_LISTENER,
    problem::{Problem, Problems},
    security::{ADMIN_LISTENER, ListenerSasl},
};
use odradek_metadata::ConfigsImage;
use odradek_security::tls::{
    TlsError, TlsSettings,
    crl::{self, CrlFile, SetupError},
    server::{ClientAuth, ServerTls},
};
use odradek_tier::store::Store;
use tokio::sync::oneshot;

use crate::{
    authentication::{
        certificates::{Renewed, check_dates},
        listener_certificates::ListenerCertificates,
    },
    diagnostics::error_chain::ErrorChain,
    peer::security::PeerSecurity,
    telemetry::permission::check_token_file,
};

/// How long a running node waits for [`prepare`], and its reason for a refusal after that time.
pub(crate) const FILES_TIME_MAX: Duration = Duration::from_secs(2);
pub(crate) const FILES_ARE_LATE: &str = "the TLS files and secrets could not be read in time";

const KEYSTORE: &str = "ssl.keystore.location";

/// The clients for `tier.url` and for the relay. They have sent no request yet.
pub(crate) type Stores = [Option<Arc<dyn Store>>; 2];

/// The certificate of an HTTP port. `None` if the port has no TLS.
pub(crate) type Https = Option<Renewed<ServerTls>>;

/// The parts that a start makes from files. A problem of any of them stops the start.
pub(crate) struct Prepared {
    /// The listeners of the config file, by name.
    pub(crate) listeners: BTreeMap<String, Result<Protection, Problem>>,
    pub(crate) peers: Result<PeerSecurity, Problem>,
    pub(crate) admin_tls: Result<Https, Problem>,
    /// A pipe can be read only once, so the admin port reads its token itself.
    pub(crate) admin_token: Result<(), Problem>,
    pub(crate) console_tls: Result<Https, Problem>,
    pub(crate) stores: Result<Stores, Problem>,
    pub(crate) faults: Vec<Fault>,
}

/// The TLS and SASL of one listener.
#[derive(Debug)]
pub(crate) struct Protection {
    pub(crate) tls: Option<ListenerCertificates>,
    pub(crate) sasl: Option<ListenerSasl>,
}

/// A listener would not work, but the node would start. A dynamic config never stops a start,
/// because only a running node can correct it.
#[derive(Debug)]
pub(crate) struct Fault {
    /// `None` if the dynamic configs of the listeners are invalid as a whole.
    pub(crate) listener: Option<String>,
    /// Whether the only cause is a certificate that has expired, or is not valid yet.
    pub(crate) is_out_of_date: bool,
    pub(crate) problem: Problem,
}

impl Prepared {
    /// The problems that stop a start.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &Problem> {
        let others = [
            self.peers.as_ref().err(),
            self.admin_tls.as_ref().err(),
            self.admin_token.as_ref().err(),
            self.console_tls.as_ref().err(),
            self.stores.as_ref().err(),
        ];
        let of_listeners = self.listeners.values().map(|it| it.as_ref().err());
        of_listeners.chain(others).flatten()
    }
}

/// Reads the files of `file`, and those of the `dynamic` configs, which a start does not know yet.
/// Blocks, for ever if a volume hangs.
pub(crate) fn prepare(file: &Config, dynamic: Option<&ConfigsImage>) -> Prepared {
    let protected = |name: &String| (name.clone(), protection(file, name, None));
    let listeners: BTreeMap<_, _> = listener_names(file).map(protected).collect();
    let faults = match dynamic.map(|it| file.with_listeners(it)).transpose() {
        Ok(config) => faults(file, config.as_ref().unwrap_or(file)),
        Err(problem) => vec![Fault {
            listener: None,
            is_out_of_date: false,
            problem,
        }],
    };
    let admin_tls = file.admin_listener.as_ref().and(file.admin_tls.as_ref());
    let console_tls = file.console.as_ref().and_then(|it| it.tls.as_ref());
    Prepared {
        listeners,
        peers: peers(file),
        admin_tls: https(file, ADMIN_LISTENER, admin_tls),
        admin_token: admin_token(file),
        console_tls: https(file, CONSOLE_LISTENER, console_tls),
        stores: stores(file),
        faults,
    }
}

/// Runs `work`, which may hang on its volume, on a thread that no client depends on. `None` if no
/// thread could run it. May be cancelled.
pub(crate) async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = oneshot::channel();
    let thread = thread::Builder::new().name("file-check".to_owned());
    thread.spawn(move || _ = sender.send(work())).ok()?;
    receiver.await.ok()
}

/// Fails unless a node with this config file would start, and all its listeners would work. Blocks.
pub fn check(file: &Config) -> Result<(), Problems> {
    let prepared = prepare(file, None);
    let of_faults = prepared.faults.iter().map(|it| &it.problem);
    let problems: Vec<_> = prepared.problems().chain(of_faults).cloned().collect();
    problems.is_empty().then_some(()).ok_or(Problems(problems))
}

/// The part of [`prepare`] for one listener. `old_crls` are those that it uses now. Blocks.
pub(crate) fn protection(
    config: &Config,
    name: &str,
    old_crls: Option<&CrlFile>,
) -> Result<Protection, Problem> {
    let security = config.security[name].clone();
    let tls = security
        .tls
        .map(|it| ListenerCertificates::open(it, old_crls));
    let tls = tls.transpose().map_err(|error| match error {
        SetupError::Tls(error) => tls_problem(config, name, &error),
        error => {
            let what = format!("for the listener {name}: {error}");
            let remedy = "see \"Revocation lists\" in docs/operations/security.md";
            config.settings.problem(crl::KEY, what, remedy)
        }
    })?;
    if config.listeners_between_nodes().any(|it| it == name)
        && let Some(crls) = tls.as_ref().and_then(|it| it.crls.as_ref())
        && let Some(refused) = crls.refusal_of_own_certificate()
    {
        let what = format!("the listener {name} would lock the other nodes out: {refused}");
        let remedy = "add a current CRL of the brokers' CA, or give the brokers a listener \
                      without CRLs";
        return Err(config.settings.problem(crl::KEY, what, remedy));
    }
    let sasl = security.sasl;
    Ok(Protection { tls, sasl })
}

/// Whether the listener `name` of `new` is missing in `old`, or has other TLS or SASL there.
pub(crate) fn differs(old: &Config, new: &Config, name: &str) -> bool {
    let protocol = |config: &Config| {
        let mut all = config
            .listeners
            .open
            .iter()
            .chain(&config.listeners.controller);
        all.find(|it| it.name == name).map(|it| it.protocol)
    };
    protocol(old) != protocol(new) || !old.settings.is_same_for_listener(&new.settings, name)
}

fn listener_names(config: &Config) -> impl Iterator<Item = &String> {
    let all = config
        .listeners
        .open
        .iter()
        .chain(&config.listeners.controller);
    all.map(|it| &it.name)
}

/// The faults of the listeners of `config`, which is `file` with the dynamic configs.
fn faults(file: &Config, config: &Config) -> Vec<Fault> {
    let of_listener = |name: &String| {
        let is_dynamic = differs(file, config, name);
        let unusable = is_dynamic.then(|| protection(config, name, None).err());
        let unusable = unusable
            .flatten()
            .or_else(|| unmapped_subject(config, name));
        Some(Fault {
            listener: Some(name.clone()),
            is_out_of_date: unusable.is_none(),
            problem: unusable.or_else(|| out_of_date(config, name))?,
        })
    };
    listener_names(config).filter_map(of_listener).collect()
}

fn out_of_date(config: &Config, name: &str) -> Option<Problem> {
    let error = check_dates(&config.security[name].tls.as_ref()?.settings).err()?;
    let what = format!("for the listener {name}: {error}");
    Some(config.settings.problem(KEYSTORE, what, "renew it"))
}

/// A node closes the connection of a subject without a mapping rule, as if it were stopping.
fn unmapped_subject(config: &Config, name: &str) -> Option<Problem> {
    let security = &config.security[name];
    let tls = security.tls.as_ref()?;
    let is_mapped = config.listeners_between_nodes().any(|it| it == name)
        && security.sasl.is_none()
        && tls.client_auth != ClientAuth::None;
    let subject = is_mapped.then(|| tls.settings.subject())??;
    tls.mapping_rules.apply(&subject).is_none().then(|| {
        let what =
            format!("no rule of the listener {name} matches this node's subject {subject:?}");
        let key = "ssl.principal.mapping.rules";
        config.settings.problem(key, what, "add a rule for it")
    })
}

fn peers(config: &Config) -> Result<PeerSecurity, Problem> {
    PeerSecurity::open(&config.peers)
        .map_err(|error| problem_of_files(config, "for connections to other nodes", &error))
}

fn https(config: &Config, name: &str, settings: Option<&TlsSettings>) -> Result<Https, Problem> {
    let open = |settings| Renewed::open(settings, |settings| settings.server(ClientAuth::None));
    let tls = settings.cloned().map(open).transpose();
    tls.map_err(|error| tls_problem(config, name, &error))
}

fn admin_token(config: &Config) -> Result<(), Problem> {
    let path = config
        .admin_listener
        .as_ref()
        .and(config.admin_token_file.as_ref());
    let checked = path.map_or(Ok(()), |it| check_token_file(it));
    checked.map_err(|error| token_problem(config, &error))
}

pub(crate) fn token_problem(config: &Config, error: &std::io::Error) -> Problem {
    let remedy = "write a secret into that file";
    config
        .settings
        .problem("admin.token.file", error.to_string(), remedy)
}

/// Reads the keys and the certificates for the bucket.
#[cfg(feature = "process")]
fn stores(config: &Config) -> Result<Stores, Problem> {
    let open = |settings: Option<_>| {
        let opened = settings
            .map(odradek_tier::cloud::CloudStore::open)
            .transpose();
        let store =
            opened.map_err(|error| odradek_config::tier::problem(&config.settings, error))?;
        Ok::<_, Problem>(store.map(|it| Arc::new(it) as _))
    };
    Ok([
        open(config.tier.store.as_ref())?,
        open(config.relay.store.as_ref())?,
    ])
}

/// The simulation brings its own store.
#[cfg(not(feature = "process"))]
#[expect(clippy::unnecessary_wraps, reason = "as in the process")]
fn stores(_: &Config) -> Result<Stores, Problem> {
    Ok([None, None])
}

fn tls_problem(config: &Config, listener: &str, error: &TlsError) -> Problem {
    problem_of_files(config, &format!("for the listener {listener}"), error)
}

fn problem_of_files(config: &Config, purpose: &str, error: &TlsError) -> Problem {
    let key = match error {
        TlsError::NoTruststore | TlsError::NoRoots => "ssl.truststore.location",
        _ => KEYSTORE,
    };
    let what = format!("{purpose}: {}", ErrorChain(error));
    let remedy = "docs/operations/security.md shows how to make certificates";
    config.settings.problem(key, what, remedy)
}
