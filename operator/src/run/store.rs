//! Keeps a copy of all resources of one kind, such as the KafkaClusters for their topics and users.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
    time::Duration,
};

use futures_util::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Client, Resource,
    runtime::{
        WatchStreamExt,
        reflector::{ObjectRef, Store, store::Writer},
        utils::Backoff,
        watcher::{self, Event, watcher},
    },
};
use tokio::sync::watch;

use super::{
    scope::WatchScope,
    watches::{self, Coverage, Watched},
};
use crate::{
    cluster::observe::resource::parse, crd::cluster::KafkaCluster, kubernetes::stored::Stored,
};

/// One store for each watch, because a new list replaces all that a store has.
pub(super) struct Cache<K: Resource<DynamicType = ()> + 'static> {
    pub(super) stores: Vec<(WatchScope, Store<K>)>,
    coverage: watch::Receiver<Coverage>,
}

impl<K: Resource<DynamicType = ()> + Clone + Send + Sync + 'static> Cache<K> {
    /// Starts a watch for each scope. Polling the returned stream keeps the cache up to date.
    pub(super) fn new(
        scopes: &BTreeSet<WatchScope>,
        start: impl Fn(&WatchScope) -> BoxStream<'static, Watched<K>> + Clone + Send + 'static,
    ) -> (Self, BoxStream<'static, Watched<K>>) {
        let writers = scopes.iter().map(|it| (it.clone(), Writer::default()));
        let mut writers: BTreeMap<_, Writer<K>> = writers.collect();
        let stores = writers
            .iter()
            .map(|(scope, it)| (scope.clone(), it.as_reader()));
        let stores = stores.collect();
        let (sender, coverage) = watch::channel(Coverage::new(scopes));
        let items = watches::merge(scopes, start).map(move |(scope, item)| {
            if let (Some(writer), Ok(event)) = (writers.get_mut(&scope), &item) {
                writer.apply_watcher_event(event);
            }
            sender.send_modify(|it| it.observe(&scope, &item));
            item
        });
        (Self { stores, coverage }, items.boxed())
    }

    /// Returns `false` if the watches were dropped first.
    pub(super) async fn wait_until_synced(&self) -> bool {
        let mut coverage = self.coverage.clone();
        coverage.wait_for(Coverage::is_synced).await.is_ok()
    }

    pub(super) fn coverage(&self) -> Coverage {
        self.coverage.borrow().clone()
    }

    pub(super) fn state(&self) -> Vec<Arc<K>> {
        self.stores.iter().flat_map(|(_, it)| it.state()).collect()
    }

    pub(super) fn get(&self, key: &ObjectRef<K>) -> Option<Arc<K>> {
        self.stores.iter().find_map(|(_, it)| it.get(key))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.stores.iter().all(|(_, it)| it.is_empty())
    }
}

impl<K> Cache<Stored<K>>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + 'static,
{
    /// The same for a kind whose CRD may be missing. The stream logs the errors of the watch.
    pub(super) fn of_optional_kind(
        scopes: &BTreeSet<WatchScope>,
        client: &Client,
    ) -> (Self, BoxStream<'static, ()>) {
        let client = client.clone();
        let (cache, events) = Self::new(scopes, move |scope| {
            let events = watcher(scope.api(&client), watcher::Config::default());
            let events = events.backoff(ConstantBackoff);
            events.flat_map(empty_without_crd).boxed()
        });
        let mut last_error = String::new();
        let logged = events.map(move |event| {
            // A missing CRD gives the same error every few seconds.
            if let Some(error) = event.err().map(|it| it.to_string())
                && error != last_error
            {
                tracing::warn!("watch {}: {error}", K::plural(&()));
                last_error = error;
            }
        });
        (cache, logged.boxed())
    }
}

/// A cluster that cannot be parsed appears as a paused one.
pub(super) fn watch_clusters(
    scope: &WatchScope,
    client: &Client,
) -> BoxStream<'static, Watched<KafkaCluster>> {
    watcher(scope.api(client), watcher::Config::default())
        .default_backoff()
        .map(|item| item.map(|event| parsed(event, |it| parse(it).resource)))
        .boxed()
}

/// Restarts a watch every few seconds. With the default backoff, the resources of a CRD that was
/// installed again would wait for up to two minutes.
pub(super) struct ConstantBackoff;

impl Iterator for ConstantBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(Duration::from_secs(3))
    }
}

impl Backoff for ConstantBackoff {
    fn reset(&mut self) {}
}

/// Adds an empty list after the error of a watch whose CRD is missing. The error is logged as
/// usual, and the conditions of clusters still follow.
pub(super) fn empty_without_crd<K>(
    event: watcher::Result<Event<K>>,
) -> impl Stream<Item = watcher::Result<Event<K>>> {
    let is_missing = matches!(
        &event,
        Err(watcher::Error::InitialListFailed(kube::Error::Api(status))) if status.code == 404
    );
    let list = is_missing.then_some([Ok(Event::Init), Ok(Event::InitDone)]);
    stream::iter([event].into_iter().chain(list.into_iter().flatten()))
}

/// The same event with the parsed resource.
pub(super) fn parsed<K>(event: Event<Stored<K>>, read: impl FnOnce(Stored<K>) -> K) -> Event<K> {
    match event {
        Event::Apply(it) => Event::Apply(read(it)),
        Event::Delete(it) => Event::Delete(read(it)),
        Event::Init => Event::Init,
        Event::InitApply(it) => Event::InitApply(read(it)),
        Event::InitDone => Event::InitDone,
    }
}
