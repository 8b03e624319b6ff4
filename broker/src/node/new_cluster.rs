//! Decides whether a node that is its own quorum may create a cluster in an empty log directory.
//!
//! **Invariant:** an empty disk is no evidence of a new cluster. A cluster begins only if nothing
//! that could know of an earlier one objects. The voters of a larger quorum ask each other. A
//! single broker has nobody to ask, so it looks for an [`unmounted`] volume. Formatting also leaves
//! a note *beside* its log directory, which is still there when the volume is not:
//!
//! ```text
//! <parent of log.dirs>/.<name of log.dirs>.formatted
//!     CLUSTER_ID
//! ```
//! A controller-only node needs no note: it acknowledges no record, and brokers that have followed
//! another history refuse it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use odradek_config::{Config, problem::Problem, quorum::QuorumRole};
use odradek_disk::write_file_atomically;
use odradek_storage::{disk::RealDisk, log_dir};

use super::unmounted;

/// Fails if a start would create a cluster while the real one may be elsewhere. Changes no file.
pub fn check(config: &Config) -> Result<(), Problem> {
    let folder = &config.storage.directory;
    if log_dir::is_formatted(&RealDisk, folder) {
        return Ok(());
    }
    if let Err(error) = unmounted::check(folder) {
        let what = error.to_string();
        return Err(config.settings.problem("log.dirs", what, unmounted::REMEDY));
    }
    // A restore is a person's word that the old cluster is gone.
    let is_told = config.admin_bootstrap || config.tier.restore.is_some();
    if !is_single_broker(config) || is_told {
        return Ok(());
    }
    if let Some(problem) = config.zookeeper_siblings() {
        return Err(problem);
    }
    let Some(note) = note_of(folder).filter(|it| it.exists()) else {
        return Ok(());
    };
    let what = format!(
        "{} is empty, but it was formatted before, so this broker would create a second cluster",
        folder.display()
    );
    let remedy = format!(
        "mount its volume. To begin a new cluster, run kafka-storage.sh format, or delete {}",
        note.display()
    );
    Err(config.settings.problem("log.dirs", what, &remedy))
}

/// Leaves the note for a folder that has been formatted. A parent folder that this user cannot
/// write to gets none, which is no reason to fail.
pub(super) fn note_formatting(config: &Config, cluster_id: &str) {
    let folder = &config.storage.directory;
    if let Some(note) = note_of(folder).filter(|_| is_single_broker(config)) {
        let text = format!("{cluster_id}\n");
        if fs::read_to_string(&note).ok().as_ref() != Some(&text) {
            let _ = write_file_atomically(&RealDisk, &note, text.as_bytes());
        }
    }
}

fn is_single_broker(config: &Config) -> bool {
    config.quorum == QuorumRole::Alone && !config.is_controller_only()
}

fn note_of(folder: &Path) -> Option<PathBuf> {
    let folder = std::path::absolute(folder).ok()?;
    let name = folder.file_name()?.display();
    Some(folder.with_file_name(format!(".{name}.formatted")))
}
