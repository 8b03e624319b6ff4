//! The metadata records about mirrors. Each has the whole state of its object, and no secret.
//!
//! [`records`](crate::records) gives them their numbers. All need `metadata.version` 30.

use odradek_protocol::{message, primitives::Nullable};
use uuid::Uuid;

use crate::wire_enum::wire_enum;

wire_enum! {
    /// The state of a topic, which decides who writes to it.
    #[derive(Copy, Default, Hash)]
    pub enum TopicState {
        /// Producers write: the topic is an ordinary one, or is promoted.
        #[default]
        Writable = 0,
        /// The mirror writes.
        Copying = 1,
        /// The mirror writes, and a promotion has started.
        Draining = 2,
        /// Nobody writes, because another cluster promotes its copy of this topic.
        Fenced = 3,
    }
}

wire_enum! {
    /// The reason to believe that the source gets no more records.
    #[derive(Copy, Default, Hash)]
    pub enum PromotionMode {
        /// A person has confirmed that the producers are closed.
        #[default]
        Confirmed = 0,
        /// The mirror fences the source.
        Fenced = 1,
        /// There is none. The records that were not copied are lost.
        Forced = 2,
    }
}

message! {
    /// A mirror was created, changed or deleted.
    pub struct MirrorRecord {
        /// Also the name of its file with credentials.
        pub name: String;
        /// The user's choices.
        pub settings: Settings;
        /// Empty until the source has answered once. Never changes while the mirror has topics.
        pub source_cluster_id: String;
        /// Whether nothing is copied.
        pub is_paused: bool;
        /// The names of the topics that were promoted and then deleted. They are not copied again.
        pub retired_topics: Vec<String>;
        /// Whether the mirror is deleted.
        pub is_removed: bool;
        /// From level 31 on: the originals of the retired topics. Another topic of such a name is
        /// copied.
        pub retired_sources: Vec<RetiredSource>, tag 0 in 0..;
    }

    /// The original of a topic that was promoted and then deleted.
    pub struct RetiredSource {
        /// Its name.
        pub name: String;
        /// Its id in the source.
        pub topic_id: Uuid;
    }

    /// The part of a mirror that a user can change.
    pub struct Settings {
        /// The source, as `host:port` separated by commas.
        pub bootstrap_servers: String;
        /// Patterns of the topics to copy.
        pub topics: Vec<String>;
        /// Patterns of the exceptions.
        pub excluded_topics: Vec<String>;
        /// Patterns of the groups whose offsets are copied.
        pub groups: Vec<String>;
        /// Whether ACLs are copied.
        pub copies_acls: bool;
        /// Whether quotas are copied.
        pub copies_quotas: bool;
        /// Principals such as `User:alice` whose ACLs and quotas are not copied.
        pub excluded_principals: Vec<String>;
        /// The rate limit; 0 for none.
        pub bytes_per_second: i64;
        /// The program that manages the mirror, if any.
        pub owner: String;
    }

    /// An ACL or a quota that a mirror has copied. The mirror changes no others.
    pub struct MirrorLedgerRecord {
        /// The mirror.
        pub mirror: String;
        /// Names the ACL or the quota.
        pub key: String;
        /// The copied value; null removes the entry.
        pub value: Option<String>;
    }

    /// A topic that is or was a mirror's copy, or that is the fenced source of one.
    pub struct MirrorTopicRecord {
        /// Its id in this cluster.
        pub topic_id: Uuid;
        /// Its state.
        pub state: TopicState;
        /// The mirror that copies or has promoted it. Empty if there is none, or it is deleted.
        pub mirror: String;
        /// Its id in the source; nil if the source has no topic ids.
        pub source_topic_id: Uuid;
        /// Counts how often the topic has become a copy.
        pub generation: i32;
        /// The promotion that runs, or that has made the topic writable.
        pub promotion: Option<Promotion>;
        /// Whether the source may have our fence. After a cancelled promotion it must be removed.
        pub fences_source: bool;
        /// In the state [`TopicState::Fenced`]: the id of the cluster that takes over. It stays
        /// if a person removes the fence, until that cluster cancels its promotion.
        pub fenced_by: String;
        /// From level 31 on: whether the mirror has added no ACL for its fence. Then an ACL that
        /// looks like the fence belongs to somebody else.
        pub is_fence_unclaimed: bool, tag 0 in 0..;
    }

    /// The intent to promote.
    pub struct Promotion {
        /// The topics with the same id become writable in one entry.
        pub id: Uuid;
        /// Planned or forced.
        pub mode: PromotionMode;
        /// Whether the copying has stopped. A forced promotion stops it at once.
        pub is_stopped: bool;
        /// When it was asked for, in milliseconds since 1970.
        pub started_ms: i64;
        /// When the topics became writable; 0 until then.
        pub finished_ms: i64;
    }

    /// One partition of a mirror topic. A partition without a record has the defaults.
    pub struct MirrorPartitionRecord {
        /// The topic.
        pub topic_id: Uuid;
        /// The partition's number.
        pub partition: i32;
        /// Why the copy has stopped, with the remedy.
        pub failure: Option<String>;
        /// When the copy began or last reached the source's end, in ms since 1970; 0 if unknown.
        pub caught_up_ms: i64;
        /// Whether a second read has confirmed the first copy of a compacted partition.
        pub is_verified: bool;
        /// The last promotion. It stays if the topic is fenced, or becomes a copy again.
        pub promoted: Option<Promoted>;
        /// The offset at which the copy was complete without any record, or -1. Its log alone does
        /// not tell such a copy from one that has yet to begin.
        pub empty_at: i64 = -1, tag 0 in 0..;
        /// The end of the copy that the source has lost or replaced, until the copy grows.
        pub diverged: Option<OffsetRange>, tag 1 in 0..;
        /// The last offsets that a client deleted in the source before they were copied.
        pub skipped: Option<OffsetRange>, tag 2 in 0..;
        /// From level 31 on: whether the copy has once had all records of the source.
        pub is_complete: bool, tag 3 in 0..;
        /// From level 31 on: whether the copy has passed a gap since its last second read.
        pub has_new_gap: bool, tag 4 in 0..;
    }

    /// Offsets of one partition.
    pub struct OffsetRange {
        /// The first one.
        pub start: i64;
        /// The one after the last.
        pub end: i64;
    }

    /// A partition at its promotion.
    pub struct Promoted {
        /// The offset after the copied records.
        pub end: i64;
        /// The last known end of the source, or -1. The offsets from `end` to here are lost.
        pub source_end: i64 = -1;
        /// The last known leader epoch of the source, or -1.
        pub source_epoch: i32 = -1;
        /// The transactions that were open at a forced promotion.
        pub aborted: Vec<AbortedTransaction>;
        /// In a change, the epoch in which the sender saw `end`. In a record, the epoch that the
        /// promotion began: all copied batches have a lower one.
        pub leader_epoch: i32;
        /// The offset from which the copied records differ from the source's, or -1.
        pub diverged_at: i64 = -1, tag 0 in 0..;
    }

    /// A transaction that a forced promotion aborts.
    pub struct AbortedTransaction {
        /// The producer in the source.
        pub producer_id: i64;
        /// The offset of its first record.
        pub first_offset: i64;
    }
}

/// In a ledger, the prefix of the name of a deleted topic whose fence may still be in the source.
pub(crate) const FORMER_FENCE: &str = "fence ";

/// In a ledger, the prefix of a retired name whose topic was promoted by force.
pub(crate) const FORCED: &str = "forced ";

impl Nullable for OffsetRange {}
impl Nullable for Promotion {}
impl Nullable for Promoted {}

impl TopicState {
    /// Whether the mirror is the writer.
    pub const fn is_mirrored(self) -> bool {
        matches!(self, Self::Copying | Self::Draining)
    }
}

impl MirrorRecord {
    /// Whether this topic of the source was promoted here and then deleted. If its id is not known,
    /// its name counts.
    pub fn has_retired(&self, name: &str, source_topic_id: Uuid) -> bool {
        let known = self.retired_sources.iter().find(|it| it.name == name);
        let is_other =
            known.is_some_and(|it| !source_topic_id.is_nil() && it.topic_id != source_topic_id);
        !is_other && self.retired_topics.iter().any(|it| it == name)
    }

    /// A nil id stands for any topic of that name.
    pub(crate) fn retire(&mut self, name: &str, topic_id: Uuid) {
        if !topic_id.is_nil() {
            self.forget_retired(name);
            let name = name.to_owned();
            self.retired_sources.push(RetiredSource { name, topic_id });
        }
        self.retired_topics.push(name.to_owned());
    }

    pub(crate) fn forget_retired(&mut self, name: &str) {
        self.retired_topics.retain(|it| it != name);
        self.retired_sources.retain(|it| it.name != name);
    }
}

impl MirrorTopicRecord {
    /// Whether a fence ACL in the source may be the work of this mirror.
    pub const fn owns_fence(&self) -> bool {
        self.fences_source && !self.is_fence_unclaimed
    }

    /// Whether a promotion has finished, and the topic has not become a copy again.
    pub fn is_promoted(&self) -> bool {
        !self.state.is_mirrored() && self.promotion.is_some()
    }

    /// Whether a running promotion has stopped the copying.
    pub fn is_stopped(&self) -> bool {
        self.state.is_mirrored() && self.promotion.as_ref().is_some_and(|it| it.is_stopped)
    }

    /// Whether the running or finished promotion is a forced one.
    pub fn is_forced(&self) -> bool {
        self.promotion
            .as_ref()
            .is_some_and(|it| it.mode == PromotionMode::Forced)
    }
}
