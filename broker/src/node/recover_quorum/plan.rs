//! Describes a recovery of the quorum to the person who decides on it. Pure.

use std::{fmt, path::Path, time::Duration};

use jiff::{SignedDuration, Timestamp};
use odradek_metadata::{MetadataImage, PartitionImage, decide::quorum_recovery::last_complete};
use odradek_protocol::BrokerId;

/// The last line of a plan that is only shown.
pub(super) const NOTHING_CHANGED: &str = "Nothing has changed. To recover the quorum, stop this \
    node, and repeat this command with --execute.";

/// The last line of a plan that the next start carries out, if it comes within `lifetime`.
pub(super) fn requested(lifetime: Duration) -> String {
    let minutes = lifetime.as_secs() / 60;
    format!("This node will recover the quorum if it restarts within {minutes} minutes.")
}

/// The most partitions that a line names.
const NAMED_MAX: usize = 20;

/// The facts of one recovery.
pub(super) struct Plan<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) survivor: BrokerId,
    /// The other voters.
    pub(super) lost: Vec<BrokerId>,
    /// When the survivor last wrote its metadata log.
    pub(super) modified_ms: i64,
    pub(super) now_ms: i64,
}

impl Plan<'_> {
    /// The last lines of a plan that was carried out. `kept` is the folder of the old log.
    pub(super) fn next_steps(&self, kept: &Path) -> String {
        format!(
            "Node {} is now the only voter. Its old metadata log is in {}.\n\
             Once it runs, format the new disks with --no-initial-controllers, start their \
             nodes, and give them their votes with kafka-metadata-quorum.sh add-controller.",
            self.survivor,
            kept.display()
        )
    }

    /// The names of the partitions that meet `condition`.
    fn partitions(&self, condition: impl Fn(&PartitionImage) -> bool) -> Vec<String> {
        let mut names = Vec::new();
        for topic in self.image.topics.iter() {
            let found = topic.partitions.iter().enumerate();
            let found = found.filter(|(_, partition)| condition(partition));
            names.extend(found.map(|(index, _)| format!("{}-{index}", topic.name)));
        }
        names
    }

    fn are_all_lost(&self, brokers: &[BrokerId]) -> bool {
        brokers.iter().all(|it| self.lost.contains(it))
    }

    fn write_age(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_second(self.modified_ms / 1000).unwrap_or_default();
        let age = SignedDuration::from_secs((self.now_ms - self.modified_ms).max(0) / 1000);
        writeln!(
            f,
            "Its metadata log was last written at {time}, {age:#} ago. After a crash or a restore \
             of this node, its last change may be older. Later changes of topics, configs, users, \
             ACLs and reassignments are lost."
        )
    }

    fn write_partitions(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has_copy = |it: &PartitionImage| !self.are_all_lost(&it.replicas);
        let has_complete_copy = |it: &PartitionImage| !self.are_all_lost(&last_complete(it));
        let complete = self.partitions(has_complete_copy).len();
        writeln!(
            f,
            "Partitions with an in-sync replica on another node: {complete}."
        )?;
        let behind = self.partitions(|it| has_copy(it) && !has_complete_copy(it));
        if !behind.is_empty() {
            writeln!(
                f,
                "Partitions whose remaining replicas were not in sync, and need an unclean \
                 election: {}.",
                counted(&behind)
            )?;
        }
        let gone = self.partitions(|it| !has_copy(it));
        if !gone.is_empty() {
            writeln!(
                f,
                "Partitions that lose all their records: {}.",
                counted(&gone)
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for Plan<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let brokers = self.image.brokers.keys().copied();
        let (lost, others): (Vec<_>, Vec<_>) = brokers.partition(|it| self.lost.contains(it));
        writeln!(
            f,
            "Node {} becomes the only voter. These controllers lose their votes: {}.",
            self.survivor,
            listed(&self.lost)
        )?;
        self.write_age(f)?;
        writeln!(
            f,
            "Brokers that are taken to have lost their disks: {}.",
            listed(&lost)
        )?;
        writeln!(f, "Other brokers: {}.", listed(&others))?;
        self.write_partitions(f)?;
        writeln!(
            f,
            "Each partition stays offline until all its replicas are back, with their old disks or \
             with new ones. It then reports that its last records may be lost. Transactional \
             producers must be restarted."
        )?;
        if self.image.tier.bucket().is_some() {
            writeln!(
                f,
                "If the bucket has newer metadata than this node, the backup stops, and the \
                 status says why."
            )?;
        }
        Ok(())
    }
}

fn listed(ids: &[BrokerId]) -> String {
    if ids.is_empty() {
        return "none".to_owned();
    }
    let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
    ids.join(", ")
}

fn counted(names: &[String]) -> String {
    let named = names[..names.len().min(NAMED_MAX)].join(", ");
    let more = if NAMED_MAX < names.len() { ", …" } else { "" };
    format!("{} ({named}{more})", names.len())
}
