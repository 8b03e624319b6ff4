//! Chooses the moves of a plan by local search.
//!
//! A broker's *level* is its load divided by its share. Its *cost* is the square of the level above
//! the aim. Each step lowers the sum of the costs, so the search ends. A dearer [`Stage`] runs only
//! when the cheaper ones are exhausted.
//!
//! The search runs in rounds, and undoes the first round that is not worth its moves. A round
//! depends only on the layout at its start. So the next plan repeats this round, and is empty.

use super::{
    Options,
    layout::{DISK, Host, Kind, Layout, Load, RESOURCES, Transfer},
};

// Parts of the tolerance. The gap between them and the whole tolerance absorbs noise.
/// Brokers above this level give load away.
const AIM: f64 = 0.3;
/// A round ends when no broker is above this level.
const SETTLED: f64 = 0.6;
/// A round must take this part of the load from a broker above the tolerance.
const GAIN_MIN: f64 = 0.4;

/// The most cost that a step may add, as a part of the cost that it removes.
const HARM_MAX: f64 = 0.95;
/// The same for [`Stage::Shed`].
const SHED_HARM_MAX: f64 = 0.5;
/// A replica below this part of its broker's average replica is not worth a move.
const NEGLIGIBLE: f64 = 0.02;
/// A stage that lowers no level by this much is exhausted.
const PROGRESS_MIN: f64 = 0.002;
/// Neighbouring offers are alike. After each so many refusals in a row, one more is skipped.
const REFUSALS_PER_SKIP: usize = 8;
/// Swaps are chosen among this many of a broker's largest replicas, and as many of the others.
const SWAP_SAMPLE: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Transfers that do little harm, and take no more than the broker has too much.
    Shed(Kind),
    /// All transfers that lower the cost.
    Push(Kind),
    /// Two brokers exchange a larger partition for a smaller one.
    Swap(Kind),
    /// A broker takes a leadership, and hands another one to a third broker.
    Relay,
}

/// Cheapest first.
const STAGES: [Stage; 7] = [
    Stage::Shed(Kind::Leadership),
    Stage::Push(Kind::Leadership),
    Stage::Swap(Kind::Leadership),
    Stage::Relay,
    Stage::Shed(Kind::Replica),
    Stage::Push(Kind::Replica),
    Stage::Swap(Kind::Replica),
];
const STAGES_WITHOUT_COPIES: usize = 4;

/// Brings the open brokers within the tolerance, as far as the search can.
pub(super) fn balance(layout: &mut Layout<'_>, options: Options) {
    let tolerance = options.tolerance();
    let stages = if options.leaders_only {
        &STAGES[..STAGES_WITHOUT_COPIES]
    } else {
        &STAGES[..]
    };
    while layout.hosts.iter().any(|it| 1.0 + tolerance < it.peak()) {
        let before = ranked_levels(layout);
        let settled = 1.0 + SETTLED * tolerance;
        let round = Round {
            layout,
            aim: 1.0 + AIM * tolerance,
            settled,
            ceiling: RESOURCES.map(|it| before[it][0].max(settled)),
            done: Vec::new(),
        };
        let done = round.run(stages);
        // Levels are compared by rank, because it is no gain if two brokers change places.
        let after = ranked_levels(layout);
        let is_relieved = |(before, after): (&f64, &f64)| {
            1.0 + tolerance < *before && after * (1.0 + GAIN_MIN * tolerance) <= *before
        };
        let mut levels = before.iter().flatten().zip(after.iter().flatten());
        if !levels.any(is_relieved) {
            return layout.undo(&done);
        }
    }
}

/// For each resource the levels of all brokers, highest first.
fn ranked_levels(layout: &Layout<'_>) -> [Vec<f64>; 2] {
    RESOURCES.map(|resource| {
        let mut levels: Vec<_> = layout.hosts.iter().map(|it| it.level(resource)).collect();
        levels.sort_by(|a, b| b.total_cmp(a));
        levels
    })
}

/// The positions, from the highest score to the lowest. Equal ones keep their order.
fn ranked(scored: impl Iterator<Item = (f64, usize)>) -> Vec<usize> {
    let mut scored: Vec<_> = scored.collect();
    scored.sort_by(|a, b| b.0.total_cmp(&a.0));
    scored.into_iter().map(|(_, at)| at).collect()
}

/// The cost that a step removes, and the cost that it adds.
#[derive(Debug, Clone, Copy, Default)]
struct Effect {
    relief: f64,
    harm: f64,
}

impl Effect {
    fn gain(self) -> f64 {
        HARM_MAX * self.relief - self.harm
    }
}

struct Round<'a, 'b> {
    layout: &'a mut Layout<'b>,
    aim: f64,
    settled: f64,
    /// No step raises a level above this. So one resource is not balanced at the other's expense.
    ceiling: Load,
    done: Vec<Transfer>,
}

impl Round<'_, '_> {
    fn run(mut self, stages: &[Stage]) -> Vec<Transfer> {
        while self.layout.hosts.iter().any(|it| self.settled < it.peak()) {
            let mut samples = None;
            if !stages.iter().any(|stage| self.sweep(*stage, &mut samples)) {
                break;
            }
        }
        self.done
    }

    /// Relieves each broker once, the busiest first. Returns whether that was progress.
    fn sweep(&mut self, stage: Stage, samples: &mut Option<Vec<Vec<usize>>>) -> bool {
        let hosts = self.layout.hosts.iter();
        let mut has_progressed = false;
        for from in ranked(hosts.map(Host::peak).zip(0..)) {
            if self.layout.hosts[from].peak() <= self.limit(stage) {
                continue;
            }
            let before = self.excess(from);
            match stage {
                Stage::Shed(kind) | Stage::Push(kind) => self.give(from, kind, stage),
                Stage::Relay => {
                    let relay =
                        self.best_relay(from, samples.get_or_insert_with(|| self.samples()));
                    relay.into_iter().flatten().for_each(|it| self.apply(it));
                }
                Stage::Swap(kind) => {
                    let samples = samples.get_or_insert_with(|| self.samples());
                    let swap = self.best_swap(from, kind, samples);
                    swap.into_iter().flatten().for_each(|it| self.apply(it));
                }
            }
            let mut excess = before.into_iter().zip(self.excess(from));
            has_progressed |= excess.any(|(before, after)| PROGRESS_MIN < before - after);
        }
        has_progressed
    }

    /// A stage relieves only the brokers above this level.
    const fn limit(&self, stage: Stage) -> f64 {
        match stage {
            Stage::Shed(_) => self.aim,
            Stage::Push(_) | Stage::Swap(_) | Stage::Relay => self.settled,
        }
    }

    fn excess(&self, host: usize) -> Load {
        RESOURCES.map(|it| (self.layout.hosts[host].level(it) - self.aim).max(0.0))
    }

    fn apply(&mut self, transfer: Transfer) {
        self.layout.apply(transfer);
        self.done.push(transfer);
    }

    /// The effect of more load on a broker. `load` may be negative.
    fn effect(&self, host: usize, load: Load) -> Effect {
        let host = &self.layout.hosts[host];
        let cost = |level: f64| (level - self.aim).max(0.0).powi(2);
        let mut effect = Effect::default();
        for it in RESOURCES {
            let after = (host.load[it] + load[it]) * host.scale[it];
            let change = (cost(after) - cost(host.level(it))) * host.size[it];
            if change <= 0.0 {
                effect.relief -= change;
            } else if after <= self.ceiling[it] {
                effect.harm += change;
            } else {
                effect.harm = f64::INFINITY;
            }
        }
        effect
    }

    /// The open brokers that are enough below `from` to take some of its load, sorted by rack.
    fn takers(&self, from: usize, harm_max: f64) -> Vec<usize> {
        let is_below = |to: &usize| {
            let mut excess = self.excess(*to).into_iter().zip(self.excess(from));
            excess.any(|(to, from)| to < harm_max * from)
        };
        let mut takers: Vec<_> = self.layout.open().filter(is_below).collect();
        takers.sort_by_key(|it| self.layout.hosts[*it].rack);
        takers
    }

    /// The partitions that would relieve a broker, with the most relief per copied byte first.
    fn offers(&self, from: usize, kind: Kind) -> Vec<usize> {
        let host = &self.layout.hosts[from];
        let excess = self.excess(from);
        let mean = host.load.map(|it| it / host.movable.len() as f64);
        let relief = |load: Load| {
            let of = |it: usize| excess[it] * excess[it].min(load[it] * host.scale[it]);
            RESOURCES.map(of).iter().sum::<f64>()
        };
        let relief_min = NEGLIGIBLE * relief(mean);
        ranked(host.movable.iter().filter_map(|at| {
            let load = self.layout.load_of(kind, *at, from);
            // Each move also has a fixed price, so that few large moves beat many small ones.
            let price = load[DISK] + mean[DISK] + 1.0;
            (relief_min < relief(load)).then(|| (relief(load) / price, *at))
        }))
    }

    /// Gives replicas or leaderships away, until the broker is low enough or no step is left.
    fn give(&mut self, from: usize, kind: Kind, stage: Stage) {
        let (harm_max, level_min) = match stage {
            Stage::Shed(_) => (SHED_HARM_MAX, 2.0 - self.aim),
            _ => (HARM_MAX, 0.0),
        };
        let takers = self.takers(from, harm_max);
        let rack = |at: &usize| self.layout.hosts[*at].rack;
        let racks: Vec<_> = takers.chunk_by(|a, b| rack(a) == rack(b)).collect();
        let mut offers = self.offers(from, kind).into_iter();
        let mut refusals = 0;
        while let Some(at) = offers.nth(refusals / REFUSALS_PER_SKIP) {
            let layout = &*self.layout;
            let host = &layout.hosts[from];
            let load = layout.load_of(kind, at, from);
            let is_needed = |it: usize| {
                self.limit(stage) < host.level(it)
                    && 0.0 < load[it]
                    && level_min <= (host.load[it] - load[it]) * host.scale[it]
            };
            if !RESOURCES.into_iter().any(is_needed) {
                continue;
            }
            let harm_max = harm_max * self.effect(from, load.map(|it| -it)).relief;
            let transfer = |&to: &usize| Transfer { kind, at, from, to };
            let best = if kind == Kind::Leadership {
                self.best_of(layout.hosts_of(at).iter().map(transfer), load, harm_max)
            } else {
                let racks = racks.iter().copied();
                let racks =
                    racks.filter(|it| layout.keeps_racks(at, from, layout.hosts[it[0]].rack));
                self.best_of(racks.flatten().map(transfer), load, harm_max)
            };
            if let Some(best) = best {
                self.apply(best);
                refusals = 0;
            } else {
                refusals += 1;
            }
        }
    }

    /// The allowed transfer of `load` that does the least harm, and then has the lowest target.
    fn best_of(
        &self,
        transfers: impl Iterator<Item = Transfer>,
        load: Load,
        harm_max: f64,
    ) -> Option<Transfer> {
        let mut best = (None, (harm_max, f64::NEG_INFINITY, 0));
        for transfer in transfers {
            let host = &self.layout.hosts[transfer.to];
            let level = |it: usize| (host.load[it] + load[it]) * host.scale[it];
            let pressure =
                RESOURCES.map(|it| level(it) * load[it] * host.scale[it] * host.size[it]);
            let harm = self.effect(transfer.to, load).harm;
            let key = (harm, pressure.iter().sum::<f64>(), transfer.to);
            if key < best.1 && self.layout.allows(transfer) {
                best = (Some(transfer), key);
            }
        }
        best.0
    }

    /// The partitions of each broker that swaps and relays may use.
    fn samples(&self) -> Vec<Vec<usize>> {
        let sample = |(from, host): (usize, &Host)| {
            let all = ranked(host.movable.iter().map(|at| {
                let load = self.layout.load_of(Kind::Replica, *at, from);
                (
                    RESOURCES.map(|it| load[it] * host.scale[it]).iter().sum(),
                    *at,
                )
            }));
            let (largest, others) = all.split_at(all.len().min(SWAP_SAMPLE));
            let others = others.iter().step_by(others.len() / SWAP_SAMPLE + 1);
            largest.iter().chain(others).copied().collect()
        };
        self.layout.hosts.iter().enumerate().map(sample).collect()
    }

    /// A swap or a relay must gain about as much as the least progress.
    fn pair_gain_min(&self, from: usize) -> f64 {
        PROGRESS_MIN * self.excess(from).iter().sum::<f64>()
    }

    /// The relay that lowers the cost most.
    fn best_relay(&self, from: usize, samples: &[Vec<usize>]) -> Option<[Transfer; 2]> {
        let layout = &*self.layout;
        let kind = Kind::Leadership;
        let handovers = |from: usize| {
            let all = samples[from].iter().flat_map(move |&at| {
                let hosts = layout.hosts_of(at).iter();
                hosts.map(move |&to| Transfer { kind, at, from, to })
            });
            all.filter(move |it| layout.allows(*it))
                .map(move |it| (it, layout.load_of(kind, it.at, from)))
        };
        let mut best = (None, self.pair_gain_min(from));
        for (first, given) in handovers(from) {
            let relief = self.effect(from, given.map(|it| -it)).gain();
            for (second, passed) in handovers(first.to).filter(|it| it.0.to != from) {
                let kept = RESOURCES.map(|it| given[it] - passed[it]);
                let gain = relief
                    + self.effect(first.to, kept).gain()
                    + self.effect(second.to, passed).gain();
                if best.1 < gain {
                    best = (Some([first, second]), gain);
                }
            }
        }
        best.0
    }

    /// The exchange that lowers the cost most. A replica may also be exchanged for a leadership.
    fn best_swap(&self, from: usize, kind: Kind, samples: &[Vec<usize>]) -> Option<[Transfer; 2]> {
        let layout = &*self.layout;
        let between = |from: usize, to: usize| -> Vec<(Transfer, Load)> {
            let allowed = samples[from].iter().filter_map(|&at| {
                let both = [Kind::Leadership, kind].map(|kind| Transfer { kind, at, from, to });
                let it = both.into_iter().find(|it| layout.allows(*it))?;
                Some((it, layout.load_of(it.kind, at, from)))
            });
            allowed.collect()
        };
        let mut best = (None, self.pair_gain_min(from));
        for to in self.takers(from, HARM_MAX) {
            let returns = between(to, from);
            for (out, given) in between(from, to) {
                for (back, taken) in &returns {
                    let net = RESOURCES.map(|it| given[it] - taken[it]);
                    let gain =
                        self.effect(from, net.map(|it| -it)).gain() + self.effect(to, net).gain();
                    if best.1 < gain {
                        best = (Some([out, *back]), gain);
                    }
                }
            }
        }
        best.0
    }
}
