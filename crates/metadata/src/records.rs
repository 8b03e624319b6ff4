//! Metadata records and their bytes.
//!
//! One entry of the metadata log carries one batch of records, which take effect together or not
//! at all.
//! ```text
//!  batch:   format (1 byte) = 1, then records to the end
//!  record:  length (varint) of what follows
//!           type (varint), version (varint), fields in Kafka's flexible form, tagged fields
//! ```
//! The numbers of types and tags never change their meaning, because they are on disks. A reader
//! refuses a type or version that it does not know: if it skipped the record, two brokers would
//! disagree. So a new type or version needs a new level of `metadata.version`, see
//! [`features`](crate::features). A reader skips unknown tagged fields, so additions that older
//! readers may ignore become tagged fields.

use bytes::Bytes;
use odradek_protocol::{
    DecodeError, Decoder, Encoder, Format, Wire, message,
    messages::{alter_partition::LogSummary, describe_client_quotas::EntityData},
    primitives::Float64,
};
use thiserror::Error;
use uuid::Uuid;

use crate::{
    log_start::LogStart,
    loss::Loss,
    mirror::{MirrorLedgerRecord, MirrorPartitionRecord, MirrorRecord, MirrorTopicRecord},
    tier_records::{BucketRecord, Pointer, TailRecord},
};

const BATCH_FORMAT: u8 = 1;

message! {
    /// The id of the cluster. This is the first record, and it is written once.
    pub struct ClusterIdRecord {
        /// 22 characters of URL-safe base64.
        pub cluster_id: String;
        /// See [`MetadataImage::history_id`](crate::MetadataImage::history_id).
        pub history_id: Uuid, tag 0 in 0..;
    }

    /// A feature was finalized at a level (KIP-584).
    pub struct FeatureLevelRecord {
        /// The feature, such as `metadata.version`.
        pub name: String;
        /// The level; 0 removes the feature.
        pub level: i16;
    }

    /// A broker started, was fenced or unfenced, or is about to stop.
    pub struct RegisterBrokerRecord {
        /// `node.id`.
        pub broker_id: i32;
        /// Random, and new at each start of the process.
        pub incarnation_id: Uuid;
        /// One for each listener.
        pub endpoints: Vec<BrokerEndpoint>;
        /// Ids of its log directories (KIP-858).
        pub directories: Vec<Uuid>;
        /// `broker.rack`.
        pub rack: Option<String>;
        /// Whether the broker is fenced.
        pub fenced: bool;
        /// The broker epoch, if the broker has one already; -1 stands for the index of the entry
        /// with this record.
        pub broker_epoch: i64 = -1;
        /// Whether it is about to stop and has given up its partitions.
        pub in_controlled_shutdown: bool, tag 0 in 0..;
        /// The features that the broker knows. Records of earlier versions lack them.
        pub features: Vec<BrokerFeature>, tag 1 in 0..;
    }

    /// The levels of one feature that a broker can work with.
    pub struct BrokerFeature {
        /// The feature, such as `metadata.version`.
        pub name: String;
        /// The lowest level.
        pub min_level: i16;
        /// The highest level.
        pub max_level: i16;
    }

    /// A controller-only node started, was fenced, or has left the metadata quorum.
    pub struct ControllerRecord {
        /// `node.id`.
        pub node_id: i32;
        /// Random, and new at each start of the process.
        pub incarnation_id: Uuid;
        /// With the node id, it names a member of the quorum.
        pub directory_id: Uuid;
        /// The features that the controller knows.
        pub features: Vec<BrokerFeature>;
        /// Whether it has stopped, or does not answer the leader. It keeps its vote.
        pub fenced: bool;
        /// Whether the registration is removed.
        pub is_removed: bool;
    }

    /// A broker was unregistered.
    pub struct UnregisterBrokerRecord {
        /// `node.id`.
        pub broker_id: i32;
        /// The epoch of its last registration.
        pub broker_epoch: i64;
    }

    /// The address of one listener of a broker.
    pub struct BrokerEndpoint {
        /// Listener name, such as `PLAINTEXT`.
        pub listener: String;
        /// Name or address as advertised.
        pub host: String;
        /// TCP port.
        pub port: u16;
        /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
        pub security_protocol: i16;
    }

    /// A topic was created. Its partitions follow in the same batch.
    pub struct TopicRecord {
        /// Its name.
        pub name: String;
        /// Its id.
        pub topic_id: Uuid;
    }

    /// The whole state of one partition, new or changed.
    pub struct PartitionRecord {
        /// The topic it belongs to.
        pub topic_id: Uuid;
        /// Its number.
        pub partition: i32;
        /// Assigned brokers, preferred leader first.
        pub replicas: Vec<i32>;
        /// Log directory of each replica; all zeros where the broker chooses.
        pub directories: Vec<Uuid>;
        /// The replicas in sync.
        pub isr: Vec<i32>;
        /// The leader, or -1.
        pub leader: i32;
        /// Counts changes of leader.
        pub leader_epoch: i32;
        /// Counts changes of this state.
        pub partition_epoch: i32;
        /// Replicas that left the in-sync set and still have every committed record (KIP-966).
        pub elr: Vec<i32>, tag 0 in 0..;
        /// The last leader, while there is no leader; otherwise -1.
        pub last_known_leader: i32 = -1, tag 1 in 0..;
        /// Whether the leader may lack committed records and has not reported since (KIP-704).
        pub is_recovering: bool, tag 2 in 0..;
        /// While the partition moves: the replicas that it had before. Otherwise empty.
        pub moving_from: Vec<i32>, tag 3 in 0..;
        /// While the partition moves: the replicas that it is going to have. Otherwise empty.
        pub moving_to: Vec<i32>, tag 4 in 0..;
        /// From level 27 on: replicas that were complete, and may have lost their last records.
        pub last_known_elr: Vec<i32>, tag 5 in 0..;
        /// From level 27 on: replicas that may have committed records which the leader lacks.
        pub unverified: Vec<i32>, tag 6 in 0..;
        /// From level 27 on: replicas that an unclean election allows to drop committed records.
        pub overruled: Vec<i32>, tag 7 in 0..;
        /// From level 27 on: the logs that replicas have reported, while there is no leader.
        pub logs: Vec<ReplicaLog>, tag 8 in 0..;
        /// From level 31 on: the committed records that are lost or may be, the oldest loss first.
        pub losses: Vec<Loss>, tag 9 in 0..;
        /// From level 32 on: the records that a leader has deleted.
        pub log_start: LogStart, tag 10 in 0..;
    }

    /// The log of one replica, as its broker has reported it.
    pub struct ReplicaLog {
        /// `node.id`.
        pub broker_id: i32;
        /// The registration in which the broker sent the report.
        pub broker_epoch: i64;
        /// The report.
        pub log: LogSummary;
        /// From level 31 on: the replica synced each record before it acknowledged it.
        pub is_synced: bool, tag 0 in 0..;
        /// From level 31 on: the highest high watermark in this report and in those that it has
        /// replaced. It may be above the log end.
        pub committed_end: i64, tag 1 in 0..;
    }

    /// A topic was deleted, with its partitions and configs.
    pub struct RemoveTopicRecord {
        /// Its id.
        pub topic_id: Uuid;
    }

    /// A config was set or removed.
    pub struct ConfigRecord {
        /// Kafka's number: 2 topic, 4 broker.
        pub resource_type: i8;
        /// Topic name or broker id.
        pub resource_name: String;
        /// The key.
        pub key: String;
        /// The value; null removes the key.
        pub value: Option<String>;
    }

    /// Producer ids below `next` were given to brokers.
    pub struct ProducerIdsRecord {
        /// The first one not given yet.
        pub next: i64;
    }

    /// A user's SCRAM credential was set.
    pub struct ScramCredentialRecord {
        /// The user's name.
        pub user: String;
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8;
        /// Makes the hashes of equal passwords differ.
        pub salt: Bytes;
        /// Checks the client's proof.
        pub stored_key: Bytes;
        /// Makes the server's proof.
        pub server_key: Bytes;
        /// The number of hash iterations.
        pub iterations: i32;
    }

    /// A user's SCRAM credential for one mechanism was removed.
    pub struct RemoveScramCredentialRecord {
        /// The user's name.
        pub user: String;
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8;
    }

    /// The secret for making fake responses to unknown users. It is written once.
    pub struct ScramDecoyKeyRecord {
        /// The secret.
        pub key: Bytes;
    }

    /// An access rule was added or removed. The numbers are Kafka's.
    pub struct AccessRuleRecord {
        /// The type of resource, such as 2 for a topic.
        pub resource_type: i8;
        /// The resource's name, or a prefix of names.
        pub resource_name: String;
        /// 3 for a literal name, 4 for a prefix.
        pub pattern_type: i8;
        /// The principal, such as `User:alice`.
        pub principal: String;
        /// The client's host. `*` matches all hosts.
        pub host: String;
        /// The operation.
        pub operation: i8;
        /// Whether it is denied (2) or allowed (3).
        pub permission: i8;
        /// Whether the rule with these fields is removed.
        pub is_removed: bool;
    }

    /// A quota was set or removed.
    pub struct ClientQuotaRecord {
        /// The parts of the entity that has the quota.
        pub entity: Vec<EntityData>;
        /// The configuration key, such as `producer_byte_rate`.
        pub key: String;
        /// The limit, in the unit of the key.
        pub value: Float64;
        /// Whether the quota is removed.
        pub is_removed: bool;
    }
}

/// Why a batch of records cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The batch has an unknown format.
    #[error("metadata batch format {0} is unknown, this program knows {BATCH_FORMAT}")]
    UnknownFormat(u8),
    /// No record type has that number.
    #[error("metadata record type {0} is unknown: written by a later version")]
    UnknownType(u32),
    /// The version of the record is unknown.
    #[error("version {version} of {name} is unknown: written by a later version")]
    UnknownVersion {
        /// The type.
        name: &'static str,
        /// Its version.
        version: u32,
    },
    /// The bytes do not match the record type.
    #[error("read a metadata record")]
    Malformed(#[from] DecodeError),
    /// No resource has that number.
    #[error("config resource type {0} is unknown")]
    UnknownResource(i8),
    /// The key or the entity of a quota is not valid.
    #[error("quota {0} or its entity is unknown")]
    UnknownQuota(String),
}

/// The format of every record body so far.
const FORMAT: Format = Format {
    version: 0,
    flexible: true,
};

macro_rules! record_types {
    ($(
        $number:literal $name:ident($body:ident) version $version:literal
        $(, since $level:literal)?;
    )*) => {
        /// One record of the metadata log.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Record {
            $( #[doc = concat!("See [`", stringify!($body), "`].")] $name($body), )*
        }

        $( impl From<$body> for Record {
            fn from(body: $body) -> Self {
                Self::$name(body)
            }
        } )*

        impl Record {
            /// Whether brokers at this level of `metadata.version` can read the record.
            pub fn is_known_at(&self, level: i16) -> bool {
                match self {
                    $( Self::$name(_) => {
                        let first: Option<i16> = record_types!(@first $($level)?);
                        first.is_none_or(|first| first <= level)
                    } )*
                }
            }

            fn encode(&self, encoder: &mut Encoder) {
                let (number, version, encoded) = match self {
                    $( Self::$name(body) => {
                        let mut encoder = Encoder::new();
                        body.encode(&mut encoder, FORMAT).expect("decisions bound every field");
                        ($number, $version, encoder)
                    } )*
                };
                let mut head = Encoder::new();
                head.write_unsigned_varint(number);
                head.write_unsigned_varint(version);
                let length = head.total_len() + encoded.total_len();
                encoder.write_unsigned_varint(length.try_into().expect("a record is small"));
                encoder.write_slice(head.buffer());
                encoder.write_slice(encoded.buffer());
            }

            fn decode(bytes: &Bytes) -> Result<Self, RecordError> {
                let mut decoder = Decoder::new(bytes);
                let number = decoder.read_unsigned_varint()?;
                let version = decoder.read_unsigned_varint()?;
                let record = match (number, version) {
                    $( ($number, $version) => Self::$name(Wire::decode(&mut decoder, FORMAT)?), )*
                    $( ($number, _) => {
                        let name = stringify!($name);
                        return Err(RecordError::UnknownVersion { name, version });
                    } )*
                    _ => return Err(RecordError::UnknownType(number)),
                };
                decoder.expect_end()?;
                Ok(record)
            }
        }

        #[cfg(test)]
        pub(crate) mod sample {
            use odradek_protocol::primitives::{Sample as _, SampleSource};

            use super::*;

            /// One record of each type with random fields.
            pub(crate) fn each(source: &mut SampleSource) -> Vec<Record> {
                vec![ $( $body::sample(source, FORMAT).into(), )* ]
            }
        }
    };
    (@first) => { None };
    (@first $level:literal) => { Some($level) };
}

record_types! {
    1 ClusterId(ClusterIdRecord) version 0;
    2 FeatureLevel(FeatureLevelRecord) version 0;
    3 RegisterBroker(RegisterBrokerRecord) version 0;
    4 Topic(TopicRecord) version 0;
    5 Partition(PartitionRecord) version 0;
    6 RemoveTopic(RemoveTopicRecord) version 0;
    7 Config(ConfigRecord) version 0;
    8 ProducerIds(ProducerIdsRecord) version 0;
    9 UnregisterBroker(UnregisterBrokerRecord) version 0, since 25;
    10 ScramCredential(ScramCredentialRecord) version 0, since 26;
    11 RemoveScramCredential(RemoveScramCredentialRecord) version 0, since 26;
    12 ScramDecoyKey(ScramDecoyKeyRecord) version 0, since 26;
    13 AccessRule(AccessRuleRecord) version 0, since 26;
    14 ClientQuota(ClientQuotaRecord) version 0, since 26;
    15 Bucket(BucketRecord) version 0, since 29;
    16 Pointer(Pointer) version 0, since 29;
    17 Tail(TailRecord) version 0, since 29;
    18 Controller(ControllerRecord) version 0, since 30;
    19 Mirror(MirrorRecord) version 0, since 30;
    20 MirrorTopic(MirrorTopicRecord) version 0, since 30;
    21 MirrorPartition(MirrorPartitionRecord) version 0, since 30;
    22 MirrorLedger(MirrorLedgerRecord) version 0, since 30;
}

/// The bytes of a batch.
pub fn encode_batch<'a>(records: impl IntoIterator<Item = &'a Record>) -> Bytes {
    let mut encoder = Encoder::new();
    encoder.write_slice(&[BATCH_FORMAT]);
    for record in records {
        record.encode(&mut encoder);
    }
    encoder.into_parts().0.into()
}

/// Decodes a batch that [`encode_batch`] wrote.
pub fn decode_batch(bytes: &Bytes) -> Result<Vec<Record>, RecordError> {
    let mut decoder = Decoder::new(bytes);
    let [format] = decoder.read_array()?;
    if format != BATCH_FORMAT {
        return Err(RecordError::UnknownFormat(format));
    }
    let mut records = Vec::new();
    while decoder.remaining() > 0 {
        let length = decoder.read_unsigned_varint()? as usize;
        records.push(Record::decode(&decoder.read_bytes(length)?)?);
    }
    Ok(records)
}

#[cfg(test)]
#[path = "records_tests.rs"]
mod tests;
