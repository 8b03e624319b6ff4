//! The command that makes the survivor of a lost quorum its only voter.
//!
//! - this file: reads the survivor, asks the other controllers, and replaces the metadata log.
//! - `plan`: tells the user what that will cost.
//! - [`request`]: leaves the work to the next start.

mod plan;
pub(crate) mod request;

use std::{io, path::Path, sync::Arc};

use bytes::Bytes;
use odradek_config::{Config, quorum::QuorumRole};
use odradek_metadata::{ApplyError, MetadataImage, decide::quorum_recovery, records};
use odradek_protocol::BrokerId;
use odradek_quorum::{
    LogError, ReplicaKey, StateMachineError,
    recovery::{Objection, Survivor},
};
use odradek_storage::{
    checkpoint::{CheckpointError, read_identity},
    log_dir::{IDENTITY_FILE, LOCK_FILE},
};

use self::{plan::Plan, request::Request};
use super::{PeerSecurity, dialler_as, start_error::StartError, voter_addresses};
use crate::{
    diagnostics::error_chain::ErrorChain,
    machine::Machine,
    metadata::{self, publisher::replay},
    peer::{identity::PeerIdentity, quorum_transport::QuorumTransport},
};

/// Why the quorum was not recovered. Nothing has changed then.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The node has no metadata log.
    #[error("process.roles makes this node a broker only: run this command on a controller")]
    NoController,
    /// The folder is empty.
    #[error("{0} is not formatted: run this command on a controller that has kept its disk")]
    Unformatted(String),
    /// The node runs.
    #[error("{0} is in use: stop this node first")]
    Running(String),
    /// A recovery is not needed, or would lose more than necessary.
    #[error(transparent)]
    Refused(#[from] Objection),
    /// The identity of the folder cannot be read.
    #[error(transparent)]
    Identity(#[from] CheckpointError),
    /// The metadata log cannot be read.
    #[error("read the metadata log")]
    Read(#[from] odradek_quorum::StartError),
    /// A later version has written the metadata.
    #[error("read the metadata")]
    Replay(#[source] StateMachineError),
    /// The metadata contradicts itself.
    #[error("change the metadata")]
    Apply(#[from] ApplyError),
    /// The new metadata log cannot be written.
    #[error("write the new metadata log")]
    Write(#[from] LogError),
    /// The other controllers cannot be asked.
    #[error(transparent)]
    Connect(#[from] StartError),
    /// The operating system refuses a lock, a thread or a file.
    #[error("prepare the recovery")]
    System(#[from] io::Error),
}

/// When a recovery takes place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    /// The plan is only shown.
    Never,
    /// The node must be stopped.
    Now,
    /// The node may be running. Its next start checks the plan again.
    AtNextStart,
}

/// The words for the user.
#[derive(Debug)]
pub struct Report {
    /// The changes of the recovery.
    pub plan: String,
    /// The next steps.
    pub advice: String,
}

/// Returns the plan for the user, and carries it out as `timing` says.
pub fn recover_quorum(config: &Config, timing: Timing) -> Result<Report, RecoveryError> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build()?;
    runtime.block_on(recover_on(&Machine::real(), config, timing))
}

/// Recovers the quorum during a start, if there is a [`request`] and the quorum is still lost.
pub(super) async fn if_requested(machine: &Machine, config: &Config) -> Result<(), RecoveryError> {
    let disk = &*machine.disk;
    let folder = &config.storage.directory;
    match request::read(disk, folder, machine.clock.now_ms())? {
        None => return Ok(()),
        Some(Request::Expired) => {
            tracing::warn!("the quorum is not recovered: the request for that has expired");
        }
        Some(Request::Valid) => match recover_on(machine, config, Timing::Now).await {
            Ok(Report { plan, advice }) => {
                for line in plan.lines().chain(advice.lines()) {
                    tracing::warn!("{line}");
                }
            }
            Err(error @ (RecoveryError::Refused(_) | RecoveryError::NoController)) => {
                let error = ErrorChain(&error);
                tracing::warn!(%error, "the quorum is not recovered, despite the request");
            }
            Err(error) => return Err(error),
        },
    }
    Ok(request::remove(disk, folder)?)
}

async fn recover_on(
    machine: &Machine,
    config: &Config,
    timing: Timing,
) -> Result<Report, RecoveryError> {
    let disk = &machine.disk;
    let folder = &config.storage.directory;
    let shown = || folder.display().to_string();
    let me = identity(machine, config, folder)?;
    let lock = (timing == Timing::Now).then(|| disk.lock(&folder.join(LOCK_FILE)));
    let lock = lock.transpose()?;
    if matches!(lock, Some(None)) {
        return Err(RecoveryError::Running(shown()));
    }
    let key = ReplicaKey {
        node_id: me.node_id.0,
        directory_id: me.directory_id,
    };
    let log = folder.join(metadata::DIRECTORY);
    let survivor = Survivor::read(disk, &log, key)?;
    let servers = voter_addresses(config, String::new()).bootstrap_servers;
    let servers: Vec<_> = servers.into_iter().map(Bytes::from).collect();
    let security = PeerSecurity::open(&config.peers).map_err(StartError::state(
        "read the certificates for connections to other brokers",
    ))?;
    let transport = QuorumTransport::new(dialler_as(config, machine, me, security));
    survivor.check(&transport, &servers).await?;

    let image = replay(&survivor).map_err(RecoveryError::Replay)?;
    let lost = survivor.other_voters().into_iter();
    if lost.len() == 0 && image.brokers.keys().all(|id| *id == config.node_id) {
        return Err(Objection::Alone.into());
    }
    let plan = Plan {
        image: &image,
        survivor: config.node_id,
        lost: lost.map(|it| BrokerId(it.node_id)).collect(),
        modified_ms: survivor.modified_ms,
        now_ms: machine.clock.now_ms(),
    };
    let advice = match timing {
        Timing::Never => plan::NOTHING_CHANGED.to_owned(),
        Timing::AtNextStart => {
            request::write(&**disk, folder, plan.now_ms)?;
            plan::requested(request::LIFETIME)
        }
        Timing::Now => {
            let kept = survivor.take_over(disk, &log, recovered_snapshot(&image)?, plan.now_ms)?;
            plan.next_steps(&kept)
        }
    };
    let plan = plan.to_string();
    Ok(Report { plan, advice })
}

fn identity(
    machine: &Machine,
    config: &Config,
    folder: &Path,
) -> Result<PeerIdentity, RecoveryError> {
    if matches!(config.quorum, QuorumRole::Follower(_)) {
        return Err(RecoveryError::NoController);
    }
    let stored = read_identity(&*machine.disk, &folder.join(IDENTITY_FILE))?;
    let stored = stored.ok_or_else(|| RecoveryError::Unformatted(folder.display().to_string()))?;
    Ok(PeerIdentity {
        cluster_id: Arc::from(stored.cluster_id),
        node_id: stored.node_id,
        directory_id: stored.directory_id,
        incarnation_id: machine.random.uuid(),
    })
}

fn recovered_snapshot(image: &MetadataImage) -> Result<Bytes, ApplyError> {
    let mut recovered = image.clone();
    for record in quorum_recovery::recover_quorum(image) {
        recovered.apply(record, image.applied_index)?;
    }
    Ok(records::encode_batch(&recovered.to_records()))
}
