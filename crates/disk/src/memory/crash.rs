//! Builds the file systems that a crash could have left, from a recorded history.
//!
//! At each point of the history some changes are durable, because a sync covers them. The others
//! are *unsynced*. A power loss keeps any subset of the unsynced changes, and may keep only a part
//! of a write. If only the process dies, all changes are kept, but the write in progress may be
//! torn.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use super::MemoryDisk;
use super::image::{Change, Image, NodeId};

/// The unit in which disks write, in bytes. A write is torn only at multiples of it.
pub const SECTOR_BYTES: u64 = 512;

/// The suffix in the site name of a sync that has no unsynced changes.
const NOTHING: &str = ": nothing";

#[derive(Debug, Clone)]
pub(super) enum Event {
    Change(Change),
    Sync { node: NodeId, site: String },
    FailedSync { node: NodeId },
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change(change) => change.fmt(f),
            Self::Sync { node, site } => write!(f, "sync {node}, {site}"),
            Self::FailedSync { node } => write!(f, "failed sync {node}"),
        }
    }
}

/// The events of a file system, in order.
#[derive(Debug, Clone)]
pub struct History {
    pub(super) initial: Image,
    pub(super) events: Vec<Event>,
    /// The number of events that an earlier process left.
    pub(super) inherited: usize,
    pub(super) boot: u64,
}

impl History {
    /// The names of all sync sites. A site is identified by the kind of file and the last change.
    /// Syncs without unsynced changes are left out.
    pub fn sync_sites(&self) -> BTreeSet<String> {
        let site = |event: &Event| match event {
            Event::Sync { site, .. } if !site.contains(NOTHING) => Some(site.clone()),
            _ => None,
        };
        self.events.iter().filter_map(site).collect()
    }

    /// The number of events before the first sync whose site name contains `part`.
    pub fn events_before_sync(&self, part: &str) -> Option<usize> {
        let wanted =
            |event: &Event| matches!(event, Event::Sync { site, .. } if site.contains(part));
        self.events.iter().position(wanted)
    }

    /// Visits every point of the history, from its start to after the last event. Syncs at
    /// `ignored_site` have no effect, as if they were missing in the code.
    pub fn for_each_point(&self, ignored_site: Option<&str>, mut visit: impl FnMut(&CrashPoint)) {
        let mut point = self.beginning();
        if self.inherited == 0 {
            visit(&point);
        }
        for event in &self.events {
            point.advance(event, ignored_site);
            if self.inherited <= point.events {
                visit(&point);
            }
        }
    }

    /// The point after the last event.
    pub(super) fn end(&self) -> CrashPoint {
        let mut point = self.beginning();
        for event in &self.events {
            point.advance(event, None);
        }
        point
    }

    fn beginning(&self) -> CrashPoint {
        CrashPoint {
            events: 0,
            boot: self.boot,
            durable: self.initial.clone(),
            durable_version: 0,
            unsynced: Vec::new(),
        }
    }
}

/// A change that no sync covers yet.
#[derive(Debug, Clone)]
struct Unsynced {
    /// Its index in the history.
    id: usize,
    /// Whether a sync of this change failed, so that no later sync makes it durable. This applies
    /// only to file contents. Names are in the file system's journal: either a later sync writes
    /// them, or all later writes fail.
    lost: bool,
    change: Change,
}

/// A point in a history at which the machine or the process may stop.
#[derive(Debug)]
pub struct CrashPoint {
    events: usize,
    boot: u64,
    durable: Image,
    durable_version: usize,
    unsynced: Vec<Unsynced>,
}

/// The part of one unsynced change that survives a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kept {
    /// All of it.
    Whole,
    /// Nothing.
    Nothing,
    /// Only the length of the file. Its new part has zeros, and older bytes stay as they were.
    LengthOnly,
    /// The sectors before the n-th sector boundary inside the write.
    SectorsBefore(u64),
    /// The sectors from the n-th sector boundary inside the write on.
    SectorsFrom(u64),
    /// All sectors but the one that begins at the n-th sector boundary inside the write.
    AllButSector(u64),
}

impl CrashPoint {
    /// How many events of the history have happened.
    pub fn events(&self) -> usize {
        self.events
    }

    /// How many changes are not durable.
    pub fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    /// Changes whenever something becomes durable. Together with [`unsynced_id`](Self::unsynced_id)
    /// it identifies a state.
    pub fn durable_version(&self) -> usize {
        self.durable_version
    }

    /// The index of an unsynced change in the history.
    pub fn unsynced_id(&self, index: usize) -> usize {
        self.unsynced[index].id
    }

    /// The number of sector boundaries inside an unsynced change. It can tear at each of them.
    pub fn tears(&self, index: usize) -> u64 {
        match &self.unsynced[index].change {
            Change::Write { position, data, .. } => {
                let end = position + data.len() as u64;
                (end.div_ceil(SECTOR_BYTES) - position / SECTOR_BYTES).saturating_sub(1)
            }
            _ => 0,
        }
    }

    /// Whether an unsynced change writes bytes (rather than a length or a name).
    pub fn is_write(&self, index: usize) -> bool {
        matches!(self.unsynced[index].change, Change::Write { .. })
    }

    /// The file system after a power loss at this point. `kept` decides for each unsynced change.
    pub fn after_power_loss(&self, mut kept: impl FnMut(usize) -> Kept) -> MemoryDisk {
        let mut image = self.durable.clone();
        for (index, unsynced) in self.unsynced.iter().enumerate() {
            keep(&mut image, &unsynced.change, kept(index));
        }
        MemoryDisk::from_image(image, self.boot + 1)
    }

    /// The file system after a random power loss at this point. `random` first chooses the
    /// probability that a change survives, then the result for each change, including torn writes.
    pub fn after_random_power_loss(&self, random: &mut fastrand::Rng) -> MemoryDisk {
        let kept_percent = *random
            .choice(&[0, 20, 50, 80, 100])
            .expect("the list is not empty");
        self.after_power_loss(|index| {
            let tears = self.tears(index);
            if random.u32(..100) >= kept_percent {
                return Kept::Nothing;
            }
            match random.u32(..16) {
                0 if tears > 0 => Kept::SectorsBefore(random.u64(..tears)),
                1 if tears > 0 => Kept::SectorsFrom(random.u64(..tears)),
                2 if tears > 0 => Kept::AllButSector(random.u64(..tears)),
                3 if self.is_write(index) => Kept::LengthOnly,
                _ => Kept::Whole,
            }
        })
    }

    /// The file system after the process dies at this point. Unsynced changes are kept, and stay
    /// unsynced. If the last event was a write and `written` is given, only that many of its bytes
    /// are kept.
    pub fn after_process_death(&self, written: Option<usize>) -> MemoryDisk {
        let disk = MemoryDisk::from_image(self.durable.clone(), self.boot);
        for unsynced in &self.unsynced {
            let mut change = unsynced.change.clone();
            if let (Change::Write { data, .. }, Some(written)) = (&mut change, written)
                && unsynced.id + 1 == self.events
            {
                *data = data.get(..written).unwrap_or(data).into();
            }
            disk.state.lock().change(change);
        }
        disk.state.lock().inherited = self.unsynced.len();
        disk
    }

    /// The length of the last event in bytes, if it was a write.
    pub fn last_write_len(&self) -> Option<usize> {
        match self.unsynced.last() {
            Some(Unsynced {
                id,
                change: Change::Write { data, .. },
                ..
            }) if id + 1 == self.events => Some(data.len()),
            _ => None,
        }
    }

    fn advance(&mut self, event: &Event, ignored_site: Option<&str>) {
        let id = self.events;
        self.events += 1;
        match event {
            Event::Change(change) => {
                let lost = false;
                let change = change.clone();
                self.unsynced.push(Unsynced { id, lost, change });
            }
            Event::Sync { site, .. } if ignored_site == Some(site) => {}
            Event::Sync { node, .. } => self.sync(*node),
            Event::FailedSync { node } => {
                let of_node = |it: &&mut Unsynced| it.change.is_of_file(*node);
                let lost = self.unsynced.iter_mut().filter(of_node);
                lost.for_each(|it| it.lost = true);
            }
        }
    }

    fn sync(&mut self, node: NodeId) {
        let is_covered = |it: &mut Unsynced| it.change.synced_by() == node && !it.lost;
        let covered: Vec<_> = self.unsynced.extract_if(.., is_covered).collect();
        for Unsynced { id, change, .. } in &covered {
            self.durable.apply(change);
            // An older lost write must not overwrite this newer change after a crash.
            let older = self.unsynced.iter_mut().filter(|it| it.id < *id);
            older.for_each(|it| it.change.give_way(change));
        }
        if !covered.is_empty() {
            self.durable_version = self.events;
        }
    }
}

fn keep(image: &mut Image, change: &Change, kept: Kept) {
    let Change::Write {
        file,
        position,
        data,
    } = change
    else {
        if kept == Kept::Whole {
            image.apply(change);
        }
        return;
    };
    let boundary = |nth: u64| {
        let at = (position / SECTOR_BYTES + 1 + nth) * SECTOR_BYTES - position;
        usize::try_from(at).map_or(data.len(), |at| at.min(data.len()))
    };
    match kept {
        Kept::Whole => image.write(*file, *position, data),
        Kept::Nothing => {}
        Kept::LengthOnly => image.write(*file, position + data.len() as u64, &[]),
        Kept::SectorsBefore(nth) => image.write(*file, *position, &data[..boundary(nth)]),
        Kept::SectorsFrom(nth) => {
            let from = boundary(nth);
            image.write(*file, position + from as u64, &data[from..]);
        }
        Kept::AllButSector(nth) => {
            let end = boundary(nth);
            let from = boundary(nth + 1);
            image.write(*file, *position, &data[..end]);
            image.write(*file, position + from as u64, &data[from..]);
        }
    }
}

/// Names the site of a sync of `node`. The name has the kind of file and the last unsynced change,
/// which the code wants to make durable.
pub(super) fn site(events: &[Event], node: NodeId, path: &Path) -> String {
    let unsynced = events.iter().rev().find_map(|event| match event {
        Event::Sync { node: synced, .. } if *synced == node => Some(None),
        Event::Change(change) if change.synced_by() == node => Some(Some(describe(change))),
        _ => None,
    });
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or("/");
    let change = unsynced.flatten().map(|change| format!(": {change}"));
    format!("{}{}", kind(name), change.as_deref().unwrap_or(NOTHING))
}

fn describe(change: &Change) -> String {
    match change {
        Change::Write { .. } => "write".to_owned(),
        Change::SetLen { .. } => "set length".to_owned(),
        Change::Create { name, .. } => format!("create {}", kind(name)),
        Change::Rename { to, .. } => format!("rename to {}", kind(to)),
        Change::Remove { name, .. } => format!("remove {}", kind(name)),
    }
}

/// A file name without its variable parts: offsets, topics, partitions and UUIDs.
fn kind(name: &str) -> String {
    if let Some((topic, rest)) = name.rsplit_once('-')
        && !topic.is_empty()
    {
        if rest.bytes().all(|byte| byte.is_ascii_digit()) {
            return "TOPIC-N".to_owned();
        }
        if rest == "delete" || rest == "stray" {
            return format!("TOPIC-N.*-{rest}");
        }
    }
    let is_number = |name: &str| {
        name.bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'-')
    };
    match name.split_once('.') {
        Some((offset, suffix)) if is_number(offset) => format!("*.{suffix}"),
        _ => name.to_owned(),
    }
}
