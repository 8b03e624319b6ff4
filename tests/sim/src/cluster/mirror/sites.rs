//! The two clusters in one network, as the steps of a migration see them.
//!
//! A step may begin with a burst of faults in each cluster, and must end within [`STEP_MS_MAX`].

use std::{cell::RefCell, fmt::Display, future::poll_fn, mem, ops::Range, sync::Arc, task::Poll};

use odradek_metadata::MetadataImage;

use crate::{
    clients::operator::Operator,
    cluster::Cluster,
    faults::{AccidentKind, Event, MirrorEvent},
    network::Network,
    outcome::RunOutcome,
    peer::Peer,
    trace::Trace,
};

const BURST_MS: Range<u64> = 200..3000;
const STEP_MS_MAX: u64 = 60_000;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Sites(RefCell<State>);

#[derive(Debug)]
struct State {
    now_ms: u64,
    random: fastrand::Rng,
    network: Network,
    clusters: [Cluster; 2],
    trace: Trace,
    faults_until_ms: [u64; 2],
    apart_until_ms: u64,
    step: &'static str,
    deadline_ms: u64,
    /// The last known reason why the step has not ended.
    obstacle: String,
}

/// One of the clusters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) sites: &'a Sites,
    index: usize,
}

impl Sites {
    pub(super) fn new(brokers: usize, accidents: &[AccidentKind], seed: u64, trace: Trace) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let network = Network::new(random.fork());
        let clusters = [0, brokers].map(|first| {
            let network = network.part(first..first + brokers);
            Cluster {
                peers: vec![Peer::of_any("operator", Operator::default())],
                ..Cluster::on(network, brokers, 0, accidents, false, random.fork())
            }
        });
        Self(RefCell::new(State {
            now_ms: 0,
            random,
            network,
            clusters,
            trace,
            faults_until_ms: [0; 2],
            apart_until_ms: 0,
            step: "the start",
            deadline_ms: STEP_MS_MAX,
            obstacle: String::new(),
        }))
    }

    pub(super) fn both(&self) -> [Site<'_>; 2] {
        [0, 1].map(|index| Site { sites: self, index })
    }

    /// Advances both clusters by a millisecond.
    pub(super) fn tick(&self) -> Result<(), String> {
        let state = &mut *self.0.borrow_mut();
        state.now_ms += 1;
        let now_ms = state.now_ms;
        let faults_until_ms = state.faults_until_ms;
        if state.deadline_ms < now_ms {
            let missing = state
                .clusters
                .each_ref()
                .map(|it| it.checks.missing(&it.hosts));
            return Err(format!(
                "{} does not end: {}; {missing:?}",
                state.step, state.obstacle
            ));
        }
        if now_ms == state.apart_until_ms {
            state.network.mend();
        }
        state.in_each(|index, cluster| {
            cluster.world.now_ms = now_ms;
            inject_faults(cluster, faults_until_ms[index])?;
            cluster.work()
        })?;
        let hosts: Vec<_> = state.clusters.iter().flat_map(|it| &it.hosts).collect();
        state.network.tick(now_ms, &hosts, &mut state.trace);
        state.in_each(|_, cluster| cluster.observe())
    }

    /// Begins the next step.
    pub(super) fn begin(&self, step: &'static str) {
        self.note(format_args!("step: {step}"));
        let state = &mut *self.0.borrow_mut();
        state.step = step;
        state.deadline_ms = state.now_ms + STEP_MS_MAX;
        state.obstacle.clear();
    }

    /// Begins a step that faults may disturb.
    pub(super) fn begin_with_faults(&self, step: &'static str) {
        self.begin(step);
        let state = &mut *self.0.borrow_mut();
        for (cluster, until_ms) in state.clusters.iter_mut().zip(&mut state.faults_until_ms) {
            if state.random.bool() {
                let first_ms = state.now_ms + state.random.u64(..800);
                cluster.trouble.next_ms = first_ms;
                *until_ms = first_ms + state.random.u64(BURST_MS);
            }
        }
    }

    /// Cuts all links between the clusters for a while.
    pub(super) fn separate(&self, for_ms: u64) {
        self.count(Event::Mirror(MirrorEvent::Disconnection));
        let state = &mut *self.0.borrow_mut();
        state.apart_until_ms = state.now_ms + for_ms;
        let brokers = state.clusters[0].hosts.len();
        for one in 0..brokers {
            for other in brokers..2 * brokers {
                state.network.cut(one, other);
                state.network.cut(other, one);
            }
        }
    }

    /// Ends the cut between the clusters.
    pub(super) fn join(&self) {
        self.0.borrow().network.mend();
    }

    /// Ends all faults and accidents for good.
    pub(super) fn heal(&self) {
        let state = &mut *self.0.borrow_mut();
        state.network.calm_down();
        for cluster in &mut state.clusters {
            let (accidents, mut scene) = cluster.scene();
            accidents.end(&mut scene);
            cluster.trouble.end(&mut cluster.hosts, &mut cluster.world);
            cluster.world.is_healing = true;
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.0.borrow().now_ms
    }

    pub(super) fn draw(&self, range: Range<u64>) -> u64 {
        self.0.borrow_mut().random.u64(range)
    }

    pub(super) fn one_in(&self, cases: u64) -> bool {
        self.draw(0..cases) == 0
    }

    pub(super) async fn sleep(&self, ms: Range<u64>) {
        let until_ms = self.now_ms() + self.draw(ms);
        until(|| (until_ms <= self.now_ms()).then_some(())).await;
    }

    /// Waits until `obstacle` finds none.
    pub(super) async fn overcome(&self, mut obstacle: impl FnMut() -> Option<String>) {
        while let Some(found) = obstacle() {
            self.note_obstacle(found);
            self.sleep(10..20).await;
        }
    }

    pub(super) fn note_obstacle(&self, obstacle: String) {
        self.0.borrow_mut().obstacle = obstacle;
    }

    pub(super) fn note(&self, what: impl Display) {
        let state = &mut *self.0.borrow_mut();
        state.trace.note(state.now_ms, || what.to_string());
    }

    pub(super) fn count(&self, event: Event) {
        self.note(format_args!("event: {event:?}"));
        self.0.borrow_mut().clusters[0].world.count(event);
    }

    pub(super) fn into_outcome(self, result: Result<(), String>) -> RunOutcome {
        let State {
            clusters: [mut first, second],
            trace,
            ..
        } = self.0.into_inner();
        for (event, count) in second.world.events {
            *first.world.events.entry(event).or_default() += count;
        }
        RunOutcome::new(result, first.world, trace)
    }
}

impl State {
    /// Lends the trace to each cluster in turn.
    fn in_each(
        &mut self,
        work: impl Fn(usize, &mut Cluster) -> Result<(), String>,
    ) -> Result<(), String> {
        for (index, cluster) in self.clusters.iter_mut().enumerate() {
            mem::swap(&mut self.trace, &mut cluster.trace);
            let result = work(index, cluster);
            mem::swap(&mut self.trace, &mut cluster.trace);
            result.map_err(|problem| format!("in cluster {}, {problem}", index + 1))?;
        }
        Ok(())
    }
}

impl Site<'_> {
    /// `look` must not use the sites.
    pub(super) fn with<T>(self, look: impl FnOnce(&mut Cluster) -> T) -> T {
        look(&mut self.sites.0.borrow_mut().clusters[self.index])
    }

    pub(super) fn image(self) -> Arc<MetadataImage> {
        self.with(|it| Arc::clone(it.checks.newest_image()))
    }

    pub(super) const fn other(self) -> Self {
        Self {
            index: 1 - self.index,
            ..self
        }
    }

    /// Waits until all brokers serve, and all replicas are in sync.
    pub(super) async fn wait_until_whole(self) {
        // An idle broker may never use its disk again. A crash drops the pending failure.
        self.with(|cluster| {
            for host in &mut cluster.hosts {
                if host.disk().fault_pending() {
                    host.crash(cluster.world.now_ms, false);
                }
            }
        });
        let missing = |it: &mut Cluster| {
            it.checks
                .missing(&it.hosts)
                .or_else(|| it.trouble.unfinished())
        };
        self.sites.overcome(|| self.with(missing)).await;
    }
}

/// Calls `found` in each millisecond, until it returns a value.
pub(super) async fn until<T>(mut found: impl FnMut() -> Option<T>) -> T {
    poll_fn(|_| found().map_or(Poll::Pending, Poll::Ready)).await
}

fn inject_faults(cluster: &mut Cluster, until_ms: u64) -> Result<(), String> {
    if cluster.world.is_healing {
        return Ok(());
    }
    let (accidents, mut scene) = cluster.scene();
    let accident = accidents.go_on(&mut scene)?;
    if scene.world.now_ms < until_ms {
        scene.trouble.cause(
            accident,
            scene.hosts,
            scene.network,
            scene.world,
            scene.trace,
        );
    } else {
        scene.network.mend();
        scene.trouble.end(scene.hosts, scene.world);
    }
    Ok(())
}
