//! The Kafka client for a mirror's source cluster, which all parts of the mirror share.
//!
//! [`Source`] discovers the source's brokers, and keeps one connection to each for short requests.
//! It retries only `Metadata`. [`credentials`] reads the TLS and SASL settings, and [`misrouting`]
//! decides when to reconnect and resolve all host names again.
//!
//! **Invariants:**
//! - Once a mirror knows the source's cluster id, every new connection is checked against that id.
//! - Leaders and group coordinators are looked up on two brokers, if two answer. A broker that is
//!   partitioned from its cluster still names itself.
//! - A Metadata request never auto-creates a topic.
//! - Timeouts count the time without received bytes. Short ones grow with the round-trip time.

mod credentials;
mod misrouting;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use odradek_config::Config;
use odradek_connection::{
    Address, CallError, Connection, ConnectionOptions, Network, Security,
    budget::ResponseBudget,
    watchdog::{Activity, Watchdog},
};
pub(crate) use odradek_mirror::SourceError;
use odradek_mirror::views;
use odradek_protocol::{
    ErrorCode,
    messages::{
        describe_cluster::DescribeClusterRequest,
        find_coordinator::FindCoordinatorRequest,
        metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
        mirror::{MirrorAnswer, MirrorQuery},
    },
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::misrouting::Misrouting;
use crate::{disk::DiskPool, machine::Machine};

/// The `client.id`, for quotas at the source.
pub(crate) const CLIENT_ID: &str = "odradek-mirror";

/// The time limit for each step of opening a connection.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// Closes a shared connection that hangs. Its callers often cancel before the request timeout.
const WATCHDOG: Watchdog = Watchdog {
    interval: Duration::from_secs(1),
    silence_max: REQUEST_TIME_MAX,
};

/// If a broker has not answered after this time, the next one is asked as well.
const NEXT_BROKER_AFTER: Duration = Duration::from_millis(250);

/// How long a lookup waits for a second broker.
const SECOND_BROKER_WITHIN: Duration = Duration::from_secs(1);

/// An address that has failed is not tried again for this long. Otherwise each of many requests
/// would wait for the same timeout, or log in with the same wrong password.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(250);

/// Shared connections are replaced at this age, which resolves their host names again. A connection
/// to the wrong broker may go unnoticed if the user cannot describe `__consumer_offsets`.
const LINK_AGE_MAX: Duration = Duration::from_mins(1);

/// A new connection with TLS and SCRAM needs about this many round trips for its first response.
const ROUND_TRIPS_TO_CONNECT: u32 = 8;

/// The cap on the estimated round-trip time. A slower response is due to load, not to distance.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The last version of `FindCoordinator` with a single key. Kafka 2.8 has no later one.
const SINGLE_KEY_VERSION: i16 = 3;

/// The clients of all mirrors on this broker.
#[derive(Debug)]
pub(crate) struct Sources {
    config_dir: Option<PathBuf>,
    network: Network,
    disk: Arc<DiskPool>,
    by_mirror: Mutex<BTreeMap<String, Arc<Source>>>,
}

impl Sources {
    pub(crate) fn new(config: &Config, machine: &Machine, disk: &Arc<DiskPool>) -> Arc<Self> {
        Arc::new(Self {
            config_dir: config.mirror.config_dir.clone(),
            network: machine.network.clone(),
            disk: Arc::clone(disk),
            by_mirror: Mutex::default(),
        })
    }

    /// The client of the mirror `name`. It stays the same while the arguments do.
    pub(crate) fn get(
        &self,
        name: &str,
        bootstrap_servers: &str,
        cluster_id: Option<&str>,
    ) -> Arc<Source> {
        let mut by_mirror = self.by_mirror.lock();
        if let Some(source) = by_mirror.get(name)
            && source.bootstrap_servers == bootstrap_servers
            && source.cluster_id.as_deref() == cluster_id
        {
            return Arc::clone(source);
        }
        let source = Arc::new(Source {
            file_name: format!("{name}.properties"),
            config_dir: self.config_dir.clone(),
            bootstrap_servers: bootstrap_servers.to_owned(),
            cluster_id: cluster_id.map(str::to_owned),
            network: self.network.clone(),
            disk: Arc::clone(&self.disk),
            routes: Mutex::default(),
            iam: Arc::default(),
        });
        by_mirror.insert(name.to_owned(), Arc::clone(&source));
        source
    }

    /// Closes the connections of deleted mirrors.
    pub(super) fn retain(&self, exists: impl Fn(&str) -> bool) {
        self.by_mirror.lock().retain(|name, _| exists(name));
    }
}

/// See the module's documentation. All calls are cancellation safe.
#[derive(Debug)]
pub(crate) struct Source {
    file_name: String,
    config_dir: Option<PathBuf>,
    bootstrap_servers: String,
    cluster_id: Option<String>,
    network: Network,
    disk: Arc<DiskPool>,
    routes: Mutex<Routes>,
    iam: Arc<credentials::IamLogin>,
}

/// The source's known brokers, and the shared connections to them.
#[derive(Debug, Default)]
struct Routes {
    brokers: BTreeMap<i32, Address>,
    links: BTreeMap<Address, Arc<tokio::sync::Mutex<Link>>>,
    /// The broker that has answered the last request for metadata.
    preferred: Option<Address>,
    turn: usize,
    round_trip: Duration,
    misrouting: Misrouting,
}

/// A connection for fetches, whose long polls would delay the requests of others.
#[derive(Debug, Clone)]
pub(crate) struct FetchLink {
    pub(crate) connection: Connection,
    generation: u64,
}

/// The shared connection to one address. Its lock lets many callers wait for one attempt.
#[derive(Debug, Default)]
enum Link {
    #[default]
    Unused,
    Open(Connection, Instant),
    Failed(SourceError, Instant),
}

impl Source {
    /// The brokers, and these topics or all.
    pub(crate) async fn metadata(
        &self,
        topics: Option<&[String]>,
    ) -> Result<MetadataResponse, SourceError> {
        let (first, second) = self.two_brokers().await?;
        let request = metadata_request(topics);
        let mut response = first.call(&request).await?;
        if let Some(second) = second {
            views::merge(&mut response, second.call(&request).await?);
            self.routes.lock().brokers.extend(brokers_of(&response));
        }
        Ok(response)
    }

    /// A connection to a broker that has just answered.
    pub(crate) async fn any_broker(&self) -> Result<Connection, SourceError> {
        let servers = self.servers()?;
        let candidates = self.routes.lock().candidates(&servers);
        let (connection, response) = self.first_to_answer(candidates).await?;
        self.routes
            .lock()
            .learn(connection.address(), &response, &servers);
        Ok(connection)
    }

    /// The shared connection to a broker.
    pub(crate) async fn broker(&self, id: i32) -> Result<Connection, SourceError> {
        self.shared(&self.address_of(id).await?).await
    }

    /// A connection to the coordinator of a group, after a new lookup.
    pub(crate) async fn coordinator(&self, group: &str) -> Result<Connection, SourceError> {
        let (first, second) = self.two_brokers().await?;
        let address = coordinator_at(&first, group).await?;
        if let Some(second) = second
            && coordinator_at(&second, group).await? != address
        {
            let group = group.to_owned();
            let code = ErrorCode::CoordinatorNotAvailable;
            return Err(SourceError::NoCoordinator { group, code });
        }
        self.shared(&address).await
    }

    /// Whether the last connection has logged in with AWS IAM.
    pub(crate) fn uses_iam(&self) -> bool {
        self.iam.is_used()
    }

    /// Extends the timeout `near`, which suits a nearby source, by this source's round-trip times.
    pub(crate) fn scaled_timeout(&self, near: Duration) -> Duration {
        near + ROUND_TRIPS_TO_CONNECT * self.routes.lock().round_trip
    }

    /// Cancels `request` when this broker, or else every broker, has sent nothing for `time`.
    pub(crate) async fn with_idle_timeout<T>(
        &self,
        broker: Option<i32>,
        time: Duration,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let mut request = pin!(request);
        let mut since = Instant::now();
        loop {
            if let Ok(answer) = timeout_at(since + self.scaled_timeout(time), &mut request).await {
                return Some(answer);
            }
            since = self
                .routes
                .lock()
                .heard_at(broker)
                .filter(|it| since < *it)?;
        }
    }

    /// Notes a response that may come from the wrong broker. If such responses persist, all
    /// connections are replaced. Their requests in flight still get their responses.
    pub(crate) fn suspect_misrouting(&self) {
        let mut routes = self.routes.lock();
        if routes.misrouting.suspect(Instant::now()) {
            routes.links.clear();
        }
    }

    /// Whether `code` is no error. `NOT_LEADER_OR_FOLLOWER` and `NOT_COORDINATOR` also count as
    /// signs of a connection to the wrong broker.
    pub(crate) fn accepts(&self, code: ErrorCode) -> bool {
        if matches!(
            code,
            ErrorCode::NotLeaderOrFollower | ErrorCode::NotCoordinator
        ) {
            self.suspect_misrouting();
        }
        !code.is_error()
    }

    /// Returns `open` if it is still usable, or else a new connection to the broker `id`.
    pub(super) async fn connect_for_fetches(
        &self,
        id: i32,
        open: Option<FetchLink>,
        budget: &Arc<ResponseBudget>,
    ) -> Result<FetchLink, SourceError> {
        let generation = self.routes.lock().misrouting.generation;
        let open = open.filter(|it| it.generation == generation && it.connection.lost().is_none());
        if let Some(link) = open {
            return Ok(link);
        }
        let connection = self.open(&self.address_of(id).await?, Some(budget)).await?;
        Ok(FetchLink {
            connection,
            generation,
        })
    }

    /// Two different brokers that have just answered, or the only one. The brokers take turns.
    async fn two_brokers(&self) -> Result<(Connection, Option<Connection>), SourceError> {
        // A bootstrap server may be another name for any broker, so it does not count.
        let any = self.any_broker().await?;
        let mut brokers = self.routes.lock().next_turn();
        if brokers.len() < 2 {
            return Ok((any, None));
        }
        let first = self.first_to_answer(brokers.clone()).await?.0;
        brokers.retain(|it| it != first.address());
        self.routes.lock().preferred = Some(first.address().clone());
        let second = timeout(
            self.scaled_timeout(SECOND_BROKER_WITHIN),
            self.first_to_answer(brokers),
        )
        .await;
        Ok((first, second.ok().and_then(Result::ok).map(|it| it.0)))
    }

    async fn address_of(&self, id: i32) -> Result<Address, SourceError> {
        let known = || self.routes.lock().brokers.get(&id).cloned();
        if known().is_none() {
            self.any_broker().await?;
        }
        known().ok_or(SourceError::UnknownBroker(id))
    }

    /// Asks one broker after the other for the list of brokers, without waiting for a silent one.
    async fn first_to_answer(
        &self,
        candidates: Vec<Address>,
    ) -> Result<(Connection, MetadataResponse), SourceError> {
        let mut candidates = candidates.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut failure = None::<SourceError>;
        loop {
            if let Some(address) = candidates.next() {
                attempts.push(self.ask_for_brokers(address));
            }
            let delay = self.scaled_timeout(NEXT_BROKER_AFTER);
            let attempt = tokio::select! {
                biased; // The simulation must be repeatable.
                attempt = attempts.next() => attempt,
                () = sleep(delay), if 0 < candidates.len() => continue,
            };
            match attempt {
                Some(Ok(answer)) => return Ok(answer),
                // A refusal says more than a broker that is down.
                Some(Err(error)) if failure.as_ref().is_none_or(SourceError::is_outage) => {
                    failure = Some(error);
                }
                Some(Err(_)) => {}
                None => return Err(failure.expect("there is at least one candidate")),
            }
        }
    }

    async fn ask_for_brokers(
        &self,
        address: Address,
    ) -> Result<(Connection, MetadataResponse), SourceError> {
        let connection = self.shared(&address).await?;
        let asked_at = Instant::now();
        let response = connection.call(&metadata_request(Some(&[]))).await?;
        self.routes.lock().note_round_trip(asked_at.elapsed());
        Ok((connection, response))
    }

    async fn shared(&self, address: &Address) -> Result<Connection, SourceError> {
        let link = Arc::clone(self.routes.lock().links.entry(address.clone()).or_default());
        let mut link = link.lock().await;
        match &*link {
            Link::Open(connection, at)
                if connection.lost().is_none() && at.elapsed() < LINK_AGE_MAX =>
            {
                return Ok(connection.clone());
            }
            Link::Failed(error, at) if at.elapsed() < RECONNECT_BACKOFF => {
                return Err(error.clone());
            }
            _ => {}
        }
        let opened = self.open(address, None).await;
        *link = match &opened {
            Ok(connection) => {
                connection.watch(WATCHDOG, || async { Activity::Unknown });
                Link::Open(connection.clone(), Instant::now())
            }
            Err(error) => Link::Failed(error.clone(), Instant::now()),
        };
        opened
    }

    async fn open(
        &self,
        address: &Address,
        budget: Option<&Arc<ResponseBudget>>,
    ) -> Result<Connection, SourceError> {
        let security = self.security().await?;
        let config = match (&security, &self.config_dir) {
            (None, Some(_)) => format!("{}, which does not exist", self.config_name()),
            _ => self.config_name(),
        };
        let options = ConnectionOptions {
            connect_timeout: CONNECT_TIME_MAX,
            request_timeout: REQUEST_TIME_MAX,
            network: self.network.clone(),
            security: security.unwrap_or_default(),
            ..ConnectionOptions::named(CLIENT_ID)
        };
        let opened = Box::pin(Connection::open_with(address, None, &options, budget)).await;
        let connection = opened.map_err(|error| SourceError::Connect {
            error: Arc::new(error),
            config: config.clone(),
        })?;
        connection.measure_silence();
        let found = match connection.call(&metadata_request(Some(&[]))).await {
            Ok(response) if response.brokers.is_empty() => {
                return Err(SourceError::Starting(address.clone()));
            }
            Ok(response) => response.cluster_id.unwrap_or_default(),
            Err(error) if options.security.login.is_some() => return Err(error.into()),
            Err(error) => return Err(SourceError::of_first_call(error, config)),
        };
        match &self.cluster_id {
            Some(expected) if *expected != found => Err(SourceError::OtherCluster {
                address: address.clone(),
                expected: expected.clone(),
                found,
            }),
            _ => Ok(connection),
        }
    }

    fn servers(&self) -> Result<Vec<Address>, SourceError> {
        Address::parse_list(&self.bootstrap_servers)
            .map_err(|error| SourceError::Config(format!("the address of the source: {error}")))
    }

    /// `None` if the mirror has no client config, and so connects in plaintext.
    async fn security(&self) -> Result<Option<Security>, SourceError> {
        let Some(dir) = &self.config_dir else {
            return Ok(None);
        };
        let path = dir.join(&self.file_name);
        let servers = self.servers()?;
        let iam = Arc::clone(&self.iam);
        let read = self
            .disk
            .run(move || credentials::read(&path, &servers, &iam));
        read.await
            .map_err(|lost| SourceError::Config(format!("{}: {lost}", self.config_name())))?
    }

    /// The client config, for messages.
    fn config_name(&self) -> String {
        match &self.config_dir {
            Some(dir) => dir.join(&self.file_name).display().to_string(),
            None => format!("a file {} in mirror.config.dir", self.file_name),
        }
    }
}

impl Routes {
    /// A response may wait behind others, so one slow response raises the estimate only a little.
    fn note_round_trip(&mut self, took: Duration) {
        let most = 2 * self.round_trip + Duration::from_millis(20);
        self.round_trip = took.min(most).min(ROUND_TRIP_MAX);
    }

    /// When this broker, or else any, has last sent bytes on its shared connection.
    fn heard_at(&self, broker: Option<i32>) -> Option<Instant> {
        let links = self
            .links
            .iter()
            .filter(|it| broker.is_none_or(|id| self.brokers.get(&id) == Some(it.0)));
        let times = links.filter_map(|(_, link)| match &*link.try_lock().ok()? {
            Link::Open(connection, _) => connection.heard_at(),
            Link::Unused | Link::Failed(..) => None,
        });
        times.max()
    }

    /// All addresses, the most promising one first.
    fn candidates(&self, servers: &[Address]) -> Vec<Address> {
        let all = self.preferred.iter().chain(servers);
        let all = all.chain(self.brokers.values());
        let mut seen = BTreeSet::new();
        all.filter(|it| seen.insert(*it)).cloned().collect()
    }

    /// The distinct addresses of the brokers, each time with another one first.
    fn next_turn(&mut self) -> Vec<Address> {
        let distinct: BTreeSet<_> = self.brokers.values().collect();
        let mut brokers: Vec<_> = distinct.into_iter().cloned().collect();
        self.turn = (self.turn + 1) % brokers.len().max(1);
        brokers.rotate_left(self.turn);
        brokers
    }

    fn learn(&mut self, from: &Address, response: &MetadataResponse, servers: &[Address]) {
        self.brokers = brokers_of(response).collect();
        self.preferred = Some(from.clone());
        let used = self.candidates(servers);
        self.links.retain(|address, _| used.contains(address));
    }
}

async fn coordinator_at(connection: &Connection, group: &str) -> Result<Address, SourceError> {
    let request = FindCoordinatorRequest {
        key: group.to_owned(),
        ..FindCoordinatorRequest::default()
    };
    let found = connection.call_up_to(SINGLE_KEY_VERSION, &request).await?;
    let group = request.key;
    let code = found.error_code;
    let address = address(&found.host, found.port).filter(|_| !code.is_error());
    address.ok_or(SourceError::NoCoordinator { group, code })
}

fn brokers_of(response: &MetadataResponse) -> impl Iterator<Item = (i32, Address)> {
    let brokers = response.brokers.iter();
    brokers.filter_map(|it| Some((it.node_id, address(&it.host, it.port)?)))
}

fn address(host: &str, port: i32) -> Option<Address> {
    Some(Address::new(host, u16::try_from(port).ok()?))
}

/// The mirrors of the source; `None` if it is not an Odradek that has mirrors.
pub(super) async fn mirrors_of(source: &Connection) -> Result<Option<MirrorAnswer>, SourceError> {
    let request = DescribeClusterRequest {
        mirrors: Some(MirrorQuery {
            name: None,
            metadata_only: true,
        }),
        ..DescribeClusterRequest::default()
    };
    match source.call(&request).await {
        Ok(response) => Ok(response.mirrors),
        Err(CallError::Unserved { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// A request for these topics, or for all.
pub(super) fn metadata_request(topics: Option<&[String]>) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic {
        name: Some(name.clone()),
        ..MetadataRequestTopic::default()
    };
    MetadataRequest {
        topics: topics.map(|names| names.iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    }
}
