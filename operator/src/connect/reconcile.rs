//! One reconciliation of a KafkaConnect: its steps, in their order.
//!
//! Invariant: the workers are observed even if their objects cannot be written. So a mistake in the
//! KafkaConnect holds up no connector.

use kube::Resource;
use serde_json::{Value, json};

use super::{
    access, canary, config,
    error::Hindrance,
    identity,
    objects::{self, LOGGING_FILE, PROPERTIES_FILE},
    rest::Transport,
    roll,
    status::status,
    store::{Store, fingerprint},
    workers::{Health, Workers, is_observed},
};
use crate::{
    brokers::Brokers,
    cluster::{Context, observe},
    crd::{cluster::KafkaCluster, connect::KafkaConnect},
    kubernetes::{events::tell, manifest::Kind, secret::encode, status::publish},
    pki::renewal::KEY,
};

/// One reconciliation.
pub struct Pass<'a, B> {
    /// The services.
    pub context: &'a Context<B>,
    /// The resource.
    pub connect: &'a KafkaConnect,
    /// The KafkaCluster that it names, if that exists.
    pub cluster: Option<&'a KafkaCluster>,
    /// Reaches the workers.
    pub transport: &'a Transport,
}

/// The result of a reconciliation.
pub struct Reconciled {
    /// The workers, for the connectors.
    pub workers: Workers,
    /// Whether the operator waits for something that causes no event.
    pub is_busy: bool,
    /// Whether the status is written.
    pub published: kube::Result<()>,
}

impl<B: Brokers> Pass<'_, B> {
    /// Writes the objects, restarts a worker if one is due, and writes the status.
    pub async fn run(&self, health: &mut Health) -> Reconciled {
        let (context, connect) = (self.context, self.connect);
        let store = Store::new(&context.client, connect);
        let mut workers = Workers::default();
        let failure = Box::pin(self.converge(&store, health, &mut workers)).await;
        let (status, is_busy) = status(connect, &workers, failure.err(), (context.now)());
        let earlier = json!(connect.status);
        let published = publish(
            &context.client,
            &context.recorder,
            connect,
            &earlier,
            &status,
        );
        Reconciled {
            published: published.await,
            workers,
            is_busy,
        }
    }

    async fn converge(
        &self,
        store: &Store<'_>,
        health: &mut Health,
        workers: &mut Workers,
    ) -> Result<(), Hindrance> {
        let kind = Kind::StatefulSet.resource();
        let mut set = store.own(&kind, &store.names.stateful_set()).await?;
        let written = Box::pin(self.write(store, &mut set)).await;
        let mut proven = Ok(());
        if let Some(set) = &set {
            let now = (self.context.now)();
            *workers = Box::pin(Workers::observe(store, set, self.transport, health, now)).await?;
            let delay = config::rebalance_delay(self.connect);
            if is_observed(set) {
                proven = Box::pin(canary::check(workers, &mut health.failed)).await;
            }
            // After a failure, the template may not match the Secret that a new pod would read.
            if written.is_ok()
                && is_observed(set)
                && let Some(worker) = roll::next(workers, delay, now)
                && (proven.is_ok() || worker.rest.is_none())
            {
                store.delete_pod(&worker.pod, &worker.uid).await?;
                let note = format!("the worker {} restarts for a change", worker.pod);
                let resource = self.connect.object_ref(&());
                tell(&self.context.recorder, &resource, "WorkerRestarted", &note).await;
            }
        }
        written?.map_or(proven, Err)
    }

    /// Writes all objects, the StatefulSet last. Returns a fault that did not stop this.
    async fn write(
        &self,
        store: &Store<'_>,
        set: &mut Option<Value>,
    ) -> Result<Option<Hindrance>, Hindrance> {
        let (context, connect, names) = (self.context, self.connect, &store.names);
        config::check(connect)?;
        objects::additions(&connect.spec)?;
        let access = access::prepare(context, store, connect, self.cluster, set.is_none());
        let access = Box::pin(access).await?;
        if let Some(hindrance) = access.hindrance.clone().filter(|_| set.is_none()) {
            return Err(hindrance);
        }
        let properties = config::properties(connect, &access.properties)?;

        let secrets = Kind::Secret.resource();
        let existing = store.own(&secrets, &names.config()).await?;
        let mut secret = identity::document(store, existing.as_ref(), (context.now)()).await?;
        secret["data"][PROPERTIES_FILE] = encode(&properties);
        secret["data"][LOGGING_FILE] = encode(config::LOGGING);
        // The private key keeps a password from being guessed with the digest.
        let digest = fingerprint(&format!("{}{properties}", secret["data"][KEY]));
        (store.write(&secrets, &names.config(), secret, existing)).await?;
        if store.own(&secrets, &names.copies()).await?.is_none() {
            (store.write(&secrets, &names.copies(), json!({}), None)).await?;
        }
        for (kind, document) in [
            (Kind::Service, objects::service(names)),
            (Kind::PodDisruptionBudget, objects::disruption_budget(names)),
        ] {
            (store.ensure(&kind.resource(), &names.workers(), document)).await?;
        }

        let ids = observe::namespace::assigned_ids(&context.client, &names.namespace).await;
        let ids = ids.map_err(|error| Hindrance::of_request("namespace", &error))?;
        let wanted = objects::stateful_set(connect, &digest, ids)?;
        let (kind, name) = (Kind::StatefulSet.resource(), names.stateful_set());
        *set = Some(store.write(&kind, &name, wanted, set.clone()).await?);
        Ok(access.hindrance)
    }
}
