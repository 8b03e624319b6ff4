//! `MetadataImage`: the state that all committed records make, as one immutable value.
//!
//! To clone an image is cheap, because two images share everything that did not change: a change of
//! one partition copies the entry of its topic, not the cluster. Readers hold an
//! `Arc<MetadataImage>`, and never see half of a change.
//!
//! Invariants: every topic is found by name and by id, and both ways lead to the same entry; a
//! topic's partitions are numbered 0..n without holes; every config belongs to a resource that
//! exists or to a broker id that may register later.
//!
//! `decide` decides the changes, and `records` encodes the records.

mod acls;
mod apply;
mod brokers;
mod configs;
mod mirrors;
mod quotas;
mod recovery;
mod scram;
mod tier;
mod topics;

use std::sync::Arc;

use imbl::OrdMap;
use odradek_protocol::BrokerId;
use uuid::Uuid;

use crate::records::ControllerRecord;

pub use acls::{AccessRule, AclsImage, ResourcePattern};
pub use apply::{ApplyError, EntryId};
pub(crate) use apply::{access_rule_record, config_record, partition_record, registration_record};
pub use brokers::{BrokerImage, Endpoint};
pub use configs::{ConfigMap, ConfigResource, ConfigsImage, ResourceKind};
pub use mirrors::MirrorsImage;
pub use quotas::{ClientQuota, EntityError, EntityName, QuotaEntity, QuotasImage};
pub use recovery::Recovery;
pub use scram::{ScramCredential, ScramImage};
pub use tier::{Phase, TierImage};
pub use topics::{Move, PartitionImage, TopicImage, TopicsImage};

/// A consistent view of the whole cluster's metadata, as of one log position.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct MetadataImage {
    /// The index of the last entry of the metadata log that this image contains. It is 0 for the
    /// empty image, because entry 0 never has records.
    pub applied_index: u64,
    /// Epoch of the controller that wrote that entry; Kafka's controller epoch.
    pub applied_epoch: u64,
    /// The cluster's id, 22 characters of URL-safe base64; absent only before the first start.
    pub cluster_id: Option<Arc<str>>,
    /// Drawn when the cluster is created. It tells two clusters apart that were given the same
    /// cluster id. Nil is the id of each cluster whose first controller drew none.
    pub history_id: uuid::Uuid,
    /// Finalized feature levels by feature name (KIP-584), such as `metadata.version`.
    pub features: OrdMap<Arc<str>, i16>,
    /// Registered brokers by id.
    pub brokers: OrdMap<BrokerId, Arc<BrokerImage>>,
    /// Registered controller-only nodes. No broker has one of their ids.
    pub controllers: OrdMap<BrokerId, Arc<ControllerRecord>>,
    /// Topics and their partitions.
    pub topics: TopicsImage,
    /// Explicitly set configs; defaults are not here.
    pub configs: ConfigsImage,
    /// The first producer id that no broker was given yet.
    pub next_producer_id: i64,
    /// The SCRAM credentials of users.
    pub scram: ScramImage,
    /// The ACLs.
    pub acls: AclsImage,
    /// The limits of users, client ids and addresses.
    pub quotas: QuotasImage,
    /// The objects in the bucket.
    pub tier: TierImage,
    /// The copies of other clusters' topics.
    pub mirrors: MirrorsImage,
}

impl MetadataImage {
    /// Whether that broker is registered, unfenced, and not about to stop.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.brokers
            .get(&id)
            .is_some_and(|broker| broker.is_active())
    }

    /// Whether that node is an active broker, or an unfenced controller-only node.
    pub fn is_running(&self, id: BrokerId) -> bool {
        self.is_active(id) || self.controllers.get(&id).is_some_and(|it| !it.fenced)
    }

    /// Whether a broker or a controller-only node has that id.
    pub fn is_registered(&self, id: BrokerId) -> bool {
        self.brokers.contains_key(&id) || self.controllers.contains_key(&id)
    }

    /// The topic of that name.
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.by_name(name)
    }

    /// The topic with that id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topics.by_id(id)
    }
}
