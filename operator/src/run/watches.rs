//! Merges the watches of one kind in several namespaces, and tracks their first lists.
//!
//! A namespace takes the operator's Role with it when it is deleted. Invariants: a namespace that
//! refuses the operator holds up no other one, and it never counts as empty.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{
    StreamExt,
    stream::{self, BoxStream, select_all},
};
use kube::runtime::watcher::{self, Error, Event};
use tokio::time::sleep;

use super::scope::WatchScope;
use crate::crd::conditions::Progress;

const RELIST_BACKOFF: Duration = Duration::from_secs(3);

/// An item of a watch.
pub(super) type Watched<K> = watcher::Result<Event<K>>;

/// Starts a watch for each scope, and yields the items of all.
pub(super) fn merge<K: Send + 'static>(
    scopes: &BTreeSet<WatchScope>,
    watch: impl Fn(&WatchScope) -> BoxStream<'static, Watched<K>> + Clone + Send + 'static,
) -> BoxStream<'static, (WatchScope, Watched<K>)> {
    let watches = scopes.iter().cloned().map(|scope| {
        let mut retries = Retries::default();
        let watch = watch.clone();
        let own = scope.clone();
        relisting(move || watch(&own))
            .flat_map(move |item| stream::iter(retries.filter(item)))
            .map(move |item| (scope.clone(), item))
    });
    select_all(watches).boxed()
}

/// Starts a watch anew after it was refused. A resumed one would not show that it works again.
fn relisting<K: Send + 'static>(
    start: impl Fn() -> BoxStream<'static, Watched<K>> + Send + 'static,
) -> BoxStream<'static, Watched<K>> {
    stream::unfold((start(), start), |(mut items, start)| async move {
        let item = items.next().await?;
        if matches!(item, Err(Error::WatchStartFailed(_))) && is_forbidden(&item) {
            sleep(RELIST_BACKOFF).await;
            items = start();
        }
        Some((item, (items, start)))
    })
    .boxed()
}

fn is_forbidden<K>(item: &Watched<K>) -> bool {
    matches!(
        item,
        Err(Error::InitialListFailed(kube::Error::Api(status))
            | Error::WatchStartFailed(kube::Error::Api(status))) if status.code == 403
    )
}

/// Hides the retries of a forbidden watch. Each would count as an interruption, and so make the
/// deletions in all other namespaces look like those of a replaced CRD.
#[derive(Default)]
struct Retries {
    is_forbidden: bool,
    has_hidden_init: bool,
}

impl Retries {
    fn filter<K>(&mut self, item: Watched<K>) -> Vec<Watched<K>> {
        let is_init = matches!(item, Ok(Event::Init));
        if self.is_forbidden && (is_init || is_forbidden(&item)) {
            self.has_hidden_init |= is_init;
            return Vec::new();
        }
        self.is_forbidden = is_forbidden(&item);
        let init = std::mem::take(&mut self.has_hidden_init).then_some(Ok(Event::Init));
        init.into_iter().chain([item]).collect()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum FirstList {
    Awaited,
    Forbidden,
    Complete,
    /// It was complete, and then the watch was refused.
    Outdated,
}

/// The namespaces in which the operator knows all resources of one kind.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Coverage(BTreeMap<WatchScope, FirstList>);

impl Coverage {
    pub(super) fn new(scopes: &BTreeSet<WatchScope>) -> Self {
        let lists = scopes.iter().map(|it| (it.clone(), FirstList::Awaited));
        Self(lists.collect())
    }

    pub(super) fn observe<K>(&mut self, scope: &WatchScope, item: &Watched<K>) {
        match self.0.get_mut(scope) {
            Some(list) if matches!(item, Ok(Event::InitDone)) => *list = FirstList::Complete,
            Some(list @ FirstList::Awaited) if is_forbidden(item) => *list = FirstList::Forbidden,
            Some(list @ FirstList::Complete) if is_forbidden(item) => *list = FirstList::Outdated,
            _ => {}
        }
    }

    /// Whether each namespace has answered, and at least one with a list.
    pub(super) fn is_synced(&self) -> bool {
        let has = |wanted| self.0.values().any(|it| *it == wanted);
        (has(FirstList::Complete) || has(FirstList::Outdated)) && !has(FirstList::Awaited)
    }

    /// The namespaces with a complete list. `None` stands for all.
    pub(super) fn listed(&self) -> impl Iterator<Item = Option<&str>> {
        let complete = self.0.iter().filter(|it| *it.1 == FirstList::Complete);
        complete.map(|(scope, _)| match scope {
            WatchScope::All => None,
            WatchScope::Namespace(name) => Some(name.as_str()),
        })
    }

    pub(super) fn includes(&self, namespace: &str) -> bool {
        self.first_list(namespace) == Some(FirstList::Complete)
    }

    /// For the coverage of KafkaClusters. The error is the status of a topic or a user whose
    /// cluster is in this namespace.
    pub(super) fn require(&self, namespace: &str) -> Result<(), Progress> {
        let message = match self.first_list(namespace) {
            // The cache still has the cluster, and a user that is refused for it would be revoked.
            Some(FirstList::Complete | FirstList::Outdated) => return Ok(()),
            Some(_) => format!(
                "the operator may not list the KafkaClusters of the namespace {namespace}: create \
                 the namespace if it is missing, and run helm upgrade to restore the Role there"
            ),
            None => format!(
                "the operator watches no KafkaClusters in the namespace {namespace}: correct \
                 spec.clusterNamespace, or use one operator with scope: Cluster whose \
                 namespaces.managed is empty or has {namespace}"
            ),
        };
        Err(Progress::Stalled {
            reason: "ClusterNotWatched",
            message,
            serving: false,
        })
    }

    fn first_list(&self, namespace: &str) -> Option<FirstList> {
        let mut lists = self.0.iter();
        lists.find_map(|(scope, list)| scope.covers(namespace).then_some(*list))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_namespace_that_refuses_a_running_watch_is_uncovered_until_its_next_list() {
        let scopes = [WatchScope::Namespace("shop".to_owned())].into();
        let items = merge::<()>(&scopes, |_| {
            let status = serde_json::from_value(json!({ "code": 403 })).unwrap();
            let refusal = Error::WatchStartFailed(kube::Error::Api(status));
            stream::iter([Ok(Event::Init), Ok(Event::InitDone), Err(refusal)]).boxed()
        });
        let mut coverage = Coverage::new(&scopes);
        let seen = items.take(5).map(|(scope, item)| {
            coverage.observe(&scope, &item);
            coverage.includes("shop")
        });
        let seen: Vec<_> = seen.collect().await;
        assert_eq!(seen, [false, true, false, false, true]);
    }
}
