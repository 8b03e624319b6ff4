//! The bits that the simulation has flipped, and whether they are still on their disks.
//!
//! A leader sends records without reading them, so a consumer can get a corrupt batch from the
//! corrupt replica. The consumer then asks again. No other broker may ever send that batch.

use std::path::PathBuf;

use bytes::Bytes;
use memchr::memmem;
use odradek_broker::simulation::MetadataImage;
use odradek_disk::{Disk, read_file};
use odradek_protocol::{BrokerId, records::HEADER_LEN};

use crate::host::{DATA_FOLDER, Host};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    flips: Vec<Flip>,
    /// The host whose metadata log has a flipped bit.
    pub(crate) in_metadata_log: Option<usize>,
}

/// A flipped bit in one replica.
#[derive(Debug)]
pub(crate) struct Flip {
    host: usize,
    topic: String,
    partition: i32,
    /// The beginning of the corrupt batch: its header, and all bytes up to the flipped one.
    damaged: Vec<u8>,
    is_on_disk: bool,
}

impl Flip {
    /// `batch` has the flipped bit at position `byte`.
    pub(crate) fn new(
        host: usize,
        topic: String,
        partition: i32,
        mut batch: Vec<u8>,
        byte: usize,
    ) -> Self {
        batch.truncate(HEADER_LEN.max(byte + 1));
        Self {
            host,
            topic,
            partition,
            damaged: batch,
            is_on_disk: true,
        }
    }

    fn is_in(&self, host: usize, topic: &str, partition: i32) -> bool {
        (self.host, self.partition) == (host, partition) && self.topic == topic
    }
}

impl Damage {
    pub(crate) fn add(&mut self, flip: Flip) {
        self.flips.push(flip);
    }

    /// Whether any replica is corrupt.
    pub(crate) fn is_on_any_disk(&self) -> bool {
        self.flips.iter().any(|flip| flip.is_on_disk)
    }

    /// Whether this replica is corrupt.
    pub(crate) fn is_on_disk(&self, host: usize, topic: &str, partition: i32) -> bool {
        let mut flips = self.flips.iter();
        flips.any(|flip| flip.is_on_disk && flip.is_in(host, topic, partition))
    }

    /// Whether this host has the only sound replica of a partition.
    pub(crate) fn leaves_alone(&self, host: usize, newest: &MetadataImage) -> bool {
        let id = |host: usize| host as i32 + 1;
        let mut flips = self.flips.iter().filter(|flip| flip.is_on_disk);
        flips.any(|flip| {
            let topic = newest.topic(&flip.topic);
            let partition = topic.and_then(|topic| topic.partition(flip.partition));
            partition.is_some_and(|partition| {
                let replicas = partition.replicas.iter().map(|it| it.0);
                replicas.filter(|it| *it != id(flip.host)).eq([id(host)])
            })
        })
    }

    /// Whether any replica on this host is corrupt.
    pub(crate) fn is_on_host(&self, host: usize) -> bool {
        let mut flips = self.flips.iter();
        flips.any(|flip| flip.is_on_disk && flip.host == host)
    }

    /// Looks for the corrupt batches on the disks. Returns how many have gone since the last call.
    /// A replica counts as corrupt until it is in sync again, because it first drops its records.
    pub(crate) fn look(&mut self, hosts: &[Host], newest: &MetadataImage) -> usize {
        let mut gone = 0;
        for flip in self.flips.iter_mut().filter(|flip| flip.is_on_disk) {
            let host = &hosts[flip.host];
            // A start may be about to put a compacted segment in its place.
            if host.broker().is_none() {
                continue;
            }
            let topic = newest.topic(&flip.topic);
            let partition = topic.and_then(|topic| topic.partition(flip.partition));
            let id = BrokerId(flip.host as i32 + 1);
            if partition.is_some_and(|it| it.replicas.contains(&id) && !it.isr.contains(&id)) {
                continue;
            }
            let files = log_files(host, &format!("{}-{}", flip.topic, flip.partition));
            let mut contents = files.iter().flat_map(|file| read_file(host.disk(), file));
            flip.is_on_disk = contents.any(|it| memmem::find(&it, &flip.damaged).is_some());
            gone += usize::from(!flip.is_on_disk);
        }
        gone
    }

    /// The part of fetched `records` before the first batch that was corrupt on `host`.
    pub(crate) fn sound_part(&self, host: usize, records: &Bytes) -> Bytes {
        let flips = self.flips.iter().filter(|flip| flip.host == host);
        let found = flips.filter_map(|flip| memmem::find(records, &flip.damaged));
        records.slice(..found.min().unwrap_or(records.len()))
    }
}

/// The segment files in a subfolder of the log directory, in order.
pub(crate) fn log_files(host: &Host, folder: &str) -> Vec<PathBuf> {
    let folder = PathBuf::from(DATA_FOLDER).join(folder);
    let entries = host.disk().list(&folder).unwrap_or_default();
    let files = entries.into_iter().map(|entry| folder.join(entry.name));
    let is_log = |file: &PathBuf| file.extension().is_some_and(|it| it == "log");
    files.filter(is_log).collect()
}
