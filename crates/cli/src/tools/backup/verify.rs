//! `odradek backup verify`: checks that the bucket has everything that a checkpoint names.
//!
//! A live cluster may sweep the checkpoint during the check. The sweeper deletes a checkpoint
//! before any of its objects. So a missing object is corruption only if the checkpoint still exists
//! after the check.

use std::collections::BTreeSet;

use jiff::Timestamp;
use odradek_protocol::Uuid;
use odradek_tier::{
    bucket::Bucket,
    names::{CheckpointName, OWNERS},
    store::StoreError,
    verify::{Depth, Verified, verify_further},
};

use super::{
    BackupFailure, TIERED_ONLY,
    words::{age, completeness, time},
};
use crate::{output, tools::plural, words::printable};

/// Each attempt reads only the objects that are new, so a few attempts catch up with a cluster.
const ATTEMPTS_MAX: usize = 5;

/// The most problems that are shown one by one.
const SHOWN_MAX: usize = 1000;

pub(super) async fn run(
    bucket: &Bucket,
    wanted: Option<i64>,
    depth: Depth,
) -> Result<(), BackupFailure> {
    let mut sound = BTreeSet::new();
    let mut attempts = 1;
    loop {
        let name = choose(bucket, wanted).await?;
        let verified = check(bucket, name, depth, &mut sound).await?;
        if verified.problems.is_empty() || exists(bucket, name).await? {
            return report(name, depth, &verified);
        }
        if wanted.is_some() || attempts == ATTEMPTS_MAX {
            return Err(BackupFailure::Swept(name.sequence));
        }
        attempts += 1;
        output::line("The cluster has replaced this checkpoint meanwhile.");
    }
}

/// As in a restore, a number means the checkpoint of the highest generation that has it.
async fn choose(bucket: &Bucket, wanted: Option<i64>) -> Result<CheckpointName, BackupFailure> {
    let listed = bucket.checkpoints().await?;
    let (Some((oldest, _)), Some((newest, _))) = (listed.first(), listed.last()) else {
        let has_owner = !bucket.store().list(OWNERS).await?.objects.is_empty();
        return Err(if has_owner {
            BackupFailure::NoCheckpoint
        } else {
            BackupFailure::Empty
        });
    };
    let wanted = wanted.unwrap_or(newest.sequence);
    let found = listed.iter().rfind(|(name, _)| name.sequence == wanted);
    found.map(|it| it.0).ok_or(BackupFailure::NoSuchCheckpoint {
        wanted,
        oldest: oldest.sequence,
        newest: newest.sequence,
    })
}

async fn exists(bucket: &Bucket, name: CheckpointName) -> Result<bool, StoreError> {
    Ok(bucket.checkpoints().await?.iter().any(|it| it.0 == name))
}

/// `sound` has the segment objects that earlier attempts have checked.
async fn check(
    bucket: &Bucket,
    name: CheckpointName,
    depth: Depth,
    sound: &mut BTreeSet<Uuid>,
) -> Result<Verified, StoreError> {
    let (checkpoint, image) = match bucket.checkpoint(name).await {
        Err(error) if error.is_loss() => {
            let problem = format!("{error}; a restore would use an older checkpoint");
            return Ok(Verified {
                problems: vec![problem],
                ..Verified::default()
            });
        }
        read => read?,
    };
    output::line(&format!(
        "Checking checkpoint {} of the cluster {}, from {} ({} ago).",
        name.sequence,
        printable(&checkpoint.cluster_id),
        time(checkpoint.created_ms),
        age(checkpoint.created_ms, Timestamp::now())
    ));
    let (complete_ms, lagging) = checkpoint.completeness(&image);
    if checkpoint.is_complete {
        output::line(&completeness(complete_ms));
    } else {
        output::line(TIERED_ONLY);
    }
    output::flush();
    let mut verified = verify_further(bucket, &image, depth, sound).await?;
    verified
        .problems
        .extend(lagging.iter().map(ToString::to_string));
    Ok(verified)
}

fn report(name: CheckpointName, depth: Depth, verified: &Verified) -> Result<(), BackupFailure> {
    let Verified {
        objects,
        bytes,
        problems,
    } = verified;
    for problem in problems.iter().take(SHOWN_MAX) {
        output::line(&printable(problem));
    }
    if SHOWN_MAX < problems.len() {
        output::line(&format!("... and {} more", problems.len() - SHOWN_MAX));
    }
    if !problems.is_empty() {
        return Err(BackupFailure::Lacking(name.sequence));
    }
    let checked = match depth {
        Depth::Indexes => "Only the indexes were read; --records reads every byte.",
        Depth::Records => "All records were read.",
    };
    output::line(&format!(
        "Checkpoint {} lacks nothing: {objects} object{} with {bytes} bytes of records. {checked}",
        name.sequence,
        plural(*objects as usize)
    ));
    Ok(())
}
