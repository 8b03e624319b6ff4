//! The disk space that reassignments may use.
//!
//! **Invariant:** a replica that is going to leave frees nothing, because it stays until its copy
//! is complete. So the reassignments of a plan fit in any order, and all at once.

use std::collections::BTreeMap;

/// No reassignment fills a disk further than this. The rest is for the growth of its partitions.
pub const PERCENT_MAX: u32 = 90;

/// The disk of a broker, in bytes. Files of other programs only make it smaller.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Disk {
    /// The size of its replicas.
    pub used: u64,
    /// The free space, without `storage.min.free.bytes`.
    pub free: u64,
    /// The bytes that its new and its lagging replicas still have to copy.
    pub incoming: u64,
}

impl Disk {
    /// The most that its replicas can use.
    pub const fn capacity(self) -> u64 {
        self.used.saturating_add(self.free)
    }

    /// The bytes that fill it to `percent`.
    pub(crate) fn room(self, percent: u32) -> u64 {
        let limit = u128::from(self.capacity()) * u128::from(percent.min(PERCENT_MAX)) / 100;
        (limit as u64).saturating_sub(self.used.saturating_add(self.incoming))
    }
}

/// The bytes that each broker may still receive. The default limits no broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Space(BTreeMap<i32, u64>);

impl Space {
    /// Limits these brokers to [`PERCENT_MAX`].
    pub fn new(disks: impl IntoIterator<Item = (i32, Disk)>) -> Self {
        let room = |(id, disk): (i32, Disk)| (id, disk.room(PERCENT_MAX));
        Self(disks.into_iter().map(room).collect())
    }

    /// Whether the broker may get a replica of this size. A full broker gets no empty one either.
    pub fn fits(&self, broker: i32, bytes: u64) -> bool {
        self.0.get(&broker).is_none_or(|room| bytes < *room)
    }

    /// Counts a new replica that fits.
    pub fn reserve(&mut self, broker: i32, bytes: u64) {
        if let Some(room) = self.0.get_mut(&broker) {
            *room = room.saturating_sub(bytes);
        }
    }

    /// Counts a new replica on each of the brokers, or returns the first one without space.
    pub fn reserve_all(&mut self, brokers: &[i32], bytes: u64) -> Result<(), i32> {
        if let Some(full) = brokers.iter().find(|id| !self.fits(**id, bytes)) {
            return Err(*full);
        }
        for broker in brokers {
            self.reserve(*broker, bytes);
        }
        Ok(())
    }

    /// Undoes [`reserve`](Self::reserve).
    pub(crate) fn release(&mut self, broker: i32, bytes: u64) {
        if let Some(room) = self.0.get_mut(&broker) {
            *room = room.saturating_add(bytes);
        }
    }
}

/// The brokers and the sizes of a partition's replicas.
type Sizes = Vec<(i32, u64)>;

/// The free space and the replicas that brokers have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Survey {
    disks: BTreeMap<i32, Disk>,
    topics: BTreeMap<String, BTreeMap<i32, Sizes>>,
}

impl Survey {
    /// Adds the report of one broker. A replica is a topic, a partition and a size.
    pub fn add<'a>(
        &mut self,
        broker: i32,
        free: Option<u64>,
        replicas: impl IntoIterator<Item = (&'a str, i32, u64)>,
    ) {
        let mut disk = Disk::default();
        for (topic, index, bytes) in replicas {
            disk.used = disk.used.saturating_add(bytes);
            let topic = self.topics.entry(topic.to_owned()).or_default();
            topic.entry(index).or_default().push((broker, bytes));
        }
        self.disks
            .extend(free.map(|free| (broker, Disk { free, ..disk })));
    }

    /// The size of the partition's largest replica, if any was reported.
    pub fn bytes(&self, topic: &str, index: i32) -> Option<u64> {
        self.sizes(topic, index).iter().map(|it| it.1).max()
    }

    /// The reported disks. `assigned` may be newer than the reports.
    pub fn disks<'a>(
        &self,
        assigned: impl IntoIterator<Item = Replica<'a>>,
    ) -> BTreeMap<i32, Disk> {
        let mut disks = self.disks.clone();
        for it in assigned {
            let mut sizes = self.sizes(it.topic, it.index).iter();
            let present = sizes.find(|size| size.0 == it.broker).map(|size| size.1);
            if (present.is_none() || !it.is_in_sync)
                && let Some(disk) = disks.get_mut(&it.broker)
                && let Some(bytes) = self.bytes(it.topic, it.index)
            {
                disk.incoming = disk.incoming.saturating_add(bytes - present.unwrap_or(0));
            }
        }
        disks
    }

    fn sizes(&self, topic: &str, index: i32) -> &[(i32, u64)] {
        let sizes = self.topics.get(topic).and_then(|it| it.get(&index));
        sizes.map_or(&[], Vec::as_slice)
    }
}

/// A replica in the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replica<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition's number.
    pub index: i32,
    /// `node.id`.
    pub broker: i32,
    /// Whether it is in the ISR.
    pub is_in_sync: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_running_copy_is_reserved() {
        let mut survey = Survey::default();
        survey.add(1, None, [("t", 0, 300), ("t", 1, 200), ("t", 2, 90)]);
        survey.add(2, Some(850), [("t", 0, 100), ("t", 2, 50)]);
        let assigned = [(0, false), (1, true), (2, true)].map(|(index, is_in_sync)| Replica {
            topic: "t",
            index,
            broker: 2,
            is_in_sync,
        });
        let mut space = Space::new(survey.disks(assigned));
        // 900 may be used: 150 are there, and 400 are coming.
        assert_eq!(space.reserve_all(&[1, 2], 350), Err(2));
        assert_eq!(space.reserve_all(&[1, 2], 349), Ok(()));
        assert!(!space.fits(2, 1));
    }
}
