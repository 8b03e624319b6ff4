//! Decides where the brokers of a new cluster run, and checks that new volumes can follow them.
//!
//! A cluster whose brokers all have volumes causes no request.

use super::plan::Plan;
use crate::{
    cluster::{
        Context,
        model::{
            obstacle::Obstacle,
            pools::Pool,
            scheduling::Demands,
            storage_class::StorageClass,
            validate::ValidCluster,
            zone_choice::{Choice, Survey},
        },
        observe::{
            nodes,
            objects::Observed,
            storage_class::{self, Lookup},
        },
    },
    crd::{
        cluster::KafkaCluster,
        warnings::{self, Warning},
    },
};

const ZONES_GUESSED: &str = "ZonesGuessed";

/// The place of new brokers and volumes.
#[derive(Debug, Default)]
pub struct Placement {
    /// The zones for those pools of a new cluster that specify none.
    pub zones: Vec<String>,
    /// Why a new cluster must not be created.
    obstacle: Option<Obstacle>,
    warnings: Vec<Warning>,
}

impl Placement {
    /// Adds the findings to a plan. An obstacle leaves no writes, so nothing must be undone.
    pub fn restrict(self, plan: &mut Plan) {
        if let Some(obstacle) = self.obstacle {
            plan.writes.clear();
            plan.obstacles.push(obstacle);
        }
        plan.warnings.extend(self.warnings);
    }
}

/// Reads the StorageClass and the nodes, as far as they matter now.
pub async fn decide<B>(
    context: &Context<B>,
    resource: &KafkaCluster,
    cluster: &ValidCluster,
    observed: &Observed,
) -> kube::Result<Placement> {
    let Some(layout) = observed.layout() else {
        return of_new_cluster(context, cluster).await;
    };
    let layout = layout.with_pools(&cluster.pools);
    let mut warnings = Vec::from_iter(earlier_guess(resource, observed));
    for pool in cluster.pools.used().filter(|it| !it.storage.ephemeral) {
        let ranges = observed
            .volumes()
            .filter_map(|it| layout.range_of_pod(&cluster.names, &it.pod));
        if ranges.filter(|it| it.pool == pool.name).count() < pool.replicas {
            let name = pool.storage.class.as_deref();
            let lookup = storage_class::read(&context.client, name).await;
            let warning = class_warning(&lookup, name, &layout.zones_of(&pool.name));
            warnings.extend(warning.map(|it| pool.warning(&it)));
        }
    }
    Ok(Placement {
        warnings,
        ..Placement::default()
    })
}

/// The first pool of brokers without specified zones chooses them for all such pools.
async fn of_new_cluster<B>(
    context: &Context<B>,
    cluster: &ValidCluster,
) -> kube::Result<Placement> {
    let mut pools: Vec<&Pool> = cluster.pools.used().collect();
    pools.sort_by_key(|it| !it.roles.is_broker());
    let mut placement = Placement::default();
    let mut has_chosen = false;
    for pool in pools {
        let name = pool.storage.class.as_deref();
        let lookup = if pool.storage.ephemeral {
            Lookup::Unknown
        } else {
            storage_class::try_read(&context.client, name).await?
        };
        let class = match &lookup {
            Lookup::Found(class) => class,
            Lookup::Missing | Lookup::Unknown => &StorageClass::default(),
        };
        if pool.zones.is_none() && !has_chosen {
            let survey = Survey::new(Demands::new(&pool.pod), class, (context.now)());
            let choice = nodes::choose_zones(&context.client, survey).await?;
            placement.warnings.extend(guess(&choice));
            placement.zones = choice.zones;
            has_chosen = true;
        }
        let zones = pool.zones.as_ref().unwrap_or(&placement.zones);
        if let Some(obstacle) = class.objection(zones) {
            placement.obstacle = Some(obstacle.in_pool(pool));
            placement.warnings.clear();
            break;
        }
        let warning = class_warning(&lookup, name, zones);
        placement
            .warnings
            .extend(warning.map(|it| pool.warning(&it)));
    }
    Ok(placement)
}

fn guess(choice: &Choice) -> Option<Warning> {
    let doubt = choice.doubt.as_ref()?;
    let chosen = match &choice.zones[..] {
        [] => "no zones".to_owned(),
        zones => format!("the zones {}", zones.join(", ")),
    };
    let message =
        format!("the brokers get {chosen}: {doubt}. Set spec.zones for other or more zones");
    Some(Warning::new(ZONES_GUESSED, message))
}

/// The nodes are read only once. So the warning is copied from the status until the brokers run.
fn earlier_guess(resource: &KafkaCluster, observed: &Observed) -> Option<Warning> {
    let mut shown = warnings::shown(&resource.status.as_ref()?.conditions);
    let (_, message) = shown.find(|(reason, _)| *reason == ZONES_GUESSED)?;
    let is_open = resource.spec.zones.is_none() && observed.quorum().is_none();
    is_open.then(|| Warning::new(ZONES_GUESSED, message))
}

fn class_warning(lookup: &Lookup, name: Option<&str>, zones: &[String]) -> Option<Warning> {
    let class = match lookup {
        Lookup::Found(class) => class,
        Lookup::Missing => {
            let message = format!(
                "there is no StorageClass {}, so only existing PersistentVolumes of that class can \
                 be used: create the class, or correct spec.storage.class",
                name?
            );
            return Some(Warning::new("StorageClassMissing", message));
        }
        Lookup::Unknown => return None,
    };
    if let Some(objection) = class.objection(zones) {
        return Some(Warning::new(objection.reason, objection.message));
    }
    class.ignores(zones).then(|| {
        let message = format!(
            "the StorageClass {} binds immediately. Unless all zones can use its volumes, set \
             spec.storage.class to a class with volumeBindingMode WaitForFirstConsumer",
            class.name
        );
        Warning::new("ImmediateBinding", message)
    })
}
