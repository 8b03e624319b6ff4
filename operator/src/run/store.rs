//! Keeps a copy of all KafkaClusters, for their topics, users and metrics.

use std::{future::ready, time::Duration};

use futures_util::{Stream, StreamExt, stream};
use kube::{
    Api,
    runtime::{
        WatchStreamExt,
        reflector::store::Writer,
        utils::Backoff,
        watcher::{self, Event, watcher},
    },
};

use crate::{
    cluster::observe::resource::parse, crd::cluster::KafkaCluster, kubernetes::stored::Stored,
};

/// Keeps the store up to date. A cluster that cannot be parsed is in it as a paused one.
pub(super) async fn fill(api: Api<Stored<KafkaCluster>>, mut writer: Writer<KafkaCluster>) {
    let events = watcher(api, watcher::Config::default()).default_backoff();
    let store = |event| {
        match event {
            Ok(event) => writer.apply_watcher_event(&parsed(event, |it| parse(it).resource)),
            Err(error) => tracing::warn!("watch: {error}"),
        }
        ready(())
    };
    events.for_each(store).await;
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
