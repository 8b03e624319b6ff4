//! `odradek backup list`: the owners, the newest checkpoints, and the cluster id for a restore.

use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use odradek_tier::{
    bucket::Bucket,
    names::{self, CheckpointName, OWNERS},
    owners,
    restore_points::format_time,
    store::{Listed, StoreError},
};

use super::{
    BackupFailure,
    words::{age, completeness, time},
};
use crate::{
    output,
    table::{Column, Table},
    words::printable,
};

/// The most checkpoints that are downloaded at the same time. Each has all metadata of a cluster.
const READS_MAX: usize = 4;

/// The facts of a checkpoint that can be read.
#[derive(Debug)]
struct Summary {
    cluster_id: String,
    created_ms: i64,
    topics: usize,
    partitions: usize,
    is_complete: bool,
    complete_ms: Option<i64>,
    is_late: bool,
}

pub(super) async fn run(bucket: &Bucket, limit: usize) -> Result<(), BackupFailure> {
    let checkpoints = bucket.checkpoints().await?;
    let newest_owner = print_owners(bucket, limit).await?;
    if checkpoints.is_empty() {
        return Err(newest_owner.map_or(BackupFailure::Empty, |_| BackupFailure::NoCheckpoint));
    }
    let newest_first = stream::iter(checkpoints.iter().rev());
    let mut reads = newest_first
        .map(async |(name, listed)| (*name, listed, summary(bucket, *name).await))
        .buffered(READS_MAX.min(limit));
    let mut table = checkpoint_table();
    let mut seen = 0;
    let mut chosen = None;
    // A restore passes over lost checkpoints, so the list goes on until it has another one.
    while (seen < limit || chosen.is_none())
        && let Some((name, listed, read)) = reads.next().await
    {
        seen += 1;
        match read {
            // The cluster has swept it since the listing.
            Err(StoreError::Missing(_)) => {}
            Err(StoreError::Damaged(_)) => table.push(unreadable_row(name, listed, "damaged")),
            Err(error @ StoreError::TooNew(_)) => {
                table.push(unreadable_row(name, listed, "later-format"));
                chosen.get_or_insert(Err(error));
            }
            Err(error) => return Err(error.into()),
            Ok(summary) => {
                table.push(row(name, &summary));
                chosen.get_or_insert(Ok((name, summary)));
            }
        }
    }
    output::table(&table);
    if let Some((oldest, listed)) = checkpoints.first().filter(|_| seen < checkpoints.len()) {
        output::line(&format!(
            "... and {} older, back to checkpoint {} of {}. --all shows them.",
            checkpoints.len() - seen,
            oldest.sequence,
            time(listed.modified_ms)
        ));
    }
    let (name, summary) = chosen.ok_or(BackupFailure::NoCheckpoint)??;
    print_advice(name, &summary, newest_owner);
    Ok(())
}

/// Returns the highest generation.
async fn print_owners(bucket: &Bucket, limit: usize) -> Result<Option<i32>, StoreError> {
    let store = &**bucket.store();
    let listed = store.list(OWNERS).await?.objects.into_iter();
    let listed = listed.filter_map(|it| Some((names::parse_owner(&it.name)?, it.modified_ms)));
    let mut listed: Vec<_> = listed.collect();
    listed.sort_unstable();
    let Some(&(newest, _)) = listed.last() else {
        return Ok(None);
    };
    let mut table = Table::new(vec![
        Column::growing("GENERATION", 0),
        Column::growing("OWNER", 0),
        Column::fixed("SINCE", 0),
    ]);
    for (generation, since_ms) in listed.iter().rev().take(limit) {
        let owner = match owners::read(store, *generation).await {
            Ok(owner) => printable(&owner.cluster_id),
            Err(StoreError::TooNew(_)) => "(later-format)".to_owned(),
            Err(error) if error.is_loss() => "(damaged)".to_owned(),
            Err(error) => return Err(error),
        };
        table.push(vec![generation.to_string(), owner, time(*since_ms)]);
    }
    output::table(&table);
    if limit < listed.len() {
        output::line(&format!("... and {} older.", listed.len() - limit));
    }
    output::line("");
    Ok(Some(newest))
}

async fn summary(bucket: &Bucket, name: CheckpointName) -> Result<Summary, StoreError> {
    let (checkpoint, image) = bucket.checkpoint(name).await?;
    let (complete_ms, lagging) = checkpoint.completeness(&image);
    Ok(Summary {
        cluster_id: printable(&checkpoint.cluster_id),
        created_ms: checkpoint.created_ms,
        topics: image.topics.len(),
        partitions: image.topics.iter().map(|it| it.partitions.len()).sum(),
        is_complete: checkpoint.is_complete,
        complete_ms,
        is_late: !lagging.is_empty(),
    })
}

fn checkpoint_table() -> Table {
    let titles = [
        "CHECKPOINT",
        "GENERATION",
        "CLUSTER-ID",
        "TIME",
        "AGE",
        "TOPICS",
        "PARTITIONS",
    ];
    let columns = titles.into_iter().map(|title| Column::growing(title, 0));
    Table::new(columns.chain([Column::fixed("CONTENT", 0)]).collect())
}

fn row(name: CheckpointName, summary: &Summary) -> Vec<String> {
    let content = match (summary.is_complete, summary.is_late) {
        (true, false) => "complete",
        (true, true) => "incomplete",
        (false, _) => "tiered-only",
    };
    vec![
        name.sequence.to_string(),
        name.generation.to_string(),
        summary.cluster_id.clone(),
        format_time(summary.created_ms),
        age(
            summary.complete_ms.unwrap_or(summary.created_ms),
            Timestamp::now(),
        ),
        summary.topics.to_string(),
        summary.partitions.to_string(),
        content.to_owned(),
    ]
}

fn unreadable_row(name: CheckpointName, listed: &Listed, content: &str) -> Vec<String> {
    vec![
        name.sequence.to_string(),
        name.generation.to_string(),
        "-".to_owned(),
        time(listed.modified_ms),
        age(listed.modified_ms, Timestamp::now()),
        "-".to_owned(),
        "-".to_owned(),
        content.to_owned(),
    ]
}

fn print_advice(name: CheckpointName, summary: &Summary, newest_owner: Option<i32>) {
    output::line("");
    if let Some(owner) = newest_owner.filter(|it| name.generation < *it) {
        output::line(&format!(
            "Generation {owner} owns the prefix, but has no backup of its own yet."
        ));
    }
    if summary.is_complete {
        output::line(&completeness(summary.complete_ms));
    } else {
        output::line(super::TIERED_ONLY);
    }
    output::line(&format!(
        "To restore checkpoint {}, start a new cluster with this tier.url and with:\n\
         tier.restore.cluster.id={}",
        name.sequence, summary.cluster_id
    ));
}
