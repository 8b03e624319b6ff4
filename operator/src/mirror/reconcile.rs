//! One reconciliation of the mirrors of a cluster: its steps, in their order.
//!
//! Invariant: the failure of one mirror goes into its own status, and holds up no other mirror.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use kube::{Resource, ResourceExt};
use odradek_client::admin::mirrors::MirrorStatus;
use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;

use super::{
    error::MirrorError,
    files::Files,
    plan, promotion,
    status::{Observed, status},
};
use crate::{
    brokers::{Brokers, mirrors::MirrorChange},
    cluster::{Context, model::names::Names, observe::objects::api},
    crd::{
        cluster::KafkaCluster,
        conditions::{ConditionStatus, STALLED},
        mirror::{KafkaMirror, KafkaMirrorSpec, KafkaMirrorStatus},
    },
    credentials::external,
    kubernetes::{events::warn_distinctly, manifest::Kind, status::publish, stored::Stored},
    user::principals,
};

/// The time limit of each of the three stages before the status, so that a hang is reported too.
const STAGE_MAX: Duration = Duration::from_secs(15);

/// The result of a reconciliation.
#[derive(Debug, Default)]
pub struct Reconciled {
    /// The number of KafkaMirrors that need manual action.
    pub stalled: usize,
    /// Whether a promotion is under way. Producers wait for its end.
    pub is_promoting: bool,
    /// A failure that no status shows: of a deleted KafkaMirror, or of writing a status.
    pub unreported: Option<MirrorError>,
}

/// Makes the mirrors of a cluster match `resources`, which must be all its KafkaMirrors. An error
/// in place of the cluster says why its brokers cannot be asked.
pub async fn reconcile<B: Brokers>(
    context: &Context<B>,
    names: &Names,
    cluster: Result<&KafkaCluster, MirrorError>,
    resources: &[Arc<Stored<KafkaMirror>>],
) -> Reconciled {
    let is_serving = cluster.is_ok();
    let pass = limited(async { Pass::begin(context, names, cluster?).await }).await;
    let each = resources
        .iter()
        .map(|it| Box::pin(reconcile_one(context, pass.as_ref(), it)));
    let mut all = Reconciled::default();
    for one in join_all(each).await {
        all.stalled += one.stalled;
        all.is_promoting |= one.is_promoting;
        all.unreported = all.unreported.or(one.unreported);
    }
    let failure = match pass {
        Ok(pass) => Box::pin(pass.release_orphans(resources)).await.err(),
        Err(error) => is_serving.then_some(error),
    };
    all.unreported = all.unreported.or(failure);
    all
}

async fn reconcile_one<B: Brokers>(
    context: &Context<B>,
    pass: Result<&Pass<'_, B>, &MirrorError>,
    resource: &Stored<KafkaMirror>,
) -> Reconciled {
    let name = resource.name_any();
    let spec = KafkaMirrorSpec::deserialize(&resource.spec)
        .map_err(|error| MirrorError::Invalid(format!("the spec cannot be read: {error}")));
    let mut failure = None;
    let mut mirror = None;
    if let (Ok(pass), Ok(spec)) = (pass, &spec) {
        failure = limited(pass.apply(&name, spec)).await.err();
        match limited(pass.describe(&name)).await {
            Ok(described) => mirror = Some(described),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    let observed = Observed {
        request: spec.as_ref().ok().and_then(|it| it.promote.as_ref()),
        mirror: mirror.as_ref(),
        failure: spec
            .as_ref()
            .and(pass)
            .map_or_else(Some, |_| failure.as_ref()),
    };
    let earlier = KafkaMirrorStatus::deserialize(&resource.status).unwrap_or_default();
    let status = status(
        observed,
        &earlier,
        resource.metadata.generation,
        (context.now)(),
    );
    let holding = status
        .conditions
        .iter()
        .filter(|it| it.status == ConditionStatus::True);
    let (client, recorder) = (&context.client, &context.recorder);
    let published = publish(client, recorder, resource, &resource.status, &status).await;
    let action = format!("write the status of the KafkaMirror {name}");
    Reconciled {
        stalled: holding.filter(|it| it.type_ == STALLED).count(),
        is_promoting: mirror.is_some_and(|it| it.topics.iter().any(promotion::is_under_way)),
        unreported: published.map_err(MirrorError::of_request(action)).err(),
    }
}

async fn limited<T>(stage: impl Future<Output = Result<T, MirrorError>>) -> Result<T, MirrorError> {
    timeout(STAGE_MAX, Box::pin(stage))
        .await
        .unwrap_or(Err(MirrorError::TimedOut))
}

/// The services of one reconciliation, and the state that it has observed.
struct Pass<'a, B> {
    context: &'a Context<B>,
    names: &'a Names,
    cluster: &'a KafkaCluster,
    brokers: B,
    existing: Vec<MirrorStatus>,
    files: Files<'a, B>,
}

impl<'a, B: Brokers> Pass<'a, B> {
    async fn begin(
        context: &'a Context<B>,
        names: &'a Names,
        cluster: &'a KafkaCluster,
    ) -> Result<Self, MirrorError> {
        let brokers = context.brokers.with_access(context.keyring.get(cluster));
        let existing = brokers.mirrors(&names.bootstrap_host()).await?;
        let files = Files::read(context, names).await?;
        Ok(Self {
            context,
            names,
            cluster,
            brokers,
            existing,
            files,
        })
    }

    /// Without its Secrets, an existing mirror keeps its file and its address. It still takes all
    /// other changes: the disaster that needs a forced promotion may have taken the Secrets too.
    async fn apply(&self, name: &str, spec: &KafkaMirrorSpec) -> Result<(), MirrorError> {
        let existing = self.existing.iter().find(|it| it.name == name);
        let stored = Box::pin(self.store_credentials(name, spec)).await;
        let mut spec = spec.clone();
        if stored.is_err() {
            let Some(existing) = existing else {
                return stored;
            };
            spec.source
                .bootstrap_servers
                .clone_from(&existing.spec.bootstrap_servers);
        }
        let principals = if spec.acls || spec.quotas {
            self.principals().await?
        } else {
            Vec::new()
        };
        self.change(name, plan::changes(&spec, &principals, existing))
            .await?;
        stored
    }

    async fn store_credentials(
        &self,
        name: &str,
        spec: &KafkaMirrorSpec,
    ) -> Result<(), MirrorError> {
        let secrets = api(&self.context.client, self.names, Kind::Secret);
        let file = external::file(&secrets, &spec.source, "source").await?;
        self.files.set(name, file).await
    }

    async fn principals(&self) -> Result<Vec<String>, MirrorError> {
        let name = self.names.ledger();
        let found = api(&self.context.client, self.names, Kind::ConfigMap)
            .get_opt(&name)
            .await;
        let found = found.map_err(MirrorError::of_request(format!(
            "read the ConfigMap {name}"
        )))?;
        Ok(principals(found.map(|it| json!(it)).as_ref()))
    }

    async fn change(&self, name: &str, changes: Vec<MirrorChange>) -> Result<(), MirrorError> {
        let bootstrap = self.names.bootstrap_host();
        for change in changes {
            self.brokers.change_mirror(&bootstrap, name, change).await?;
        }
        Ok(())
    }

    async fn describe(&self, name: &str) -> Result<MirrorStatus, MirrorError> {
        Ok(self
            .brokers
            .describe_mirror(&self.names.bootstrap_host(), name)
            .await?)
    }

    /// Pauses the mirrors whose KafkaMirrors are gone, and then removes their credentials.
    async fn release_orphans(
        &self,
        resources: &[Arc<Stored<KafkaMirror>>],
    ) -> Result<(), MirrorError> {
        let is_orphan = |name: &str| resources.iter().all(|it| it.name_any() != name);
        for mirror in self.existing.iter().filter(|it| is_orphan(&it.name)) {
            let changes = plan::release(mirror);
            if changes.is_empty() {
                continue;
            }
            self.change(&mirror.name, changes).await?;
            let note = format!(
                "the KafkaMirror {} is gone, so its mirror is paused, and topics that were not \
                 promoted stay read-only. Apply it again to continue",
                mirror.name
            );
            let cluster = self.cluster.object_ref(&());
            warn_distinctly(&self.context.recorder, &cluster, "MirrorPaused", &note).await;
        }
        for name in self.files.mirrors().filter(|it| is_orphan(it)) {
            self.files.set(name, None).await?;
        }
        Ok(())
    }
}
