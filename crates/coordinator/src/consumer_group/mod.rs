//! One consumer group (KIP-848) or share group (KIP-932), as a pure state machine. In both kinds
//! the coordinator assigns the partitions, and members only send heartbeats.
//!
//! ```text
//!   a member or a topic changes      the assignor runs       each member, at its own heartbeat
//!   group epoch + 1  -------------->  target epoch  ------->  gives up, then takes partitions
//!                       Assigning                Reconciling                              Stable
//! ```
//!
//! Events change a [`State`] whose copies are cheap, and know nothing of records. A write is the
//! difference between two copies, and a failed write puts the older copy back
//! (docs/design/groups.md#one-state-machine-that-writes-differences).
//!
//! - [`heartbeat`]: members join, stay and leave.
//! - [`classic`]: members of the classic protocol; [`conversion`]: from a classic group and back.
//! - [`subscription`]: the topics that members read; [`target`]: who should read them.
//! - [`reconcile`]: one step of a member towards its target.
//! - [`presence`]: timeouts; [`commits`]: who may commit which offsets.
//! - [`queues`]: the partitions for which a share group has a state.
//! - [`writing`], [`records`]: to the log and back.
//! - [`state`], [`index`], [`progress`], [`view`]: the parts of a group, and its description.
//!
//! **Invariants:**
//! - In a consumer group at most one member holds a partition.
//! - The caller sends an answer only when the state behind that answer is stored.

mod classic;
mod commits;
mod conversion;
mod heartbeat;
mod index;
mod memory;
mod presence;
mod progress;
mod queues;
mod reconcile;
mod records;
#[cfg(test)]
mod simulation;
mod state;
mod subscription;
mod target;
#[cfg(test)]
mod test_support;
#[cfg(test)]
mod tests;
mod view;
mod writing;

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use odradek_config::group::Timing;
use odradek_metadata::MetadataImage;
use odradek_protocol::group_records::GroupValue;
pub use odradek_protocol::membership_records::Kind;
use tokio::time::Instant;

use crate::{
    assign::Assignor,
    group::{Effects, MemberId, Now},
};
pub use heartbeat::{Heartbeat, HeartbeatAnswer};
pub use queues::Claimed;
use state::State;
pub use state::{Member, by_name, from_wire, to_wire};
pub use subscription::Matches;
pub use view::ConsumerGroupView;
pub use writing::Unstored;

/// The member epoch with which a member joins.
pub const JOIN: i32 = 0;
/// The member epoch with which a member leaves.
const LEAVE: i32 = -1;
/// The member epoch of a static member that has left for a while.
const AWAY: i32 = -2;

/// The size limit of a subscription. The records of a member must fit into one batch.
pub const SUBSCRIPTION_BYTES_MAX: usize = 512 * 1024;

/// The surroundings of one event, and its effects.
#[derive(Debug)]
pub struct Context<'a> {
    pub image: &'a MetadataImage,
    pub timing: Timing,
    pub members_max: usize,
    /// The assignor of a group whose members prefer none.
    pub assignor: Assignor,
    pub now: Now,
    pub effects: Effects,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct ConsumerGroup {
    id: Arc<str>,
    kind: Kind,
    /// The newest state. Change it only through [`Self::edit`].
    state: State,
    /// Whether `state` has changes that no write has taken.
    is_edited: bool,
    stored: Stored,
    writing: Option<Writing>,
    index: index::Index,
    presences: BTreeMap<MemberId, presence::Presence>,
    /// The metadata that the group epoch reflects. `None` after a change of the subscriptions.
    seen_index: Option<u64>,
    assigned_at: Option<Instant>,
    progress: progress::Progress,
    /// Alive while a task changes the group's state in `__share_group_state`.
    task: Weak<queues::Task>,
    /// Whether the group was loaded, and no task has confirmed its states since.
    may_lack_states: bool,
}

/// The group as the log has it.
#[derive(Debug)]
enum Stored {
    Nothing,
    Classic(Box<GroupValue>),
    Consumer(State),
}

/// The write in flight.
#[derive(Debug)]
enum Writing {
    State(State),
    /// The tombstones of the group. Until their result is known, the group takes no events.
    End,
}

impl ConsumerGroup {
    /// A group without members, which the log does not know.
    pub fn new(id: Arc<str>, kind: Kind) -> Self {
        Self {
            id,
            kind,
            state: State::new(),
            is_edited: false,
            stored: Stored::Nothing,
            writing: None,
            index: index::Index::default(),
            presences: BTreeMap::new(),
            seen_index: None,
            assigned_at: None,
            progress: progress::Progress::default(),
            task: Weak::new(),
            may_lack_states: false,
        }
    }

    /// The group id.
    pub fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// Whether this is a consumer group or a share group.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Whether the group has no members.
    pub fn is_empty(&self) -> bool {
        self.state.members.is_empty()
    }

    fn edit(&mut self) -> &mut State {
        self.is_edited = true;
        &mut self.state
    }

    /// Adds or changes a member.
    fn put(&mut self, member: Member) {
        let old = self.state.members.get(&member.id);
        if old != Some(&member) {
            self.index.replace(old, Some(&member));
            self.edit().members.insert(Arc::clone(&member.id), member);
        }
    }

    /// Takes a member out, and leaves the group epoch as it is.
    fn take(&mut self, id: &str) {
        let old = self.edit().members.remove(id);
        self.index.replace(old.as_ref(), None);
        self.presences.remove(id);
    }
}
