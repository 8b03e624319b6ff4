//! One step towards the specification: check, plan, write, tell new brokers of each other, restart
//! one that lacks new settings, and add or remove brokers.

use kube::Client;

use super::{
    Context, ReconcileError,
    activity::Activity,
    apply::{self, WriteError, refused},
    budget,
    features::{self, Features},
    network::TlsStage,
    observe::{self, Observed},
    plan::{self, Obstacle, Plan, Write},
    pods::BrokerPod,
    quorum::{self, Founding},
    reconfigure::reconfigure,
    repair, roll, scale,
    security::Security,
    validate::{Invalid, ValidCluster, validate},
    volumes, votes,
    welcome::Welcome,
};
use crate::{brokers::Brokers, crd::cluster::KafkaCluster, kubernetes::manifest::Kind};

/// The result of one step.
#[derive(Debug)]
pub struct Step {
    /// The writes, and the reasons why others are not done.
    pub plan: Plan,
    /// Whether the brokers know their quorum.
    pub founding: Founding,
    /// The current work on the brokers, if any.
    pub activity: Option<Activity>,
    /// Whether an upgrade is finalized.
    pub features: Features,
    /// A write that the API server refused. The plan has an obstacle for it.
    pub refusal: Option<WriteError>,
}

impl Step {
    /// The result if the specification is invalid: nothing was done.
    fn none(observed: &Observed, invalid: Invalid) -> Self {
        let Invalid { reason, message } = invalid;
        let plan = Plan {
            obstacles: vec![Obstacle {
                reason,
                message,
                passes: false,
            }],
            replicas: observed.replicas(),
            ..Plan::default()
        };
        let founding = Founding {
            quorum: observed.quorum(),
            waiting: None,
        };
        Self {
            plan,
            founding,
            activity: None,
            features: Features::default(),
            refusal: None,
        }
    }

    /// The result if retained volumes need more brokers than the specification has.
    fn too_few_replicas(observed: &Observed, needed: usize) -> Self {
        let message = format!(
            "the retained volumes belong to a cluster of {needed} brokers: set spec.replicas to \
             {needed}, and lower it when the cluster is ready. To start without the records, \
             delete all volume claims of the cluster"
        );
        let reason = "TooFewReplicas";
        let mut step = Self::none(observed, Invalid { reason, message });
        step.plan.replicas = needed;
        step
    }
}

/// Takes the next step, unless the specification is invalid or the API server refuses a write.
pub async fn advance<B: Brokers>(
    context: &Context<B>,
    cluster: &KafkaCluster,
    observed: &Observed,
    security: &Security,
) -> Result<Step, ReconcileError> {
    let valid = validate(cluster, &context.surroundings);
    let mut valid = match valid.and_then(|valid| check_image(valid, observed, security)) {
        Ok(valid) => valid,
        Err(invalid) => return Ok(Step::none(observed, invalid)),
    };
    if let Some(needed) = plan::retained_brokers(&valid, observed) {
        return Ok(Step::too_few_replicas(observed, needed));
    }
    valid.startup.set_network(security.network.clone());
    valid.evictions = budget::evictions(context, &valid.names, observed).await;
    let client = &context.client;
    let zones = match (&cluster.spec.zones, plan::layout(observed)) {
        (_, Some(_)) => Vec::new(),
        (Some(zones), None) => zones.clone(),
        (None, None) => nodes_zones(client, cluster)
            .await
            .map_err(|error| ReconcileError::Read(Box::new(error)))?,
    };
    let mut plan = plan_writes(context, &valid, observed, zones).await;
    let awaited = security.restrict(&valid.names, observed, &mut plan);
    if let Some(properties) = new_configuration(&plan) {
        let checked = context.brokers.check(properties).await;
        if let Err(message) = checked.map_err(ReconcileError::Check)? {
            // A closed budget would block the drain of every node until the mistake is corrected.
            plan.writes.retain(|write| {
                !observed.sets.is_empty()
                    && matches!(write, Write::Apply(it) if it.kind == Kind::PodDisruptionBudget)
            });
            apply::apply(client, &valid.names, &plan.writes).await?;
            let reason = "InvalidConfig";
            return Ok(Step::none(observed, Invalid { reason, message }));
        }
    }
    let written = apply::apply(client, &valid.names, &plan.writes).await;
    // Brokers need their quorum even after a failed write, for example of a PodMonitor.
    let mut founding = quorum::found(context, &valid, observed).await?;
    if let (Some(quorum), None) = (&founding.quorum, &founding.waiting) {
        let welcome = Welcome {
            context,
            resource: cluster,
            cluster: &valid,
            observed,
            quorum,
        };
        founding.waiting = welcome.all(&mut plan).await?;
        votes::balance(context, &valid, observed, quorum, &mut plan).await;
    }
    let (activity, features) = operate(context, cluster, &valid, observed, &mut plan).await?;
    let refusal = match written.map_err(|error| (refused(&error), error)) {
        Ok(()) => None,
        Err((None, error)) => return Err(error.into()),
        Err((Some(obstacle), error)) => {
            plan.obstacles.insert(0, obstacle);
            Some(error)
        }
    };
    Ok(Step {
        plan,
        founding,
        activity: most_important(activity, awaited),
        features,
        refusal,
    })
}

/// Refuses more brokers and TLS while the image of the first operator runs or is specified.
fn check_image(
    cluster: ValidCluster,
    observed: &Observed,
    security: &Security,
) -> Result<ValidCluster, Invalid> {
    let is_standalone = plan::startup(&cluster, observed).is_standalone()
        || observed.pods.iter().any(BrokerPod::is_standalone);
    let brokers = cluster.replicas.max(observed.replicas());
    if is_standalone && (1 < brokers || security.network.stage != TlsStage::Off) {
        return Err(Invalid {
            reason: "InvalidSpecification",
            message: "the first image of this cluster supports only one broker, without TLS: set \
                      spec.image to a newer image, and make the other changes when it runs"
                .to_owned(),
        });
    }
    Ok(cluster)
}

/// Plans the objects and volumes, also of brokers beyond the specification that are not empty yet.
async fn plan_writes<B: Brokers>(
    context: &Context<B>,
    cluster: &ValidCluster,
    observed: &Observed,
    zones: Vec<String>,
) -> Plan {
    let (held, obstacle) = scale::hold(context, cluster, observed).await.unzip();
    let cluster = ValidCluster {
        replicas: held.unwrap_or(cluster.replicas),
        second_may_vote: votes::second_may_vote(context, cluster, observed).await,
        ..cluster.clone()
    };
    let mut plan = plan::plan(&cluster, observed, &zones, &(context.new_token)());
    plan.obstacles.extend(obstacle);
    volumes::compare(&cluster, observed, zones, &mut plan);
    plan
}

/// The activity for the status. Work that is under way comes first. An awaited address or
/// certificate comes before a roll that waits, because it is the reason for the wait.
fn most_important(activity: Option<Activity>, awaited: Option<Activity>) -> Option<Activity> {
    match activity {
        Some(working) if working.is_silent => Some(working),
        waiting => awaited.or(waiting),
    }
}

/// Takes the next step with the brokers themselves, the most urgent first.
async fn operate<B: Brokers>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &mut Plan,
) -> Result<(Option<Activity>, Features), WriteError> {
    let is_founded = observed.quorum().is_some();
    if is_founded && repair::repair(context, resource, cluster, observed, plan).await? {
        let activity =
            Activity::silent("Repairing", "the node or the volume of a broker has failed");
        return Ok((Some(activity), Features::default()));
    }
    if let Err(error) = reconfigure(context, resource, cluster, observed).await {
        plan.obstacles.push(Obstacle {
            reason: "ChangingConfig",
            message: format!("the brokers have not accepted spec.config yet: {error}"),
            passes: true,
        });
    }
    let mut activity = roll::roll(context, resource, cluster, observed, plan).await?;
    // A roll that is paused, or waits for a dead broker, must not block the removal of that broker.
    let is_restarting = activity.as_ref().is_some_and(|roll| roll.is_silent);
    if is_founded && !is_restarting {
        let scaling = scale::scale(context, resource, cluster, observed, plan).await?;
        activity = scaling.or(activity);
    }
    if activity.is_some() || observed.ready() != plan.replicas {
        return Ok((activity, Features::default()));
    }
    Ok((
        None,
        features::finalize(context, resource, cluster, observed).await,
    ))
}

/// The configuration of one broker, if the plan writes it. One is enough for the check, because the
/// others differ only in values that the operator sets.
fn new_configuration(plan: &Plan) -> Option<&str> {
    let files = plan.writes.iter().find_map(|write| match write {
        Write::Apply(manifest) if manifest.kind == Kind::ConfigMap => {
            manifest.document["data"].as_object()
        }
        _ => None,
    });
    files?.values().next()?.as_str()
}

/// The zones of the nodes; empty if there are fewer than two.
async fn nodes_zones(client: &Client, cluster: &KafkaCluster) -> kube::Result<Vec<String>> {
    let pod = cluster.spec.pod.clone().unwrap_or_default();
    let mut zones = observe::zones_of_nodes(client, &pod).await?;
    zones.truncate(ZONES_MAX);
    Ok(if zones.len() < 2 { Vec::new() } else { zones })
}

/// The same limit as for `spec.zones`.
const ZONES_MAX: usize = 9;
