//! The requests to the controller loop, and their results.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use odradek_metadata::decide::{
    Refusal,
    acls::{Binding, RuleFilter},
    alter_configs::Alteration,
    create_partitions::Growth,
    create_topics::{CreatedTopic, NewTopic},
    delete_topics::{DeletedTopic, TopicReference},
    elect_leaders::{Election, Restored},
    quotas::QuotaAlteration,
    reassign_partitions::Reassignment,
    registration::Registration,
    removal::Survey,
    scram::ScramChange,
    tier::{claim::ClaimChange, restore::Backup},
    topic_restore::Source,
    unreachable_leaders::Unreachable,
    update_features::FeatureUpdate,
};
use odradek_metadata::{
    log_start::LogStartChange, loss::LossChange, mirror::Change, records::ControllerRecord,
};
use odradek_protocol::{
    BrokerId, TopicPartition,
    messages::{
        alter_partition::{AlterPartitionRequest, AlterPartitionResponse},
        alter_tier::{AlterTierRequest, AlterTierResponse},
        topic_restore::NewRestore,
    },
};
use odradek_quorum::ProposeError;
use tokio::sync::oneshot;
use uuid::Uuid;

/// A change of the metadata.
#[derive(Debug)]
pub(super) enum Request {
    CreateTopics {
        topics: Vec<NewTopic>,
        settings: TopicSettings,
        reply: Reply<Vec<Result<CreatedTopic, Refusal>>>,
    },
    CreatePartitions {
        topics: Vec<Growth>,
        /// Only check; add no partitions.
        validate_only: bool,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    DeleteTopics {
        topics: Vec<TopicReference>,
        reply: Reply<Vec<Result<DeletedTopic, Refusal>>>,
    },
    AlterConfigs {
        alterations: Vec<Alteration>,
        /// Only check; nothing changes.
        validate_only: bool,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    RegisterBroker {
        registration: Registration,
        reply: Reply<Result<(), Refusal>>,
    },
    RegisterController {
        cluster_id: String,
        controller: ControllerRecord,
        reply: Reply<Result<(), Refusal>>,
    },
    ChangeLife {
        broker: BrokerId,
        /// The epoch of its registration.
        broker_epoch: u64,
        change: LifeChange,
        reply: Reply<Result<(), Refusal>>,
    },
    FailOver {
        /// The brokers that are about to be fenced, each with the epoch of its registration.
        brokers: Vec<(BrokerId, u64)>,
        busy: BTreeSet<(Uuid, i32)>,
        reply: Reply<()>,
    },
    Fence {
        /// Each with the epoch of its registration.
        brokers: Vec<(BrokerId, u64)>,
        reply: Reply<()>,
    },
    AlterPartitions {
        request: AlterPartitionRequest,
        reply: Reply<AlterPartitionResponse>,
    },
    ElectLeaders {
        /// Topic and partition of each.
        partitions: Vec<TopicPartition>,
        election: Election,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    ReassignPartitions {
        partitions: Vec<Reassignment>,
        may_change_factor: bool,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    /// Has the brokers that may lead again. The reply says whether more partitions may wait.
    RestorePreferredLeaders(Vec<BrokerId>, Restored, Reply<bool>),
    ReplaceUnreachableLeader {
        leader: BrokerId,
        unreachable: Unreachable,
        /// The number of partitions with a new leader.
        reply: Reply<usize>,
    },
    /// Has the brokers with a slow disk. The reply is the number of partitions with a new leader.
    ReplaceSlowLeaders(BTreeSet<BrokerId>, Reply<usize>),
    /// The first request to a new controller.
    ReviewPartitions {
        reply: Reply<()>,
    },
    UpdateFeatures {
        updates: Vec<FeatureUpdate>,
        /// Only check; nothing changes.
        validate_only: bool,
        reply: Reply<Result<(), Refusal>>,
    },
    UnregisterBroker {
        broker: BrokerId,
        reply: Reply<Result<(), Refusal>>,
    },
    CarryOnRemovals {
        /// The members of the metadata quorum, with or without a vote.
        members: Vec<BrokerId>,
        survey: Option<Arc<Survey>>,
        reply: Reply<()>,
    },
    AlterScramCredentials {
        changes: Vec<ScramChange>,
        /// A new secret, for a cluster that has none yet.
        drawn: Bytes,
        reply: Reply<Vec<(String, Result<(), Refusal>)>>,
    },
    CreateAccessRules {
        rules: Vec<Binding>,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    DeleteAccessRules {
        filters: Vec<RuleFilter>,
        reply: Reply<Vec<Result<Vec<Binding>, Refusal>>>,
    },
    AlterQuotas {
        alterations: Vec<QuotaAlteration>,
        /// Only check; nothing changes.
        validate_only: bool,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    AllocateProducerIds {
        reply: Reply<Result<std::ops::Range<i64>, Refusal>>,
    },
    ChangeMirrors {
        changes: Vec<Change>,
        reply: Reply<Vec<Result<(), Refusal>>>,
    },
    ChangeLosses {
        changes: Vec<LossChange>,
        reply: Reply<()>,
    },
    RaiseLogStarts {
        changes: Vec<LogStartChange>,
        reply: Reply<()>,
    },
    Tier(TierRequest),
    /// A request whose elections these leaders have been [told of](super::hand_over).
    Announced(BTreeSet<BrokerId>, Box<Self>),
}

impl Request {
    /// The request itself, and the leaders that expect its elections. `None` if it reacts to a
    /// failure or a stop, for which nothing may wait.
    pub(super) fn with_told_leaders(self) -> (Self, Option<BTreeSet<BrokerId>>) {
        match self {
            Self::Announced(told, request) => {
                let (request, waits) = request.with_told_leaders();
                (request, waits.and(Some(told)))
            }
            Self::RegisterBroker { .. }
            | Self::FailOver { .. }
            | Self::Fence { .. }
            | Self::ReplaceUnreachableLeader { .. }
            | Self::ChangeLife {
                change: LifeChange::BeFenced | LifeChange::HandOver,
                ..
            } => (self, None),
            _ => (self, Some(BTreeSet::new())),
        }
    }
}

/// A change of the metadata about the bucket.
#[derive(Debug)]
pub(super) enum TierRequest {
    Alter {
        request: AlterTierRequest,
        reply: Reply<AlterTierResponse>,
    },
    Claim {
        change: ClaimChange,
        reply: Reply<Result<(), Refusal>>,
    },
    RestoreTopic {
        request: NewRestore,
        source: Box<Source>,
        reply: Reply<Result<(), Refusal>>,
    },
    Restore {
        backup: Arc<Backup>,
        reply: Reply<Result<(), Refusal>>,
    },
}

/// A change of the state of a registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LifeChange {
    /// Unfence the broker, if it has applied its own registration. `acted_index` is the last
    /// metadata entry that it has applied.
    Serve { acted_index: u64 },
    /// Fence the broker, as it asks.
    BeFenced,
    /// Give its partitions to other leaders, so that it can stop.
    HandOver,
}

/// Defaults for new topics, and `validate_only`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicSettings {
    /// `num.partitions`.
    pub(crate) default_partitions: i32,
    /// `default.replication.factor`.
    pub(crate) default_replication_factor: i16,
    /// Only check; create nothing.
    pub(crate) validate_only: bool,
}

/// The channel for the result. The change is made even if the caller is gone.
pub(super) type Reply<T> = oneshot::Sender<Committed<T>>;

/// The result of a committed change, and the index of its entry in the metadata log.
pub(super) type Committed<T> = Result<(T, u64), ChangeError>;

/// Why a change was not made.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ChangeError {
    /// The metadata log did not accept the change.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The controller has stopped. Whether the change was made is unknown.
    #[error("the controller has stopped")]
    Stopped,
    /// The change would replace these leaders, which must be told first.
    #[error("the controller has not announced an election")]
    Unannounced(BTreeSet<BrokerId>),
    /// The controller refuses the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl ChangeError {
    /// Whether the request failed only because this broker does not lead the metadata quorum. The
    /// change may have been made all the same.
    pub(crate) fn is_about_leadership(&self) -> bool {
        matches!(
            self,
            Self::Propose(ProposeError::NotLeader { .. } | ProposeError::Unknown)
        )
    }
}
