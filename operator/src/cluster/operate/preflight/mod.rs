//! Finds out, before a broker stops, whether its next pod can be created and run.
//!
//! - `amounts`: the CPU and memory of a pod
//! - `references`: its Secrets, ConfigMaps and PVCs
//! - `admission`: a dry run of its creation, and the ResourceQuotas
//! - `node`: whether it fits the broker's node
//! - `probe`: a short-lived pod that pulls its images, and finds another node
//!
//! Invariant: a check that the operator may not make holds up nothing, and is reported as skipped.

mod admission;
mod amounts;
mod node;
mod probe;
mod references;

use std::ops::ControlFlow;

use kube::{
    Client,
    api::{GetParams, ListParams, PostParams},
    core::Request,
};
use serde_json::{Value, json};

pub(super) use self::probe::clean_up;
use crate::{
    cluster::{
        input::StageInput,
        model::{names::Names, obstacle::Obstacle},
        resources::{build, plan::startup, relocation, rollout},
    },
    kubernetes::pages,
};

/// Why a check has not passed.
#[derive(Debug, PartialEq, Eq)]
enum PreflightFailure {
    /// The pod would not run. The text ends with the remedy.
    Refused(String),
    /// The answer is not known yet.
    Pending(String),
    /// No node fits, but an autoscaler may add one.
    Unschedulable(String),
    /// The check is not possible.
    Skipped(String),
}

impl From<kube::Error> for PreflightFailure {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(it) if it.is_forbidden() => Self::Skipped(it.message),
            other => Self::Pending(other.to_string()),
        }
    }
}

/// A broker's present pod, and its next one.
struct Pods<'a> {
    client: &'a Client,
    names: &'a Names,
    /// Null if the broker has no pod.
    old: Value,
    new: Value,
}

/// How much is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Everything but nodes and images, for a broker that is down or leaves its volume.
    Creation,
    Everything,
}

/// Checks the next pod of this name. Returns the reasons why checks were skipped.
pub(super) async fn check<B>(
    input: &StageInput<'_, B>,
    name: &str,
    scope: Scope,
) -> Result<Vec<String>, Obstacle> {
    let mut skipped = Vec::new();
    let new = wanted_pod(input, name).filter(|_| !input.resource.spec.rollout.skip_preflight);
    let Some(new) = new else {
        return Ok(skipped);
    };
    let pool = input.cluster.roster.of_pod(name).map_or("", |it| &it.pool);
    let localize = |it: Obstacle| it.in_pool(input.cluster.pool_of(name));
    let mut judge = |result| {
        verdict(name, result)
            .map(|it| skipped.extend(it))
            .map_err(localize)
    };
    let mut pods = Pods::new(input, new);
    let old = pods.get(&pods.path("pods"), name).await;
    judge(old.map(|it| pods.old = it.unwrap_or_default()))?;
    let target = startup(input.cluster, input.observed);
    // A revert must stay possible, and its settings have run before.
    let is_new = rollout::current(&target, input.observed).is_some();
    if is_new {
        judge(amounts::check_memory(&pods.old, &pods.new))?;
    }
    judge(references::check(&pods).await)?;
    let mut admitted = pods.new.clone();
    judge(admission::check(&pods).await.map(|it| admitted = it))?;
    if scope == Scope::Everything {
        let volume = input
            .observed
            .claim(name)
            .and_then(|it| it.volume.as_deref());
        let mut place = node::NodeChoice::Same;
        let found = node::check(&pods, &admitted, target.of_pool(pool).pod(), volume).await;
        judge(found.map(|it| place = it))?;
        if is_new {
            judge(probe::check(&pods, &place).await)?;
        }
    }
    Ok(skipped)
}

/// The obstacle for a check, or else the reason why it was skipped.
fn verdict(pod: &str, result: Result<(), PreflightFailure>) -> Result<Option<String>, Obstacle> {
    let says = |state, cause| format!("the next pod of {pod} {state}: {cause}");
    Err(match result {
        Ok(()) => return Ok(None),
        Err(PreflightFailure::Skipped(it)) => return Ok(Some(it)),
        Err(PreflightFailure::Refused(it)) => {
            Obstacle::permanent("PreflightFailed", says("would not run", it))
        }
        Err(PreflightFailure::Pending(it)) => {
            Obstacle::temporary("RollBlocked", says("is being checked", it))
        }
        Err(PreflightFailure::Unschedulable(it)) => {
            Obstacle::temporary("PodUnschedulable", says("needs a node", it))
        }
    })
}

/// Whether the StatefulSet can surely create this missing pod from its present template.
pub(super) async fn can_return<B>(input: &StageInput<'_, B>, name: &str) -> bool {
    let set = name
        .rsplit_once('-')
        .and_then(|it| input.observed.sets.get(it.0));
    let Some(set) = set else {
        return true;
    };
    let pods = Pods::new(input, pod_of(set, &set["spec"]["template"], name));
    matches!(
        admission::check(&pods).await,
        Ok(_) | Err(PreflightFailure::Pending(_))
    )
}

fn wanted_pod<B>(input: &StageInput<'_, B>, name: &str) -> Option<Value> {
    let observed = input.observed;
    let cluster = input.cluster;
    let set = name.rsplit_once('-')?.0;
    let wanted = cluster.roster.sets().iter().find(|it| it.name == set)?;
    let wanted = build::stateful_set(cluster, &startup(cluster, observed), wanted);
    let wanted = relocation::adjust(cluster, observed, wanted).document;
    Some(pod_of(
        observed.sets.get(set)?,
        &wanted["spec"]["template"],
        name,
    ))
}

/// A pod as the StatefulSet would create it, under a name that is free.
fn pod_of(set: &Value, template: &Value, name: &str) -> Value {
    let mut pod = template.clone();
    pod["apiVersion"] = "v1".into();
    pod["kind"] = "Pod".into();
    pod["metadata"]["name"] = format!("{name}-preflight").into();
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "controller": true,
        "name": set["metadata"]["name"], "uid": set["metadata"]["uid"],
    }]);
    let claim = json!({ "claimName": format!("data-{name}") });
    if let Some(volumes) = pod["spec"]["volumes"].as_array_mut()
        && volumes.iter().all(|it| it["name"] != "data")
    {
        volumes.push(json!({ "name": "data", "persistentVolumeClaim": claim }));
    }
    pod
}

impl<'a> Pods<'a> {
    fn new<B>(input: &StageInput<'a, B>, new: Value) -> Self {
        Self {
            client: &input.context.client,
            names: &input.cluster.names,
            old: Value::Null,
            new,
        }
    }

    fn path(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.names.namespace())
    }

    async fn get(&self, path: &str, name: &str) -> Result<Option<Value>, PreflightFailure> {
        // No object has another name, and other characters have a meaning in a URL.
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-.".contains(it);
        if !name.starts_with(char::is_alphanumeric) || !name.chars().all(is_plain) {
            return Ok(None);
        }
        let request = Request::new(path).get(name, &GetParams::default());
        match self
            .client
            .request(request.map_err(kube::Error::BuildRequest)?)
            .await
        {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
            answer => Ok(Some(answer?)),
        }
    }

    async fn list(&self, path: &str, fields: &str) -> Result<Vec<Value>, PreflightFailure> {
        let mut all = Vec::new();
        let visited = pages::visit(
            self.client,
            path,
            ListParams::default().fields(fields),
            |it| {
                all.push(it);
                ControlFlow::Continue(())
            },
        );
        visited.await?;
        Ok(all)
    }

    async fn create(&self, pod: &Value, dry_run: bool) -> kube::Result<Value> {
        let parameters = PostParams {
            dry_run,
            field_manager: None,
        };
        let request = Request::new(self.path("pods")).create(&parameters, pod.to_string().into());
        self.client
            .request(request.map_err(kube::Error::BuildRequest)?)
            .await
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
