//! The operator's requests to brokers, as traits, and their answers. [`kafka`] implements the
//! traits for real brokers.
//!
//! - this file: the requests about a cluster, its topics and its backup
//! - [`accounts`], [`loads`], [`mirrors`]: the requests about users, load and mirrors
//! - [`topics`]: the state of a cluster's topics, and the next step for each topic
//! - `dynamic_configs`: the keys that change while brokers run

pub mod accounts;
pub(crate) mod dynamic_configs;
pub mod kafka;
pub mod loads;
pub mod mirrors;
pub mod topics;

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    io,
    sync::Arc,
};

use odradek_admin_api::broker::{DiskSpeed, Stall};
use odradek_admin_api::bucket::TierStatus;
use odradek_admin_api::cluster::PartitionCounts;
use odradek_admin_api::cluster::PendingElection;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_admin_api::lost_records::LostRecords;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::{
    Address, Error, TopicPartition, Uuid,
    admin::restores::{BackupTopic, GroupRestore, RestoreSource, TopicRestore},
};
use serde::{Deserialize, Serialize};

use self::{
    accounts::Accounts,
    loads::Loads,
    mirrors::Mirrors,
    topics::{Existing, TopicStep},
};
use crate::credentials::access::Access;

/// A broker's report about its log directory.
#[derive(Debug, Clone, Deserialize)]
pub struct Membership {
    /// The directory id. A wiped folder gets a new one.
    pub directory_id: String,
    /// Whether the process must restart as a controller before it can vote.
    #[serde(default)]
    pub is_broker_only: bool,
    /// The cluster that the folder belongs to; `None` for a new folder.
    #[serde(flatten)]
    pub quorum: Option<Quorum>,
}

/// The cluster id and the initial voters that new brokers are given.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// The cluster's id.
    pub cluster_id: String,
    /// The initial voters of the metadata quorum: `id@host:port:directory-id`, separated by commas.
    pub voters: String,
}

/// The DeleteRecords requests that a broker has accepted in the last hour.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct RecordDeletions {
    /// The time of the last one by topic, in milliseconds since the epoch.
    pub topics: BTreeMap<String, i64>,
}

/// A partition without a leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaderless {
    /// The name of its topic.
    pub topic: String,
    /// Its number.
    pub partition: i32,
    /// The brokers' explanation.
    pub election: PendingElection,
}

/// An order that takes work away from a broker, or gives it back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Move the broker's leaderships to other brokers, where possible.
    Drain,
    /// Move the broker's replicas and its vote away, so that it leaves the cluster.
    Remove,
    /// Cancel `Drain` and `Remove`.
    Undrain,
}

impl Order {
    /// The last segment of the order's URL path on the admin port.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Remove => "remove",
            Self::Undrain => "undrain",
        }
    }
}

/// A voter of the metadata quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Voter {
    /// The broker's id.
    pub id: i32,
    /// The directory id of its log directory, as in [`Membership`].
    pub directory_id: Uuid,
}

/// The reasons why the requests of a broker wait. A broker of an earlier version lacks a field.
#[derive(Debug, Clone, Default)]
pub struct Holdups {
    /// The most likely cause first.
    pub stalls: Option<Vec<Stall>>,
    /// Whether its disk keeps up.
    pub disk: Option<DiskSpeed>,
    /// Its relay, if it has a bucket for that.
    pub relay: Option<odradek_admin_api::RelayStatus>,
    /// Its settings that do not work as they are written.
    pub config_warnings: Vec<odradek_admin_api::broker::ConfigWarning>,
}

/// The requests that restore single topics.
pub trait Backups {
    /// The topics that come from the backup. The brokers need no bucket for the answer.
    fn restores(
        &self,
        bootstrap: &str,
    ) -> impl Future<Output = Result<Vec<TopicRestore>, Error>> + Send;

    /// The topic that a restore of `source` would copy.
    fn find_backup(
        &self,
        bootstrap: &str,
        source: &RestoreSource,
    ) -> impl Future<Output = Result<BackupTopic, Error>> + Send;

    /// Starts to restore `source` as the new topic `name`.
    fn restore(
        &self,
        bootstrap: &str,
        source: &RestoreSource,
        name: &str,
    ) -> impl Future<Output = Result<TopicRestore, Error>> + Send;

    /// Commits the offsets of the backup for each group that has none in the restored topic.
    fn restore_offsets(
        &self,
        bootstrap: &str,
        name: &str,
    ) -> impl Future<Output = Result<BTreeMap<String, GroupRestore>, Error>> + Send;
}

/// The brokers of any cluster. `bootstrap` is the host name of a cluster's bootstrap Service.
pub trait Brokers: Accounts + Backups + Loads + Mirrors + Send + Sync + 'static {
    /// A copy that sends its requests with the credentials of one cluster.
    #[must_use]
    fn with_access(&self, access: Option<Arc<Access>>) -> Self;

    /// Checks whether a broker would start with this configuration. The inner error says why not.
    fn check(
        &self,
        properties: &str,
    ) -> impl Future<Output = io::Result<Result<(), String>>> + Send;

    /// The [`Membership`] of the broker with this admin port. A new broker answers too.
    fn membership(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<Membership, kube::Error>> + Send;

    /// The readiness of the broker with this admin port: `ready`, `starting: …`, `stopping`, or the
    /// description of a failure.
    fn readiness(&self, address: &str) -> impl Future<Output = Result<String, kube::Error>> + Send;

    /// The active controller, as the broker with this admin port knows it.
    fn controller(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<Option<usize>, kube::Error>> + Send;

    /// Whether a node votes, as the node with this admin port knows it. This needs no leader.
    fn is_voter(
        &self,
        address: &str,
        node: usize,
    ) -> impl Future<Output = Result<bool, kube::Error>> + Send;

    /// The cluster's unhealthy partitions, as the broker with this admin port knows them.
    fn trouble(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<PartitionCounts, kube::Error>> + Send;

    /// The partitions without a leader, as the broker with this admin port knows them.
    fn leaderless(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<Vec<Leaderless>, kube::Error>> + Send;

    /// The lost records, as the broker with this admin port knows them.
    fn lost_records(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<LostRecords, kube::Error>> + Send;

    /// The stalls and the disk speed of the broker with this admin port.
    fn holdups(&self, address: &str) -> impl Future<Output = Result<Holdups, kube::Error>> + Send;

    /// The [`RecordDeletions`] of the broker with this admin port. An earlier version has none.
    fn record_deletions(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<RecordDeletions, kube::Error>> + Send;

    /// The state of the bucket, as the broker with this admin port sees it. `None` if the broker
    /// has no bucket, or is of an earlier version.
    fn tier(
        &self,
        address: &str,
    ) -> impl Future<Output = Result<Option<TierStatus>, kube::Error>> + Send;

    /// Asks the broker with this admin port whether the broker `leaving` can be stopped safely.
    fn restart_safety(
        &self,
        address: &str,
        leaving: usize,
    ) -> impl Future<Output = Result<RestartSafety, kube::Error>> + Send;

    /// Gives the broker `to` an order, through the broker with this admin port. `None` if the
    /// cluster knows no such broker, or brokers of an earlier version do not know the order.
    /// Repeating an order does no harm.
    fn order(
        &self,
        address: &str,
        to: usize,
        order: Order,
    ) -> impl Future<Output = Result<Option<BrokerDuty>, kube::Error>> + Send;

    /// How far the broker `of` has carried out its last order, as the broker with this admin port
    /// knows it. `None` as for [`Self::order`].
    fn duty(
        &self,
        address: &str,
        of: usize,
    ) -> impl Future<Output = Result<Option<BrokerDuty>, kube::Error>> + Send;

    /// How far the broker `of` has caught up, as the broker with this admin port finds out. `None`
    /// as for [`Self::order`].
    fn recovery(
        &self,
        address: &str,
        of: usize,
    ) -> impl Future<Output = Result<Option<BrokerRecovery>, kube::Error>> + Send;

    /// Tells a new broker its cluster.
    fn bootstrap(
        &self,
        address: &str,
        quorum: &Quorum,
    ) -> impl Future<Output = Result<(), kube::Error>> + Send;

    /// All topics, and the configuration of the named ones.
    fn read(
        &self,
        bootstrap: &str,
        topics: &[String],
    ) -> impl Future<Output = Result<Existing, Error>> + Send;

    /// Changes topics. Returns the brokers' errors by topic.
    fn carry_out(
        &self,
        bootstrap: &str,
        steps: BTreeMap<String, TopicStep>,
    ) -> impl Future<Output = Result<BTreeMap<String, Error>, Error>> + Send;

    /// Deletes the topics with these ids. Returns the brokers' errors by topic.
    fn delete(
        &self,
        bootstrap: &str,
        topics: Vec<Uuid>,
    ) -> impl Future<Output = Result<BTreeMap<Uuid, String>, Error>> + Send;

    /// The size in bytes of one replica of each partition, as far as brokers report it.
    fn sizes(
        &self,
        bootstrap: &str,
    ) -> impl Future<Output = Result<BTreeMap<TopicPartition, u64>, Error>> + Send;

    /// Moves partitions to these brokers, preferred leader first. Returns the errors by partition.
    fn move_partitions(
        &self,
        bootstrap: &str,
        targets: BTreeMap<TopicPartition, Vec<i32>>,
    ) -> impl Future<Output = Result<BTreeMap<TopicPartition, String>, Error>> + Send;

    /// Limits the bytes per second that each broker copies for replicas that are not in sync
    /// (KIP-73), for all topics. `None` removes the limit.
    fn throttle(
        &self,
        bootstrap: &str,
        rate: Option<u64>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// Makes the preferred replicas of these partitions their leaders.
    fn elect(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// Gives these leaderless partitions a live leader, even if it lacks records.
    fn elect_unclean(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// The dynamic configuration that all brokers share (KIP-226).
    fn defaults(
        &self,
        bootstrap: &str,
    ) -> impl Future<Output = Result<BTreeMap<String, String>, Error>> + Send;

    /// Changes [`Self::defaults`]. `None` removes a key.
    fn set_defaults(
        &self,
        bootstrap: &str,
        changes: BTreeMap<String, Option<String>>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// The dynamic configuration of one broker. The value of a secret is `None`.
    fn own_config(
        &self,
        bootstrap: &str,
        broker: usize,
    ) -> impl Future<Output = Result<BTreeMap<String, Option<String>>, Error>> + Send;

    /// Changes [`Self::own_config`]. `None` removes a key.
    fn set_own_config(
        &self,
        bootstrap: &str,
        broker: usize,
        changes: BTreeMap<String, Option<String>>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// The features of which a broker supports a higher level than the cluster uses, with that
    /// level (KIP-584).
    fn newer_features(
        &self,
        bootstrap: &str,
    ) -> impl Future<Output = Result<BTreeMap<String, i16>, Error>> + Send;

    /// The fewest replicas that a partition of this topic has. `None` if there is no such topic.
    fn replication_factor(
        &self,
        bootstrap: &str,
        topic: &str,
    ) -> impl Future<Output = Result<Option<usize>, Error>> + Send;

    /// Raises features to these levels. The controller refuses unless every broker supports them.
    fn finalize(
        &self,
        bootstrap: &str,
        levels: &BTreeMap<String, i16>,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// Removes the registration of a leaving broker. Its id stays cordoned.
    fn unregister(
        &self,
        bootstrap: &str,
        broker: usize,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// The voters of the metadata quorum.
    fn voters(&self, bootstrap: &str) -> impl Future<Output = Result<Vec<Voter>, Error>> + Send;

    /// Adds a running node as a voter. Other controllers reach it at `address`.
    fn add_voter(
        &self,
        bootstrap: &str,
        voter: Voter,
        address: Address,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// Removes a voter from the metadata quorum.
    fn remove_voter(
        &self,
        bootstrap: &str,
        voter: Voter,
    ) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Whether the process with this admin port has registered and waits to be unfenced. A broker that
/// was unregistered meanwhile waits for ever. Only the text of `/readyz` shows this state.
pub(crate) async fn waits_for_unfencing(brokers: &impl Brokers, address: &str) -> bool {
    let said = brokers.readiness(address).await;
    said.is_ok_and(|said| said.contains("unfences"))
}

/// Whether this answer of `/readyz` says that the broker restores a backup, or waits to do so.
pub(crate) fn is_restoring(readiness: &str) -> bool {
    readiness.starts_with("starting: restoring the backup")
}
