//! The cluster's metadata in this process: reading it, and changing it.
//!
//! A change passes these modules in this order:
//!
//! - [`handle`]: the interface for other modules: read the image, ask for a change.
//! - [`request`]: the requests to the controller; [`queue`]: their order.
//! - [`controller`]: decides one request after the other, and commits the result;
//!   [`decision`]: the records of each request.
//! - [`publisher`]: applies committed records to the image, and publishes it.
//!
//! The other modules:
//!
//! - [`fencing`]: fences brokers, busy partitions first, and replaces unreachable leaders.
//! - [`hand_over`]: tells leaders of a planned election.
//! - [`gauges`]: values for `/metrics`.
//! - [`initial_levels`]: the feature levels of a new cluster.
//! - [`producer_ids`]: hands out producer ids from the block this broker was given.
//! - [`registration`]: builds this broker's registration; [`epoch_file`]: stores its epoch.
//! - [`tier`]: the requests about the bucket; [`mirrors`]: those about mirrors;
//!   [`losses`]: those about lost records.
//! - [`topic_policy`]: applies the topic policy to the requests of clients.
//! - [`voter_file`]: notices that the log of a voter was deleted.
//! - [`remote`]: requests to a controller on another broker; [`duty_change`]: changes a broker's
//!   state through the local or remote controller.
//! - [`log_reader`]: reads the metadata log on a broker that does not vote; [`log_copy`] applies
//!   it, and [`log_answer`] serves it on a controller. [`known_voters`] stores where to read it,
//!   and [`read_position`] how far it was read.
//!
//! Two threads run this: `controller` decides, and `quorum` commits. They do no disk work; other
//! threads do it for them. A broker that does not vote has the thread `metadata` instead. So load
//! from clients cannot delay the metadata, and a slow disk delays commits but not decisions.
//!
//! [`voters`] and [`initial_users`] are the first voters and users, as formatting stored them.

mod controller;
mod decision;
mod duty_change;
pub(crate) mod epoch_file;
mod fencing;
pub(crate) mod gauges;
pub(crate) mod hand_over;
pub(crate) mod handle;
pub(crate) mod initial_levels;
pub mod initial_users;
pub(crate) mod known_voters;
pub(crate) mod log_answer;
mod log_copy;
mod log_reader;
mod losses;
mod mirrors;
mod producer_ids;
pub(crate) mod publisher;
mod queue;
pub(crate) mod read_position;
pub(crate) mod registration;
mod remote;
pub(crate) mod request;
mod tier;
pub(crate) mod topic_policy;
mod voter_file;
pub mod voters;

use std::{collections::BTreeMap, io, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::join;
use odradek_metadata::decide::{election::ElectionRules, internal_topics::InternalTopic};
use odradek_quorum::{Quorum, QuorumConfig, QuorumHealth, ReplicaKey, recovery};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    machine::{
        Machine,
        threads::{Thread, Threads},
    },
    peer::{
        dial::Dialler, identity::PeerIdentity, known_quorum::KnownQuorum,
        quorum_transport::QuorumTransport, static_quorum::StaticQuorum,
    },
};
use handle::LocalController;
pub(crate) use handle::MetadataHandle;
use initial_levels::InitialLevels;
use known_voters::KnownVoters;
use log_copy::LogCopy;
use log_reader::LogReader;
use publisher::Publisher;
use read_position::ReadPosition;
pub(crate) use request::ChangeError;
use topic_policy::PolicyGuard;
use voters::{InitialVoters, VotersFileError};

/// The directory of the metadata log, inside the first log directory. No partition can have this
/// name.
pub(crate) const DIRECTORY: &str = "__quorum";

/// How long a stop waits for commits. Without a majority of voters they would never complete.
const COMMITS_TIME_MAX: Duration = Duration::from_secs(2);

/// The running metadata of this process; owns its threads.
#[derive(Debug)]
pub(crate) struct Metadata {
    handle: MetadataHandle,
    stop: CancellationToken,
    /// `None` if this broker does not vote.
    quorum: Option<Quorum>,
    /// Runs the controller, or reads the metadata log of other brokers.
    thread: Thread,
}

/// Why the metadata cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    /// The metadata log cannot be opened.
    #[error("open the metadata log")]
    Quorum(#[from] odradek_quorum::StartError),
    /// The voters of a superseded node cannot be forgotten.
    #[error(transparent)]
    Voters(#[from] VotersFileError),
    /// The thread cannot be started.
    #[error("start the thread for the metadata")]
    Thread(#[source] io::Error),
    /// The log directory cannot be read.
    #[error("look for the metadata log")]
    Folder(#[source] io::Error),
    /// The metadata log existed before and is missing. This node must not vote under its old
    /// identity without it.
    #[error(
        "{DIRECTORY} is missing in the log directory. Put it back. If it is lost, and other \
         controllers run, replace this controller: remove the controller with \
         kafka-metadata-quorum.sh, format an empty log directory, and add the controller again"
    )]
    LostLog,
}

/// The first voters of the metadata quorum.
#[derive(Debug, Clone)]
pub(crate) enum Founders {
    /// Only this node.
    Alone,
    /// These voters. This node is one of them, unless it waits to be added to the quorum.
    Voters(InitialVoters),
    /// These voters, with directory ids that their empty folders have just drawn. That proves that
    /// none of them has a history, so this node need not ask them.
    JustDrawn(InitialVoters),
}

/// The configured addresses of a voter.
#[derive(Debug, Clone, Default)]
pub(crate) struct VoterAddresses {
    /// The address for other controllers; empty if this node has no listener for them.
    pub(crate) own: String,
    /// Where this voter looks for voters that have moved.
    pub(crate) bootstrap_servers: Vec<String>,
}

/// The parts of this node's configuration by which it decides as the active controller.
#[derive(Debug)]
pub(crate) struct ControllerRules {
    pub(crate) elections: ElectionRules,
    pub(crate) internal_topics: Vec<InternalTopic>,
    pub(crate) policy: PolicyGuard,
}

impl Metadata {
    /// Opens the metadata log in `log_directory`. When this returns, the image has all records that
    /// this node knows to be committed; a single node knows all. `dialler` connects to the other
    /// voters. Blocks for some milliseconds.
    pub(crate) async fn start(
        machine: &Machine,
        log_directory: &Path,
        dialler: Dialler,
        founders: Founders,
        addresses: VoterAddresses,
        rules: ControllerRules,
    ) -> Result<Self, StartError> {
        let log = log_directory.join(DIRECTORY);
        let finished = recovery::finish_replacement(&*machine.disk, &log);
        finished.map_err(odradek_quorum::StartError::from)?;
        let is_lost = voter_file::is_log_lost(&*machine.disk, log_directory, &log);
        if is_lost.map_err(StartError::Folder)? {
            return Err(StartError::LostLog);
        }
        let voter = key_of(&dialler.me);
        let mut config = QuorumConfig::new(log, voter);
        config.address = Bytes::from(addresses.own);
        let servers = addresses.bootstrap_servers.into_iter();
        config.bootstrap_servers = servers.map(Bytes::from).collect();
        let mut voters = BTreeMap::new();
        match &founders {
            Founders::Alone => config.standalone = true,
            Founders::Voters(initial) | Founders::JustDrawn(initial) => {
                voters = initial.described();
            }
        }
        let (quorum, images) = match start_voter(machine, &config, &dialler).await {
            Err(odradek_quorum::StartError::Superseded { generation }) => {
                start_anew(machine, log_directory, &config, generation)?;
                config.standalone = false;
                voters.clear();
                start_voter(machine, &config, &dialler).await?
            }
            started => started?,
        };
        if let Err(error) = voter_file::note(&*machine.disk, log_directory) {
            // For example, the disk is full. The next start tries again.
            tracing::debug!(%error, "cannot record that the metadata log exists");
        }
        let (requests, queue) = queue::channel();
        let stop = CancellationToken::new();
        let controller = controller::Controller::new(
            images.clone(),
            quorum.clone(),
            rules.elections,
            rules.internal_topics,
            rules.policy,
            InitialLevels::read(&*machine.disk, log_directory),
            machine.random.clone(),
        );
        let stopped = stop.clone();
        let founding = found_quorum(quorum.clone(), dialler.clone(), founders, voters);
        let founding = stop.clone().run_until_cancelled_owned(founding);
        let controlling = async move {
            join(founding, controller.run(queue, stopped)).await;
        };
        let thread = machine.threads.start("controller", controlling);
        let thread = thread.map_err(StartError::Thread)?;
        let known = KnownQuorum::FromWithin(quorum.view().clone());
        let health = quorum.health().clone();
        let voter = quorum.clone();
        let local = LocalController { voter, requests };
        Ok(Self {
            handle: MetadataHandle::new(dialler, images, known, health, Some(local)),
            stop,
            quorum: Some(quorum),
            thread,
        })
    }

    /// Reads the metadata log from one of `controllers`, on a broker that does not vote.
    /// The image is still empty when this returns.
    pub(crate) fn follow(
        machine: &Machine,
        dialler: Dialler,
        controllers: KnownVoters,
        position: &ReadPosition,
    ) -> Result<Self, StartError> {
        let (publisher, images) = Publisher::new();
        let (copy, status) = LogCopy::new(publisher);
        let health = QuorumHealth::default();
        let stop = CancellationToken::new();
        let reader = LogReader::new(
            dialler.clone(),
            controllers,
            copy,
            images.clone(),
            position.last,
            health.clone(),
        );
        let thread = machine.threads.start("metadata", reader.run(stop.clone()));
        let thread = thread.map_err(StartError::Thread)?;
        let known = KnownQuorum::Told {
            me: key_of(&dialler.me),
            status,
        };
        Ok(Self {
            handle: MetadataHandle::new(dialler, images, known, health, None),
            stop,
            quorum: None,
            thread,
        })
    }

    /// The interface for other modules.
    pub(crate) const fn handle(&self) -> &MetadataHandle {
        &self.handle
    }

    /// Completes the commits in progress, refuses all other requests, and closes the log. Blocks at
    /// the end.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        // Commits that are not done by then fail when the quorum stops.
        let _ = tokio::time::timeout(COMMITS_TIME_MAX, self.thread.ended()).await;
        if let Some(quorum) = self.quorum {
            quorum.stop();
        }
    }
}

#[cfg_attr(
    not(feature = "simulation"),
    expect(
        clippy::unused_async,
        reason = "only a simulated quorum starts as a task"
    )
)]
async fn start_voter(
    machine: &Machine,
    config: &QuorumConfig,
    dialler: &Dialler,
) -> Result<(Quorum, Images), odradek_quorum::StartError> {
    let (publisher, images) = Publisher::new();
    let transport = QuorumTransport::new(dialler.clone());
    let disk = Arc::clone(&machine.disk);
    let quorum = match &machine.threads {
        Threads::System => Quorum::start(disk, config, publisher, transport)?,
        #[cfg(feature = "simulation")]
        Threads::Tasks { metadata, .. } => {
            Quorum::start_here(disk, config, publisher, transport, metadata.clone()).await?
        }
    };
    Ok((quorum, images))
}

/// Creates the quorum of `voters`, unless it may exist already.
async fn found_quorum(
    quorum: Quorum,
    dialler: Dialler,
    founders: Founders,
    voters: BTreeMap<ReplicaKey, Bytes>,
) {
    if voters.is_empty() || !quorum.view().status().members.is_empty() {
        return;
    }
    if !matches!(founders, Founders::JustDrawn(_)) {
        let listed = StaticQuorum::of_listed(dialler.me.node_id.0, &voters);
        listed.create_if_new(&dialler, &quorum).await;
    } else if let Err(error) = quorum.bootstrap(voters).await {
        tracing::error!(%error, "this node does not belong to the metadata quorum");
    }
}

/// Makes a superseded voter a node that waits to be added to the quorum. It keeps its partitions.
fn start_anew(
    machine: &Machine,
    log_directory: &Path,
    config: &QuorumConfig,
    generation: u64,
) -> Result<(), StartError> {
    InitialVoters::default().write(&*machine.disk, log_directory)?;
    let kept = recovery::start_anew(&machine.disk, &config.directory, config.key, generation);
    let kept = kept.map_err(odradek_quorum::StartError::from)?;
    tracing::warn!(
        old_log = %kept.display(),
        "the metadata quorum was recovered without this controller, which joins it without a vote"
    );
    Ok(())
}

/// The identity of this node in the metadata quorum.
fn key_of(me: &PeerIdentity) -> ReplicaKey {
    ReplicaKey {
        node_id: me.node_id.0,
        directory_id: me.directory_id,
    }
}

/// A receiver of images, each of which is complete.
pub(crate) type Images = watch::Receiver<Arc<odradek_metadata::MetadataImage>>;

#[cfg(test)]
mod golden_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub(crate) mod test_support;
#[cfg(test)]
mod tests;
