//! Changes the voters of the quorum: one change at a time, each with a majority of the old voters
//! and of the new ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    ChangeMembers,
    error::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError},
};
use thiserror::Error;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::{
    config::QuorumConfig,
    raft::{Raft, TypeConfig},
    state_file::ReplicaKey,
    view::{Member, QuorumStatus, QuorumView},
};

/// A new voter may vote when it lacks at most this many entries.
const LAG_MAX: u64 = 100;

/// A node counts as alive if it has answered within this time. Heartbeats are much more frequent.
const ALIVE_WITHIN: Duration = Duration::from_secs(5);

/// A leader hears from every running voter within this time.
const HEARD_WITHIN: Duration = Duration::from_secs(3);

/// Why a quorum was not created.
#[derive(Debug, Clone, Error)]
pub enum BootstrapError {
    /// This voter is not in the list. Perhaps it has a new disk.
    #[error("voter {me} is not one of the initial voters of the quorum")]
    NotAmongVoters {
        /// This voter.
        me: ReplicaKey,
    },
    /// Two of the voters have the same node id.
    #[error("node {node_id} is listed twice")]
    Twice {
        /// The id.
        node_id: i32,
    },
    /// This voter has stopped.
    #[error("the metadata quorum has stopped")]
    Stopped,
}

/// Why a change of voters failed.
#[derive(Debug, Clone, Error)]
pub enum ChangeVotersError {
    /// This voter is not the leader.
    #[error("this voter does not lead the metadata quorum")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaKey>,
    },
    /// Another change is in progress.
    #[error("another change of voters is in progress")]
    InProgress,
    /// The node votes already, with this directory or another one.
    #[error("voter {voter} belongs to the metadata quorum already")]
    Duplicate {
        /// The existing voter with the same node id.
        voter: ReplicaKey,
    },
    /// The node to remove is not a voter.
    #[error("{voter} is not a voter of the metadata quorum")]
    NotFound {
        /// The node that was to be removed.
        voter: ReplicaKey,
    },
    /// The list of voters would be empty, or would have a node twice.
    #[error("a quorum needs at least one voter, and no node may be listed twice")]
    Impossible,
    /// Most of the remaining voters are unreachable. The rest could commit nothing, not even this
    /// change.
    #[error("most of the other voters are unreachable, including {voter}: start them first")]
    MostAreAway {
        /// The first unreachable voter.
        voter: ReplicaKey,
    },
    /// New voters cannot be reached, or are too slow to receive the log. Nothing was changed.
    #[error(
        "voter {voter} did not receive the metadata log in time: check that it is running and \
         reachable at its address"
    )]
    NotCaughtUp {
        /// The first voter that has not caught up.
        voter: ReplicaKey,
    },
    /// The leader changed meanwhile. The membership shows whether the change was made.
    #[error(
        "the leader of the metadata quorum changed; it is unknown whether the voters were changed"
    )]
    Unknown,
    /// This voter has stopped.
    #[error("the metadata quorum has stopped")]
    Stopped,
}

/// Allows one change at a time. Clones share the lock.
#[derive(Debug, Clone, Default)]
pub(crate) struct Changes(Arc<Mutex<()>>);

impl Changes {
    /// `None` while another change is in progress.
    pub(crate) fn try_begin(&self) -> Option<OwnedMutexGuard<()>> {
        Arc::clone(&self.0).try_lock_owned().ok()
    }
}

fn find_twice(voters: &BTreeMap<ReplicaKey, Bytes>) -> Option<i32> {
    let ids = voters.keys().map(|key| key.node_id);
    let next = ids.clone().skip(1);
    // Keys are ordered by node id first.
    ids.zip(next)
        .find_map(|(id, next)| (id == next).then_some(id))
}

/// Creates a quorum of these voters. Does nothing if this voter has a log or a vote already.
pub(crate) async fn bootstrap(
    raft: &Raft,
    me: ReplicaKey,
    voters: BTreeMap<ReplicaKey, Bytes>,
) -> Result<(), BootstrapError> {
    if let Some(node_id) = find_twice(&voters) {
        return Err(BootstrapError::Twice { node_id });
    }
    match raft.initialize(voters).await {
        // "Not allowed" means that the quorum exists already, or that another voter has just
        // created it.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(RaftError::APIError(InitializeError::NotInMembers(_))) => {
            Err(BootstrapError::NotAmongVoters { me })
        }
        Err(RaftError::Fatal(_)) => Err(BootstrapError::Stopped),
    }
}

/// Makes the only voter the leader, without waiting for an election. `None` if this fails.
pub(crate) async fn lead_alone(
    raft: &Raft,
    view: &QuorumView,
    config: &QuorumConfig,
    is_new: bool,
) -> Option<()> {
    if is_new {
        let alone = BTreeMap::from([(config.key, config.address.clone())]);
        let begun = bootstrap(raft, config.key, alone).await;
        begun.ok()?;
    } else {
        raft.trigger().elect(false).await.ok()?;
    }
    view.wait_for(|status| status.active_epoch.is_some())
        .await?;
    if config.standalone && !config.address.is_empty() {
        // Voters that join later need the current address.
        let here = BTreeMap::from([(config.key, config.address.clone())]);
        describe(raft, view, here).await.ok()?;
    }
    Some(())
}

/// Updates the addresses of members in the log, if they have changed.
async fn describe(
    raft: &Raft,
    view: &QuorumView,
    mut addresses: BTreeMap<ReplicaKey, Bytes>,
) -> Result<(), ChangeVotersError> {
    for member in view.status().members {
        if addresses.get(&member.key) == Some(&member.address) {
            addresses.remove(&member.key);
        }
    }
    if addresses.is_empty() {
        return Ok(());
    }
    apply(raft, ChangeMembers::SetNodes(addresses)).await
}

/// A change in progress. It holds the lock against other changes.
pub(crate) struct Change {
    raft: Raft,
    view: QuorumView,
    _turn: OwnedMutexGuard<()>,
}

impl Change {
    /// Begins a change. Only the leader can, and only one at a time.
    pub(crate) fn begin(
        raft: Raft,
        view: QuorumView,
        changes: &Changes,
    ) -> Result<Self, ChangeVotersError> {
        let turn = changes.try_begin().ok_or(ChangeVotersError::InProgress)?;
        Ok(Self {
            raft,
            view,
            _turn: turn,
        })
    }

    /// Replaces the voters by `voters`. New ones first receive the log.
    pub(crate) async fn replace(
        self,
        voters: BTreeMap<ReplicaKey, Bytes>,
        catch_up_time_max: Duration,
    ) -> Result<(), ChangeVotersError> {
        if voters.is_empty() || find_twice(&voters).is_some() {
            return Err(ChangeVotersError::Impossible);
        }
        let members = self.view.status().members;
        let described: BTreeMap<_, _> = members
            .iter()
            .map(|member| (member.key, &member.address))
            .collect();
        let (known, new): (BTreeMap<_, _>, BTreeMap<_, _>) = voters
            .clone()
            .into_iter()
            .filter(|(key, address)| described.get(key) != Some(&address))
            .partition(|(key, _)| described.contains_key(key));
        if !known.is_empty() {
            apply(&self.raft, ChangeMembers::SetNodes(known)).await?;
        }
        if !new.is_empty() {
            apply(&self.raft, ChangeMembers::AddNodes(new.clone())).await?;
        }
        let votes = |key: &ReplicaKey| {
            let mut members = members.iter();
            members.any(|member| member.is_voter && member.key == *key)
        };
        let keys: BTreeSet<_> = voters.into_keys().collect();
        let joining: Vec<_> = keys.iter().copied().filter(|key| !votes(key)).collect();
        let caught_up = wait_until_caught_up(&self.view, &joining, catch_up_time_max).await;
        if let Err(error) = caught_up {
            if !new.is_empty() {
                // Removes the nodes that were added for this change. The next attempt may have
                // others.
                let keys = new.into_keys().collect();
                apply(&self.raft, ChangeMembers::RemoveNodes(keys)).await?;
            }
            return Err(error);
        }
        apply(&self.raft, ChangeMembers::ReplaceAllVoters(keys)).await
    }

    /// Adds a voter after it has received the log.
    pub(crate) async fn add(
        self,
        voter: ReplicaKey,
        address: Bytes,
        catch_up_time_max: Duration,
    ) -> Result<(), ChangeVotersError> {
        let members = self.members()?;
        self.make_room(&members, voter).await?;
        let voters = members.iter().filter(|member| member.is_voter);
        let mut voters: BTreeMap<_, _> = voters
            .map(|member| (member.key, member.address.clone()))
            .collect();
        voters.insert(voter, address);
        self.replace(voters, catch_up_time_max).await
    }

    /// Like [`Self::add`], but the same node with an earlier disk loses its vote in the same step.
    /// Does nothing if `voter` votes already.
    pub(crate) async fn seat(
        self,
        voter: ReplicaKey,
        address: Bytes,
        catch_up_time_max: Duration,
    ) -> Result<(), ChangeVotersError> {
        let members = self.members()?.into_iter();
        let (voters, observers): (Vec<_>, Vec<_>) = members.partition(|member| member.is_voter);
        if voters.iter().any(|member| member.key == voter) {
            return Ok(());
        }
        self.make_room(&observers, voter).await?;
        let mut voters: BTreeMap<_, _> = voters
            .into_iter()
            .filter(|member| member.key.node_id != voter.node_id)
            .map(|member| (member.key, member.address))
            .collect();
        voters.insert(voter, address);
        self.replace(voters, catch_up_time_max).await
    }

    /// Adds a member without a vote, or updates its address. Does not change a voter.
    pub(crate) async fn observe(
        self,
        observer: ReplicaKey,
        address: Bytes,
    ) -> Result<(), ChangeVotersError> {
        let members = self.members()?;
        let known = members.iter().find(|member| member.key == observer);
        if known.is_some_and(|known| known.is_voter || known.address == address) {
            return Ok(());
        }
        self.make_room(&members, observer).await?;
        let node = BTreeMap::from([(observer, address)]);
        apply(&self.raft, ChangeMembers::SetNodes(node)).await
    }

    /// Removes the observers that are the same node as `new`, with an earlier disk. Fails if the
    /// node is a voter.
    async fn make_room(
        &self,
        members: &[Member],
        new: ReplicaKey,
    ) -> Result<(), ChangeVotersError> {
        let mut outdated = BTreeSet::new();
        for member in members.iter().filter(|it| it.key.node_id == new.node_id) {
            if member.is_voter {
                return Err(ChangeVotersError::Duplicate { voter: member.key });
            } else if member.key != new {
                outdated.insert(member.key);
            }
        }
        if outdated.is_empty() {
            return Ok(());
        }
        apply(&self.raft, ChangeMembers::RemoveNodes(outdated)).await
    }

    /// Removes a voter. If its node runs, it still receives the log, as an observer.
    pub(crate) async fn remove(self, voter: ReplicaKey) -> Result<(), ChangeVotersError> {
        let members = self.members()?;
        let mut voters = members.iter().filter(|member| member.is_voter);
        if !voters.any(|member| member.key == voter) {
            return Err(ChangeVotersError::NotFound { voter });
        }
        let voters = members.iter().filter(|member| member.is_voter);
        let rest: BTreeSet<_> = voters
            .map(|member| member.key)
            .filter(|key| *key != voter)
            .collect();
        if rest.is_empty() {
            return Err(ChangeVotersError::Impossible);
        }
        let is_alive = is_alive(&self.view, voter).await;
        wait_for_majority(&self.view, &rest).await?;
        let rest = ChangeMembers::ReplaceAllVoters(rest);
        let changed = self.raft.change_membership(rest, is_alive).await;
        changed.map(drop).map_err(|error| of_error(&error))
    }

    /// Stores a new address for a member.
    pub(crate) async fn relocate(
        self,
        member: ReplicaKey,
        address: Bytes,
    ) -> Result<(), ChangeVotersError> {
        if !self.members()?.iter().any(|known| known.key == member) {
            return Err(ChangeVotersError::NotFound { voter: member });
        }
        describe(&self.raft, &self.view, BTreeMap::from([(member, address)])).await
    }

    /// Removes a member that does not vote.
    pub(crate) async fn forget(self, observer: ReplicaKey) -> Result<(), ChangeVotersError> {
        let members = self.members()?;
        let mut observers = members.iter().filter(|member| !member.is_voter);
        if !observers.any(|member| member.key == observer) {
            return Err(ChangeVotersError::NotFound { voter: observer });
        }
        let gone = BTreeSet::from([observer]);
        apply(&self.raft, ChangeMembers::RemoveNodes(gone)).await
    }

    /// The members. Fails if this voter is not the leader, because only the leader has the latest
    /// list.
    fn members(&self) -> Result<Vec<Member>, ChangeVotersError> {
        let status = self.view.status();
        if status.active_epoch.is_none() {
            let leader = status.leader;
            return Err(ChangeVotersError::NotLeader { leader });
        }
        Ok(status.members)
    }
}

async fn apply(
    raft: &Raft,
    members: ChangeMembers<ReplicaKey, Bytes>,
) -> Result<(), ChangeVotersError> {
    let changed = raft.change_membership(members, false).await;
    changed.map(drop).map_err(|error| of_error(&error))
}

async fn wait_until_caught_up(
    view: &QuorumView,
    joining: &[ReplicaKey],
    time_max: Duration,
) -> Result<(), ChangeVotersError> {
    let mut behind = None;
    let caught_up = view.wait_for(|status| {
        behind = joining.iter().copied().find(|key| {
            let member = status.members.iter().find(|member| member.key == *key);
            let log_end = member.and_then(|member| member.log_end).unwrap_or(0);
            log_end == 0 || log_end + LAG_MAX < status.log_end
        });
        behind.is_none() || status.leader != Some(view.me())
    });
    let waited = tokio::time::timeout(time_max, caught_up).await;
    match (waited, behind) {
        (Ok(None), _) => Err(ChangeVotersError::Stopped),
        (Ok(Some(_)), None) => Ok(()),
        (Ok(Some(status)), Some(_)) => Err(ChangeVotersError::NotLeader {
            leader: status.leader,
        }),
        (Err(_), behind) => Err(ChangeVotersError::NotCaughtUp {
            voter: behind.unwrap_or_else(|| view.me()),
        }),
    }
}

/// Whether `voter` has answered lately. A leader needs only a majority for its election, so a new
/// leader first waits for an answer of this voter.
async fn is_alive(view: &QuorumView, voter: ReplicaKey) -> bool {
    let contact = |status: &QuorumStatus| {
        let member = status.members.iter().find(|member| member.key == voter);
        member?.last_contact
    };
    let heard = view.wait_for(|it| contact(it).is_some() || it.leader != Some(view.me()));
    let status = tokio::time::timeout(HEARD_WITHIN, heard).await;
    let contact = status.ok().flatten().and_then(|status| contact(&status));
    contact.is_some_and(|it| it < ALIVE_WITHIN)
}

/// Waits until most of `voters` have answered since this call. An earlier answer proves nothing: a
/// change that needs a voter that has just died would block the quorum until that voter is back.
async fn wait_for_majority(
    view: &QuorumView,
    voters: &BTreeSet<ReplicaKey>,
) -> Result<(), ChangeVotersError> {
    let mut away = None;
    let began = tokio::time::Instant::now();
    let majority = view.wait_for(|status| {
        let is_away = |key: &&ReplicaKey| {
            let member = status.members.iter().find(|member| member.key == **key);
            let contact = member.and_then(|member| member.last_contact);
            **key != view.me() && contact.is_none_or(|contact| began.elapsed() <= contact)
        };
        let all_away: Vec<_> = voters.iter().filter(is_away).collect();
        let has_majority = voters.len() / 2 < voters.len() - all_away.len();
        away = all_away.first().map(|key| **key).filter(|_| !has_majority);
        has_majority || status.leader != Some(view.me())
    });
    // The next step detects the other failures: a lost leadership or a stopped voter.
    let waited = tokio::time::timeout(HEARD_WITHIN, majority).await;
    match (waited, away) {
        (Err(_), Some(voter)) => Err(ChangeVotersError::MostAreAway { voter }),
        _ => Ok(()),
    }
}

fn of_error(error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeVotersError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
            ChangeVotersError::NotLeader {
                leader: to.leader_id,
            }
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
        )) => ChangeVotersError::InProgress,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(_)) => {
            ChangeVotersError::Impossible
        }
        RaftError::APIError(_) => ChangeVotersError::Unknown,
        RaftError::Fatal(_) => ChangeVotersError::Stopped,
    }
}
