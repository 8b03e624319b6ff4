//! Sends requests to real brokers, by Kafka's protocol and at their admin ports. Checks
//! configurations with the broker program in the operator's own image.
//!
//! - `accounts`, `loads`, `mirrors`, `topics`: the requests about each of these subjects
//! - `admin_port`: HTTP requests to one broker

mod accounts;
mod admin_port;
mod loads;
mod mirrors;
mod topics;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use http::Request;
use odradek_admin_api::broker::BrokerStatus;
use odradek_admin_api::bucket::TierStatus;
use odradek_admin_api::cluster::ClusterStatus;
use odradek_admin_api::cluster::PartitionCounts;
use odradek_admin_api::duty::BrokerDuty;
use odradek_admin_api::duty::BrokerRecovery;
use odradek_admin_api::lost_records::LostRecords;
use odradek_admin_api::restart_safety::RestartSafety;
use odradek_client::{
    Address, Admin, ClientConfig, Error, ErrorCode, Properties, TopicPartition, Uuid,
    admin::{
        configs::{ConfigResource, ConfigSource},
        elections::Election,
        features::LevelChange,
        quorum::QuorumReplica,
        reassignments::Reassignment,
        restores::{BackupTopic, GroupRestore, RestoreSource, TopicRestore},
    },
};
use serde::de::DeserializeOwned;
use tokio::{io::AsyncWriteExt, process::Command};

use self::admin_port::send;
use super::{
    Backups, Brokers, Holdups, Leaderless, Membership, Order, Quorum, RecordDeletions, Voter,
    dynamic_configs,
    topics::{Existing, TopicStep},
};
use crate::credentials::access::Access;

/// Asks real brokers.
#[derive(Debug, Clone)]
pub struct KafkaBrokers {
    /// The broker's program, which is in the operator's image too.
    program: PathBuf,
    access: Option<Arc<Access>>,
}

/// The timeout for requests to a cluster. After it, the operator retries later.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The admin port's path for reading and setting a broker's cluster.
const BOOTSTRAP: &str = "/v1/bootstrap";

/// Turns the HTTP status 404 into `None`.
fn known<T>(answer: Result<T, kube::Error>) -> Result<Option<T>, kube::Error> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        Err(error) => Err(error),
    }
}

impl KafkaBrokers {
    /// Without credentials. `program` is the broker's program in the operator's image.
    pub fn new(program: PathBuf) -> Self {
        let access = None;
        Self { program, access }
    }

    /// A client for a few requests. It connects with the first one.
    pub(crate) fn admin(&self, bootstrap: &str) -> Result<Admin, Error> {
        let access = self.access.as_ref().ok_or(Error::NoBroker)?;
        let servers = Address::new(bootstrap, access.port).to_string();
        let mut properties = Properties::default().with("bootstrap.servers", servers);
        if access.requires_tls {
            properties = properties
                .with("security.protocol", "SSL")
                .with("ssl.keystore.key", access.identity.key.reveal())
                .with("ssl.keystore.certificate.chain", &access.identity.chain)
                .with("ssl.truststore.certificates", &access.identity.bundle);
        }
        let config = ClientConfig::from_properties(properties).map_err(|error| {
            tracing::warn!("the certificates for {bootstrap} cannot be used: {error}");
            Error::NoBroker
        })?;
        Ok(Admin::new(ClientConfig {
            client_id: "odradek-operator".to_owned(),
            request_timeout: ANSWER_MAX,
            api_timeout: ANSWER_MAX,
            ..config
        }))
    }

    /// Reads a document of a broker's admin port.
    async fn ask<T: DeserializeOwned>(&self, address: &str, path: &str) -> Result<T, kube::Error> {
        let question = Request::get(path).body(Vec::new());
        parse(&send(self.access.as_deref(), address, question).await?)
    }
}

fn parse<T: DeserializeOwned>(answer: &str) -> Result<T, kube::Error> {
    serde_json::from_str(answer).map_err(kube::Error::SerdeError)
}

impl Backups for KafkaBrokers {
    async fn restores(&self, bootstrap: &str) -> Result<Vec<TopicRestore>, Error> {
        self.admin(bootstrap)?.topic_restores().await
    }

    async fn find_backup(
        &self,
        bootstrap: &str,
        source: &RestoreSource,
    ) -> Result<BackupTopic, Error> {
        self.admin(bootstrap)?.find_backup_topic(source).await
    }

    async fn restore(
        &self,
        bootstrap: &str,
        source: &RestoreSource,
        name: &str,
    ) -> Result<TopicRestore, Error> {
        let admin = self.admin(bootstrap)?;
        admin.restore_topic(source, name, &BTreeMap::new()).await
    }

    async fn restore_offsets(
        &self,
        bootstrap: &str,
        name: &str,
    ) -> Result<BTreeMap<String, GroupRestore>, Error> {
        let admin = self.admin(bootstrap)?;
        admin.restore_group_offsets(name, None, &[]).await
    }
}

impl Brokers for KafkaBrokers {
    fn with_access(&self, access: Option<Arc<Access>>) -> Self {
        let program = self.program.clone();
        Self { program, access }
    }

    async fn check(&self, properties: &str) -> io::Result<Result<(), String>> {
        // The operator can write no file: the configuration goes through a pipe.
        let mut broker = Command::new(&self.program)
            .args(["--check", "--skip-files", "/dev/stdin"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut input = broker.stdin.take().expect("the input was piped");
        input.write_all(properties.as_bytes()).await?;
        drop(input);
        let output = broker.wait_with_output().await?;
        if output.status.success() {
            return Ok(Ok(()));
        }
        let problems = String::from_utf8_lossy(&output.stderr);
        Ok(Err(problems
            .replace("/dev/stdin:", "line ")
            .trim()
            .to_owned()))
    }

    async fn membership(&self, address: &str) -> Result<Membership, kube::Error> {
        self.ask(address, BOOTSTRAP).await
    }

    async fn controller(&self, address: &str) -> Result<Option<usize>, kube::Error> {
        let cluster: ClusterStatus = self.ask(address, "/v1/cluster").await?;
        Ok(cluster.controller.map(|id| id as usize))
    }

    async fn is_voter(&self, address: &str, node: usize) -> Result<bool, kube::Error> {
        let cluster: ClusterStatus = self.ask(address, "/v1/cluster").await?;
        match cluster.controllers.iter().find(|it| it.id as usize == node) {
            Some(controller) => Ok(controller.is_voter),
            None => Ok(self
                .duty(address, node)
                .await?
                .is_some_and(|it| it.is_voter)),
        }
    }

    async fn trouble(&self, address: &str) -> Result<PartitionCounts, kube::Error> {
        let cluster: ClusterStatus = self.ask(address, "/v1/cluster").await?;
        Ok(cluster.partitions)
    }

    async fn leaderless(&self, address: &str) -> Result<Vec<Leaderless>, kube::Error> {
        let cluster: ClusterStatus = self.ask(address, "/v1/cluster").await?;
        let leaderless = cluster.troubled_partitions.into_iter().filter_map(|it| {
            Some(Leaderless {
                topic: it.topic,
                partition: it.partition,
                election: it.election?,
            })
        });
        Ok(leaderless.collect())
    }

    async fn lost_records(&self, address: &str) -> Result<LostRecords, kube::Error> {
        let cluster: ClusterStatus = self.ask(address, "/v1/cluster").await?;
        Ok(cluster.lost_records)
    }

    async fn holdups(&self, address: &str) -> Result<Holdups, kube::Error> {
        let broker: BrokerStatus = self.ask(address, "/v1/broker").await?;
        Ok(Holdups {
            stalls: broker.stalls,
            disk: broker.storage.speed,
            relay: broker.relay,
            config_warnings: broker.config_warnings,
        })
    }

    async fn record_deletions(&self, address: &str) -> Result<RecordDeletions, kube::Error> {
        known(self.ask(address, "/v1/record-deletions").await).map(Option::unwrap_or_default)
    }

    async fn tier(&self, address: &str) -> Result<Option<TierStatus>, kube::Error> {
        let broker: BrokerStatus = self.ask(address, "/v1/broker").await?;
        Ok(broker.tier)
    }

    async fn restart_safety(
        &self,
        address: &str,
        leaving: usize,
    ) -> Result<RestartSafety, kube::Error> {
        self.ask(address, &format!("/v1/restart-safety?broker={leaving}"))
            .await
    }

    async fn order(
        &self,
        address: &str,
        to: usize,
        order: Order,
    ) -> Result<Option<BrokerDuty>, kube::Error> {
        let order = Request::post(format!("/v1/brokers/{to}/{}", order.word())).body(Vec::new());
        let answer = send(self.access.as_deref(), address, order).await;
        known(answer.and_then(|answer| parse(&answer)))
    }

    async fn duty(&self, address: &str, of: usize) -> Result<Option<BrokerDuty>, kube::Error> {
        known(self.ask(address, &format!("/v1/brokers/{of}")).await)
    }

    async fn recovery(
        &self,
        address: &str,
        of: usize,
    ) -> Result<Option<BrokerRecovery>, kube::Error> {
        known(
            self.ask(address, &format!("/v1/brokers/{of}/recovery"))
                .await,
        )
    }

    async fn readiness(&self, address: &str) -> Result<String, kube::Error> {
        let question = Request::get("/readyz").body(Vec::new());
        match send(self.access.as_deref(), address, question).await {
            Ok(text) => Ok(text.trim().to_owned()),
            Err(kube::Error::Api(status)) if status.code == 503 => Ok(status.message),
            Err(error) => Err(error),
        }
    }

    async fn bootstrap(&self, address: &str, quorum: &Quorum) -> Result<(), kube::Error> {
        let body = serde_json::to_vec(quorum).map_err(kube::Error::SerdeError)?;
        let order = Request::post(BOOTSTRAP).body(body);
        send(self.access.as_deref(), address, order)
            .await
            .map(|_| ())
    }

    async fn read(&self, bootstrap: &str, topics: &[String]) -> Result<Existing, Error> {
        topics::read(&self.admin(bootstrap)?, topics).await
    }

    async fn carry_out(
        &self,
        bootstrap: &str,
        steps: BTreeMap<String, TopicStep>,
    ) -> Result<BTreeMap<String, Error>, Error> {
        Ok(topics::carry_out(&self.admin(bootstrap)?, steps).await)
    }

    async fn delete(
        &self,
        bootstrap: &str,
        topics: Vec<Uuid>,
    ) -> Result<BTreeMap<Uuid, String>, Error> {
        let outcomes = self.admin(bootstrap)?.delete_topics_by_id(&topics).await?;
        Ok(refusals(outcomes))
    }

    async fn sizes(&self, bootstrap: &str) -> Result<BTreeMap<TopicPartition, u64>, Error> {
        let admin = self.admin(bootstrap)?;
        let brokers: Vec<i32> = admin
            .describe_cluster()
            .await?
            .brokers
            .into_keys()
            .collect();
        let answers = admin.describe_log_dirs(&brokers).await.into_values();
        let mut sizes = BTreeMap::new();
        for (partition, replica) in answers.flatten().flatten().flat_map(|it| it.replicas) {
            // A copy that is being made is smaller than the others.
            let size: &mut u64 = sizes.entry(partition).or_default();
            *size = (*size).max(u64::try_from(replica.bytes).unwrap_or(0));
        }
        Ok(sizes)
    }

    async fn move_partitions(
        &self,
        bootstrap: &str,
        targets: BTreeMap<TopicPartition, Vec<i32>>,
    ) -> Result<BTreeMap<TopicPartition, String>, Error> {
        let targets = targets
            .into_iter()
            .map(|(at, brokers)| (at, Reassignment::To(brokers)));
        let outcomes = self
            .admin(bootstrap)?
            .alter_reassignments(&targets.collect())
            .await;
        Ok(refusals(outcomes))
    }

    async fn throttle(&self, bootstrap: &str, rate: Option<u64>) -> Result<(), Error> {
        dynamic_configs::throttle(&self.admin(bootstrap)?, rate).await
    }

    async fn elect(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        elect(&self.admin(bootstrap)?, Election::Preferred, &partitions).await
    }

    async fn elect_unclean(
        &self,
        bootstrap: &str,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), Error> {
        elect(&self.admin(bootstrap)?, Election::Unclean, &partitions).await
    }

    async fn defaults(&self, bootstrap: &str) -> Result<BTreeMap<String, String>, Error> {
        dynamic_configs::defaults(&self.admin(bootstrap)?).await
    }

    async fn set_defaults(
        &self,
        bootstrap: &str,
        changes: BTreeMap<String, Option<String>>,
    ) -> Result<(), Error> {
        let admin = self.admin(bootstrap)?;
        dynamic_configs::alter(&admin, vec![ConfigResource::BrokerDefaults], changes).await
    }

    async fn own_config(
        &self,
        bootstrap: &str,
        broker: usize,
    ) -> Result<BTreeMap<String, Option<String>>, Error> {
        let resource = ConfigResource::Broker(broker as i32);
        let admin = self.admin(bootstrap)?;
        dynamic_configs::read(&admin, resource, ConfigSource::DynamicBroker).await
    }

    async fn set_own_config(
        &self,
        bootstrap: &str,
        broker: usize,
        changes: BTreeMap<String, Option<String>>,
    ) -> Result<(), Error> {
        let resource = ConfigResource::Broker(broker as i32);
        dynamic_configs::alter(&self.admin(bootstrap)?, vec![resource], changes).await
    }

    async fn newer_features(&self, bootstrap: &str) -> Result<BTreeMap<String, i16>, Error> {
        let features = self.admin(bootstrap)?.describe_features().await?.features;
        let newer = features
            .into_iter()
            .filter(|(_, it)| it.finalized < it.supported_max);
        Ok(newer.map(|(name, it)| (name, it.supported_max)).collect())
    }

    async fn replication_factor(
        &self,
        bootstrap: &str,
        topic: &str,
    ) -> Result<Option<usize>, Error> {
        let admin = self.admin(bootstrap)?;
        let described = admin.describe_topics(&[topic.to_owned()]).await?;
        let topics = described.into_iter().filter_map(|(_, it)| it.ok());
        let partitions = topics.flat_map(|it| it.partitions.into_values());
        Ok(partitions.map(|it| it.replicas.len()).min())
    }

    async fn finalize(&self, bootstrap: &str, levels: &BTreeMap<String, i16>) -> Result<(), Error> {
        let admin = self.admin(bootstrap)?;
        admin
            .update_features(LevelChange::Upgrade, levels, false)
            .await
    }

    async fn unregister(&self, bootstrap: &str, broker: usize) -> Result<(), Error> {
        self.admin(bootstrap)?
            .unregister_broker(broker as i32)
            .await
    }

    async fn voters(&self, bootstrap: &str) -> Result<Vec<Voter>, Error> {
        let quorum = self.admin(bootstrap)?.describe_quorum().await?;
        let voter = |replica: QuorumReplica| Voter {
            id: replica.node_id,
            directory_id: replica.directory_id,
        };
        Ok(quorum.voters.into_iter().map(voter).collect())
    }

    async fn add_voter(
        &self,
        bootstrap: &str,
        voter: Voter,
        address: Address,
    ) -> Result<(), Error> {
        let listeners = [("CONTROLLER".to_owned(), address)];
        let admin = self.admin(bootstrap)?;
        admin
            .add_raft_voter(voter.id, voter.directory_id, &listeners)
            .await
    }

    async fn remove_voter(&self, bootstrap: &str, voter: Voter) -> Result<(), Error> {
        let admin = self.admin(bootstrap)?;
        admin.remove_raft_voter(voter.id, voter.directory_id).await
    }
}

async fn elect(
    admin: &Admin,
    election: Election,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<(), Error> {
    let outcomes = admin.elect_leaders(election, partitions).await;
    // The controller's automatic election may have been faster.
    let mut errors = outcomes.into_values().filter_map(Result::err);
    let error = errors.find(|it| it.code() != Some(ErrorCode::ElectionNotNeeded));
    error.map_or(Ok(()), Err)
}

/// The error messages of the failed items.
fn refusals<K: Ord>(
    outcomes: impl IntoIterator<Item = (K, Result<(), Error>)>,
) -> BTreeMap<K, String> {
    let refusal = |(what, outcome): (K, Result<(), Error>)| {
        let error = outcome.err()?;
        Some((what, error.to_string()))
    };
    outcomes.into_iter().filter_map(refusal).collect()
}
