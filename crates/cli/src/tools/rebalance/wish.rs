//! The goal that the options state, and the plan that reaches it.

use std::{collections::BTreeSet, time::Duration};

use odradek_client::{Admin, Error};
use odradek_placement::{
    load::{self, Cluster, Unmeasured},
    moves::{Goal, Move, NoRoom},
    space::PERCENT_MAX,
};
use odradek_rebalance::{AGE_MIN, observe};

use crate::{
    tools::{joined, reason},
    topic_filter::{InvalidPattern, TopicFilter},
};

#[derive(Debug, clap::Args)]
pub(super) struct GoalOptions {
    /// Move only these topics: a name, a list of names, or a regular expression that matches the
    /// whole name.
    #[arg(long)]
    topic: Option<String>,
    /// Set the replication factor of the topics in --topic, and move nothing else.
    #[arg(long, value_name = "REPLICAS", requires = "topic")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// The figures to balance. `load` is disk use and traffic together. The default is `count`:
    /// the numbers of replicas and leaders.
    #[arg(long, ignore_case = true, conflicts_with = "replication_factor")]
    by: Option<By>,
    /// Change only leaders, and copy nothing.
    #[arg(long, conflicts_with = "replication_factor")]
    leaders_only: bool,
    /// How far a broker may be above its share of the load. The default is 10.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=100))]
    tolerance: Option<u32>,
    /// For how long the traffic of each partition must have been measured. The default is 60.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=300))]
    measured_for: Option<u64>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum By {
    Count,
    Load,
    Disk,
    Traffic,
}

/// Why the command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RebalanceFailure {
    #[error("{}", reason(.0))]
    Client(#[from] Error),
    #[error(transparent)]
    Topics(#[from] InvalidPattern),
    #[error("no topic matches {0}")]
    NoTopic(String),
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    #[error(transparent)]
    Unmeasured(#[from] Unmeasured),
    #[error("--tolerance and --measured-for need --by load, disk or traffic")]
    NotByLoad,
    #[error("leader changes free no disk space: use --leaders-only with --by traffic")]
    LeadersByDisk,
}

pub(super) struct Wish {
    /// `--topic` as it was typed, and parsed.
    topics: Option<(String, TopicFilter)>,
    replication_factor: Option<usize>,
    planner: Planner,
    age_min: Duration,
}

#[derive(Clone, Copy)]
enum Planner {
    Count(Goal),
    Load(load::Options),
}

impl GoalOptions {
    fn planner(&self) -> Result<Planner, RebalanceFailure> {
        let usual = load::Options::default();
        let by_load = |by| {
            Planner::Load(load::Options {
                by,
                leaders_only: self.leaders_only,
                tolerance_percent: self.tolerance.unwrap_or(usual.tolerance_percent),
                ..usual
            })
        };
        let has_load_options = self.tolerance.is_some() || self.measured_for.is_some();
        Ok(match self.by.unwrap_or(By::Count) {
            By::Count if has_load_options => return Err(RebalanceFailure::NotByLoad),
            By::Count if self.replication_factor.is_some() => Planner::Count(Goal::Complete),
            By::Count if self.leaders_only => Planner::Count(Goal::EvenLeaders),
            By::Count => Planner::Count(Goal::Even),
            By::Disk if self.leaders_only => return Err(RebalanceFailure::LeadersByDisk),
            By::Disk => by_load(load::By::Disk),
            By::Load => by_load(load::By::Load),
            By::Traffic => by_load(load::By::Traffic),
        })
    }
}

impl Wish {
    pub(super) fn new(options: &GoalOptions) -> Result<Self, RebalanceFailure> {
        let filter = options.topic.as_deref().map(TopicFilter::parse);
        Ok(Self {
            topics: options.topic.clone().zip(filter.transpose()?),
            replication_factor: options.replication_factor.map(usize::from),
            planner: options.planner()?,
            age_min: options.measured_for.map_or(AGE_MIN, Duration::from_secs),
        })
    }

    pub(super) const fn is_by_load(&self) -> bool {
        matches!(self.planner, Planner::Load(_))
    }

    /// Whether running reassignments must end first, because they distort the figures.
    pub(super) fn is_postponed(&self, cluster: &Cluster) -> bool {
        self.is_by_load() && !cluster.under_way().is_empty()
    }

    fn concerns(&self, topic: &str) -> bool {
        self.topics.as_ref().is_none_or(|(_, it)| it.matches(topic))
    }

    /// Reads the input of [`plan`](Self::plan).
    pub(super) async fn observe(&self, admin: &Admin) -> Result<Cluster, RebalanceFailure> {
        let mut cluster = observe(admin, self.age_min).await?;
        if let Some((typed, _)) = &self.topics
            && !cluster.visible().any(|it| self.concerns(&it.topic))
        {
            return Err(RebalanceFailure::NoTopic(typed.clone()));
        }
        if self.is_by_load() {
            for it in &mut cluster.partitions {
                it.is_movable &= self.concerns(&it.topic);
            }
        } else {
            // A plan by count shows the known sizes, also while some partitions are offline.
            let sized = |it: &load::Partition| load::Partition {
                bytes: it.bytes.or(Some(0)),
                ..it.clone()
            };
            cluster.partitions = cluster.visible().map(sized).collect();
        }
        Ok(cluster)
    }

    /// The reassignments that reach the goal.
    pub(super) fn plan<'a>(&self, cluster: &'a Cluster) -> Result<Vec<Move<'a>>, RebalanceFailure> {
        Ok(match self.planner {
            Planner::Load(_) if self.is_postponed(cluster) => Vec::new(),
            Planner::Load(options) => load::plan(cluster, options)?,
            Planner::Count(goal) => cluster.plan_by_count(goal, |it| {
                let wanted = self.replication_factor.unwrap_or(it.replicas.len());
                self.concerns(&it.topic).then_some(wanted)
            })?,
        })
    }

    /// A sentence about the imbalance that the reassignments leave.
    pub(super) fn shortfall(&self, cluster: &Cluster, moves: &[Move<'_>]) -> Option<String> {
        if self.is_postponed(cluster) {
            return Some("A new plan by load must wait for these moves.".to_owned());
        }
        if let Planner::Load(options) = self.planner {
            let brokers = load::overloaded(cluster, moves, options).ok()?;
            return (!brokers.is_empty()).then(|| {
                format!(
                    "Broker(s) {} will stay more than {} % above their share. Large partitions, \
                     racks, disk space or the options limit this plan.",
                    joined(&brokers),
                    options.tolerance_percent
                )
            });
        }
        let mut unlimited = cluster.after(moves);
        for broker in &mut unlimited.brokers {
            broker.disk = None;
        }
        let is_uneven = !self.plan(&unlimited).ok()?.is_empty();
        is_uneven.then(|| {
            format!("The counts stay uneven: more moves would fill a disk over {PERCENT_MAX} %.")
        })
    }

    /// How many partitions still have to move after `moves` were carried out.
    pub(super) async fn left(
        &self,
        admin: &Admin,
        moves: &[Move<'_>],
    ) -> Result<usize, RebalanceFailure> {
        let cluster = self.observe(admin).await?;
        if !self.is_by_load() {
            return Ok(self.plan(&cluster)?.len());
        }
        // The new leaders have no figures for another plan yet.
        let places = cluster
            .visible()
            .map(|it| (&*it.topic, it.index, &it.replicas));
        let places: BTreeSet<_> = places.collect();
        let astray = moves
            .iter()
            .filter(|it| !places.contains(&(it.topic, it.index, &it.to)));
        Ok(astray.count())
    }
}
