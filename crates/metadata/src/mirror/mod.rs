//! Mirrors: read-only copies of another cluster's topics, with the same offsets.
//!
//! - `records`: the durable state of a mirror, of its topics and of their partitions
//! - [`ownership`]: which of two clusters owns a topic, and the rules that name no topic
//! - `change`: the steps that brokers propose, and that `decide::mirror` checks
//!
//! ```text
//!  AddTopic ─▶ Copying ─ StartPromotion ─▶ Draining ─ Promote ─▶ Writable ─ Fence ─▶ Fenced
//!               ▲   ▲                         │                     ▲                │  │
//!               │   └──── CancelPromotion ────┘                     └──── Unfence ───┘  │
//!               └─────────────────────────────── Reverse ───────────────────────────────┘
//! ```
//! Draining ends with Stop, after which the log ends stand still. Each change of the writer raises
//! the leader epochs. So in one epoch a log has one writer: the mirror, the producers, or nobody.

mod change;
pub mod ownership;
mod records;

pub use change::{Change, ConfigValue, PromotedTopic, SourceTopic, Takeover};
pub use records::{
    AbortedTransaction, MirrorLedgerRecord, MirrorPartitionRecord, MirrorRecord, MirrorTopicRecord,
    OffsetRange, Promoted, Promotion, PromotionMode, RetiredSource, Settings, TopicState,
};
pub(crate) use records::{FORCED, FORMER_FENCE};
