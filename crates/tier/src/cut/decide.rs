//! Chooses the transactions that a restore aborts, and the offset commits that it drops, because
//! the backups of partitions end at different times. The input is a [`Scan`] of each partition.
//!
//! A committed transaction is aborted if the backup of one of its partitions ends before its
//! marker. So is each later transaction that commits offsets for the same group and partition, or
//! the group would skip input. Offset commits outside of transactions do not say where their output
//! went, so they are rewound to the time up to which all partitions are complete.

use std::collections::{BTreeMap, BTreeSet};

use odradek_metadata::{
    decide::tier::restore::Cut,
    tier_records::{AbortedRange, RestoredEnd},
};

use super::{
    notes::{Doubt, Notes},
    scan::{Scan, Scans, TransactionId},
    window::Window,
};
use crate::names::Folder;

/// The aborted offset ranges are stored in the metadata, so they are limited. After this many in
/// one partition, the producer's remaining transactions there are aborted too.
const RANGES_MAX: usize = 100;

type Aborted = BTreeSet<TransactionId>;

/// Whether the backup of one partition has its part of a committed transaction.
enum Presence {
    Present,
    Missing,
    /// The backup has a gap. An abort would not help, because earlier transactions are partial too.
    Gap,
    /// Retention may have deleted the part, or it may be too new. That is no reason for an abort.
    Unknown,
}

impl Presence {
    fn of(window: &Window<'_>, scans: &Scans, folder: Folder, id: TransactionId) -> Self {
        let topic = window.image.topic_by_id(folder.topic_id);
        // A deleted topic needs no part.
        let known = topic.zip(scans.get(&folder));
        let Some((topic, scan)) = known.filter(|it| !it.1.committed.contains(&id)) else {
            return Self::Present;
        };
        let has_later = scan.producers.get(&id.0).is_some_and(|it| Some(id) < *it);
        let open = scan.open.get(&id.0);
        let has_ended = has_later || open.is_none_or(|it| Some(id.1) < it.epoch);
        // With the marker's epoch, the open transaction may be this one or the next.
        let may_have_ended = has_ended || open.is_some_and(|it| it.epoch == Some(id.1));
        let is_old = has_ended && window.was_complete(folder, id.2);
        // Retention, DeleteRecords or compaction may have removed the marker.
        let is_trimmed = scan.is_compacted || 0 < scan.pointer.start && !scan.has_skipped;
        if window.is_gap(topic, folder) || scan.has_loss() && (has_later || is_old) {
            Self::Gap
        } else if is_trimmed && (has_later || is_old) || scan.has_skipped && is_old {
            Self::Present
        } else if (is_trimmed && may_have_ended || scan.has_skipped && has_ended)
            && window.is_undated(folder, id.2)
        {
            Self::Unknown
        } else {
            Self::Missing
        }
    }
}

/// The changes for each partition, and the sentences for the report.
pub fn cut(window: &Window<'_>, scans: &Scans) -> Cut {
    let mut notes = Notes::default();
    let mut aborted = partial(window, scans, &mut notes);
    // An abort in one partition may have successors in another.
    loop {
        let count = aborted.len();
        let ends = scans
            .iter()
            .map(|(folder, it)| (*folder, end_of(window, it, &mut aborted)));
        let ends: BTreeMap<_, _> = ends.collect();
        if count == aborted.len() {
            let notes = notes.finish(window, scans, &ends, &aborted);
            let ends = ends
                .into_iter()
                .map(|(it, end)| ((it.topic_id, it.partition), end));
            return Cut {
                ends: ends.collect(),
                notes,
                ..Cut::default()
            };
        }
    }
}

/// The transactions that some partition lacks.
fn partial(window: &Window<'_>, scans: &Scans, notes: &mut Notes) -> Aborted {
    let mut checked = BTreeSet::new();
    let mut partial = Aborted::new();
    for commit in scans.values().flat_map(|it| &it.commits) {
        let id = commit.id;
        // The time of the upload guards against a coordinator whose clock was ahead.
        if id.2.min(commit.part.upload_ms) < window.since_ms {
            continue;
        }
        let Some(participants) = &commit.participants else {
            notes.doubt(id.0, Doubt::OldFormat);
            continue;
        };
        if !checked.insert(id) {
            continue;
        }
        for folder in participants.partitions() {
            match Presence::of(window, scans, folder, id) {
                Presence::Present => {}
                Presence::Missing => _ = partial.insert(id),
                Presence::Gap => notes.doubt(id.0, Doubt::Gap(folder)),
                Presence::Unknown => notes.doubt(id.0, Doubt::Undated(folder)),
            }
        }
    }
    partial
}

/// The changes of one partition. Adds the transactions that depend on aborted ones.
fn end_of(window: &Window<'_>, scan: &Scan, aborted: &mut Aborted) -> RestoredEnd {
    // A mirror topic stays equal to its source, which has the rest of each transaction.
    if window
        .image
        .mirrors
        .state(scan.pointer.topic_id)
        .is_mirrored()
    {
        return RestoredEnd::default();
    }
    // The ranges of each producer, and whether its last commit is in the last range.
    let mut producers = BTreeMap::<_, (Vec<AbortedRange>, bool)>::new();
    // The first aborted marker for each key.
    let mut undone = BTreeMap::new();
    for commit in &scan.commits {
        let producer_id = commit.id.0;
        let first = commit.part.first;
        let last = commit.marker;
        let (ranges, continues) = producers.entry(producer_id).or_default();
        let keys = commit.part.offsets.iter().map(|it| &it.0);
        if ranges.len() == RANGES_MAX || keys.clone().any(|it| undone.contains_key(it)) {
            aborted.insert(commit.id);
        }
        let is_aborted = aborted.contains(&commit.id);
        if is_aborted {
            for key in keys {
                undone.entry(key).or_insert(last);
            }
            match ranges.last_mut().filter(|_| *continues) {
                Some(range) => range.last = last,
                None => ranges.push(AbortedRange {
                    producer_id,
                    first,
                    last,
                }),
            }
        }
        *continues = is_aborted;
    }
    // The leader's marker does not reach readers of remote segments, which know the real outcome.
    let open = scan.open.iter();
    let open = open.filter(|it| it.1.first < scan.pointer.end && window.has_reports());
    let open = open.map(|(&producer_id, part)| AbortedRange {
        producer_id,
        first: part.first,
        last: scan.pointer.backup_end() - 1,
    });
    undone.retain(|key, marker| scan.plain.get(*key).is_some_and(|it| *marker < it.position));
    let commits_from = undone.into_values().chain(scan.premature_from).min();
    RestoredEnd {
        aborted: producers
            .into_values()
            .flat_map(|it| it.0)
            .chain(open)
            .collect(),
        commits_from: commits_from.unwrap_or(-1),
        ..RestoredEnd::default()
    }
}
