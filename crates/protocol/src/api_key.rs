//! The APIs of this codec: their keys, their versions, and their first flexible version.
//!
//! The table lists the versions that can be decoded and encoded. A broker decides which of them it
//! *advertises*, and must serve every API in its ApiVersions response. APIs marked `between
//! brokers` are never advertised to clients.

use crate::primitives::{Format, VersionRange};

/// The lowest Produce version to advertise, although nothing below 3 is accepted.
///
/// If Produce starts at version 3, older librdkafka assumes that the broker has no gzip, snappy or
/// lz4, and does not compress (KAFKA-18659). So Kafka advertises from 0, and we do the same.
pub const PRODUCE_ADVERTISED_VERSION_MIN: i16 = 0;

macro_rules! api_keys {
    ($(
        $(#[$meta:meta])*
        $name:ident = $key:literal,
        versions $min:literal..=$max:literal $(, flexible $flexible:literal..)?
        $(, between $brokers:ident)?;
    )*) => {
        /// The number in a request header that identifies the API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i16)]
        pub enum ApiKey {
            $( $(#[$meta])* $name = $key, )*
        }

        impl ApiKey {
            /// All APIs in the order of their numbers.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The versions that this codec reads and writes.
            pub const fn supported(self) -> VersionRange {
                match self {
                    $( Self::$name => VersionRange { min: $min, max: $max }, )*
                }
            }

            /// The first version with compact lengths and tagged fields (KIP-482).
            pub const fn first_flexible_version(self) -> Option<i16> {
                match self {
                    $( Self::$name => api_keys!(@flexible $($flexible)?), )*
                }
            }

            /// Whether this API is used only between the brokers of one cluster. Such an API is
            /// never advertised to clients.
            pub const fn is_between_brokers(self) -> bool {
                match self {
                    $( Self::$name => api_keys!(@between $($brokers)?), )*
                }
            }

            /// The API's name as Kafka spells it.
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$name => stringify!($name), )*
                }
            }
        }

        impl TryFrom<i16> for ApiKey {
            type Error = UnknownApiKey;

            fn try_from(key: i16) -> Result<Self, UnknownApiKey> {
                match key {
                    $( $key => Ok(Self::$name), )*
                    _ => Err(UnknownApiKey(key)),
                }
            }
        }
    };
    (@flexible) => { None };
    (@flexible $flexible:literal) => { Some($flexible) };
    (@between) => { false };
    (@between brokers) => { true };
}

api_keys! {
    /// Appends record sets to partitions.
    Produce = 0, versions 3..=13, flexible 9..;
    /// Reads record sets from partitions.
    Fetch = 1, versions 4..=18, flexible 12..;
    /// Finds offsets by timestamp, and the first and last offset of a partition.
    ListOffsets = 2, versions 1..=11, flexible 6..;
    /// Brokers, topics, partitions and their leaders.
    Metadata = 3, versions 0..=13, flexible 9..;
    /// Commits a group's offsets.
    OffsetCommit = 8, versions 2..=10, flexible 8..;
    /// Reads a group's committed offsets.
    OffsetFetch = 9, versions 1..=10, flexible 6..;
    /// Finds the coordinator of a group or a transactional id.
    FindCoordinator = 10, versions 0..=6, flexible 3..;
    /// Joins a group and waits for the next generation.
    JoinGroup = 11, versions 0..=9, flexible 6..;
    /// Says that a group member is alive.
    Heartbeat = 12, versions 0..=4, flexible 4..;
    /// Leaves a group.
    LeaveGroup = 13, versions 0..=5, flexible 4..;
    /// Hands out, or waits for, the assignment of a generation.
    SyncGroup = 14, versions 0..=5, flexible 4..;
    /// State and members of groups.
    DescribeGroups = 15, versions 0..=6, flexible 5..;
    /// The groups a broker coordinates.
    ListGroups = 16, versions 0..=5, flexible 3..;
    /// Chooses the SASL mechanism of a login.
    SaslHandshake = 17, versions 0..=1;
    /// Lists the APIs and versions that the broker serves.
    ApiVersions = 18, versions 0..=5, flexible 3..;
    /// Creates topics.
    CreateTopics = 19, versions 2..=7, flexible 5..;
    /// Deletes topics.
    DeleteTopics = 20, versions 1..=6, flexible 4..;
    /// Deletes the records of partitions below an offset.
    DeleteRecords = 21, versions 0..=2, flexible 2..;
    /// Gives a producer its id and epoch.
    InitProducerId = 22, versions 0..=5, flexible 2..;
    /// Finds the end offset of a leader epoch, to detect log truncation.
    OffsetForLeaderEpoch = 23, versions 2..=4, flexible 4..;
    /// Adds partitions to a transaction.
    AddPartitionsToTxn = 24, versions 0..=5, flexible 3..;
    /// Adds a group's offsets to a transaction.
    AddOffsetsToTxn = 25, versions 0..=4, flexible 3..;
    /// Commits or aborts a transaction.
    EndTxn = 26, versions 0..=5, flexible 3..;
    /// Writes the commit or abort markers of transactions to partitions.
    WriteTxnMarkers = 27, versions 1..=2, flexible 1..;
    /// Commits offsets that take effect when their transaction commits.
    TxnOffsetCommit = 28, versions 0..=6, flexible 3..;
    /// Access control entries that match a filter.
    DescribeAcls = 29, versions 1..=3, flexible 2..;
    /// Adds access control entries.
    CreateAcls = 30, versions 1..=3, flexible 2..;
    /// Removes access control entries.
    DeleteAcls = 31, versions 1..=3, flexible 2..;
    /// Effective configuration of topics and brokers.
    DescribeConfigs = 32, versions 1..=4, flexible 4..;
    /// Replaces the configuration of topics and brokers.
    AlterConfigs = 33, versions 0..=2, flexible 2..;
    /// Moves replicas between the log directories of one broker.
    AlterReplicaLogDirs = 34, versions 1..=2, flexible 2..;
    /// Log directories, their space, and the partitions in them.
    DescribeLogDirs = 35, versions 1..=5, flexible 2..;
    /// One message of a login.
    SaslAuthenticate = 36, versions 0..=2, flexible 2..;
    /// Adds partitions to topics.
    CreatePartitions = 37, versions 0..=3, flexible 2..;
    /// Deletes empty groups.
    DeleteGroups = 42, versions 0..=3, flexible 2..;
    /// Elects leaders for partitions.
    ElectLeaders = 43, versions 0..=2, flexible 2..;
    /// Changes single keys of the configuration of topics and brokers.
    IncrementalAlterConfigs = 44, versions 0..=1, flexible 1..;
    /// Moves partitions to other brokers.
    AlterPartitionReassignments = 45, versions 0..=1, flexible 0..;
    /// Lists the partitions that are moving.
    ListPartitionReassignments = 46, versions 0..=0, flexible 0..;
    /// Deletes single committed offsets of a group.
    OffsetDelete = 47, versions 0..=0;
    /// The limits of users, client ids and addresses.
    DescribeClientQuotas = 48, versions 0..=1, flexible 1..;
    /// Sets and removes the limits of users, client ids and addresses.
    AlterClientQuotas = 49, versions 0..=1, flexible 1..;
    /// Lists the users that have SCRAM credentials.
    DescribeUserScramCredentials = 50, versions 0..=0, flexible 0..;
    /// Sets and removes the SCRAM credentials of users.
    AlterUserScramCredentials = 51, versions 0..=0, flexible 0..;
    /// The voters of the metadata log, and their replication progress.
    DescribeQuorum = 55, versions 0..=2, flexible 0..;
    /// Changes the in-sync replicas of partitions.
    AlterPartition = 56, versions 2..=3, flexible 0.., between brokers;
    /// Changes the levels of features that the cluster has agreed on.
    UpdateFeatures = 57, versions 0..=2, flexible 0..;
    /// Passes a client's request on to the active controller.
    Envelope = 58, versions 0..=0, flexible 0.., between brokers;
    /// The brokers of the cluster, its controller and id.
    DescribeCluster = 60, versions 0..=2, flexible 0..;
    /// The producer state of partitions.
    DescribeProducers = 61, versions 0..=0, flexible 0..;
    /// Adds a broker that has started to the cluster.
    BrokerRegistration = 62, versions 4..=4, flexible 0.., between brokers;
    /// Says that a broker is alive.
    BrokerHeartbeat = 63, versions 1..=1, flexible 0.., between brokers;
    /// Removes a broker from the cluster permanently.
    UnregisterBroker = 64, versions 0..=0, flexible 0..;
    /// The coordinator's state of transactional ids.
    DescribeTransactions = 65, versions 0..=0, flexible 0..;
    /// The transactions a broker coordinates.
    ListTransactions = 66, versions 0..=2, flexible 0..;
    /// Gives a broker producer ids to hand out.
    AllocateProducerIds = 67, versions 0..=0, flexible 0.., between brokers;
    /// Joins, stays in or leaves a consumer group, and gets the assignment.
    ConsumerGroupHeartbeat = 68, versions 0..=1, flexible 0..;
    /// State and members of groups in which the coordinator assigns the partitions.
    ConsumerGroupDescribe = 69, versions 0..=1, flexible 0..;
    /// Lists the resources that have a configuration.
    ListConfigResources = 74, versions 0..=1, flexible 0..;
    /// Topics and their partitions, in pages.
    DescribeTopicPartitions = 75, versions 0..=0, flexible 0..;
    /// Joins, stays in or leaves a share group, and gets the assignment.
    ShareGroupHeartbeat = 76, versions 1..=1, flexible 0..;
    /// State and members of share groups.
    ShareGroupDescribe = 77, versions 1..=1, flexible 0..;
    /// Acknowledges and acquires records for a member of a share group.
    ShareFetch = 78, versions 1..=2, flexible 0..;
    /// Accepts, releases, rejects or renews acquired records.
    ShareAcknowledge = 79, versions 1..=2, flexible 0..;
    /// Adds a voter to the metadata quorum.
    AddRaftVoter = 80, versions 0..=1, flexible 0..;
    /// Removes a voter from the metadata quorum.
    RemoveRaftVoter = 81, versions 0..=0, flexible 0..;
    /// Creates or resets the stored state of share partitions.
    InitializeShareGroupState = 83, versions 0..=0, flexible 0..;
    /// Reads the stored state of share partitions for their leader.
    ReadShareGroupState = 84, versions 0..=0, flexible 0..;
    /// Stores changes to the state of share partitions.
    WriteShareGroupState = 85, versions 0..=1, flexible 0..;
    /// Deletes the stored state of share partitions.
    DeleteShareGroupState = 86, versions 0..=0, flexible 0..;
    /// Reads the stored start offsets of share partitions.
    ReadShareGroupStateSummary = 87, versions 0..=1, flexible 0..;
    /// The start offsets and the lag of share groups.
    DescribeShareGroupOffsets = 90, versions 0..=1, flexible 0..;
    /// Sets the start offsets of an empty share group.
    AlterShareGroupOffsets = 91, versions 0..=0, flexible 0..;
    /// Makes an empty share group forget topics.
    DeleteShareGroupOffsets = 92, versions 0..=0, flexible 0..;
    /// Removes the registration of a controller.
    UnregisterController = 94, versions 0..=0, flexible 0..;

    // Our own APIs. Their keys are stable, and start at 20001, far from Kafka's keys.
    /// Identifies two brokers to each other.
    PeerHello = 20001, versions 0..=0, flexible 0.., between brokers;
    /// A message between the voters of the metadata log.
    QuorumMessage = 20002, versions 0..=0, flexible 0.., between brokers;
    /// Reads the committed metadata log.
    MetadataLog = 20003, versions 0..=0, flexible 0.., between brokers;
    /// Reads a document of another broker, for the web console.
    BrokerDocument = 20004, versions 0..=0, flexible 0.., between brokers;
    /// Reports the records that are in the bucket.
    AlterTier = 20005, versions 0..=0, flexible 0.., between brokers;
}

/// An API key that this codec does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown API key {0}")]
pub struct UnknownApiKey(pub i16);

impl ApiKey {
    /// The number on the wire.
    pub const fn number(self) -> i16 {
        self as i16
    }

    /// The version of the request header that precedes a request of this API and version.
    ///
    /// It is also defined for unsupported versions, because the broker must read the header to
    /// respond.
    pub const fn request_header_version(self, api_version: i16) -> i16 {
        if self.is_flexible(api_version) { 2 } else { 1 }
    }

    /// The version of the response header that precedes a response of this API and version.
    ///
    /// For ApiVersions it is always 0: a client that used a version that the broker does not know
    /// must be able to read the response (KIP-511).
    pub const fn response_header_version(self, api_version: i16) -> i16 {
        match self {
            Self::ApiVersions => 0,
            _ if self.is_flexible(api_version) => 1,
            _ => 0,
        }
    }

    /// The encoding of requests and responses in `version`.
    pub const fn format(self, version: i16) -> Format {
        let flexible = self.is_flexible(version);
        Format { version, flexible }
    }

    /// Whether `api_version` uses compact lengths and tagged fields.
    pub const fn is_flexible(self, api_version: i16) -> bool {
        match self.first_flexible_version() {
            Some(first) => first <= api_version,
            None => false,
        }
    }
}

impl std::fmt::Display for ApiKey {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_leads_back_to_its_key() {
        for &key in ApiKey::ALL {
            assert_eq!(ApiKey::try_from(key.number()), Ok(key));
        }
        assert_eq!(ApiKey::try_from(7), Err(UnknownApiKey(7)));
        assert_eq!(ApiKey::try_from(-1), Err(UnknownApiKey(-1)));
    }

    #[test]
    fn flexible_versions_have_the_longer_headers() {
        assert_eq!(ApiKey::Produce.request_header_version(8), 1);
        assert_eq!(ApiKey::Produce.response_header_version(8), 0);
        assert_eq!(ApiKey::Produce.request_header_version(9), 2);
        assert_eq!(ApiKey::Produce.response_header_version(9), 1);
        assert_eq!(ApiKey::OffsetDelete.request_header_version(0), 1);
    }

    #[test]
    fn an_api_versions_response_always_has_the_first_header() {
        for version in [0, 3, 4, 99] {
            assert_eq!(ApiKey::ApiVersions.response_header_version(version), 0);
        }
        assert_eq!(ApiKey::ApiVersions.request_header_version(2), 1);
        assert_eq!(ApiKey::ApiVersions.request_header_version(99), 2);
    }
    #[test]
    fn apis_that_only_we_have_are_between_brokers() {
        let ours = |key: &&ApiKey| 20_000 < key.number();
        assert!(
            ApiKey::ALL
                .iter()
                .filter(ours)
                .all(|key| key.is_between_brokers())
        );
        assert!(ApiKey::BrokerHeartbeat.is_between_brokers());
        assert!(!ApiKey::Heartbeat.is_between_brokers());
    }
}
