//! Decides whether this broker's disk is much slower than those of the others. Pure: the time is an
//! argument.
//!
//! The evidence is the time of *probes*: one small write with its sync, the same on every broker.
//! A broker probes while its own syncs are late, and while another broker reports late probes or
//! a slow disk. A sync of the journal that is under way counts like a probe. While the probes are
//! fast, a [late sync](LateSync) of records takes their place.
//!
//! **Invariant:** a disk counts as slow only after it has been so for [`SLOW_FOR`] without a break,
//! or its late syncs have that backlog, while most other brokers have shown a faster one. That ends
//! only when it is fast, or half of them have shown one that is as slow. A broker that reports
//! nothing shows nothing.

use std::{collections::BTreeMap, time::Duration};

use odradek_protocol::BrokerId;
use tokio::time::Instant;

use crate::replica::partition::late_syncs::LateSync;

/// A sync that takes this long makes the brokers probe their disks.
pub(super) const LATE: Duration = Duration::from_millis(125);

/// A probe that takes this long is slow.
const SLOW: Duration = Duration::from_millis(250);

/// A shorter time of slow probes is a pause, such as a snapshot of the volume.
const SLOW_FOR: Duration = Duration::from_millis(2500);

/// Another disk is faster if the probes here take this many times as long.
const FACTOR: u32 = 4;

/// A slow disk must keep up for this long, before it no longer counts as slow.
const PROBATION: Duration = Duration::from_secs(10);

/// A disk may be slow only under load. So a relapse within this time doubles the probation, up to
/// this time.
const RELAPSE: Duration = Duration::from_mins(10);

/// The report of another broker outlasts the election of a controller.
const REPORT_KEPT: Duration = Duration::from_secs(10);

/// The findings of one broker about its disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DiskReport {
    /// The time of its probes; `None` while that is unknown.
    pub(crate) sync_time: Option<Duration>,
    pub(crate) is_slow: bool,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// When the running probe began.
    probing_since: Option<Instant>,
    /// The last probe, if it is from the current series.
    last: Option<Probe>,
    /// The first and the last moment at which the disk was found slow.
    verdict: Option<(Instant, Instant)>,
    /// The last probation, and when it ended.
    served: Option<(Duration, Instant)>,
    others: BTreeMap<BrokerId, (DiskReport, Instant)>,
}

#[derive(Debug, Clone, Copy)]
struct Probe {
    took: Duration,
    ended: Instant,
    /// When the slow probes in a row began that end with this one.
    slow_since: Option<Instant>,
}

impl Comparison {
    /// Whether the probes must go on, whatever the other syncs of this broker do.
    pub(super) fn needs_probe(&self) -> bool {
        let is_late = |time: Option<Duration>| time.is_some_and(|it| LATE <= it);
        self.verdict.is_some()
            || is_late(self.last.map(|it| it.took))
            || self
                .others
                .values()
                .any(|it| it.0.is_slow || is_late(it.0.sync_time))
    }

    pub(super) fn probe_began(&mut self, now: Instant) {
        self.probing_since = Some(now);
    }

    /// A probe that has failed says nothing about the speed.
    pub(super) fn probe_ended(&mut self, has_synced: bool, now: Instant) {
        let began = self.probing_since.take().filter(|_| has_synced);
        self.last = began.map(|began| Probe {
            took: now - began,
            ended: now,
            slow_since: (SLOW <= now - began).then(|| self.slow_since().unwrap_or(began)),
        });
    }

    /// The series of probes is over, so its results will be outdated.
    pub(super) fn rest(&mut self) {
        self.last = None;
    }

    /// Notes the reports of other brokers.
    pub(super) fn note(
        &mut self,
        reports: impl Iterator<Item = (BrokerId, DiskReport)>,
        now: Instant,
    ) {
        self.others
            .extend(reports.map(|(id, report)| (id, (report, now))));
        self.others.retain(|_, it| now < it.1 + REPORT_KEPT);
    }

    /// The other brokers whose disks are slow.
    pub(super) fn slow_brokers(&self) -> Vec<BrokerId> {
        let slow = self.others.iter().filter(|(_, it)| it.0.is_slow);
        slow.map(|(id, _)| *id).collect()
    }

    /// Compares this disk with those of `others`, the other brokers that serve.
    pub(super) fn judge(
        &mut self,
        others: &[BrokerId],
        journal_since: Option<Instant>,
        late: Option<LateSync>,
        now: Instant,
    ) -> DiskReport {
        let running = self.probing_since.into_iter().chain(journal_since).min();
        // A young probe may still turn out either way.
        let running = running.filter(|it| SLOW <= now - *it);
        let sync_time = self.last.map(|it| it.took).max(running.map(|it| now - it));
        let slow_until = running.map(|_| now).or_else(|| Some(self.last?.ended));
        let slow = self.slow_since().into_iter().chain(running).min();
        let slow = slow.zip(slow_until);
        let is_lasting = slow.is_some_and(|(since, until)| SLOW_FOR <= until - since)
            || late.is_some_and(|it| SLOW_FOR <= it.backlog);
        // A slow probe is the better measure, because it is the same work on every broker.
        let late = late.filter(|_| sync_time < Some(SLOW));
        let sync_time = late.map(|it| it.age).or(sync_time);
        let reports = others.iter().filter_map(|id| self.others.get(id));
        let times = reports.filter_map(|it| it.0.sync_time);
        let (faster, as_slow): (Vec<_>, Vec<_>) =
            times.partition(|it| Some(*it * FACTOR) <= sync_time);
        let is_slow = match self.verdict {
            None => is_lasting && others.len() < 2 * faster.len(),
            Some(_) => (slow.is_some() || late.is_some()) && 2 * as_slow.len() < others.len(),
        };
        if is_slow {
            self.verdict = Some((self.verdict.map_or(now, |it| it.0), now));
        }
        if let Some((first, last)) = self.verdict {
            let served = self.served.filter(|it| first < it.1 + RELAPSE);
            let probation = served.map_or(PROBATION, |it| RELAPSE.min(2 * it.0));
            if last + probation <= now {
                self.verdict = None;
                self.served = Some((probation, now));
            }
        }
        DiskReport {
            sync_time,
            is_slow: self.verdict.is_some(),
        }
    }

    /// Since when the disk counts as slow.
    pub(super) fn found_slow_at(&self) -> Option<Instant> {
        self.verdict.map(|it| it.0)
    }

    fn slow_since(&self) -> Option<Instant> {
        self.last?.slow_since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HUNG: u64 = 1 << 40;
    const STEP_MS: u64 = 50;

    /// Runs brokers for a minute. `sync_ms` gives the time of a sync that a broker begins at some
    /// ms. Returns for each broker the first and the last ms at which it counts as slow.
    fn verdicts(brokers: i32, sync_ms: impl Fn(i32, u64) -> u64) -> Vec<Option<(u64, u64)>> {
        let start = Instant::now();
        let ids: Vec<_> = (0..brokers).map(BrokerId).collect();
        let mut disks: Vec<_> = ids.iter().map(|_| (Comparison::default(), 0)).collect();
        let mut reports = BTreeMap::new();
        let mut found = vec![None; ids.len()];
        for ms in (0..60_000).step_by(STEP_MS as usize) {
            let now = start + Duration::from_millis(ms);
            for ((id, (disk, ends_ms)), found) in ids.iter().zip(&mut disks).zip(&mut found) {
                if *ends_ms <= ms && disk.probing_since.is_some() {
                    disk.probe_ended(true, now);
                }
                let takes_ms = sync_ms(id.0, ms);
                if disk.probing_since.is_none() && (125 <= takes_ms || disk.needs_probe()) {
                    disk.probe_began(now);
                    *ends_ms = ms + takes_ms;
                } else if disk.probing_since.is_none() {
                    disk.rest();
                }
                // The heartbeats of the brokers take turns.
                if ms / STEP_MS % 5 == id.0 as u64 {
                    let others: Vec<_> = ids.iter().copied().filter(|it| it != id).collect();
                    let report = disk.judge(&others, None, None, now);
                    reports.insert(*id, report);
                    let theirs = others
                        .iter()
                        .filter_map(|it| Some((*it, *reports.get(it)?)));
                    disk.note(theirs, now);
                    if report.is_slow {
                        *found = Some((found.map_or(ms, |(first, _)| first), ms));
                    }
                }
            }
        }
        found
    }

    #[test]
    fn one_slow_or_hung_disk_is_found_within_four_seconds() {
        for brokers in 2..=5 {
            for slow_ms in [300, 600, 1000, 2000, 10_000, HUNG] {
                let found = verdicts(brokers, |id, _| if id == 0 { slow_ms } else { 20 });
                let is_in_time = found[0].is_some_and(|it| it.0 < 4000 && 59_000 < it.1);
                assert!(is_in_time, "{slow_ms}: {found:?}");
                assert!(found[1..].iter().all(Option::is_none), "{found:?}");
            }
        }
    }

    #[test]
    fn equal_disks_short_pauses_and_a_slow_majority_name_nobody() {
        let cases: [&dyn Fn(i32, u64) -> u64; 7] = [
            &|_, _| 2000,
            &|_, _| HUNG,
            &|id, _| 700 + 600 * id as u64,
            &|id, _| if id == 0 { 20 } else { 1 },
            &|id, _| if id == 0 { 1 } else { 2000 },
            &|id, ms| {
                if id == 0 {
                    2000_u64.saturating_sub(ms % 5000)
                } else {
                    1
                }
            },
            // One disk has been a little slow, and then all hang.
            &|id, ms| match (id, ms) {
                (_, 9000..) => HUNG,
                (0, _) => 150,
                _ => 1,
            },
        ];
        for (index, case) in cases.into_iter().enumerate() {
            assert_eq!(verdicts(3, case), [None; 3], "case {index}");
        }
        assert_eq!(verdicts(1, |_, _| HUNG), [None]);
    }

    #[test]
    fn a_journal_that_hangs_names_its_disk_also_after_the_others_have_gone_silent() {
        let start = Instant::now();
        let others = [BrokerId(1), BrokerId(2)];
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut disk = Comparison::default();
        disk.probe_began(start);
        disk.probe_ended(true, start);
        let fast = DiskReport {
            sync_time: Some(Duration::from_millis(1)),
            is_slow: false,
        };
        disk.note(others.map(|it| (it, fast)).into_iter(), start);
        assert!(!disk.judge(&others, Some(start), None, at(2)).is_slow);
        for second in 3..60 {
            disk.note([].into_iter(), at(second));
            assert!(disk.judge(&others, Some(start), None, at(second)).is_slow);
        }
        assert!(!disk.judge(&others, None, None, at(70)).is_slow);
    }

    #[test]
    fn late_syncs_name_a_disk_unless_the_others_have_them_too() {
        let now = Instant::now();
        let age = Duration::from_secs(2);
        let backlog = Duration::from_secs(3);
        let others = [BrokerId(1), BrokerId(2)];
        for (of_others, is_slow) in [(Duration::from_millis(1), true), (age, false)] {
            let mut disk = Comparison::default();
            let report = DiskReport {
                sync_time: Some(of_others),
                is_slow: false,
            };
            disk.note(others.map(|it| (it, report)).into_iter(), now);
            let late = Some(LateSync { age, backlog });
            assert_eq!(disk.judge(&others, None, late, now).is_slow, is_slow);
        }
    }

    #[test]
    fn a_disk_returns_only_after_it_has_kept_up_for_a_while() {
        let is_sick = |ms| ms < 10_000 || (15_000..16_000).contains(&ms);
        let found = verdicts(3, |id, ms| if id == 0 && is_sick(ms) { 1000 } else { 1 });
        let last = found[0].map_or(0, |it| it.1);
        assert!((25_000..27_000).contains(&last), "{found:?}");

        let relapses = |ms| ms < 10_000 || (25_000..30_000).contains(&ms);
        let found = verdicts(3, |id, ms| if id == 0 && relapses(ms) { 1000 } else { 1 });
        let last = found[0].map_or(0, |it| it.1);
        assert!((49_000..52_000).contains(&last), "{found:?}");
    }
}
