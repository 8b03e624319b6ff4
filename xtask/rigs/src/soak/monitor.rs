//! A thread that checks the clients and the alerts twice a second, whatever the faults are doing.
//! It also keeps the history of the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, Weak},
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::bail;
use odradek_harness::http;

use super::{
    alerts::Alerts,
    rules::{self, Ages, Resource, Sample},
};
use crate::witness::{Status, Witness};

const INTERVAL: Duration = Duration::from_millis(500);

/// A broker that takes longer for its metrics counts as down.
const SCRAPE_LIMIT: Duration = Duration::from_secs(3);

const WARM_UP_MAX: Duration = Duration::from_mins(10);

/// The threads end with this value.
pub(super) struct Monitor(Arc<Shared>);

struct Shared {
    witness: Mutex<Witness>,
    state: Mutex<State>,
    light_seconds_max: f64,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) begin: Instant,
    /// The first violation, and its time.
    pub(super) failure: Option<(String, SystemTime)>,
    pub(super) status: Status,
    /// When the clients were asked for that status.
    pub(super) asked: Instant,
    /// The alerts that fire, and when the brokers were asked for them.
    pub(super) alerts: (BTreeSet<String>, Instant),
    last_alert: Instant,
    /// Until then, clients have to wait.
    outage_end: Instant,
    pub(super) history: History,
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// Faults, features and alerts, with their seconds since the start.
    pub(super) events: Vec<(f64, String)>,
    /// The longest wait of a light client.
    pub(super) latency: Vec<Sample>,
    pub(super) resources: BTreeMap<Resource, Vec<Sample>>,
}

impl State {
    pub(super) fn sample(&self, value: f64) -> Sample {
        let seconds = self.begin.elapsed().as_secs_f64();
        Sample { seconds, value }
    }

    pub(super) fn ages(&self) -> Ages {
        Ages {
            outage: self.outage_end.elapsed().as_secs_f64(),
            alert: self.last_alert.elapsed().as_secs_f64(),
        }
    }

    fn note(&mut self, event: String) {
        let seconds = self.begin.elapsed().as_secs_f64();
        self.history.events.push((seconds, event));
    }
}

impl Monitor {
    /// `clusters` has the admin ports of each cluster. The run begins with an outage, because the
    /// first calls of the clients wait for JVMs and for internal topics.
    pub(super) fn start(
        witness: Witness,
        alerts: Alerts,
        clusters: Vec<Vec<u16>>,
        light_seconds_max: f64,
    ) -> Self {
        let now = Instant::now();
        let state = State {
            begin: now,
            failure: None,
            status: Status::default(),
            asked: now,
            alerts: (BTreeSet::new(), now),
            last_alert: now + WARM_UP_MAX,
            outage_end: now + WARM_UP_MAX,
            history: History::default(),
        };
        let shared = Arc::new(Shared {
            witness: Mutex::new(witness),
            state: Mutex::new(state),
            light_seconds_max,
        });
        repeat(Arc::downgrade(&shared), |it| it.ask(""));
        repeat(Arc::downgrade(&shared), move |it| {
            it.scrape(&alerts, &clusters);
        });
        Self(shared)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state()
    }

    /// Fails if a violation has been seen.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        match &self.state().failure {
            Some((failure, _)) => bail!("{failure}"),
            None => Ok(()),
        }
    }

    /// Gives the witness a command. The next [`State::status`] is from after it.
    pub(super) fn command(&self, command: &str) -> anyhow::Result<()> {
        self.0.ask(command);
        self.check()
    }

    /// See [`Witness::finish`].
    pub(super) fn finish(&self) -> anyhow::Result<()> {
        self.0.witness.lock().expect("no holder panics").finish()
    }

    /// Prints an event, and adds it to the history.
    pub(super) fn note(&self, event: String) {
        let mut state = self.state();
        let seconds = state.begin.elapsed().as_secs();
        println!("{:3}:{:02}  {event}", seconds / 60, seconds % 60);
        state.note(event);
    }

    /// For this time from now on, clients may have to wait. A later call replaces this one.
    pub(super) fn excuse(&self, outage: Duration) {
        self.state().outage_end = Instant::now() + outage;
    }

    /// Ends the outage with which the run began.
    pub(super) fn end_warm_up(&self) {
        self.excuse(Duration::ZERO);
        self.state().last_alert = Instant::now();
    }
}

fn repeat(shared: Weak<Shared>, work: impl Fn(&Shared) + Send + 'static) {
    thread::spawn(move || {
        while let Some(shared) = shared.upgrade() {
            work(&shared);
            drop(shared);
            thread::sleep(INTERVAL);
        }
    });
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    fn ask(&self, command: &str) {
        let mut witness = self.witness.lock().expect("no holder panics");
        let asked = Instant::now();
        let status = witness.say(command);
        let mut state = self.state();
        let checked = status.and_then(|status| {
            let light = status.waits.iter().filter(|it| it.is_light);
            let longest = light.fold(status.latency_seconds, |max, it| max.max(it.seconds));
            let sample = state.sample(longest);
            state.history.latency.push(sample);
            state.asked = asked;
            state.status = status;
            let mut waits = state.status.waits.iter();
            waits.try_for_each(|it| rules::check_wait(it, self.light_seconds_max, state.ages()))
        });
        if let (Err(error), None) = (checked, &state.failure) {
            state.note(format!("FAILED: {error:#}"));
            state.failure = Some((format!("{error:#}"), SystemTime::now()));
        }
    }

    fn scrape(&self, alerts: &Alerts, clusters: &[Vec<u16>]) {
        let asked = Instant::now();
        let page = |&port: &u16| Some(http::get_within(port, "/metrics", SCRAPE_LIMIT).ok()?.1);
        let mut firing = BTreeSet::new();
        for ports in clusters {
            firing.extend(alerts.firing(&ports.iter().map(page).collect::<Vec<_>>()));
        }
        let mut state = self.state();
        if !firing.is_empty() {
            state.last_alert = state.last_alert.max(Instant::now());
        }
        if firing != state.alerts.0 {
            state.note(format!("alerts: {firing:?}"));
        }
        state.alerts = (firing, asked);
        drop(state);
        thread::sleep(INTERVAL);
    }
}
