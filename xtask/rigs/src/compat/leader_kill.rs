//! Kills a leader in the middle of each case. The cases of one round share one kill.
//!
//! Many cases take only milliseconds, so their processes are paused with SIGSTOP. The files of the
//! brokers show the progress of a case. A round has three steps:
//!
//! 1. Each case is paused when its topic exists. The victim becomes the leader of partition 0.
//! 2. Each case goes on, and is paused again when its first records are in a log.
//! 3. The victim is killed, and all cases go on.
//!
//! A case that passed without losing its leader runs again. A case that failed does not.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::PathBuf,
    process::{Child, Command},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::ensure;
use odradek_harness::cluster::Cluster;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;

use super::{
    cases::Case,
    client::Program,
    execution::{self, CaseContext, CaseOutcome},
    nemesis::ABSENCE,
};
use crate::{layout::Layout, workspace};

/// These cases have no leader. They start right after the kill.
const WITHOUT_TOPIC: [&str; 3] = [
    "error-unknown-topic",
    "error-invalid-topic-name",
    "error-unknown-group",
];

/// These cases skip step 2. A killed leader may lose the records of the first two, and the others
/// need no records.
const KILLED_BEFORE_RECORDS: [&str; 10] = [
    "acks-0",
    "acks-1",
    "create-topic",
    "delete-topic",
    "describe-configs",
    "alter-configs",
    "incremental-alter-configs",
    "error-too-large-record",
    "error-duplicate-topic",
    "error-bad-partition-count",
];

/// Programs give up by themselves before this time.
const START_LIMIT: Duration = Duration::from_mins(2);
/// How long a case waits for the topics of other cases: less than the request timeouts of clients.
const TOPICS_LIMIT: Duration = Duration::from_secs(15);
/// How long a case waits for the records of other cases: less than the session timeout of members.
const RECORDS_LIMIT: Duration = Duration::from_secs(3);
/// The time for brokers to answer open requests, and to learn of new metadata.
const SETTLING: Duration = Duration::from_millis(500);
/// The maximum number of runs of a case whose leader was not killed.
const RUNS_MAX: u32 = 3;

/// A case that waits for a round.
#[derive(Clone, Copy)]
struct Turn {
    case: &'static Case,
    /// The number of this run of the case, from 1.
    run: u32,
}

/// The process of a case.
struct Started {
    turn: Turn,
    child: Child,
    prefix: String,
    is_paused: bool,
    has_lost_leader: bool,
}

struct Killer<'a> {
    cluster: Cluster,
    program: &'a Program,
    /// The program `odradek-load`.
    load: PathBuf,
    /// The program `odradek`.
    odradek: PathBuf,
}

/// Runs the cases, and returns their outcomes in the same order.
pub(super) fn run_all(
    cluster: Cluster,
    program: &Program,
    place: &CaseContext<'_>,
    cases: &[&'static Case],
) -> anyhow::Result<Vec<CaseOutcome>> {
    let victims = cluster.ids();
    let mut killer = Killer {
        cluster,
        program,
        load: workspace::build_debug("odradek-load")?,
        odradek: workspace::build_debug("odradek")?,
    };
    let mut waiting: VecDeque<_> = cases.iter().map(|&case| Turn { case, run: 1 }).collect();
    let mut outcomes = BTreeMap::new();
    let mut kills = 0;
    let mut hit = 0;
    let mut leaderless = Vec::new();
    let mut missed = Vec::new();
    while !waiting.is_empty() {
        let turns: Vec<_> = waiting.drain(..place.jobs.min(waiting.len())).collect();
        let victim = victims[kills % victims.len()];
        kills += 1;
        let client = &format!("{}-{kills}", place.client);
        let place = CaseContext { client, ..*place };
        for started in killer.round(&place, &turns, victim)? {
            let Turn { case, run } = started.turn;
            let outcome = execution::finish(started.child, &place, case)?;
            let folders = killer.partition_folders()?;
            let has_topic = folders.iter().any(|it| is_of(&started.prefix, &it.0));
            match outcome {
                CaseOutcome::Cannot(_) => {}
                _ if started.has_lost_leader => hit += 1,
                _ if !has_topic || WITHOUT_TOPIC.contains(&case.name) => leaderless.push(case.name),
                CaseOutcome::Passed if run < RUNS_MAX => {
                    waiting.push_back(Turn { case, run: run + 1 });
                }
                CaseOutcome::Passed | CaseOutcome::Failed(_) => missed.push(case.name),
            }
            outcomes.insert(case.name, outcome);
        }
        // Also after the last round: the victim must be able to replicate the records it missed.
        killer.cluster.wait_until_ready(victim)?;
        Layout::heal(&killer.load, &mut killer.cluster)?;
    }
    println!(
        "{}: {kills} kills; {hit} cases lost their leader; cases without a topic: {leaderless:?}; \
         cases that missed the kill: {missed:?}",
        place.client
    );
    killer.cluster.check_logs()?;
    Ok(cases.iter().map(|it| outcomes[it.name].clone()).collect())
}

impl Killer<'_> {
    /// Starts the cases, kills the victim, and starts the victim again. The cases may still run.
    fn round(
        &mut self,
        place: &CaseContext<'_>,
        turns: &[Turn],
        victim: i32,
    ) -> anyhow::Result<Vec<Started>> {
        let is_late = |turn: &&Turn| WITHOUT_TOPIC.contains(&turn.case.name);
        let mut cases = Vec::new();
        for turn in turns.iter().filter(|turn| !is_late(turn)) {
            cases.push(Started::new(self.program, place, *turn)?);
            self.pause_at(&mut cases, 0)?;
        }
        let mut deadline = Instant::now() + START_LIMIT;
        while !self.pause_at(&mut cases, 0)? && Instant::now() < deadline {
            if cases.iter().any(|case| case.is_paused) {
                deadline = deadline.min(Instant::now() + TOPICS_LIMIT);
            }
            sleep(Duration::from_millis(1));
        }
        self.give_leadership(place, &cases, victim)?;

        for started in &mut cases {
            // A case that missed a kill may have no records with this client.
            let Turn { case, run } = started.turn;
            if run == 1 && !KILLED_BEFORE_RECORDS.contains(&case.name) {
                started.set_paused(false)?;
            }
        }
        let deadline = Instant::now() + RECORDS_LIMIT;
        while !self.pause_at(&mut cases, 1)? && Instant::now() < deadline {
            sleep(Duration::from_millis(1));
        }
        cases.iter_mut().try_for_each(|it| it.set_paused(true))?;
        sleep(SETTLING);

        let mut led = Layout::ask(&self.load, &self.cluster)?.partitions;
        led.retain(|partition| partition.leader == Some(victim));
        self.cluster.kill(victim)?;
        for case in &mut cases {
            let was_led = led.iter().any(|it| is_of(&case.prefix, &it.topic));
            case.has_lost_leader = was_led && case.is_alive()?;
            case.set_paused(false)?;
        }
        for turn in turns.iter().filter(is_late) {
            cases.push(Started::new(self.program, place, *turn)?);
        }
        sleep(ABSENCE);
        self.cluster.spawn(victim)?;
        Ok(cases)
    }

    /// Pauses each case that has a partition with at least `bytes_min` bytes. Returns whether all
    /// cases are paused or have ended.
    fn pause_at(&self, cases: &mut [Started], bytes_min: u64) -> anyhow::Result<bool> {
        let folders = self.partition_folders()?;
        let mut all_stand = true;
        for case in cases.iter_mut().filter(|case| !case.is_paused) {
            let own = folders.iter().filter(|it| is_of(&case.prefix, &it.0));
            let mut logs = own.map(|(_, path)| path.join("00000000000000000000.log"));
            if logs.any(|log| bytes_min <= fs::metadata(log).map_or(0, |it| it.len())) {
                case.set_paused(true)?;
            } else {
                all_stand &= !case.is_alive()?;
            }
        }
        Ok(all_stand)
    }

    /// Name and path of everything in the log directories of all brokers.
    fn partition_folders(&self) -> anyhow::Result<Vec<(String, PathBuf)>> {
        let mut folders = Vec::new();
        for id in self.cluster.ids() {
            for entry in fs::read_dir(self.cluster.data(id)?)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                folders.push((name, entry.path()));
            }
        }
        Ok(folders)
    }

    /// Makes the victim the leader of partition 0 of the topics of all paused cases.
    fn give_leadership(
        &mut self,
        place: &CaseContext<'_>,
        cases: &[Started],
        victim: i32,
    ) -> anyhow::Result<()> {
        sleep(SETTLING);
        let mut moves = Vec::new();
        for partition in Layout::heal(&self.load, &mut self.cluster)?.partitions {
            let topic = partition.topic;
            let mut replicas = partition.replicas;
            let mut paused = cases.iter().filter(|case| case.is_paused);
            if partition.index == 0 && paused.any(|case| is_of(&case.prefix, &topic)) {
                ensure!(replicas.len() == 3, "{topic} has the replicas {replicas:?}");
                replicas.sort_by_key(|id| *id != victim);
                moves.push(json!({"topic": topic, "partition": 0, "replicas": replicas}));
            }
        }
        if moves.is_empty() {
            return Ok(());
        }
        let file = place.logs.join("leaders.json");
        fs::write(
            &file,
            json!({"version": 1, "partitions": moves}).to_string(),
        )?;
        let mut tool = Command::new(&self.odradek);
        tool.args(["reassign-partitions", "--bootstrap-server", place.bootstrap]);
        workspace::output(
            tool.args(["--execute", "--reassignment-json-file"])
                .arg(file),
        )?;
        sleep(SETTLING);
        Layout::heal(&self.load, &mut self.cluster)?;
        Ok(())
    }
}

impl Started {
    fn new(program: &Program, place: &CaseContext<'_>, turn: Turn) -> anyhow::Result<Self> {
        Ok(Self {
            turn,
            child: execution::start(program, place, turn.case)?,
            prefix: execution::prefix(place, turn.case),
            is_paused: false,
            has_lost_leader: false,
        })
    }

    fn is_alive(&mut self) -> anyhow::Result<bool> {
        Ok(self.child.try_wait()?.is_none())
    }

    fn set_paused(&mut self, is_paused: bool) -> anyhow::Result<()> {
        self.is_paused = is_paused;
        if self.is_alive()? {
            let signal = if is_paused {
                Signal::STOP
            } else {
                Signal::CONT
            };
            kill_process_group(Pid::from_child(&self.child), signal)?;
        }
        Ok(())
    }
}

/// Whether a topic, or the folder of a partition, belongs to the case with this prefix.
fn is_of(prefix: &str, name: &str) -> bool {
    let rest = name.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}
