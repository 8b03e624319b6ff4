//! Lets a new node wait until it gets its cluster id and its first voters through the admin port.
//! The Kubernetes operator sends them.
//!
//! The node chooses a random directory id, and stores it in the log directory. So the id is the
//! same after a restart:
//!
//! ```text
//! <log.dirs>/directory-id
//!     version=1
//!     directory.id=<id>
//! ```
//! The node then receives the voters, formats the folder as `format` does, and continues its start.
//! An empty list of voters means that the quorum already exists. The node then waits to be added to
//! it.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
    sync::Arc,
    time::Duration,
};

use axum::{Router, http::StatusCode, routing::get};
use odradek_config::{Config, quorum::QuorumRole};
use odradek_storage::{
    disk::RealDisk,
    log_dir::{self, LogDirError},
    uuid_text,
};
use tokio::{sync::mpsc, time::timeout};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use uuid::Uuid;

use super::shutdown::StopSignals;
use crate::{
    audit::AuditLog,
    machine::random::Random,
    metadata::voters::{self, InitialVoters},
    node::format::{self, FormatOptions},
    telemetry::{
        admin_port::{AdminPort, Site},
        membership::{self, Cluster, Membership, Told},
        permission::Permission,
    },
};

const FILE_NAME: &str = "directory-id";
const HEAD: &str = "version=1\ndirectory.id=";

/// The time limit for sending the last response.
const LAST_ANSWER_MAX: Duration = Duration::from_millis(200);

/// Why a node did not get its cluster id and voters.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BootstrapError {
    /// A signal has stopped the node.
    #[error("stopped by {0} while waiting for the cluster id and the voters")]
    Interrupted(&'static str),
    /// The log directory cannot be created.
    #[error(transparent)]
    Directory(#[from] LogDirError),
    /// The directory id cannot be read or stored.
    #[error("read or write {FILE_NAME} in the log directory")]
    DirectoryId(#[source] io::Error),
    /// The admin port has failed.
    #[error("answer on the admin port")]
    Port(#[source] io::Error),
}

/// Returns when the log directory is formatted. `port` is the admin port, which stays open.
pub(crate) async fn wait(
    config: &Config,
    port: Option<&Arc<AdminPort>>,
    signals: &mut StopSignals,
    random: &Random,
    audit: &AuditLog,
) -> Result<(), BootstrapError> {
    let folder = &config.storage.directory;
    let (true, Some(port)) = (config.admin_bootstrap, port) else {
        return Ok(());
    };
    if log_dir::is_formatted(&RealDisk, folder) {
        return Ok(());
    }
    log_dir::create(&RealDisk, folder)?;
    let directory_id = directory_id(folder, random).map_err(BootstrapError::DirectoryId)?;
    let (waiting, mut told) = mpsc::channel(1);
    let site = Site {
        routes: routes(config, port.permission.clone(), directory_id, waiting),
        audit: audit.clone(),
        ..Site::default()
    };
    let stop = CancellationToken::new();
    let server = AbortOnDropHandle::new(tokio::spawn(Arc::clone(port).serve(site, stop.clone())));
    tracing::info!("waiting for the cluster id and the voters on the admin port");
    loop {
        let next = tokio::select! {
            next = told.recv() => next,
            signal = signals.next() => return Err(BootstrapError::Interrupted(signal)),
        };
        let Some(Told { cluster, reply }) = next else {
            return Err(BootstrapError::Port(ErrorKind::ConnectionAborted.into()));
        };
        let outcome = join(config, directory_id, cluster);
        let has_joined = outcome.is_ok();
        // The client may be gone. It will ask again.
        let _ = reply.send(outcome);
        if has_joined {
            break;
        }
    }
    stop.cancel();
    // An open connection must not delay the start.
    let _ = timeout(LAST_ANSWER_MAX, server).await;
    Ok(())
}

fn routes(
    config: &Config,
    permission: Permission,
    directory_id: Uuid,
    waiting: mpsc::Sender<Told>,
) -> Router {
    let membership = Membership {
        node_id: config.node_id.0,
        directory_id: uuid_text::encode(directory_id),
        is_broker_only: matches!(config.quorum, QuorumRole::Follower(_)),
        is_controller_only: config.is_controller_only(),
        cluster: None,
    };
    let not_ready = (
        StatusCode::SERVICE_UNAVAILABLE,
        "starting: waiting for the cluster id and the voters\n",
    );
    membership::routes(permission, membership, Some(waiting))
        .route("/livez", get("ok\n"))
        .route("/readyz", get(not_ready))
}

/// Formats the log directory, or returns the reason why this node does not belong to the cluster.
fn join(config: &Config, directory_id: Uuid, cluster: Cluster) -> Result<(), String> {
    if cluster.voters.is_empty() {
        let options = FormatOptions::of_member(cluster.cluster_id);
        let done = format::format(config, options).map_err(|error| error.to_string())?;
        tracing::info!("{done}");
        return Ok(());
    }
    let voters: InitialVoters = cluster.voters.parse().map_err(|error| format!("{error}"))?;
    let node_id = config.node_id.0;
    let expected = voters.find(node_id).map(|voter| voter.key.directory_id);
    if let Some(expected) = expected.filter(|expected| *expected != directory_id) {
        return Err(format!(
            "node {node_id} must have the log directory with directory id {}, but this folder has \
             id {}: the folder with the node's records is missing",
            uuid_text::encode(expected),
            uuid_text::encode(directory_id)
        ));
    }
    let options = FormatOptions::of_quorum(cluster.cluster_id, voters);
    let done = format::format(config, options).map_err(|error| error.to_string())?;
    tracing::info!("{done}");
    Ok(())
}

/// The directory id. Created at the first start, and the same afterwards.
fn directory_id(folder: &Path, random: &Random) -> io::Result<Uuid> {
    let kept = match fs::read_to_string(folder.join(FILE_NAME)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error),
    };
    let id = kept.strip_prefix(HEAD).map(str::trim_end);
    if let Some(id) = id.and_then(uuid_text::decode) {
        return Ok(id);
    }
    // A partly written file was never used, so a new id is safe.
    let id = random.uuid();
    let text = format!("{HEAD}{}\n", uuid_text::encode(id));
    voters::write_durably(&RealDisk, folder, FILE_NAME, &text)?;
    Ok(id)
}

#[cfg(test)]
#[path = "bootstrap_tests.rs"]
mod tests;
