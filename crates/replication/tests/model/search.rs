//! Visits every reachable state, the nearest first, and checks the invariants in each.

use std::{
    collections::{HashSet, VecDeque},
    hash::{DefaultHasher, Hash, Hasher},
};

use odradek_replication::Purpose;

use crate::{
    cluster::{Cluster, Event, Life},
    controller::{BROKERS, Controller, Metadata, Volume},
    log::Record,
};

/// A longer run means that the replicas never come to rest.
const EVENTS_MAX: usize = 120;

/// A part of all possible runs. Fetches, reports and the return of brokers are always possible.
pub(crate) struct Scenario {
    pub(crate) replicas: i32,
    pub(crate) min_in_sync: usize,
    /// `false` stands for write caching.
    pub(crate) is_synced: bool,
    /// These events happen first, in this order.
    pub(crate) beginning: Vec<Event>,
    /// Groups of other events, and how often one of each group may happen.
    pub(crate) budgets: Vec<(Vec<Event>, u8)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Violation {
    /// No replica has a committed record any more.
    Lost,
    /// A consumer can read another record in the place of a committed one.
    Replaced,
    /// The current leader tells clients of a log end that excludes a committed record.
    Denied,
    /// All brokers run, but the ISR is not full, and no event changes that.
    Stuck,
    /// See [`EVENTS_MAX`].
    Endless,
}

impl Scenario {
    /// The number of states, or a shortest run to a violation that `counts`.
    pub(crate) fn explore(
        &self,
        counts: impl Fn(Violation) -> bool,
    ) -> Result<usize, (Violation, Vec<Event>)> {
        let controller = &mut Controller::new(self.replicas, self.min_in_sync);
        let new = Cluster::new(controller, self.is_synced);
        let first = self.beginning.iter().fold(new, |cluster, event| {
            cluster
                .after(*event, controller)
                .unwrap_or_else(|| panic!("{event:?} is impossible"))
        });
        let events = self.events();
        let left: Vec<_> = self.budgets.iter().map(|it| it.1).collect();
        let mut seen = HashSet::new();
        // For each state but the first: its predecessor, and the event between them.
        let mut steps = vec![None];
        let mut queue = VecDeque::from([(first, left, 0, 0)]);
        while let Some((cluster, left, number, depth)) = queue.pop_front() {
            let own = fingerprint(&cluster);
            let mut is_at_rest = true;
            for &(event, group) in events
                .iter()
                .filter(|(_, group)| group.is_none_or(|it| 0 < left[it]))
            {
                let Some(next) = cluster.after(event, controller) else {
                    continue;
                };
                let print = fingerprint(&next);
                let mut left = left.clone();
                match group {
                    _ if print == own => continue,
                    Some(group) => left[group] -= 1,
                    None => is_at_rest = false,
                }
                if seen.insert(fingerprint(&(print, &left))) {
                    queue.push_back((next, left, steps.len(), depth + 1));
                    steps.push(Some((number, event)));
                }
            }
            let metadata = &controller.versions[cluster.metadata];
            let progress = [
                (
                    Violation::Stuck,
                    is_at_rest && !is_whole(&cluster, metadata),
                ),
                (Violation::Endless, EVENTS_MAX < depth),
            ];
            let mut checks = Self::safety(&cluster).into_iter().chain(progress);
            if let Some((violation, _)) = checks.find(|(it, is_so)| *is_so && counts(*it)) {
                let back = std::iter::successors(steps[number], |(before, _)| steps[*before]);
                let mut run: Vec<_> = back.map(|(_, event)| event).collect();
                run.reverse();
                return Err((violation, run));
            }
        }
        Ok(steps.len())
    }

    /// Each event, with the budget that it needs.
    fn events(&self) -> Vec<(Event, Option<usize>)> {
        let free = (0..BROKERS).flat_map(|at| {
            [
                Event::Fetch(at),
                Event::Propose(at),
                Event::Report(at),
                Event::Survey(at),
                Event::Reconnect(at),
                Event::Collect(at),
                Event::Store(at),
                Event::Start(at, Volume::Intact),
            ]
        });
        let groups = self.budgets.iter().enumerate();
        let limited =
            groups.flat_map(|(group, (events, _))| events.iter().map(move |it| (*it, Some(group))));
        free.map(|it| (it, None)).chain(limited).collect()
    }

    fn safety(cluster: &Cluster) -> [(Violation, bool); 3] {
        let copies = |offset: i64, record: &Record| {
            let logs = cluster.brokers.iter().map(|it| &it.log);
            logs.filter(|it| it.sound(offset) == Some(record)).count()
        };
        let mut is_replaced = false;
        let mut is_denied = false;
        for broker in &cluster.brokers {
            let Some(replica) = &broker.replica else {
                continue;
            };
            let serves = |purpose| broker.life == Life::Running && replica.serves(purpose).is_ok();
            let visible = &broker.log.records[..replica.high_watermark() as usize];
            for &(offset, record) in &cluster.committed {
                let seen = visible.get(offset as usize);
                is_replaced |= seen.is_some_and(|it| *it != record);
                is_denied |= seen.is_none() && serves(Purpose::LatestOffset);
                let needs_record = [
                    Purpose::Coordinator,
                    Purpose::EpochEnd(offset),
                    Purpose::Fetch(offset + 1),
                ];
                is_denied |= broker.log.records.len() <= offset as usize
                    && needs_record.into_iter().any(serves);
            }
        }
        [
            (
                Violation::Lost,
                cluster
                    .committed
                    .iter()
                    .any(|(offset, it)| copies(*offset, it) == 0),
            ),
            (Violation::Replaced, is_replaced),
            (Violation::Denied, is_denied),
        ]
    }
}

/// Whether all replicas are in sync and sound, and have committed the same log.
fn is_whole(cluster: &Cluster, metadata: &Metadata) -> bool {
    let partition = &metadata.partition;
    let replicas = || {
        partition
            .replicas
            .iter()
            .map(|id| &cluster.brokers[id.0 as usize])
    };
    partition.isr == partition.replicas
        && partition.moving.is_none()
        && replicas().all(|broker| {
            let records = &broker.log.records;
            replicas().all(|it| it.log.records == *records)
                && broker.replica.as_ref().is_some_and(|it| {
                    it.high_watermark() == records.len() as i64
                        && it.health().damaged_from().is_none()
                })
        })
}

fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
