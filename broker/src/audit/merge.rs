//! Merges the repeats of logins, denials and accesses. The first event of an interval is written at
//! once, and the count of its repeats at the end of the interval.
//!
//! **Invariant:** every refusal is counted, and its sender cannot choose how many lines that takes.
//! Otherwise it could push the changes out of the rotating files. So each new line is charged to a
//! [`Shares`] account, and a refusal loses the fields that tell it from others until it fits.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, Hash, RandomState},
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

use super::event::{Actor, Event, EventOutcome, Kind};

/// The memory for the first events of successes, again for failed logins, and again for denials.
const BYTES_MAX: usize = 2 << 20;

/// The different refusals of one client in an interval.
const REFUSALS_MAX: u32 = 100;

/// The different denials of one principal in an interval, from all its addresses.
const DENIALS_OF_PRINCIPAL_MAX: u32 = 500;

/// A refusal counts once more for each such amount of groups in its line.
const GROUP_BYTES_PER_REFUSAL: usize = 8 << 10;

/// The different accesses that one connection remembers.
const ACCESSES_MAX: usize = 4096;

/// Stands for several names.
pub(super) const MANY: &str = "*";

/// The repeats of one event. The highest bit says that its interval is over.
#[derive(Debug, Clone, Default)]
pub(crate) struct Repeats(Arc<AtomicU64>);

impl Repeats {
    const CLOSED: u64 = 1 << 63;

    /// Returns whether the repeat will be reported.
    pub(super) fn add(&self) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed) < Self::CLOSED
    }

    pub(super) fn close(&self) -> u64 {
        self.0.swap(Self::CLOSED, Ordering::Relaxed)
    }
}

/// The events of one interval.
#[derive(Debug, Default)]
pub(super) struct Merger {
    hasher: RandomState,
    first: BTreeMap<u64, (Event, Repeats)>,
    shares: Shares,
    /// By [`table`].
    bytes: [usize; 3],
    /// Shared by the successes that found no room. Their repeats are not reported.
    uncounted: Repeats,
}

impl Merger {
    /// Counts a repeat, or passes the event to `write`. `None` if that has lost it.
    pub(super) fn add(
        &mut self,
        mut event: Event,
        write: impl FnOnce(Event) -> bool,
    ) -> Option<Repeats> {
        let is_refusal = event.outcome != EventOutcome::Success;
        let is_full = BYTES_MAX <= self.bytes[table(&event)];
        if is_refusal && !self.first.contains_key(&self.key(&event)) {
            let excess = if is_full {
                Some(Excess::Memory)
            } else {
                self.shares.charge(&self.hasher, &event)
            };
            match excess {
                Some(excess) => excess.blur(&mut event),
                None => self.bytes[table(&event)] += Shares::BYTES_PER_CHARGE,
            }
        }
        let key = self.key(&event);
        if let Some((_, repeats)) = self.first.get(&key) {
            repeats.add();
            return Some(repeats.clone());
        }
        if !write(event.clone()) {
            return None;
        }
        if is_full && !is_refusal {
            return Some(self.uncounted.clone());
        }
        let repeats = Repeats::default();
        let kept = event.to_keep();
        self.bytes[table(&kept)] += kept.bytes();
        self.first.insert(key, (kept, repeats.clone()));
        Some(repeats)
    }

    /// Ends the interval. Returns one event for each that was repeated.
    pub(super) fn close(self, now_ms: i64) -> impl Iterator<Item = Event> {
        self.uncounted.close();
        self.first
            .into_values()
            .filter_map(move |(mut event, repeats)| {
                let count = repeats.close();
                event.repeats = Some((count, event.time_ms));
                event.time_ms = now_ms;
                (0 < count).then_some(event)
            })
    }

    fn key(&self, event: &Event) -> u64 {
        let actor = event.actor.as_ref();
        let who = actor.map(|it| (&it.principal, &it.groups, it.address.ip(), &it.listener));
        let right = event.right.map(|it| it as i8);
        let what = (event.kind, event.operation, right, &event.resource);
        self.hasher
            .hash_one((who, what, event.outcome, &event.detail, &event.acl))
    }
}

/// The lines of refusals in this interval, by client and by principal.
#[derive(Debug, Default)]
struct Shares(BTreeMap<u64, u32>);

/// The account that has no room for another line.
#[derive(Debug, Clone, Copy)]
enum Excess {
    Client,
    Principal,
    Memory,
}

impl Shares {
    const BYTES_PER_CHARGE: usize = 2 * size_of::<(u64, u32)>();

    /// Charges a new line to its sender, unless an account is used up.
    fn charge(&mut self, hasher: &RandomState, event: &Event) -> Option<Excess> {
        let actor = event.actor.as_ref()?;
        // The name in a failed login is whatever the client likes.
        let known = (event.kind == Kind::Denial).then_some(&actor.principal);
        let client = hasher.hash_one((known, actor.address.ip()));
        let principal = known.map(|it| hasher.hash_one(it));
        let used = |key| self.0.get(&key).copied().unwrap_or(0);
        if principal.is_some_and(|it| DENIALS_OF_PRINCIPAL_MAX <= used(it)) {
            return Some(Excess::Principal);
        }
        if REFUSALS_MAX <= used(client) {
            return Some(Excess::Client);
        }
        let group_bytes: usize = actor.groups.iter().map(String::len).sum();
        let weight = 1 + (group_bytes / GROUP_BYTES_PER_REFUSAL) as u32;
        for key in principal.into_iter().chain([client]) {
            *self.0.entry(key).or_default() += weight;
        }
        None
    }
}

impl Excess {
    /// Keeps only the fields that name the account, so that its further refusals share one line.
    fn blur(self, event: &mut Event) {
        let Some(actor) = &mut event.actor else {
            return;
        };
        let nowhere = (Ipv4Addr::UNSPECIFIED, 0).into();
        match self {
            Self::Client if event.kind == Kind::Login => actor.principal = MANY.into(),
            Self::Client => {}
            Self::Principal => actor.address = nowhere,
            Self::Memory => *actor = Actor::new(MANY, nowhere, MANY),
        }
        actor.groups = Arc::default();
        if let Some((_, name)) = &mut event.resource {
            *name = MANY.into();
        }
        event.acl = None;
        event.detail = Some("too many different refusals".into());
    }
}

/// Clients without a login cannot take the room of denials.
fn table(event: &Event) -> usize {
    match (event.outcome, event.kind) {
        (EventOutcome::Success, _) => 0,
        (_, Kind::Login) => 1,
        _ => 2,
    }
}

/// The accesses of one connection, so that their repeats take no lock that others share.
#[derive(Debug, Default)]
pub(crate) struct Accesses(Mutex<HashMap<u64, Repeats>>);

impl Accesses {
    /// Counts a repeat of `access`, or calls `record`.
    pub(crate) fn note(&self, access: impl Hash, record: impl FnOnce() -> Option<Repeats>) {
        let mut known = self.0.lock();
        let key = known.hasher().hash_one(access);
        if !known.get(&key).is_some_and(Repeats::add) {
            if ACCESSES_MAX <= known.len() {
                known.clear();
            }
            known.extend(record().map(|repeats| (key, repeats)));
        }
    }
}
