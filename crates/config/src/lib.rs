//! Configuration: from a file or variables, and `--override` flags, to a checked, typed [`Config`].
//!
//! The modules, in the order in which a value passes through them:
//!
//! - [`raw`]: the text as written, with file and line.
//! - `variables`, `bitnami`: the keys that environment variables set; `surroundings` reads them.
//! - `secrets`: the values of config providers, and the JAAS file.
//! - [`mask`]: hides the addresses and paths among these values in messages.
//! - [`table`]: the table of all keys. The checks and the documentation are derived from it.
//! - [`check`]: checks each key on its own, and collects [`problem`]s and warnings.
//! - `unknown`: judges a key that is not in the table.
//! - [`settings`]: the value of every key, and where it came from.
//! - `sizing`: the defaults that depend on cores and memory; `machine_size` reads these.
//! - [`load`]: reads the file, applies the rules between keys, and fills [`Config`].
//! - `ineffective`: finds the keys that lack another key, a listener or a feature level.
//! - `open_ports`: keeps each port as closed as the listeners for clients.
//! - `safer_defaults`: names the defaults that differ from Kafka's.
//! - `sections`: the parts of [`Config`] that need no rules.
//! - [`listeners`]: the rules that tie the listener keys together.
//! - [`security`]: the TLS and SASL settings of each listener.
//! - `spellings`: which of two keys for one such setting wins; `strimzi_oauth`: ignored options.
//! - `oauth_keys`: the names of the keys for tokens.
//! - [`console`]: the settings of the web console.
//! - [`monitoring`]: the limits of metrics, and the detection of stalls.
//! - [`client_racks`]: the rack of a client, for the metrics of the traffic between racks.
//! - [`audit`]: the audit log.
//! - [`tier`]: the bucket, the backup and a restore.
//! - [`relay`]: replication through a bucket.
//! - [`mirror`]: the credentials and the pace of mirrors.
//! - [`quorum`]: whether this node votes on the metadata, and with whom.
//! - `roles`: the keys that differ on a controller-only node.
//! - [`topic`]: topic keys, their fallbacks, the typed settings of a log.
//! - `topic_policy`: the limits for topics that the file sets.
//! - [`group`]: the settings of consumer groups and share groups, and the keys of one group.
//! - [`schema`]: validates the values that clients set while the broker runs.
//! - [`dynamic`]: applies these values on top of the configuration from startup.
//! - [`document`]: writes `docs/reference/configuration.md` from the table.
//!
//! **Invariant:** nothing is opened, bound or created until the whole configuration is checked. The
//! rest of the broker sees only [`Config`], never text.

pub mod audit;
mod bitnami;
pub mod check;
pub mod client_racks;
pub mod console;
pub mod deletion;
pub mod document;
pub mod dynamic;
pub mod group;
mod ineffective;
pub mod listeners;
mod load;
mod machine_size;
pub mod mask;
pub mod mirror;
pub mod monitoring;
mod oauth_keys;
mod open_ports;
pub mod problem;
pub mod quorum;
pub mod raw;
pub mod relay;
mod roles;
mod safer_defaults;
pub mod schema;
mod secrets;
mod sections;
pub mod security;
pub mod security_protocol;
pub mod settings;
mod sizing;
mod spellings;
mod strimzi_oauth;
mod surroundings;
pub mod table;
pub mod tier;
pub mod topic;
mod topic_policy;
mod unknown;
mod variables;
mod zookeeper;

pub use load::{load, load_admin_listener, load_strictly};
pub use machine_size::MachineSize;
pub use sizing::Memory;
pub use surroundings::Surroundings;
pub use variables::{FirstStart, is_image};

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use console::ConsoleConfig;
use group::{ConsumerGroups, GroupConfig, ShareGroups};
use listeners::{Address, Listeners};
use monitoring::Monitoring;
use odradek_protocol::{BrokerId, records::Compression};
use odradek_security::tls::TlsSettings;
pub use problem::Warning;
use quorum::QuorumRole;
use security::{Authorization, ListenerSecurity, Peers};
use settings::Settings;
use tier::TierConfig;
use topic::TopicDefaults;

/// A snapshot of one broker's configuration. See [`dynamic`] for changes at run time.
#[derive(Debug, Clone)]
pub struct Config {
    /// `node.id`.
    pub node_id: BrokerId,
    /// Whether this node votes on the metadata.
    pub quorum: QuorumRole,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `client.rack.subnets`.
    pub client_racks: client_racks::ClientRacks,
    /// Where clients reach the broker.
    pub listeners: Listeners,
    /// The TLS and SASL settings of each listener, by listener name.
    pub security: BTreeMap<String, ListenerSecurity>,
    /// The TLS and SASL settings for connections to other nodes.
    pub peers: Peers,
    /// The authorizer's settings. `None` if authorization is disabled.
    pub authorization: Option<Authorization>,
    /// `admin.listener`; `None` when switched off.
    pub admin_listener: Option<Address>,
    /// The certificate of the admin port; `None` without `admin.ssl.enable`.
    pub admin_tls: Option<TlsSettings>,
    /// `admin.token.file`.
    pub admin_token_file: Option<PathBuf>,
    /// `admin.bootstrap`: whether an unformatted node gets its cluster id and voters through the
    /// admin port.
    pub admin_bootstrap: bool,
    /// Metrics, and the detection of stalls.
    pub monitoring: Monitoring,
    /// `None` without `audit.output`.
    pub audit: Option<audit::AuditConfig>,
    /// The web console; `None` when switched off.
    pub console: Option<ConsoleConfig>,
    /// The bucket and the backup.
    pub tier: TierConfig,
    /// Replication through a bucket.
    pub relay: relay::RelayConfig,
    /// The settings of all mirrors.
    pub mirror: mirror::MirrorConfig,
    /// Sockets, threads, and memory for requests in flight.
    pub network: Network,
    /// The memory budget and its shares.
    pub memory: Memory,
    /// Creation and deletion of topics.
    pub topics: Topics,
    /// The default values of topic configs.
    pub topic_defaults: TopicDefaults,
    /// The log directory and the work done on it in the background.
    pub storage: Storage,
    /// Broker heartbeats and failure detection.
    pub liveness: Liveness,
    /// Limits of fetches.
    pub fetch: Fetch,
    /// Replication between brokers.
    pub replication: Replication,
    /// Classic groups.
    pub groups: Groups,
    /// Groups with the consumer protocol.
    pub consumer_groups: ConsumerGroups,
    /// Share groups and the topic that keeps their state.
    pub share_groups: ShareGroups,
    /// The configuration of a group that sets no key.
    pub group_defaults: GroupConfig,
    /// Committed offsets and the topic they are kept in.
    pub offsets: Offsets,
    /// Transactions and the topic they are kept in.
    pub transactions: Transactions,
    /// The windows of client quotas.
    pub quotas: QuotaWindows,
    /// Every key with its value and origin, for `DescribeConfigs`.
    pub settings: Settings,
    sources: std::sync::Arc<load::Sources>,
}

/// Sockets, threads, and memory for requests in flight.
#[derive(Debug, Clone)]
pub struct Network {
    /// `num.network.threads`: threads of the data runtime.
    pub worker_threads: usize,
    /// `num.io.threads`: threads that may block on the disk.
    pub disk_threads: usize,
    /// `socket.request.max.bytes`.
    pub request_bytes_max: usize,
    /// `sasl.server.max.receive.size`: the request size limit before a client has logged in.
    pub newcomer_request_bytes_max: usize,
    /// `connection.failed.authentication.delay.ms`.
    pub failed_login_delay: Duration,
    /// `sasl.changed.password.grace.ms`.
    pub changed_password_grace: Duration,
    /// `queued.max.request.bytes`: bytes of clients' Produce requests in memory; `None` for no
    /// bound.
    pub request_bytes_budget: Option<usize>,
    /// `socket.send.buffer.bytes`; `None` leaves it to the kernel.
    pub send_buffer_bytes: Option<u32>,
    /// `socket.receive.buffer.bytes`; `None` leaves it to the kernel.
    pub receive_buffer_bytes: Option<u32>,
    /// `socket.listen.backlog.size`.
    pub listen_backlog: u32,
    /// `max.connections`.
    pub connections_max: usize,
    /// `max.connections.per.ip`.
    pub connections_per_ip_max: usize,
    /// `max.connection.creation.rate`; `None` for no limit.
    pub connections_per_second_max: Option<i32>,
    /// `connections.max.idle.ms`; `None` for never.
    pub idle_timeout: Option<Duration>,
    /// `socket.stall.timeout.ms`.
    pub stall_timeout: Duration,
}

/// Creation and deletion of topics.
#[derive(Debug, Clone)]
pub struct Topics {
    /// `auto.create.topics.enable`.
    pub auto_create: bool,
    /// `delete.topic.enable`.
    pub delete: bool,
    /// `max.request.partition.size.limit`.
    pub described_partitions_max: usize,
    /// `num.partitions`.
    pub partitions: i32,
    /// `default.replication.factor`; `None` if it follows the size of the cluster.
    pub replication_factor: Option<i16>,
}

/// The log directory and the work done on it in the background.
#[derive(Debug, Clone)]
pub struct Storage {
    /// `log.dirs`.
    pub directory: PathBuf,
    /// `storage.min.free.bytes`. `None` means a default that depends on the size of the disk.
    pub min_free_bytes: Option<u64>,
    /// `num.recovery.threads.per.data.dir`.
    pub recovery_threads: usize,
    /// The same, if it is set: then it also limits the creation and deletion of logs.
    pub creation_threads: Option<usize>,
    /// `log.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
    /// `log.recovery.flush.interval.ms`.
    pub flush_interval: Duration,
    /// `log.recovery.flush.bytes`.
    pub flush_bytes: u64,
    /// `log.journal.bytes`.
    pub journal_bytes: u64,
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    pub log_start_checkpoint_interval: Duration,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermark_checkpoint_interval: Duration,
    /// `log.read.verify.enable`.
    pub verifies_reads: bool,
    /// `log.scrub.interval.ms`.
    pub scrub_interval: Duration,
    /// `log.scrub.max.bytes.per.second`; 0 turns the scrub off.
    pub scrub_bytes_per_second_max: u64,
    /// `producer.id.expiration.ms`.
    pub producer_expiration: Duration,
    /// Compaction.
    pub cleaner: Cleaner,
}

/// Compaction.
#[derive(Debug, Clone)]
pub struct Cleaner {
    /// `log.cleaner.threads`; 0 without `log.cleaner.enable`.
    pub threads: usize,
    /// `log.cleaner.backoff.ms`.
    pub backoff: Duration,
    /// `log.cleaner.dedupe.buffer.size`, over all threads.
    pub map_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`.
    pub map_load_factor: f64,
    /// `log.cleaner.io.max.bytes.per.second`, over all threads.
    pub bytes_per_second_max: f64,
}

/// Broker heartbeats and failure detection.
#[derive(Debug, Clone)]
pub struct Liveness {
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `broker.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `leader.imbalance.check.interval.seconds`; `None` without `auto.leader.rebalance.enable`.
    pub preferred_leaders_interval: Option<Duration>,
    /// The same interval for topics with `leader.racks`, whose leaders always return.
    pub pinned_leaders_interval: Duration,
}

/// Limits of fetches.
#[derive(Debug, Clone)]
pub struct Fetch {
    /// `fetch.max.bytes`.
    pub response_bytes_max: i32,
    /// `max.incremental.fetch.session.cache.slots`.
    pub sessions_max: usize,
}

/// Replication between brokers.
#[derive(Debug, Clone)]
pub struct Replication {
    /// `replica.lag.time.max.ms`.
    pub lag_time_max: Duration,
    /// `replica.fetch.wait.max.ms`.
    pub fetch_wait_max: Duration,
    /// `replica.fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `replica.fetch.max.bytes`, for each partition.
    pub fetch_partition_bytes_max: i32,
    /// `replica.fetch.response.max.bytes`.
    pub fetch_response_bytes_max: i32,
    /// `replica.fetch.backoff.ms`: the longest pause after errors.
    pub fetch_pause_max: Duration,
    /// `num.replica.fetchers`, at least 1.
    pub fetchers: u32,
    /// `socket.connection.setup.timeout.ms`.
    pub connection_setup_timeout: Duration,
    /// `replica.selector.class`: whether consumers are sent to replicas in their own rack.
    pub is_rack_aware: bool,
    /// `leader.replication.throttled.rate`.
    pub sent_bytes_per_second_max: u64,
    /// `follower.replication.throttled.rate`.
    pub received_bytes_per_second_max: u64,
}

/// Classic groups.
#[derive(Debug, Clone)]
pub struct Groups {
    /// `group.min.session.timeout.ms`.
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`.
    pub session_timeout_max: Duration,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`.
    pub members_max: usize,
}

/// Committed offsets and the topic they are kept in.
#[derive(Debug, Clone)]
pub struct Offsets {
    /// `offsets.topic.num.partitions`.
    pub topic_partitions: i32,
    /// `offsets.topic.replication.factor`.
    pub topic_replication_factor: i16,
    /// `offsets.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `offsets.topic.compression.codec`.
    pub compression: Compression,
    /// `offset.metadata.max.bytes`, which Kafka counts in UTF-16 units.
    pub metadata_len_max: usize,
    /// `offsets.commit.timeout.ms`.
    pub commit_timeout: Duration,
    /// `offsets.load.buffer.size`.
    pub load_bytes: u32,
    /// `offsets.retention.minutes`.
    pub retention: Duration,
    /// `offsets.retention.groups.max`.
    pub idle_groups_max: usize,
    /// `offsets.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
}

/// The windows of client quotas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaWindows {
    /// `quota.window.size.seconds`.
    pub window: Duration,
    /// The window times `quota.window.num`. A client may use this much time's quota in one burst.
    pub burst: Duration,
    /// The same for controller mutations, from `controller.quota.window.*`.
    pub mutation_burst: Duration,
}

/// Transactions and the topic they are kept in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transactions {
    /// `transaction.max.timeout.ms`.
    pub timeout_max: Duration,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub timeout_check_interval: Duration,
    /// `transactional.id.expiration.ms`.
    pub expiration: Duration,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiration_check_interval: Duration,
    /// `transaction.state.log.num.partitions`.
    pub topic_partitions: i32,
    /// `transaction.state.log.replication.factor`.
    pub topic_replication_factor: i16,
    /// `transaction.state.log.min.isr`.
    pub topic_min_in_sync: i32,
    /// `transaction.state.log.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `transaction.state.log.load.buffer.size`.
    pub load_bytes: u32,
}

/// A valid configuration, with its warnings.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Warnings, for example about keys that have no effect. The caller logs them once.
    pub warnings: Vec<Warning>,
    /// How to format a new log directory, if the variables describe a cluster.
    pub first_start: Option<FirstStart>,
}

impl Config {
    /// Whether this node has `process.roles=controller`: no partitions and no clients.
    pub const fn is_controller_only(&self) -> bool {
        self.listeners.open.is_empty()
    }

    /// The names of the listeners to which other nodes connect. A single broker has none.
    pub fn listeners_between_nodes(&self) -> impl Iterator<Item = &str> {
        let names = [
            &self.listeners.inter_broker,
            &self.listeners.of_controllers.0,
        ];
        let names = names.into_iter().map(String::as_str);
        names.filter(|_| self.quorum != QuorumRole::Alone)
    }

    /// Builds a configuration from the properties in `text`, with `directory` as the log directory.
    /// For tests of other crates.
    #[doc(hidden)]
    pub fn for_test(directory: &std::path::Path, text: &str) -> Self {
        let mut entries = raw::parse_properties("test", text).expect("the test's own text");
        entries.extend(raw::parse_override(&format!(
            "log.dirs={}",
            directory.display()
        )));
        let loaded = load::build(entries, check::Checked::lenient(), &Surroundings::default());
        loaded.expect("the test's own text").config
    }
}

#[cfg(test)]
mod sources_tests;
#[cfg(test)]
#[path = "lib_tests.rs"]
mod tests;
