//! Starts the console, renews its certificates, and starts it again when its listener changes.
//!
//! **Invariant:** no login outlives the listener, or the TLS and SASL settings, that admitted it.
//! If no listener fits any more, the port closes until the next start of the broker.

use std::{io, sync::Arc};

use odradek_config::console::{CONSOLE_LISTENER, ConsoleConfig};
use odradek_connection::{Address, base_url::BaseUrl};
use odradek_console::{Console, Settings};
use odradek_security::tls::{TlsError, TlsSettings};
use tokio::{sync::watch, time::sleep};

use super::{backend::Backend, documents::Documents};
use crate::{
    authentication::certificates::{LOOK_INTERVAL, Renewed},
    diagnostics::error_chain::ErrorChain,
    process::{client_ports::Entrance, preflight::ConsolePort},
};

/// The owner of a running console.
#[derive(Debug)]
pub(super) struct Supervisor {
    console: Console,
    backend: Arc<Backend>,
    port: ConsolePort,
    entrances: watch::Receiver<Vec<Entrance>>,
}

/// Why the console does not run.
#[derive(Debug, thiserror::Error)]
enum NotStarted {
    #[error("read the certificates of its listener")]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Port(#[from] io::Error),
}

impl Supervisor {
    /// Logs the address of the console, or why there is none. Blocks.
    pub(super) fn start(
        port: ConsolePort,
        documents: &Arc<Documents>,
        mut entrances: watch::Receiver<Vec<Entrance>>,
    ) -> Option<Self> {
        let config = documents.services().config.console.as_ref()?;
        let Some(entrance) = choose(&entrances.borrow_and_update()) else {
            tracing::info!("the console is off: no listener fits console.kafka.listener");
            return None;
        };
        let opened = open(config, &port, documents, entrance);
        let (console, backend) = opened
            .inspect_err(|error| tracing::warn!("the console is off: {}", ErrorChain(error)))
            .ok()?;
        documents.samples.want();
        Some(Self {
            console,
            backend,
            port,
            entrances,
        })
    }

    /// Ends when the console cannot run any more. Cancelling it stops the console. It reads files
    /// and joins a thread, so run it where no client waits.
    pub(super) async fn run(mut self) {
        while self.wait_for_other_listener().await.is_some() {
            let documents = Arc::clone(&self.backend.documents);
            drop(self.console);
            *documents.observed.console.lock() = None;
            if self.port.tls.is_some() {
                documents
                    .services()
                    .metrics
                    .forget_listener(CONSOLE_LISTENER);
            }
            let Some(next) = Self::start(self.port, &documents, self.entrances) else {
                return;
            };
            self = next;
        }
    }

    /// Renews the certificates meanwhile. `None` if the broker stops.
    async fn wait_for_other_listener(&mut self) -> Option<()> {
        loop {
            self.backend.renew_certificates();
            tokio::select! {
                () = sleep(LOOK_INTERVAL), if self.backend.has_certificates() => continue,
                changed = self.entrances.changed() => changed.ok()?,
            }
            let chosen = choose(&self.entrances.borrow());
            if !chosen.is_some_and(|chosen| is_same(&chosen, &self.backend.entrance)) {
                return Some(());
            }
        }
    }
}

/// The open listener that its own configuration chooses for the console.
fn choose(entrances: &[Entrance]) -> Option<Entrance> {
    let is_chosen = |entrance: &&Entrance| {
        let config = &entrance.config;
        let console = entrance.config.console.as_ref();
        let name = console.and_then(|it| it.choose(&config.listeners, &config.security));
        name == Some(entrance.address.name.as_str())
    };
    entrances.iter().find(is_chosen).cloned()
}

fn is_same(one: &Entrance, other: &Entrance) -> bool {
    let settings = &one.config.settings;
    Arc::ptr_eq(&one.gate, &other.gate)
        && one.address.advertised == other.address.advertised
        && settings.is_same_for_listener(&other.config.settings, &one.address.name)
}

fn open(
    config: &ConsoleConfig,
    port: &ConsolePort,
    documents: &Arc<Documents>,
    entrance: Entrance,
) -> Result<(Console, Arc<Backend>), NotStarted> {
    let security = entrance.config.security[&entrance.address.name].clone();
    let advertised = &entrance.address.advertised;
    let settings = Settings {
        node_id: entrance.config.node_id.0,
        bootstrap_servers: vec![Address::new(advertised.host.clone(), advertised.port)],
        mechanisms: security.sasl.map_or_default(|it| it.mechanisms),
        hosts: config.hosts.clone(),
        public_url: config.public_url.clone(),
        allows_anonymous: config.allows_anonymous,
        is_read_only: config.is_read_only,
        has_bucket: documents.services().config.tier.store.is_some(),
    };
    if let Some(registry) = &config.schema_registry
        && let Err(error) = registry.open()
    {
        tracing::warn!(
            "the console cannot use the schema registry: {}",
            ErrorChain(&error)
        );
    }
    let trust = |settings| Renewed::open(settings, TlsSettings::client_without_identity);
    let backend = Arc::new(Backend {
        documents: Arc::clone(documents),
        server_tls: port.tls.clone(),
        kafka_tls: security.tls.map(|it| trust(it.settings)).transpose()?,
        entrance,
    });
    let url = url(config, port)?;
    let console = Console::start(
        port.socket.try_clone()?,
        settings,
        Arc::<Backend>::clone(&backend),
    )?;
    tracing::info!("console at {url}");
    if let Some(url) = &config.public_url {
        tracing::info!("the console's public URL is {url}");
    }
    *documents.observed.console.lock() = Some(url);
    Ok((console, backend))
}

/// An address that a browser can open without a proxy.
fn url(config: &ConsoleConfig, port: &ConsolePort) -> io::Result<String> {
    let scheme = if port.tls.is_some() { "https" } else { "http" };
    let bound = port.socket.local_addr()?;
    let host = match config.hosts.first() {
        Some(host) if !bound.ip().is_loopback() => host.trim_matches(['[', ']']).to_owned(),
        _ if bound.ip().is_unspecified() => "localhost".to_owned(),
        _ => bound.ip().to_string(),
    };
    let path = config.public_url.as_ref().map_or("", BaseUrl::path);
    Ok(format!(
        "{scheme}://{}{path}/",
        Address::new(host, bound.port())
    ))
}
