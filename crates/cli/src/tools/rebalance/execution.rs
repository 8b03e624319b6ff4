//! Executes a plan: starts moves, a few at a time for each broker, and waits for them.
//!
//! This process may end at any time. Started moves continue in the cluster, and the next plan
//! contains the remaining ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_client::{
    Admin, Error, TopicPartition,
    admin::{elections::Election, reassignments::Reassignment},
    cluster::image::Topic,
};
use odradek_placement::{
    load::Cluster,
    moves::{Move, take_next},
    space::Space,
};
use odradek_rebalance::{AGE_MIN, observe};
use tokio::time::{Instant, sleep};

use crate::{
    ToolOutcome, output,
    progress::ProgressBar,
    signals::EndSignals,
    tools::{joined, log_dirs, reason},
};

/// How often the metadata must lack the target of an ended move before it counts as cancelled.
const CHECKS_MAX: usize = 10;

/// The time between two progress checks.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// The tool warns if no byte was copied for this long.
const STALL_LIMIT: Duration = Duration::from_secs(30);

/// Partitions grow during a long run, so the disks are read again after this time.
const DISKS_AGE_MAX: Duration = Duration::from_secs(30);

/// The room for the reassignments that have not started.
struct Disks {
    space: Space,
    sizes: BTreeMap<TopicPartition, u64>,
    read_at: Instant,
}

impl Disks {
    fn of(cluster: &Cluster) -> Self {
        let sizes = cluster
            .visible()
            .filter_map(|it| Some((TopicPartition::new(it.topic.clone(), it.index), it.bytes?)));
        Self {
            space: cluster.space(),
            sizes: sizes.collect(),
            read_at: Instant::now(),
        }
    }

    /// Reserves the space for a reassignment, or says why it cannot start.
    fn admit(&mut self, at: &TopicPartition, it: &Move<'_>) -> bool {
        let new: Vec<_> = it.new_brokers().copied().collect();
        let bytes = self.sizes.get(at).copied().unwrap_or(it.bytes);
        let reserved = self.space.reserve_all(&new, bytes);
        if let Err(id) = reserved {
            output::error(&format!(
                "{at} was not moved: it no longer fits the disk of broker {id}"
            ));
        }
        reserved.is_ok()
    }
}

/// Moves in progress.
type Moving<'a> = BTreeMap<TopicPartition, Move<'a>>;

/// The progress of a plan.
struct Execution<'a> {
    admin: &'a Admin,
    /// Moves that have not started yet.
    left: Vec<Move<'a>>,
    moving: Moving<'a>,
    disks: Disks,
    arrived: BTreeSet<TopicPartition>,
    arrived_bytes: u64,
    refused: usize,
    bar: ProgressBar,
    copied: u64,
    /// When `copied` last grew, or the last stall warning was printed.
    copied_at: Instant,
}

/// Executes the reassignments in `left`. No broker copies more than `most` partitions at a time.
/// Waits until these moves and the running ones are complete.
pub(super) async fn carry_out(
    admin: &Admin,
    observed: &Cluster,
    left: Vec<Move<'_>>,
    most: usize,
) -> Result<ToolOutcome, Error> {
    let under_way = observed.under_way();
    let bytes = under_way.iter().chain(&left).map(Move::copied_bytes);
    let mut execution = Execution {
        admin,
        bar: ProgressBar::begin_bytes(bytes.sum()),
        left,
        moving: by_partition(under_way),
        disks: Disks::of(observed),
        arrived: BTreeSet::new(),
        arrived_bytes: 0,
        refused: 0,
        copied: 0,
        copied_at: Instant::now(),
    };
    let mut signals = EndSignals::listen();
    loop {
        tokio::select! {
            outcome = signals.next() => {
                execution.leave();
                return Ok(outcome);
            }
            is_done = execution.go_on(most) => if is_done? {
                break;
            }
        }
    }
    Ok(execution.finish().await)
}

/// Whether somebody else has given the partition a replica since the plan, which the reassignment
/// would delete.
fn has_changed(topics: &[(String, Result<Topic, Error>)], planned: &Move<'_>) -> bool {
    let topic = topics.iter().find(|it| it.0 == planned.topic);
    let partition = topic.and_then(|it| it.1.as_ref().ok()?.partitions.get(&planned.index));
    partition.is_some_and(|now| {
        let from = &planned.from;
        now.replicas.iter().any(|id| !from.contains(id))
    })
}

fn by_partition(moves: Vec<Move<'_>>) -> Moving<'_> {
    let each = moves.into_iter();
    let each = each.map(|it| (TopicPartition::new(it.topic, it.index), it));
    each.collect()
}

impl<'a> Execution<'a> {
    /// Notes completed moves, starts the next ones, and sleeps. Returns whether all are done.
    ///
    /// Cancel this only together with the whole execution: it may have started moves that it has
    /// not recorded.
    async fn go_on(&mut self, most: usize) -> Result<bool, Error> {
        let under_way = self.admin.list_reassignments(None).await?;
        let known = std::mem::take(&mut self.moving).into_iter();
        let (moving, arrived): (Moving<'a>, Moving<'a>) =
            known.partition(|(at, _)| under_way.contains_key(at));
        self.moving = moving;
        for (at, it) in arrived {
            if !self.is_on_target(&it).await? {
                // A cancellation also ends the throttle, so no further move may begin.
                output::error(&format!(
                    "the move of {at} was cancelled, so no other one begins"
                ));
                self.refused += 1;
                self.left.clear();
                continue;
            }
            output::line(&format!("{at} is on {}", joined(&it.to)));
            self.arrived_bytes += it.copied_bytes();
            self.arrived.insert(at);
        }
        let receiving = under_way.values().flat_map(|ongoing| &ongoing.adding);
        let next = take_next(&mut self.left, receiving.copied(), most);
        self.begin(next).await;
        if self.moving.is_empty() {
            return Ok(self.left.is_empty());
        }
        self.watch().await;
        sleep(LOOK_INTERVAL).await;
        Ok(false)
    }

    /// Whether a reassignment that has ended was completed. The asked broker may lag behind the
    /// controller.
    async fn is_on_target(&self, ended: &Move<'_>) -> Result<bool, Error> {
        for _ in 0..CHECKS_MAX {
            let described = self
                .admin
                .describe_topics(&[ended.topic.to_owned()])
                .await?;
            let mut topics = described.iter().filter_map(|it| it.1.as_ref().ok());
            let partition = topics.find_map(|it| it.partitions.get(&ended.index));
            // A deleted topic needs no reassignment.
            if partition.is_none_or(|it| ended.to.iter().all(|id| it.replicas.contains(id))) {
                return Ok(true);
            }
            sleep(LOOK_INTERVAL).await;
        }
        Ok(false)
    }

    /// Starts these moves. A refused move does not stop the others.
    async fn begin(&mut self, moves: Vec<Move<'a>>) {
        if moves.is_empty() {
            return;
        }
        // After a failure the old figures serve, and the next moves try again.
        if DISKS_AGE_MAX <= self.disks.read_at.elapsed()
            && let Ok(cluster) = Box::pin(observe(self.admin, AGE_MIN)).await
        {
            self.disks = Disks::of(&cluster);
        }
        let mut moves = by_partition(moves);
        let topics: BTreeSet<_> = moves.values().map(|it| it.topic.to_owned()).collect();
        let described = self.admin.describe_topics(&Vec::from_iter(topics)).await;
        self.refused += moves
            .extract_if(.., |at, it| {
                let obstacle = match &described {
                    Ok(_) if self.moving.contains_key(at) => None,
                    Ok(topics) => has_changed(topics, it)
                        .then(|| "its replicas have changed since the plan".to_owned()),
                    Err(error) => Some(reason(error)),
                };
                obstacle
                    .inspect(|it| output::error(&format!("{at} was not moved: {it}")))
                    .is_some()
            })
            .count();
        self.refused += moves
            .extract_if(.., |at, it| !self.disks.admit(at, it))
            .count();
        let wanted = moves.iter();
        let wanted = wanted.map(|(at, it)| (at.clone(), Reassignment::To(it.to.clone())));
        let wanted = wanted.collect();
        for (at, outcome) in self.admin.alter_reassignments(&wanted).await {
            if let Err(error) = outcome {
                output::error(&format!("{at} was not moved: {}", reason(&error)));
                self.refused += 1;
            } else if let Some(begun) = moves.remove(&at) {
                self.moving.insert(at, begun);
            }
        }
    }

    /// Updates the progress bar, and warns if the copying has stalled.
    async fn watch(&mut self) {
        let receiving = self.moving.values().flat_map(Move::new_brokers).copied();
        let receiving: BTreeSet<i32> = receiving.collect();
        let mut copied = self.arrived_bytes;
        let mut silent = Vec::new();
        let mut described = log_dirs::of_reachable(self.admin, receiving.clone()).await;
        for broker in receiving {
            let Some(Ok(directories)) = described.remove(&broker) else {
                silent.push(broker);
                continue;
            };
            let replicas = directories.into_iter().flat_map(|it| it.replicas);
            for (at, replica) in replicas {
                let moving = self.moving.get(&at);
                if let Some(it) = moving.filter(|it| it.new_brokers().any(|id| *id == broker)) {
                    copied += u64::try_from(replica.bytes).unwrap_or(0).min(it.bytes);
                }
            }
        }
        self.bar.show(copied);
        if self.copied < copied {
            self.copied = copied;
            self.copied_at = Instant::now();
        } else if STALL_LIMIT <= self.copied_at.elapsed() {
            self.copied_at = Instant::now();
            output::error(&self.stall(&silent));
        }
    }

    /// The stall warning, with the likely cause.
    fn stall(&self, silent: &[i32]) -> String {
        let waits_for = |it: &&Move<'_>| it.new_brokers().any(|id| silent.contains(id));
        let waiting = self.moving.values().find(waits_for);
        let Some(it) = waiting.or_else(|| self.moving.values().next()) else {
            return String::new();
        };
        let partition = format!("{}-{}", it.topic, it.index);
        let why = if silent.is_empty() {
            "Perhaps its leader is offline, or a throttle is very low".to_owned()
        } else {
            format!("Broker {} does not answer", joined(silent))
        };
        let seconds = STALL_LIMIT.as_secs();
        format!("{partition} is stalled: nothing was copied for {seconds} s. {why}.")
    }

    /// Explains what happens to the reassignments when a signal ends this program.
    fn leave(&self) {
        output::error(&format!(
            "{} partition(s) keep moving in the cluster, and {} have not started. Run the same \
             command to continue, or use --cancel to cancel the active moves.",
            self.moving.len(),
            self.left.len()
        ));
    }

    async fn finish(self) -> ToolOutcome {
        if !self.arrived.is_empty() {
            // If this fails, the cluster elects the preferred leaders itself a little later.
            let preferred = Election::Preferred;
            self.admin.elect_leaders(preferred, &self.arrived).await;
        }
        if self.refused == 0 {
            ToolOutcome::Done
        } else {
            ToolOutcome::Failed
        }
    }
}
