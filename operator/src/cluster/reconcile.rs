//! The order of the stages of one reconciliation.

use std::time::Duration;

use kube::runtime::controller::Action;

use super::{
    Context, ReconcileError,
    confine::confined,
    decide::{Decision, decide},
    gather::{Gathered, gather},
    input::StageInput,
    model::{names::Names, obstacle::Obstacle, validate::origin},
    observe::{
        objects,
        resource::{self, Parsed},
        services,
        stored_defaults::Doubt,
    },
    operate::{self, replace::gate},
    protection::{self, Protection},
    quorum,
    resources::{
        apply::apply,
        checks, copies, deletion_policy,
        plan::{Plan, startup},
        vintage,
        write::Write,
    },
    status::{conditions::StatusInput, outcome::PassOutcome, publish},
    survey::survey,
    upkeep,
};
use crate::{
    brokers::Brokers,
    crd::{cluster::KafkaCluster, warnings::Warning},
    kubernetes::manifest::Kind,
};

/// The pause before a KafkaCluster looks again whether the deletion of its predecessor has ended.
const PREDECESSOR_POLL: Duration = Duration::from_millis(200);

/// Takes the next step towards the specification of one cluster. Its status shows any failure.
pub async fn reconcile<B: Brokers>(
    name: &str,
    namespace: &str,
    context: &Context<B>,
) -> Result<Action, ReconcileError> {
    let names = &Names::new(name, namespace);
    let parsed = resource::read(&context.client, names).await;
    let Some(Parsed {
        resource,
        mistake,
        doubt,
    }) = parsed.map_err(ReconcileError::read)?
    else {
        // The cluster is deleted. Kubernetes deletes its objects.
        return Ok(Action::await_change());
    };
    let result = match mistake {
        None => confined(Box::pin(stages(context, &resource, names, doubt))).await,
        Some(mistake) => Err(ReconcileError::Unreadable(mistake)),
    };
    if let Err(error) = &result {
        publish::failure(context, &resource, names, error).await;
    }
    result
}

/// Runs the stages in their order.
async fn stages<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    doubt: Option<Box<Doubt>>,
) -> Result<Action, ReconcileError> {
    let client = &context.client;
    if !context.lifetimes.admit(names, resource) {
        return Ok(Action::requeue(PREDECESSOR_POLL));
    }
    Box::pin(protection::end_predecessor(context, names, resource)).await?;
    let observed = objects::observe(client, names)
        .await
        .map_err(ReconcileError::read)?;
    let doubt = doubt.filter(|_| vintage::is_older(&origin(resource, names), &observed));
    let (resolved, of_doubt) = doubt.map(|it| it.resolve(resource)).unzip();
    let resource = resolved.as_deref().unwrap_or(resource);
    let overridden = deletion_policy::overridden(client, resource).await;
    let (overridden, of_override) = overridden.map_err(ReconcileError::read)?.unzip();
    let resource = overridden.as_ref().unwrap_or(resource);
    let of_overrides: Vec<_> = of_override.into_iter().chain(of_doubt).collect();
    // The cluster may be deleted by now, and its PVCs must keep the owner that they have got.
    if !context.lifetimes.admit(names, resource) {
        return Ok(Action::requeue(PREDECESSOR_POLL));
    }
    if let Some(copy) = copies::hold(client, names, resource, &observed).await? {
        return publish::held(context, resource, &observed.pods, &copy).await;
    }
    let gathered = gather(context, resource, names, observed).await?;
    tokio::select! {
        biased; // The work first.
        action = Box::pin(converge(context, resource, names, &gathered, &of_overrides)) => action,
        // Every stage can be interrupted, as by the death of the operator.
        () = services::changed(client, names, &gathered.observed) => {
            Ok(Action::requeue(Duration::ZERO))
        }
    }
}

/// Decides, writes, works on the brokers, and publishes the status.
async fn converge<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    names: &Names,
    gathered: &Gathered,
    of_overrides: &[Warning],
) -> Result<Action, ReconcileError> {
    let client = &context.client;
    let observed = &gathered.observed;
    let security = &gathered.security;
    let context = &context.for_cluster(resource);
    let protection = &gathered.protection;
    let status = StatusInput {
        cluster: resource,
        names,
        observed,
        now: (context.now)(),
    };
    let publish = |mut outcome: PassOutcome| {
        outcome.obstacles.splice(..0, protection.obstacles.clone());
        publish::outcome(context, &status, security, outcome)
    };
    if let Some(wait) = &gathered.recreating {
        return publish(PassOutcome::invalid(observed, wait.clone())).await;
    }
    let (cluster, plan, awaited) = match checked_decision(context, resource, gathered).await? {
        Ok(it) => (it.cluster, it.plan, it.awaited),
        Err(halt) => {
            gate::open(client, names, observed).await?;
            return match halt {
                Halt::Paused => publish::paused(context, &status, security).await,
                Halt::Blocked(obstacle) => publish(PassOutcome::invalid(observed, obstacle)).await,
            };
        }
    };

    // Brokers need their quorum and their repairs even after a failed write.
    let written = apply(client, names, &plan.writes).await;
    let input = StageInput {
        context,
        resource,
        cluster: &cluster,
        observed,
    };
    let mut outcome = work_on_brokers(&input, &plan, written.is_ok(), protection).await?;
    let of_upkeep = outcome.upkeep.as_ref().map_or(&[][..], |it| &it.warnings);
    let of_stages = [of_overrides, &gathered.warnings, of_upkeep].concat();
    outcome.warnings = Some([&cluster.warnings[..], &plan.warnings, &of_stages].concat());
    outcome.awaited = awaited;
    outcome.activity = outcome.activity.or_else(|| security.activity());
    outcome.failed_write = written.err();
    publish(outcome).await
}

/// Why the brokers stay as they are.
enum Halt {
    Paused,
    Blocked(Obstacle),
}

/// Surveys, decides, and lets the broker's program check the planned configuration. If no pod could
/// start with the plan, only the PodDisruptionBudget is kept up to date.
async fn checked_decision<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    gathered: &Gathered,
) -> Result<Result<Decision, Halt>, ReconcileError> {
    let observed = &gathered.observed;
    if resource.spec.paused {
        let danger = gathered.protection.obstacles.first().cloned();
        return Ok(Err(danger.map_or(Halt::Paused, Halt::Blocked)));
    }
    let decision = match survey(context, resource, observed, &gathered.security).await? {
        Ok(survey) => decide(gathered, survey, &(context.new_token)()),
        Err(mistake) => return Ok(Err(Halt::Blocked(mistake))),
    };
    let cluster = &decision.cluster;
    let plan = &decision.plan;
    let of_bucket = checks::removed_bucket(&context.brokers, cluster, observed).await;
    let checked = match decision.mistake.clone().or(of_bucket) {
        Some(mistake) => Ok(Some(mistake)),
        None => checks::configuration(&context.brokers, plan, &startup(cluster, observed)).await,
    };
    let Some(mistake) = checked.map_err(ReconcileError::Check)? else {
        return Ok(Ok(decision));
    };
    let budget = decision.plan.into_budget(cluster, observed);
    apply(&context.client, &cluster.names, &budget).await?;
    Ok(Err(Halt::Blocked(mistake)))
}

/// Runs the stages that change brokers, as far as deleted PVCs allow.
async fn work_on_brokers<B: Brokers>(
    input: &StageInput<'_, B>,
    plan: &Plan,
    is_written: bool,
    protection: &Protection,
) -> Result<PassOutcome, ReconcileError> {
    let mut outcome = PassOutcome {
        replicas: plan.roster.nodes().len(),
        has_written: !plan.writes.is_empty(),
        obstacles: plan.obstacles.clone(),
        ..PassOutcome::default()
    };
    if !protection.is_rebinding {
        let (quorum, obstacles) = quorum::step(input).await?;
        outcome.quorum = quorum;
        outcome.obstacles.extend(obstacles);
    }
    if protection.is_rebinding || !input.observed.endangered.is_empty() {
        gate::open(&input.context.client, &input.cluster.names, input.observed).await?;
        return Ok(outcome);
    }
    let mut updated = plan.writes.iter().filter_map(Write::updated);
    let has_written_sets = is_written && updated.any(|(kind, _)| kind == Kind::StatefulSet);
    let (report, features) = operate::step(input, has_written_sets).await?;
    outcome.obstacles.extend(report.obstacles);
    Ok(PassOutcome {
        upkeep: Some(Box::pin(upkeep::step(input, report.activity.as_ref())).await),
        activity: report.activity,
        features,
        ..outcome
    })
}
