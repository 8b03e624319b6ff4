//! The listeners for clients: opens and closes them when the broker's configuration changes, and
//! registers their addresses with the cluster.
//!
//! **Invariant:** a listener that is in the file but was removed at run time accepts no connection
//! after a restart, not even for a moment. The same holds for a removed PLAIN user.
//! **Invariant:** a listener keeps its connections while its name, address and protocol are
//! unchanged.

use std::{error::Error, mem, net::SocketAddr, sync::Arc, time::Duration};

use odradek_config::{Config, listeners::Listener as Configured};
use odradek_metadata::MetadataImage;
use tokio::{runtime::Handle, sync::watch, task::JoinHandle, time::sleep};
use tokio_util::sync::CancellationToken;

use super::preflight;
use crate::{
    api::context::Services,
    machine::tasks::Tasks,
    metadata::registration,
    network::{Network, gate::Gate, listener::Listener},
    preparation,
    status::ListenerAddress,
};

/// The time from a failed registration to the next one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The time between two attempts to open a listener, for example on a port that is taken.
const REOPEN_PAUSE: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct ClientPorts {
    pub(crate) services: Arc<Services>,
    pub(crate) network: Arc<Network>,
    pub(crate) tasks: Tasks,
    /// The addresses of the open listeners. At first these are the listeners in the file.
    pub(crate) addresses: watch::Sender<Vec<ListenerAddress>>,
    /// The open listeners with their protection, for the console.
    pub(crate) entrances: watch::Sender<Vec<Entrance>>,
}

/// The address and the protection of an open listener.
#[derive(Debug, Clone)]
pub(crate) struct Entrance {
    pub(crate) address: ListenerAddress,
    pub(crate) gate: Arc<Gate>,
    /// The configuration from which the gate has its TLS and SASL settings.
    pub(crate) config: Arc<Config>,
}

/// A listener that accepts clients.
struct Open {
    configured: Configured,
    gate: Arc<Gate>,
    /// The configuration from which the gate has its TLS and SASL settings.
    config: Arc<Config>,
    bound: SocketAddr,
    closing: CancellationToken,
    accepting: JoinHandle<()>,
}

impl Open {
    fn has_security_of(&self, config: &Config) -> bool {
        let name = &self.configured.name;
        self.config
            .settings
            .is_same_for_listener(&config.settings, name)
    }
}

impl ClientPorts {
    /// Accepts clients until the tasks are stopped. `listeners` are the listeners in the file, in
    /// the same order.
    pub(crate) async fn start(self, listeners: Vec<Listener>) {
        let file = Arc::clone(&self.services.config);
        let image = self.services.metadata.image();
        let whole = self.wanted(&image);
        let mut is_whole = whole.is_some();
        let mut wanted = whole.unwrap_or_else(|| {
            let usable = file.with_usable_listeners(&image.configs);
            Arc::new(usable.map_or_else(|_| file.only_for_peers(&image.configs), |it| it.0))
        });
        let addresses = self.addresses.borrow().clone();
        let mut open = Vec::new();
        for ((configured, listener), at) in file.listeners.open.iter().zip(listeners).zip(addresses)
        {
            if let Some(configured) = with_same_socket(&wanted, configured)
                && (file
                    .settings
                    .is_same_for_listener(&wanted.settings, &configured.name)
                    || self
                        .protect(&listener.gate, &wanted, &configured.name)
                        .await)
            {
                open.push(self.accept(&wanted, configured, listener, at.bound));
            }
        }
        self.apply(&wanted, &mut open).await;
        let mut applied = file.listener_values(&image.configs);
        let Tasks { tracker, stop } = self.tasks.clone();
        let network = Arc::clone(&self.network);
        tracker.spawn(async move { network.trim_memory().await });
        tracker.spawn(stop.run_until_cancelled_owned(async move {
            let mut images = self.services.metadata.watch();
            if wanted.listeners != file.listeners {
                self.register(&wanted).await;
            }
            loop {
                let changed = images.wait_for(|it| file.listener_values(&it.configs) != applied);
                let changed = async { changed.await.is_ok() };
                let done = open.iter().filter(|it| it.has_security_of(&wanted)).count();
                let is_done = is_whole && wanted.listeners.open.len() <= done;
                tokio::select! {
                    biased; // A change first.
                    is_running = changed => if !is_running { return },
                    () = sleep(REOPEN_PAUSE), if !is_done => {}
                }
                let image = self.services.metadata.image();
                applied = file.listener_values(&image.configs);
                let whole = self.wanted(&image);
                is_whole = whole.is_some();
                wanted = whole.unwrap_or(wanted);
                self.apply(&wanted, &mut open).await;
                self.register(&wanted).await;
            }
        }));
    }

    fn wanted(&self, image: &MetadataImage) -> Option<Arc<Config>> {
        let wanted = self.services.config.with_listeners(&image.configs);
        wanted
            .inspect_err(|problem| tracing::error!("cannot change the listeners: {problem}"))
            .ok()
            .map(Arc::new)
    }

    /// Closes, updates and opens listeners to match `wanted`. Closes first, because a new listener
    /// may need the port of an old one.
    async fn apply(&self, wanted: &Arc<Config>, open: &mut Vec<Open>) {
        for mut old in mem::take(open) {
            if let Some(configured) = with_same_socket(wanted, &old.configured) {
                if old.has_security_of(wanted)
                    || self.protect(&old.gate, wanted, &configured.name).await
                {
                    old.config = Arc::clone(wanted);
                }
                open.push(Open { configured, ..old });
            } else {
                old.closing.cancel();
                // The port is free when the task has ended, in whatever way.
                let _ = old.accepting.await;
                self.services.metrics.forget_listener(&old.configured.name);
                tracing::info!("closed the listener {}", old.configured.name);
            }
        }
        for new in &wanted.listeners.open {
            if open.iter().all(|it| it.configured.name != new.name) {
                match self.open(Arc::clone(wanted), new.clone()).await {
                    Ok(opened) => open.push(opened),
                    Err(error) => tracing::error!("cannot open the listener {}: {error}", new.name),
                }
            }
        }
        let addresses = open.iter().map(|it| ListenerAddress {
            name: it.configured.name.clone(),
            bound: it.bound,
            advertised: it.configured.advertised_on(it.bound.port()),
        });
        let addresses: Vec<_> = addresses.collect();
        let entrances = open.iter().zip(&addresses).map(|(it, address)| Entrance {
            address: address.clone(),
            gate: Arc::clone(&it.gate),
            config: Arc::clone(&it.config),
        });
        self.entrances.send_replace(entrances.collect());
        self.addresses.send_replace(addresses);
    }

    /// Applies the TLS and SASL settings in `config` to a gate. Returns whether that succeeded.
    async fn protect(&self, gate: &Gate, config: &Arc<Config>, name: &str) -> bool {
        let config = Arc::clone(config);
        let listener = name.to_owned();
        let crls = gate.crls();
        let read = move || preparation::protection(&config, &listener, crls.as_deref());
        let error = match self.services.disk.run(read).await {
            Ok(Ok(protection)) => {
                gate.change(protection);
                tracing::info!("changed TLS and SASL of the listener {name}");
                return true;
            }
            Ok(Err(problem)) => problem.to_string(),
            Err(error) => error.to_string(),
        };
        tracing::error!("cannot change TLS and SASL of the listener {name}: {error}");
        false
    }

    async fn open(
        &self,
        config: Arc<Config>,
        configured: Configured,
    ) -> Result<Open, Box<dyn Error + Send + Sync>> {
        let runtime = Handle::current();
        let wanted = Arc::clone(&config);
        let new = configured.clone();
        let opening = self.services.disk.run(move || {
            let _inside = runtime.enter();
            let protection = preparation::protection(&wanted, &new.name, None)?;
            preflight::bind_listener(&wanted, &new, protection)
        });
        let listener = opening.await??;
        let bound = listener.local_address()?;
        tracing::info!("opened the listener {} on {bound}", configured.name);
        Ok(self.accept(&config, configured, listener, bound))
    }

    fn accept(
        &self,
        config: &Arc<Config>,
        configured: Configured,
        listener: Listener,
        bound: SocketAddr,
    ) -> Open {
        let network = Arc::clone(&self.network);
        let tracker = &self.tasks.tracker;
        let closing = self.tasks.stop.child_token();
        let gate = Arc::clone(&listener.gate);
        let accepting = listener.accept(network, tracker.clone(), closing.clone());
        Open {
            configured,
            gate,
            config: Arc::clone(config),
            bound,
            closing,
            accepting: tracker.spawn(accepting),
        }
    }

    /// Registers the same incarnation again, so the broker keeps its epoch and its partitions. A
    /// broker that was removed from the cluster does not register.
    async fn register(&self, config: &Config) {
        let Services {
            identity,
            metadata,
            observer,
            ..
        } = &*self.services;
        let addresses = self.addresses.borrow().clone();
        // Other nodes need this address, so the old registration stays until the listener is open.
        if addresses
            .iter()
            .all(|it| it.name != config.listeners.inter_broker)
        {
            return;
        }
        let advertised: Vec<_> = addresses
            .iter()
            .map(|it| (it.name.as_str(), it.advertised.clone()))
            .collect();
        let registration = registration::of_this_broker(config, advertised, identity, None);
        let is_member = || {
            let image = metadata.image();
            let me = image.brokers.get(&identity.node_id);
            me.is_some_and(|me| me.incarnation_id == identity.incarnation_id)
        };
        while is_member() {
            let joining =
                metadata.join_cluster(registration.clone(), |it| Box::pin(observer.register(it)));
            match joining.await {
                Ok(_) => return,
                Err(error) => tracing::warn!("cannot register the changed listeners yet: {error}"),
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// The listener of `config` that differs from `old` at most in its advertised address.
fn with_same_socket(config: &Config, old: &Configured) -> Option<Configured> {
    let mut all = config.listeners.open.iter();
    all.find(|it| it.name == old.name && it.bind == old.bind && it.protocol == old.protocol)
        .cloned()
}
