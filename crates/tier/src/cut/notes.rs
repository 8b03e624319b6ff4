//! Writes the sentences of the restore report about the [consistent cut](super): which transactions
//! were aborted, which groups were rewound, and for which producers and groups consistency cannot
//! be guaranteed.
//!
//! Each exception to the cut's guarantees has the words "may be inconsistent", and these sentences
//! come first. A sentence names at most one group, at its start, where the console checks its ACLs.

use std::collections::{BTreeMap, BTreeSet};

use odradek_metadata::{MetadataImage, tier_records::RestoredEnd};

use super::{
    OffsetKey,
    scan::{Scan, Scans, TransactionId},
    window::Window,
};
use crate::names::Folder;

type Ends = BTreeMap<Folder, RestoredEnd>;

/// Why the restored state may be inconsistent for a producer or a group.
#[derive(Debug, Clone, Copy)]
pub(super) enum Doubt {
    Gap(Folder),
    OldFormat,
    Undated(Folder),
    LongOpen(Folder),
    Compacted(Folder),
    ReadAborted(Folder),
    Deleted(Folder),
}

impl Doubt {
    fn text(self, image: &MetadataImage) -> String {
        let (before, folder, after) = match self {
            Self::OldFormat => {
                return "the backup does not say how its partitions fit together, which needs \
                        metadata.version 30 and a first report of the brokers"
                    .to_owned();
            }
            Self::Gap(it) => ("any output to", it, "may be in a gap of the backup"),
            Self::Undated(it) => (
                "nothing shows whether",
                it,
                "lacks a part, or had deleted it",
            ),
            Self::LongOpen(it) => ("one was open in", it, "for over an hour"),
            Self::Compacted(it) => (
                "compaction of",
                it,
                "may have removed the values from before the aborted ones",
            ),
            Self::Deleted(it) => (
                "its offset in",
                it,
                "is below the log start, so it skips records that were deleted",
            ),
            Self::ReadAborted(it) => (
                "it has read records of",
                it,
                "that are now aborted, and gets them twice if their producer repeats them",
            ),
        };
        format!("{before} {} {after}", name(image, folder))
    }
}

/// The first doubt about each producer and each group, and the groups whose offsets were rewound.
#[derive(Debug, Default)]
pub(super) struct Notes {
    producers: BTreeMap<i64, Doubt>,
    groups: BTreeMap<String, Doubt>,
    rewound: BTreeSet<String>,
}

impl Notes {
    pub(super) fn doubt(&mut self, producer_id: i64, doubt: Doubt) {
        self.producers.entry(producer_id).or_insert(doubt);
    }

    pub(super) fn finish(
        mut self,
        window: &Window<'_>,
        scans: &Scans,
        ends: &Ends,
        aborted: &BTreeSet<TransactionId>,
    ) -> Vec<String> {
        let image = window.image;
        let gap = self.add_producers(window, scans, ends);
        for (folder, scan) in scans {
            for (group, last_ms) in &scan.groups {
                let is_unchecked = !window.has_reports() && window.since_ms <= *last_ms;
                self.doubt_group(
                    group,
                    gap.or_else(|| is_unchecked.then_some(Doubt::OldFormat)),
                );
            }
            self.add_groups(image, scan, ends[folder].commits_from, ends, aborted);
        }
        let quoted = |group: &str| format!("The group {:?}", format!("{group:.255}"));
        let groups = self.groups.iter().map(|(group, it)| (quoted(group), it));
        let producers = self.producers.iter();
        let producers =
            producers.map(|(id, it)| (format!("The transactions of producer {id}"), it));
        let doubts = groups.chain(producers);
        let doubts =
            doubts.map(|(who, it)| format!("{who} may be inconsistent: {}.", it.text(image)));
        let rewound = self.rewound.iter().map(|group| {
            format!(
                "{} loses its last offset commits, which were newer than the backup of some \
                 records. Without an earlier commit, auto.offset.reset applies.",
                quoted(group)
            )
        });
        doubts
            .chain(rewound)
            .chain(aborts(image, scans, aborted))
            .collect()
    }

    /// Returns the first gap.
    fn add_producers(&mut self, window: &Window<'_>, scans: &Scans, ends: &Ends) -> Option<Doubt> {
        let mut gap = None;
        for (topic, folder) in window.partitions() {
            let Some((scan, end)) = scans.get(&folder).zip(ends.get(&folder)) else {
                continue;
            };
            if scan.has_loss() || window.is_gap(topic, folder) {
                gap.get_or_insert(Doubt::Gap(folder));
                for id in scan.producers.keys() {
                    self.doubt(*id, Doubt::Gap(folder));
                }
            }
            for (id, _) in scan
                .open
                .iter()
                .filter(|it| it.1.upload_ms < window.since_ms)
            {
                self.doubt(*id, Doubt::LongOpen(folder));
            }
            for range in end.aborted.iter().filter(|_| scan.is_compacted) {
                self.doubt(range.producer_id, Doubt::Compacted(folder));
            }
        }
        gap
    }

    fn add_groups(
        &mut self,
        image: &MetadataImage,
        scan: &Scan,
        commits_from: i64,
        ends: &Ends,
        aborted: &BTreeSet<TransactionId>,
    ) {
        let mut restored: BTreeMap<_, _> =
            scan.plain.iter().map(|it| (it.0, it.1.offset)).collect();
        for commit in &scan.commits {
            for (key, offset) in &commit.part.offsets {
                self.doubt_group(&key.group, self.producers.get(&commit.id.0).copied());
                if aborted.contains(&commit.id) {
                    self.rewound.insert(key.group.clone());
                } else {
                    self.doubt_group(&key.group, read_aborted(image, ends, key, *offset));
                    let highest = restored.entry(key).or_default();
                    *highest = (*highest).max(*offset);
                }
            }
        }
        for (key, plain) in &scan.plain {
            self.doubt_group(&key.group, read_aborted(image, ends, key, plain.offset));
            if (0..=plain.position).contains(&commits_from) {
                self.rewound.insert(key.group.clone());
            }
        }
        for (key, offset) in restored {
            self.doubt_group(&key.group, below_log_start(image, key, offset));
        }
    }

    fn doubt_group(&mut self, group: &str, doubt: Option<Doubt>) {
        if let Some(doubt) = doubt {
            self.groups.entry(group.to_owned()).or_insert(doubt);
        }
    }
}

fn read_aborted(image: &MetadataImage, ends: &Ends, key: &OffsetKey, offset: i64) -> Option<Doubt> {
    let folder = Folder {
        topic_id: image.topic(&key.topic)?.id,
        partition: key.partition,
    };
    let has_read = ends
        .get(&folder)?
        .aborted
        .iter()
        .any(|it| it.first < offset);
    has_read.then_some(Doubt::ReadAborted(folder))
}

/// A deletion of records reaches the backup before the offset commit that allowed it. An `offset`
/// of 0 may stand for an unknown one.
fn below_log_start(image: &MetadataImage, key: &OffsetKey, offset: i64) -> Option<Doubt> {
    let folder = Folder {
        topic_id: image.topic(&key.topic)?.id,
        partition: key.partition,
    };
    let start = image.tier.pointer(folder.topic_id, folder.partition)?.start;
    (1..start)
        .contains(&offset)
        .then_some(Doubt::Deleted(folder))
}

/// One sentence for each producer and partition.
fn aborts(image: &MetadataImage, scans: &Scans, aborted: &BTreeSet<TransactionId>) -> Vec<String> {
    let mut counts = BTreeMap::new();
    for (folder, scan) in scans {
        for commit in scan.commits.iter().filter(|it| aborted.contains(&it.id)) {
            counts
                .entry((commit.id.0, *folder))
                .or_insert((commit.part.first, 0))
                .1 += 1;
        }
    }
    let each = counts.into_iter().map(|((id, folder), (first, count))| {
        format!(
            "{count} committed transaction(s) of producer {id} in {}, from offset {first} on, were \
             aborted: the backup lacks a part of them, or of an earlier one.",
            name(image, folder)
        )
    });
    each.collect()
}

fn name(image: &MetadataImage, folder: Folder) -> String {
    let topic = image.topic_by_id(folder.topic_id);
    format!("{}-{}", topic.map_or("", |it| &it.name), folder.partition)
}
