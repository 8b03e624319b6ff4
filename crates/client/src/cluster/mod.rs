//! The client's view of the cluster, and its connections to the brokers.
//!
//! - [`image`]: brokers, topics, leaders; pure
//! - [`coordinators`], `coordinator_link`: find the coordinators of groups and transactions
//! - `controllers`: finds the controllers, for a client that talks to them directly
//! - `pool`: connections, made when needed, with pauses after failures
//! - `outage`: messages for a person who waits
//! - `backoff`: computes the pauses
//! - `staleness`: decides when to refresh the metadata
//!
//! **Invariant:** the client uses the advertised addresses of brokers. It uses the bootstrap list
//! only for the first request, when no known broker answers, or if the caller prefers that list.

pub(crate) mod backoff;
mod controllers;
pub(crate) mod coordinator_link;
pub mod coordinators;
pub mod image;
pub(crate) mod outage;
mod pool;
pub(crate) mod staleness;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use futures_util::{StreamExt, stream::FuturesUnordered};
use odradek_connection::{Address, ConnectError, Connection, ConnectionOptions, Expected};
use odradek_protocol::{
    ErrorCode,
    messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
    request::Request,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::{
    backoff::Backoff,
    image::{ClusterImage, LeaderHint, Wanted},
    outage::Outages,
    pool::{Pool, Purpose, Readiness},
};
use crate::{config::ClientConfig, error::Error};

/// A request for any broker also tries the next broker if it has no connection after this time.
const NEXT_BROKER_AFTER: Duration = Duration::from_secs(1);

/// While a response is this much overdue, the client asks whether another broker has taken over. A
/// frozen broker closes no connection.
pub(crate) const OVERDUE_AFTER: Duration = Duration::from_secs(3);

/// The receiver of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target<'a> {
    /// Any broker.
    Any,
    /// The active controller.
    Controller,
    /// This broker.
    Broker(i32),
    /// The coordinator of this group.
    Coordinator(&'a str),
}

/// The nodes in the bootstrap list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bootstrap {
    Brokers,
    /// A request for any broker tries these first.
    PreferredBrokers,
    /// They take the place of the brokers in the image (KIP-919).
    Controllers,
}

/// The connections and the metadata of one cluster. Shared by all parts of a client.
#[derive(Debug)]
pub(crate) struct Cluster {
    config: ClientConfig,
    pool: Pool,
    image: ArcSwap<ClusterImage>,
    bootstrap: Bootstrap,
    outages: Outages,
}

impl Cluster {
    /// Does not connect before the first request.
    pub(crate) fn new(config: ClientConfig) -> Arc<Self> {
        Self::through(config, Bootstrap::Brokers)
    }

    pub(crate) fn through(config: ClientConfig, bootstrap: Bootstrap) -> Arc<Self> {
        let options = ConnectionOptions {
            connect_timeout: config.connect_timeout,
            request_timeout: config.request_timeout,
            security: config.security.clone(),
            ..ConnectionOptions::named(&config.client_id)
        };
        let reconnect = Backoff {
            first: config.reconnect_backoff,
            max: config.reconnect_backoff_max,
        };
        Arc::new(Self {
            pool: Pool::new(options, reconnect),
            config,
            image: ArcSwap::default(),
            bootstrap,
            outages: Outages::default(),
        })
    }

    pub(crate) const fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// The cached metadata.
    pub(crate) fn image(&self) -> Arc<ClusterImage> {
        self.image.load_full()
    }

    /// Requests the metadata of topics and caches it. Does not create missing topics.
    pub(crate) async fn refresh(&self, wanted: &Wanted) -> Result<Arc<ClusterImage>, Error> {
        self.ask_about(wanted, false).await
    }

    /// Like [`refresh`](Self::refresh), from this broker.
    pub(crate) async fn refresh_from(
        &self,
        broker: &Connection,
        wanted: &Wanted,
    ) -> Result<Arc<ClusterImage>, Error> {
        self.learn(wanted, broker.call(&request_about(wanted, false)).await?)
    }

    /// Like [`refresh`](Self::refresh), for a producer: a broker with `auto.create.topics.enable`
    /// creates a missing topic.
    pub(crate) async fn refresh_to_write(
        &self,
        topic: &Arc<str>,
    ) -> Result<Arc<ClusterImage>, Error> {
        let wanted = Wanted::Named([Arc::clone(topic)].into());
        self.ask_about(&wanted, true).await
    }

    pub(crate) async fn ask_about(
        &self,
        wanted: &Wanted,
        allow_auto_topic_creation: bool,
    ) -> Result<Arc<ClusterImage>, Error> {
        if self.is_of_controllers() {
            return self.ask_controllers(wanted).await;
        }
        let request = request_about(wanted, allow_auto_topic_creation);
        self.learn(wanted, self.call_any(&request).await?)
    }

    /// Whether a broker says that it reaches no quorum, so that it may be a deposed leader. Another
    /// broker is then asked about the `wanted` topics.
    pub(crate) async fn is_cut_off(&self, broker: i32, wanted: &Wanted) -> Result<bool, Error> {
        let connection = self.connect(Target::Broker(broker)).await?;
        if !outage::lacks_quorum(&connection).await? {
            return Ok(false);
        }
        let other = self.any_but(Some(connection.address())).await?;
        self.refresh_from(&other, wanted).await?;
        Ok(true)
    }

    fn learn(&self, wanted: &Wanted, answer: MetadataResponse) -> Result<Arc<ClusterImage>, Error> {
        Error::check("describe the cluster", answer.error_code, None)?;
        let before = self
            .image
            .rcu(|image| image.updated(wanted, answer.clone()));
        // Do not return the current image: another task may already have removed a topic from it.
        Ok(Arc::new(before.updated(wanted, answer)))
    }

    /// Asks any broker. While it is silent, asks one more after each [`OVERDUE_AFTER`].
    async fn ask_any<T, F>(&self, ask: impl Fn(Connection) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let first = self.any().await?;
        let of_others = async {
            let mut silent = first.address().clone();
            sleep(OVERDUE_AFTER).await;
            loop {
                self.pool.note_silence(&silent);
                let other = self.any_but(Some(&silent)).await.ok()?;
                silent = other.address().clone();
                if let Ok(answer) = timeout(OVERDUE_AFTER, ask(other)).await {
                    return answer.ok();
                }
            }
        };
        tokio::select! {
            answer = ask(first.clone()) => answer,
            Some(answer) = Box::pin(of_others) => Ok(answer),
        }
    }

    /// Sends a request that is safe to repeat, as [`ask_any`](Self::ask_any) does.
    pub(crate) async fn call_any<R: Request>(&self, request: &R) -> Result<R::Response, Error> {
        let call = |connection: Connection| async move { Ok(connection.call(request).await?) };
        self.ask_any(call).await
    }

    /// A connection to `target`. Looks the broker up first if necessary.
    pub(crate) async fn connect(&self, target: Target<'_>) -> Result<Connection, Error> {
        match target {
            Target::Any if !self.is_of_controllers() => self.any().await,
            Target::Any | Target::Controller => {
                let nobody = Wanted::Named([].into());
                let image = self.refresh(&nobody).await?;
                // Without a known controller, any broker handles the request or points to one.
                match image.controller_id {
                    Some(id) => self.broker(&image, id, Purpose::Requests).await,
                    None => self.any().await,
                }
            }
            Target::Broker(id) => {
                let mut image = self.image();
                if !image.brokers.contains_key(&id) {
                    image = self.refresh(&Wanted::Named([].into())).await?;
                }
                self.broker(&image, id, Purpose::Requests).await
            }
            Target::Coordinator(group) => self.coordinator(group).await,
        }
    }

    /// Like [`connect`](Self::connect), for a change. A broker without a quorum gets no change of
    /// the metadata, because that would time out, and could take effect much later.
    pub(crate) async fn connect_to_change(&self, target: Target<'_>) -> Result<Connection, Error> {
        let first = self.connect(target).await?;
        let needs_quorum = matches!(target, Target::Any | Target::Controller);
        if !needs_quorum || self.is_of_controllers() || !outage::lacks_quorum(&first).await? {
            return Ok(first);
        }
        if let Ok(other) = self.any_but(Some(first.address())).await
            && let Ok(false) = outage::lacks_quorum(&other).await
        {
            return Ok(other);
        }
        Err(Error::Refused {
            what: "the request was not sent".to_owned(),
            code: ErrorCode::LeaderNotAvailable,
            message: Some("the brokers reach no metadata quorum".to_owned()),
        })
    }

    /// A connection for requests that wait at the broker for records.
    pub(crate) async fn connect_to_fetch(&self, id: i32) -> Result<Connection, Error> {
        self.broker(&self.image(), id, Purpose::Fetches).await
    }

    /// The connection for the share session with a broker.
    pub(crate) async fn connect_to_share(&self, id: i32) -> Result<Connection, Error> {
        self.broker(&self.image(), id, Purpose::ShareSession).await
    }

    async fn broker(
        &self,
        image: &ClusterImage,
        id: i32,
        purpose: Purpose,
    ) -> Result<Connection, Error> {
        let broker = image.brokers.get(&id).ok_or(Error::UnknownBroker(id))?;
        let opening = Box::pin(self.open(id, &broker.address, purpose));
        self.outages.report(&broker.address, opening).await
    }

    /// A connection to broker `id` at its last known address. If another broker answers there, all
    /// addresses are forgotten, and the client starts again from the bootstrap list (KIP-1242).
    async fn open(
        &self,
        id: i32,
        address: &Address,
        purpose: Purpose,
    ) -> Result<Connection, Error> {
        let cluster_id = self.image().cluster_id.as_deref().map(Arc::from);
        let cluster_id = cluster_id.filter(|_| self.config.metadata_cluster_check);
        let expected = cluster_id.map(|cluster_id| Expected {
            cluster_id,
            node_id: id,
        });
        let opened = self.pool.get(address, purpose, expected).await;
        if let Err(ConnectError::Misrouted { .. }) = opened {
            tracing::warn!(
                broker = id,
                %address,
                "a different broker answers at this address; discovering the cluster again"
            );
            self.image.rcu(|image| ClusterImage {
                cluster_id: None,
                brokers: BTreeMap::new(),
                ..ClusterImage::clone(image)
            });
        }
        Ok(opened?)
    }

    /// Forgets the leaders of a topic, so that the next request refreshes the metadata.
    pub(crate) fn forget_leaders(&self, topic: &str) {
        self.image.rcu(|image| {
            let mut image = ClusterImage::clone(image);
            image.topics.remove(topic);
            image
        });
    }

    /// Applies a leader hint from a broker (KIP-951).
    pub(crate) fn believe(&self, topic: &str, partition: i32, hint: &LeaderHint) {
        self.image
            .rcu(|image| image.with_leader(topic, partition, hint));
    }

    /// A connection to any reachable broker. Tries open connections first, then the known brokers
    /// in random order, then the bootstrap list. Brokers that have just failed come last. A broker
    /// that hangs delays the next one by [`NEXT_BROKER_AFTER`] only.
    async fn any(&self) -> Result<Connection, Error> {
        self.any_but(None).await
    }

    async fn any_but(&self, silent: Option<&Address>) -> Result<Connection, Error> {
        let image = self.image();
        let known = image.brokers.values();
        let mut candidates: Vec<_> = known.map(|it| (Some(it.id), &it.address)).collect();
        fastrand::shuffle(&mut candidates);
        let bootstrap = self.config.bootstrap_servers.iter();
        candidates.extend(bootstrap.map(|address| (None, address)));
        candidates.retain(|(_, address)| Some(*address) != silent);
        candidates.sort_by_key(|(id, address)| {
            match self.pool.readiness(address, Purpose::Requests) {
                // An untried bootstrap address does not go before a known broker.
                Readiness::Untried if id.is_none() && !image.brokers.is_empty() => Readiness::Lost,
                readiness => readiness,
            }
        });
        if self.bootstrap == Bootstrap::PreferredBrokers {
            candidates.sort_by_key(|(id, _)| id.is_some());
        }
        let mut candidates = candidates.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut last = Error::NoBroker;
        loop {
            if let Some((id, address)) = candidates.next() {
                attempts.push(self.open_candidate(id, address));
            }
            match timeout(NEXT_BROKER_AFTER, attempts.next()).await {
                Ok(Some(Ok(connection))) => return Ok(connection),
                Ok(Some(Err(error))) => last = error,
                Ok(None) => return Err(last),
                Err(_) => {}
            }
        }
    }

    /// Connects to a known broker, or without `id` to an address of the bootstrap list.
    async fn open_candidate(
        &self,
        id: Option<i32>,
        address: &Address,
    ) -> Result<Connection, Error> {
        let opening = async {
            match id {
                Some(id) => self.open(id, address, Purpose::Requests).await,
                None => Ok(self.pool.get(address, Purpose::Requests, None).await?),
            }
        };
        let opened = self.outages.report(address, Box::pin(opening)).await;
        opened.inspect_err(|error| tracing::debug!(%address, %error, "no connection"))
    }

    /// The pause before the next attempt, after `failures` failures.
    pub(crate) fn retry_pause(&self, failures: u32) -> Duration {
        let backoff = Backoff {
            first: self.config.retry_backoff,
            max: self.config.retry_backoff_max,
        };
        backoff.after(failures, fastrand::f64())
    }

    /// Retries `attempt` with growing pauses, until it succeeds, fails with a non-retriable error,
    /// or `timeout` is over.
    pub(crate) async fn retrying<T, F>(
        &self,
        what: &str,
        timeout: Duration,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let deadline = Instant::now() + timeout;
        let mut failures = 0;
        let mut last = Error::Unanswered;
        loop {
            match tokio::time::timeout_at(deadline, attempt()).await {
                Ok(Err(error)) if error.retriable() => last = error,
                Ok(outcome) => return outcome,
                // Keep the error of the previous attempt: it says more than a timeout.
                Err(_) => {}
            }
            failures += 1;
            let next = Instant::now() + self.retry_pause(failures);
            if deadline <= next {
                return Err(Error::TimedOut {
                    what: what.to_owned(),
                    after: timeout,
                    last: Box::new(last),
                });
            }
            tracing::debug!(what, failures, error = %last, "trying again");
            sleep_until(next).await;
        }
    }
}

fn request_about(wanted: &Wanted, allow_auto_topic_creation: bool) -> MetadataRequest {
    let topics = match wanted {
        Wanted::All => None,
        Wanted::Named(names) => Some(names.iter().map(|name| named(name)).collect()),
    };
    MetadataRequest {
        topics,
        allow_auto_topic_creation,
        ..Default::default()
    }
}

fn named(topic: &str) -> MetadataRequestTopic {
    MetadataRequestTopic {
        name: Some(topic.to_owned()),
        ..Default::default()
    }
}
