//! Begins all moves of a rebalance under a throttle, and removes the throttle when they end.
//!
//! **Invariant:** only the reassignments of the preview begin, and only if their partitions are
//! unchanged and still fit the disks.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_client::{
    Admin, Error, TopicPartition,
    admin::{elections::Election, offsets::ByPartition, reassignments::Reassignment},
};
use odradek_placement::{load::Cluster, moves::Move};
use odradek_rebalance::{AGE_MIN, observe, throttle};
use tokio::{sync::oneshot, task, time::sleep};

use super::plan::{PINNED, Plan, worst};
use crate::{
    kafka::balance::{GOALS, plan},
    pages::balance::leading,
    show::{balance, command::Command, form::Field, units::plural},
    visit::Visit,
    web::problem::Problem,
};

const THROTTLE_DEFAULT_MB: u32 = 50;

/// The reassignments travel in the form, and begin at once. The tool paces larger plans.
const MOVES_MAX: usize = 1000;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The looks that may fail in a row, as during an election of the controller.
const FAILURES_MAX: usize = 60;

/// A topic, a partition, and its brokers before and after.
type Pin = (String, i32, Vec<i32>, Vec<i32>);

pub(super) fn fields() -> Vec<Field> {
    let throttle = Field::line("throttle", "Throttle");
    vec![
        balance::goal_field(),
        throttle.hint("MB per second and broker. The default is 50."),
    ]
}

pub(super) async fn rebalance<'a>(visit: &'a Visit<'a>) -> Result<Plan<'a>, Problem> {
    let (goal, by) = visit.params.choice("by", &GOALS)?;
    let rate = match visit
        .params
        .number("throttle")?
        .unwrap_or(THROTTLE_DEFAULT_MB)
    {
        0 => return Err(Problem::invalid("The throttle must be at least 1.")),
        megabytes => u64::from(megabytes) * 1_000_000,
    };
    let command = Command::new("rebalance").option("--by", goal);
    let command = command.option("--throttle", rate).word("--execute");
    let cluster = observe(&visit.admin, AGE_MIN).await?;
    if !cluster.under_way().is_empty() {
        return Err(Problem::conflict(
            "Partitions are moving. Wait until they have arrived.",
        ));
    }
    let moves = if visit.params.text("confirmed") == "yes" {
        let changed = || Problem::conflict("The cluster has changed. Review the plan again.");
        unpin(&cluster, visit.params.text(PINNED)).ok_or_else(changed)?
    } else {
        plan(&cluster, by)?.0
    };
    if MOVES_MAX < moves.len() {
        return Err(Problem::conflict(format!(
            "The plan has more than {MOVES_MAX} moves. Use the tool: {command}"
        )));
    }
    let leading = leading(visit, &cluster).await;
    let run = Run::new(visit.admin.clone(), &moves, rate);
    let action = async move {
        let (begun, notice) = oneshot::channel();
        // The task removes its throttle even if the browser leaves.
        task::spawn_local(run.carry_out(begun));
        notice
            .await
            .map_err(|it| Problem::doubtful(it.to_string()))?
    };
    let pins = moves
        .iter()
        .map(|it| (it.topic, it.index, &it.from, &it.to));
    Ok(Plan {
        preview: Some(balance::brokers(&cluster.preview(&moves), &leading)),
        pinned: serde_json::json!(pins.collect::<Vec<_>>()).to_string(),
        ..Plan::new(format!("Rebalance by {goal}"), command, action)
            .effect(balance::summary(&moves) + ".")
    })
}

/// The reassignments of the preview, if all are still possible.
fn unpin<'a>(cluster: &'a Cluster, pinned: &str) -> Option<Vec<Move<'a>>> {
    let pins: Vec<Pin> = serde_json::from_str(pinned).ok()?;
    let known: BTreeMap<_, _> = cluster
        .visible()
        .map(|it| ((&*it.topic, it.index), it))
        .collect();
    let is_open = |id: &i32| cluster.brokers.iter().any(|it| it.id == *id && it.is_open);
    let mut space = cluster.space();
    let moves = pins.iter().map(|(topic, index, from, to)| {
        let it = known.get(&(topic.as_str(), *index))?.move_to(to.clone());
        let new: Vec<_> = it.new_brokers().copied().collect();
        space.reserve_all(&new, it.bytes).ok()?;
        (it.from == *from && new.iter().all(is_open)).then_some(it)
    });
    moves.collect()
}

struct Run {
    admin: Admin,
    from: ByPartition<Vec<i32>>,
    to: ByPartition<Vec<i32>>,
    /// `None` if only leaders change.
    rate: Option<u64>,
}

impl Run {
    fn new(admin: Admin, moves: &[Move<'_>], rate: u64) -> Self {
        let at = |it: &Move<'_>| TopicPartition::new(it.topic, it.index);
        Self {
            admin,
            from: moves.iter().map(|it| (at(it), it.from.clone())).collect(),
            to: moves.iter().map(|it| (at(it), it.to.clone())).collect(),
            rate: moves
                .iter()
                .flat_map(Move::new_brokers)
                .next()
                .map(|_| rate),
        }
    }

    async fn carry_out(self, begun: oneshot::Sender<Result<String, Problem>>) {
        if self.to.is_empty() {
            return drop(begun.send(Ok("Nothing was moved.".to_owned())));
        }
        drop(begun.send(self.begin().await));
        if let Err(error) = self.finish().await {
            tracing::warn!(%error, "a rebalance from the console may have left its throttle");
        }
    }

    async fn begin(&self) -> Result<String, Problem> {
        if let Some(rate) = self.rate {
            throttle::set(&self.admin, &self.to, &self.from, rate).await?;
        }
        let wanted = self.to.iter();
        let wanted = wanted.map(|(at, to)| (at.clone(), Reassignment::To(to.clone())));
        let results = self.admin.alter_reassignments(&wanted.collect()).await;
        let begun = plural(results.values().flatten().count(), "reassignment");
        match worst(results.into_values()) {
            None => Ok(format!("The cluster has begun {begun}.")),
            Some(problem) => Err(problem.reworded(|it| format!("Only {begun} began: {it}."))),
        }
    }

    async fn finish(&self) -> Result<(), Error> {
        let partitions: BTreeSet<_> = self.to.keys().cloned().collect();
        let mut failures = 0;
        loop {
            sleep(LOOK_INTERVAL).await;
            match self.admin.list_reassignments(None).await {
                Ok(moving) if moving.keys().any(|at| partitions.contains(at)) => failures = 0,
                Ok(_) => break,
                Err(error) if failures == FAILURES_MAX => return Err(error),
                Err(_) => failures += 1,
            }
        }
        // If this fails, the cluster elects the preferred leaders itself a little later.
        self.admin
            .elect_leaders(Election::Preferred, &partitions)
            .await;
        if self.rate.is_some() {
            let brokers = self.from.values().chain(self.to.values()).flatten();
            // The rates and the lists of replicas also limit the reassignments of others.
            let others = self.admin.list_reassignments(None).await?;
            if others.is_empty() {
                throttle::clear_brokers(&self.admin, &brokers.copied().collect()).await?;
            }
            let topics = partitions.iter().map(|at| at.topic.to_string());
            let topics = topics.filter(|topic| others.keys().all(|at| *at.topic != **topic));
            throttle::clear_topics(&self.admin, &topics.collect()).await?;
        }
        Ok(())
    }
}
